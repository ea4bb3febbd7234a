/* SPDX-License-Identifier: Apache-2.0 */
/* serial: is a history of transactions on a few keys strictly serializable? Looks at nothing but
 * what clients saw: it searches for an order in which each transaction happens at one moment
 * between its beginning and its end, and reads what was written last.
 *
 * A value may have an expiry date. An operation that knows its timestamp sees that value exactly if
 * the date lies after it. Any other may see the value or an absent key, because a read that is not
 * ordered goes by its own partition's time. */
#ifndef KV_SIM_NODE_SERIAL_H
#define KV_SIM_NODE_SERIAL_H

#include "tests/sim/search.h"

#define SERIAL_KEYS           SEARCH_KEYS_MAX
#define SERIAL_OPERATIONS_MAX 1024
#define SERIAL_COUNTS_MAX     4

/* The end of a transaction that may have happened at any later time, or never. */
#define SERIAL_UNKNOWN SEARCH_IN_DOUBT

/* Sets of keys are bits. A value is a number that only one write has; 0 is an absent key. */
struct serial_operation {
    const char *what;
    uint64_t began, ended;
    unsigned reads, writes;
    uint32_t read[SERIAL_KEYS], written[SERIAL_KEYS];
    uint64_t end_ms;  /* The written values expire at this Unix time; 0: never. */
    uint64_t time_ms; /* The timestamp is this Unix time; 0: not known. */
    uint32_t count_count;
    struct serial_count {
        unsigned keys;
        uint32_t present;
    } counts[SERIAL_COUNTS_MAX];
};

/* The operation has seen this value. Fails the run if it saw another one before. */
void serial_read(struct serial_operation *operation, uint32_t key, uint32_t value);

/* Record that the operation saw `present` of these keys exist. */
void serial_count(struct serial_operation *operation, unsigned keys, uint32_t present);

/* Add it to the history, which ends the workload when it is nearly full. */
void serial_add(const struct serial_operation *operation);
uint32_t serial_size(void);

/* Fails the run if there is no such order. A search that gives up is counted (sim_report.h). */
void serial_check(void);

/* The search alone, on any history. */
struct search_result serial_search(const struct serial_operation *history, uint32_t count);

#endif
