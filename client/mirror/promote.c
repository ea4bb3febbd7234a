/* SPDX-License-Identifier: Apache-2.0 */
/* promote: marks the position, waits for the target's clock, and thaws. It also fences the mirror
 * of a prefix that was thawed without that. [mirror.md]
 *
 * MI8 `promote` marks the position, waits until the target's clock has passed the source's, and
 *     then thaws the prefix. Each step can be repeated.
 *     - The mark is an APPEND that guards only the position's state, so a busy mirror cannot starve
 *       it.
 *     - The start of a lease is ordered in all groups. So `promote` starts leases until one's
 *       timestamp exceeds the highest one in the position.
 *     - `kvctl freeze` marks the position too, before it changes a mirror's freeze, so that a batch
 *       on its way fails its guard. It marks it again afterwards, for a mirror with `--again` that
 *       began meanwhile.
 *     - A mark may use half of a full disk's reserve; below that, `freeze` deletes the position. A
 *       freeze that refuses the mark refuses the batches too. With `--yes`, `freeze` goes on
 *       without a mark, because the position may be in a partition that is down.
 *
 * Tests. tests/unit/mirror/test_mirror.c, tests/system/test_mirror.py */
#include <stdio.h>

#include "client/lib/history/kv_past.h"
#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"
#include "partition/command/removal.h"

/* The lease that reads the clock is closed at once. If that fails, it expires after this time. */
#define LEASE_TTL_MS 1000

static bool check(struct mirror *mirror)
{
    const enum mirror_state state = mirror->position.facts.state;
    if (mirror->stored.size == 0) {
        return mirror_fail(mirror, KV_NOT_FOUND,
                           "this cluster has no mirror of that prefix; 'kvctl mirror' lists its "
                           "mirrors, and --prefix selects one");
    }
    if (state == MIRROR_THAWED) {
        return mirror_fail(mirror, KV_MISMATCH,
                           "the mirror has already been ended with 'kvctl freeze'; that command "
                           "shows whether clients can write");
    }
    if (state != MIRROR_WHOLE && state != MIRROR_PROMOTED) {
        return mirror_fail(mirror, KV_MISMATCH,
                           "the copy is not whole, but in the state '%s'; let the mirror catch up. "
                           "If the source is lost, \"kvctl freeze '%.*s' --off\" accepts the copy "
                           "with keys or parts of transactions missing",
                           mirror_state_name(state), (int)mirror->options.prefix.size,
                           (const char *)mirror->options.prefix.data);
    }
    return true;
}

/* A promoted position stays for good, also in backups. It must not answer for a present mirror of
 * the same keys, if the operator gives the wrong prefix. */
static bool check_other_mirrors(struct mirror *mirror)
{
    struct mirror_freeze freeze = {0};
    if (mirror->position.facts.state == MIRROR_PROMOTED &&
        mirror_find_freeze(mirror, mirror->options.target, mirror->options.prefix, &freeze) &&
        freeze.has_other_mirror && !freeze.is_mirrored) {
        return mirror_fail(mirror, KV_MISMATCH,
                           "that prefix was promoted earlier, and a mirror of a shorter or longer "
                           "one holds its keys now; 'kvctl mirror' lists the mirrors, and --prefix "
                           "selects one");
    }
    return mirror->status == KV_OK;
}

kv_status mirror_check_promotion(struct mirror *mirror, struct mirror_facts *ret)
{
    if (mirror_load(mirror) && check(mirror) && check_other_mirrors(mirror)) {
        *ret = mirror->position.facts;
    }
    return mirror->status;
}

/* A transaction that begins with this guard may use half of a full disk's reserve. */
static kv_step full_disk_guard(kv_bytes key)
{
    return kv_step_of(KV_GUARD_NE, key,
                      kv_bytes_of(WIRE_REMOVAL_MARK, sizeof WIRE_REMOVAL_MARK - 1));
}

/* A busy mirror replaces the position many times a second, so this guards only its state. */
static bool mark(struct mirror *mirror)
{
    kv_client *target = mirror->options.target;
    const kv_bytes key = mirror_bytes(kv_buffer_slice(&mirror->key));
    const kv_step guards[] = {
        full_disk_guard(key),
        kv_step_of(KV_GUARD_GT, key, mirror_bytes(kv_slice_of_text(MIRROR_WHOLE_FROM))),
        kv_step_of(KV_GUARD_LT, key, mirror_bytes(kv_slice_of_text(MIRROR_WHOLE_TO)))};
    const kv_step step =
        kv_step_of(KV_STEP_APPEND, key, mirror_bytes(kv_slice_of_text(MIRROR_PROMOTED_LINE)));
    while (mirror_load(mirror) && check(mirror) && mirror->position.facts.state == MIRROR_WHOLE) {
        const kv_status status = kv_txn(target, guards, 3, &step, 1, NULL, 0, NULL);
        if (status == KV_NO_SPACE) {
            return mirror_fail(mirror, status,
                               "the target's disk is full, and the freeze refuses deletes; add "
                               "space, or run \"kvctl freeze '%.*s' --off\", "
                               "which accepts this whole copy without waiting for the clocks",
                               (int)mirror->options.prefix.size,
                               (const char *)mirror->options.prefix.data);
        }
        if (!mirror_accepts(mirror, target, status)) {
            return false;
        }
    }
    return mirror->status == KV_OK;
}

