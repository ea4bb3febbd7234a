/* SPDX-License-Identifier: Apache-2.0 */
/* node_doubt: a member whose log cannot be the group's: it has forgotten promises, or it has what
 * the leader has lost (docs/storage.md).
 *
 *   TRUSTED -> DOUBTED  [node_doubt_directory, node_doubt_contradicted]
 *       it hears nobody, so it promises nothing; also after a restart
 *   DOUBTED -> blank    [node_doubts_tick]
 *       the group has a leader without it: its data are kept aside, and it begins anew
 *
 * A group that has no majority without its doubted members waits for a person: they may hold all
 * that is left.
 *
 * Threads. The node's own. */
#ifndef KV_NODE_NODE_DOUBT_H
#define KV_NODE_NODE_DOUBT_H

#include "multicast/wire/message.h"

struct node;
struct node_member;

struct node_doubt {
    bool doubted;
    bool took_part; /* it has known a leader since the node's start */
    kv_instant since;
    kv_instant led_at; /* when a leader last spoke to it */
};

/* `witness` has seen this node further than its directory is. `used`: the node has taken part with
 * it in an earlier start. */
void node_doubt_directory(struct node *node, kv_node_id witness, bool used);

/* The member's leader lacks what the member knows as committed. */
void node_doubt_contradicted(struct node *node, struct node_member *member);

/* At the start: who was doubted still is. */
void node_doubts_resume(struct node *node);

/* A message for a doubted member. */
void node_doubt_on_message(struct node_doubt *doubt, const struct wire_message *message,
                           kv_instant now);

/* Let those begin anew who can. The node fails with STATUS_END then, to be opened again. */
void node_doubts_tick(struct node *node);

/* Append what a person has to know of this node, at most WIRE_ALARM_BYTES_MAX; nothing if all is
 * well. */
void node_doubts_alarm(const struct node *node, struct kv_buffer *ret);

#endif
