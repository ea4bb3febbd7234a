/* SPDX-License-Identifier: Apache-2.0 */
/* engine_tentative: a group's vote on a multi-group command, sent before the command is delivered
 * (docs/internals/protocol/multicast.md, rule 42).
 *
 * A tentative vote counts as a vote only once its command is delivered with the timestamp that it
 * names. Until then it is only in memory, and is not saved, logged or acknowledged. If it is lost,
 * the vote is sent again like any other. */
#ifndef PARTITION_ENGINE_ENGINE_TENTATIVE_H
#define PARTITION_ENGINE_ENGINE_TENTATIVE_H

#include "multicast/wire/message.h"

struct engine;
struct engine_event;
struct engine_owed;
struct engine_run;

/* The latest tentative vote to or from one group. A sender has one at a time, because it delivers
 * this command before it sends one for the next. */
struct engine_tentative_vote {
    kv_message_id id;
    kv_timestamp timestamp;
    struct kv_buffer payload;
};

struct engine_tentative_votes {
    struct engine_tentative_vote said[KV_GROUPS_MAX], heard[KV_GROUPS_MAX];
};

/* Send a tentative vote for the event's command, if nothing can change the vote before its
 * grant. */
void engine_tentative_say(struct engine *engine, const struct engine_event *event);

/* Keep another group's tentative vote, and count it at once if its command has been delivered. */
void engine_tentative_hear(struct engine *engine, const struct wire_forecast *heard);

/* Count as votes the received tentative votes that name this delivered command and its
 * timestamp. */
void engine_tentative_redeem(struct engine *engine, struct engine_run *run);

/* Return whether a vote that is now due has already been sent as a tentative vote. */
bool engine_tentative_was_said(const struct engine *engine, const struct engine_run *run,
                               const struct engine_owed *owed);

void engine_tentative_close(struct engine_tentative_votes *tentative_votes);

#endif
