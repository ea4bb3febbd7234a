/* SPDX-License-Identifier: Apache-2.0 */
/* The client of libkv_calls.sh: errors, cancellation, order and locks, against a healthy
 * cluster. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "client/lib/kv.h"
#include "client/lib/kv_read.h"

#define TEXT(text) kv_bytes_of(text, strlen(text))
#define OK(call)   assert_int_equal(call, KV_OK)

/* The call fails, and replaces the text of an earlier failure by one with these words. */
#define FAILS(call, status, words) (spoil_error(), expect_failure(#call, call, status, words))
#define BLOCKS(call)               FAILS(call, KV_INVALID, "a callback must not")

#define PIPED                      200

/* A healthy node answers within this time, at least once in this many tries. */
#define ANSWER_MS  200
#define LATE_TRIES 10

static const char *endpoints;
static kv_client *client, *other;
static kv_bytes key;

static void spoil_error(void)
{
    assert_int_equal(kv_cancel(client, NULL, NULL), KV_INVALID);
}

static void expect_failure(const char *call, kv_status status, kv_status expected,
                           const char *words)
{
    if (status != expected || strstr(kv_client_error(client), words) == NULL) {
        fail_msg("%s gives %s: %s", call, kv_status_name(status), kv_client_error(client));
    }
}

static int open_clients(void **state)
{
    static char name[] = "key-A";
    const kv_client_options options = {sizeof options, .timeout_ms = 60000};
    (void)state;
    name[4]++;
    key = TEXT(name);
    OK(kv_client_open(endpoints, &options, &client));
    OK(kv_client_open(endpoints, &options, &other));
    return kv_put(client, key, TEXT("0"));
}

static int close_clients(void **state)
{
    (void)state;
    kv_client_close(&client);
    kv_client_close(&other);
    return 0;
}

struct outcome {
    int calls;
    kv_status status;
    int64_t number;
    uint32_t rows;
    kv_token token;
};

static void note(void *context, kv_status status, kv_result *result)
{
    struct outcome *outcome = context;
    *outcome = (struct outcome){outcome->calls + 1, status, kv_result_number(result),
                                kv_result_count(result), kv_result_token(result)};
}

static kv_status await(const struct outcome *outcome)
{
    while (outcome->calls == 0) {
        (void)kv_client_run(client, -1);
    }
    assert_int_equal(outcome->calls, 1);
    return outcome->status;
}

static kv_token lock(kv_client *holder)
{
    kv_token token;
    OK(kv_lock(holder, &key, 1, &(kv_lock_options){.ttl_ms = 600000}, &token));
    return token;
}

static void raise_key(kv_token token, struct outcome *outcome)
{
    OK(kv_submit(client, &(kv_op){KV_OP_INCR, .key = key, .number = 1, .token = token}, note,
                 outcome));
}

static kv_status rewrite(kv_tx *tx, void *token)
{
    if (((kv_token *)token)->clock != 0) {
        kv_tx_use_lock(tx, *(kv_token *)token);
    }
    (void)kv_tx_execute(tx, &(kv_op){KV_OP_GET, .key = key}, NULL);
    if (((kv_token *)token)->clock == 0) {
        OK(kv_put(other, key, key)); /* a quicker rival */
    }
    return kv_tx_execute(tx, &(kv_op){KV_OP_PUT, .key = key, .value = TEXT("7")}, NULL);
}

/* ---- Errors ---- */

static struct {
    kv_token token;
    kv_tx *tx;
    kv_snapshot *snapshot;
    kv_watch *watch;
    kv_cursor *cursor;
    kv_ordered *ordered;
} open;

