/* SPDX-License-Identifier: Apache-2.0 */
/* problem: see the header. */
#include "multicast/base/problem.h"

const struct problem_row problem_table[PROBLEMS] = {
#define X(NAME, name, severity, source, flag, summary)                                             \
    {name, "problem." name, summary, PROBLEM_##severity, PROBLEM_BY_##source, PROBLEM_##flag},
    PROBLEM_MAP(X)
#undef X
};

const char *problem_severity_name(enum problem_severity severity)
{
    static const char *const names[] = {[PROBLEM_UNHEALTHY] = "unhealthy",
                                        [PROBLEM_RECOVERING] = "recovering",
                                        [PROBLEM_DEGRADED] = "degraded",
                                        [PROBLEM_ADVICE] = "advice"};
    return names[severity];
}
