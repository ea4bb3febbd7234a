/* SPDX-License-Identifier: Apache-2.0 */
/* bundles: the client of bundles.sh. Usage: bundles ENDPOINTS SCENARIO */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/kv.h"

#define COUNT       200
#define PATIENCE_MS 60000
#define LARGE_BYTES 20000

#define CHECK(condition)                                                                           \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fprintf(stderr, "line %d: %s; %s\n", __LINE__, #condition, kv_client_error(client));   \
            exit(1);                                                                               \
        }                                                                                          \
    } while (0)

/* The value of each key is its name. */
static struct outcome {
    char key[32];
    unsigned calls;
    kv_status status;
    uint64_t index;
    size_t size;
    bool is_own; /* the result has one row, with its key and value */
} outcomes[COUNT];

static const char *endpoints;
static kv_client *client;
static bool refuses_locks; /* Transactions have `no_wait`. */

static kv_bytes text(const char *words)
{
    return kv_bytes_of(words, strlen(words));
}

static bool is_text(kv_bytes bytes, const char *words)
{
    return bytes.size == strlen(words) && memcmp(bytes.data, words, bytes.size) == 0;
}

static kv_client *open_client(uint32_t outstanding_max)
{
    const kv_client_options options = {.struct_size = sizeof options,
                                       .timeout_ms = PATIENCE_MS,
                                       .outstanding_max = outstanding_max,
                                       .identity = getenv("KV_IDENTITY")};
    kv_client *opened = NULL;
    if (kv_client_open(endpoints, &options, &opened) != KV_OK ||
        kv_put(opened, text("a/first"), text("")) != KV_OK) {
        exit(2);
    }
    return opened;
}

static uint64_t counter(const char *name)
{
    return strtoull(strstr(kv_client_stats_json(client), name) + strlen(name), NULL, 10);
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct outcome *outcome = context;
    outcome->calls++;
    outcome->status = status;
    outcome->index = kv_result_index(result);
    outcome->size = kv_result_value(result, 0).size;
    outcome->is_own = kv_result_count(result) == 1 &&
                      is_text(kv_result_key(result, 0), outcome->key) &&
                      is_text(kv_result_value(result, 0), outcome->key);
}

static void name_keys(const char *prefix)
{
    for (unsigned i = 0; i < COUNT; i++) {
        (void)snprintf(outcomes[i].key, sizeof outcomes[i].key, "%s%u", prefix, i);
    }
}

static kv_status submit(kv_op_code code, unsigned i, uint64_t deadline_us)
{
    const kv_bytes key = text(outcomes[i].key);
    outcomes[i].calls = 0;
    if (code == KV_OP_PUT && getenv("AS_TRANSACTIONS") != NULL) { /* Half of these span. */
        char second[64];
        (void)snprintf(second, sizeof second, "a/second/%s", outcomes[i].key);
        const kv_step steps[] = {{KV_STEP_PUT, .key = key, .value = key},
                                 {KV_STEP_PUT, .key = text(second)}};
        const kv_op txn = {KV_OP_TXN, .steps = steps, .step_count = 2, .deadline_us = deadline_us,
                           .no_wait = refuses_locks};
        return kv_submit(client, &txn, on_done, &outcomes[i]);
    }
    return kv_submit(client,
                     &(kv_op){.code = code, .key = key, .value = key, .deadline_us = deadline_us},
                     on_done, &outcomes[i]);
}

static void submit_all(kv_op_code code)
{
    for (unsigned i = 0; i < COUNT; i++) {
        CHECK(submit(code, i, 0) == KV_OK);
        CHECK(kv_client_outstanding(client) == i + 1);
    }
}

static void run_until(uint32_t left)
{
    while (kv_client_outstanding(client) > left) {
        (void)kv_client_run(client, -1);
    }
}

