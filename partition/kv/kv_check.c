/* SPDX-License-Identifier: Apache-2.0 */
/* kv_check: see the header. kv_bonds.h describes the names in `ends`. */
#include "partition/kv/kv_check.h"

#include <endian.h>

#include "partition/calls/calls_check.h"
#include "partition/command/receipt.h"
#include "partition/kv/kv_internal.h"

/* Return whether a name in `ends` begins with the kind of the bond, and its session or time. */
static bool is_named_after(kv_slice name, const struct kv_bond *bond)
{
    uint64_t number;
    memcpy(&number, name.data + 1, sizeof number);
    return be64toh(number) == (name.data[0] == 'S'   ? bond->session.clock.value
                               : name.data[0] == 'T' ? bond->until_us
                                                     : bond->end_ms);
}

/* A lookup would count as work of the engine's next step, and a cursor does not. */
static bool find_row(struct store *rows, kv_slice key, struct kv_map_row *ret)
{
    struct store_cursor cursor;
    store_seek(rows, key, &cursor);
    return store_next_stat(&cursor, ret) && kv_slice_equal(ret->key, key);
}

/* [K5] EXPIRE names the version that it finds in `ends`, so the row must have that version. */
static void check_end(const struct kv_machine *machine, const struct kv_map_row *end)
{
    const kv_slice key = end->value;
    const struct kv_bond bond = kv_bond_of(&machine->bonds, key);
    struct kv_map_row bound, row;
    const bool is_bound = store_stat(machine->bonds.of_keys, key, &bound);
    const bool exists = find_row(machine->rows, key, &row);
    KV_ASSERT(is_bound && kv_timestamp_compare(bound.version, end->version) == 0);
    KV_ASSERT(kv_bond_is_end(end) && is_named_after(end->key, &bond));
    KV_ASSERT(exists && kv_timestamp_compare(row.version, end->version) == 0);
}

/* A key's bond and version determine its name in `ends`, so equal counts make it one for each. */
static void check_bonds(const struct kv_machine *machine)
{
    struct store_cursor cursor;
    struct kv_map_row end;
    uint64_t ends = 0, receipts = 0;
    store_seek(machine->bonds.ends, kv_slice_of_text("S"), &cursor);
    while (store_next(&cursor, &end) && end.key.data[0] <= 'U') {
        check_end(machine, &end);
        ends++;
        receipts += wire_is_receipt(end.value);
    }
    KV_ASSERT(store_count(machine->bonds.of_keys) == ends);
    KV_ASSERT(kv_bonds_receipts(&machine->bonds) == receipts);
}

void kv_machine_check(const struct machine *machine)
{
    const struct kv_machine *own = machine->state;
    check_bonds(own);
    calls_table_check(&own->calls.table);
}

/* This takes the row from the vote, because another lookup would count as work of the step. */
void kv_check_removal(const struct kv_machine *machine, kv_slice key)
{
    const struct machine_context *context = &machine->context;
    const struct kv_state *state = &machine->pending[0].state;
    if (machine->command.op == WIRE_OP_EXPIRE) {
        /* [K5] The key still has the version that EXPIRE names, and its binding has ended. */
        KV_ASSERT(kv_slice_equal(key, machine->command.keys[0]) && machine->pending[0].known);
        KV_ASSERT(kv_timestamp_compare(state->version, machine->command.token) == 0);
        KV_ASSERT(kv_bond_hides(&state->bond, context->timestamp) ||
                  kv_bond_is_over(&machine->bonds, &state->bond, context->time_us));
    }
}
