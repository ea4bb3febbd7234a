/* SPDX-License-Identifier: Apache-2.0 */
/* mix_model: does one order of a round's operations explain every answer? Pure, and written from
 * the manual of libkv.
 *
 * The model knows each key's value, expiry date, lease, version and lock. An order must respect:
 * MX1 real time, and the order in which a client has submitted its operations on a key;
 * MX2 the timestamps of the writes of each key;
 * MX3 locks: while one is held, only operations with its token use its keys, except listings.
 *
 * MX4 An operation that knows its timestamp sees a key exactly until the key's date. Any other may
 *     or may not see a key whose date is within MIX_SLACK_MS of its own time, or whose lease is
 *     being closed. But no key comes back, and one command sees them end in the order of their
 *     dates. */
#ifndef TESTS_SIM_NODE_MIX_MODEL_H
#define TESTS_SIM_NODE_MIX_MODEL_H

#include "client/lib/kv.h"
#include "tests/sim/search.h"

#define MIX_KEYS           SEARCH_KEYS_MAX
#define MIX_STEPS_MAX      24
#define MIX_OPERATIONS_MAX 64 /* Sets of operations are the bits of one word. */
#define MIX_SLACK_MS       1000

/* The answers of MIX_TTL, beside a remaining time. */
enum { MIX_TTL_NONE = -1, MIX_TTL_LEASE = -2, MIX_TTL_ABSENT = -3 };

/* X(NAME, code in a transaction or 0, whether it may write) */
#define MIX_KIND_MAP(X)                                                                            \
    X(GET, KV_STEP_GET, false)                                                                     \
    X(STAT, KV_STEP_STAT, false)                                                                   \
    X(TTL, 0, false)                                                                               \
    X(LEFT, 0, false) /* kv.ttl_ms, with 0 for nil */                                              \
    X(COUNT, 0, false)                                                                             \
    X(PUT, KV_STEP_PUT, true)                                                                      \
    X(PUT_IF_ABSENT, KV_STEP_PUT_IF_ABSENT, true)                                                  \
    X(CAS, KV_STEP_CAS, true)                                                                      \
    X(DELETE, KV_STEP_DELETE, true)                                                                \
    X(DELETE_RANGE, KV_STEP_DELETE_RANGE, true)                                                    \
    X(INCR, KV_STEP_INCR, true)                                                                    \
    X(APPEND, KV_STEP_APPEND, true)                                                                \
    X(REPLACE, KV_STEP_REPLACE, true)                                                              \
    X(END, KV_STEP_END, true)                                                                      \
    X(LAST, KV_STEP_LAST, true)                                                                    \
    X(LEASE, KV_STEP_LEASE, true)                                                                  \
    X(LOCK, 0, false)                                                                              \
    X(SHARE, 0, false)                                                                             \
    X(UNLOCK, 0, false)                                                                            \
    X(EXISTS, KV_GUARD_EXISTS, false)                                                              \
    X(ABSENT, KV_GUARD_ABSENT, false)                                                              \
    X(EQ, KV_GUARD_EQ, false)                                                                      \
    X(NE, KV_GUARD_NE, false)                                                                      \
    X(LT, KV_GUARD_LT, false)                                                                      \
    X(GT, KV_GUARD_GT, false)                                                                      \
    X(AT_LEAST, KV_GUARD_AT_LEAST, false)                                                          \
    X(AT_MOST, KV_GUARD_AT_MOST, false)                                                            \
    X(VERSION, KV_GUARD_VERSION, false)

enum mix_kind {
#define X(NAME, code, writes) MIX_##NAME,
    MIX_KIND_MAP(X)
#undef X
};

enum mix_part { MIX_THEN, MIX_GUARDS, MIX_ELSE };

/* Values are positive decimal numbers, and 0 is an absent key. A version is a hash, and never 0. */
struct mix_step {
    enum mix_kind kind;
    enum mix_part part;
    uint32_t key, to; /* Only COUNT and DELETE_RANGE use `to`, which is exclusive. */
    int64_t value;    /* written, added or compared; END: the date; LAST: the TTL in ms */
    int64_t expected; /* by a CAS */
    bool has_answer;
    int64_t answer; /* the value, sum or TTL; STAT: the version; a count, also for DELETE */
    int64_t end_ms; /* the date that a STAT has seen */
};

struct mix_operation {
    const char *what;
    uint64_t began, ended;      /* moments of record.h */
    int64_t began_ms, ended_ms; /* Unix time */
    uint64_t after;             /* [MX1] the operations that must come first */
    uint64_t submitted_after;   /* the earlier operations of a client that keeps their order */
    uint32_t step_count;
    struct mix_step steps[MIX_STEPS_MAX];
    int64_t ttl_ms;    /* for the keys that it sets; 0: none */
    bool binds;        /* The keys that it sets get the round's lease. */
    bool passes_locks; /* true for a listing, and under a token */
    bool is_call;
    bool is_void;     /* true unless it was executed */
    kv_status status; /* KV_OK, or that of the step that has failed */
    enum mix_part branch;
    uint64_t timestamp; /* in microseconds; 0: not known */
    int64_t time_ms;    /* the time by which it sees and dates keys; 0: not known */
};

struct mix_state {
    struct mix_key {
        int64_t value, end_ms;
        int64_t version, former_version; /* 0: nobody has seen it */
        uint64_t timestamp;              /* that of the last write which knows its own */
        uint16_t is_leased, was_missed;  /* These are no bools, because padding would be hashed. */
        int32_t holders;                 /* -1: an exclusive lock; otherwise the shared ones */
    } keys[MIX_KEYS];
};

struct mix_round {
    uint32_t count;
    struct mix_operation operations[MIX_OPERATIONS_MAX];
    uint64_t lease_closing; /* the moment at which the lease's closing began; 0: it is open */
};

bool mix_kind_writes(enum mix_kind kind);
const char *mix_kind_name(enum mix_kind kind);

/* Return the keys, as bits, that the operation names, or may write. */
unsigned mix_keys_named(const struct mix_operation *operation);
unsigned mix_keys_written(const struct mix_operation *operation);

/* If an order is found, *state becomes the state after it. */
struct search_result mix_search(const struct mix_round *round, struct mix_state *state);

#endif
