/* SPDX-License-Identifier: Apache-2.0 */
/* request_prefix: see the header. */
#include "client/request/request_prefix.h"

#include <stdio.h>

struct search {
    bool is_pending;
    kv_status status; /* KV_NOT_FOUND: no key of the database has the prefix. */
};

static void on_page(void *context, kv_status status, kv_result *page)
{
    struct search *search = context;
    search->is_pending = false;
    search->status = status == KV_OK && kv_result_count(page) == 0 ? KV_NOT_FOUND : status;
}

static void submit(kv_client *client, uint32_t database, kv_slice prefix, struct search *search)
{
    struct redis_name room;
    uint8_t end[KV_KEY_BYTES_MAX];
    const struct wire_range range =
        wire_range_of_prefix(redis_stored_key(database, prefix, &room), end);
    const kv_op op = {.code = KV_OP_KEYS,
                      .number = KV_SCAN_LOOSE,
                      .from = format_bytes(range.from),
                      .to = format_bytes(range.to),
                      .limit = 1};
    search->status = kv_submit(client, &op, on_page, search);
    search->is_pending = search->status == KV_OK;
}

/* The searches run together, because each takes a round trip to the most distant partition. */
static void search_all(kv_client *client, kv_slice prefix, struct search ret[REDIS_DATABASES])
{
    for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
        submit(client, database, prefix, &ret[database]);
    }
    for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
        while (ret[database].is_pending) {
            (void)kv_client_run(client, -1);
        }
    }
}

uint32_t request_possible_databases(kv_slice prefix)
{
    const bool is_possible = prefix.size > 0 && !redis_is_own_key(prefix) &&
                             REDIS_DATABASE_FRONT + prefix.size <= KV_KEY_BYTES_MAX;
    return is_possible ? (1U << REDIS_DATABASES) - 2 : 0;
}

kv_status request_find_databases(kv_client *client, kv_slice prefix, uint32_t *databases)
{
    struct search searches[REDIS_DATABASES];
    if (request_possible_databases(prefix) == 0) {
        *databases = 0;
        return KV_OK;
    }
    search_all(client, prefix, searches);
    for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
        const kv_status status = searches[database].status;
        if (status != KV_OK && status != KV_NOT_FOUND && status != KV_REFUSED) {
            return status;
        }
        *databases |= status == KV_OK ? 1U << database : 0;
    }
    return KV_OK;
}

struct request_databases_text request_databases_text(uint32_t databases)
{
    struct request_databases_text result;
    char list[REDIS_DATABASES * sizeof ", 15"] = "";
    for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
        if ((databases >> database & 1) != 0) {
            (void)snprintf(list + strlen(list), sizeof list - strlen(list), "%s%u",
                           list[0] == '\0' ? "" : ", ", database);
        }
    }
    (void)snprintf(result.text, sizeof result.text,
                   "the prefix also has keys in Redis database%s %s, so nothing was changed",
                   strchr(list, ',') != NULL ? "s" : "", list);
    return result;
}

void request_targets_init(struct request_targets *targets, struct wire_range first, kv_slice prefix,
                          uint32_t databases)
{
    targets->ranges[0] = first;
    targets->count = 1;
    for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
        if ((databases >> database & 1) != 0) {
            targets->ranges[targets->count++] =
                wire_range_of_prefix(redis_stored_key(database, prefix, &targets->names[database]),
                                     targets->ends[database]);
        }
    }
}

uint32_t request_targets_steps(const struct request_targets *targets,
                               kv_step ret[REQUEST_TARGET_STEPS_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < targets->count; i++) {
        const kv_step asked =
            kv_step_of(KV_STEP_DELETE_RANGE, format_bytes(targets->ranges[i].from),
                       format_bytes(targets->ranges[i].to));
        count += format_split_range_delete(&asked, ret + count);
    }
    return count;
}
