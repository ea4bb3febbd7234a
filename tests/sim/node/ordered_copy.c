/* SPDX-License-Identifier: Apache-2.0 */
/* ordered_copy: the followers of the profile in ordered.h, and their checks. */
#include <endian.h>
#include <inttypes.h>
#include <sys/param.h>

#include "client/lib/kv_cursor.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/ordered.h"

#define TIMEOUT_MS 4000

/* The keys of the range follow those that have names. */
#define ROWS (ORDERED_KEYS + ORDERED_RANGE_ROWS)

struct row {
    bool present;
    int64_t value;
    kv_timestamp version;
};

struct copy {
    struct row rows[ROWS];
    uint32_t range_rows;
    /* The highest of each writer. A put in doubt can land late, and overwrite a higher step. */
    int64_t steps[ORDERED_WRITERS];
};

static const kv_bytes prefix = {ORDERED_PREFIX, sizeof ORDERED_PREFIX - 1};

static uint32_t place_of(kv_bytes key)
{
    for (uint32_t i = 0; i < ORDERED_KEYS; i++) {
        if (key.size == ordered_key(i).size && memcmp(key.data, ordered.names[i], key.size) == 0) {
            return i;
        }
    }
    const size_t front = sizeof(ORDERED_PREFIX "r") - 1;
    return ORDERED_KEYS +
           (uint32_t)ordered_number(kv_bytes_of((const char *)key.data + front, key.size - front));
}

static void set_row(struct copy *copy, uint32_t place, struct row row)
{
    if (place >= ORDERED_KEYS) {
        copy->range_rows += (uint32_t)row.present - (uint32_t)copy->rows[place].present;
    }
    if (place >= ORDERED_STEPS && place < ORDERED_CALLS) {
        int64_t *highest = &copy->steps[(place - ORDERED_STEPS) / ORDERED_STEP_KEYS];
        *highest = MAX(*highest, row.value);
    }
    copy->rows[place] = row;
}

/* ---- Checks ---- */

static void check_state(const struct copy *copy)
{
    int64_t sum = 0;
    for (uint32_t i = 0; i < ORDERED_ACCOUNTS; i++) {
        sum += copy->rows[i].value;
    }
    if (sum != 0) {
        os_fail("ordered", "the accounts of the copy add up to %" PRId64, sum);
    }
    if (copy->rows[ORDERED_EFFECT].value > copy->rows[ORDERED_CAUSE].value) {
        os_fail("ordered", "effect %" PRId64 " comes before its cause",
                copy->rows[ORDERED_EFFECT].value);
    }
    if (copy->range_rows > 1 && copy->range_rows != ORDERED_RANGE_ROWS) {
        os_fail("ordered", "the copy has %u rows of the range", copy->range_rows);
    }
}

/* [OW7] A client's writes keep their order. */
static void check_step(const struct copy *copy, uint32_t place, int64_t step)
{
    const uint32_t writer = (place - ORDERED_STEPS) / ORDERED_STEP_KEYS;
    const struct ordered_answered before = ordered.before[writer][step];
    const int64_t seen = copy->steps[writer];
    if (!world.clocks_differ &&
        (seen < before.step || copy->rows[ORDERED_CALLS + writer].value < before.calls)) {
        os_fail("ordered", "step %" PRId64 " of writer %u overtakes an earlier write", step,
                writer);
    }
}

/* [OW11, OW12] A change tells its previous value, and a deletion whether it was an expiry. */
static void check_details(const struct row *row, uint32_t place, const kv_commit_change *change)
{
    const kv_change_details *details = &change->details;
    const bool expires = change->kind == KV_COMMIT_DELETED && place == ORDERED_EXPIRING;
    if (details->expired != expires) {
        os_fail("ordered", "a change of key %u has the wrong flag for an expiry", place);
    }
    /* A listing lacks a key whose date has passed, although its removal is still to come. */
    const bool may_be_hidden = place == ORDERED_EXPIRING && row->version.clock.value == 0;
    if (ordered.previous && !may_be_hidden &&
        (details->existed != row->present || ordered_number(details->previous) != row->value ||
         (row->present && details->previous_version != row->version.clock.value))) {
        os_fail("ordered", "the previous value of key %u is not that of the copy", place);
    }
}

static void apply_change(struct copy *copy, kv_timestamp version, const kv_commit_change *change)
{
    if (change->kind == KV_COMMIT_DELETED_RANGE) {
        os_count(COUNT_ORDERED_RANGES);
        for (uint32_t place = ORDERED_KEYS; place < ROWS; place++) {
            copy->range_rows -= copy->rows[place].present;
            copy->rows[place].present = false;
        }
        return;
    }
    const uint32_t place = place_of(change->key);
    const struct row row = {change->kind == KV_COMMIT_PUT, ordered_number(change->value), version};
    if (kv_timestamp_compare(version, copy->rows[place].version) <= 0) {
        os_fail("ordered", "a change of key %u comes twice, or too late", place);
    }
    if (place < ORDERED_KEYS) { /* The range may have taken the others. */
        check_details(&copy->rows[place], place, change);
    }
    if (place >= ORDERED_STEPS && place < ORDERED_CALLS) {
        check_step(copy, place, row.value);
    }
    set_row(copy, place, row);
}

static void apply(struct copy *copy, const kv_commit *commit)
{
    const kv_timestamp version = {{commit->version}, {(uint16_t)commit->version_group}};
    const uint32_t range_rows = copy->range_rows;
    for (uint32_t i = 0; i < commit->count; i++) {
        apply_change(copy, version, &commit->changes[i]);
    }
    if (range_rows > 0 && copy->range_rows == 0) {
        os_fail("ordered", "a range delete has taken the put of its own transaction");
    }
    check_state(copy);
    os_count(COUNT_ORDERED_EVENTS);
    os.result->operations++;
}

