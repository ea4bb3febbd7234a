/* SPDX-License-Identifier: Apache-2.0 */
/* calls_process: starts, keeps and ends the processes that run Lua. kvd executes itself again for
 * each, with a socket as its standard input and no other file.
 *
 * LP12 A host has at most calls_processes_max of them, which their users ensure, and they count
 *      towards the node's memory limit. A node without room for one starts none. One that stays
 *      idle is ended. A process also exits when its socket closes, so none outlives its node for
 *      longer than one call.
 *
 * Threads. Any; a process has one user at a time.
 *
 * Tests. tests/unit/calls/test_lua_host.c */
#ifndef PARTITION_CALLS_CALLS_PROCESS_H
#define PARTITION_CALLS_CALLS_PROCESS_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/types.h>

#include "multicast/base/bytes.h"
#include "multicast/file/file.h"

struct calls_process {
    pid_t pid;
    int fd;
    struct kv_buffer in, out; /* one message each (lua/lua_frame.h) */
    uint64_t idle_since_ns;   /* 0: it is new */
    struct calls_process *next;
};

struct calls_processes {
    pthread_mutex_t mutex;
    struct calls_process *idle; /* the most recently used first */
};

/* A call's time by the clock. A pause of the node itself hardly counts. */
struct calls_patience {
    uint64_t spent_ns, seen_ns;   /* Begin with 0 and the present time. */
    const atomic_bool *cancelled; /* may be NULL */
};

enum calls_exchange {
    CALLS_EXCHANGE_OK,
    CALLS_EXCHANGE_GONE,   /* The process had ended before the message was sent. */
    CALLS_EXCHANGE_BROKEN, /* The process has ended, or has sent no valid message. */
    CALLS_EXCHANGE_LATE,
    CALLS_EXCHANGE_CANCELLED
};

/* Return how many processes a node may have, with these threads for batches and this memory limit
 * (0: none); and the memory that they and their calls then need at most. */
uint32_t calls_processes_max(uint32_t threads, uint64_t memory_bytes);
uint64_t calls_processes_bytes(uint32_t count);

void calls_processes_init(struct calls_processes *processes);
/* All processes must have been given back or stopped. */
void calls_processes_close(struct calls_processes *processes);
void calls_processes_tick(struct calls_processes *processes, uint64_t now_ns);

/* Return an idle process or a new one, with an empty message begun in `out`. NULL: none can be
 * started. */
struct calls_process *calls_process_take(struct calls_processes *processes, struct file_error *why);
void calls_process_give_back(struct calls_processes *processes, struct calls_process *process);
/* Kill and free it. */
void calls_process_stop(struct calls_process *process);

/* Send `out`, begin the next message there, and receive the frames of the answer, which are valid
 * until the next exchange. After a failure the process must be stopped. */
enum calls_exchange calls_process_exchange(struct calls_process *process,
                                           struct calls_patience *patience, kv_slice *ret);

#endif
