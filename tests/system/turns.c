/* SPDX-License-Identifier: Apache-2.0 */
/* The client of turns.sh: interactive transactions beside other writers of their keys. The keys
 * "alice" and "bob" are in different partitions. */
/* Tests TU9 and TU10 of kv_turn.c. Tests TU11 of kv_tx_turns.c. */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/lib/kv_internal.h"
#include "partition/kv/writers/kv_turns.h"
#include "tests/support/cases.h"

#define TEXT(text) kv_bytes_of(text, strlen(text))
#define OK(call)   assert_int_equal(call, KV_OK)

#define RIVALS_MAX 16
#define WORK_MS    100
#define PASSED_MAX 100

static kv_client *client;
static atomic_bool is_over;
static atomic_llong commits, most_passed;
static pthread_t rivals[RIVALS_MAX];
static uint32_t rival_count;

static kv_client *open_client(void)
{
    kv_client *opened = NULL;
    const kv_client_options options = {sizeof options, .timeout_ms = 60000};
    OK(kv_client_open(getenv("KV_ENDPOINTS"), &options, &opened));
    return opened;
}

static int begin(void **state)
{
    (void)state;
    client = open_client();
    is_over = false;
    commits = most_passed = 0;
    return 0;
}

static void stop_rivals(void)
{
    is_over = true;
    while (rival_count > 0) {
        pthread_join(rivals[--rival_count], NULL);
    }
}

static int finish(void **state)
{
    (void)state;
    stop_rivals();
    kv_client_close(&client);
    return 0;
}

struct job {
    const char *keys[2]; /* The job adds 1 to each. The second may be NULL. */
    bool scans;          /* for the first key, as the first row of a range */
    int work_ms;
    kv_client *nested; /* With this client, the body also writes another key. */
    uint32_t attempts;
};

static kv_status add_one(kv_tx *tx, void *context)
{
    struct job *job = context;
    kv_status status = KV_OK;
    job->attempts++;
    for (int i = 0; i < 2 && job->keys[i] != NULL && status == KV_OK; i++) {
        char text[32] = "";
        kv_result *read = NULL;
        const kv_bytes key = TEXT(job->keys[i]);
        status = kv_tx_execute(
            tx,
            &(kv_op){job->scans ? KV_OP_SCAN : KV_OP_GET, key, .from = key, .limit = job->scans},
            &read);
        if (status == KV_OK) {
            memcpy(text, kv_result_value(read, 0).data, kv_result_value(read, 0).size);
        }
        kv_result_free(read);
        (void)snprintf(text, sizeof text, "%lld", strtoll(text, NULL, 10) + 1);
        status = kv_tx_execute(tx, &(kv_op){KV_OP_PUT, key, .value = TEXT(text)}, NULL);
    }
    if (job->nested != NULL) {
        OK(kv_incr(job->nested, TEXT("audit"), 1, NULL));
    }
    (void)poll(NULL, 0, job->work_ms); /* This stands for the function's own work. */
    return status;
}

static void increment(kv_client *own)
{
    OK(kv_incr(own, TEXT("alice"), 1, NULL));
}

/* The leader of "bob" admits this, and the other leader has to follow. */
static void increment_both(kv_client *own)
{
    const kv_step steps[] = {kv_step_number(KV_STEP_INCR, TEXT("alice"), 1),
                             kv_step_number(KV_STEP_INCR, TEXT("bob"), 1)};
    OK(kv_txn(own, NULL, 0, steps, 2, NULL, 0, NULL));
}

static void transfer(kv_client *own)
{
    OK(kv_transact(own, add_one, &(struct job){.keys = {"alice", "bob"}}, 0));
}

static void transfer_back(kv_client *own)
{
    OK(kv_transact(own, add_one, &(struct job){.keys = {"bob", "alice"}}, 0));
}

typedef void writer(kv_client *own);

static void *run_rival(void *context)
{
    kv_client *own = open_client();
    for (bool is_warm = false; !is_over; is_warm = true) {
        const long long before = commits;
        (*(writer *const *)context)(own);
        const long long passed = commits++ - before;
        most_passed = MAX(most_passed, is_warm ? passed : 0);
    }
    kv_client_close(&own);
    return NULL;
}

static void start_rivals(writer *const *write, uint32_t count)
{
    is_over = false;
    while (count-- > 0) {
        assert_int_equal(pthread_create(&rivals[rival_count++], NULL, run_rival, (void *)write), 0);
    }
}