static void block_on_keys(void)
{
    const kv_op get = {KV_OP_GET, .key = key};
    kv_snapshot *snapshot = NULL;
    BLOCKS(kv_execute(client, &get, NULL));
    BLOCKS(kv_get(client, key, NULL));
    BLOCKS(kv_put(client, key, key));
    BLOCKS(kv_put_if_absent(client, key, key, NULL));
    BLOCKS(kv_delete(client, key));
    BLOCKS(kv_cas(client, key, key, key, NULL));
    BLOCKS(kv_incr(client, key, 1, NULL));
    BLOCKS(kv_append(client, key, key));
    BLOCKS(kv_call(client, "{tag}", "name", key, NULL));
    BLOCKS(kv_mget(client, &key, 1, NULL));
    BLOCKS(kv_mput(client, &key, &key, 1));
    BLOCKS(kv_scan(client, key, key, 1, NULL));
    BLOCKS(kv_txn(client, NULL, 0, NULL, 0, NULL, 0, NULL));
    BLOCKS(kv_create(client, key, key, 1));
    BLOCKS(kv_move(client, &key, 1, 1, NULL));
    BLOCKS(kv_where(client, key, &(uint32_t){0}));
    BLOCKS(kv_lock(client, &key, 1, NULL, &open.token));
    BLOCKS(kv_lock_keep(client, open.token, key, 1));
    BLOCKS(kv_unlock(client, open.token));
    BLOCKS(kv_session_open(client, 0, &open.token));
    BLOCKS(kv_session_close(client, open.token));
    BLOCKS(kv_transact(client, rewrite, NULL, 0));
    BLOCKS(kv_transact_detailed(client, rewrite, NULL, 0, NULL));
    BLOCKS(kv_tx_execute(open.tx, &get, NULL));
    BLOCKS(kv_tx_commit(open.tx));
    BLOCKS(kv_snapshot_open(client, key, key, 0, &snapshot));
    BLOCKS(kv_snapshot_open_at(client, key, key, 1, &snapshot));
    BLOCKS(kv_snapshot_attach(client, "name", &snapshot));
    BLOCKS(kv_snapshot_execute(open.snapshot, &get, NULL));
    BLOCKS(kv_snapshot_watch(open.snapshot, key, &open.watch));
    BLOCKS(kv_ordered_open(client, key, NULL, NULL, 0, &open.ordered));
    BLOCKS(kv_ordered_open_since(client, key, 1, 0, &open.ordered));
    BLOCKS(kv_watch_open(client, key, NULL, 0, 1, &open.watch));
    OK(kv_watch_begin(client, key, NULL, 0, &open.watch));
    BLOCKS(kv_watch_ask_previous(open.watch));
    BLOCKS(
        (kv_cursor_next(open.cursor, &(const kv_result *){NULL}), kv_cursor_status(open.cursor)));
}

static void block_on_all(void *context, kv_status status, kv_result *result)
{
    block_on_keys();
    BLOCKS(kv_cluster_status_get(client, 1, &(kv_cluster_status *){NULL}));
    BLOCKS(kv_cluster_status_of_node(client, 1, 1, &(kv_cluster_status *){NULL}));
    BLOCKS(kv_prefer_leaders(client, 1, "1"));
    BLOCKS(kv_transfer_leader(client, 1, 1, 1));
    BLOCKS(kv_checkpoint(client, 1, 1));
    BLOCKS(kv_set_workers(client, 1, 1, 1));
    BLOCKS(kv_backup_prepare(client, 1));
    BLOCKS(kv_backup_read(client, 1, 1, 0, 1, &(kv_backup_piece){0}));
    BLOCKS(kv_user_set(client, &(kv_user){.name = "ann", .role = "reader"}, NULL));
    BLOCKS(kv_user_set_all_keys(client, "ann", "reader", NULL));
    BLOCKS(kv_user_set_with_grants(client, &(kv_user){.name = "ann", .role = "reader"},
                                   &(kv_grants){0}, NULL));
    BLOCKS(kv_user_set_gateway(client, "edge", NULL));
    BLOCKS(kv_user_remove(client, "ann"));
    BLOCKS(kv_user_await(client, NULL, NULL));
    BLOCKS(kv_grant_list(client, NULL, NULL, NULL));
    BLOCKS(kv_user_set_password(client, "ann", "secret"));
    BLOCKS(kv_user_rotate(client, "ann", NULL));
    BLOCKS(kv_client_login(client, "ann", "a long password"));
    BLOCKS(kv_freeze(client, key, 0));
    BLOCKS(kv_tags_enable(client));
    BLOCKS(kv_move_tag(client, key, 1));
    BLOCKS(kv_placed_tags(client, &(kv_result *){NULL}));
    BLOCKS(kv_history_keep(client, key, 1, 0, 0));
    BLOCKS(kv_history_describe(client, key, &(kv_history_facts){0}));
    BLOCKS(kv_program_load(client, "name", key, NULL, NULL));
    BLOCKS(kv_program_drop(client, "name", NULL, NULL));
    BLOCKS(kv_program_list(client, NULL, NULL));
    BLOCKS(kv_program_get(client, "name", NULL, NULL));
    note(context, status, result);
}

