/* SPDX-License-Identifier: Apache-2.0 */
/* interrupt: SIGINT and SIGTERM end kvbench. During the setup they do so at once, because there is
 * nothing to report and the cluster may be down. Later the first one ends the run with a report,
 * and the second one ends the process. */
#ifndef BENCH_LOAD_INTERRUPT_H
#define BENCH_LOAD_INTERRUPT_H

#include <signal.h>

/* bench_catch_signals returns the flag that a signal sets after bench_end_setup. */
const volatile sig_atomic_t *bench_catch_signals(void);
void bench_end_setup(void);

#endif
