/* SPDX-License-Identifier: Apache-2.0 */
/* raft_replicate: how a leader feeds the members, and when an entry is committed. [Raft thesis 3.5,
 * 3.6.2, 10.2]
 *
 * 1. raft_flush is the only place that sends APPENDs. To a member whose log is known to be equal
 *    below `next` it pipelines all new entries, in messages of at most KV_APPEND_*, up to
 *    KV_APPEND_INFLIGHT_MAX of them; to one that is being probed it sends one and waits; to one
 *    that needs entries we no longer have it asks the driver for kept ones, or for the snapshot
 *    (raft_catch_up.c).
 * 2. If there is nothing to send, but the round has risen since the last message to that member, an empty APPEND goes out (5).
 *    Heartbeats are rounds, too. If only the commit index has risen, it waits for the next entries, at most news_us, unless announced: mostly nobody needs a
 *    follower's delivery for an answer, and under load every second message would say nothing else.
 * 3. Entries leave before they are durable here (10.2.1): our own disk is one voter among
 *    others.
 * 4. A member whose link is full gets nothing but bare heartbeats, which may overtake what waits there. One whose link is slow is not
 *    silent, so nothing is sent to it twice.
 * 5. Rounds that follow each other closely go only to the quickest majority; a spare member gets one each news_us, and takes the place of
 *    whom it beats. So a member that stalls costs reads news_us, once.
 * 6. While the driver asks for it, a replica that is far behind gets two entries for each new one. Its backlog would otherwise take the
 *    CPU, disk and link from the clients all at once. */
#include "multicast/raft/raft_internal.h"

/* How long bytes from the leader's node stand for the leader: the largest frame at 1 Mbit/s. They may be of another group. */
#define RAFT_ARRIVING_US_MAX (64 * 1000 * 1000)

/* The longest pause between two APPENDs to a paced replica: at least 20,000 entries a second. */
#define RAFT_PACE_US_MAX 50000

/* The entries of the last APPEND of one flush: followers that are equally far share one array. */
struct raft_range {
    kv_index first;
    uint32_t count;
    struct wire_entry **entries;
};

void raft_peer_begin(struct raft *raft, struct raft_peer *peer)
{
    *peer = (struct raft_peer){.node = peer->node,
                               .voter = peer->voter,
                               .progress = RAFT_PROGRESS_PROBE,
                               .next = {raft->log.last.value + 1},
                               .heard_at = raft->now,
                               .advanced_at = raft->now,
                               .window = RAFT_WINDOW_FIRST};
}

void raft_replicate_begin(struct raft *raft)
{
    raft->round = 0;
    raft->recovering = false;
    raft->due = (kv_index){0};
    raft->commit_old = (kv_index){0};
    raft->commit_recent = raft->commit;
    raft->commit_aged_at = kv_instant_add(raft->now, raft->settings.election_timeout_us);
    raft->transfer_target = KV_NODE_NONE;
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        raft_peer_begin(raft, &raft->peers[i]);
    }
}

void raft_send_append(struct raft *raft, struct raft_peer *peer, kv_term previous_term,
                      uint32_t count, struct wire_entry **entries)
{
    const kv_index previous = {peer->next.value - 1};
    struct wire_message *message =
        raft_emit_message(raft, WIRE_MESSAGE_APPEND, peer->node, 0 /* after */);
    message->as.append = (struct wire_append){.term = raft->term,
                                              .previous_index = previous,
                                              .previous_term = previous_term,
                                              .commit = raft->commit,
                                              .round = raft->round,
                                              .count = count,
                                              .entries = entries};
    kv_index end = {previous.value + count};
    peer->commit_sent = raft->commit.value < end.value ? raft->commit : end;
    peer->round_sent = raft->round;
    peer->sent_at = raft->now;
    RAFT_TRACE(raft, TRACE_DETAIL, "%u has up to %llu -> send %u entries, commit %llu, round %llu",
               peer->node.value, (unsigned long long)previous.value, count,
               (unsigned long long)raft->commit.value, (unsigned long long)raft->round);
    if (count > 0 && peer->progress == RAFT_PROGRESS_PIPELINE) {
        peer->next.value += count;
        peer->resume.value = raft->log.last.value + count / 2;
        peer->resume_at = kv_instant_add(raft->now, RAFT_PACE_US_MAX);
        raft_inflight_push(raft, peer, end.value);
    } else if (count > 0) {
        peer->probing = true;
    }
}

