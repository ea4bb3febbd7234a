/* SPDX-License-Identifier: Apache-2.0 */
/* programs: random calls that take nested locks, share them, wait and signal. What a call does next
 * depends on what it has read, so any difference in who had a lock first shows in the digest. */
#ifndef TESTS_UNIT_TURNS_PROGRAMS_H
#define TESTS_UNIT_TURNS_PROGRAMS_H

#include "multicast/turns/turns.h"

struct programs {
    uint64_t seed;        /* determines what the calls do */
    enum turns_mode mode; /* other than TURNS: they name all their locks */
    uint32_t width;       /* 0: drawn */
    bool service;         /* several batches, with conditions */
};

struct programs_result {
    uint64_t digest;
    bool hangs, given_up;
    uint32_t refused, left_waiting;
};

/* On the core alone, whose calls go on in the order that `timing` draws; and on real threads. */
struct programs_result programs_simulate(struct programs programs, uint64_t timing);
struct programs_result programs_run(struct programs programs);

#endif
