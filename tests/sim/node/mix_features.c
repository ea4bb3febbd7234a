/* SPDX-License-Identifier: Apache-2.0 */
/* mix_features: the features of mixes.h that are commands on keys, and the table of all. */
#include <string.h>

#include "tests/sim/node/mixes.h"
#include "tests/sim/node/programs.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/world.h"

/* A value has at most five digits as a round begins, and must stay within the 32 bits of a
 * script's answer. */
#define ROUND_APPENDS_MAX 4

#define LOCK_TTL_MS       60000
#define FEATURES_MAX      4

/* Return the key's value as the round began, so that a comparison may hold. */
static int64_t likely_value(uint32_t key)
{
    const int64_t value = mix.known.keys[key].value;
    return value != 0 ? value : mix_draw_value();
}

static struct mix_step draw_step(const struct mix_client *user, enum mix_kind kind)
{
    struct mix_step step = {kind, .key = mix_draw_key(user), .value = mix_draw_value()};
    if (kind == MIX_APPEND && ++mix.appends > ROUND_APPENDS_MAX) {
        step.kind = MIX_INCR;
    }
    if (kind == MIX_INCR || kind == MIX_APPEND) {
        step.value = (int64_t)os_between(1, 9);
    }
    step.expected = kind == MIX_CAS ? likely_value(step.key) : 0;
    return step;
}

static void draw_lifetime(const struct mix_client *user, struct mix_operation *operation)
{
    operation->binds = mix_has(MIX_WITH_LEASES) && user->token.clock == 0 && os_one_in(3);
    operation->ttl_ms = operation->binds ? 0 : mix_draw_ttl();
}

static void submit_step(struct mix_client *user, struct mix_step step)
{
    static const kv_op_code codes[] = {
        [MIX_GET] = KV_OP_GET,       [MIX_TTL] = KV_OP_TTL,
        [MIX_COUNT] = KV_OP_COUNT,   [MIX_PUT] = KV_OP_PUT,
        [MIX_CAS] = KV_OP_CAS,       [MIX_PUT_IF_ABSENT] = KV_OP_PUT_IF_ABSENT,
        [MIX_DELETE] = KV_OP_DELETE, [MIX_DELETE_RANGE] = KV_OP_DELETE_RANGE,
        [MIX_INCR] = KV_OP_INCR,     [MIX_APPEND] = KV_OP_APPEND};
    struct mix_operation *operation = mix_begin(mix_kind_name(step.kind));
    (void)mix_add(operation, step);
    if (mix_kind_writes(step.kind) && step.kind != MIX_DELETE && step.kind != MIX_DELETE_RANGE) {
        draw_lifetime(user, operation);
    }
    mix_submit(user, operation, codes[step.kind]);
}

static void put(struct mix_client *user)
{
    submit_step(user, draw_step(user, MIX_PUT));
}

static void get(struct mix_client *user)
{
    const bool may_wait = user->token.clock == 0 && !mix_has(MIX_WITH_HELD_LOCK);
    submit_step(user, draw_step(user, may_wait && os_one_in(3) ? MIX_TTL : MIX_GET));
}

static void remove_key(struct mix_client *user)
{
    submit_step(user, draw_step(user, os_one_in(2) ? MIX_DELETE : MIX_PUT));
}

static void update(struct mix_client *user)
{
    static const enum mix_kind kinds[] = {MIX_PUT_IF_ABSENT, MIX_CAS, MIX_INCR, MIX_APPEND,
                                          MIX_DELETE};
    submit_step(user, draw_step(user, MIX_ANY_OF(kinds)));
}

/* Those behind the first wait for it, and may then leave as one command. */
static void pipeline_on_key(struct mix_client *user)
{
    static const enum mix_kind kinds[] = {MIX_GET, MIX_PUT, MIX_PUT, MIX_INCR, MIX_APPEND};
    const uint32_t key = mix_draw_key(user);
    for (uint64_t left = os_between(3, 5); left > 0; left--) {
        struct mix_step step = draw_step(user, MIX_ANY_OF(kinds));
        step.key = key;
        submit_step(user, step);
    }
}

/* Those for one partition may leave as a bundle. */
static void pipeline_on_keys(struct mix_client *user)
{
    struct mix_step step = draw_step(user, os_one_in(3) ? MIX_GET : MIX_PUT);
    for (uint64_t left = os_between(3, 4); left > 0; left--) {
        step.key = (step.key + 1) % MIX_KEYS;
        step.value = mix_draw_value();
        submit_step(user, step);
    }
}

