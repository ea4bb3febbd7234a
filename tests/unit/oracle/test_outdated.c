/* SPDX-License-Identifier: Apache-2.0 */
/* Commands of clients whose directory is of yesterday, at moments that the simulator hardly ever
 * hits. */
#include "oracle/core/oracle_internal.h"
#include "partition/kv/kv_internal.h"
#include "tests/support/cases.h"
#include "tests/support/fixture.h"

/* [B1] The stub at the new home would stay. */
CASE(a_former_home_removes_no_key_by_itself)
{
    struct fixture *fixture = fixture_new(0);
    fixture_put_text(fixture, "k", "v");
    assert_int_equal(fixture_deliver(fixture, fixture_id(1, 1, 0), 0), WIRE_VERDICT_OK);
    kv_set_home(fixture->machine.state, wire_bucket_of(kv_slice_of_text("k")), (kv_group_id){2});
    fixture_get(fixture, "k");
    fixture->command.op = WIRE_OP_DELETE;
    assert_int_equal(fixture_deliver(fixture, fixture_id(1, 2, 0), 0), WIRE_VERDICT_STALE);
    assert_int_equal(fixture->answer.places[0].group.value, 2);
    assert_string_equal(fixture_value(fixture, "k"), "v");
    fixture_destroy(&fixture);
}

/* [B9] The backup would lack a partition. */
CASE(a_mark_that_misses_a_new_partition_is_stale)
{
    static struct machine_footprint footprint;
    const struct machine machine = oracle_machine_new(2, 0);
    struct fixture *fixture = fixture_new_with(KV_GROUP_ORACLE, machine, 0);
    ((struct oracle_machine *)machine.state)->directory.partitions = 3;
    fixture_plain(fixture, WIRE_OP_MARK);
    for (uint32_t known = 2; known <= 3; known++) {
        const struct machine_context context = {.destinations = kv_group_set_up_to(known),
                                                .id = fixture_id(1, known, 0)};
        assert_true(machine.ops->open(machine.state, &context, fixture_body(fixture), &footprint));
        assert_int_equal(machine.ops->vote(machine.state),
                         known == 3 ? WIRE_VERDICT_OK : WIRE_VERDICT_STALE);
    }
    fixture_destroy(&fixture);
}

CASES_MAIN(NULL, NULL)
