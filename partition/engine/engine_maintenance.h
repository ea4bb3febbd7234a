/* SPDX-License-Identifier: Apache-2.0 */
/* engine_maintenance: maintenance commands (machine.h), for the files of the engine. */
#ifndef PARTITION_ENGINE_ENGINE_MAINTENANCE_H
#define PARTITION_ENGINE_ENGINE_MAINTENANCE_H

#include "partition/engine/engine.h"

struct engine_maintenance {
    bool drives;     /* the machine was asked behind the last step */
    bool unanswered; /* a receipt is due */
    bool strained;   /* see engine_set_strained */
    uint64_t count;  /* ascends, with the time */
    kv_instant at;
    struct engine_rest {
        uint64_t number, us; /* the last maintenance command that led to a rest, and its length */
        kv_instant until;
    } rest;
};

/* Behind a step: a leader asks its machine for one. */
void engine_maybe_drive(struct engine *engine, const struct wire_directory *directory);

/* One is to be ordered here; one of this group has been delivered elsewhere. */
void engine_on_maintenance(struct engine *engine, const struct machine_maintenance *maintenance);
void engine_on_receipt(struct engine *engine, uint64_t number);

/* [W6] The open command has been delivered at a strained replica. If it is a maintenance command
 * that moves rows, the leader asks its author for a rest. */
void engine_maintenance_ask_rest(struct engine *engine, const struct wire_entry *entry);

#endif