/* All but one have succeeded. COUNT: all have. */
static void check_others(kv_op_code code, unsigned but)
{
    for (unsigned i = 0; i < COUNT; i++) {
        const struct outcome *outcome = &outcomes[i];
        CHECK(i == but || (outcome->calls == 1 && outcome->status == KV_OK && outcome->index > 0));
        CHECK(i == but || outcome->is_own == (code == KV_OP_GET));
    }
}

static void run_all(kv_op_code code, unsigned but)
{
    submit_all(code);
    run_until(0);
    check_others(code, but);
}

static void each_caller_gets_its_own_result(void)
{
    name_keys("a/own");
    run_all(KV_OP_PUT, COUNT);
    CHECK(counter("\"bundles\":") >= COUNT / 64);
    CHECK(kv_delete(client, text(outcomes[7].key)) == KV_OK);
    memcpy(outcomes[9].key, outcomes[8].key, sizeof outcomes[9].key);
    run_all(KV_OP_GET, 7);
    CHECK(outcomes[7].calls == 1 && outcomes[7].status == KV_NOT_FOUND);
    CHECK(counter("\"bundles\":") >= COUNT / 64 + COUNT / 32);
    CHECK(counter("\"submitted\":") == 2 * COUNT + 2 && counter("\"answered\":") == 2 * COUNT + 2);
}

static void a_watch_shows_each_write_in_order(void)
{
    kv_client *watcher = open_client(0);
    kv_watch *watch = NULL;
    kv_change change;
    CHECK(kv_watch_open(watcher, text("a/seen"), NULL, 0, PATIENCE_MS, &watch) == KV_OK);
    name_keys("");
    for (unsigned i = 0; i < COUNT; i++) {
        const kv_op op = {.code = i % 5 == 4 ? KV_OP_INCR : KV_OP_PUT,
                          .key = text("a/seen"),
                          .value = text(outcomes[i].key),
                          .number = 1};
        CHECK(kv_submit(client, &op, NULL, NULL) == KV_OK);
    }
    run_until(0);
    for (unsigned i = 0; i < COUNT; i++) {
        CHECK(kv_watch_next(watch, PATIENCE_MS, &change) && is_text(change.value, outcomes[i].key));
    }
    kv_watch_close(&watch);
    kv_client_close(&watcher);
}

static void only_the_locked_key_waits(void)
{
    kv_client *holder = open_client(0);
    name_keys("a/locked");
    const kv_bytes key = text(outcomes[50].key);
    for (kv_op_code code = KV_OP_PUT;; code = KV_OP_GET) {
        kv_token token;
        CHECK(kv_lock(holder, &key, 1, &(kv_lock_options){.ttl_ms = 10 * PATIENCE_MS}, &token) ==
              KV_OK);
        submit_all(code);
        run_until(1);
        check_others(code, 50);
        CHECK(outcomes[50].calls == 0 && kv_unlock(holder, token) == KV_OK);
        run_until(0);
        check_others(code, COUNT);
        if (code == KV_OP_GET) {
            break;
        }
    }
    kv_client_close(&holder);
}

static void only_the_locked_transaction_fails_without_a_wait(void)
{
    kv_client *holder = open_client(0);
    kv_token token;
    CHECK(setenv("AS_TRANSACTIONS", "1", true) == 0);
    refuses_locks = true;
    name_keys("a/refused");
    const kv_bytes key = text(outcomes[50].key);
    CHECK(kv_lock(holder, &key, 1, &(kv_lock_options){.ttl_ms = PATIENCE_MS}, &token) == KV_OK);
    run_all(KV_OP_PUT, 50);
    CHECK(outcomes[50].calls == 1 && outcomes[50].status == KV_LOCKED);
    CHECK(counter("\"bundles\":") > 0 && kv_unlock(holder, token) == KV_OK);
    kv_client_close(&holder);
}

static void a_moved_key_is_found(void)
{
    name_keys("a/moved");
    run_all(KV_OP_PUT, COUNT);
    const kv_bytes key = text(outcomes[50].key);
    CHECK(kv_move(client, &key, 1, 3 - kv_client_partition_of(client, key), NULL) == KV_OK);
    for (unsigned round = 0; round < 2; round++) {
        kv_client_close(&client);
        client = open_client(0);
        run_all(round == 0 ? KV_OP_GET : KV_OP_PUT, COUNT);
    }
}

