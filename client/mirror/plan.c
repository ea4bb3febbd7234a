/* SPDX-License-Identifier: Apache-2.0 */
/* plan: the checks of both clusters before a mirror changes anything. [mirror.md, MI4, MI6, MI8] */
#include <inttypes.h>

#include "client/collections/names.h"
#include "client/lib/admin/kv_directory.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/kv_pages.h"
#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"

/* ---- Rights ---- */

static void ignore_user(void *context, const kv_user *user)
{
    (void)context;
    (void)user;
}

/* Only admins may list the users. Any other user might see only a part of the source, and the
 * mirror would delete the rest. */
static bool check_rights(struct mirror *mirror)
{
    const struct mirror_options *options = &mirror->options;
    if (!mirror_accepts(mirror, options->target,
                        kv_user_list(options->target, ignore_user, NULL))) {
        return false;
    }
    const kv_status status = kv_user_list(options->source, ignore_user, NULL);
    if (status == KV_REFUSED) {
        return mirror_fail(mirror, status,
                           "the source: %s; name an admin's identity file with --source-identity",
                           kv_client_error(options->source));
    }
    return mirror_accepts(mirror, options->source, status);
}

/* ---- Positions ---- */

bool mirror_check_position(struct mirror *mirror)
{
    const struct mirror_facts *facts = &mirror->position.facts;
    if (mirror->stored.size > 0 && mirror_has_ended(facts->state)) {
        return mirror_fail(mirror, KV_MISMATCH,
                           "the target's copy was %s, so it may have data of its own; only "
                           "--again replaces that with the source's",
                           mirror_state_name(facts->state));
    }
    if (facts->restores && !mirror->options.restores) {
        return mirror_fail(mirror, KV_MISMATCH,
                           "the target's copy is a restore, which has kept its leased keys; finish "
                           "it with --restore and 'kvctl promote', or replace it with --again");
    }
    if (mirror->stored.size > 0 && facts->source_id != mirror->source_id) {
        return mirror_fail(mirror, KV_MISMATCH,
                           "the target mirrors %s with the cluster id %016" PRIx64
                           ", but this source has the id %016" PRIx64
                           "; if it was restored or replaced, --again replaces the copy",
                           facts->source, facts->source_id, mirror->source_id);
    }
    return true;
}

static void check_neighbour(void *context, kv_slice prefix, const struct mirror_facts *facts)
{
    struct mirror *mirror = context;
    if (!mirror_has_ended(facts->state) && prefix.size != mirror->options.prefix.size &&
        mirror_prefixes_meet(prefix, mirror->options.prefix)) {
        (void)mirror_fail(mirror, KV_MISMATCH,
                          "the target already mirrors '%.*s', and mirrors cannot nest; give that "
                          "--prefix, or promote it first",
                          (int)prefix.size, (const char *)prefix.data);
    }
}

static void check_direction(void *context, kv_slice prefix, const struct mirror_facts *facts)
{
    struct mirror *mirror = context;
    if (!mirror_has_ended(facts->state) && facts->source_id == mirror->target_id &&
        mirror_prefixes_meet(prefix, mirror->options.prefix)) {
        (void)mirror_fail(mirror, KV_MISMATCH,
                          "%s is a standby of the target, so the two seem to be swapped; to "
                          "reverse the direction, first run 'kvctl promote' there",
                          mirror->options.source_name);
    }
}

/* Such a source lacks keys, which a first copy would delete at the target, and then call whole. */
static void check_source(void *context, kv_slice prefix, const struct mirror_facts *facts)
{
    struct mirror *mirror = context;
    check_direction(mirror, prefix, facts);
    if (!mirror_has_ended(facts->state) && facts->complete_us == 0 &&
        mirror_prefixes_meet(prefix, mirror->options.prefix)) {
        (void)mirror_fail(mirror, KV_MISMATCH,
                          "%s is itself a standby, and its first copy is not whole; let its mirror "
                          "catch up, or choose another source",
                          mirror->options.source_name);
    }
}

/* A shorter freeze would stop the first batch, after the mirror has frozen its own prefix. */
static bool check_outer_freeze(struct mirror *mirror)
{
    struct mirror_freeze freeze;
    if (mirror_find_freeze(mirror, mirror->options.target, mirror->options.prefix, &freeze) &&
        freeze.has_shorter) {
        return mirror_fail(mirror, KV_REFUSED,
                           "the target has frozen a shorter prefix, which would stop the mirror "
                           "too; see 'kvctl freeze' there, and thaw that prefix first");
    }
    return mirror->status == KV_OK;
}

/* ---- The history ---- */

/* A history of all keys cannot exist beside any other, so the advice must say what it costs. */
static const char *cost_of_history(const struct wire_histories *kept, kv_slice prefix)
{
    for (uint32_t i = 0; i < kept->count; i++) {
        if (mirror_prefixes_meet(wire_kept_slice(&kept->of[i].prefix), prefix)) {
            return ", after --off for each history within that prefix, which DISCARDS those "
                   "histories";
        }
    }
    return "";
}

bool mirror_refuse_narrow(struct mirror *mirror)
{
    return mirror_fail(mirror, KV_REFUSED,
                       "the prefix has large Redis collections or keys in databases 1 to 15, which "
                       "only a history of all keys covers; at the source, \"kvctl keep-history '' "
                       "--for 1d\" needs --off for each present history, which DISCARDS those "
                       "histories; then run the mirror with --again");
}

