/* SPDX-License-Identifier: Apache-2.0 */
/* txn: transactions as a user writes them, as text or as JSON.
 *
 *     if                                  guards; all of them must hold
 *       at-least account:1 5
 *     then                                steps, if they hold
 *       incr account:1 -5
 *       incr account:2 5
 *     else                                steps, if one does not
 *       get account:1
 *       put refused:1 5 ttl=10m            a step that sets its key may end with ttl= or lease=
 *
 * One guard or step per line. Words are separated by blanks; '...' is taken as it is, in "..." stand \n
 * \r \t \\ \" and \xNN, and pieces without a blank between them are one word, as in a shell. A word
 * that begins with # begins a comment. Without 'if' there are only steps, and 'then' may be left out.
 *
 * The functions are pure; hostile text is refused by size, by form and by number, with the line.
 * Ownership. A struct kvctl_txn owns its steps and what they point to. */
#ifndef KVCTL_TXN_H
#define KVCTL_TXN_H

#include <stdio.h>

#include "client/format/encoding.h"

/* Bytes of a text: the largest command (4 MiB) with every byte as \xNN. */
#define KVCTL_TXN_BYTES_MAX (16 * 1024 * 1024)

/* A digest that leaves the hidden keys out (reserved.h): that of the keys below them, that of those
 * above, and a byte that is 1 if only the receipts are hidden. */
#define KVCTL_DIVIDED_DIGEST_BYTES (2 * KV_DIGEST_BYTES + 1)

/* What follows the key. */
enum kvctl_operands {
    KVCTL_OPERANDS_NONE,
    KVCTL_OPERANDS_VALUE,
    KVCTL_OPERANDS_TWO_VALUES,
    KVCTL_OPERANDS_NUMBER,
    KVCTL_OPERANDS_NUMBER_OR_ONE, /* 1 if it is left out */
    KVCTL_OPERANDS_TTL,           /* seconds, or a duration with its unit */
    KVCTL_OPERANDS_VERSION,       /* in hex, whatever the encoding */
    KVCTL_OPERANDS_TO,            /* the key is FROM, and may be empty */
    KVCTL_OPERANDS_TO_AND_DIGEST, /* the same, and a digest in hex */
};

/* X(CODE, "word", operands, "operands as in a synopsis", "text") */
#define KVCTL_GUARD_MAP(X)                                                                         \
    X(GUARD_EXISTS, "exists", NONE, "", "the key exists")                                          \
    X(GUARD_ABSENT, "absent", NONE, "", "the key does not exist")                                  \
    X(GUARD_EQ, "eq", VALUE, " VALUE", "its value is VALUE")                                       \
    X(GUARD_NE, "ne", VALUE, " VALUE", "its value is not VALUE, or the key does not exist")        \
    X(GUARD_LT, "lt", VALUE, " VALUE", "its value sorts before VALUE, bytewise")                   \
    X(GUARD_GT, "gt", VALUE, " VALUE", "its value sorts after VALUE, bytewise")                    \
    X(GUARD_AT_LEAST, "at-least", NUMBER, " N", "it is a number >= N; absent counts as 0")         \
    X(GUARD_AT_MOST, "at-most", NUMBER, " N", "it is a number <= N; absent counts as 0")           \
    X(GUARD_VERSION, "version", VERSION, " VERSION", "its version is this; '' if it is absent")    \
    X(GUARD_RANGE, "range", TO_AND_DIGEST, " TO DIGEST",                                           \
      "the keys from KEY to before TO still have this digest; '' is no bound")

#define KVCTL_STEP_MAP(X)                                                                          \
    X(STEP_GET, "get", NONE, "", "print its value")                                                \
    X(STEP_STAT, "version", NONE, "", "print its version")                                         \
    X(STEP_PUT, "put", VALUE, " VALUE", "set it")                                                  \
    X(STEP_PUT_IF_ABSENT, "put-if-absent", VALUE, " VALUE",                                        \
      "set it; the transaction fails if it exists")                                                \
    X(STEP_DELETE, "delete", NONE, "", "delete it, if it exists")                                  \
    X(STEP_CAS, "cas", TWO_VALUES, " EXPECT VALUE",                                                \
      "set it; the transaction fails unless it is EXPECT")                                         \
    X(STEP_INCR, "incr", NUMBER_OR_ONE, " [BY]", "add BY (default 1), print the sum")              \
    X(STEP_APPEND, "append", VALUE, " VALUE", "append to it")                                      \
    X(STEP_LAST, "expire", TTL, " TTL",                                                            \
      "let it expire after TTL, such as 30 or 5m; the transaction fails if it is absent")          \
    X(STEP_DELETE_RANGE, "delete-range", TO, " TO",                                                \
      "delete the keys from KEY to before TO, print how many; it must be the first step")

