/* SPDX-License-Identifier: Apache-2.0 */
/* export_walk: a snapshot covers one range, and the gateway's keys sort far from a user's prefix.
 * The walk first opens a snapshot of the prefix alone. It replaces that with one that reaches the
 * gateway's keys only if some of them belong to the prefix, because writes to a wider range pause
 * for it and use up its memory. */
#include "client/kvctl/transfer/export_walk.h"

#include <string.h>

#include "client/format/operation.h"
#include "client/format/reserved.h"
#include "client/collections/record.h"
#include "client/kvctl/cli/renewer.h"
#include "client/kvctl/cli/standby.h"
#include "client/kvctl/cli/target.h"
#include "client/collections/paged.h"
#include "client/kvctl/transfer/key_text.h"
#include "client/kvctl/cli/command.h"
#include "client/lib/kv_cursor.h"
#include "multicast/base/clock.h"
#include "partition/command/call.h"

/* The ttl of a row that lasts as long as a lease. */
#define TTL_LEASE (-2)

enum reach {
    REACH_PREFIX,  /* nothing of the gateway's belonged to the prefix when the snapshot opened */
    REACH_GATEWAY, /* the snapshot has the databases and the pages */
    REACH_REFUSED  /* the user's rights allow no such snapshot */
};

struct walk {
    const struct kvctl_options *options;
    kv_client *client;
    kv_slice prefix;
    struct format_moment at; /* zero: the present */
    kvctl_export_sink sink;
    void *context;
    kv_snapshot *snapshot;
    enum reach reach;
    kv_status status;     /* not OK: a read has failed */
    enum kvctl_exit code; /* not OK: it has stopped, and said why */
    bool sink_stopped;
    struct kvctl_export_gaps gaps;
    kv_result *fetched; /* the last inner page */
};

static bool has_prefix(kv_slice key, kv_slice prefix)
{
    return prefix.size == 0 ||
           (key.size >= prefix.size && memcmp(key.data, prefix.data, prefix.size) == 0);
}

static bool goes_on(const struct walk *walk)
{
    return walk->status == KV_OK && walk->code == KVCTL_EXIT_OK && !walk->sink_stopped &&
           !kvctl_interrupted();
}

/* ---- Reading ---- */

/* A KV_OP_SCAN reads the snapshot, and a KV_OP_KEYS the present. */
static kv_status read_page(void *context, const kv_op *op, kv_result **ret)
{
    struct walk *walk = context;
    if (!goes_on(walk)) {
        return KV_CLOSED;
    }
    walk->status = op->code == KV_OP_SCAN ? kv_snapshot_execute(walk->snapshot, op, ret)
                                          : kv_execute(walk->client, op, ret);
    return walk->status;
}

static void emit(struct walk *walk, kv_bytes key, kv_bytes value, struct kvctl_life life)
{
    if (goes_on(walk)) {
        walk->sink_stopped = !walk->sink(walk->context, key, value, life);
    }
}

/* ---- Collections ---- */

static bool fetch_page(void *context, kv_slice name, kv_slice *ret)
{
    struct walk *walk = context;
    const kv_op op = {.code = KV_OP_GET, .key = format_bytes(name)};
    kv_result_free(walk->fetched);
    walk->fetched = NULL;
    const kv_status status = kv_snapshot_execute(walk->snapshot, &op, &walk->fetched);
    walk->status = status == KV_NOT_FOUND ? KV_OK : status;
    *ret = format_slice(kv_result_value(walk->fetched, 0));
    return status == KV_OK && kv_result_present(walk->fetched, 0);
}