/* Skip the other tenants' keys in the database that the page has ended in. */
static void skip_others(kv_cursor *cursor, kv_slice prefix, kv_slice last)
{
    struct redis_name room;
    uint32_t database = redis_database_of(last);
    if (database != 0) {
        database += kv_slice_compare(last, redis_stored_key(database, prefix, &room)) > 0;
        kv_cursor_skip_to(cursor, mirror_bytes(database < REDIS_DATABASES
                                                   ? redis_stored_key(database, prefix, &room)
                                                   : REDIS_OWN_KEY("E")));
    }
}

bool mirror_check_narrow(struct mirror *mirror)
{
    const kv_op op = {.code = KV_OP_KEYS,
                      .number = KV_SCAN_LOOSE,
                      .from = mirror_bytes(REDIS_OWN_KEY("D")),
                      .to = mirror_bytes(REDIS_OWN_KEY("H"))};
    kv_cursor cursor;
    const kv_result *page = NULL;
    kv_cursor_init(&cursor, kv_read_client, mirror->options.source, &op);
    while (mirror->is_narrow && mirror_next_page(mirror, &cursor, &page)) {
        kv_slice key = {0};
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            key = mirror_slice(kv_result_key(page, row));
            if (mirror_covers(mirror->options.prefix, key)) {
                (void)mirror_refuse_narrow(mirror);
            }
        }
        skip_others(&cursor, mirror->options.prefix, key);
    }
    (void)kv_cursor_finish(&cursor);
    return mirror->status == KV_OK;
}

static bool choose_history(struct mirror *mirror, const struct wire_histories *kept)
{
    const kv_slice prefix = mirror->options.prefix;
    const struct wire_history *history = wire_history_find(kept, prefix);
    if (history != NULL) {
        mirror->is_narrow = history->prefix.size > 0;
        mirror->history_id = history->id;
        return true;
    }
    return mirror_fail(mirror, mirror->is_new ? KV_REFUSED : KV_SNAPSHOT_TOO_OLD,
                       "the source keeps no history that covers '%.*s'; run \"kvctl keep-history "
                       "'%.*s' --for 1d\" there%s%s",
                       (int)prefix.size, (const char *)prefix.data, (int)prefix.size,
                       (const char *)prefix.data, cost_of_history(kept, prefix),
                       mirror->is_new ? "" : "; then run the mirror with --again");
}

static bool check_history(struct mirror *mirror)
{
    kv_client *source = mirror->options.source;
    kv_history_facts facts;
    struct wire_directory *map = kv_alloc_zero(1, sizeof *map);
    const bool is_kept = mirror_accepts(mirror, source, kv_directory_get(source, map)) &&
                         choose_history(mirror, &map->wanted.histories);
    kv_free(map);
    const kv_bytes prefix = mirror_bytes(mirror->options.prefix);
    if (!is_kept || !mirror_accepts(mirror, source, kv_history_describe(source, prefix, &facts))) {
        return false;
    }
    if (facts.since_us == 0) {
        return mirror_fail(mirror, KV_SNAPSHOT_TOO_OLD,
                           "a partition of the source records no history at present; 'kvctl "
                           "status' there says if it lacks disk space");
    }
    return mirror_check_narrow(mirror);
}

/* ---- All checks ---- */

static bool check_clusters(struct mirror *mirror)
{
    const struct mirror_options *options = &mirror->options;
    if (options->prefix.size > 0 && mirror_prefixes_meet(options->prefix, REDIS_OWN_KEY(""))) {
        return mirror_fail(mirror, KV_INVALID, "the prefix names the gateway's reserved keys");
    }
    if (!check_rights(mirror)) {
        return false;
    }
    if (options->removes_users && mirror_distrusts_users(mirror)) {
        return mirror_fail(mirror, KV_REFUSED,
                           "the source does not require mutual TLS, so anybody could add an admin "
                           "to the target through it; secure the source, or omit --copy-users");
    }
    mirror->source_id = kv_client_cluster_id(options->source);
    mirror->target_id = kv_client_cluster_id(options->target);
    if (mirror->source_id == mirror->target_id) {
        return mirror_fail(mirror, KV_INVALID,
                           "source and target are the same cluster; select the target with "
                           "--cluster or --endpoints");
    }
    return mirror_check_security(mirror) &&
           mirror_visit(mirror, options->source, check_source, mirror) &&
           mirror_visit(mirror, options->target, check_neighbour, mirror);
}

kv_status mirror_plan(struct mirror *mirror, struct mirror_plan *ret)
{
    KV_ASSERT(mirror->status == KV_OK && mirror->options.source != NULL);
    *ret = (struct mirror_plan){0};
    if (!check_clusters(mirror) || !mirror_load(mirror)) {
        return mirror->status;
    }
    ret->source_id = mirror->source_id;
    ret->target_id = mirror->target_id;
    mirror->is_new = mirror->options.again || mirror->stored.size == 0;
    if ((mirror->is_new || mirror_check_position(mirror)) && check_history(mirror) &&
        mirror->is_new && check_outer_freeze(mirror)) {
        (void)mirror_target_has_keys(mirror, &ret->overwrites);
    }
    return mirror->status;
}