static void check_gap(const kv_client *client)
{
    const char *why = kv_client_error(client);
    if (!ordered.disturbed || strstr(why, "out of order") != NULL) {
        os_fail("ordered", "the watch has a gap: %s", why);
    }
}

/* ---- The follower ---- */

static kv_timestamp version_of(const kv_result *page, uint32_t row)
{
    const uint8_t *version = kv_result_version(page, row).data;
    uint64_t clock = 0;
    memcpy(&clock, version, sizeof clock);
    return (kv_timestamp){{be64toh(clock)}, {(uint16_t)(version[8] << 8 | version[9])}};
}

/* Return a snapshot that is still open, or NULL. */
static kv_snapshot *list(kv_client *client, struct copy *ret)
{
    kv_snapshot *snapshot = NULL;
    const kv_result *page = NULL;
    kv_cursor rows;
    memset(ret, 0, sizeof *ret);
    if (kv_snapshot_open(client, prefix, kv_bytes_of("|", 1), KV_SNAPSHOT_FOR_WATCH, &snapshot) !=
        KV_OK) {
        return NULL;
    }
    kv_cursor_init(&rows, kv_read_snapshot, snapshot, &(kv_op){.code = KV_OP_SCAN});
    while (kv_cursor_next(&rows, &page)) {
        for (uint32_t i = 0; i < kv_result_count(page); i++) {
            set_row(
                ret, place_of(kv_result_key(page, i)),
                (struct row){true, ordered_number(kv_result_value(page, i)), version_of(page, i)});
        }
    }
    if (kv_cursor_finish(&rows) != KV_OK) {
        kv_snapshot_close(&snapshot);
    }
    return snapshot;
}

static bool equals_store(kv_client *client, const struct copy *copy)
{
    static struct copy stored;
    kv_snapshot *snapshot = list(client, &stored);
    bool equal = snapshot != NULL;
    for (uint32_t i = 0; i < ROWS && equal; i++) {
        equal = copy->rows[i].present == stored.rows[i].present &&
                (!stored.rows[i].present ||
                 kv_timestamp_compare(copy->rows[i].version, stored.rows[i].version) == 0);
    }
    kv_snapshot_close(&snapshot);
    return equal;
}

/* Without a token it lists the keys. NULL: it has failed. */
static kv_ordered *open_watch(kv_client *client, struct copy *copy, const char *token)
{
    kv_ordered *watch = NULL;
    kv_snapshot *snapshot = token[0] == '\0' ? list(client, copy) : NULL;
    if (snapshot != NULL || token[0] != '\0') {
        (void)kv_ordered_open(client, prefix, snapshot, snapshot == NULL ? token : NULL,
                              ordered.previous ? KV_ORDERED_PREVIOUS : 0, &watch);
    }
    kv_snapshot_close(&snapshot);
    if (watch == NULL) {
        os_sleep(100 * OS_MS);
    }
    return watch;
}

int ordered_follow(void *unused)
{
    static struct copy copy;
    struct world_text token = {""};
    kv_client *client = clients_open(TIMEOUT_MS);
    kv_ordered *watch = NULL;
    kv_commit commit;
    const uint64_t resumes_one_in = os_one_in(2) ? 1 : os_spread(2, 200);
    (void)unused;
    for (uint64_t until = OS_NEVER;;) {
        until = ordered.finishing ? MIN(until, os.now + HEAL_US) : until;
        if (os.now > until) {
            os_fail("ordered", "the cluster is healthy, but the copy does not reach the store: %s",
                    kv_client_error(client));
        }
        if (watch == NULL) {
            watch = open_watch(client, &copy, token.of);
        } else if (kv_ordered_next(watch, 1000, &commit)) {
            commit.gap ? check_gap(client) : apply(&copy, &commit);
            token = world_format("%s", kv_ordered_token(watch));
            until = commit.gap ? until : OS_NEVER; /* A follower that always resumes is slow. */
            if (strchr(token.of, '~') != NULL) {
                os_count(COUNT_ORDERED_EXCEPTIONS);
            }
            if (commit.gap || os_one_in(resumes_one_in)) {
                kv_ordered_close(&watch);
            }
        } else if (ordered.finishing && equals_store(client, &copy)) {
            sim_report_verdict(&os.result->report, SIM_JUDGE_COPY, /* decided */ true);
            break;
        }
    }
    kv_ordered_close(&watch);
    kv_client_close(&client);
    return 0;
}

/* ---- Watches that begin "now" ---- */

/* [OW6] A watch begins between transactions. */
static void check_whole(const kv_commit *commit)
{
    uint32_t accounts = 0;
    for (uint32_t i = 0; i < commit->count; i++) {
        accounts += commit->changes[i].kind == KV_COMMIT_PUT &&
                    place_of(commit->changes[i].key) < ORDERED_ACCOUNTS;
    }
    if (accounts != 0 && accounts != 2) {
        os_fail("ordered", "a new watch gets a transfer with %u accounts", accounts);
    }
}

int ordered_drop_in(void *unused)
{
    kv_client *client = clients_open(TIMEOUT_MS);
    (void)unused;
    while (!ordered.finishing) {
        kv_ordered *watch = NULL;
        kv_commit commit = {0};
        if (kv_ordered_open(client, prefix, NULL, NULL, 0, &watch) != KV_OK) {
            os_sleep(100 * OS_MS);
        }
        for (uint64_t left = os_spread(2, 40);
             watch != NULL && left > 0 && !commit.gap && kv_ordered_next(watch, 1000, &commit);
             left--) {
            commit.gap ? check_gap(client) : check_whole(&commit);
        }
        kv_ordered_close(&watch);
    }
    kv_client_close(&client);
    return 0;
}