/* The start of a lease is ordered in all groups, and its token is its timestamp. So every later
 * version and lock token is higher. */
static bool pass_source_clock(struct mirror *mirror)
{
    char reason[MIRROR_TEXT_BYTES];
    kv_client *target = mirror->options.target;
    kv_token lease = {0};
    /* [MR2] No batch follows a promotion. */
    KV_ASSERT(mirror->position.facts.state == MIRROR_PROMOTED);
    while (mirror_accepts(mirror, target, kv_session_open(target, LEASE_TTL_MS, &lease))) {
        (void)kv_session_close(target, lease);
        if (lease.clock > mirror->position.clock_us) {
            return true;
        }
        (void)snprintf(reason, sizeof reason,
                       "the target's clocks, which are %.1f s behind the source's last timestamp; "
                       "the mirror has ended, and 'kvctl freeze' with --off would thaw at once, "
                       "with versions and lock tokens that go back",
                       (double)(mirror->position.clock_us - lease.clock) / 1e6);
        if (!mirror_wait(mirror, reason) || !mirror_pause(mirror, target)) {
            return false;
        }
    }
    return false;
}

kv_status mirror_promote(struct mirror *mirror, struct mirror_facts *ret)
{
    kv_client *target = mirror->options.target;
    const kv_slice prefix = mirror->options.prefix;
    struct mirror_freeze freeze = {0};
    /* A repeated promotion must not end a freeze that an operator has set since. */
    if (mark(mirror) && mirror_find_freeze(mirror, target, prefix, &freeze) && freeze.is_mirrored &&
        pass_source_clock(mirror)) {
        const kv_freeze_kind kind = mirror->position.facts.earlier_freeze;
        if (mirror_accepts(mirror, target, kv_freeze(target, mirror_bytes(prefix), kind)) &&
            kind != KV_THAWED) {
            mirror_say(mirror, MIRROR_WARNING,
                       "the prefix is frozen as it was before the restore; 'kvctl freeze' with "
                       "--off thaws it");
        }
    }
    if (mirror->status == KV_OK &&
        (freeze.has_shorter || freeze.has_longer || (freeze.is_covered && !freeze.is_mirrored))) {
        mirror_say(mirror, MIRROR_WARNING,
                   "another freeze still refuses writes to some of these keys; 'kvctl freeze' "
                   "lists it");
    }
    *ret = mirror->position.facts;
    return mirror->status;
}

/* A batch guards the whole value of the position, and the first one guards its absence. */
static kv_status mark_as_thawed(struct mirror *mirror)
{
    struct kv_buffer blank = {0};
    const kv_bytes key = mirror_bytes(kv_buffer_slice(&mirror->key));
    mirror_position_write(&(struct mirror_position){.token.count = 1}, &blank);
    kv_buffer_append(&blank, MIRROR_THAWED_LINE, sizeof MIRROR_THAWED_LINE - 1);
    const kv_step guards[] = {full_disk_guard(key),
                              kv_step_of(KV_GUARD_EXISTS, key, (kv_bytes){0})};
    const kv_step append =
        kv_step_of(KV_STEP_APPEND, key, mirror_bytes(kv_slice_of_text(MIRROR_THAWED_LINE)));
    const kv_step put = kv_step_of(KV_STEP_PUT, key, mirror_bytes(kv_buffer_slice(&blank)));
    const kv_status status = kv_txn(mirror->options.target, guards, 2, &append, 1, &put, 1, NULL);
    kv_buffer_close(&blank);
    return status;
}

kv_status mirror_fence(struct mirror *mirror)
{
    kv_client *target = mirror->options.target;
    const kv_step removal =
        kv_step_of(KV_STEP_DELETE, mirror_bytes(kv_buffer_slice(&mirror->key)), (kv_bytes){0});
    kv_status status = mark_as_thawed(mirror);
    if (status == KV_NO_SPACE && mirror_load(mirror)) {
        const uint64_t complete_us = mirror->position.facts.complete_us;
        status = kv_txn(target, NULL, 0, &removal, 1, NULL, 0, NULL);
        if (status == KV_OK && mirror->stored.size > 0) {
            mirror_say(mirror, MIRROR_WARNING,
                       "the disk has no room to mark the mirror as ended, so 'kvctl mirror' no "
                       "longer lists it; its copy was %s, with all writes before %s",
                       mirror_state_name(mirror->position.facts.state),
                       kv_time_text(complete_us).text);
        }
    }
    (void)mirror_accepts(mirror, target, status);
    return mirror->status;
}

/* Nothing writes a position after its mark, so its version is the time of that. */
uint64_t mirror_ended_us(kv_client *target, kv_slice prefix)
{
    struct mirror *mirror = mirror_new(&(struct mirror_options){.prefix = prefix});
    const kv_step stat =
        kv_step_of(KV_STEP_STAT, mirror_bytes(kv_buffer_slice(&mirror->key)), (kv_bytes){0});
    kv_result *result = NULL;
    uint64_t clock_us = 0;
    if (kv_txn(target, NULL, 0, &stat, 1, NULL, 0, &result) == KV_OK) {
        const kv_slice version = mirror_slice(kv_result_version(result, 0));
        for (size_t i = 0; i < sizeof clock_us && i < version.size; i++) {
            clock_us = clock_us << 8 | version.data[i];
        }
    }
    kv_result_free(result);
    mirror_destroy(&mirror);
    return clock_us;
}
