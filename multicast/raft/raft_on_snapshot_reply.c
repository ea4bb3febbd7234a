/* SPDX-License-Identifier: Apache-2.0 */
/* SNAPSHOT_REPLY at a leader: how much of the snapshot a member has stored. [Raft thesis 5] */
#include "multicast/raft/raft_internal.h"

void raft_on_snapshot_reply(struct raft *raft, const struct wire_message *message)
{
    const struct wire_snapshot_reply *reply = &message->as.snapshot_reply;
    if (raft_ignore_reply_term(raft, message->from, reply->term)) {
        return;
    }
    struct raft_peer *peer = raft_find_peer(raft, message->from);
    if (raft->role != RAFT_LEADER) {
        return;
    }
    peer->heard_at = raft->now;
    if (peer->progress != RAFT_PROGRESS_SNAPSHOT || reply->index.value != peer->snapshot.value) {
        RAFT_TRACE(raft, TRACE_DETAIL,
                   "%u has %llu bytes of snapshot %llu -> not the one being sent, ignored",
                   peer->node.value, (unsigned long long)reply->received,
                   (unsigned long long)reply->index.value);
        return;
    }

    if (reply->received > peer->offset) {
        peer->offset = reply->received;
        peer->chunk_at = raft->now;
        peer->advanced_at = raft->now;
        raft_inflight_confirm(raft, peer, reply->received);
    }
    /* A chunk that was answered and is still unconfirmed did not fit, so an earlier one was lost, or
     * the member has restarted. Answers to chunks that were given up do not send anything twice. */
    if (reply->round <= peer->chunk_round &&
        peer->chunk_round - reply->round < peer->inflight_count) {
        peer->offset = reply->received;
        peer->inflight_count = 0;
        peer->window = RAFT_WINDOW_MIN;
    }
}
