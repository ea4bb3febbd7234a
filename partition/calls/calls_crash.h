/* SPDX-License-Identifier: Apache-2.0 */
/* calls_crash: when a procedure ends the process, one line on standard error says which.
 *
 * This covers invalid memory accesses, stack overflows, arithmetic traps, abort() and exit(). The
 * process then ends as it would have without the handler. A stack overflow needs an alternate
 * signal stack, which the threads of turns_pool.h have. */
#ifndef PARTITION_CALLS_CALLS_CRASH_H
#define PARTITION_CALLS_CALLS_CRASH_H

#include "multicast/base/bytes.h"

/* The code that a thread is running. All fields are borrowed while it runs. */
struct calls_suspect {
    const char *file;      /* NULL: the thread runs no code of a file, or it has no name */
    const char *procedure; /* NULL: the file is being loaded, which runs its constructors */
    kv_slice tag;
};

/* The calling thread's. Whoever enters or leaves a procedure sets it. */
extern thread_local struct calls_suspect calls_suspect;

/* Install the handlers, for the life of the process. Any thread; later calls do nothing. */
void calls_crash_watch(void);

#endif
