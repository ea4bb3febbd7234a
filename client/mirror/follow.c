/* SPDX-License-Identifier: Apache-2.0 */
/* follow: takes over the target's position, and applies the source's transactions after it.
 * [mirror.md, MI2, MI5]
 *
 * MI7 The mirror asks for the source's present every MIRROR_TICK_US, by a round of OW2 [watches.md]
 *     that begins after the question. So an idle source differs from a dead one.
 * MI9 A procedure call that was ordered before a freeze may still write. So at a frozen source,
 *     `--once` waits until no leader has a call on a frozen tag. A leader's status note has their
 *     number.
 *
 * Tests. tests/unit/mirror/test_mirror.c, tests/system/test_mirror.py */
#include <stdio.h>
#include <sys/param.h>

#include "client/collections/paged.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/history/kv_past.h"
#include "client/lib/watch/kv_ordered.h"
#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "multicast/base/note.h"
#include "partition/command/receipt.h"

#define WATCH_FLAGS (KV_ORDERED_HISTORY | KV_ORDERED_EXPIRIES)

/* A running mirror writes its position at least twice in this time. A killed one has at most one
 * batch in flight. */
#define RIVAL_US      (3 * MIRROR_TICK_US)
#define RIVAL_BATCHES 2

/* An idle mirror looks for an interrupt, and for its next tick, this often. */
#define IDLE_MS 50

/* A partition that serves answers a watch within a second. */
#define SILENCE_MS 2000

/* [MI6] A narrow history does not show new keys in other databases, so the mirror looks for
 * them. */
#define NARROW_CHECK_US (10 * MIRROR_TICK_US)

/* Nodes have this long to answer a question for their status. */
#define STATUS_MS 1000

struct follower {
    struct mirror *mirror;
    kv_ordered *watch;
    bool is_asking;         /* The watch still owes the empty commit. */
    uint64_t asked_us;      /* when it was asked for, by kv_now_us */
    uint64_t asked_unix_us; /* that moment in Unix time */
    uint64_t checked_us;    /* the time of the last mirror_check_narrow */
};

static kv_bytes watched_prefix(const struct mirror *mirror)
{
    return mirror->is_narrow ? mirror_bytes(mirror->options.prefix) : (kv_bytes){0};
}

/* ---- Taking over ---- */

/* MR2 would stop one of two mirrors anyway. This wait makes it the newcomer. */
static bool await_rival(struct mirror *mirror)
{
    const uint64_t until_us = kv_now_us() + RIVAL_US;
    uint32_t batches = 0;
    if (!mirror_load(mirror)) {
        return false;
    }
    while (mirror->position.is_running && !mirror_has_ended(mirror->position.facts.state) &&
           kv_now_us() < until_us) {
        const uint64_t serial = mirror->position.serial;
        if (!mirror_pause(mirror, mirror->options.target) || !mirror_load(mirror)) {
            return false;
        }
        batches += mirror->position.serial != serial;
        if (batches == RIVAL_BATCHES) {
            return mirror_fail(mirror, KV_MISMATCH,
                               "another mirror is writing this copy; stop it first");
        }
    }
    return true;
}

/* [MI4] This also shows, before the target is changed, that the source can tell expiries. */
static bool take_token(struct mirror *mirror, struct token *ret)
{
    kv_client *source = mirror->options.source;
    kv_ordered *watch = NULL;
    kv_status status = KV_OK;
    do {
        status = kv_ordered_open(source, watched_prefix(mirror), NULL, NULL, WATCH_FLAGS, &watch);
    } while (mirror_retries(mirror, source, status));
    if (watch != NULL) {
        kv_ordered_place(watch, ret);
    }
    kv_ordered_close(&watch);
    return mirror->status == KV_OK;
}

static bool freeze_target(struct mirror *mirror)
{
    kv_client *target = mirror->options.target;
    kv_status status = KV_OK;
    do {
        status = kv_freeze(target, mirror_bytes(mirror->options.prefix), KV_MIRRORED);
    } while (mirror_retries(mirror, target, status));
    return mirror->status == KV_OK;
}

