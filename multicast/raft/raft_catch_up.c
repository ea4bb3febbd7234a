/* SPDX-License-Identifier: Apache-2.0 */
/* raft_catch_up: replicas that are behind. [docs/internals/protocol/raft.md, rules 22 to 25 and 31]
 *
 * 1. Entries at or below the snapshot index are no longer in memory. The driver may keep them on
 *    disk, and reads them when the leader asks. Otherwise the replica gets a snapshot.
 * 2. A window of messages is in flight. It grows while answers take less than half an election
 *    timeout and shrinks otherwise, so what queues on a slow link never costs a leader its place.
 * 3. A snapshot that is being sent outlasts later ones, as long as the driver has its image and the
 *    entries after it.
 * 4. Leader and follower each judge whether the follower is behind: by time and not by a number of
 *    entries, which would mean different things at different loads.
 *
 * Rule 32. A replica that is behind gets messages of RAFT_CATCH_UP_BYTES_MAX, at most
 * RAFT_BURST_MAX in a flush, and none while the driver calls its link crowded. The window of
 * unanswered messages begins at RAFT_WINDOW_FIRST. While at least half of it is used, it grows by
 * one with each answer that took less than half an election timeout, up to KV_APPEND_INFLIGHT_MAX.
 * It shrinks with each slower answer.
 *
 * Rule 33. For the leader, a replica is *behind* if it needs a snapshot, or lacks the commit index
 * of one to two election timeouts ago. Such a replica gets no leadership, and does not count
 * towards the majority that the removal of a voter must leave.
 *
 * Rule 34. A follower considers itself *recovering* after its start, while it has no leader, and
 * when it has lacked a commit index of its leader for an election timeout. That ends when it
 * reaches such an index in time, with an entry of the leader's term.
 *
 * Tests. tests/unit/raft/test_raft_catch_up.c */
#include "multicast/raft/raft_internal.h"

/* ---- Who is behind ---- */

void raft_age_commit(struct raft *raft)
{
    raft->commit_old = raft->commit_recent;
    raft->commit_recent = raft->commit;
    raft->commit_aged_at = kv_instant_add(raft->now, raft->settings.election_timeout_us);
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        struct raft_peer *peer = &raft->peers[i];
        if (!raft_is_behind(raft, peer)) {
            peer->snapshot = (kv_index){0};
            peer->advanced_at = raft->now;
        }
    }
}

bool raft_follower(const struct raft *raft, kv_node_id node, struct raft_follower *ret)
{
    const uint64_t stall_us = RAFT_STALL_TIMEOUTS * raft->settings.election_timeout_us;
    for (uint32_t i = 0; i < raft->peer_count && raft->role == RAFT_LEADER; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        if (kv_node_equal(peer->node, node) && (int)i != raft->self_position) {
            const bool receives = peer->progress == RAFT_PROGRESS_SNAPSHOT;
            *ret = (struct raft_follower){
                .answers = !raft_is_silent(raft, peer) && peer->round_answered > 0,
                .behind = raft_is_behind(raft, peer),
                .stalled = raft->now.us - peer->advanced_at.us >= stall_us,
                .match = peer->match,
                .snapshot = peer->snapshot,
                .receives_snapshot = receives,
                .snapshot_offset = receives ? peer->offset : 0};
            return true;
        }
    }
    return false;
}

static bool raft_is_overdue(const struct raft *raft)
{
    return raft->due.value != 0 &&
           raft->now.us - raft->due_at.us >= raft->settings.election_timeout_us;
}

/* A new leader may not know yet how much is committed, so only an entry of its term proves that
 * nothing is missing. */
static bool raft_has_reached(const struct raft *raft, kv_index index)
{
    return raft->commit.value >= index.value &&
           raft_log_term(&raft->log, raft->commit).value == raft->term.value;
}

