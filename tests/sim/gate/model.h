/* SPDX-License-Identifier: Apache-2.0 */
/* model: a few Redis commands on a few keys, in their plainest form, and the check that a history
 * of them is strictly serializable. It shares no code with the gateway.
 *
 * Every element and string is a number, and each is written by one command only. A reply is text:
 * its integers, elements ("e12"), keys, "OK", "nil" and "error", each followed by a space. */
#ifndef KV_SIM_GATE_MODEL_H
#define KV_SIM_GATE_MODEL_H

#include "tests/sim/node/os.h"

#define REDIS_MODEL_ITEMS_MAX    1024
#define REDIS_MODEL_COMMANDS_MAX 3
#define REDIS_MODEL_HISTORY_MAX  1024
#define REDIS_MODEL_FILES        3
#define REDIS_MODEL_WATCHES_MAX  32

/* A file is the result of an export. */
enum redis_model_key {
    MODEL_LIST_A,
    MODEL_LIST_B,
    MODEL_SORTED,
    MODEL_STRING_A,
    MODEL_STRING_B,
    MODEL_FILE,
    MODEL_KEYS = MODEL_FILE + REDIS_MODEL_FILES
};

/* X(NAME, "form") A form has a letter for each argument: k key, o other key, n number, 0 and z the
 * integers 0 and -1, e the elements, s the elements with the score 0 each, L and R the words LEFT
 * and RIGHT. */
#define REDIS_MODEL_VERBS(X)                                                                       \
    X(LPUSH, "ke")                                                                                 \
    X(RPUSH, "ke")                                                                                 \
    X(LPOP, "kn")                                                                                  \
    X(RPOP, "kn")                                                                                  \
    X(LINDEX, "kn")                                                                                \
    X(LSET, "kne")                                                                                 \
    X(LTRIM, "knz")                                                                                \
    X(LRANGE, "k0z")                                                                               \
    X(LMOVE, "koLR")                                                                               \
    X(BLPOP, "kn")                                                                                 \
    X(RENAME, "ko")                                                                                \
    X(ZADD, "ks")                                                                                  \
    X(ZREM, "ke")                                                                                  \
    X(ZPOPMIN, "kn")                                                                               \
    X(ZRANGE, "k0z")                                                                               \
    X(GET, "k")                                                                                    \
    X(SET, "ke")                                                                                   \
    X(SETNX, "ke")                                                                                 \
    X(GETDEL, "k")                                                                                 \
    X(DEL, "k")                                                                                    \
    X(PEXPIRE, "kn")                                                                               \
    X(WATCH, "k")                                                                                  \
    /* These are not sent to a gateway. */                                                         \
    X(EXPIRY, "k")                                                                                 \
    X(COPY, "ko")

enum redis_model_verb {
#define X(NAME, form) VERB_##NAME,
    REDIS_MODEL_VERBS(X)
#undef X
};

/* EXPIRY deletes its key if that still has the expiry time of the PEXPIRE with the same `first`.
 * COPY is an export or an import: it overwrites `other` if `key` exists. */
struct redis_model_command {
    enum redis_model_verb verb;
    enum redis_model_key key, other;
    uint32_t number;
    uint16_t first, count; /* the command's elements */
};

/* An operation's commands take effect atomically. */
struct redis_model_operation {
    struct redis_model_command commands[REDIS_MODEL_COMMANDS_MAX];
    uint32_t count;
    bool is_script; /* a script ends at the first reply that is nil */
    /* One bit, or none. It joins a WATCH to its EXEC, which runs only if the key has not changed
     * since, or was absent and is absent again. */
    uint32_t watch;
};

const char *redis_model_verb_name(enum redis_model_verb verb);
const char *redis_model_verb_form(enum redis_model_verb verb);
const char *redis_model_key_name(enum redis_model_key key);

/* Append formatted text. A NUL follows the buffer's last byte. */
void redis_model_print(struct kv_buffer *text, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Note that an operation begins. Unless one of the next two follows, its outcome is unknown: it may
 * take effect at any later time, or never. */
uint32_t redis_model_ask(const struct redis_model_operation *operation);
void redis_model_answer(uint32_t number, const char *reply);
void redis_model_withdraw(uint32_t number);

/* Fail the run unless one order of the operations, which respects real time, gives all replies. */
void redis_model_check(void);

#endif