/* [MI11] A restore that is repeated finds only the mirror's freeze, and its first run's note. */
static bool begin_position(struct mirror *mirror)
{
    const struct mirror_facts last = mirror->position.facts;
    struct mirror_freeze freeze = {0};
    struct mirror_facts facts = {.state = MIRROR_COPYING,
                                 .source_id = mirror->source_id,
                                 .restores = mirror->options.restores};
    if (!mirror_find_freeze(mirror, mirror->options.target, mirror->options.prefix, &freeze)) {
        return false;
    }
    const kv_freeze_kind noted = mirror_has_ended(last.state) ? KV_THAWED : last.earlier_freeze;
    const kv_freeze_kind earlier = freeze.is_mirrored ? noted : freeze.own;
    /* [MI10] The record of the same source stays true, unless the target has had its own life. */
    if (last.source_id == facts.source_id && !mirror_has_ended(last.state) && !facts.restores) {
        facts.compared_us = last.compared_us;
    }
    mirror->had_same_source = last.source_id == facts.source_id && last.compared_us != 0;
    mirror->had_ended = mirror_has_ended(last.state);
    if (facts.restores) {
        facts.earlier_freeze = earlier;
    } else if (earlier != KV_THAWED) {
        mirror_say(mirror, MIRROR_WARNING,
                   "the target's prefix was frozen before, and 'kvctl promote' will end that "
                   "freeze too");
    }
    mirror->position = (struct mirror_position){.facts = facts};
    return true;
}

static bool take_over(struct mirror *mirror)
{
    struct mirror_position *position = &mirror->position;
    if (!await_rival(mirror) || (!mirror->options.again && !mirror_check_position(mirror))) {
        return false;
    }
    if (mirror->is_new) {
        if (!begin_position(mirror)) {
            return false;
        }
    } else if (mirror->stored.size == 0) {
        return mirror_fail(mirror, KV_MISMATCH, "the position was deleted; run the command again");
    }
    if (position->facts.state == MIRROR_COPYING && !take_token(mirror, &position->token)) {
        return false;
    }
    if (mirror->is_new && !freeze_target(mirror)) {
        return false;
    }
    (void)snprintf(position->facts.source, sizeof position->facts.source, "%s",
                   mirror->options.source_name);
    kv_text_tame(position->facts.source);
    position->run = kv_time_ns(CLOCK_REALTIME);
    position->is_running = true;
    return mirror_flush(mirror);
}

/* ---- Waiting calls ---- */

/* Return true only if each partition's leader has answered, and has no call on a frozen tag. */
static bool has_no_calls(const kv_cluster_status *status)
{
    kv_group_set clear = {0};
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        char name[NOTE_NAME_BYTES];
        (void)snprintf(name, sizeof name, NOTE_FROZEN_CALLS, member.group);
        for (uint32_t node = 0; node < kv_cluster_status_nodes(status); node++) {
            if (member.leader == member.node && member.applied >= member.commit &&
                kv_cluster_status_node(status, node).node == member.node &&
                kv_cluster_status_node_note(status, node, name)[0] == '\0') {
                clear.bits |= UINT64_C(1) << member.group;
            }
        }
    }
    return (uint32_t)__builtin_popcountll(clear.bits >> 1) >= kv_cluster_status_partitions(status);
}

/* [MI9] A call that was ordered before the source's freeze may still write. */
static bool await_calls(struct mirror *mirror)
{
    kv_client *source = mirror->options.source;
    const kv_slice prefix = mirror->options.prefix;
    struct mirror_freeze freeze = {0};
    if (!mirror_prefixes_meet(prefix, kv_slice_of_text("{")) ||
        !mirror_find_freeze(mirror, source, prefix, &freeze)) {
        return mirror->status == KV_OK;
    }
    for (bool is_clear = !freeze.is_covered; !is_clear;) {
        kv_cluster_status *status = NULL;
        is_clear = kv_cluster_status_patiently(source, /* all */ 0, STATUS_MS, &status) == KV_OK &&
                   has_no_calls(status);
        kv_cluster_status_free(status);
        if (!is_clear &&
            !(mirror_wait(mirror, "the source's leaders to end the procedure calls that "
                                  "began before its freeze") &&
              mirror_pause(mirror, source))) {
            return false;
        }
    }
    mirror_end_wait(mirror);
    return true;
}