static void a_call_that_would_block_a_callback_says_so_and_changes_nothing(void **state)
{
    (void)state;
    struct outcome outcome = {0};
    OK(kv_snapshot_open(client, TEXT(""), TEXT(""), KV_SNAPSHOT_FOR_WATCH, &open.snapshot));
    OK(kv_tx_begin(client, &open.tx));
    OK(kv_cursor_open(client, &(kv_op){.code = KV_OP_SCAN}, &open.cursor));
    open.token = lock(client);
    OK(kv_submit(client, &(kv_op){KV_OP_WHERE, .key = TEXT("any")}, block_on_all, &outcome));
    (void)await(&outcome);
    assert_false(kv_lock_has_ended(client, open.token));
    OK(kv_unlock(client, open.token));
    OK(kv_tx_commit(open.tx));
    kv_cursor_close(&open.cursor);
    FAILS(kv_watch_status(open.watch), KV_BUSY, "still opening");
    FAILS(kv_watch_begin(client, key, NULL, 0, &(kv_watch *){NULL}), KV_BUSY, "one watch");
    FAILS(kv_snapshot_cursor(open.snapshot, NULL, &open.cursor), KV_INVALID, "needs a SCAN");
    FAILS(kv_tx_cursor(open.tx, NULL, &open.cursor), KV_INVALID, "needs a SCAN");
    FAILS(kv_tx_commit(open.tx), KV_INVALID, "has been committed");
    kv_watch_close(&open.watch);
    kv_tx_free(&open.tx);
    kv_snapshot_close(&open.snapshot);
}

static void a_wrong_argument_is_named(void **state)
{
    (void)state;
    FAILS(kv_submit(client, NULL, NULL, NULL), KV_INVALID, "operation is NULL");
    FAILS(kv_submit_lock(client, &key, 1, NULL, NULL, NULL), KV_INVALID, "gets its token");
    FAILS(kv_submit_session_open(client, 0, NULL, NULL), KV_INVALID, "gets its token");
    FAILS(kv_submit_unlock(client, (kv_token){0}, NULL, NULL), KV_INVALID, "token");
    FAILS(kv_submit_session_close(client, (kv_token){0}, NULL, NULL), KV_INVALID, "token");
    FAILS(kv_cancel(client, note, NULL), KV_NOT_FOUND, "in flight");
    FAILS(kv_cursor_open(client, NULL, &open.cursor), KV_INVALID, "needs a SCAN");
    FAILS(kv_user_list(client, NULL, NULL), KV_INVALID, "is NULL");
    FAILS(kv_audit(client, 1, NULL, NULL), KV_INVALID, "is NULL");
    FAILS(kv_freeze_list(client, NULL, NULL), KV_INVALID, "is NULL");
    FAILS(kv_set_workers(client, 1, 65, 1), KV_INVALID, "64 workers");
    FAILS(kv_checkpoint(client, 1000, 1), KV_INVALID, "high id");
    FAILS(kv_snapshot_open(client, key, key, 64, &open.snapshot), KV_INVALID, "flag");
    OK(kv_watch_begin(client, key, &(kv_watch_position){9, 1}, 1, &open.watch));
    assert_false(kv_watch_next(open.watch, -1, &(kv_change){0}));
    FAILS(kv_watch_status(open.watch), KV_INVALID, "no partition 9");
    kv_watch_close(&open.watch);
    kv_client_close(&client);
    OK(kv_client_open(endpoints, NULL, &client));
    FAILS(kv_watch_open(client, key, NULL, 0, 0, &open.watch), KV_UNAVAILABLE, "timeout of 0");
}

