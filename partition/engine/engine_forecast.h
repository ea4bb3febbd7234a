/* SPDX-License-Identifier: Apache-2.0 */
/* engine_forecast: votes ahead of their turn (docs/internals/protocol/multicast.md, rule 42).
 *
 * A forecast is no vote until its message is delivered with the timestamp that it names. Until then
 * it stands here and nowhere else: it is neither saved, logged nor acknowledged, and when it is
 * lost the vote is sent again like any other. */
#ifndef PARTITION_ENGINE_ENGINE_FORECAST_H
#define PARTITION_ENGINE_ENGINE_FORECAST_H

#include "multicast/wire/message.h"

struct engine;
struct engine_event;
struct engine_owed;
struct engine_run;

/* The last one to or from a group. There is one at a time: the next needs this message delivered
 * there. */
struct engine_forecast {
    kv_message_id id;
    kv_timestamp timestamp;
    struct kv_buffer payload;
};

struct engine_forecasts {
    struct engine_forecast said[KV_GROUPS_MAX], heard[KV_GROUPS_MAX];
};

/* Vote now, if nothing can change the vote before the message's turn. */
void engine_forecast_say(struct engine *engine, const struct engine_event *event);
void engine_forecast_hear(struct engine *engine, const struct wire_forecast *heard);

/* At the delivery: what was heard for this very timestamp is a vote. */
void engine_forecast_redeem(struct engine *engine, struct engine_run *run);

/* At the turn: whether this vote has left already. */
bool engine_forecast_was_said(const struct engine *engine, const struct engine_run *run,
                              const struct engine_owed *owed);

void engine_forecasts_close(struct engine_forecasts *forecasts);

#endif