static void submit_several(struct mix_client *user, bool writes)
{
    struct mix_operation *operation = mix_begin(writes ? "MPUT" : "MGET");
    for (uint64_t left = os_between(2, 3); left > 0; left--) {
        struct mix_step step = draw_step(user, writes ? MIX_PUT : MIX_GET);
        while (user->token.clock == 0 && (mix_keys_named(operation) >> step.key & 1) != 0) {
            step.key = (uint32_t)os_between(0, MIX_KEYS - 1);
        }
        (void)mix_add(operation, step);
    }
    if (writes && user->token.clock == 0 && os_one_in(3)) {
        operation->what = "TXN that deletes";
        operation->steps[0].kind = MIX_DELETE;
        mix_submit(user, operation, KV_OP_TXN);
        return;
    }
    if (writes) {
        draw_lifetime(user, operation);
    }
    mix_submit(user, operation, writes ? KV_OP_MPUT : KV_OP_MGET);
}

static void mput(struct mix_client *user)
{
    submit_several(user, /* writes */ true);
}

/* Those with the same partitions may leave as a bundle, since they share no key. */
static void pipeline_of_pairs(struct mix_client *user)
{
    const bool is_txn = os_one_in(2);
    uint32_t key = mix_draw_key(user);
    get(user); /* An operation that is alone leaves at once. */
    for (uint32_t pair = 0; pair < MIX_KEYS / 2; pair++) {
        struct mix_operation *operation = mix_begin(is_txn ? "TXN of a pair" : "MPUT of a pair");
        for (uint32_t i = 0; i < 2; i++) {
            struct mix_step step = draw_step(user, is_txn && os_one_in(2) ? MIX_APPEND : MIX_PUT);
            step.key = ++key % MIX_KEYS;
            (void)mix_add(operation, step);
        }
        mix_submit(user, operation, is_txn ? KV_OP_TXN : KV_OP_MPUT);
    }
}

static void mget(struct mix_client *user)
{
    submit_several(user, /* writes */ false);
}

/* ---- Transactions ---- */

static void add_guard(const struct mix_client *user, struct mix_operation *operation)
{
    const enum mix_kind kind = (enum mix_kind)os_between(MIX_EXISTS, MIX_VERSION);
    const uint32_t key = mix_draw_key(user);
    const int64_t value = kind == MIX_VERSION ? mix.known.keys[key].version : likely_value(key);
    (void)mix_add(operation, (struct mix_step){kind, MIX_GUARDS, key, .value = value});
}

static void add_lifetime(const struct mix_client *user, struct mix_operation *operation,
                         struct mix_step step)
{
    const int64_t ttl_ms = mix_draw_ttl();
    if (mix_has(MIX_WITH_LEASES) && user->token.clock == 0 && os_one_in(3)) {
        step.kind = MIX_LEASE;
    } else {
        step.kind = ttl_ms != 0 && os_one_in(2) ? MIX_LAST : MIX_END;
        step.value = step.kind == MIX_END && ttl_ms != 0 ? mix_now_ms() + ttl_ms : ttl_ms;
    }
    (void)mix_add(operation, step);
}

/* Return whether a step keeps its key's lifetime. */
static bool add_branch(const struct mix_client *user, struct mix_operation *operation,
                       enum mix_part part)
{
    static const enum mix_kind kinds[] = {MIX_GET,    MIX_GET,     MIX_PUT, MIX_PUT,
                                          MIX_DELETE, MIX_INCR,    MIX_CAS, MIX_PUT_IF_ABSENT,
                                          MIX_APPEND, MIX_REPLACE, MIX_END, MIX_STAT};
    bool keeps = false;
    unsigned written = 0;
    for (uint64_t left = os_between(1, 3); left > 0; left--) {
        struct mix_step step = draw_step(user, MIX_ANY_OF(kinds));
        step.part = part;
        /* All writes of one command give a key the same version. */
        step.kind = step.kind == MIX_STAT && (written >> step.key & 1) != 0 ? MIX_GET : step.kind;
        if (step.kind != MIX_END) {
            (void)mix_add(operation, step);
        }
        if (step.kind == MIX_END || (step.kind == MIX_PUT && os_one_in(3))) {
            add_lifetime(user, operation, step);
        }
        written |= (unsigned)mix_kind_writes(step.kind) << step.key;
        keeps |= step.kind == MIX_INCR || step.kind == MIX_APPEND || step.kind == MIX_REPLACE;
    }
    return keeps;
}

