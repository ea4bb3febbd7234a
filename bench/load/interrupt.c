/* SPDX-License-Identifier: Apache-2.0 */
/* interrupt: see the header. */
#include "bench/load/interrupt.h"

#include <stdatomic.h>
#include <unistd.h>

#include "bench/load/run.h"

static volatile sig_atomic_t interrupted;
static atomic_bool is_set_up;

static void on_signal(int number)
{
    (void)number;
    if (!is_set_up) {
        _exit(BENCH_END_INTERRUPTED);
    }
    interrupted = 1;
}

const volatile sig_atomic_t *bench_catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    return &interrupted;
}

void bench_end_setup(void)
{
    is_set_up = true;
}
