/* SPDX-License-Identifier: Apache-2.0 */
/* raft_early: an election in turns, when the leader is silent or its process has ended.
 * [docs/internals/protocol/raft.md, "Early elections"]
 *
 * DEVIATION: the thesis detects a failure only by silence. No rule here uses a lease, so safety
 * does not depend on when a replica stands. A wrong report costs only pre-votes, because the
 * replicas that still hear the leader deny them.
 *
 * Once a follower's leader counts as gone, the next three rules apply for EARLY_TIMEOUTS election
 * timeouts, or until a leader speaks.
 *
 * The follower stops protecting the leader by the page's rules 2 and 4. The voters stand one after
 * the other, so that they do not split the vote. The interval of heartbeats has HEARTBEAT_SLOTS
 * slots. A follower stands after FREE_SLOTS of them, and one more for each voter before it in the
 * group's order.
 *
 * A pre-candidate that is denied stands again after the same time, because the other voter may
 * notice the failure later, or only by its timeout. A candidate does so once it has lost.
 *
 * A replica that grants a pre-vote gives way, and waits for a whole timeout. Of two pre-candidates
 * with equal logs, the earlier one in the order continues. So distant replicas rarely split the
 * vote.
 *
 * Tests. tests/unit/raft/test_raft_early.c */
#include "multicast/raft/raft_internal.h"

/* After this many election timeouts, every replica has noticed the silence by itself. */
#define EARLY_TIMEOUTS 2

/* The interval of heartbeats has this many slots. The first ones stay free, so that the other
 * replicas can notice the failure too. */
#define HEARTBEAT_SLOTS 4
#define FREE_SLOTS      2

static bool is_early(const struct raft *raft)
{
    return raft->role != RAFT_LEADER && !kv_instant_reached(raft->early_until, raft->now);
}

/* Each group has another order, so that the groups of one node spread over the others. A node
 * outside the configuration comes last. */
static uint32_t slot_of(const struct raft *raft, kv_node_id node)
{
    const uint32_t count = raft->peer_count;
    uint32_t slot = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct raft_peer *peer =
            &raft->peers[(raft->settings.group.value / count + i) % count];
        if (kv_node_equal(peer->node, node)) {
            break;
        }
        slot += peer->voter;
    }
    return slot;
}

static void maybe_stand(struct raft *raft)
{
    if (is_early(raft)) {
        const uint64_t slots = FREE_SLOTS + slot_of(raft, raft->settings.self);
        const uint64_t wait_us = slots * raft->settings.heartbeat_us / HEARTBEAT_SLOTS;
        raft->election_at = kv_instant_min(raft->election_at, kv_instant_add(raft->now, wait_us));
    }
}

void raft_on_gone(struct raft *raft, kv_node_id node)
{
    if (raft->role == RAFT_LEADER || !kv_node_equal(node, raft->leader)) {
        return;
    }
    RAFT_TRACE(raft, TRACE_DECISION, "leader %u is silent or has ended -> elect in turns",
               node.value);
    raft->leader = KV_NODE_NONE;
    raft->early_until =
        kv_instant_add(raft->now, EARLY_TIMEOUTS * raft->settings.election_timeout_us);
    maybe_stand(raft);
}

/* A voter that denies a pre-vote may not know of the failure yet, and asking again does no harm.
 * A real election is given up only when it is lost, since distant votes may be on their way. */
void raft_on_denial(struct raft *raft)
{
    const uint32_t voters = raft_voter_count(raft);
    raft->denials++;
    const uint32_t missing = raft->denials + 1; /* The old leader does not vote either. */
    if (raft->pre || 2 * missing >= voters) {
        maybe_stand(raft);
    }
}

/* Distant replicas stand before they hear of each other, and would split the vote. So of two
 * pre-candidates only one continues: that with the better log, or else with the earlier slot. */
void raft_maybe_give_way(struct raft *raft, kv_node_id from,
                         const struct wire_vote_request *request)
{
    if (!is_early(raft)) {
        return;
    }
    const bool has_same_log =
        request->last_index.value == raft->log.last.value &&
        request->last_term.value == raft_log_term(&raft->log, raft->log.last).value;
    const bool comes_first =
        has_same_log && slot_of(raft, raft->settings.self) <= slot_of(raft, from);
    if (raft->role != RAFT_CANDIDATE || (raft->pre && !comes_first)) {
        raft_become_follower(raft, raft->term, KV_NODE_NONE);
    }
}
