/* SPDX-License-Identifier: Apache-2.0 */
/* rows: how a client drives each operation, step and guard. The rows come from the command tables,
 * and know no budget. Operands have one byte unless the width says otherwise, because the smallest
 * request with the largest effect is the one that breaks a bound. */
#ifndef KV_SIM_BOUNDS_ROWS_H
#define KV_SIM_BOUNDS_ROWS_H

#include "client/lib/kv.h"

/* Locks, leases and keys that a row gives a TTL last so long. */
#define ROWS_TTL_MS 3000

enum driver {
    DRIVER_KEYS,     /* an operation on keys */
    DRIVER_RANGE,    /* an operation, step or guard on a range */
    DRIVER_BARE,     /* an operation without keys */
    DRIVER_STEP,     /* a transaction with one kind of step or guard */
    DRIVER_CALL,     /* a call of a procedure */
    DRIVER_TOOL,     /* one command of kvctl */
    DRIVER_INDIRECT, /* none of its own: other cases cause the operation */
    DRIVER_NONE      /* none at all */
};

struct row {
    const char *name;
    enum driver driver;
    kv_op_code code;
    kv_step_code step;
    uint32_t keys_max;
    uint32_t ttl_ms, partition; /* as in kv_op */
    bool writes, has_value;
    bool adds_partition;
    bool has_distinct_keys; /* a command may name each key only once */
    bool carries_values;    /* moving the stored values is its purpose, so they count as answered */
    const char *command;    /* DRIVER_TOOL: the arguments of kvctl; --at gets the oldest moment */
    const char *setup[2];   /* commands of kvctl that run before the case */
    const char *reason;     /* DRIVER_INDIRECT and DRIVER_NONE: why it has no driver */
};

/* The last row has no name. */
extern const struct row ROWS[];

/* X(NAME, name) */
#define WIDTH_MAP(X)                                                                               \
    X(ONE, one)     /* one key */                                                                  \
    X(HEAVY, heavy) /* one key, with an operand as large as the stored values */                   \
    X(WIDE, wide)   /* the most keys */                                                            \
    X(SAME, same)   /* one key the most times */

enum width {
#define X(NAME, name) WIDTH_##NAME,
    WIDTH_MAP(X)
#undef X
        WIDTHS
};

bool row_has_width(const struct row *row, enum width width);

/* The keys that commands name, in ascending order, and the value that the store has for each. */
struct row_keys {
    const kv_bytes *names;
    uint32_t count;
    kv_bytes value;
};

/* Return how many different keys one command names. */
uint32_t row_span(const struct row *row, enum width width, const struct row_keys *keys);

/* Return the command with this number, which is valid until the next call. Consecutive commands
 * name consecutive keys. With `raises_counter`, a transaction also increments one more key. */
kv_op row_command(const struct row *row, enum width width, const struct row_keys *keys,
                  uint32_t number, bool raises_counter);

/* Give each key or step of a command from row_command this operand. */
void row_enlarge_operands(kv_op *op, kv_bytes operand);

#endif