/* Two unset variables give two empty bounds, so deleting all keys has a word of its own. */
#define KVCTL_NO_BOUNDS_TEXT                                                                       \
    "delete-range has two empty bounds; to delete all keys, write delete-all"

#define KVCTL_TOO_MANY_STEPS_FORMAT                                                                \
    "more than %d guards and steps; a step with its own TTL or lease counts twice"

/* Return whether the word is that of the step delete-all, which has no key. */
bool format_is_delete_all(const char *word);

/* Return whether the step is a range delete without bounds. */
bool format_step_lacks_bounds(const kv_step *step);

/* A guard or step by name. */
struct kvctl_step_form {
    kv_step_code code;
    const char *word;
    enum kvctl_operands operands;
    const char *synopsis, *text;
};

/* NULL: there is none of that name. '_' stands for '-', too. */
const struct kvctl_step_form *format_step_find(bool guard, const char *word);
const struct kvctl_step_form *format_step_form_of(kv_step_code code);

/* How many words follow the key. */
uint32_t format_operand_count(enum kvctl_operands operands);

/* Decode a version or a digest of that form into *bytes, which must have room for it. NULL, or a
 * fixed text that says what is wrong. */
const char *format_step_hex(enum kvctl_operands operands, kv_bytes text, struct kv_buffer *bytes,
                            kv_bytes *ret);

enum kvctl_txn_part {
    KVCTL_TXN_GUARDS,
    KVCTL_TXN_THEN,
    KVCTL_TXN_ELSE,
    KVCTL_TXN_PARTS,
};

/* Zero-initialised is empty. */
struct kvctl_txn {
    kv_step *steps[KVCTL_TXN_PARTS];
    uint32_t counts[KVCTL_TXN_PARTS];
    bool *continued[KVCTL_TXN_PARTS]; /* for each step: the next one is its second half */
    bool has_else;                    /* also if it is empty */
    struct kv_buffer bytes;
    char error[240]; /* why it is none */
};

/* Append a guard or step, whose bytes are borrowed. False: there are too many. A range delete may
 * become two steps (reserved.h), whose rows are shown as one. */
bool format_txn_add(struct kvctl_txn *txn, enum kvctl_txn_part part, const kv_step *step);

/* A step's own TTL or lease. Zero is neither. */
struct format_lifetime {
    int64_t ttl_ms;
    kv_token lease;
};

/* Return whether a step of this code may have one. */
bool format_step_takes_lifetime(kv_step_code code);

/* Give the part's last step a lifetime, as a second half that has no row. False as above. */
bool format_txn_add_lifetime(struct kvctl_txn *txn, enum kvctl_txn_part part,
                             struct format_lifetime lifetime);

/* Whether the row after this one belongs to the same step. Any row may be asked for. */
bool format_txn_is_continued(const struct kvctl_txn *txn, enum kvctl_txn_part part, uint32_t row);

/* Read a text, with keys and values in an encoding. False: error says why, with the line. Close it
 * in any case. */
bool format_txn_parse(struct kvctl_txn *txn, enum kvctl_encoding encoding, const char *text,
                      size_t size);

/* Whether a branch has a step that is no read. */
bool format_txn_writes(const struct kvctl_txn *txn);

/* The step that has failed the transaction, with its branch and its index as the user wrote it.
 * NULL: the number of its result from kv_submit_read names none. */
const kv_step *format_failed_step(const struct kvctl_txn *txn, int64_t number,
                                  enum kvctl_txn_part *ret_part, uint32_t *ret_index);

/* Make it what an operation asks for; op borrows the steps. */
void format_txn_fill(const struct kvctl_txn *txn, kv_op *op);
void format_txn_close(struct kvctl_txn *txn);

#endif
