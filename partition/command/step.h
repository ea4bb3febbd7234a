/* SPDX-License-Identifier: Apache-2.0 */
/* step: the guards and steps of a TXN (command.h). */
#ifndef PARTITION_COMMAND_STEP_H
#define PARTITION_COMMAND_STEP_H

#include "multicast/base/bytes.h"

/* What a step of a TXN has beside its key. */
enum wire_operands {
    WIRE_OPERANDS_NONE,
    WIRE_OPERANDS_VALUE,
    WIRE_OPERANDS_NUMBER,
    WIRE_OPERANDS_TWO_VALUES /* expected, value */
};

/* X(NAME, name, number, OPERANDS, "meaning") What a TXN may ask of a key first. Values are compared as unsigned bytes; an
 * absent key holds only ABSENT and NE, but counts as 0 for AT_LEAST and AT_MOST. */
#define WIRE_GUARD_MAP(X)                                                                          \
    X(EXISTS, exists, 40, NONE, "there is a value")                                                \
    X(ABSENT, absent, 41, NONE, "there is none")                                                   \
    X(EQ, eq, 42, VALUE, "the value is this")                                                      \
    X(NE, ne, 43, VALUE, "the value is not this, or there is none")                                \
    X(LT, lt, 44, VALUE, "the value is less than this")                                            \
    X(GT, gt, 45, VALUE, "the value is greater than this")                                         \
    X(AT_LEAST, at_least, 46, NUMBER, "the value is a decimal number and not less than this")      \
    X(AT_MOST, at_most, 47, NUMBER, "the value is a decimal number and not greater than this")     \
    X(VERSION, version, 48, VALUE, "the version is this; empty: there is no value")

/* X(NAME, name, number, OPERANDS, "meaning") What a TXN may do to a key; the numbers are those of the operations of the same
 * name. A step that ends with another verdict than OK gives that verdict to the whole TXN, and nothing is done. */
#define WIRE_STEP_MAP(X)                                                                           \
    X(GET, get, 1, NONE, "its value, or that there is none")                                       \
    X(PUT, put, 2, VALUE, "set it")                                                                \
    X(PUT_IF_ABSENT, put_if_absent, 3, VALUE, "set it; EXISTS if there is a value")                \
    X(DELETE, delete, 4, NONE, "remove it; its row says whether there was a value")                \
    X(CAS, cas, 5, TWO_VALUES, "set it; MISMATCH or NOT_FOUND unless it is the expected value")    \
    X(INCR, incr, 6, NUMBER, "add; its row is the sum")                                            \
    X(APPEND, append, 7, VALUE, "append")                                                          \
    X(STAT, stat, 8, NONE, "its row is its version and its end, or that there is no value")        \
    X(END, end, 9, NUMBER, "it is gone from this Unix time in ms on, 0: never; or NOT_FOUND")      \
    X(LAST, last, 10, NUMBER, "the same, so many ms behind the timestamp of the command")          \
    X(REPLACE, replace, 11, VALUE, "set it; it lasts as long as before")

enum wire_step_kind {
#define X(NAME, name, number, operands, meaning) WIRE_GUARD_##NAME = (number),
    WIRE_GUARD_MAP(X)
#undef X
#define X(NAME, name, number, operands, meaning) WIRE_STEP_##NAME = (number),
        WIRE_STEP_MAP(X)
#undef X
};

static inline bool wire_step_only_reads(enum wire_step_kind kind)
{
    return kind == WIRE_STEP_GET || kind == WIRE_STEP_STAT || kind >= WIRE_GUARD_EXISTS;
}

/* A version is u64 clock, u16 group; the row of a STAT is that and u64 end. Big endian. */
enum { WIRE_KEY_VERSION_BYTES = 10, WIRE_STAT_BYTES = 18 };

/* A guard or a step; unused operands are zero. */
struct wire_step {
    enum wire_step_kind kind;
    uint32_t key; /* which of the command's */
    kv_slice value;
    kv_slice expected;
    int64_t number;
};

#endif