static kv_term raft_term_before_next(const struct raft *raft, const struct raft_peer *peer)
{
    return raft_log_term(&raft->log, (kv_index){peer->next.value - 1});
}

/* A heartbeat for a member whose log cannot be continued: it says that we lead and claims
 * nothing about the log. Its commit index only tells the member how far behind it is. */
static void raft_emit_bare_heartbeat(struct raft *raft, const struct raft_peer *peer)
{
    struct wire_message *message =
        raft_emit_message(raft, WIRE_MESSAGE_APPEND, peer->node, 0 /* after */);
    message->as.append =
        (struct wire_append){.term = raft->term, .commit = raft->commit, .round = raft->round};
}

static void raft_send_bare_heartbeat(struct raft *raft, struct raft_peer *peer)
{
    raft_emit_bare_heartbeat(raft, peer);
    peer->round_sent = raft->round;
    peer->sent_at = raft->now;
}

/* As many entries from `first` on as one APPEND may hold, one at least. */
static struct raft_range raft_take_range(struct raft *raft, kv_index first, uint64_t bytes_max,
                                         const struct raft_range *last)
{
    if (last->count > 0 && last->first.value == first.value) {
        return *last;
    }
    struct raft_range range = {.first = first};
    uint64_t bytes = 0;
    uint64_t left = raft->log.last.value - first.value + 1;
    while (range.count < left && range.count < KV_APPEND_ENTRIES_MAX) {
        bytes += RAFT_ENTRY_OVERHEAD_BYTES +
                 raft_log_entry(&raft->log, (kv_index){first.value + range.count})->body_size;
        if (range.count > 0 && bytes > bytes_max) {
            break;
        }
        range.count++;
    }
    range.entries = raft_emit_entries(raft, first, range.count);
    return range;
}

/* Whether the commit index is higher than this member knows, as far as its log goes. */
static bool raft_has_news(const struct raft *raft, const struct raft_peer *peer)
{
    const uint64_t end = peer->next.value - 1;
    return peer->progress == RAFT_PROGRESS_PIPELINE && !peer->full &&
           peer->commit_sent.value < (raft->commit.value < end ? raft->commit.value : end);
}

/* Whether there is something for it that leaves at raft_news_at, if nothing else does before. */
static bool raft_owes(const struct raft *raft, const struct raft_peer *peer)
{
    return peer->round_sent < raft->round || raft_has_news(raft, peer);
}

static kv_instant raft_news_at(const struct raft *raft, const struct raft_peer *peer)
{
    return kv_instant_add(peer->sent_at, raft->settings.news_us);
}

/* A voter counts only if the group commits without it. */
static bool raft_is_far_behind(const struct raft *raft, const struct raft_peer *peer)
{
    const kv_index end = peer->voter ? raft->commit : raft->log.last;
    return peer->progress == RAFT_PROGRESS_PIPELINE &&
           peer->next.value + KV_APPEND_ENTRIES_MAX <= end.value &&
           (!peer->voter || raft_is_behind(raft, peer));
}

static bool raft_is_paused(const struct raft *raft, const struct raft_peer *peer)
{
    return raft->paces && raft_is_far_behind(raft, peer) &&
           raft->log.last.value < peer->resume.value &&
           !kv_instant_reached(peer->resume_at, raft->now);
}

static bool raft_may_send_entries(const struct raft *raft, const struct raft_peer *peer,
                                  uint32_t window)
{
    return peer->next.value <= raft->log.last.value && !raft_is_paused(raft, peer) &&
           (peer->progress == RAFT_PROGRESS_PIPELINE ? peer->inflight_count < window
                                                     : !peer->probing);
}

static void raft_send_range(struct raft *raft, struct raft_peer *peer, uint64_t bytes_max,
                            struct raft_range *last)
{
    *last = raft_take_range(raft, peer->next, bytes_max, last);
    raft_send_append(raft, peer, raft_term_before_next(raft, peer), last->count, last->entries);
}

/* Small messages, and few at once, so that they share the link. Returns whether any was sent. */
static bool raft_flush_backlog(struct raft *raft, struct raft_peer *peer, struct raft_range *last)
{
    uint32_t sent = 0;
    while (sent < RAFT_BURST_MAX && !peer->crowded &&
           raft_may_send_entries(raft, peer, peer->window)) {
        raft->effects->catches_up = true;
        if (peer->next.value <= raft->log.base.value) {
            raft_want_replay(raft, peer, true /* with_entries */);
            return true;
        }
        raft_send_range(raft, peer, RAFT_CATCH_UP_BYTES_MAX, last);
        sent++;
    }
    return sent > 0;
}

