/* SPDX-License-Identifier: Apache-2.0 */
/* One user's Redis commands do not keep another's from the gateway's memory. */
#include "client/gate/redis/batch/room.h"
#include "tests/support/cases.h"

#define BACKLOG 100

CASE(only_the_user_with_the_backlog_has_to_pause)
{
    struct gate_room room;
    struct gate_room_user heavy = {0}, light = {0};
    gate_room_init(&room, GATE_ROOM_BYTES, GATE_ROOM_BYTES, /* patience_us */ 1);
    gate_room_begin_work(&room, &heavy, GATE_ROOM_BYTES);
    gate_room_begin_work(&room, &light, GATE_ROOM_SMALL_BYTES);
    assert_true(gate_room_is_busy(&room, &heavy));
    assert_false(gate_room_is_busy(&room, &light));
}

CASE(users_take_turns_in_the_line_of_large_rounds)
{
    struct gate_room room;
    struct gate_room_user heavy = {0}, light = {0};
    struct gate_reservation reservations[BACKLOG], late = {.user = &light};
    gate_room_init(&room, GATE_ROOM_BYTES, GATE_ROOM_BYTES, /* patience_us */ 1);
    for (uint32_t i = 0; i < BACKLOG; i++) {
        reservations[i] = (struct gate_reservation){.user = &heavy};
        assert_int_equal(gate_room_take(&room, &reservations[i], GATE_ROOM_BYTES, true, 0), i == 0);
    }
    for (uint32_t i = 1; i < BACKLOG; i++) {
        gate_room_leave(&room, &reservations[i - 1]);
        if (i == BACKLOG / 2) {
            assert_false(gate_room_take(&room, &late, GATE_ROOM_BYTES, true, 0));
            assert_ptr_equal(gate_room_admit(&room, 0), &late);
            gate_room_leave(&room, &late);
        }
        assert_ptr_equal(gate_room_admit(&room, 0), &reservations[i]);
    }
}

CASES_MAIN(NULL, NULL)
