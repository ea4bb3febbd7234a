/* SPDX-License-Identifier: Apache-2.0 */
/* sim_report: see the header. */
#include "tests/sim/sim_report.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define UNDECIDED_PERCENT_MAX 1

static const char *const judges[SIM_JUDGES] = {"linear", "serial", "redis", "copy", "run"};

void sim_report_fail(struct sim_report *report, const char *checker, const char *format, ...)
{
    if (report->failed) {
        return;
    }
    report->failed = true;
    report->checker = checker;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(report->text, sizeof(report->text), format, arguments);
    va_end(arguments);
}

void sim_report_verdict(struct sim_report *report, enum sim_judge judge, bool decided)
{
    report->verdicts[judge].histories = 1;
    report->verdicts[judge].undecided |= !decided;
}

void sim_report_print_undecided(const struct sim_report *report, uint64_t seed)
{
    for (enum sim_judge judge = 0; judge < SIM_JUDGES; judge++) {
        if (report->verdicts[judge].undecided > 0) {
            printf("seed %" PRIu64 ": NO VERDICT of %s\n", seed, judges[judge]);
        }
    }
}

bool sim_verdicts_print(enum sim_judge judge, struct sim_verdicts sum)
{
    const bool enough = 100 * sum.undecided <= UNDECIDED_PERCENT_MAX * sum.histories;
    if (sum.histories > 0) {
        printf("%s: no verdict on %" PRIu64 " of %" PRIu64 " histories%s\n", judges[judge],
               sum.undecided, sum.histories, enough ? "" : ", which is TOO MANY");
    }
    return enough;
}
