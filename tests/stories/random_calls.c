/* SPDX-License-Identifier: Apache-2.0 */
/* random_calls ENDPOINTS SEED CALLS: makes random valid and invalid calls of kv.h on a few keys,
 * with locks, moves, tokens, leases, snapshots, transactions and watches. Every call must return a
 * status of kv.h, and every accepted submission must be completed once, outside of kv_submit. The
 * seed fixes the choices, but not the timing of the cluster. Prints the statuses that it has
 * seen. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/kv.h"
#include "multicast/base/prng.h"

/* Calls wait for the program's own locks, so they must give up soon. */
#define TIMEOUT_MS  25
#define PATIENCE_MS 30000
#define TTL_MS_MAX  60

#define CLIENTS     2
#define TOKENS      4
#define ITEMS_MAX   4
#define PARTITIONS  3
#define HUGE_BYTES  (1024 * 1024 + 1)

struct user {
    kv_client *client;
    kv_snapshot *snapshot;
    kv_watch *watch;
    kv_tx *tx;
};

/* An operation, and what it points to. */
struct call {
    kv_op op;
    kv_bytes keys[ITEMS_MAX], values[ITEMS_MAX];
    kv_step steps[3][ITEMS_MAX];
};

static struct kv_prng prng;
static const char *endpoints;
static kv_token locks[TOKENS], sessions[TOKENS];
static long in_flight;
static bool submitting;
static long seen[UINT8_MAX + 1];

static uint32_t below(uint32_t bound)
{
    return (uint32_t)kv_prng_below(&prng, bound);
}

static bool one_in(uint32_t count)
{
    return below(count) == 0;
}

static void require(bool holds, const char *what)
{
    if (!holds) {
        fprintf(stderr, "random_calls: %s\n", what);
        exit(1);
    }
}

static kv_status note(kv_status status)
{
    switch (status) {
#define X(name, code, text) case KV_##name:
        KV_STATUS_MAP(X)
#undef X
        require(status != KV_PROTOCOL, "the library has not understood an answer");
        seen[(uint8_t)status]++;
        return status;
    }
    require(false, "a call has returned no status of kv.h");
    return status;
}

/* ---- Arguments ---- */

static kv_bytes text_of(const char *text)
{
    return kv_bytes_of(text, strlen(text));
}

static kv_bytes any_bytes(void)
{
    static const char *const texts[] = {"a", "b", "c", "d", "e", "1", "{t}a", "{t}"};
    static const size_t odd_sizes[] = {0, 0, 0, 10, 24, 511, 512, 1024, 1025, HUGE_BYTES};
    static char filler[HUGE_BYTES];
    if (!one_in(12)) {
        return text_of(texts[below(sizeof texts / sizeof texts[0])]);
    }
    memset(filler, 0xff, 1025);
    const size_t size = odd_sizes[below(sizeof odd_sizes / sizeof odd_sizes[0])];
    return kv_bytes_of(one_in(6) ? NULL : filler, size);
}

static int64_t any_number(void)
{
    static const int64_t odd[] = {-1, INT64_MIN, INT64_MAX, UINT32_MAX, 60001};
    return one_in(8) ? odd[below(sizeof odd / sizeof odd[0])] : below(4);
}

static uint32_t any_partition(void)
{
    return one_in(10) ? (uint32_t)any_number() + below(70) : 1 + below(PARTITIONS);
}

static kv_token any_token(void)
{
    if (one_in(10)) {
        return (kv_token){(uint64_t)any_number(), (uint32_t)any_number()};
    }
    return one_in(5) ? sessions[below(TOKENS)] : locks[one_in(2) ? 0 : below(TOKENS)];
}

static kv_step any_step(bool guard)
{
    kv_step step = {.code = (kv_step_code)(guard ? KV_GUARD_EXISTS + below(10) : 1 + below(12))};
    if (one_in(40)) {
        step.code = (kv_step_code)below(60);
    }
    step.key = any_bytes();
    step.value = any_bytes();
    step.expect = step.code == KV_GUARD_RANGE ? text_of("twenty-four bytes long..") : any_bytes();
    step.number = any_number();
    return step;
}

static void fill_lists(struct call *call)
{
    kv_op *op = &call->op;
    for (uint32_t i = 0; i < ITEMS_MAX; i++) {
        call->keys[i] = any_bytes();
        call->values[i] = any_bytes();
        for (uint32_t list = 0; list < 3; list++) {
            call->steps[list][i] = any_step(list == 0);
        }
    }
    op->keys = one_in(30) ? NULL : call->keys;
    op->values = one_in(30) ? NULL : call->values;
    op->count = below(ITEMS_MAX);
    op->guards = one_in(30) ? NULL : call->steps[0];
    op->steps = one_in(30) ? NULL : call->steps[1];
    op->otherwise = one_in(30) ? NULL : call->steps[2];
    op->guard_count = below(2);
    op->step_count = below(ITEMS_MAX);
    op->otherwise_count = below(2);
}

