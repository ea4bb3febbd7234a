/* SPDX-License-Identifier: Apache-2.0 */
/* historian: see the header. */
#include "tests/sim/history/historian.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/format/reserved.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/watch/merge.h"
#include "multicast/base/assert.h"
#include "client/lib/admin/kv_inspect.h"
#include "multicast/wire/level.h"
#include "partition/command/past.h"
#include "partition/kv/kv_bonds.h"
#include "partition/kv/kv_changes.h"
#include "tests/sim/node/world.h"

#define TIMEOUT_MS 2000
#define RANGES_MAX 4096

struct change {
    kv_slice key;
    kv_timestamp version;
    uint64_t hash; /* 0: the key was removed */
    uint64_t date_ms;
    uint64_t seen_at; /* when the first replica executed it */
    bool is_interim;  /* A later step has given the key another value [watches.md, OW15]. */
    uint8_t member;   /* as in wire_change */
    uint32_t event;   /* in a listing, the number of its transaction */
};

struct changes {
    struct change *of;
    size_t count, capacity;
};

static struct {
    struct changes changes;
    struct deleted_range {
        struct wire_range keys;
        kv_timestamp version;
        uint64_t seen_at;
    } ranges[RANGES_MAX];
    uint32_t range_count;
    bool is_void;
} model;

static struct {
    struct os_process *process;
    uint8_t letter, room[KV_KEY_BYTES_MAX];
    struct wire_range range; /* begins with the kept prefix */
    kv_timestamp whole[KV_GROUPS_MAX];
    struct changes found;
} historian;

/* ---- The model ---- */

static kv_slice copy_of(kv_slice bytes)
{
    return bytes.size == 0
               ? bytes
               : kv_slice_of(memcpy(malloc(bytes.size), bytes.data, bytes.size), bytes.size);
}

static void add(struct changes *changes, kv_slice key, kv_timestamp version, const kv_slice *value)
{
    if (!world.with_history) {
        return;
    }
    if (changes->count == changes->capacity) {
        changes->capacity = 2 * changes->capacity + 1024;
        changes->of = reallocarray(changes->of, changes->capacity, sizeof *changes->of);
    }
    if (changes->count > 0) {
        /* If this is another replica's copy, `sort` takes the mark back. */
        struct change *last = &changes->of[changes->count - 1];
        last->is_interim |=
            kv_slice_equal(last->key, key) && kv_timestamp_compare(last->version, version) == 0;
    }
    changes->of[changes->count++] = (struct change){
        copy_of(key), version, value != NULL ? wire_past_hash(*value, (struct wire_life){0}) : 0,
        .seen_at = os.now};
}

static void add_executed(const struct kv_changes *changes, kv_slice key, kv_timestamp version,
                         const kv_slice *value)
{
    add(&model.changes, key, version, value);
    if (world.with_history) {
        model.changes.of[model.changes.count - 1].member = changes->member;
    }
}

OS_WRAP(kv_changes_add, void,
        (struct kv_changes * changes, uint64_t position, kv_timestamp version, kv_slice key,
         const kv_slice *value),
        (changes, position, version, key, value))
{
    add_executed(changes, key, version, value);
    __real_kv_changes_add(changes, position, version, key, value);
}

OS_WRAP(kv_changes_add_with, void,
        (struct kv_changes * changes, uint64_t position, kv_timestamp version, kv_slice key,
         const kv_slice *value, const struct wire_previous *previous),
        (changes, position, version, key, value, previous))
{
    add_executed(changes, key, version, value);
    __real_kv_changes_add_with(changes, position, version, key, value, previous);
}

OS_WRAP(kv_changes_add_range, void,
        (struct kv_changes * changes, uint64_t position, kv_timestamp version,
         struct wire_range range),
        (changes, position, version, range))
{
    if (world.with_history) {
        KV_ASSERT(model.range_count < RANGES_MAX);
        model.ranges[model.range_count++] =
            (struct deleted_range){{copy_of(range.from), copy_of(range.to)}, version, os.now};
    }
    __real_kv_changes_add_range(changes, position, version, range);
}

