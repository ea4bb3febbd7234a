/* SPDX-License-Identifier: Apache-2.0 */
/* sim_report: the first violation that any checker found in a run, and the histories on which a
 * checker has reached no verdict. */
#ifndef KV_SIM_REPORT_H
#define KV_SIM_REPORT_H

#include <stdbool.h>
#include <stdint.h>

#define SIM_REPORT_TEXT_BYTES 512

/* The checkers that can give up. RUN does if a run ends before its history is checked. */
enum sim_judge {
    SIM_JUDGE_LINEAR,
    SIM_JUDGE_SERIAL,
    SIM_JUDGE_REDIS,
    SIM_JUDGE_COPY,
    SIM_JUDGE_RUN,
    SIM_JUDGES
};

struct sim_verdicts {
    uint64_t histories, undecided;
};

struct sim_report {
    struct sim_verdicts verdicts[SIM_JUDGES];
    bool failed;
    const char *checker; /* "raft", "order", ...; a fixed string */
    char text[SIM_REPORT_TEXT_BYTES];
};

/* Record a violation; only the first of a run is kept, the later ones are its consequences. */
void sim_report_fail(struct sim_report *report, const char *checker, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* A run has one history for each checker. It is undecided if any of its checks is. */
void sim_report_verdict(struct sim_report *report, enum sim_judge judge, bool decided);

/* Print a line for each checker that gave up in this run. */
void sim_report_print_undecided(const struct sim_report *report, uint64_t seed);

/* Print a checker's sum over all seeds. False: it gave up on more than 1 % of its histories. */
bool sim_verdicts_print(enum sim_judge judge, struct sim_verdicts sum);

#endif