/* Each key is put, and at once written again in one of several ways. */
static void overwrite_all_but(unsigned but)
{
    static const kv_op_code codes[] = {KV_OP_PUT, KV_OP_DELETE, KV_OP_APPEND, KV_OP_MPUT};
    const kv_bytes value = text("!");
    submit_all(KV_OP_PUT);
    for (unsigned i = 0; i < COUNT; i++) {
        const kv_bytes key = text(outcomes[i].key);
        const kv_op one = {codes[i % 4], .key = key, .value = value};
        const kv_op many = {KV_OP_MPUT, .keys = &key, .values = &value, .count = 1};
        CHECK(i == but || kv_submit(client, i % 4 == 3 ? &many : &one, NULL, NULL) == KV_OK);
    }
    run_until(1);
}

static void check_overwritten(unsigned but)
{
    run_until(0);
    submit_all(KV_OP_GET);
    run_until(0);
    for (unsigned i = 0; i < COUNT; i++) {
        const size_t sizes[] = {1, 0, strlen(outcomes[i].key) + 1, 1};
        CHECK(i == but || outcomes[i].size == sizes[i % 4]);
    }
}

static void another_key_does_not_change_the_order_of_writes(void)
{
    kv_client *other = open_client(0);
    kv_token token;
    name_keys("a/order");
    const kv_bytes key = text(outcomes[50].key);
    CHECK(kv_lock(other, &key, 1, &(kv_lock_options){.ttl_ms = PATIENCE_MS}, &token) == KV_OK);
    overwrite_all_but(50);
    CHECK(kv_unlock(other, token) == KV_OK);
    check_overwritten(50);

    CHECK(kv_move(other, &key, 1, 3 - kv_client_partition_of(other, key), NULL) == KV_OK);
    kv_client_close(&other);
    kv_client_close(&client);
    client = open_client(0);
    overwrite_all_but(50);
    check_overwritten(50);
}

/* A transaction waits for the put of one of its keys, and a later write of the other follows it. */
static void each_key_of_a_waiting_transaction_keeps_its_order(void)
{
    kv_bytes keys[COUNT];
    unsigned count = 0;
    name_keys("a/pair");
    for (unsigned i = 0; i < COUNT; i++) {
        keys[count] = text(outcomes[i].key);
        count += kv_client_partition_of(client, keys[count]) == 1;
    }
    for (unsigned i = 0; i + 1 < count; i += 2) {
        const kv_op put = {KV_OP_PUT, .key = keys[i + i / 2 % 2], .value = text("early")};
        CHECK(kv_submit(client, &put, NULL, NULL) == KV_OK);
    }
    for (unsigned i = 0; i + 1 < count; i += 2) {
        const kv_step steps[] = {{KV_STEP_PUT, .key = keys[i], .value = text("t")},
                                 {KV_STEP_PUT, .key = keys[i + 1], .value = text("t")}};
        const kv_op txn = {KV_OP_TXN, .steps = steps, .step_count = 2};
        const kv_op append = {KV_OP_APPEND, .key = keys[i + 1 - i / 2 % 2], .value = text("+")};
        CHECK(kv_submit(client, &txn, NULL, NULL) == KV_OK);
        CHECK(kv_submit(client, &append, NULL, NULL) == KV_OK);
    }
    run_until(0);
    for (unsigned i = 0; i < count - count % 2; i++) {
        kv_result *result = NULL;
        CHECK(kv_get(client, keys[i], &result) == KV_OK);
        CHECK(is_text(kv_result_value(result, 0), i % 2 == i / 2 % 2 ? "t" : "t+"));
        kv_result_free(result);
    }
}

