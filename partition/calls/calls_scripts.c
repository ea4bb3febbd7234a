/* SPDX-License-Identifier: Apache-2.0 */
/* calls_scripts: see the header. */
#include "partition/calls/calls_scripts.h"

#include "partition/calls/calls_internal.h"

#define WHY "this kvd was built without Lua 5.4"

void calls_scripts_run(struct calls_task *task, kv_slice name)
{
    (void)name;
    calls_inside_leave(task, WIRE_VERDICT_DECLINED, kv_text_of(WHY));
}

void calls_scripts_end(struct calls_task *task)
{
    (void)task;
}

void calls_scripts_check(struct calls_programs *programs, struct wire_program program,
                         struct calls_check *ret)
{
    (void)programs;
    (void)program;
    *ret = (struct calls_check){CALLS_CHECK_REFUSED, WHY};
}
