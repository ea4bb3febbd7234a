/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: see the header. */
#include "tests/sim/node/procedures.h"

#include <elf.h>

#include "partition/calls/kv_procedure.h"
#include "partition/engine/engine.h"

static void count(kv_call *call)
{
    const char *row = kv_call_word(call, 0).data;
    const kv_text sum = kv_call_decimal(call, kv_text_number(kv_call_get(call, row)) + 1);
    os_sleep(os_spread(10, 5 * OS_MS)); /* so that calls overlap */
    kv_call_put(call, row, sum);
    kv_call_answer(call, sum);
}

KV_PROCEDURES({PROCEDURES_COUNT, count});

/* The least that passes for a shared object. */
void procedures_install(struct disk *disk)
{
    const Elf64_Ehdr head = {.e_ident = ELFMAG, .e_shnum = 1};
    disk_put(disk, PROCEDURES_DIRECTORY, &(struct disk_file){.is_directory = true});
    disk_put_bytes(disk, PROCEDURES_DIRECTORY "/" PROCEDURES_FILE ".so",
                   kv_slice_of(&head, sizeof head));
}

OS_WRAP(engine_on_settle, void, (struct engine * engine, struct machine_calls settle),
        (engine, settle))
{
    os_count(COUNT_VERIFIED);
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