/* ---- Following ---- */

/* [MI1] A leased key counts as deleted, because its lease does not exist at the target. */
static struct mirror_write write_of(const kv_ordered *watch, const kv_commit *commit, uint32_t i)
{
    const kv_commit_change *change = &commit->changes[i];
    const int64_t expiry_ms = kv_ordered_expiry(watch, i);
    const bool lasts = change->kind == KV_COMMIT_PUT && expiry_ms != KV_EXPIRY_LEASE;
    return (struct mirror_write){change->key, lasts ? &change->value : NULL, expiry_ms};
}

static bool is_applicable(struct mirror *mirror, const kv_commit_change *change)
{
    if (change->kind == KV_COMMIT_DELETED_RANGE) {
        return mirror_fail(mirror, KV_PROTOCOL, "the source's history has not listed a range");
    }
    if (mirror->is_narrow && !wire_is_receipt(mirror_slice(change->key)) &&
        redis_row_kind_of(mirror_slice(change->key), mirror_slice(change->value)) ==
            REDIS_ROW_HEAD) {
        return mirror_refuse_narrow(mirror);
    }
    return true;
}

static bool is_copied_key(const struct mirror *mirror, kv_bytes key)
{
    return mirror_covers(mirror->options.prefix, mirror_slice(key)) &&
           !mirror_spares(mirror, mirror_slice(key));
}

/* [MI5] MR1: the batch ends before the transaction, unless that alone exceeds a command. The token
 * then stays before it, so a mirror that resumes applies all of it again. */
static bool apply(struct follower *follower, const kv_commit *commit)
{
    struct mirror *mirror = follower->mirror;
    struct mirror_position *position = &mirror->position;
    const enum mirror_state state = position->facts.state;
    size_t bytes = 0;
    bool has_copied_key = false;
    /* [MR1] Only a whole copy is a serial state. */
    KV_ASSERT(state == MIRROR_PARTIAL || state == MIRROR_WHOLE);
    KV_ASSERT(commit->count > 0 && !commit->gap);
    for (uint32_t i = 0; i < commit->count; i++) {
        if (!is_applicable(mirror, &commit->changes[i])) {
            return false;
        }
        bytes += 2 * commit->changes[i].key.size + commit->changes[i].value.size;
        has_copied_key = has_copied_key || is_copied_key(mirror, commit->changes[i].key);
    }
    if (mirror_batch_is_full(&mirror->batch, commit->count, bytes) && !mirror_flush(mirror)) {
        return false;
    }
    for (uint32_t i = 0; i < commit->count; i++) {
        uint8_t room[KV_KEY_BYTES_MAX];
        struct mirror_write write = write_of(follower->watch, commit, i);
        const bool is_copied = wire_is_receipt(mirror_slice(write.key))
                                   ? mirror_rename_receipt(mirror, &write.key, room)
                               : mirror_is_write_receipt(mirror, write.key)
                                   ? mirror_adapt_write_receipt(mirror, &write, has_copied_key)
                                   : is_copied_key(mirror, write.key);
        if (mirror->status != KV_OK) {
            return false;
        }
        while (is_copied && !mirror_batch_add(&mirror->batch, write)) {
            position->facts.state = MIRROR_PARTIAL;
            if (!mirror_flush(mirror)) {
                return false;
            }
        }
    }
    position->facts.state = state;
    position->clock_us = MAX(position->clock_us, commit->version);
    kv_ordered_place(follower->watch, &position->token);
    return true;
}

static void note_asking(struct follower *follower)
{
    follower->is_asking = true;
    follower->asked_us = kv_now_us();
    follower->asked_unix_us = kv_unix_us();
}

