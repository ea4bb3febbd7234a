/* SPDX-License-Identifier: Apache-2.0 */
/* turn: the TURN with which a transaction that has had conflicts asks a leader for its turn.
 * [docs/internals/protocol/turns.md] Pure.
 *
 * Its key has the turn's id, the time that the last attempt took before its commit, and a byte
 * that lets calls pass. Its value lists the keys and ranges that the transaction uses. Its `number`
 * is that of the attempt, which is 1 before any conflict; with 0, it ends the turn. The `number` of
 * the answer is an enum wire_turn_answer. */
#ifndef PARTITION_COMMAND_TURN_H
#define PARTITION_COMMAND_TURN_H

#include "multicast/wire/reader.h"
#include "partition/command/command.h"

/* A turn lasts at most this long. */
#define WIRE_TURN_US 1000000

/* A list of uses has at most this many items and bytes. A longer one must be coarsened. */
#define WIRE_TURN_USES_MAX  1024
#define WIRE_TURN_BYTES_MAX (32 * 1024)

/* An id is even and not 0. A request names it in `turn`, and a commit adds this bit. */
#define WIRE_TURN_COMMITS UINT64_C(1)

enum wire_turn_answer {
    WIRE_TURN_GRANTED,
    WIRE_TURN_WAITED,    /* The turn is granted, after those of others. */
    WIRE_TURN_ASK_AGAIN, /* The transaction keeps its place if it asks again at once. */
    WIRE_TURN_DENIED
};

struct wire_turn_use {
    bool writes;
    bool is_range; /* Otherwise `range.from` is a key, and `range.to` is empty. */
    struct wire_range range;
};

/* The bounds have at most KV_KEY_BYTES_MAX each. */
void wire_turn_add_use(struct kv_buffer *uses, struct wire_turn_use use);

/* Read the next item, which borrows from the list. False: the list has ended, or the reader has
 * failed. */
bool wire_turn_next_use(struct wire_reader *uses, struct wire_turn_use *ret);

struct wire_turn {
    uint64_t id;
    uint32_t attempt, attempt_us;
    kv_slice uses;
};

/* The command borrows from the uses and `room`. */
#define WIRE_TURN_KEY_BYTES (sizeof(uint64_t) + sizeof(uint32_t) + 1)
void wire_turn_begin(struct wire_command *command, struct wire_turn turn,
                     uint8_t room[WIRE_TURN_KEY_BYTES]);

/* Return the id of a decoded TURN, or 0 if its id or its list is invalid. */
uint64_t wire_turn_id(const struct wire_command *command);
uint32_t wire_turn_attempt_us(const struct wire_command *command); /* The TURN is valid. */

/* Keep a valid TURN from holding the calls of a tag. The command then borrows from `room`. */
void wire_turn_let_calls_pass(struct wire_command *command, uint8_t room[WIRE_TURN_KEY_BYTES]);
bool wire_turn_lets_calls_pass(const struct wire_command *command);

#endif