OS_WRAP(kv_bond_set, void,
        (struct kv_bonds * bonds, kv_slice key, kv_timestamp version, const struct kv_bond *bond),
        (bonds, key, version, bond))
{
    struct change *last =
        model.changes.count > 0 ? &model.changes.of[model.changes.count - 1] : NULL;
    if (last != NULL && kv_slice_equal(last->key, key) &&
        kv_timestamp_compare(last->version, version) == 0) {
        last->date_ms = bond->end_ms;
    }
    __real_kv_bond_set(bonds, key, version, bond);
}

static int compare(const void *left, const void *right)
{
    const struct change *a = left;
    const struct change *b = right;
    int order = kv_slice_compare(a->key, b->key);
    order = order != 0 ? order : kv_timestamp_compare(a->version, b->version);
    return order != 0 ? order : (a->hash > b->hash) - (a->hash < b->hash);
}

/* Keep each change once. */
static void sort(struct changes *changes)
{
    size_t kept = MIN(changes->count, 1);
    if (changes->count > 0) {
        qsort(changes->of, changes->count, sizeof *changes->of, compare);
    }
    for (size_t i = 1; i < changes->count; i++) {
        struct change *last = &changes->of[kept - 1];
        if (compare(last, &changes->of[i]) != 0) {
            changes->of[kept++] = changes->of[i];
        } else {
            last->seen_at = MIN(last->seen_at, changes->of[i].seen_at);
            last->date_ms = MAX(last->date_ms, changes->of[i].date_ms);
            last->is_interim &= changes->of[i].is_interim;
        }
    }
    changes->count = kept;
}

static bool has(const struct changes *changes, const struct change *change)
{
    return changes->count > 0 &&
           bsearch(change, changes->of, changes->count, sizeof *change, compare) != NULL;
}

/* Return whether a range delete has taken the key, after this version and up to this time. */
static bool is_cleared(kv_slice key, kv_timestamp after, uint64_t at_us)
{
    for (const struct deleted_range *range = model.ranges; range < model.ranges + model.range_count;
         range++) {
        if (wire_range_has(range->keys, key) && kv_timestamp_compare(range->version, after) > 0 &&
            range->version.clock.value <= at_us) {
            return true;
        }
    }
    return false;
}

/* A leader whose clock is behind may still add to the state of a moment. */
static bool was_settled(uint64_t at_us, uint64_t by)
{
    bool is_settled = true;
    for (size_t i = 0; i < model.changes.count; i++) {
        is_settled &=
            model.changes.of[i].version.clock.value > at_us || model.changes.of[i].seen_at < by;
    }
    for (uint32_t i = 0; i < model.range_count; i++) {
        is_settled &= model.ranges[i].version.clock.value > at_us || model.ranges[i].seen_at < by;
    }
    return is_settled;
}

void historian_forget_cluster(void)
{
    model.is_void = model.changes.count > 0;
}

/* ---- Checks ---- */

static bool prepare_check(void)
{
    sort(&model.changes);
    sort(&historian.found);
    return !model.is_void && !world.mistaken;
}

[[noreturn]] static void fail(const char *what, uint64_t at_us, const struct change *change)
{
    os_fail("history", "for %" PRIu64 ", %s: '%.*s' of %" PRIu64, at_us, what,
            (int)change->key.size, (const char *)change->key.data, change->version.clock.value);
}

/* Return whether the key has had another value after this change, and up to this time. */
static bool is_replaced(const struct change *change, uint64_t at_us)
{
    const struct change *next = change, *end = model.changes.of + model.changes.count;
    while (next < end && kv_slice_equal(next->key, change->key) &&
           kv_timestamp_compare(next->version, change->version) == 0) {
        next++;
    }
    return change->is_interim || (next < end && kv_slice_equal(next->key, change->key) &&
                                  next->version.clock.value <= at_us);
}