static void large_values_arrive(void)
{
    static const char value[LARGE_BYTES];
    name_keys("a/large");
    for (unsigned i = 0; i < COUNT; i++) {
        CHECK(kv_put(client, text(outcomes[i].key), kv_bytes_of(value, sizeof value)) == KV_OK);
    }
    submit_all(KV_OP_GET);
    run_until(0);
    for (unsigned i = 0; i < COUNT; i++) {
        CHECK(outcomes[i].calls == 1 && outcomes[i].size == sizeof value);
    }
    CHECK(counter("\"sendings\":") >= 2 * COUNT - 8);
}

static void each_caller_keeps_its_deadline(void)
{
    name_keys("a/late");
    run_all(KV_OP_PUT, COUNT);
    for (unsigned i = 0; i < COUNT; i++) {
        CHECK(submit(KV_OP_GET, i, i == 1 ? kv_now_us() + 1 : 0) == KV_OK);
    }
    run_until(0);
    check_others(KV_OP_GET, 1);
    CHECK(outcomes[1].calls == 1 && outcomes[1].status == KV_UNAVAILABLE);
}

static void the_limit_counts_operations(void)
{
    kv_client_close(&client);
    client = open_client(COUNT);
    name_keys("a/full");
    for (kv_op_code code = KV_OP_PUT;; code = KV_OP_GET) {
        submit_all(code);
        CHECK(kv_submit(client, &(kv_op){.code = code, .key = text("a/")}, NULL, NULL) == KV_BUSY);
        run_until(0);
        check_others(code, COUNT);
        if (code == KV_OP_GET) {
            break;
        }
    }
}

static void closing_completes_each_caller(void)
{
    name_keys("a/closed");
    submit_all(KV_OP_PUT);
    kv_client *closed = client;
    client = open_client(0);
    kv_client_close(&closed);
    for (unsigned i = 0; i < COUNT; i++) {
        CHECK(outcomes[i].calls == 1 && outcomes[i].status == KV_IN_DOUBT);
    }
}

/* The user has only the prefix a/. */
static void only_the_forbidden_key_is_refused(void)
{
    name_keys("a/right");
    outcomes[50].key[0] = 'b';
    run_all(KV_OP_PUT, 50);
    CHECK(outcomes[50].calls == 1 && outcomes[50].status == KV_REFUSED);
    run_all(KV_OP_GET, 50);
    CHECK(outcomes[50].calls == 1 && outcomes[50].status == KV_REFUSED);
}

static void lone_gets_have_confirmers(void)
{
    const uint64_t until_us = kv_now_us() + UINT64_C(1000) * PATIENCE_MS;
    while (counter("\"one_trip_reads\":") < COUNT) {
        CHECK(kv_get(client, text("a/first"), NULL) == KV_OK && kv_now_us() < until_us);
    }
}

#define SCENARIOS(X)                                                                               \
    X(each_caller_gets_its_own_result)                                                             \
    X(a_watch_shows_each_write_in_order)                                                           \
    X(only_the_locked_key_waits)                                                                   \
    X(only_the_locked_transaction_fails_without_a_wait)                                            \
    X(a_moved_key_is_found)                                                                        \
    X(another_key_does_not_change_the_order_of_writes)                                             \
    X(each_key_of_a_waiting_transaction_keeps_its_order)                                           \
    X(large_values_arrive)                                                                         \
    X(each_caller_keeps_its_deadline)                                                              \
    X(the_limit_counts_operations)                                                                 \
    X(closing_completes_each_caller)                                                               \
    X(only_the_forbidden_key_is_refused)                                                           \
    X(lone_gets_have_confirmers)

int main(int count, char **words)
{
    endpoints = count == 3 ? words[1] : NULL;
#define X(name)                                                                                    \
    if (count != 3) {                                                                              \
        puts(#name);                                                                               \
    } else if (strcmp(words[2], #name) == 0) {                                                     \
        client = open_client(0);                                                                   \
        name();                                                                                    \
        kv_client_close(&client);                                                                  \
    }
    SCENARIOS(X)
#undef X
    return 0;
}
