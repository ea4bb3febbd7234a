/* SPDX-License-Identifier: Apache-2.0 */
/* room: see the header. */
#include "partition/command/room.h"

#include <stddef.h>

#include "multicast/base/assert.h"
#include "partition/command/command.h"

static uint32_t room_for(uint32_t count)
{
    KV_ASSERT(count <= KV_COMMAND_KEYS_MAX);
    uint32_t room = WIRE_ROOM_MIN;
    while (room < count) {
        room *= 2;
    }
    return room;
}

static void grow_command(struct wire_command *command, uint32_t count)
{
    command->keys = kv_realloc(command->keys, count * sizeof *command->keys);
    command->values = kv_realloc(command->values, count * sizeof *command->values);
    command->steps = kv_realloc(command->steps, count * sizeof *command->steps);
    command->room.count = count;
}

void wire_command_new(struct wire_command **ret)
{
    *ret = kv_alloc_zero(1, offsetof(struct wire_command, fixed));
    grow_command(*ret, WIRE_ROOM_MIN);
}

void wire_command_reserve(struct wire_command *command, uint32_t count)
{
    if (command->room.count == 0) {
        command->keys = command->fixed.keys;
        command->values = command->fixed.values;
        command->steps = command->fixed.steps;
    } else if (count > command->room.count) {
        grow_command(command, room_for(count));
    }
}

void wire_command_destroy(struct wire_command **command)
{
    if (*command != NULL) {
        kv_free((*command)->keys);
        kv_free((*command)->values);
        kv_free((*command)->steps);
        kv_free(*command);
        *command = NULL;
    }
}

static void grow_answer(struct wire_answer *answer, uint32_t count)
{
    answer->rows = kv_realloc(answer->rows, count * sizeof *answer->rows);
    answer->places = kv_realloc(answer->places, count * sizeof *answer->places);
    answer->room.count = count;
}

void wire_answer_new(struct wire_answer **ret)
{
    *ret = kv_alloc_zero(1, offsetof(struct wire_answer, fixed));
    grow_answer(*ret, WIRE_ROOM_MIN);
}

void wire_answer_reserve(struct wire_answer *answer, uint32_t count)
{
    if (answer->room.count == 0) {
        answer->rows = answer->fixed.rows;
        answer->places = answer->fixed.places;
    } else if (count > answer->room.count) {
        grow_answer(answer, room_for(count));
    }
}

void wire_answer_destroy(struct wire_answer **answer)
{
    if (*answer != NULL) {
        kv_free((*answer)->rows);
        kv_free((*answer)->places);
        kv_free(*answer);
        *answer = NULL;
    }
}
