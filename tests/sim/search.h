/* SPDX-License-Identifier: Apache-2.0 */
/* search: is there one order of a history's operations that respects real time and gives all their
 * results? A model says what an operation does. [Wing & Gong 1993; Lowe 2017]
 *
 * An operation in doubt may take effect at any moment after its beginning, or never. Each one could
 * double the work, so the depth-first search limits them in three ways:
 *   1. It tries them after all other operations.
 *   2. Of those with the same effect, it takes the earliest first.
 *   3. It drops a state that it has already reached with a subset of them.
 * A model helps by treating all values that nobody has read as one value. */
#ifndef KV_SIM_SEARCH_H
#define KV_SIM_SEARCH_H

#include "multicast/base/bytes.h"

#define SEARCH_KEYS_MAX 6

/* The end of an operation in doubt. */
#define SEARCH_IN_DOUBT UINT64_MAX

/* The state is zero before the first operation. */
struct search_state {
    uint32_t values[SEARCH_KEYS_MAX];
};

struct search_operation {
    uint64_t began, ended; /* equal moments count as concurrent */
    uint32_t number;       /* for the model */
    bool only_reads;
    uint64_t effect; /* a hash that is equal for operations in doubt that do the same */
};

struct search_model {
    /* False: the operation would have had another result in this state. */
    bool (*apply)(void *context, uint32_t number, struct search_state *state);
    void *context;
    /* May be NULL. False: no result can depend on this operation in doubt, if it comes after all
     * operations that ended before `now`, and before all that began later. */
    bool (*can_help)(void *context, uint32_t number, const struct search_state *state,
                     uint64_t now);
    /* May be NULL. True: this operation needs a value that this step destroys for good. */
    bool (*is_stranded)(void *context, uint32_t number, const struct search_state *before,
                        const struct search_state *after);
};

struct search_result {
    enum search_verdict { SEARCH_FOUND, SEARCH_IMPOSSIBLE, SEARCH_GAVE_UP } verdict;
    uint32_t states;
    uint32_t unexplained; /* unless found: the number of the operation that no order got past */
};

/* Sorts the operations. Gives up after `states_max` states. */
struct search_result search_order(struct search_model model, struct search_operation *operations,
                                  uint32_t count, uint32_t states_max);

/* The states that a search has reached, for rule 3 above. */
struct search_visits {
    uint64_t *doubts; /* as bits: the operations in doubt that have led to the current state */
    uint32_t words;   /* the length of `doubts` */
    uint32_t count;
    uint32_t *chains; /* by hash: the number of the latest visit, from 1 */
    struct kv_buffer visits;
};

void search_visits_init(struct search_visits *visits, uint32_t doubts_max);
void search_visits_close(struct search_visits *visits);

/* Take an operation in doubt, or take it back. */
void search_visits_toggle(struct search_visits *visits, uint32_t doubt);

/* `hash` covers the state and the set of other operations that have led to it. False: drop it. */
bool search_visits_add(struct search_visits *visits, uint64_t hash);

#endif