void raft_note_leader_commit(struct raft *raft, const struct wire_append *append)
{
    if (append->commit.value == 0) {
        return; /* a leader that knows of no committed entry */
    }
    if (raft_has_reached(raft, append->commit)) {
        raft->recovering = false;
        raft->due = (kv_index){0};
        return;
    }
    if (raft->due.value != 0 && raft_has_reached(raft, raft->due)) {
        raft->recovering = raft_is_overdue(raft);
        raft->due = (kv_index){0};
    }
    if (raft->due.value == 0) {
        raft->due = append->commit;
        raft->due_at = raft->now;
    }
}

bool raft_is_recovering(const struct raft *raft)
{
    return raft->role != RAFT_LEADER &&
           (raft->leader.value == 0 || raft->recovering || raft_is_overdue(raft));
}

/* ---- The window ---- */

void raft_inflight_push(struct raft *raft, struct raft_peer *peer, uint64_t end)
{
    KV_ASSERT(peer->inflight_count < KV_APPEND_INFLIGHT_MAX);
    const uint32_t slot = (peer->inflight_first + peer->inflight_count) % KV_APPEND_INFLIGHT_MAX;
    peer->inflight[slot] = (struct raft_inflight){end, raft->now};
    peer->inflight_count++;
}

void raft_inflight_confirm(struct raft *raft, struct raft_peer *peer, uint64_t end)
{
    while (peer->inflight_count > 0 && peer->inflight[peer->inflight_first].end <= end) {
        const uint64_t took_us = raft->now.us - peer->inflight[peer->inflight_first].sent_at.us;
        if (took_us >= raft->settings.election_timeout_us / 2) {
            peer->window = peer->window > RAFT_WINDOW_MIN ? peer->window - 1 : RAFT_WINDOW_MIN;
        } else if (2 * peer->inflight_count >= peer->window &&
                   peer->window < KV_APPEND_INFLIGHT_MAX) {
            peer->window++; /* a window that is hardly used says nothing about the link */
        }
        peer->inflight_first = (peer->inflight_first + 1) % KV_APPEND_INFLIGHT_MAX;
        peer->inflight_count--;
    }
}

/* ---- The kept log ---- */

void raft_want_replay(struct raft *raft, const struct raft_peer *peer, bool with_entries)
{
    struct raft_effects *effects = raft->effects;
    uint32_t i = 0;
    KV_ASSERT(peer->next.value <= raft->log.base.value && raft_can_send(raft, peer->next));
    while (i < effects->replay_wanted_count &&
           !kv_node_equal(effects->replays_wanted[i].node, peer->node)) {
        i++;
    }
    if (i == KV_MEMBERS_MAX) {
        return; /* the replicas have changed within one batch; the next flush asks again */
    }
    effects->replays_wanted[i] =
        (struct raft_replay_wanted){peer->node, {peer->next.value - 1}, with_entries};
    if (i == effects->replay_wanted_count) {
        effects->replay_wanted_count++;
    }
}

static void raft_check_replay(const struct raft *raft, const struct raft_replay *replay)
{
    kv_term term = replay->previous_term;
    KV_ASSERT(replay->count <= KV_APPEND_ENTRIES_MAX);
    /* [R14] Only entries up to the snapshot. */
    KV_ASSERT(replay->previous.value + replay->count <= raft->log.base.value);
    for (uint32_t i = 0; i < replay->count; i++) {
        /* [R14] The entries are contiguous. */
        KV_ASSERT(replay->entries[i]->index.value == replay->previous.value + 1 + i);
        /* [R14] Terms rise to the snapshot's. */
        KV_ASSERT(replay->entries[i]->term.value >= term.value);
        term = replay->entries[i]->term;
    }
    KV_ASSERT(term.value <= raft->log.base_term.value); /* [R14] terms rise to the snapshot's */
}