static kv_op_code any_code(void)
{
    static const kv_op_code frequent[] = {KV_OP_PUT, KV_OP_DELETE, KV_OP_TXN, KV_OP_MOVE,
                                          KV_OP_MGET};
    if (one_in(2)) {
        return frequent[below(sizeof frequent / sizeof frequent[0])];
    }
    return (kv_op_code)below(KV_OP_DELETE_RANGE + 2);
}

static const kv_op *any_op(struct call *call)
{
    kv_op *op = &call->op;
    *op = (kv_op){.code = any_code()};
    fill_lists(call);
    op->key = any_bytes();
    op->value = any_bytes();
    op->expect = any_bytes();
    op->from = any_bytes();
    op->to = any_bytes();
    op->number = any_number();
    op->limit = (uint32_t)any_number();
    const bool grants = op->code == KV_OP_LOCK || op->code == KV_OP_SESSION;
    op->ttl_ms = grants || one_in(8) ? below(TTL_MS_MAX) : 0;
    op->token = one_in(5) ? any_token() : op->token;
    op->session = one_in(10) ? any_token() : op->session;
    op->policy = (kv_policy)(one_in(3) ? below(5) : 0);
    op->partition = op->code == KV_OP_MOVE || one_in(4) ? any_partition() : 0;
    op->deadline_us = one_in(30) ? 1 : 0;
    op->stale_ok = one_in(8);
    op->no_wait = one_in(8);
    op->shared = one_in(3);
    op->least_loaded = one_in(30);
    return op;
}

/* ---- Calls ---- */

static void read_result(const kv_result *result)
{
    for (uint32_t row = 0; row <= kv_result_count(result); row++) {
        (void)kv_result_key(result, row);
        (void)kv_result_version(result, row);
        (void)kv_result_end(result, row);
        (void)kv_result_ttl(result, row);
        (void)kv_result_place(result, row);
    }
}

static void finish(kv_status status, kv_result **result)
{
    (void)note(status);
    read_result(*result);
    kv_result_free(*result);
}

static void submit(struct user *user, const kv_op *op);

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct user *user = context;
    struct call call;
    require(!submitting, "a callback has run inside of kv_submit");
    in_flight--;
    (void)note(status);
    read_result(result);
    if (one_in(4) && status != KV_CLOSED) {
        submit(user, any_op(&call));
    } else if (one_in(4)) {
        (void)note(kv_put(user->client, text_of("a"), text_of("not in a callback")));
    }
}

static void submit(struct user *user, const kv_op *op)
{
    submitting = true;
    const kv_status status = note(kv_submit(user->client, op, on_done, user));
    submitting = false;
    in_flight += status == KV_OK;
}

static void execute(struct user *user, const kv_op *op)
{
    kv_result *result = NULL;
    if (one_in(3)) {
        submit(user, op);
    } else {
        finish(kv_execute(user->client, op, &result), &result);
    }
}

/* Lock keys that may have been moved, and use the token on them. */
static void work_under_lock(struct user *user)
{
    struct call call;
    (void)any_op(&call);
    const kv_bytes keys[] = {call.keys[0], call.keys[1]};
    const uint32_t count = 1 + below(2);
    const kv_lock_options options = {
        .ttl_ms = 1 + below(TTL_MS_MAX), .shared = one_in(6), .no_wait = one_in(2)};
    (void)note(kv_put(user->client, keys[0], text_of("1")));
    (void)note(kv_move(user->client, keys, 1, any_partition(), NULL));
    memmove(locks + 1, locks, sizeof locks - sizeof locks[0]);
    if (note(kv_lock(user->client, keys, count, &options, &locks[0])) != KV_OK) {
        return;
    }
    for (uint32_t left = 1 + below(3); left > 0; left--) {
        (void)any_op(&call);
        for (uint32_t i = 0; i < ITEMS_MAX; i++) {
            call.keys[i] = keys[i % count];
            call.steps[0][i].key = keys[below(count)];
            call.steps[1][i].key = keys[below(count)];
            call.steps[2][i].key = keys[below(count)];
        }
        call.op.key = keys[0];
        call.op.count = below(count + 1);
        call.op.token = locks[0];
        execute(user, &call.op);
    }
    (void)note(kv_unlock(user->client, locks[0]));
}