/* Return the longest time without a commit, in microseconds. */
static uint64_t await_commits(long long count)
{
    uint64_t longest_us = 0, since_us = kv_now_us();
    for (long long seen = commits, last = seen + count; seen < last;) {
        (void)kv_client_run(client, 1);
        if (commits != seen) {
            seen = commits;
            longest_us = MAX(longest_us, kv_now_us() - since_us);
            since_us = kv_now_us();
        }
    }
    return longest_us;
}

static int64_t alice(void)
{
    int64_t value = 0;
    OK(kv_incr(client, TEXT("alice"), 0, &value));
    return value;
}

CASE(a_slow_transaction_commits_within_ten_attempts_beside_any_short_writers)
{
    static writer *const writers[] = {increment, increment_both, transfer, increment};
    for (int i = 0; i < 4; i++) {
        const int64_t expected = alice() - commits + 1;
        start_rivals(&writers[i], 2);
        await_commits(10);
        struct job job = {{"alice"}, .scans = i == 3, .work_ms = WORK_MS, .nested = client};
        OK(kv_transact(client, add_one, &job, 0));
        stop_rivals();
        assert_in_range(job.attempts, 1, 10);
        assert_int_equal(alice(), expected + commits);
    }
}

/* A turn that the machine interrupts is a slow one, which others may pass by TU8. So a round with
 * such a pause is repeated, but one round must keep the limit. */
CASE(few_commits_pass_any_of_sixteen_clients_whatever_the_order_of_their_keys)
{
    static writer *const writers[] = {transfer, transfer_back};
    const int64_t before = alice();
    for (int round = 0; round < 4; round++) {
        most_passed = 0;
        start_rivals(&writers[0], RIVALS_MAX / 2);
        start_rivals(&writers[1], RIVALS_MAX / 2);
        const bool has_paused = await_commits(600) >= KV_TURN_SLOW_US;
        stop_rivals();
        if (most_passed <= PASSED_MAX || !has_paused) {
            break;
        }
    }
    assert_in_range(most_passed, 1, PASSED_MAX);
    assert_int_equal(alice(), before + commits);
}

/* With this many conflicts, a turn awaits the end of any rest that an earlier case has left. */
#define AWAITS_REST 9

static struct kv_turn_grant take_turn(kv_client *own, const char *key)
{
    struct kv_buffer uses = {0};
    wire_turn_add_use(&uses, (struct wire_turn_use){.range.from = kv_slice_of_text(key)});
    const struct kv_turn_grant turn = kv_turn_take(
        own, &(struct kv_turn_wish){kv_buffer_slice(&uses), AWAITS_REST, .until_us = UINT64_MAX});
    kv_buffer_close(&uses);
    assert_int_not_equal(turn.id, 0);
    return turn;
}

static void note_done(void *context, kv_status status, kv_result *result)
{
    (void)result;
    OK(status);
    *(uint64_t *)context = kv_now_us();
}

CASE(a_dead_holder_delays_only_the_writers_of_its_keys_and_only_for_its_second)
{
    uint64_t done_us[3] = {0};
    OK(kv_put(client, TEXT("held"), TEXT("0")));
    kv_client *holder = open_client();
    const uint64_t began_us = kv_now_us();
    (void)take_turn(holder, "held");
    kv_client_close(&holder);
    OK(kv_submit(client, &(kv_op){KV_OP_PUT, .key = TEXT("held")}, note_done, &done_us[0]));
    OK(kv_submit(client, &(kv_op){KV_OP_PUT, .key = TEXT("free")}, note_done, &done_us[1]));
    kv_client *reader = open_client();
    OK(kv_get(reader, TEXT("held"), NULL));
    done_us[2] = kv_now_us();
    const kv_op put = {KV_OP_PUT, .key = TEXT("held"), .deadline_us = kv_now_us() + 300000};
    if (kv_execute(reader, &put, NULL) != KV_OK) { /* On a slow machine the turn may be over. */
        assert_non_null(strstr(kv_client_error(reader), "transaction has its turn"));
    }
    kv_client_close(&reader);
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
    assert_in_range(done_us[0] - began_us, 1000000, 10000000);
    assert_true(done_us[1] <= done_us[0] && done_us[2] <= done_us[0]);
}