static void txn(struct mix_client *user)
{
    struct mix_operation *operation = mix_begin("TXN");
    for (uint64_t left = os_between(0, 2); left > 0; left--) {
        add_guard(user, operation);
    }
    bool keeps = operation->step_count > 0 && os_one_in(2) && add_branch(user, operation, MIX_ELSE);
    keeps = add_branch(user, operation, MIX_THEN) || keeps;
    if (!keeps && mix_keys_written(operation) != 0) {
        draw_lifetime(user, operation);
    }
    mix_submit(user, operation, KV_OP_TXN);
}

static void stat_keys(struct mix_client *user)
{
    struct mix_operation *operation = mix_begin("TXN that reads");
    for (uint64_t left = os_between(1, 2); left > 0; left--) {
        const uint32_t key = mix_draw_key(user);
        (void)mix_add(operation, (struct mix_step){MIX_GET, .key = key});
        (void)mix_add(operation, (struct mix_step){MIX_STAT, .key = key});
    }
    mix_submit(user, operation, KV_OP_TXN);
}

/* ---- Ranges, places, locks and leases ---- */

static void count(struct mix_client *user)
{
    submit_step(user, mix_draw_span(MIX_COUNT));
}

static void delete_range(struct mix_client *user)
{
    if (os_one_in(2)) {
        submit_step(user, mix_draw_span(MIX_DELETE_RANGE));
        return;
    }
    struct mix_operation *operation = mix_begin("TXN with a range");
    if (os_one_in(2)) {
        add_guard(user, operation);
    }
    (void)mix_add(operation, mix_draw_span(MIX_DELETE_RANGE));
    const struct mix_step *step = mix_add(operation, draw_step(user, MIX_PUT));
    if (os_one_in(2)) {
        add_lifetime(user, operation, *step);
    }
    mix_submit(user, operation, KV_OP_TXN);
}

static void move(struct mix_client *user)
{
    const kv_op op = {KV_OP_MOVE, mix_name(mix_draw_key(user)),
                      .partition = (uint32_t)os_between(1, world.partitions)};
    (void)kv_submit(user->client, &op, NULL, NULL);
}

static struct mix_operation *begin_on_lock(const struct mix_client *user, enum mix_kind kind)
{
    struct mix_operation *operation = mix_begin(mix_kind_name(kind));
    for (uint32_t i = 0; i < user->locked_count; i++) {
        (void)mix_add(operation, (struct mix_step){kind, .key = user->locked[i]});
    }
    operation->passes_locks = true;
    return operation;
}

static void lock(struct mix_client *user)
{
    static void (*const reads[])(struct mix_client *) = {get, mget, stat_keys};
    static void (*const writes[])(struct mix_client *) = {get, put, update, mput, txn};
    struct mix_client holder = {user->client, .locked = {mix_draw_key(user), mix_draw_key(user)}};
    const kv_bytes keys[] = {mix_name(holder.locked[0]), mix_name(holder.locked[1])};
    const kv_lock_options options = {LOCK_TTL_MS, .shared = os_one_in(3), .no_wait = os_one_in(4)};
    holder.locked_count = holder.locked[0] == holder.locked[1] ? 1 : 2;
    struct mix_operation *operation = begin_on_lock(&holder, options.shared ? MIX_SHARE : MIX_LOCK);
    mix_end(operation, kv_lock(user->client, keys, holder.locked_count, &options, &holder.token),
            NULL);
    if (operation->is_void) {
        return;
    }
    const uint32_t first = mix.round.count;
    (options.shared ? MIX_ANY_OF(reads) : MIX_ANY_OF(writes))(&holder);
    while (mix.round.operations[first].ended == 0) {
        (void)kv_client_run(user->client, -1);
    }
    operation = begin_on_lock(&holder, MIX_UNLOCK);
    mix_end(operation, kv_unlock(user->client, holder.token), NULL);
}

static void close_lease(struct mix_client *user)
{
    if (mix.round.lease_closing == 0) {
        mix.round.lease_closing = record_moment();
        if (kv_session_close(user->client, mix.lease) != KV_OK) {
            os_fail("client", "a lease is not closed: %s", kv_client_error(user->client));
        }
    }
}

