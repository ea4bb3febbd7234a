/* SPDX-License-Identifier: Apache-2.0 */
/* turns_pool: threads of the process for work that may block. Work never waits for one: its callers
 * bound how many there are.
 *
 * Threads.  Any. */
#ifndef MULTICAST_TURNS_TURNS_POOL_H
#define MULTICAST_TURNS_TURNS_POOL_H

#include <stdint.h>

/* Run it on a thread that is idle, or on a new one. If the system gives none, the process ends as
 * it does without memory. */
void turns_pool_run(void (*work)(void *context), void *context);

struct turns_pool_size {
    uint32_t threads; /* An idle thread exits after ten seconds. */
    uint32_t busy;
};
struct turns_pool_size turns_pool_size(void);

#endif
