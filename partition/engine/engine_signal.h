/* SPDX-License-Identifier: Apache-2.0 */
/* engine_signal: the votes of other groups and the own ones, for the files of the engine. */
#ifndef PARTITION_ENGINE_ENGINE_SIGNAL_H
#define PARTITION_ENGINE_ENGINE_SIGNAL_H

#include "partition/engine/engine.h"

/* Acknowledgements that came before this member had voted [placement.md, S7]. A slot holds those of
 * one message, and the next message that maps to it takes it over. Not saved. */
#define ENGINE_EARLY_SLOTS 4096
struct engine_early {
    kv_message_id id;
    kv_group_set groups;
};

/* The vote of another group. */
struct engine_signal {
    kv_group_id group;
    bool present;
    bool logged;   /* the signal is in the committed log */
    bool appended; /* by this member, as the leader that it is */
    uint8_t verdict;
    struct kv_buffer payload;
};

/* The own vote, as another group needs it. */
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

void engine_on_message(struct engine *engine, const struct wire_message *message);
void engine_on_remote(struct engine *engine, const struct wire_entry *entry);

struct engine_signal *engine_signal_of(struct engine_run *run, kv_group_id group);
struct engine_signal *engine_signal_add(struct engine_run *run, kv_group_id group);
struct engine_owed *engine_owed_of(struct engine_run *run, kv_group_id group);

/* The awaited groups are known: what others sent goes. */
void engine_signal_keep_awaited(struct engine *engine, struct engine_run *run);

/* The own vote for `group` is ready, with a payload of the machine or without: keep it, and send
 * it. */
void engine_owe(struct engine *engine, struct engine_run *run, kv_group_id group,
                enum wire_verdict verdict, bool payload);

void engine_send_signal(struct engine *engine, struct engine_run *run, struct engine_owed *owed,
                        bool everyone, kv_node_id to);
void engine_send_ack(struct engine *engine, kv_message_id id, kv_group_id group, kv_node_id to);
void engine_send_request(struct engine *engine, kv_message_id id, kv_group_id group);

/* Have the oracle's leader order it. */
void engine_send_forward(struct engine *engine, const struct machine_dispatch *dispatch);

/* Put another group's vote into the log, if this member leads and has not done so. */
void engine_maybe_append(struct engine *engine, struct engine_run *run,
                         struct engine_signal *signal);

/* Drop the signals received for a message that turned out not to need them. */
void engine_expected_drop(struct engine *engine, kv_message_id id);

/* The cursor has moved. A vote on a message that had passed, or was vetoed, may have come after
 * that message was forgotten and looked like an early one; it is acknowledged once it is
 * dropped. */
void engine_expected_prune(struct engine *engine);

/* The vote is there, unless it was before. */
void engine_signal_take(struct engine_signal *signal, uint8_t verdict, kv_slice payload);

#endif