static void a_failure_beside_a_lock_names_the_lock(void **state)
{
    (void)state;
    kv_token token = lock(client);
    FAILS(kv_execute(client, &(kv_op){KV_OP_GET, .key = key, .no_wait = true}, NULL), KV_LOCKED,
          "is locked");
    for (uint64_t wait_us = 1; wait_us <= 100000; wait_us *= 10) {
        const kv_op get = {KV_OP_GET, .key = key, .deadline_us = kv_now_us() + wait_us};
        FAILS(kv_execute(client, &get, NULL), KV_UNAVAILABLE, "own locks");
    }
    OK(kv_unlock(client, token));
    FAILS(kv_unlock(client, token), KV_LOCK_LOST, "has expired");
    FAILS(kv_session_close(client, token), KV_SESSION_ENDED, "session");
    FAILS(kv_get(client, TEXT("absent"), NULL), KV_NOT_FOUND, "no such key");
    const kv_token held = lock(other);
    FAILS(kv_lock(client, &key, 1, &(kv_lock_options){.wait_ms = 1000}, &token), KV_IN_DOUBT,
          "waited for a lock");
    OK(kv_unlock(other, held));
}

/* ---- Locks ---- */

static void a_transaction_under_a_lock_is_fenced(void **state)
{
    (void)state;
    int64_t value = 0;
    FAILS(kv_transact(client, rewrite, &(kv_token){0}, 1), KV_CONFLICT, "kv_tx_use_lock");
    kv_token token = lock(client);
    OK(kv_transact(client, rewrite, &token, 0));
    OK(kv_tx_begin(client, &open.tx));
    kv_tx_use_lock(open.tx, token);
    FAILS(kv_tx_execute(open.tx, &(kv_op){.code = KV_OP_SCAN}, NULL), KV_INVALID, "no range");
    kv_tx_free(&open.tx);
    OK(kv_tx_begin(client, &open.tx));
    OK(rewrite(open.tx, &token));
    OK(kv_unlock(client, token));
    FAILS(kv_tx_commit(open.tx), KV_LOCK_LOST, "has expired");
    kv_tx_free(&open.tx);
    OK(kv_incr(client, key, 0, &value));
    assert_int_equal(value, 7);
}

/* Rewrite the keys, up to an empty one. A rival spoils the first attempt. */
struct copy {
    kv_bytes keys[3];
    bool writes, has_met_rival;
};

static kv_status rewrite_all(kv_tx *tx, void *context)
{
    struct copy *copy = context;
    for (const kv_bytes *each = copy->keys; each->size > 0; each++) {
        OK(kv_tx_execute(tx, &(kv_op){KV_OP_GET, .key = *each}, NULL));
    }
    if (!copy->has_met_rival) {
        copy->has_met_rival = true;
        OK(kv_put(other, copy->keys[0], key));
    }
    for (const kv_bytes *each = copy->keys; each->size > 0 && copy->writes; each++) {
        OK(kv_tx_execute(tx, &(kv_op){KV_OP_PUT, .key = *each, .value = key}, NULL));
    }
    return KV_OK;
}

/* A key's version begins with the timestamp of its last write. */
static uint64_t written_at(kv_bytes name)
{
    kv_result *result = NULL;
    uint64_t timestamp = 0;
    OK(kv_txn(other, NULL, 0, &(kv_step){KV_STEP_STAT, .key = name}, 1, NULL, 0, &result));
    for (size_t i = 0; i < sizeof timestamp; i++) {
        timestamp = timestamp << 8 | ((const uint8_t *)kv_result_version(result, 0).data)[i];
    }
    kv_result_free(result);
    return timestamp;
}

