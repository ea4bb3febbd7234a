/* SPDX-License-Identifier: Apache-2.0 */
/* calls_programs: what a host knows of Lua programs: their table, the files that wait for a check,
 * whether the node can run programs at all, and the procedures that meet their limits.
 * [docs/internals/protocol/programs.md]
 *
 * LP10 A node that has programs tests whether it can run one. If it cannot, it is unfit (Q11),
 *      reports the reason, and tests again until it can.
 * LP11 A procedure whose call has met a limit, and has cost a process or much time, is an
 *      *offender*, until it has stopped doing so for a while or the table changes. One that keeps
 *      doing so is reported. Batches that call an offender get at most half of the processes, and
 *      after each, other batches go first for as long as it took. An only process is kept for them.
 * LP25 A check says whether the top level has used something that the previous release lacks. Such
 *      a file is refused until the cluster's level rules out that a node of that release leads.
 *
 * Threads. Any. Only calls_programs_work blocks.
 *
 * Tests. tests/unit/calls/test_lua_host.c, tests/unit/calls/test_lua_calls.c */
#ifndef PARTITION_CALLS_CALLS_PROGRAMS_H
#define PARTITION_CALLS_CALLS_PROGRAMS_H

#include "multicast/wire/programs.h"

/* The names of a program's procedures must fit into this, with spaces and a NUL. */
#define CALLS_CHECK_TEXT_BYTES 4096

enum calls_check_phase {
    CALLS_CHECK_RUNNING,
    CALLS_CHECK_GOOD,   /* text: the names of its functions, ascending, separated by spaces */
    CALLS_CHECK_FAULTY, /* text: the error, with file and line */
    CALLS_CHECK_REFUSED /* text: why this node cannot run programs */
};

#define CALLS_CHECK_FEATURE_BYTES 64

struct calls_check {
    enum calls_check_phase phase;
    char text[CALLS_CHECK_TEXT_BYTES];
    /* [LP25] A good program may use a feature that nodes have only from this level on; else 0. */
    uint16_t level;
    char feature[CALLS_CHECK_FEATURE_BYTES];
};

struct calls_programs;
struct calls_processes;

/* No table may be held, and no work be running, when it is destroyed. */
struct calls_programs *calls_programs_new(void);
void calls_programs_destroy(struct calls_programs **programs);

/* Copy the table if its version differs, and return whether it did. One thread only. */
bool calls_programs_set(struct calls_programs *programs, const struct wire_programs *table);

/* [LP3] Return the table, which stays unchanged until it is released. NULL: its version is below
 * `version_min`. */
const struct wire_programs *calls_programs_hold(struct calls_programs *programs,
                                                uint64_t version_min);
void calls_programs_release(struct calls_programs *programs, const struct wire_programs *table);

/* See calls_host_check. The check itself is done by calls_programs_work. */
struct calls_check calls_programs_check(struct calls_programs *programs,
                                        struct wire_program program);

/* The work is one check, or the test of LP10. It needs one process, and one thread does it at a
 * time. */
bool calls_programs_has_work(struct calls_programs *programs);
void calls_programs_work(struct calls_programs *programs);

/* Call this a few times a second, on a thread that may wait for a process to end. */
void calls_programs_tick(struct calls_programs *programs, uint64_t now_ns);

/* [LP10] Return whether there are programs, and the node is known to be unable to run them. */
bool calls_programs_is_unfit(struct calls_programs *programs);
void calls_programs_on_unable(struct calls_programs *programs, const char *why);

/* [LP11] `why` is the call's error. */
void calls_programs_on_limit(struct calls_programs *programs, kv_slice procedure, kv_slice why);
bool calls_programs_is_offender(struct calls_programs *programs, kv_slice procedure);

/* Append the problems of LP10 and LP11. */
void calls_programs_notes(struct calls_programs *programs,
                          void (*note)(struct kv_buffer *notes, const char *format, ...),
                          struct kv_buffer *ret);

struct calls_processes *calls_programs_processes(struct calls_programs *programs);

#endif