static void compare_state(uint64_t at_us)
{
    size_t rows = 0;
    for (size_t i = 0; i < model.changes.count; i++) {
        const struct change *change = &model.changes.of[i];
        if (is_replaced(change, at_us) || change->version.clock.value > at_us ||
            change->hash == 0 || (change->date_ms != 0 && change->date_ms <= at_us / 1000) ||
            !wire_range_has(historian.range, change->key) ||
            is_cleared(change->key, change->version, at_us)) {
            continue;
        }
        if (!has(&historian.found, change)) {
            fail("the state lacks a value", at_us, change);
        }
        rows++;
    }
    if (rows != historian.found.count) {
        os_fail("history", "the state of %" PRIu64 " has %zu keys instead of %zu", at_us,
                historian.found.count, rows);
    }
    os_count(COUNT_PAST_STATES);
}

static void check_state(kv_client *client, uint64_t at_us)
{
    const uint64_t began = os.now;
    kv_snapshot *snapshot = NULL;
    const kv_result *page = NULL;
    kv_cursor rows;
    if (kv_snapshot_open_at(client, format_bytes(historian.range.from),
                            format_bytes(historian.range.to), at_us, &snapshot) != KV_OK) {
        return;
    }
    kv_cursor_init(&rows, kv_read_snapshot, snapshot,
                   &(kv_op){.code = os_one_in(3) ? KV_OP_SCAN_REVERSE : KV_OP_SCAN});
    while (kv_cursor_next(&rows, &page)) {
        for (uint32_t i = 0; i < kv_result_count(page); i++) {
            const uint8_t *bytes = kv_result_version(page, i).data;
            const kv_slice value = format_slice(kv_result_value(page, i));
            uint64_t clock;
            memcpy(&clock, bytes, sizeof clock);
            add(&historian.found, format_slice(kv_result_key(page, i)),
                (kv_timestamp){{be64toh(clock)}, {bytes[KV_VERSION_BYTES - 1]}}, &value);
        }
    }
    if (kv_cursor_finish(&rows) == KV_OK && prepare_check() && was_settled(at_us, began)) {
        compare_state(at_us);
    }
    kv_snapshot_close(&snapshot);
}

/* [H3] Readers derive `in_order` from the marks. */
OS_WRAP(merge_on_change, void,
        (struct merge * merge, uint32_t group, const struct wire_change *change),
        (merge, group, change))
{
    if (os.self == historian.process && !model.is_void && !world.mistaken) {
        if (kv_timestamp_compare(change->version, historian.whole[group]) < 0) {
            os_fail("history", "partition %u has called a change in order, but a lower one follows",
                    group);
        }
        if (change->in_order) {
            historian.whole[group] = change->version;
        } else {
            os_count(COUNT_PAST_PASSERS);
        }
    }
    __real_merge_on_change(merge, group, change);
}

static void compare_listing(uint64_t at_us, uint64_t began)
{
    for (size_t i = 0; i < model.changes.count; i++) {
        const struct change *change = &model.changes.of[i];
        if (change->version.clock.value > at_us && change->seen_at < began &&
            wire_range_has(historian.range, change->key) && !has(&historian.found, change)) {
            fail("the listing lacks a change", at_us, change);
        }
    }
    for (size_t i = 0; i < historian.found.count; i++) {
        const struct change *change = &historian.found.of[i];
        const uint64_t time_us = change->version.clock.value;
        if (!has(&model.changes, change) &&
            !is_cleared(change->key, (kv_timestamp){.clock = {time_us - 1}}, time_us)) {
            fail("the listing has invented a change", at_us, change);
        }
    }
    os_count(COUNT_PAST_LISTINGS);
}

static int compare_transactions(const void *left, const void *right)
{
    const struct change *a = left;
    const struct change *b = right;
    const int order = kv_timestamp_compare(a->version, b->version);
    return order != 0 ? order : a->member - b->member;
}

