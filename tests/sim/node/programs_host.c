/* SPDX-License-Identifier: Apache-2.0 */
/* programs_host: the nodes' side of programs.h, which stands in for their Lua processes unless a
 * run wants real ones. */
#include "partition/calls/calls_internal.h"
#include "partition/calls/calls_scripts.h"
#include "tests/sim/node/counts.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/os.h"
#include "tests/sim/node/os_children.h"
#include "tests/support/text_number.h"

#define VOID_ONE_IN 8

extern const kv_procedure kv_procedures_1[]; /* procedures.c defines it. */
kv_slice programs_reach(void); /* programs.h has this, but its kv.h clashes with kv_procedure.h. */

static void check_version(struct calls_task *task, kv_slice source)
{
    struct script script;
    const int64_t version = text_number((kv_text){(const char *)source.data, source.size});
    memcpy(&script, task->argument.data, sizeof script);
    if (version < script.version_min) {
        os_fail("programs", "a call runs version %d after the load of version %u", (int)version,
                script.version_min);
    }
}

OS_WRAP(calls_scripts_run, void, (struct calls_task * task, kv_slice name), (task, name))
{
    if (os_children.are_wanted) {
        __real_calls_scripts_run(task, name);
        return;
    }
    const struct wire_program *program =
        wire_programs_find(task->attempt->setting->table, wire_program_of(name));
    const bool is_try = name.data[name.size - 1] == '?';
    const kv_slice function = kv_slice_of(name.data + sizeof PROCEDURES_PROGRAM,
                                          name.size - sizeof PROCEDURES_PROGRAM - is_try);
    if (program == NULL) {
        os_fail("programs", "a batch runs with a table that lacks its program");
    }
    if (kv_slice_equal(function, kv_slice_of_text(PROCEDURES_SCRIPT))) {
        check_version(task, program->source);
    }
    os_count(COUNT_LUA_RUNS);
    task->finding.reach = programs_reach();
    task->finding.knows_reach = true;
    for (const kv_procedure *procedure = kv_procedures_1; procedure->name != NULL; procedure++) {
        if (kv_slice_equal(kv_slice_of_text(procedure->name), function)) {
            procedure->run(&task->call);
        }
    }
    if (is_try) {
        calls_inside_drop_changes(task);
    }
    if (os_one_in(VOID_ONE_IN)) { /* Every caller takes this verdict for "not executed". */
        calls_inside_leave(task, WIRE_VERDICT_LOCKED, (kv_text){0});
    }
}

/* [LP6] A node takes only a newer table of programs. */
OS_WRAP(calls_programs_set, bool,
        (struct calls_programs * programs, const struct wire_programs *table), (programs, table))
{
    static struct {
        int pid;
        uint64_t version;
    } newest[OS_MACHINES];
    const uint32_t machine = os.self->machine->number;
    if (newest[machine].pid == os.self->pid && table->version < newest[machine].version) {
        os_fail("programs", "a node goes back from table %" PRIu64 " to table %" PRIu64,
                newest[machine].version, table->version);
    }
    newest[machine].pid = os.self->pid;
    newest[machine].version = table->version;
    return __real_calls_programs_set(programs, table);
}

OS_WRAP(calls_scripts_check, void,
        (struct calls_programs * programs, struct wire_program program, struct calls_check *ret),
        (programs, program, ret))
{
    if (os_children.are_wanted) {
        __real_calls_scripts_check(programs, program, ret);
        return;
    }
    *ret = (struct calls_check){CALLS_CHECK_GOOD, .text = PROCEDURES_COUNT " " PROCEDURES_SCRIPT};
}