/* [MI7] The copy now has all that came before the question. */
static bool reach_present(struct follower *follower)
{
    struct mirror *mirror = follower->mirror;
    struct mirror_position *position = &mirror->position;
    const bool was_whole = position->facts.state == MIRROR_WHOLE;
    KV_ASSERT(follower->is_asking);
    follower->is_asking = false;
    if (mirror->options.once || kv_now_us() - follower->checked_us >= NARROW_CHECK_US) {
        follower->checked_us = kv_now_us();
        if (!mirror_check_narrow(mirror)) {
            return false;
        }
    }
    if (!mirror_follow_write_receipts(mirror) ||
        !mirror_maybe_compare(mirror, follower->asked_unix_us)) {
        return false;
    }
    /* [MR1] Only a whole copy is a serial state. */
    KV_ASSERT(position->facts.state == MIRROR_PARTIAL || was_whole);
    position->facts.state = MIRROR_WHOLE;
    position->facts.complete_us = follower->asked_unix_us;
    position->clock_us = MAX(position->clock_us, kv_ordered_cluster_clock(follower->watch));
    position->is_running = !mirror->options.once;
    kv_ordered_place(follower->watch, &position->token);
    if (!mirror_flush(mirror)) {
        return false;
    }
    if (!was_whole && !mirror->options.once) {
        mirror_say(mirror, MIRROR_NOTE, "the copy is whole, and follows the source");
    }
    return true;
}

static bool check_silence(struct follower *follower)
{
    char reason[MIRROR_TEXT_BYTES];
    struct mirror *mirror = follower->mirror;
    for (uint32_t partition = 1; partition < KV_GROUPS_MAX; partition++) {
        if (kv_ordered_silence_ms(follower->watch, partition) >= SILENCE_MS) {
            (void)snprintf(reason, sizeof reason, "the source: partition %u does not answer",
                           partition);
            return mirror_wait(mirror, reason);
        }
    }
    /* A client that has closed itself gives nothing, and is not silent either. */
    const bool is_closed = kv_client_is_out_of_memory(mirror->options.source);
    return mirror_accepts(mirror, mirror->options.source, is_closed ? KV_CLOSED : KV_OK);
}

static bool fail_gap(struct mirror *mirror)
{
    return mirror_fail(mirror, KV_SNAPSHOT_TOO_OLD,
                       "the source no longer has the next changes: its history is too short, or "
                       "was discarded, or the cluster was replaced. The copy stays as it is. "
                       "--again makes a new one, which cannot be promoted until it is whole");
}

static bool step(struct follower *follower)
{
    struct mirror *mirror = follower->mirror;
    kv_commit commit;
    if (!kv_ordered_next(follower->watch, mirror->batch.count > 0 ? 0 : IDLE_MS, &commit)) {
        return mirror->batch.count > 0 ? mirror_flush(mirror) : check_silence(follower);
    }
    if (commit.gap) {
        mirror->position.facts.covers_ms = 0;
        return mirror_flush(mirror) && fail_gap(mirror);
    }
    mirror_end_wait(mirror);
    if (commit.count == 0) {
        return reach_present(follower);
    }
    return apply(follower, &commit) && mirror_maybe_revoke(mirror);
}

static void follow(struct mirror *mirror)
{
    const unsigned flags = WATCH_FLAGS | (mirror->options.restores ? 0 : KV_ORDERED_RECEIPTS);
    kv_client *source = mirror->options.source;
    struct follower follower = {.mirror = mirror, .checked_us = kv_now_us()};
    kv_status status = KV_OK;
    note_asking(&follower);
    do {
        status = kv_ordered_open_at(source, watched_prefix(mirror), &mirror->position.token, flags,
                                    &follower.watch);
    } while (mirror_retries(mirror, source, status));
    while (mirror->status == KV_OK && step(&follower) && mirror->position.is_running) {
        if (!follower.is_asking && kv_now_us() - follower.asked_us >= MIRROR_TICK_US) {
            note_asking(&follower);
            kv_ordered_ask_present(follower.watch);
        }
    }
    kv_ordered_close(&follower.watch);
}

kv_status mirror_run(struct mirror *mirror, struct mirror_facts *ret)
{
    KV_ASSERT(mirror->status == KV_OK && mirror->source_id != mirror->target_id);
    mirror->is_patient = true;
    if (take_over(mirror) &&
        (mirror->position.facts.state != MIRROR_COPYING || mirror_copy(mirror)) &&
        (!mirror->options.once || await_calls(mirror))) {
        follow(mirror);
    }
    KV_ASSERT(mirror->status != KV_OK ||
              (mirror->options.once && mirror->position.facts.state == MIRROR_WHOLE));
    *ret = mirror->position.facts;
    return mirror->status;
}