/* [bundles.md, BU13] Two changes share an event exactly if one member has made both. */
static void compare_events(uint64_t at_us)
{
    struct change *found = historian.found.of;
    for (size_t i = 0; i < historian.found.count; i++) {
        const struct change *known =
            bsearch(&found[i], model.changes.of, model.changes.count, sizeof *known, compare);
        found[i].member = known != NULL ? known->member : 0;
    }
    if (historian.found.count > 0) {
        qsort(found, historian.found.count, sizeof *found, compare_transactions);
    }
    for (size_t i = 1; i < historian.found.count; i++) {
        if ((found[i - 1].event == found[i].event) !=
            (compare_transactions(&found[i - 1], &found[i]) == 0)) {
            fail("the listing has joined or divided transactions", at_us, &found[i]);
        }
    }
}

static void check_listing(kv_client *client, uint64_t at_us)
{
    const uint64_t began = os.now;
    kv_ordered *watch = NULL;
    kv_commit commit = {.count = 1};
    const bool sees_members = kv_client_level(client) >= WIRE_LEVEL_MEMBERS;
    uint32_t event = 0;
    memset(historian.whole, 0, sizeof historian.whole);
    (void)kv_ordered_open_since(client, format_bytes(historian.range.from), at_us,
                                KV_ORDERED_HISTORY, &watch);
    while (watch != NULL && commit.count > 0 && kv_ordered_next(watch, TIMEOUT_MS, &commit)) {
        for (uint32_t i = 0; i < commit.count; i++) {
            const kv_slice value = format_slice(commit.changes[i].value);
            add(&historian.found, format_slice(commit.changes[i].key),
                (kv_timestamp){{commit.version}, {(uint16_t)commit.version_group}},
                commit.changes[i].kind == KV_COMMIT_PUT ? &value : NULL);
            historian.found.of[historian.found.count - 1].event = event;
        }
        event++;
        if (commit.count == 0 && !commit.gap && prepare_check()) {
            compare_listing(at_us, began);
            if (sees_members) {
                compare_events(at_us);
            }
        }
    }
    kv_ordered_close(&watch);
}

/* ---- The client ---- */

static const struct change *any_change(void)
{
    return &model.changes.of[os_between(0, model.changes.count - 1)];
}

static void take_turn(kv_client *client)
{
    const kv_bytes prefix = format_bytes(historian.range.from);
    kv_history_facts facts;
    const kv_status status = kv_history_describe(client, prefix, &facts);
    if (status == KV_REFUSED || os_one_in(16)) {
        (void)kv_history_keep(client, prefix, os_spread(500, 100000000), os_spread(2048, 1 << 19),
                              status == KV_REFUSED ? 0 : (unsigned)os_between(0, KV_HISTORY_OFF));
    } else if (status == KV_OK && facts.since_us != 0) {
        const uint64_t drawn_us =
            os_one_in(3) ? 0 : any_change()->version.clock.value - os_between(0, 1);
        historian.found.count = 0;
        (os_one_in(2) ? check_state : check_listing)(client, MAX(drawn_us, facts.since_us - 1));
        if (facts.bytes > facts.bytes_max) {
            os_count(COUNT_PAST_FULL);
        }
    }
}

static int run(void *unused)
{
    (void)unused;
    while (model.changes.count == 0) {
        os_sleep(os_spread(OS_MS, 300 * OS_MS));
    }
    historian.letter = any_change()->key.data[0];
    historian.range =
        wire_range_of_prefix(kv_slice_of(&historian.letter, os_one_in(4)), historian.room);
    for (const uint64_t began = os.now;; os_sleep(OS_MS)) {
        kv_client *client = hosts_count() > 0 ? clients_open(TIMEOUT_MS) : NULL;
        for (uint32_t left = 8; client != NULL && left > 0; left--) {
            take_turn(client);
            os_sleep(os_between(0, (os.now - began) / 16)); /* so that long runs stay cheap */
        }
        kv_client_close(&client);
    }
    return 0;
}

void historian_begin(void)
{
    if (world.with_history) {
        historian.process = os_spawn(&world.machines[0], "historian", run, NULL);
        world_identify(historian.process);
    }
}