static void a_transaction_tells_the_timestamp_and_partitions_of_its_commit(void **state)
{
    (void)state;
    const kv_bytes first = TEXT("told-1"), second = TEXT("told-2");
    kv_tx_details details;
    OK(kv_create(client, first, key, 1));
    OK(kv_create(client, second, key, 2));
    for (uint32_t count = 1; count <= 2; count++) {
        struct copy copy = {{first, count == 2 ? second : (kv_bytes){0}}, .writes = true};
        OK(kv_transact_detailed(client, rewrite_all, &copy, 0, &details));
        assert_int_equal(details.partitions, count);
        assert_int_equal(details.timestamp, written_at(first));
    }
    OK(kv_transact_detailed(client, rewrite_all, &(struct copy){.keys = {first}}, 0, &details));
    assert_true(details.timestamp == 0 && details.partitions == 0);

    for (int meets_rival = 0; meets_rival <= 1; meets_rival++) {
        OK(kv_tx_begin(client, &open.tx));
        OK(rewrite_all(open.tx, &(struct copy){{second}, true, .has_met_rival = !meets_rival}));
        assert_int_equal(kv_tx_details_of(open.tx).timestamp, 0);
        assert_int_equal(kv_tx_commit(open.tx), meets_rival ? KV_CONFLICT : KV_OK);
        assert_int_equal(kv_tx_details_of(open.tx).timestamp, meets_rival ? 0 : written_at(second));
        kv_tx_free(&open.tx);
    }
}

static void a_submitted_lease_is_held_until_it_is_closed(void **state)
{
    (void)state;
    struct outcome lease = {0}, closed = {0};
    OK(kv_submit_session_open(client, 600000, note, &lease));
    OK(await(&lease));
    assert_false(kv_session_is_lost(client, lease.token));
    OK(kv_submit_session_close(client, lease.token, note, &closed));
    OK(await(&closed));
    assert_true(kv_lock_has_ended(client, lease.token));
}

/* ---- Cancelling ---- */

static void a_cancelled_request_for_a_lock_holds_nothing(void **state)
{
    (void)state;
    struct outcome request = {0};
    const kv_token held = lock(other);
    OK(kv_submit_lock(client, &key, 1, &(kv_lock_options){.ttl_ms = 600000}, note, &request));
    FAILS(kv_lock(client, &key, 1, &(kv_lock_options){.no_wait = true}, &(kv_token){0}), KV_LOCKED,
          "is locked");
    OK(kv_cancel(client, note, &request));
    assert_int_equal(kv_client_timeout_ms(client), 0);
    FAILS(await(&request), KV_IN_DOUBT, "cancelled");
    OK(kv_unlock(other, held));
    OK(kv_unlock(client, lock(client)));
}

static void cancelling_ends_one_operation_at_once_and_no_other(void **state)
{
    (void)state;
    const kv_op_code codes[] = {KV_OP_PUT, KV_OP_GET, KV_OP_SCAN};
    for (size_t c = 0; c < sizeof codes / sizeof codes[0]; c++) {
        struct outcome all[8] = {0};
        for (size_t i = 0; i < 8; i++) { /* Puts and gets after the first are bundled. */
            OK(kv_submit(client, &(kv_op){codes[c], .key = {&"abcdefgh"[i], 1}}, note, &all[i]));
        }
        OK(kv_cancel(client, note, &all[0]));
        OK(kv_cancel(client, note, &all[4]));
        (void)kv_client_run(client, 0);
        assert_int_equal(all[0].calls + all[4].calls, 2);
        while (kv_client_outstanding(client) > 0) {
            (void)kv_client_run(client, -1);
        }
        for (size_t i = 0; i < 8; i++) {
            assert_int_equal(await(&all[i]), i % 4 != 0 ? KV_OK
                                             : c == 0   ? KV_IN_DOUBT
                                                        : KV_INTERRUPTED);
        }
    }
}

struct late_read {
    uint64_t timeout_us;
    bool is_submitted;
    struct outcome outcome;
};

static void submit_late_read(void *context, kv_status status, kv_result *result)
{
    struct late_read *read = context;
    const kv_op get = {KV_OP_GET, .key = key, .deadline_us = kv_now_us() + read->timeout_us};
    (void)result;
    OK(status);
    OK(kv_submit(client, &get, note, &read->outcome));
    read->is_submitted = true;
}

/* A read that a callback submits is sent at the end of that iteration, so its answer stays
 * unread. */