/* ---- The table ---- */

/* A feature with several rows is drawn more often. */
static const struct feature {
    const char *name;
    void (*use)(struct mix_client *user);
    enum { ROLE_WRITES, ROLE_READS, ROLE_OTHER } role;
    bool calls;
} features[] = {
    {"put", put, ROLE_WRITES, false},
    {"delete", remove_key, ROLE_WRITES, false},
    {"update", update, ROLE_WRITES, false},
    {"pipeline on a key", pipeline_on_key, ROLE_WRITES, false},
    {"pipeline on keys", pipeline_on_keys, ROLE_WRITES, false},
    {"mput", mput, ROLE_WRITES, false},
    {"mput", mput, ROLE_WRITES, false},
    {"pipeline of pairs", pipeline_of_pairs, ROLE_WRITES, false},
    {"txn", txn, ROLE_WRITES, false},
    {"txn", txn, ROLE_WRITES, false},
    {"range delete", delete_range, ROLE_WRITES, false},
    {"transaction", mix_transact, ROLE_WRITES, false},
    {"call", mix_call, ROLE_WRITES, true},
    {"borrowing call", mix_call_to_borrow, ROLE_WRITES, true},
    {"waiting call", mix_call_to_wait, ROLE_WRITES, true},
    {"get", get, ROLE_READS, false},
    {"mget", mget, ROLE_READS, false},
    {"stat", stat_keys, ROLE_READS, false},
    {"count", count, ROLE_READS, false},
    {"scan", mix_scan, ROLE_READS, false},
    {"scan", mix_scan, ROLE_READS, false},
    {"cursor", mix_read_cursor, ROLE_READS, false},
    {"snapshot", mix_read_snapshot, ROLE_READS, false},
    {"read-only call", mix_call_to_read, ROLE_READS, true},
    {"read-only call", mix_call_to_read, ROLE_READS, true},
    {"read-only call", mix_call_to_read, ROLE_READS, true},
    {"shelves", mix_use_shelves, ROLE_OTHER, true},
    {"shelves", mix_use_shelves, ROLE_OTHER, true},
    {"new program", mix_change_programs, ROLE_OTHER, true},
    {"move", move, ROLE_OTHER, false},
    {"lock", lock, ROLE_OTHER, false},
    {"end of a lease", close_lease, ROLE_OTHER, false},
};

static const struct feature *drawn[FEATURES_MAX];
static uint32_t drawn_count;

/* The first feature writes, and the second reads. In a world with calls, the third is a call.
 * Others mostly move or lock keys. */
static bool fits(const struct feature *feature, uint32_t place)
{
    const bool must_wait_for_locks =
        feature->use == move || feature->use == lock || feature->use == mix_transact;
    if ((feature->calls && !world.with_calls) || (feature->use == move && world.with_tags) ||
        (feature->calls && feature->role == ROLE_OTHER && !programs_is_loaded()) ||
        (must_wait_for_locks && mix_has(MIX_WITH_HELD_LOCK)) ||
        (feature->use == close_lease && !mix_has(MIX_WITH_LEASES))) {
        return false;
    }
    return place == 0   ? feature->role == ROLE_WRITES
           : place == 1 ? feature->role == ROLE_READS
           : place == 2
               ? (world.with_calls ? feature->calls : feature->role == ROLE_OTHER || os_one_in(3))
               : feature->role == ROLE_OTHER || os_one_in(4);
}

void mix_draw_features(void)
{
    const uint64_t wanted = os_between(world.with_calls ? 3 : 2, FEATURES_MAX);
    const bool reads_by_calls = programs_is_loaded() && os_one_in(2);
    mix.has_locks = false;
    for (drawn_count = 0; drawn_count < wanted;) {
        const struct feature *feature = &MIX_ANY_OF(features);
        if (fits(feature, drawn_count) && (feature->calls || drawn_count != 1 || !reads_by_calls)) {
            os_say("uses the feature: %s", feature->name);
            mix.has_locks = mix.has_locks || feature->use == lock;
            drawn[drawn_count++] = feature;
        }
    }
}

void mix_use_feature(struct mix_client *user)
{
    if (user->forbidden != 0) {
        (os_one_in(2) ? mix_scan : mix_read_cursor)(user);
    } else {
        drawn[os_between(0, drawn_count - 1)]->use(user);
    }
}
