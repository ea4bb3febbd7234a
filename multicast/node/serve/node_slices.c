/* SPDX-License-Identifier: Apache-2.0 */
/* node_slices: decides how much of the committed log each replica executes in an iteration.
 * [docs/internals/execution.md]
 *
 * 1. The order is shown committed entries one slice at a time, and only when their pages are in
 *    memory. Usually one slice takes all that a flush finds.
 * 2. The entries of a slice pay for an effect of their own size. Any more is taken from an
 *    allowance, without which the application lets commands wait.
 * 3. A replica that has entries or waiting commands left is *due*. At the end of each iteration the
 *    due ones get a new allowance, if the write buffer has room, and slices until the time is up.
 *
 * Invariants. SL1 A replica that is behind is due.
 *             SL2 A due replica that does not wait for the write buffer keeps the loop awake.
 *
 * Tests. tests/unit/node/test_node_slices.c */
#include <sys/param.h>

#include "multicast/node/serve/serve_internal.h"

/* An entry counts for this much besides its body. */
#define ENTRY_BYTES 256

/* A slice also ends after so many entries whose pages are missing. */
#define AWAITED_MAX 256

/* These limits of one iteration are multiples of settings.slice_bytes: the entries of the slices in
 * flushes, the allowances of all replicas, and the answers to reads that have waited. */
#define FLUSH_SLICES     4
#define ALLOWANCE_SLICES 32
#define ANSWER_SLICES    16

/* A short key takes far longer than its bytes. The keys of an iteration count for this much each,
 * and have the same limit as the entries in its flushes. */
#define KEY_BYTES 64

/* The allowances together are also at most this part of the write buffer. */
#define ALLOWANCE_BUFFER_PART 4

/* Commands are delivered past those that wait for an allowance until they take so much memory.
 * Meanwhile reads of other keys are answered, and other groups get their votes. */
#define LAG_SLICES 32

/* The flushes of an iteration wait for pages during this part of the election timeout. The slices
 * at its end take as long again. */
#define TIME_PARTS 40

static uint64_t time_us(const struct node *node)
{
    return node->settings.election_timeout_us / TIME_PARTS * node->settings.slice_bytes /
           NODE_SLICE_BYTES;
}

static bool is_due(const struct node *node, const struct node_member *member)
{
    return kv_group_set_has(node->slices.due, member->group);
}

static bool takes_entries(const struct node *node, const struct node_member *member)
{
    return member->slice.lag < LAG_SLICES * node->settings.slice_bytes;
}

static bool takes_keys(const struct node *node)
{
    return node->slices.keys * KEY_BYTES < FLUSH_SLICES * node->settings.slice_bytes;
}

/* Return the last entry of the next slice, whose pages are in memory. A sample is checked at once,
 * because a miss makes the application check all entries after it. */
static kv_index choose_entries(struct node *node, struct node_member *member, kv_instant until)
{
    struct node_slice *slice = &member->slice;
    const struct raft *raft = order_raft(member->order);
    const kv_index commit = raft_commit(raft);
    struct node_awaited awaited[AWAITED_MAX];
    uint32_t count = 0;
    uint64_t bytes = 0;
    kv_index last = order_delivered_index(member->order);
    while (last.value < commit.value && bytes < node->settings.slice_bytes && count < AWAITED_MAX) {
        last.value++;
        const struct wire_entry *entry = raft_entry(raft, last);
        bytes += ENTRY_BYTES + entry->body_size;
        if (last.value == slice->cold.value) {
            awaited[count++] = (struct node_awaited){last, wire_entry_body(entry), slice->fetched};
        } else if (node_fetch_may_lack_pages(entry) &&
                   node_fetch_is_cold(&member->application, wire_entry_body(entry))) {
            awaited[count++] = (struct node_awaited){.index = last, .body = wire_entry_body(entry)};
        }
    }
    const uint32_t ready =
        count == 0 ? 0 : node_fetch_await(&member->application, awaited, count, until);
    if (ready < count) {
        slice->cold = awaited[ready].index;
        slice->fetched = awaited[ready].progress;
        for (; last.value >= slice->cold.value; last.value--) {
            bytes -= ENTRY_BYTES + raft_entry(raft, last)->body_size;
        }
    }
    node->slices.bytes += bytes;
    slice->work_left = MIN(slice->work_left, member->serve->allowance) + (int64_t)bytes;
    return last;
}