static void let_answer_arrive(struct late_read *read)
{
    struct pollfd readable = {kv_client_fd(client), POLLIN, 0};
    OK(kv_submit(client, &(kv_op){KV_OP_GET, .key = key}, submit_late_read, read));
    while (!read->is_submitted) {
        (void)kv_client_run(client, -1);
    }
    (void)poll(&readable, 1, ANSWER_MS);
}

static void a_cancelled_read_is_interrupted_although_its_answer_has_arrived(void **state)
{
    (void)state;
    struct late_read read = {.timeout_us = 60000000};
    let_answer_arrive(&read);
    OK(kv_cancel(client, note, &read.outcome));
    assert_int_equal(await(&read.outcome), KV_INTERRUPTED);
}

/* A stalled node may really be too late, so the test has several tries. */
static void a_program_that_runs_late_gets_an_answer_that_came_in_time(void **state)
{
    (void)state;
    kv_status status = KV_UNAVAILABLE;
    for (int i = 0; i < LATE_TRIES && status != KV_OK; i++) {
        struct late_read read = {.timeout_us = ANSWER_MS * UINT64_C(1000)};
        let_answer_arrive(&read);
        (void)poll(NULL, 0, ANSWER_MS);
        status = await(&read.outcome);
    }
    OK(status);
}

/* ---- Order ---- */

static void operations_keep_their_order_beside_a_lock(void **state)
{
    (void)state;
    static struct outcome all[PIPED], removal, listing;
    char room[sizeof "key-A"];
    kv_op range = {KV_OP_DELETE_RANGE, .from = key, .to = kv_prefix_end(key, room)};
    for (int i = 0; i < PIPED; i++) {
        raise_key((kv_token){0}, &all[i]);
    }
    OK(kv_submit(client, &range, note, &removal));
    range.code = KV_OP_SCAN;
    OK(kv_submit(client, &range, note, &listing));
    const kv_token held = lock(other);
    OK(kv_put(client, TEXT("another"), key));
    OK(kv_unlock(other, held));
    for (int i = 0; i < PIPED; i++) {
        OK(await(&all[i]));
        assert_int_equal(all[i].number, i + 1);
    }
    OK(await(&listing));
    assert_int_equal(removal.number, 1);
    assert_int_equal(listing.rows, 0);
}

/* The write is left in doubt, which fails exactly those operations that wait for it. */
static void a_range_waits_for_an_earlier_write_to_any_key_in_it(void **state)
{
    (void)state;
    const kv_bytes keys[] = {TEXT("middle"), TEXT("least"), TEXT("most")};
    const kv_op put = {KV_OP_MPUT, .keys = keys, .values = keys, .count = 3};
    for (size_t i = 0; i < put.count; i++) {
        struct outcome write = {0}, listing = {0};
        char room[sizeof "middle"];
        const kv_op scan = {KV_OP_SCAN, .from = keys[i], .to = kv_prefix_end(keys[i], room)};
        OK(kv_execute(client, &put, NULL)); /* The client then has all that it needs to send. */
        OK(kv_submit(client, &put, note, &write));
        OK(kv_submit(client, &scan, note, &listing));
        OK(kv_cancel(client, note, &write));
        assert_int_equal(await(&write), KV_IN_DOUBT);
        assert_int_equal(await(&listing), KV_UNAVAILABLE);
    }
}

static void a_range_between_the_keys_of_a_write_does_not_wait_for_it(void **state)
{
    (void)state;
    const kv_bytes keys[] = {key, TEXT("zenith")};
    struct outcome write = {0};
    const kv_token held = lock(other);
    OK(kv_submit(client, &(kv_op){KV_OP_MPUT, .keys = keys, .values = keys, .count = 2}, note,
                 &write));
    OK(kv_scan(client, TEXT("p"), TEXT("q"), 1, NULL));
    assert_int_equal(write.calls, 0);
    OK(kv_unlock(other, held));
    OK(await(&write));
}

/* This callback imitates a program that is slow to use each answer. */
static void dawdle(void *context, kv_status status, kv_result *result)
{
    note(context, status, result);
    (void)poll(NULL, 0, 100);
}

/* [KO4] Each read shares a key only with its neighbours. Together they outlast the timeout. The
 * last is a transaction that only reads, as a pipe submits it. */
