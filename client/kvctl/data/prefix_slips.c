/* SPDX-License-Identifier: Apache-2.0 */
/* prefix_slips: see the header. */
#include "client/kvctl/data/prefix_slips.h"

#include <string.h>

#include "client/collections/names.h"
#include "client/format/reserved.h"
#include "client/kvctl/cli/target.h"
#include "client/lib/kv_pages.h"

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

static enum kvctl_exit fail_search(const struct kvctl_options *options, const kv_client *client,
                                   kv_status status)
{
    const enum kvctl_exit code = kvctl_fail_status(options, client, status, options->arguments[0]);
    kvctl_note(options,
               "%s: nothing was changed, because Redis databases 1 to 15 could not be searched for "
               "the prefix; add --skip-databases to leave them out",
               options->arguments[0]);
    return code;
}

enum kvctl_exit kvctl_check_databases(const struct kvctl_options *options, kv_client *client,
                                      kv_slice prefix, const char *advice, uint32_t *databases)
{
    char list[REDIS_DATABASES * sizeof ", 15"] = "";
    if (kvctl_given(options, KVCTL_OPTION_SKIP_DATABASES) || prefix.size == 0 ||
        redis_is_own_key(prefix) || REDIS_DATABASE_FRONT + prefix.size > KV_KEY_BYTES_MAX) {
        *databases = 0;
        return KVCTL_EXIT_OK;
    }
    struct search searches[REDIS_DATABASES];
    search_all(client, prefix, searches);
    for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
        const kv_status status = searches[database].status;
        if (status != KV_OK && status != KV_NOT_FOUND && status != KV_REFUSED) {
            return fail_search(options, client, status);
        }
        *databases |= status == KV_OK ? 1U << database : 0;
        if ((*databases >> database & 1) != 0) {
            (void)snprintf(list + strlen(list), sizeof list - strlen(list), "%s%u",
                           list[0] == '\0' ? "" : ", ", database);
        }
    }
    if (*databases != 0 && !kvctl_given(options, KVCTL_OPTION_WITH_DATABASES)) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "%s: the prefix also has keys in Redis database%s %s, so nothing was changed; %s",
            options->arguments[0], strchr(list, ',') != NULL ? "s" : "", list, advice);
    }
    return KVCTL_EXIT_OK;
}
