/* SPDX-License-Identifier: Apache-2.0 */
/* mix_watch: the operator of mixes.h watches the keys, plainly or in order, and keeps a copy.
 *
 * The check `watch` requires that the copy reaches the values and versions of each round's last
 * reads, that it has passed through every value that was written and through no more values than
 * there were writes, and that a change's previous value is the copy's. A gap needs a cause,
 * and then nothing is required until the next watch. */
#include <endian.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/node/mixes.h"
#include "tests/sim/node/operator.h"

#define VALUES_MAX 1024 /* for one key and one watch */

static struct {
    kv_client *client;
    kv_watch *plain;
    kv_ordered *ordered;
    bool can_have_previous, has_previous;
    bool keys_may_end;   /* A key may have a date or a lease while this watch is open. */
    bool has_ended_keys; /* The last set of features gave those, and their ends may be late. */
    struct copy {
        bool is_known;
        int64_t value;
        uint8_t version[KV_VERSION_BYTES];
        uint32_t writes; /* the operations that may have set it */
        uint32_t seen_count, due_count;
        int64_t seen[VALUES_MAX], due[VALUES_MAX];
    } copies[MIX_KEYS];
} watcher;

static kv_bytes prefix(void)
{
    return kv_bytes_of(mix_name(0).data, 1);
}

static void close_watch(void)
{
    kv_watch_close(&watcher.plain);
    kv_ordered_close(&watcher.ordered);
}

static bool is_open(void)
{
    return watcher.plain != NULL || watcher.ordered != NULL;
}

static void write_version(uint8_t ret[KV_VERSION_BYTES], uint64_t clock, uint32_t group)
{
    memcpy(ret, &(uint64_t){htobe64(clock)}, sizeof clock);
    memcpy(ret + sizeof clock, &(uint16_t){htobe16((uint16_t)group)}, sizeof(uint16_t));
}

/* A key whose date has passed did not exist, although no change has said so yet. */
static void check_previous(uint32_t key, const kv_change_details *details)
{
    const struct copy *copy = &watcher.copies[key];
    const int64_t previous = details->existed ? mix_number(details->previous) : 0;
    if (watcher.has_previous && copy->is_known && previous != copy->value &&
        (details->existed || !watcher.keys_may_end)) {
        os_fail("watch", "key %u has had the value %d, and not %d", key, (int)copy->value,
                (int)previous);
    }
    if (details->expired && !watcher.keys_may_end) {
        os_fail("watch", "key %u has expired without a date or lease", key);
    }
}

static void apply(uint32_t key, const kv_change *change, const kv_change_details *details)
{
    struct copy *copy = &watcher.copies[key];
    check_previous(key, details);
    copy->is_known = true;
    copy->value = change->kind == KV_CHANGE_PUT ? mix_number(change->value) : 0;
    write_version(copy->version, change->version, change->version_group);
    if (copy->value != 0 && copy->seen_count < VALUES_MAX) {
        copy->seen[copy->seen_count++] = copy->value;
    }
    os_trace("sees key %u become %d at %" PRIu64, key, (int)copy->value, change->version);
    os_count(COUNT_MIX_CHANGES);
}

static bool is_before(kv_bytes a, kv_bytes b)
{
    return kv_slice_compare(kv_slice_of(a.data, a.size), kv_slice_of(b.data, b.size)) < 0;
}

static void take(const kv_change *change, kv_bytes to, const kv_change_details *details)
{
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        const kv_bytes name = mix_name(key);
        if (to.data == NULL && !is_before(name, change->key) && !is_before(change->key, name)) {
            apply(key, change, details);
        } else if (to.data != NULL && !is_before(name, change->key) &&
                   (to.size == 0 || is_before(name, to))) {
            watcher.copies[key].value = 0;
        }
    }
}

static void take_commit(const kv_commit *commit)
{
    for (const kv_commit_change *one = commit->changes; one < commit->changes + commit->count;
         one++) {
        const kv_change change = {one->kind == KV_COMMIT_PUT ? KV_CHANGE_PUT : KV_CHANGE_DELETED,
                                  .version = commit->version,
                                  .version_group = commit->version_group, .key = one->key,
                                  .value = one->value};
        const bool is_range = one->kind == KV_COMMIT_DELETED_RANGE;
        take(&change,
             is_range ? kv_bytes_of(one->to.size > 0 ? one->to.data : "", one->to.size)
                      : (kv_bytes){0},
             &one->details);
    }
}

bool mix_watch_for(uint64_t us)
{
    const int timeout_ms = 1 + (int)(us / OS_MS);
    kv_change change = {0};
    kv_commit commit = {0};
    if (watcher.plain != NULL && kv_watch_next(watcher.plain, timeout_ms, &change) &&
        change.kind != KV_CHANGE_GAP) {
        const kv_change_details details = kv_watch_details(watcher.plain);
        take(&change, (kv_bytes){0}, &details);
    }
    if (watcher.ordered != NULL && kv_ordered_next(watcher.ordered, timeout_ms, &commit) &&
        !commit.gap) {
        take_commit(&commit);
    }
    if (change.kind == KV_CHANGE_GAP || commit.gap) {
        if (!mix.may_lose_changes) {
            os_fail("watch", "a watch has a gap, although every replica has all changes");
        }
        os_say("its watch has a gap");
        close_watch();
    }
    return is_open();
}

