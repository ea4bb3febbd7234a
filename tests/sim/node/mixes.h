/* SPDX-License-Identifier: Apache-2.0 */
/* mixes: the profile of that name, which makes features meet on one key within a millisecond.
 *
 * A seed draws a few features, a few options, and up to four of the keys of transactions.h. It
 * then plays short rounds: all clients begin at once, and each pipelines a few operations. In some
 * rounds one fault strikes while those are open. Timeouts outlast every fault, so no operation may
 * end in doubt.
 *
 * The check `mix` requires that mix_model.h explains all answers of a round, and a last read of
 * every key. The check `client` requires an answer that the operation may get. */
#ifndef TESTS_SIM_NODE_MIXES_H
#define TESTS_SIM_NODE_MIXES_H

#include "multicast/base/bytes.h"
#include "tests/sim/node/mix_model.h"

/* A seed may add these to its operations. */
enum mix_option {
    MIX_WITH_NEAR_DATES, /* TTLs that end within the round */
    MIX_WITH_FAR_DATES,
    MIX_WITH_LEASES,
    MIX_WITH_POLICIES,
    MIX_WITH_NO_WAIT,
    MIX_WITH_BALLAST,   /* Commands on several keys also have many keys that the model ignores. */
    MIX_WITH_NO_ORDER,  /* Some clients do not keep the order of their operations. */
    MIX_WITH_WAITS,     /* Most clients wait for each answer, and use more features. */
    MIX_WITH_HELD_LOCK, /* The operator locks a key for a round, and nobody may wait. */
    MIX_OPTIONS
};

extern struct mix {
    unsigned options; /* as bits */
    uint32_t hot_count, hot[MIX_KEYS];
    uint64_t write_us;     /* about what a write takes */
    bool has_locks;        /* Clients take locks. */
    struct mix_step held;  /* with MIX_WITH_HELD_LOCK: the operator's LOCK or SHARE */
    bool may_lose_changes; /* A node has restarted, or the limits are low. */
    kv_token lease;        /* zero: there is none */
    uint32_t appends;      /* in this round */
    struct mix_round round;
    struct mix_state known;                       /* as the round began */
    uint8_t versions[MIX_KEYS][KV_VERSION_BYTES]; /* those in `known` */
} mix;

/* One client in one round. */
struct mix_client {
    kv_client *client;
    bool keeps_order;
    uint64_t submitted; /* the operations that its later ones must follow, as bits */
    kv_token token;     /* the lock that it holds; its operations then name only `locked` */
    uint32_t locked_count, locked[2];
    bool shares;
    unsigned forbidden; /* the keys that its user may not read, as bits; it then only lists */
};

static inline bool mix_has(enum mix_option option)
{
    return (mix.options >> option & 1) != 0;
}

/* Call the first before the settings of transactions.h are drawn, and the second after all. */
void mixes_draw_options(void);
void mixes_draw_world(void);

/* The operator's part, in a cluster that has been started. */
void mixes_run(void);

/* With --trace, print the round's operations and their answers. */
void mix_trace_round(void);

/* ---- mix_commands.c: what the features share ---- */

#define MIX_ANY_OF(table) ((table)[os_between(0, sizeof(table) / sizeof(table)[0] - 1)])

/* The most operations that one feature adds to a round. */
#define MIX_FEATURE_OPERATIONS_MAX 8

kv_bytes mix_name(uint32_t key); /* MIX_KEYS: the bound after the last key */
uint32_t mix_key_of(kv_bytes name);
int64_t mix_number(kv_bytes value);
int64_t mix_now_ms(void);

/* Return mostly a hot key, a span that mostly has one, a value that is new in this round, and a TTL
 * that the options allow or 0. */
uint32_t mix_draw_key(const struct mix_client *user);
struct mix_step mix_draw_span(enum mix_kind kind);
int64_t mix_draw_value(void);
int64_t mix_draw_ttl(void);

/* Add an operation to the round; it is void until it ends. And add a step to it. */
struct mix_operation *mix_begin(const char *what);
struct mix_step *mix_add(struct mix_operation *operation, struct mix_step step);

/* Record that a row, which may be absent, was seen with its value; or with its version and date. */
void mix_see_value(struct mix_operation *operation, uint32_t key, int64_t value);
void mix_see_stat(struct mix_step *step, const kv_result *result, uint32_t row);

/* Record that the operation keeps its order with the client's others. [MX1] */
void mix_keep_order(struct mix_client *user, struct mix_operation *operation);
/* Do that again for an operation whose answer has shown further keys. */
void mix_order_found_keys(struct mix_operation *operation);

/* End it with a status of the model, or one that says that it was not executed. `result` may be
 * NULL. Any other status fails the run. */
void mix_end(struct mix_operation *operation, kv_status status, const kv_result *result);

/* Submit the operation's steps as a command of this code. The round waits for its answer. */
void mix_submit(struct mix_client *user, struct mix_operation *operation, kv_op_code code);

void mix_await_answers(struct mix_client *user);

/* ---- mix_features.c ---- */

/* Draw the seed's features; and use one of them. */
void mix_draw_features(void);
void mix_use_feature(struct mix_client *user);

/* ---- mix_listings.c: these are features ---- */

void mix_scan(struct mix_client *user);
void mix_read_cursor(struct mix_client *user);
void mix_read_snapshot(struct mix_client *user);
void mix_transact(struct mix_client *user);

/* ---- mix_calls.c: these are features ---- */

void mix_call(struct mix_client *user);
void mix_call_to_read(struct mix_client *user);
void mix_call_to_borrow(struct mix_client *user);
void mix_call_to_wait(struct mix_client *user);

/* This is no feature. While nobody else writes, give a waiting call up. It must then never run. */
void mix_abandon_call(struct mix_client *user);

/* ---- mix_programs.c ---- */

/* Return the source of a program. It is valid until the next call. */
kv_slice mix_program_source(const char *name, uint32_t version);
void mix_load_programs(void);

/* These are features. */
void mix_change_programs(struct mix_client *user);
void mix_use_shelves(struct mix_client *user);

/* ---- mix_watch.c: these are for the operator ---- */

void mix_watch_begin(kv_client *client);

/* Between two rounds: close the watch, and by chance open another. */
void mix_watch_draw(bool may_watch);

/* Take one change, or wait that long for it. Return whether a watch is still open. */
bool mix_watch_for(uint64_t us);

/* Call this when the model has explained a round. */
void mix_watch_check(void);

/* ---- mix_sizes.c ---- */

void mix_use_large_values(kv_client *client);

#endif