static void use_lease(struct user *user)
{
    kv_token *session = &sessions[below(TOKENS)];
    const kv_token token = any_token();
    const uint32_t choice = below(4);
    if (choice == 0) {
        (void)note(kv_session_close(user->client, token));
    } else if (choice == 1) {
        const kv_bytes key = any_bytes();
        (void)note(kv_lock_keep(user->client, token, key, (uint32_t)any_number()));
        (void)note(kv_unlock(user->client, token));
    } else {
        (void)note(kv_session_close(user->client, *session));
        (void)note(kv_session_open(user->client, below(TTL_MS_MAX), session));
    }
    (void)kv_lock_is_lost(user->client, token);
    (void)kv_lock_has_ended(user->client, token);
    (void)kv_session_is_lost(user->client, token);
}

/* The name may have a wrong letter, or be cut short or lengthened. */
static void attach_again(struct user *user)
{
    char name[4096];
    const int size = snprintf(name, sizeof name, "%s%s", kv_snapshot_name(user->snapshot),
                              one_in(4) ? "AQABAQEBAQEBAQ" : "");
    if (one_in(2)) {
        const uint32_t at = below((uint32_t)size);
        name[at] = "ABQg"[below(5)];
    }
    kv_snapshot_detach(&user->snapshot);
    (void)note(kv_snapshot_attach(user->client, name, &user->snapshot));
}

static const kv_op *any_read(struct call *call)
{
    static const kv_op_code reads[] = {KV_OP_GET,  KV_OP_MGET,  KV_OP_SCAN,
                                       KV_OP_KEYS, KV_OP_COUNT, KV_OP_SCAN_REVERSE};
    (void)any_op(call);
    if (!one_in(4)) {
        call->op.code = reads[below(sizeof reads / sizeof reads[0])];
    }
    return &call->op;
}

static void use_snapshot(struct user *user)
{
    struct call call;
    kv_result *result = NULL;
    if (user->snapshot == NULL || one_in(8)) {
        const kv_bytes from = one_in(2) ? text_of("") : any_bytes();
        const kv_bytes to = one_in(2) ? text_of("") : any_bytes();
        kv_snapshot_close(&user->snapshot);
        (void)note(kv_snapshot_open(user->client, from, to, below(5), &user->snapshot));
    } else if (one_in(8)) {
        attach_again(user);
    } else if (one_in(8)) {
        kv_watch_close(&user->watch);
        (void)note(kv_snapshot_watch(user->snapshot, any_bytes(), &user->watch));
    } else {
        finish(kv_snapshot_execute(user->snapshot, any_read(&call), &result), &result);
    }
}

static void use_transaction(struct user *user)
{
    struct call call;
    kv_result *result = NULL;
    if (user->tx == NULL || one_in(3)) {
        kv_tx_free(&user->tx);
        (void)note(kv_tx_begin(user->client, &user->tx));
    }
    for (uint32_t left = below(4); left > 0; left--) {
        const kv_op *op = one_in(2) ? any_op(&call) : any_read(&call);
        finish(kv_tx_execute(user->tx, op, &result), &result);
    }
    if (one_in(2)) {
        (void)note(kv_tx_commit(user->tx));
    }
}

static void use_watch(struct user *user)
{
    kv_watch_position positions[PARTITIONS];
    kv_change change;
    if (user->watch != NULL && !one_in(4)) {
        (void)kv_watch_next(user->watch, 0, &change);
        (void)kv_watch_positions(user->watch, positions, below(PARTITIONS));
        (void)kv_watch_silence_ms(user->watch, any_partition());
        return;
    }
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        positions[i].group = any_partition();
        positions[i].index = (uint64_t)any_number();
    }
    const kv_bytes prefix = any_bytes();
    const kv_watch_position *given = one_in(10) ? NULL : positions;
    kv_watch_close(&user->watch);
    (void)note(
        kv_watch_open(user->client, prefix, given, below(PARTITIONS), TIMEOUT_MS, &user->watch));
}