static void open_watch(bool is_ordered, const kv_watch_position *positions, uint32_t count,
                       const char *token)
{
    const unsigned flags = watcher.has_previous ? KV_ORDERED_PREVIOUS : 0;
    kv_status status =
        is_ordered ? kv_ordered_open(watcher.client, prefix(), NULL, token, flags, &watcher.ordered)
                   : kv_watch_open(watcher.client, prefix(), positions, count, HEAL_US / OS_MS,
                                   &watcher.plain);
    if (status == KV_OK && !is_ordered && watcher.has_previous) {
        status = kv_watch_ask_previous(watcher.plain);
    }
    if (status != KV_OK) {
        os_fail("watch", "no watch opens: %s", kv_client_error(watcher.client));
    }
}

static void resume(void)
{
    kv_watch_position positions[KV_GROUPS_MAX];
    const bool is_ordered = watcher.ordered != NULL;
    const uint32_t count =
        is_ordered ? 0 : kv_watch_positions(watcher.plain, positions, KV_GROUPS_MAX);
    char *token = is_ordered ? strdup(kv_ordered_token(watcher.ordered)) : NULL;
    close_watch();
    open_watch(is_ordered, positions, count, token);
    free(token);
}

void mix_watch_begin(kv_client *client)
{
    watcher.client = client;
    watcher.can_have_previous = os_one_in(2);
    if (watcher.can_have_previous) {
        operator_insist(world_format("watch keep-previous %.1s", (const char *)prefix().data).of);
    }
}

void mix_watch_draw(bool may_watch)
{
    close_watch();
    const bool ends_keys = mix_has(MIX_WITH_NEAR_DATES) || mix_has(MIX_WITH_LEASES);
    watcher.keys_may_end = ends_keys || watcher.has_ended_keys;
    watcher.has_ended_keys = ends_keys;
    for (const struct mix_key *key = mix.known.keys; key < mix.known.keys + MIX_KEYS; key++) {
        watcher.keys_may_end = watcher.keys_may_end || key->end_ms != 0 || key->is_leased;
    }
    if (!may_watch || os_one_in(2)) {
        return;
    }
    memset(watcher.copies, 0, sizeof watcher.copies);
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        const struct mix_key *known = &mix.known.keys[key];
        watcher.copies[key].is_known = known->value != 0 && known->end_ms == 0 && !known->is_leased;
        watcher.copies[key].value = watcher.copies[key].is_known ? known->value : 0;
        memcpy(watcher.copies[key].version, mix.versions[key], KV_VERSION_BYTES);
    }
    watcher.has_previous = watcher.can_have_previous && os_one_in(2);
    open_watch(os_one_in(2), NULL, 0, NULL);
}

/* ---- The end of a round ---- */

/* A transaction that writes a key twice counts once, and so does a batch of calls. A new date may
 * count as a change or not. */
static void note_writes(const struct mix_operation *operation, uint32_t key)
{
    struct copy *copy = &watcher.copies[key];
    bool writes = false;
    int64_t due = 0;
    for (const struct mix_step *step = operation->steps;
         step < operation->steps + operation->step_count; step++) {
        const bool has_key = step->to != 0 ? step->key <= key && key < step->to : step->key == key;
        if (has_key && step->part == operation->branch && mix_kind_writes(step->kind)) {
            const bool sets = step->kind == MIX_PUT || step->kind == MIX_PUT_IF_ABSENT ||
                              step->kind == MIX_CAS || step->kind == MIX_REPLACE;
            writes = true;
            due = sets                                         ? step->value
                  : step->kind == MIX_INCR && step->has_answer ? step->answer
                                                               : 0;
        }
    }
    copy->writes += writes;
    if (due != 0 && !operation->is_call && copy->due_count < VALUES_MAX) {
        copy->due[copy->due_count++] = due;
    }
}

static uint32_t count_in(const int64_t *values, uint32_t count, int64_t value)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < count; i++) {
        found += values[i] == value;
    }
    return found;
}

/* Return a value that was written more often than the watch has given it, or 0. */
static int64_t missing_value(const struct copy *copy)
{
    for (uint32_t i = 0; i < copy->due_count; i++) {
        if (count_in(copy->seen, copy->seen_count, copy->due[i]) <
            count_in(copy->due, copy->due_count, copy->due[i])) {
            return copy->due[i];
        }
    }
    return 0;
}

static bool has_caught_up(uint32_t key)
{
    const struct copy *copy = &watcher.copies[key];
    const struct mix_key *known = &mix.known.keys[key];
    const bool may_end = known->end_ms != 0 || known->is_leased;
    const bool is_equal =
        (copy->value == known->value &&
         (known->value == 0 || memcmp(copy->version, mix.versions[key], KV_VERSION_BYTES) == 0)) ||
        (may_end && copy->value == 0);
    /* An unknown copy was absent, dated or leased when the watch began, and may still be. */
    return (is_equal || (!copy->is_known && may_end)) && missing_value(copy) == 0;
}

void mix_watch_check(void)
{
    const uint64_t until = os.now + HEAL_US;
    for (uint32_t key = 0; key < MIX_KEYS && is_open(); key++) {
        const struct copy *copy = &watcher.copies[key];
        for (const struct mix_operation *operation = mix.round.operations;
             operation < mix.round.operations + mix.round.count; operation++) {
            if (!operation->is_void && operation->status == KV_OK) {
                note_writes(operation, key);
            }
        }
        while (!has_caught_up(key) && mix_watch_for(OS_SECOND)) {
            if (os.now > until) {
                os_fail("watch", "the copy of key %u stays at %d, and lacks the value %d", key,
                        (int)copy->value, (int)missing_value(copy));
            }
        }
        if (copy->seen_count > copy->writes) {
            os_fail("watch", "key %u has had %u values, but only %u writes", key, copy->seen_count,
                    copy->writes);
        }
    }
    if (is_open() && os_one_in(4)) {
        resume();
    }
}