/* Returns how many were written. Without a list, all pages of the generation are kept. */
static size_t emit_pages(struct walk *walk, kv_slice key, const struct redis_paged *paged,
                         bool listed)
{
    static const uint8_t any_id[REDIS_PAGE_ID_BYTES];
    struct redis_name room;
    const kv_slice sample =
        redis_page_name(key, paged->generation, kv_slice_of(any_id, sizeof any_id), &room);
    const kv_slice user_key = redis_user_key(key);
    kv_cursor cursor;
    const kv_result *page = NULL;
    size_t count = 0;
    kv_cursor_init_prefix(&cursor, read_page, walk, KV_OP_SCAN,
                          format_bytes(kv_slice_of(sample.data, REDIS_RECORD_FRONT)));
    while (kv_cursor_next(&cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            const kv_slice name = format_slice(kv_result_key(page, row));
            const bool is_own =
                name.size == sample.size &&
                memcmp(name.data + REDIS_PAGE_FRONT, user_key.data, user_key.size) == 0;
            if (is_own && (!listed || redis_paged_has(paged, name.data + REDIS_RECORD_FRONT))) {
                emit(walk, format_bytes(name), kv_result_value(page, row), (struct kvctl_life){0});
                count++;
            }
        }
    }
    (void)kv_cursor_finish(&cursor);
    return count;
}

static bool is_denied_reserved_keys(const struct walk *walk)
{
    const kv_op probe = {.code = KV_OP_GET, .key = format_bytes(REDIS_OWN_KEY(""))};
    return kv_execute(walk->client, &probe, NULL) == KV_REFUSED;
}

static void fail_unreachable(struct walk *walk, kv_slice key)
{
    const struct kvctl_key_text name = kvctl_key_text_of(key);
    if (walk->at.last_us != 0) {
        walk->code = kvctl_fail(walk->options, KVCTL_EXIT_FAILURE,
                                "export: key %s was a large Redis collection, whose pages are not "
                                "in the prefix's history; restore it from a backup",
                                name.text);
    } else if (is_denied_reserved_keys(walk)) {
        walk->code = kvctl_fail(walk->options, format_exit_of(KV_REFUSED, /* is_write */ false),
                                "export: key %s is a large Redis collection, and a user with "
                                "prefixes cannot take a snapshot of its pages; export as a user "
                                "without prefixes",
                                name.text);
    } else {
        walk->code = kvctl_fail(walk->options, KVCTL_EXIT_FAILURE,
                                "export: key %s is a large Redis collection, but its pages were "
                                "not found; try again when all partitions serve, and if that fails "
                                "too, delete the key",
                                name.text);
    }
}

/* Write the record and the pages that belong to a head. */
static void emit_collection(struct walk *walk, kv_slice key, kv_slice head)
{
    struct redis_paged paged;
    struct redis_name name;
    struct gate_record record;
    if (walk->reach != REACH_GATEWAY) {
        fail_unreachable(walk, key);
        return;
    }
    const bool listed = redis_paged_list(key, head, fetch_page, walk, &paged);
    emit(walk, format_bytes(redis_record_name(key, paged.generation, &name)),
         gate_record_of(GATE_RECORD_LIVE, paged.epoch, &record), (struct kvctl_life){0});
    const size_t count = emit_pages(walk, key, &paged, listed);
    if (goes_on(walk) && (!listed || count != redis_paged_count(&paged))) {
        walk->gaps.damaged++;
        kvctl_warn(walk->options,
                   "export: key %s is a Redis collection that lacks pages in the cluster, so it "
                   "cannot be imported; delete it, or restore it from a backup",
                   kvctl_key_text_of(key).text);
    }
    kv_buffer_close(&paged.ids);
}

/* ---- Rows ---- */

static struct kvctl_life life_of(const kv_result *page, uint32_t row)
{
    const int64_t ttl_ms = kv_result_ttl(page, row);
    struct kvctl_life life = {.expires_at_ms = kv_result_end(page, row),
                              .lease = ttl_ms == TTL_LEASE};
    if (life.expires_at_ms == 0 && ttl_ms >= 0) {
        /* An earlier release has stored a duration, which must not begin again at the import. */
        life.expires_at_ms = (int64_t)(kv_unix_us() / 1000) + ttl_ms;
    }
    return life;
}

/* Records and pages are read with their heads, so the walk need not read them here. */
static void skip_pages(kv_cursor *cursor)
{
    const kv_slice from = format_slice(cursor->op.from);
    if (has_prefix(from, REDIS_OWN_KEY("G"))) {
        kv_cursor_skip_to(cursor, format_bytes(REDIS_OWN_KEY("H")));
    } else if (has_prefix(from, REDIS_OWN_KEY("P"))) {
        kv_cursor_skip_to(cursor, format_bytes(REDIS_OWN_KEY("Q")));
    }
}