static void a_chain_that_makes_progress_does_not_time_out(void **state)
{
    (void)state;
    static const char names[] = "abcdefghijklmnopqrstuvwxyz";
    const kv_client_options options = {sizeof options, .timeout_ms = 2000};
    struct outcome all[sizeof names - 2] = {0};
    kv_client_close(&client);
    OK(kv_client_open(endpoints, &options, &client));
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        const kv_bytes pair[] = {{&names[i], 1}, {&names[i + 1], 1}};
        OK(kv_submit(client, &(kv_op){KV_OP_MGET, .keys = pair, .count = 2}, dawdle, &all[i]));
    }
    const kv_step get = kv_step_of(KV_STEP_GET, (kv_bytes){&names[24], 1}, (kv_bytes){0});
    struct outcome last = {0};
    const kv_op txn = {KV_OP_TXN, .steps = &get, .step_count = 1};
    OK(kv_submit_read(client, &txn, /* shared */ false, note, &last));
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        OK(await(&all[i]));
    }
    OK(await(&last));
}

static void a_transaction_reads_what_was_submitted_before_it(void **state)
{
    (void)state;
    struct outcome all[9] = {0};
    kv_result *result = NULL;
    for (int i = 0; i < 9; i++) {
        raise_key((kv_token){0}, &all[i]);
    }
    OK(kv_tx_begin(client, &open.tx));
    OK(kv_tx_execute(open.tx, &(kv_op){KV_OP_GET, .key = key}, &result));
    assert_memory_equal(kv_result_value(result, 0).data, "9", 1);
    kv_result_free(result);
    kv_tx_free(&open.tx);
}

static void a_holder_never_waits_for_what_waits_for_its_lock(void **state)
{
    (void)state;
    struct outcome plain = {0}, unlock = {0}, fenced[3] = {0};
    const kv_token token = lock(client);
    raise_key((kv_token){0}, &plain);
    for (int i = 0; i < 3; i++) {
        raise_key(token, &fenced[i]);
    }
    OK(kv_submit_unlock(client, token, note, &unlock));
    OK(kv_cancel(client, note, &unlock)); /* The unlock goes on, and keeps its place. */
    OK(await(&plain));
    assert_int_equal(plain.number, 4);
}

#define SLOW_WRITES 70

static void dawdle_on_success(void *context, kv_status status, kv_result *result)
{
    (status == KV_OK ? dawdle : note)(context, status, result);
}

/* Submit writes under a new lock that take seven seconds in all, and then its unlock. */
static void write_slowly_and_unlock(uint32_t ttl_ms, struct outcome all[SLOW_WRITES + 1])
{
    kv_op raise = {KV_OP_INCR, .key = key, .number = 1};
    OK(kv_lock(client, &key, 1, &(kv_lock_options){.ttl_ms = ttl_ms}, &raise.token));
    for (int i = 0; i < SLOW_WRITES; i++) {
        OK(kv_submit(client, &raise, dawdle_on_success, &all[i]));
    }
    OK(kv_submit_unlock(client, raise.token, note, &all[SLOW_WRITES]));
    assert_true(kv_lock_is_lost(client, raise.token));
}

/* [KO5] Renewals go on until the UNLOCK has ended. */
static void a_lock_is_renewed_while_its_unlock_waits_even_if_that_is_cancelled(void **state)
{
    (void)state;
    struct outcome all[SLOW_WRITES + 1] = {0};
    write_slowly_and_unlock(5000, all);
    OK(kv_cancel(client, note, &all[SLOW_WRITES]));
    for (int i = 0; i < SLOW_WRITES; i++) {
        OK(await(&all[i]));
    }
    OK(kv_put(client, key, key));
}

static void closing_sends_an_unlock_that_waits(void **state)
{
    (void)state;
    struct outcome all[SLOW_WRITES + 1] = {0};
    write_slowly_and_unlock(600000, all);
    kv_client_close(&client);
    for (int i = 0; i <= SLOW_WRITES; i++) {
        assert_int_equal(all[i].calls, 1);
    }
    OK(kv_put(other, key, key));
}