/* Nodes and groups that may not exist, and users of a cluster that may have none. */
static void administer(struct user *user)
{
    kv_client *client = user->client;
    const uint32_t number = any_partition();
    const kv_bytes bytes = any_bytes();
    kv_cluster_status *status = NULL;
    kv_backup_piece piece;
    uint32_t partition;
    const uint32_t choice = below(6);
    if (choice == 0) {
        (void)note(kv_cluster_status_of_node(client, number, TIMEOUT_MS, &status));
        kv_cluster_status_free(status);
    } else if (choice == 1) {
        (void)note(kv_transfer_leader(client, number, any_partition(), TIMEOUT_MS));
    } else if (choice == 2) {
        (void)note(kv_backup_read(client, (uint64_t)any_number(), number, 0, TIMEOUT_MS, &piece));
    } else if (choice == 3) {
        (void)note(kv_set_workers(client, number, (uint32_t)any_number(), TIMEOUT_MS));
    } else if (choice == 4) {
        const kv_user wrong = {"not a name", one_in(2) ? "reader" : NULL, &bytes, below(2), false};
        (void)note(kv_user_set(client, &wrong, NULL));
    } else {
        (void)note(kv_where(client, bytes, &partition));
        (void)kv_client_partition_of(client, bytes);
    }
}

static void close_user(struct user *user)
{
    kv_tx_free(&user->tx);
    kv_snapshot_close(&user->snapshot);
    kv_watch_close(&user->watch);
    kv_client_close(&user->client);
}

static void open_user(struct user *user)
{
    kv_client_options options = {.struct_size = sizeof options, .timeout_ms = TIMEOUT_MS};
    options.outstanding_max = one_in(4) ? 1 + below(3) : 0;
    options.policy = (kv_policy)below(4);
    require(kv_client_open(endpoints, &options, &user->client) == KV_OK, "no client");
    if (!one_in(4)) { /* otherwise its first calls come before it knows the cluster */
        const kv_op put = {.code = KV_OP_PUT,
                           .key = text_of("ready"),
                           .deadline_us = kv_now_us() + UINT64_C(1000) * PATIENCE_MS};
        require(kv_execute(user->client, &put, NULL) == KV_OK, "the cluster does not serve");
    }
}

static void act(struct user *user)
{
    static void (*const actions[])(struct user *) = {
        work_under_lock, work_under_lock, use_lease,       use_snapshot, use_snapshot,
        use_snapshot,    use_transaction, use_transaction, use_watch,    administer};
    struct call call;
    if (one_in(200)) {
        close_user(user);
        open_user(user);
    } else if (one_in(2)) {
        execute(user, any_op(&call));
    } else {
        actions[below(sizeof actions / sizeof actions[0])](user);
    }
    (void)kv_client_run(user->client, 0);
}

/* Use the null handles that a program has after kv_client_open or a later call has failed. */
static void use_no_handle(void)
{
    const kv_bytes key = text_of("a");
    const kv_op get = {.code = KV_OP_GET, .key = key};
    struct user user = {0};
    kv_token token = {1, 1};
    const kv_status statuses[] = {kv_submit(NULL, &get, NULL, NULL),
                                  kv_execute(NULL, &get, NULL),
                                  kv_lock(NULL, &key, 1, NULL, &token),
                                  kv_unlock(NULL, token),
                                  kv_lock_keep(NULL, token, key, 1),
                                  kv_session_open(NULL, 1, &token),
                                  kv_session_close(NULL, token),
                                  kv_watch_open(NULL, key, NULL, 0, 1, &user.watch),
                                  kv_snapshot_open(NULL, key, key, 0, &user.snapshot),
                                  kv_snapshot_execute(NULL, &get, NULL),
                                  kv_snapshot_watch(NULL, key, &user.watch),
                                  kv_tx_begin(NULL, &user.tx),
                                  kv_tx_execute(NULL, &get, NULL),
                                  kv_tx_commit(NULL),
                                  kv_checkpoint(NULL, 0, 1),
                                  kv_backup_prepare(NULL, 1),
                                  kv_user_remove(NULL, "ann"),
                                  kv_client_login(NULL, "ann", NULL)};
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        require(statuses[i] == KV_INVALID, "a call without a handle is not invalid");
    }
    close_user(&user);
}

int main(int argc, char **argv)
{
    struct user users[CLIENTS] = {0};
    require(argc == 4, "usage: random_calls ENDPOINTS SEED CALLS");
    use_no_handle();
    endpoints = argv[1];
    kv_prng_init(&prng, strtoull(argv[2], NULL, 10));
    for (uint32_t i = 0; i < CLIENTS; i++) {
        open_user(&users[i]);
    }
    for (long left = strtol(argv[3], NULL, 10); left > 0; left--) {
        act(&users[below(CLIENTS)]);
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        close_user(&users[i]);
    }
    require(in_flight == 0, "a submission was not completed exactly once");
#define X(name, code, text)                                                                        \
    if (seen[(uint8_t)(code)] > 0) {                                                               \
        printf("%s %ld\n", #name, seen[(uint8_t)(code)]);                                          \
    }
    KV_STATUS_MAP(X)
#undef X
    return 0;
}
