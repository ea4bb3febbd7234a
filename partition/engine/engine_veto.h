/* SPDX-License-Identifier: Apache-2.0 */
/* engine_veto: messages that this group has vetoed. [docs/internals/protocol/isolation.md, I8, I9]
 *
 * Such a message is rejected at once, whatever the other groups do. They get the rejection only
 * when the message's final timestamp is known: a group whose cursor has passed the timestamp in a
 * vote takes the message for finished, and would acknowledge the vote without keeping it.
 *
 * Pure; for the files of the engine. */
#ifndef PARTITION_ENGINE_ENGINE_VETO_H
#define PARTITION_ENGINE_ENGINE_VETO_H

#include "partition/engine/engine.h"

/* A run's part. */
struct engine_veto {
    enum { ENGINE_VETO_NONE, ENGINE_VETO_WITHHELD, ENGINE_VETO_RESOLVED } phase;
    kv_timestamp final; /* RESOLVED */
};

/* The opened command is vetoed: take from its footprint all that it would wait for. */
void engine_veto_footprint(struct engine *engine);

void engine_on_resolved(struct engine *engine, const struct engine_event *event);

#endif