void raft_on_replay(struct raft *raft, const struct raft_replay *replay)
{
    struct raft_peer *peer = raft_find_peer(raft, replay->node);
    if (raft->role != RAFT_LEADER || peer == NULL || peer->progress == RAFT_PROGRESS_SNAPSHOT ||
        peer->next.value != replay->previous.value + 1 ||
        (replay->count > 0 && peer->inflight_count == KV_APPEND_INFLIGHT_MAX)) {
        return; /* things have changed since the wish */
    }
    raft_check_replay(raft, replay);

    raft_send_append(raft, peer, replay->previous_term, replay->count,
                     raft_emit_given(raft, replay->entries, replay->count));
}

/* ---- Snapshots ---- */

static void raft_choose_snapshot(struct raft *raft)
{
    const struct raft_log *log = &raft->log;
    const kv_index offered = raft->offered.index;
    const bool usable = offered.value != 0 && offered.value == raft->stock.image.value &&
                        raft_can_send(raft, (kv_index){offered.value + 1});
    if (!usable) {
        raft->offered = (struct raft_snapshot_point){log->base, log->base_term, log->base_reach,
                                                     raft->configs[0].config};
    }
}

/* Return the offset after the last chunk in flight. */
static uint64_t raft_next_offset(const struct raft_peer *peer)
{
    const uint32_t newest = peer->inflight_first + peer->inflight_count - 1;
    return peer->inflight_count == 0 ? peer->offset
                                     : peer->inflight[newest % KV_APPEND_INFLIGHT_MAX].end;
}

static void raft_want_chunk(struct raft *raft, struct raft_peer *peer)
{
    const struct raft_snapshot_point *point = &raft->offered;
    const uint64_t offset = raft_next_offset(peer);
    /* Any progress confirms a chunk of unknown size. */
    const uint64_t bytes = peer->total == 0 ? 1 : raft->settings.chunk_bytes;
    KV_ASSERT(bytes > 0);
    if (peer->inflight_count == 0) {
        peer->chunk_at = raft->now;
    }
    peer->chunk_round++;
    raft_inflight_push(raft, peer, offset + bytes);

    struct wire_message *message = raft_emit_chunk_wanted(raft, peer->node);
    message->as.snapshot_chunk = (struct wire_snapshot_chunk){.term = raft->term,
                                                              .index = point->index,
                                                              .index_term = point->term,
                                                              .reach = point->reach,
                                                              .config = point->config,
                                                              .offset = offset,
                                                              .round = peer->chunk_round};
    raft->effects->catches_up = true;
    RAFT_TRACE(raft, TRACE_DECISION, "%u has %llu bytes of snapshot %llu -> send the next piece",
               peer->node.value, (unsigned long long)peer->offset,
               (unsigned long long)point->index.value);
}

static bool raft_may_send_chunk(const struct raft_peer *peer)
{
    return peer->inflight_count == 0 ||
           (peer->inflight_count < peer->window && raft_next_offset(peer) < peer->total);
}

void raft_flush_snapshot(struct raft *raft, struct raft_peer *peer)
{
    KV_ASSERT(peer->progress == RAFT_PROGRESS_SNAPSHOT);
    raft_choose_snapshot(raft);
    const kv_index index = raft->offered.index;
    const uint64_t total = raft->stock.image.value == index.value ? raft->stock.image_bytes : 0;
    if (peer->snapshot.value != index.value) {
        peer->offset = 0;
    }
    if (peer->snapshot.value != index.value || peer->total != total) {
        peer->snapshot = index;
        peer->total = total;
        peer->inflight_count = 0;
        peer->window = RAFT_WINDOW_FIRST;
    }
    /* A replica that is away gets only heartbeats: the driver would make an image for nobody. */
    if (peer->full || peer->crowded || raft_is_silent(raft, peer)) {
        return;
    }
    for (uint32_t i = 0; i < RAFT_BURST_MAX && raft_may_send_chunk(peer); i++) {
        raft_want_chunk(raft, peer);
    }
}
