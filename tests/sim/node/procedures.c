/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: see the header. */
#include "tests/sim/node/procedures.h"

#include <elf.h>

#include "partition/calls/kv_procedure.h"
#include "partition/engine/engine_batch.h"

struct calls_attempt;

/* Calls take this many times longer on each machine; 0 counts as 1. */
static uint64_t slowness[OS_MACHINES];

/* A call that only looks at its row at first does not warn the calls that run ahead of it. */
static void count(kv_call *call)
{
    const char *row = kv_call_word(call, 0).data;
    const kv_text old =
        kv_call_random(call) % 4 == 0 ? kv_call_look(call, row) : kv_call_get(call, row);
    const kv_text sum = kv_call_decimal(call, kv_text_number(old) + 1);
    const uint64_t times = slowness[os.self->machine->number];
    os_sleep(os_spread(10, 5 * OS_MS) * (times == 0 ? 1 : times)); /* so that calls overlap */
    kv_call_put(call, row, sum);
    kv_call_answer(call, sum);
}

static void count_briefly(kv_call *call)
{
    const char *row = kv_call_word(call, 0).data;
    const kv_text sum = kv_call_decimal(call, kv_text_number(kv_call_get(call, row)) + 1);
    os_sleep(os_spread(10, OS_MS / 2));
    kv_call_put(call, row, sum);
    kv_call_answer(call, sum);
}

KV_PROCEDURES({PROCEDURES_COUNT, count}, {PROCEDURES_BRIEF, count_briefly});

/* The least that passes for a shared object. */
void procedures_install(struct disk *disk)
{
    const Elf64_Ehdr head = {.e_ident = ELFMAG, .e_shnum = 1};
    disk_put(disk, PROCEDURES_DIRECTORY, &(struct disk_file){.is_directory = true});
    disk_put_bytes(disk, PROCEDURES_DIRECTORY "/" PROCEDURES_FILE ".so",
                   kv_slice_of(&head, sizeof head));
}

void procedures_draw_speed(const struct os_machine *machine)
{
    static uint64_t common;
    if (common == 0) {
        common = os_one_in(2) ? 10 : 1;
    }
    slowness[machine->number] = common * (os_one_in(3) ? 4 : 1);
}

OS_WRAP(calls_ahead_run, void, (struct calls_attempt * attempt), (attempt))
{
    os_count(COUNT_RAN_AHEAD);
    __real_calls_ahead_run(attempt);
}

OS_WRAP(engine_on_settle, void, (struct engine * engine, struct machine_calls settle),
        (engine, settle))
{
    const struct engine_batch *batch = engine_tag_batch(engine, settle.tag, settle.batch);
    if (batch != NULL) {
        os_count(batch->verifies ? COUNT_VERIFIED : COUNT_TAKEN_OUTCOMES);
    }
    __real_engine_on_settle(engine, settle);
}

OS_WRAP(dlopen, void *, (const char *path, int flags), (path, flags))
{
    (void)flags;
    return disk_find(os.self->machine->disk, path);
}

OS_WRAP(dlsym, const void *, (void *library, const char *name), (library, name))
{
    (void)library, (void)name;
    return kv_procedures_1;
}