static void nothing_that_waits_for_a_write_in_doubt_is_sent(void **state)
{
    (void)state;
    struct outcome all[3] = {0};
    int64_t value = 0;
    const kv_token held = lock(other);
    for (int i = 0; i < 3; i++) {
        raise_key((kv_token){0}, &all[i]);
    }
    OK(kv_cancel(client, note, &all[1]));
    FAILS(await(&all[1]), KV_INTERRUPTED, "cancelled");
    OK(kv_cancel(client, note, &all[0]));
    FAILS(await(&all[2]), KV_UNAVAILABLE, "earlier write");
    assert_int_equal(await(&all[0]), KV_IN_DOUBT);
    OK(kv_unlock(other, held));
    OK(kv_incr(client, key, 0, &value));
    assert_in_range(value, 0, 1);
}

static void without_the_order_nothing_waits_for_an_earlier_write(void **state)
{
    (void)state;
    struct outcome waiting = {0};
    const kv_token held = lock(other);
    OK(kv_client_keep_order(client, false));
    raise_key((kv_token){0}, &waiting);
    assert_int_equal(kv_execute(client, &(kv_op){KV_OP_INCR, .key = key, .no_wait = true}, NULL),
                     KV_LOCKED);
    OK(kv_unlock(other, held));
    OK(await(&waiting));
}

/* The call is never sent, so it needs no procedure. */
static void a_call_waits_for_an_earlier_write_to_its_tag(void **state)
{
    (void)state;
    const kv_op put = {KV_OP_PUT, .key = TEXT("{tag}row")};
    struct outcome write = {0}, call = {0};
    OK(kv_execute(client, &put, NULL));
    OK(kv_submit(client, &put, note, &write));
    OK(kv_submit(client, &(kv_op){KV_OP_CALL, .key = TEXT("{tag}"), .expect = TEXT("p")}, note,
                 &call));
    OK(kv_cancel(client, note, &write));
    FAILS(await(&call), KV_UNAVAILABLE, "earlier write");
}

static void the_end_of_a_prefix_carries(void **state)
{
    (void)state;
    char room[3];
    assert_int_equal(kv_prefix_end(TEXT("a\xff\xff"), room).size, 1);
    assert_int_equal(room[0], 'b');
    assert_int_equal(kv_prefix_end(TEXT("\xff"), room).size, 0);
    assert_int_equal(kv_prefix_end(TEXT(""), NULL).size, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_clients, close_clients)

int main(int count, char **words)
{
    const struct CMUnitTest tests[] = {
        TEST(a_call_that_would_block_a_callback_says_so_and_changes_nothing),
        TEST(a_wrong_argument_is_named),
        TEST(a_failure_beside_a_lock_names_the_lock),
        TEST(a_transaction_under_a_lock_is_fenced),
        TEST(a_transaction_tells_the_timestamp_and_partitions_of_its_commit),
        TEST(a_submitted_lease_is_held_until_it_is_closed),
        TEST(a_cancelled_request_for_a_lock_holds_nothing),
        TEST(cancelling_ends_one_operation_at_once_and_no_other),
        TEST(a_cancelled_read_is_interrupted_although_its_answer_has_arrived),
        TEST(a_program_that_runs_late_gets_an_answer_that_came_in_time),
        TEST(operations_keep_their_order_beside_a_lock),
        TEST(a_range_waits_for_an_earlier_write_to_any_key_in_it),
        TEST(a_chain_that_makes_progress_does_not_time_out),
        TEST(a_transaction_reads_what_was_submitted_before_it),
        TEST(a_holder_never_waits_for_what_waits_for_its_lock),
        TEST(a_lock_is_renewed_while_its_unlock_waits_even_if_that_is_cancelled),
        TEST(closing_sends_an_unlock_that_waits),
        TEST(nothing_that_waits_for_a_write_in_doubt_is_sent),
        TEST(without_the_order_nothing_waits_for_an_earlier_write),
        TEST(a_call_waits_for_an_earlier_write_to_its_tag),
        TEST(a_range_between_the_keys_of_a_write_does_not_wait_for_it),
        TEST(the_end_of_a_prefix_carries),
    };
    endpoints = words[count - 1];
    if (count > 2) {
        cmocka_set_test_filter(words[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
