/* SPDX-License-Identifier: Apache-2.0 */
/* priority: the lock or turn of a round that has failed too often (GT9). The functions take a
 * running batch. */
#ifndef CLIENT_GATE_BATCH_PRIORITY_H
#define CLIENT_GATE_BATCH_PRIORITY_H

#include "client/lib/tx/kv_turn.h"

struct gate_batch;

/* Zero-initialise. */
struct gate_priority {
    struct kv_turn_grant turn;
    uint64_t turn_us; /* when the turn was granted */
    bool has_locked, outlasts_turns;
    bool shuns_guesses; /* A guess has done harm, so not even a turn allows new ones. */
};

/* Keep other writers away from the next try. That begins with gate_round_read, of round.c. */
void gate_priority_take(struct gate_batch *batch);
void gate_round_read(struct gate_batch *batch);

/* End the turn of a try, if it has one. */
void gate_priority_end_turn(struct gate_batch *batch);

#endif
