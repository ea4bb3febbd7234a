/* SPDX-License-Identifier: Apache-2.0 */
/* room: where the arrays of a command or an answer are.
 *
 * A struct that is declared or embedded has them in its member `fixed`, for the largest case: over
 * a megabyte, but no allocation while it is used. Zero its `room`; beginning or decoding then sets
 * the pointers. A program may have hundreds of clients, so theirs come from wire_command_new and
 * wire_answer_new. Those end before `fixed`, and have arrays on the heap that only grow.
 *
 * Ownership. Neither kind may be copied by assignment.
 * Threads.   One at a time for each struct.
 * Errors.    Those of kv_alloc. After its rescue, the struct can still be destroyed. */
#ifndef KV_COMMAND_ROOM_H
#define KV_COMMAND_ROOM_H

#include <stdint.h>

struct wire_command;
struct wire_answer;

struct wire_room {
    uint32_t count; /* elements of each array on the heap; 0: they are in `fixed` */
};

/* Elements that every array has: enough for each operation with a fixed number of them. */
#define WIRE_ROOM_MIN 16

/* *ret is set first, so that its owner can destroy it if a later allocation fails. */
void wire_command_new(struct wire_command **ret);
void wire_answer_new(struct wire_answer **ret);
void wire_command_destroy(struct wire_command **command);
void wire_answer_destroy(struct wire_answer **answer);

/* Make room for `count` elements, at most KV_COMMAND_KEYS_MAX, in each array. The arrays keep their
 * contents, but may move. Decoding does this by itself. */
void wire_command_reserve(struct wire_command *command, uint32_t count);
void wire_answer_reserve(struct wire_answer *answer, uint32_t count);

#endif
