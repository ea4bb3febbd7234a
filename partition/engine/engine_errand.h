/* SPDX-License-Identifier: Apache-2.0 */
/* engine_errand: errands (machine.h), for the files of the engine. */
#ifndef PARTITION_ENGINE_ENGINE_ERRAND_H
#define PARTITION_ENGINE_ENGINE_ERRAND_H

#include "partition/engine/engine.h"

struct engine_errands {
    bool drives;     /* the machine was asked behind the last step */
    bool unanswered; /* a receipt is due */
    uint64_t count;  /* ascends, with the time */
    kv_instant at;
};

/* Behind a step: a leader asks its machine for one. */
void engine_maybe_drive(struct engine *engine, const struct wire_directory *directory);

/* One is to be ordered here; one of this group has been delivered elsewhere. */
void engine_on_errand(struct engine *engine, const struct machine_errand *errand);
void engine_on_receipt(struct engine *engine, uint64_t number);

#endif