/* Returns whether anything was sent. */
static bool raft_flush_entries(struct raft *raft, struct raft_peer *peer, struct raft_range *last)
{
    if (peer->next.value <= raft->log.base.value || raft_is_behind(raft, peer)) {
        return raft_flush_backlog(raft, peer, last);
    }
    bool sent = false;
    while (raft_may_send_entries(raft, peer, KV_APPEND_INFLIGHT_MAX)) {
        raft_send_range(raft, peer, KV_APPEND_BYTES_MAX, last);
        sent = true;
    }
    return sent;
}

static void raft_send_heartbeat(struct raft *raft, struct raft_peer *peer)
{
    if (peer->next.value <= raft->log.base.value) {
        raft_want_replay(raft, peer, false /* with_entries */);
    } else {
        raft_send_append(raft, peer, raft_term_before_next(raft, peer), 0 /* count */,
                         NULL /* entries */);
    }
}

static bool raft_is_quicker(const struct raft_peer *a, const struct raft_peer *b)
{
    if (a->round_answered != b->round_answered) {
        return a->round_answered > b->round_answered;
    }
    return a->heard_at.us != b->heard_at.us ? a->heard_at.us < b->heard_at.us : a < b;
}

static bool raft_is_spare(const struct raft *raft, const struct raft_peer *peer)
{
    uint32_t voters = 0, quicker = 0;
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        const struct raft_peer *other = &raft->peers[i];
        voters += other->voter;
        quicker += other->voter && ((int)i == raft->self_position || raft_is_quicker(other, peer));
    }
    return !peer->voter || 2 * quicker > voters;
}

static void raft_flush_peer(struct raft *raft, struct raft_peer *peer, struct raft_range *last)
{
    if (peer->progress != RAFT_PROGRESS_SNAPSHOT && !raft_can_send(raft, peer->next)) {
        RAFT_TRACE(raft, TRACE_DECISION,
                   "%u needs entry %llu, log begins behind %llu -> send the snapshot",
                   peer->node.value, (unsigned long long)peer->next.value,
                   (unsigned long long)raft->log.base.value);
        peer->progress = RAFT_PROGRESS_SNAPSHOT;
        peer->snapshot = (kv_index){0};
        peer->inflight_count = 0;
    }
    if (peer->full || peer->progress == RAFT_PROGRESS_SNAPSHOT) {
        if (peer->round_sent < raft->round) {
            raft_send_bare_heartbeat(raft, peer);
        }
        if (peer->progress == RAFT_PROGRESS_SNAPSHOT) {
            raft_flush_snapshot(raft, peer);
        }
        return;
    }
    if (raft_flush_entries(raft, peer, last)) {
        return;
    }
    const bool awaited =
        (peer->round_sent < raft->round && !raft_is_spare(raft, peer)) ||
        (peer->commit_sent.value < raft->announced.value && raft_has_news(raft, peer));
    if (awaited ||
        (raft_owes(raft, peer) && kv_instant_reached(raft_news_at(raft, peer), raft->now))) {
        raft_send_heartbeat(raft, peer);
    }
}

void raft_flush(struct raft *raft, bool gathers)
{
    if (raft->role != RAFT_LEADER) {
        return;
    }
    const bool has_reads = raft_reads_need_round(raft);
    if (has_reads) {
        raft->round++;
    }
    if (kv_instant_reached(raft->commit_aged_at, raft->now)) {
        raft_age_commit(raft);
    }
    struct raft_range last = {0};
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        const bool waits = gathers && !has_reads && raft->peers[i].next.value > raft->commit.value;
        if ((int)i != raft->self_position && !waits) {
            raft_flush_peer(raft, &raft->peers[i], &last);
        }
    }
    raft_reads_serve(raft); /* a sole voter confirms itself */
}

