/* SPDX-License-Identifier: Apache-2.0 */
/* raft_wanted: a leader walks from the members that it has to those that are wanted, one change at
 * a time. [elastic.md, N4]
 *
 * 1. Who is wanted becomes a learner; learners that are not wanted go.
 * 2. A learner that has caught up votes (raft_readmit.c).
 * 3. When all who are wanted vote, one who is not goes: three members become four, then three,
 *    never two.
 * 4. The leader does not remove itself. It hands over, so that it hears the end of what its clients
 *    wait for. */
#include "multicast/raft/raft_internal.h"

static bool is_wanted(const struct raft *raft, kv_node_id node)
{
    return wire_config_find(&raft->wanted, node) != NULL;
}

static bool is_alive(const struct raft *raft, const struct raft_peer *peer)
{
    return kv_node_equal(peer->node, raft->settings.self) ||
           (peer->match.value > 0 && !raft_is_silent(raft, peer) && !raft_is_behind(raft, peer));
}

static struct wire_config with_wanted_learners(const struct raft *raft)
{
    struct wire_config config = *raft_config(raft);
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        if (!raft->peers[i].voter && !is_wanted(raft, raft->peers[i].node)) {
            wire_config_remove(&config, raft->peers[i].node);
        }
    }
    for (uint32_t i = 0; i < raft->wanted.count && config.count < KV_MEMBERS_MAX; i++) {
        const kv_node_id node = raft->wanted.members[i].node;
        if (wire_config_find(&config, node) == NULL) {
            config.members[config.count++] =
                (struct wire_config_member){.node = node, .voter = false};
        }
    }
    return config;
}

/* The dead go first, and nobody without whom the living are no majority; one that is behind is as
 * good as dead. NULL: nobody goes now. */
static const struct raft_peer *next_to_go(const struct raft *raft)
{
    const struct raft_peer *chosen = NULL;
    uint32_t alive = 0;
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        if (!peer->voter) {
            return NULL;
        }
        alive += is_alive(raft, peer);
        if (!is_wanted(raft, peer->node) && (chosen == NULL || !is_alive(raft, peer) ||
                                             kv_node_equal(chosen->node, raft->settings.self))) {
            chosen = peer;
        }
    }
    return chosen != NULL && 2 * (alive - is_alive(raft, chosen)) >= raft->peer_count ? chosen
                                                                                      : NULL;
}

void raft_maybe_walk(struct raft *raft)
{
    if (raft->wanted.count == 0) {
        return;
    }
    struct wire_config config = with_wanted_learners(raft);
    if (wire_config_alike(&config, raft_config(raft))) {
        const struct raft_peer *going = next_to_go(raft);
        if (going == NULL) {
            return;
        }
        if (kv_node_equal(going->node, raft->settings.self)) {
            (void)raft_on_transfer(raft, KV_NODE_NONE);
            return;
        }
        wire_config_remove(&config, going->node);
    }
    (void)raft_on_change(raft, &config); /* the next heartbeat retries after a failure */
}

uint64_t raft_silence_us(const struct raft *raft, kv_node_id node)
{
    for (uint32_t i = 0; i < raft->peer_count && raft->role == RAFT_LEADER; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        if (kv_node_equal(peer->node, node) && peer->voter && (int)i != raft->self_position) {
            return raft->now.us - peer->heard_at.us;
        }
    }
    return 0;
}

kv_instant raft_walk_deadline(const struct raft *raft)
{
    bool walks = raft->wanted.count > 0 && !wire_config_alike(&raft->wanted, raft_config(raft));
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        walks = walks || !raft->peers[i].voter;
    }
    return walks && raft->settings.tag.value != 0 ? raft->walk_at : KV_INSTANT_NEVER;
}
