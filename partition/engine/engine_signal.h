/* SPDX-License-Identifier: Apache-2.0 */
/* engine_signal: the votes that groups exchange on a command, for the files of the engine.
 * [docs/internals/protocol/placement.md, S1 to S7]
 *
 * A *run* is the engine's state for one command. It has a *signal* for each vote that this group
 * needs from another, and an *owed* vote for each group that needs this one's. A vote may arrive
 * before its command is delivered, and then waits in a run whose state is EXPECTED. */
#ifndef PARTITION_ENGINE_ENGINE_SIGNAL_H
#define PARTITION_ENGINE_ENGINE_SIGNAL_H

#include "partition/engine/engine.h"

/* A replica that lags may get the acknowledgement of its group's vote before it has voted itself
 * [placement.md, S7]. A slot remembers which groups have acknowledged one message, until another
 * message maps to it. The slots are not saved in checkpoints. */
#define ENGINE_EARLY_SLOTS 4096
struct engine_early {
    kv_message_id id;
    kv_group_set groups;
};

/* A signal is a vote that this group needs from another. */
struct engine_signal {
    kv_group_id group;
    bool present;
    bool logged;   /* the signal is in the committed log */
    bool appended; /* this replica has appended it during its present leadership */
    uint8_t verdict;
    struct kv_buffer payload;
};

/* This group's vote for one other group, which is kept until that group acknowledges it. */
struct engine_owed {
    kv_group_id group;
    bool ready;
    bool acknowledged;
    uint64_t sent;       /* the step that sent it last; its effects borrow the payload */
    kv_instant again_at; /* a large payload is not sent before this time [placement.md, S4] */
    uint8_t verdict;
    struct kv_buffer payload;
};

struct engine_run;

/* Handle a message from another replica's engine, or a committed log entry that has votes. */
void engine_on_message(struct engine *engine, const struct wire_message *message);
void engine_on_remote(struct engine *engine, const struct wire_entry *entry);

/* Find or add the run's entry for a group. The two that find return NULL if it has none. */
struct engine_signal *engine_signal_of(struct engine_run *run, kv_group_id group);
struct engine_signal *engine_signal_add(struct engine_run *run, kv_group_id group);
struct engine_owed *engine_owed_of(struct engine_run *run, kv_group_id group);

/* Call this at delivery, when the run knows whose votes it needs. It drops early votes of any other
 * groups, and makes an entry for each vote that is awaited or owed. */
void engine_signal_keep_awaited(struct engine *engine, struct engine_run *run);

/* Record this group's vote for `group`, and send it if this replica leads. With `payload`, the vote
 * also gets the data that the state machine has for that group. */
void engine_owe(struct engine *engine, struct engine_run *run, kv_group_id group,
                enum wire_verdict verdict, bool payload);

/* Send a vote, acknowledge one, or ask for one. `everyone` sends to all replicas of the group. */
void engine_send_signal(struct engine *engine, struct engine_run *run, struct engine_owed *owed,
                        bool everyone, kv_node_id to);
void engine_send_ack(struct engine *engine, kv_message_id id, kv_group_id group, kv_node_id to);
void engine_send_request(struct engine *engine, kv_message_id id, kv_group_id group);

/* Forward the command to the oracle's leader, which orders it. A partition may not begin a command
 * that involves the oracle [locks.md, K6]. */
void engine_send_forward(struct engine *engine, const struct machine_dispatch *dispatch);

/* Append another group's vote to the log, where followers and restarts find it. Do nothing unless
 * this replica leads, and the vote has arrived and is not in the log yet. */
void engine_maybe_append(struct engine *engine, struct engine_run *run,
                         struct engine_signal *signal);

/* Drop the early votes on a message that was delivered but will not run, such as a refused one. */
void engine_expected_drop(struct engine *engine, kv_message_id id);

/* Call this when the cursor has moved, to drop the early votes that it has passed. A message that
 * passes others, or is vetoed, can be finished and forgotten while it is still above the cursor. A
 * late vote on it then looks like an early one. Once that is dropped, the sender's next copy is
 * acknowledged [placement.md, S3]. */
void engine_expected_prune(struct engine *engine);

/* Store a vote that has arrived. Copies of a vote are equal, so only the first is kept. */
void engine_signal_take(struct engine_signal *signal, uint8_t verdict, kv_slice payload);

#endif
