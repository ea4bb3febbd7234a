/* SPDX-License-Identifier: Apache-2.0 */
/* The first LEVEL gives a new cluster its settings, and no other LEVEL does. */
#include "multicast/wire/founding.h"
#include "oracle/core/oracle_internal.h"
#include "partition/kv/kv_internal.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define RANDOM UINT64_C(0x0123456789abcdef)

static void deliver_level(struct together *together, uint16_t number, kv_epoch id)
{
    struct kv_buffer body = {0};
    wire_level_encode((struct wire_level){number, id}, &body);
    together_order_body(together, wire_level_id((kv_clock){together->clock}),
                        kv_group_set_up_to(TOGETHER_PARTITIONS), 0, kv_buffer_slice(&body));
    kv_buffer_close(&body);
    together_settle(together);
}

static void assert_settings(struct together *together, bool has)
{
    for (uint32_t m = 0; m < TOGETHER_MEMBERS; m++) {
        const struct oracle_machine *oracle = together->members[0][m].machine.state;
        assert_int_equal(oracle->directory.homes.tags, has);
        assert_int_equal(oracle->directory.wanted.splits, has ? WIRE_SPLITS_ON : WIRE_SPLITS_UNSET);
        assert_int_equal(oracle->directory.wanted.rebalance,
                         has ? WIRE_REBALANCE_BUCKETS : WIRE_REBALANCE_OFF);
        assert_int_equal(oracle->directory.moves, has);
        assert_int_equal(oracle->directory.wanted.version, 0);
        for (uint32_t g = 1; g <= TOGETHER_PARTITIONS; g++) {
            assert_int_equal(kv_machine_has_tags(&together->members[g][m].machine), has);
        }
    }
}

CASE(all_groups_take_the_settings_once_and_save_them)
{
    struct together *together = *state;
    deliver_level(together, WIRE_LEVEL_FOUNDING, wire_founding_id_with_settings(RANDOM));
    assert_settings(together, true);
    deliver_level(together, WIRE_LEVEL_FOUNDING, wire_founding_id_with_settings(~RANDOM));
    for (unsigned group = 0; group < TOGETHER_GROUPS; group++) {
        together_restart(together, together_follower(together, group));
    }
    assert_settings(together, true);
}

CASE(an_id_without_the_second_mark_gives_no_settings)
{
    deliver_level(*state, WIRE_LEVEL_FOUNDING, wire_founding_id(RANDOM));
    assert_settings(*state, false);
}

/* An id of an earlier release may have that mark by chance. */
CASE(an_older_log_keeps_its_meaning_whatever_its_id)
{
    deliver_level(*state, WIRE_LEVEL_BASE, wire_founding_id_with_settings(RANDOM));
    deliver_level(*state, WIRE_LEVEL_FOUNDING, wire_founding_id_with_settings(RANDOM));
    assert_settings(*state, false);
}

CASE(both_marks_give_the_same_offset)
{
    assert_int_equal(wire_founding_offset(wire_founding_id_with_settings(RANDOM)),
                     RANDOM >> WIRE_FOUNDING_MARK_BITS);
    assert_int_equal(wire_founding_offset(wire_founding_id(RANDOM)),
                     RANDOM >> WIRE_FOUNDING_MARK_BITS);
}

CASES_MAIN(command_setup, command_teardown)