static void make_due(struct node *node, struct node_member *member)
{
    node->slices.due.bits |= kv_group_set_of(member->group).bits;
    if (member->slice.behind_since.us == 0) {
        member->slice.behind_since = node->now;
    }
}

void node_slices_flush(struct node *node, struct node_member *member)
{
    if (order_is_behind(member->order) && member->slice.behind_since.us == 0 &&
        takes_entries(node, member) && takes_keys(node) &&
        node->slices.bytes < FLUSH_SLICES * node->settings.slice_bytes) {
        const kv_instant until = kv_instant_add(node->now, time_us(node));
        order_allow(member->order, choose_entries(node, member, until));
    }
    node_catch_up_flush(node, member);
    if (order_is_behind(member->order)) {
        make_due(node, member); /* [SL1] a replica that is behind is due */
    }
}

/* ---- The end of an iteration ---- */

static void renew_allowance(const struct node *node, struct node_member *member)
{
    const uint64_t all = MIN(ALLOWANCE_SLICES * node->settings.slice_bytes,
                             node->settings.memory_bytes / ALLOWANCE_BUFFER_PART);
    member->serve->allowance = (int64_t)(1 + all / node->member_count);
    if (!node_buffer_stops_execution(node, member)) {
        member->slice.work_left = member->serve->allowance;
    }
}

/* Return whether the replica may be able to go on in this iteration. */
static bool run_slice(struct node *node, struct node_member *member, kv_instant until)
{
    if (member->slice.lag > 0 && member->slice.work_left > 0) {
        node_tick_application(node, member);
    }
    if (!order_is_behind(member->order) || !takes_entries(node, member)) {
        return false;
    }
    order_allow(member->order, choose_entries(node, member, until));
    node_catch_up_flush(node, member);
    member->touched = false;
    node_carry_out(node, member);
    return node->failure == STATUS_OK;
}

/* The next iteration begins with the replica after the last one that has had a slice. */
static void run_slices(struct node *node)
{
    const kv_instant until = kv_instant_add(node_clock(), time_us(node));
    kv_group_set fresh = node->slices.due;
    for (uint32_t idle = 0; idle < node->member_count && node->failure == STATUS_OK;) {
        node->slices.next = (node->slices.next + 1) % node->member_count;
        struct node_member *member = &node->members[node->slices.next];
        idle++;
        if (!is_due(node, member)) {
            continue;
        }
        if (kv_group_set_has(fresh, member->group)) {
            fresh = kv_group_set_without(fresh, member->group);
            renew_allowance(node, member);
        }
        idle = run_slice(node, member, until) ? 0 : idle;
        if (kv_instant_reached(until, node_clock()) || !takes_keys(node)) {
            return;
        }
    }
}

static void note_who_is_due(struct node *node)
{
    node->slices.due = (kv_group_set){0};
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (node_is_behind(member)) {
            make_due(node, member); /* [SL1] a replica that is behind is due */
            continue;
        }
        member->slice.behind_since = (kv_instant){0};
        if (member->slice.work_left <= 0) {
            node->slices.due.bits |= kv_group_set_of(member->group).bits;
        }
    }
}

static void check_who_is_due(const struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        if (node_is_behind(member)) {
            /* [SL1] A replica that is behind is due. */
            KV_ASSERT(is_due(node, member) && member->slice.behind_since.us != 0);
            KV_ASSERT(node_buffer_stops_execution(node, member) ||
                      node_slices_continue(node)); /* [SL2] a due replica keeps the loop awake */
        }
    }
}

void node_slices_end_turn(struct node *node)
{
    if (node->slices.due.bits != 0) {
        run_slices(node);
        note_who_is_due(node);
        node_buffer_want_checkpoints(node);
        check_who_is_due(node);
    }
    node->slices.bytes = 0;
    node->slices.keys = 0;
    node->slices.answer_bytes_left = (int64_t)(ANSWER_SLICES * node->settings.slice_bytes);
}

bool node_slices_continue(const struct node *node)
{
    for (uint32_t i = 0; node->slices.due.bits != 0 && i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        if (is_due(node, member) &&
            ((order_is_behind(member->order) && takes_entries(node, member)) ||
             !node_buffer_stops_execution(node, member))) {
            return true; /* [SL2] a due replica keeps the loop awake */
        }
    }
    return false;
}
