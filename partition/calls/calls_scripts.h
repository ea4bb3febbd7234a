/* SPDX-License-Identifier: Apache-2.0 */
/* calls_scripts: the node's side of a Lua call. It serves the requests of a confined process with
 * the functions of kv_procedure.h. [docs/internals/protocol/programs.md]
 *
 * Only calls_scripts_run and calls_scripts_check start a process or talk to one, so a simulator
 * replaces these two.
 *
 * Threads. Those of batches. Both functions block, for a bounded time. */
#ifndef PARTITION_CALLS_CALLS_SCRIPTS_H
#define PARTITION_CALLS_CALLS_SCRIPTS_H

#include "partition/calls/calls_programs.h"

struct calls_attempt;
struct calls_task;

/* Run "program.function" as the task's procedure. This may leave the call, as a C procedure may. */
void calls_scripts_run(struct calls_task *task, kv_slice name);
/* Call this afterwards, however the call has ended. It does nothing if no process was used. */
void calls_scripts_end(struct calls_task *task);
/* [LP21] Drop what a process has run of the calls that follow, if anything. */
void calls_scripts_end_pipeline(struct calls_attempt *attempt);

/* Compile a program, and run its top level. The result's phase is not RUNNING. */
void calls_scripts_check(struct calls_programs *programs, struct wire_program program,
                         struct calls_check *ret);

#endif
