/* SPDX-License-Identifier: Apache-2.0 */
/* programs: see the header. */
#include "tests/sim/node/programs.h"

#include "client/lib/kv_programs.h"
#include "partition/command/needs.h"
#include "tests/sim/node/contenders.h"
#include "tests/sim/node/mixes.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/procedures.h"

#define PROGRAM        PROCEDURES_PROGRAM
#define REPLACE_ONE_IN 8

static struct {
    enum { PHASE_ABSENT, PHASE_LOADED, PHASE_REPLACING } phase;
    uint32_t version, confirmed;
    struct kv_buffer reach;
} run;

/* A whole key is fixed, and so clients remember it. */
static void draw_reach(void)
{
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        const char *name = contenders_names[key];
        const kv_slice prefix = kv_slice_of(name, strlen(name) - os_one_in(2));
        (void)wire_needs_add(&run.reach, (struct wire_need){prefix, WIRE_NEED_REACH});
    }
}

kv_slice programs_reach(void)
{
    return kv_buffer_slice(&run.reach);
}

bool programs_find_keys(void)
{
    return run.reach.size > 0;
}

void programs_maybe_load(void)
{
    if (world.mixes ? os_one_in(4) : os_one_in(2)) {
        return;
    }
    if (contenders_names[0][0] == '{' && !world.level_held && !os_one_in(4)) {
        draw_reach();
    }
    if (world.mixes) {
        mix_load_programs();
    } else {
        disk_put_bytes(os.self->machine->disk, PROGRAM ".lua", kv_slice_of_text("0"));
        operator_insist("procedures load " PROGRAM ".lua");
    }
    run.phase = PHASE_LOADED;
}

bool programs_is_loaded(void)
{
    return run.phase != PHASE_ABSENT;
}

kv_bytes programs_draw_name(const char *procedure)
{
    static const char *const names[] = {PROGRAM "." PROCEDURES_COUNT, PROGRAM "." PROCEDURES_SCRIPT,
                                        PROGRAM "." PROCEDURES_LOAN};
    const bool is_lua = run.phase != PHASE_ABSENT && !os_one_in(4);
    for (size_t i = 0; is_lua && i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(names[i] + sizeof PROGRAM, procedure) == 0) {
            return kv_bytes_of(names[i], strlen(names[i]));
        }
    }
    return kv_bytes_of(procedure, strlen(procedure));
}

static void on_unconfirmed(void *is_confirmed, uint32_t node)
{
    (void)node;
    *(bool *)is_confirmed = false;
}

/* A load that has failed may still take effect, and undo a later one. So it is the last. */
void programs_maybe_replace(kv_client *client)
{
    if (run.phase != PHASE_LOADED || !os_one_in(REPLACE_ONE_IN)) {
        return;
    }
    const struct world_text number = world_format("%u", ++run.version);
    const kv_slice source =
        world.mixes ? mix_program_source(PROGRAM, run.version) : kv_slice_of_text(number.of);
    bool is_confirmed = true;
    run.phase = PHASE_REPLACING;
    if (kv_program_load(client, PROGRAM, kv_bytes_of(source.data, source.size), on_unconfirmed,
                        &is_confirmed) == KV_OK) {
        os_count(COUNT_REPLACED_PROGRAMS);
        run.confirmed = is_confirmed ? run.version : run.confirmed;
        run.phase = PHASE_LOADED;
    }
}

uint32_t programs_version(void)
{
    return run.confirmed;
}
