/* SPDX-License-Identifier: Apache-2.0 */
/* Races of the engine that the simulators reach too rarely. tests/sim/past plants their bugs. */
#include "partition/kv/kv_internal.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

CASE(a_read_that_is_parked_across_an_image_has_its_timestamp)
{
    struct together *together = *state;
    struct together_member *behind = together_leader(together, 1);
    struct together_member *ahead = together_follower(together, 1);
    const kv_slice key = together_key(1, 0);
    order_put_two(together, command_id(1, 0), key, 1, together_key(2, 0), 2, "old");
    apply_all(together, behind);
    const uint32_t read = read_one(together, key, 1);
    assert_int_equal(read_verdict(together, read), 0);

    order_put(together, command_id(2, 0), key, 1, "new");
    const kv_timestamp written = last(together);
    apply_all(together, ahead);
    struct kv_buffer image = {0};
    engine_save(ahead->engine, &image);
    assert_int_equal(engine_load(behind->engine, kv_buffer_slice(&image)), STATUS_OK);
    kv_buffer_close(&image);
    behind->applied = ahead->applied;
    behind->delivered = ahead->delivered;

    together_settle(together);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_OK);
    assert_true(kv_slice_equal(together->answer.rows[0].value, kv_slice_of_text("new")));
    assert_true(kv_timestamp_compare(together->reads[read].timestamp, written) >= 0);
}

/* Returns the EXPIRE that the machine wants if the cluster map gives the key this home. */
static struct machine_dispatch expire_with_home(struct kv_machine *machine, kv_slice key,
                                                uint8_t home)
{
    const struct machine_moment late = {.time_us = UINT64_C(1) << 60};
    struct machine_dispatch expire;
    machine->drive.homes = machine->homes;
    machine->drive.homes.of[wire_bucket_of(key)] = home;
    machine->drive.moves = 1;
    assert_true(kv_expires_next(machine, &late, 0, &expire));
    assert_true(kv_group_set_has(expire.destinations, group_of(home)));
    kv_expires_clear(&machine->expires);
    machine->drive.moves = 0;
    return expire;
}

/* [X1] A hand-over between two other partitions can end while the owner's cursor stands still. */
CASE(an_expire_with_other_destinations_has_another_id)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    struct wire_command *put = command_begin(together, WIRE_OP_PUT);
    put->ttl_ms = COMMAND_TTL_MS;
    put->keys[put->key_count++] = key;
    command_add_value(put, "brief");
    (void)together_order(together, command_id(1, 0), kv_group_set_of(group_of(1)));
    order_move(together, command_id(2, 0), key, 1, 3);
    run_for(together, 0);

    struct kv_machine *owner = together_leader(together, 3)->machine.state;
    const struct machine_dispatch before = expire_with_home(owner, key, 1);
    const struct machine_dispatch after = expire_with_home(owner, key, 2);
    assert_false(kv_message_id_equal(before.id, after.id));
}

CASES_MAIN(command_setup, command_teardown)