void raft_on_link(struct raft *raft, kv_node_id node, struct raft_link link)
{
    struct raft_peer *peer = raft_find_peer(raft, node);
    if (raft->role == RAFT_LEADER && peer != NULL) {
        peer->full = link.full;
        peer->crowded = link.crowded;
        peer->advanced_at = link.behind || link.crowded ? raft->now : peer->advanced_at;
        peer->heard_at = link.behind || link.arriving ? raft->now : peer->heard_at;
        peer->chunk_at = link.behind ? raft->now : peer->chunk_at;
        if (link.behind && !link.full) {
            /* Other APPENDs may wait with bulk priority, and PINGs overtake them. This replaces no
             * ordinary heartbeat, because only those reveal a lost APPEND. */
            raft_emit_bare_heartbeat(raft, peer);
        }
    } else if (raft->role == RAFT_FOLLOWER && link.arriving && kv_node_equal(node, raft->leader) &&
               raft->now.us - raft->heard_at.us < RAFT_ARRIVING_US_MAX &&
               link.passed_at.us <= raft->heard_at.us + raft->settings.heartbeat_us) {
        /* PINGs and bare heartbeats leave in order, so a node that sends only PINGs has ceased to
         * lead. */
        raft->election_at = kv_instant_add(raft->now, raft->settings.election_timeout_us);
    }
}

void raft_replicate_tick(struct raft *raft)
{
    bool beat = false;
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        struct raft_peer *peer = &raft->peers[i];
        if ((int)i == raft->self_position) {
            continue;
        }
        beat = beat || kv_instant_reached(
                           kv_instant_add(peer->sent_at, raft->settings.heartbeat_us), raft->now);
        kv_instant silent_at = kv_instant_add(peer->heard_at, raft->settings.election_timeout_us);
        if (peer->progress == RAFT_PROGRESS_PIPELINE && kv_instant_reached(silent_at, raft->now)) {
            RAFT_TRACE(raft, TRACE_DECISION, "%u is silent -> probe behind %llu until it answers",
                       peer->node.value, (unsigned long long)peer->match.value);
            peer->progress = RAFT_PROGRESS_PROBE;
            peer->probing = true; /* heartbeats are the probes: no entries into the void */
            peer->next.value = peer->match.value + 1;
            peer->inflight_count = 0;
            peer->window = RAFT_WINDOW_FIRST;
        }
        kv_instant chunk_until = kv_instant_add(peer->chunk_at, raft->settings.election_timeout_us);
        if (peer->progress == RAFT_PROGRESS_SNAPSHOT &&
            kv_instant_reached(chunk_until, raft->now)) {
            peer->inflight_count = 0; /* lost, or slow: send the oldest again */
            peer->window = 1;
        }
    }
    if (beat) {
        raft->round++;
    }
}

kv_instant raft_replicate_deadline(const struct raft *raft)
{
    kv_instant deadline =
        raft->transfer_target.value != 0 ? raft->transfer_until : KV_INSTANT_NEVER;
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        if ((int)i != raft->self_position) {
            deadline = kv_instant_min(
                deadline, raft_owes(raft, peer)
                              ? raft_news_at(raft, peer)
                              : kv_instant_add(peer->sent_at, raft->settings.heartbeat_us));
        }
    }
    return deadline;
}

uint64_t raft_quorum_value(const struct raft *raft, const uint64_t values[KV_MEMBERS_MAX])
{
    /* Insertion into descending order; there are at most KV_MEMBERS_MAX. */
    uint64_t sorted[KV_MEMBERS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        if (!raft->peers[i].voter) {
            continue;
        }
        uint32_t at = count++;
        while (at > 0 && sorted[at - 1] < values[i]) {
            sorted[at] = sorted[at - 1];
            at--;
        }
        sorted[at] = values[i];
    }
    KV_ASSERT(count > 0);
    return sorted[count / 2];
}

void raft_maybe_commit(struct raft *raft)
{
    KV_ASSERT(raft->role == RAFT_LEADER);
    uint64_t match[KV_MEMBERS_MAX];
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        match[i] =
            (int)i == raft->self_position ? raft->log.durable.value : raft->peers[i].match.value;
    }
    kv_index commit = {raft_quorum_value(raft, match)};
    /* [Raft thesis 3.6.2, figure 3.7] R5: counting commits entries of the own term only; those
     * before come along. */
    if (commit.value <= raft->commit.value || commit.value < raft->term_start.value) {
        return;
    }
    KV_ASSERT(raft_log_term(&raft->log, commit).value == raft->term.value); /* R5 */
    raft_set_commit(raft, commit);
    RAFT_TRACE(raft, TRACE_DETAIL, "a majority has it -> commit %llu",
               (unsigned long long)commit.value);
    raft_reads_serve(raft);
    raft_config_committed(raft);
}