static kv_status spoil(kv_tx *tx, void *context)
{
    const kv_op *read = context;
    (void)kv_tx_execute(tx, &(kv_op){KV_OP_GET, .key = TEXT("calm")}, NULL);
    (void)kv_tx_execute(tx, read, NULL);
    OK(kv_incr(client, TEXT("own"), 1, NULL));
    return kv_tx_execute(tx, &(kv_op){KV_OP_DELETE, .key = TEXT("calm")}, NULL);
}

CASE(a_conflict_names_its_cause)
{
    kv_op get = {KV_OP_GET, .key = TEXT("own")};
    kv_op scan = {KV_OP_SCAN, .from = TEXT("o"), .to = TEXT("p")};
    assert_int_equal(kv_transact(client, spoil, &get, 200), KV_CONFLICT);
    assert_non_null(strstr(kv_client_error(client), "(the key 'own'), and no time is left"));
    assert_non_null(strstr(kv_client_error(client), "a guarded kv_txn"));
    kv_tx *tx = NULL;
    OK(kv_tx_begin(client, &tx));
    OK(spoil(tx, &scan));
    assert_int_equal(kv_tx_commit(tx), KV_CONFLICT);
    assert_non_null(strstr(kv_client_error(client), "(the range from 'o' to 'p')"));
    kv_tx_free(&tx);
}

CASE(a_conflict_is_retried)
{
    static writer *const writers[] = {transfer};
    const int64_t before = alice();
    start_rivals(writers, 3);
    await_commits(50);
    stop_rivals();
    assert_int_equal(alice(), before + commits);
}

/* ---- Round trips and log entries ---- */

static kv_status scan_tag(kv_tx *tx, kv_op_code code, const char *from, const char *to)
{
    return kv_tx_execute(tx, &(kv_op){code, .from = TEXT(from), .to = TEXT(to), .limit = 2}, NULL);
}

CASE(a_page_within_a_tag_takes_one_round_trip_and_still_checks_the_earlier_reads)
{
    const char *const keys[] = {"{t}a1", "{t}a2", "{t}a3", "{t}b1", "{t}b2", "{t}b3", "{t}c1"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        OK(kv_put(client, TEXT(keys[i]), TEXT("")));
    }
    uint64_t fewest = UINT64_MAX; /* A client may send other frames meanwhile. */
    for (int i = 0; i < 5; i++) {
        kv_tx *tx = NULL;
        OK(kv_tx_begin(client, &tx));
        const uint64_t before = client->frames_out;
        OK(scan_tag(tx, KV_OP_SCAN, "{t}a", "{t}b"));
        OK(scan_tag(tx, KV_OP_SCAN_REVERSE, "{t}b", "{t}c"));
        OK(scan_tag(tx, KV_OP_SCAN, "{t}c", "{t}d"));
        fewest = MIN(fewest, client->frames_out - before);
        OK(kv_put(client, TEXT("{t}b1"), TEXT("beyond the page")));
        OK(scan_tag(tx, KV_OP_SCAN, "{t}x", "{t}y"));
        OK(kv_put(client, TEXT("{t}b2"), TEXT("within it")));
        assert_int_equal(scan_tag(tx, KV_OP_SCAN, "{t}y", "{t}z"), KV_CONFLICT);
        kv_tx_free(&tx);
    }
    assert_int_equal(fewest, 3);
}

CASE(a_new_client_reads_moved_keys_without_the_log)
{
    OK(kv_create(client, TEXT("away"), TEXT("1"), 1));
    OK(kv_create(client, TEXT("abroad"), TEXT("1"), 2));
    const kv_bytes keys[] = {TEXT("away"), TEXT("abroad")};
    for (uint32_t partition = 1; partition <= 2; partition++) {
        OK(kv_move(client, keys, 2, partition, NULL));
        kv_client *fresh = open_client();
        kv_tx *tx = NULL;
        OK(kv_tx_begin(fresh, &tx));
        OK(kv_tx_execute(tx, &(kv_op){KV_OP_MGET, .keys = keys, .count = 2}, NULL));
        /* Every ordered command needs a session, which the oracle gives. */
        assert_int_equal(client_counters(fresh->core).oracle_requests, 0);
        kv_tx_free(&tx);
        kv_client_close(&fresh);
    }
}

CASES_MAIN(begin, finish)