static bool skips_databases(const struct walk *walk)
{
    return kvctl_given(walk->options, KVCTL_OPTION_SKIP_DATABASES);
}

static void emit_prefix(struct walk *walk, kv_slice prefix)
{
    kv_cursor cursor;
    const kv_result *page = NULL;
    kv_cursor_init_prefix(&cursor, read_page, walk, KV_OP_SCAN, format_bytes(prefix));
    while (kv_cursor_next(&cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page) && goes_on(walk); row++) {
            const kv_bytes key = kv_result_key(page, row);
            const kv_bytes value = kv_result_value(page, row);
            const enum redis_row_kind kind =
                redis_row_kind_of(format_slice(key), format_slice(value));
            if (skips_databases(walk) && redis_database_of(format_slice(key)) != 0) {
                continue;
            }
            if (kind == REDIS_ROW_HEAD) {
                emit_collection(walk, format_slice(key), format_slice(value));
            }
            if (kind == REDIS_ROW_HEAD || kind == REDIS_ROW_PLAIN) {
                emit(walk, key, value, life_of(page, row));
            }
        }
        skip_pages(&cursor);
    }
    (void)kv_cursor_finish(&cursor);
}

/* ---- The snapshot ---- */

/* Return true if the prefix is looked up in databases 1 to 15. One that meets the reserved keys is
 * not. */
static bool names_user_keys(kv_slice prefix)
{
    return !has_prefix(REDIS_OWN_KEY(""), prefix) && !redis_is_own_key(prefix) &&
           REDIS_DATABASE_FRONT + prefix.size <= KV_KEY_BYTES_MAX;
}

/* The first of databases 1 to 15 that has a key with the prefix, or 0. */
static uint32_t find_database(struct walk *walk)
{
    for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
        struct redis_name room;
        kv_cursor cursor;
        const kv_result *page = NULL;
        kv_cursor_init_prefix(&cursor, read_page, walk, KV_OP_KEYS,
                              format_bytes(redis_stored_key(database, walk->prefix, &room)));
        const bool found = kv_cursor_next(&cursor, &page) && kv_result_count(page) > 0;
        (void)kv_cursor_finish(&cursor);
        if (found) {
            return database;
        }
    }
    return 0;
}

/* Return true if a paged collection has the prefix. A user with prefixes sees no record. */
static bool finds_record(struct walk *walk)
{
    kv_cursor cursor;
    const kv_result *page = NULL;
    bool found = false;
    kv_cursor_init_prefix(&cursor, read_page, walk, KV_OP_KEYS, format_bytes(REDIS_OWN_KEY("G")));
    while (!found && kv_cursor_next(&cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page) && !found; row++) {
            const kv_slice name = format_slice(kv_result_key(page, row));
            found = name.size >= REDIS_RECORD_FRONT &&
                    has_prefix(
                        kv_slice_of(name.data + REDIS_RECORD_FRONT, name.size - REDIS_RECORD_FRONT),
                        walk->prefix);
        }
    }
    (void)kv_cursor_finish(&cursor);
    return found;
}

static kv_status open_range(const struct walk *walk, struct wire_range range, kv_snapshot **ret)
{
    const kv_bytes from = format_bytes(range.from);
    const kv_bytes to = format_bytes(range.to);
    if (wire_range_is_within(format_reserved_range(), range) && is_denied_reserved_keys(walk)) {
        return KV_REFUSED; /* This user's scans would leave out its databases and pages. */
    }
    return walk->at.last_us != 0
               ? kv_snapshot_open_at(walk->client, from, to, walk->at.last_us, ret)
               : kv_snapshot_open(walk->client, from, to, 0, ret);
}

/* Replace the snapshot with one that also covers the reserved keys, if the user may open that. */
static void widen(struct walk *walk, struct wire_range range)
{
    kv_snapshot *wide = NULL;
    const kv_status status = open_range(walk, format_with_reserved(range), &wide);
    if (status == KV_REFUSED) {
        walk->reach = REACH_REFUSED;
        return;
    }
    kv_snapshot_close(&walk->snapshot);
    walk->snapshot = wide;
    walk->status = status;
    walk->reach = REACH_GATEWAY;
}

