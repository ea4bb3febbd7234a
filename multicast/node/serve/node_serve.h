/* SPDX-License-Identifier: Apache-2.0 */
/* node_serve: the interface of the serve layer to the event loop.
 *
 * The layer answers clients. It admits their requests, has writes ordered and reads confirmed, and
 * carries out the effects of the cores, which includes executing what they deliver. It also defines
 * the functions of node_port.h that answer, and those of node_observer.h that describe the node.
 *
 * Threads.    Only the node's thread calls these functions.
 * Ownership.  Inputs are borrowed until the call returns. */
#ifndef KV_NODE_SERVE_H
#define KV_NODE_SERVE_H

#include "multicast/node/auth/node_auth.h"
#include "multicast/node/base/node_internal.h"

void node_serve_open(struct node *node);
void node_serve_close(struct node *node);
void node_serve_open_member(const struct node *node, struct node_member *member);
void node_serve_close_member(struct node_member *member);

/* ---- Events ---- */

/* Refuse a client whose highest version this node does not speak, and say who has to upgrade. */
void node_refuse_version(struct node *node, const struct net_route *route, uint16_t version);

/* Handle a client's message that node_guard_message has let pass. */
void node_on_client(struct node *node, const struct net_route *route,
                    const struct wire_message *message);

/* A SOFT or FIX names a command. Order it now if it waits here, or else as soon as it comes. Writes
 * whose wait has ended go before it. */
void node_admission_on_proposal(struct node *node, struct node_member *member, kv_message_id id);

/* Have the waiting requests of changed users sent again. `change` may be NULL. */
void node_serve_recall(struct node *node, const struct node_users_change *change);

/* ---- The steps of an iteration, in this order ---- */

/* Return whether requests wait in the queue. */
bool node_admission_has_backlog(const struct node *node);

/* Refuse the reads that the application has held too long, or all if the replica does not lead. */
void node_reads_give_up(struct node *node, struct node_member *member);

/* Resume the requests that wait for the disk, if it is time, and order the writes that have
 * room. */
void node_admission_begin_writes(struct node *node);

/* Flush a replica's cores, and let them deliver a slice of what is committed. */
void node_slices_flush(struct node *node, struct node_member *member);

/* Carry out and clear the effects of a replica's cores: records, sends, deliveries and reads. */
void node_carry_out(struct node *node, struct node_member *member);

/* Carry out only the records and sends. */
void node_put_out(struct node *node, struct node_member *member);

/* Return whether any read in the queue can run. */
bool node_admission_has_reads(const struct node *node);
void node_admission_run_reads(struct node *node);

/* Execute more of what the flushes have left, for a bounded time. */
void node_slices_end_turn(struct node *node);

/* Answer the watch requests that have changes, or have waited long enough. */
void node_watch_turn(struct node *node);

void node_admission_end_turn(struct node *node);

/* Return whether the next iteration can execute more. */
bool node_slices_continue(const struct node *node);

/* These return when the next iteration is due for the queue and for the watches, which may be
 * now. */
kv_instant node_admission_deadline(const struct node *node);
kv_instant node_watch_deadline(const struct node *node);

/* ---- Periodic work (node_timers.c) ---- */

/* Judge whether the queue has been slow in the last second. */
void node_admission_end_second(struct node *node);

/* Take a sample of what the queue waits for (node_limit.h). */
void node_limit_tick(struct node *node);

/* Note which replicas know a leader. */
void node_problems_tick(struct node *node);

#endif
