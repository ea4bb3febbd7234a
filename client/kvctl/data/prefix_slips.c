/* SPDX-License-Identifier: Apache-2.0 */
/* prefix_slips: warns of patterns, and of keys in other Redis databases. */
#include "client/kvctl/data/prefix_slips.h"

#include <string.h>

#include "client/collections/names.h"
#include "client/format/reserved.h"
#include "client/kvctl/cli/target.h"

/* The search may need partitions that the command does not, so it waits only this long. */
#define SEARCH_US 1000000

void kvctl_warn_of_pattern(const struct kvctl_options *options, kv_slice prefix)
{
    if (options->encoding == KVCTL_ENCODING_UTF8 && prefix.size > 0 &&
        memchr(prefix.data, '*', prefix.size) != NULL) {
        kvctl_warn(options,
                   "%s: a prefix is not a pattern, so this covers only keys that contain the * "
                   "itself; give just the text before it",
                   options->arguments[0]);
    }
}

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
                      .from = format_bytes(range.from),
                      .to = format_bytes(range.to),
                      .limit = 1,
                      .deadline_us = kv_now_us() + SEARCH_US};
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

void kvctl_warn_of_databases(const struct kvctl_options *options, kv_client *client,
                             kv_slice prefix, uint32_t known)
{
    char list[REDIS_DATABASES * sizeof ", 15"] = "";
    if (prefix.size == 0 || redis_is_own_key(prefix) ||
        REDIS_DATABASE_FRONT + prefix.size > KV_KEY_BYTES_MAX) {
        return;
    }
    struct search searches[REDIS_DATABASES];
    search_all(client, prefix, searches);
    for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
        const kv_status status = (known >> database & 1) != 0 ? KV_OK : searches[database].status;
        if (status == KV_UNAVAILABLE) {
            kvctl_warn(options,
                       "%s: this leaves out Redis databases 1 to 15, which could not be "
                       "searched for the prefix in time",
                       options->arguments[0]);
            return;
        }
        if (status == KV_OK) {
            (void)snprintf(list + strlen(list), sizeof list - strlen(list), "%s%u",
                           list[0] == '\0' ? "" : ", ", database);
        }
    }
    if (list[0] != '\0') {
        kvctl_warn(options,
                   "%s: this leaves out the keys with that prefix in Redis database%s %s; "
                   "change those with a Redis client",
                   options->arguments[0], strchr(list, ',') != NULL ? "s" : "", list);
    }
}
