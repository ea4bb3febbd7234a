/* SPDX-License-Identifier: Apache-2.0 */
/* replica_journal: the lines that a BFT replica writes for its operator, and the count of alarms.
 *
 * Threads. The replica's own. One journal outlives all restarts within a process. */
#ifndef KV_BFT_REPLICA_JOURNAL_H
#define KV_BFT_REPLICA_JOURNAL_H

#include <stdint.h>

#include "multicast/base/problem.h"

struct replica_journal {
    void (*report)(const char *line, void *unused); /* NULL: lines are dropped */
    uint64_t alarms;
};

void replica_journal_say(const struct replica_journal *journal, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* If the table of problems calls this kind an alarm, the line is counted and begins with "ALARM:
 * ". */
void replica_journal_problem(struct replica_journal *journal, enum problem kind, const char *format,
                             ...) __attribute__((format(printf, 3, 4)));

#endif