/* The snapshot of a tag needs only its partition, but the gateway's keys may be in any. A large
 * collection still fails the export when its head is met. */
static void do_without_others(struct walk *walk)
{
    walk->status = KV_OK;
    if (!skips_databases(walk)) {
        walk->code = kvctl_fail(
            walk->options, KVCTL_EXIT_UNAVAILABLE,
            "export: another partition does not answer, and may have keys with this prefix in "
            "Redis databases 1 to 15; add --skip-databases to leave those out");
    }
}

static void open_snapshot(struct walk *walk, struct wire_range range)
{
    walk->status = open_range(walk, range, &walk->snapshot);
    if (walk->status != KV_OK || wire_range_is_within(format_reserved_range(), range)) {
        walk->reach = REACH_GATEWAY;
        return;
    }
    const uint32_t database =
        !skips_databases(walk) && names_user_keys(walk->prefix) ? find_database(walk) : 0;
    if (database != 0 || walk->at.last_us != 0 || redis_is_own_key(walk->prefix) ||
        finds_record(walk)) {
        widen(walk, range);
    } else if (walk->status == KV_UNAVAILABLE && wire_has_tag(walk->prefix)) {
        do_without_others(walk);
    }
    if (database != 0 && walk->reach == REACH_REFUSED) {
        walk->code =
            kvctl_fail(walk->options, KVCTL_EXIT_AUTH,
                       "export: Redis database %u also has keys with this prefix, but %s; add "
                       "--skip-databases to leave them out",
                       database,
                       walk->at.last_us != 0 ? "its history covers only database 0"
                                             : "a user with prefixes can export only database 0");
    }
}

enum kvctl_exit kvctl_export_walk(const struct kvctl_options *options, kv_client *client,
                                  kv_bytes prefix, kvctl_export_sink sink, void *context,
                                  struct kvctl_export_gaps *ret_gaps)
{
    struct walk walk = {.options = options,
                        .client = client,
                        .prefix = format_slice(prefix),
                        .sink = sink,
                        .context = context};
    struct kvctl_renewer renewer = {0};
    struct kv_buffer end = {0};
    if (kvctl_read_moment(options, KVCTL_OPTION_AT, &walk.at) != KVCTL_EXIT_OK) {
        return KVCTL_EXIT_USAGE;
    }
    format_prefix_end(prefix, &end);
    open_snapshot(&walk, (struct wire_range){walk.prefix, kv_buffer_slice(&end)});
    if (walk.code != KVCTL_EXIT_OK) {
        kv_snapshot_close(&walk.snapshot);
        kv_buffer_close(&end);
        return walk.code;
    }
    kvctl_snapshot_keep(options, walk.snapshot, &renewer);
    if (walk.at.last_us != 0 && walk.snapshot != NULL) {
        const struct wire_range range = {walk.prefix, kv_buffer_slice(&end)};
        kvctl_warn_of_mirrored_time(options, client, range, walk.at.last_us);
    }
    if (walk.reach == REACH_GATEWAY && !skips_databases(&walk) && names_user_keys(walk.prefix)) {
        for (uint32_t database = 1; database < REDIS_DATABASES; database++) {
            struct redis_name room;
            emit_prefix(&walk, redis_stored_key(database, walk.prefix, &room));
        }
    }
    emit_prefix(&walk, walk.prefix);
    kvctl_snapshot_let_go(&renewer);
    if (kvctl_interrupted()) {
        walk.code =
            kvctl_fail(options, KVCTL_EXIT_INTERRUPTED, "export: interrupted; it is not complete");
    } else if (walk.status != KV_OK) {
        walk.code = kvctl_fail_status(options, client, walk.status, "export");
    }
    kv_snapshot_close(&walk.snapshot);
    kv_result_free(walk.fetched);
    kv_buffer_close(&end);
    *ret_gaps = walk.gaps;
    return walk.code;
}
