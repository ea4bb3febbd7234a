/* SPDX-License-Identifier: Apache-2.0 */
/* kvsnapshots: what snapshots and transactions cost in a running cluster. Prints one round of
 * measurements as JSON, for bench/scripts/snapshots.sh. */
#include "client/lib/kv.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define KEYS        10000
#define WRITERS     64
#define OPENINGS    15
#define COMMITS     300
#define SAMPLES_MAX 100000

/* Closed-loop puts on a thread of their own. */
static struct {
    kv_client *client;
    atomic_bool over;
    atomic_uint_fast64_t done, slowest_us;
    uint64_t sent, began_us[WRITERS], samples[SAMPLES_MAX];
} writers;

static void check(kv_status status, const char *what)
{
    if (status != KV_OK) {
        fprintf(stderr, "kvsnapshots: %s: %s\n", what, kv_status_text(status));
        _Exit(EXIT_FAILURE);
    }
}

static int ascending(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

static double median(uint64_t *samples, size_t count)
{
    qsort(samples, count, sizeof *samples, ascending);
    const uint64_t middle = samples[count / 2];
    return (double)middle;
}

static void wait_ms(long ms)
{
    (void)nanosleep(&(struct timespec){ms / 1000, ms % 1000 * 1000000}, NULL);
}

static void put_next(void *context, kv_status status, kv_result *result)
{
    static const char value[100];
    uint64_t *began_us = context;
    const uint64_t now = kv_now_us();
    char key[16];
    check(status, "a put");
    if (result != NULL) {
        writers.samples[writers.done++ % SAMPLES_MAX] = now - *began_us;
        if (now - *began_us > writers.slowest_us) {
            writers.slowest_us = now - *began_us;
        }
    }
    *began_us = now;
    const int size = snprintf(key, sizeof key, "w:%u", (unsigned)(writers.sent++ % KEYS));
    const kv_op op = {
        .code = KV_OP_PUT, .key = {key, (size_t)size}, .value = {value, sizeof value}};
    check(writers.over ? KV_OK : kv_submit(writers.client, &op, put_next, began_us), "a put");
}

static void *write_on(void *unused)
{
    for (size_t i = 0; i < WRITERS; i++) {
        put_next(&writers.began_us[i], KV_OK, NULL);
    }
    while (kv_client_outstanding(writers.client) > 0) {
        (void)kv_client_run(writers.client, -1);
    }
    return unused;
}

static double puts_in_a_second(void)
{
    const uint64_t before = writers.done;
    wait_ms(1000);
    return (double)(writers.done - before);
}

static kv_snapshot *open_snapshot(kv_client *client)
{
    kv_snapshot *snapshot = NULL;
    check(kv_snapshot_open(client, kv_bytes_of("w:", 2), kv_bytes_of("w;", 2), 0, &snapshot),
          "opening a snapshot");
    return snapshot;
}

static void measure_snapshots(kv_client *client)
{
    uint64_t opening[OPENINGS], slowest[OPENINGS];
    pthread_t thread;
    check(pthread_create(&thread, NULL, write_on, NULL) == 0 ? KV_OK : KV_BUSY, "a thread");
    wait_ms(300);
    double without = puts_in_a_second() / 2;
    kv_snapshot *snapshot = open_snapshot(client);
    const double with = puts_in_a_second();
    check(kv_snapshot_execute(snapshot, &(kv_op){.code = KV_OP_COUNT}, NULL), "a count");
    kv_snapshot_close(&snapshot);
    without += puts_in_a_second() / 2;
    for (size_t i = 0; i < OPENINGS; i++) {
        wait_ms(100);
        const uint64_t began = kv_now_us();
        writers.slowest_us = 0;
        snapshot = open_snapshot(client);
        opening[i] = kv_now_us() - began;
        /* The puts that were held back are the next to finish. */
        for (const uint64_t done = writers.done; writers.done < done + WRITERS;) {
            (void)nanosleep(&(struct timespec){0, 200000}, NULL);
        }
        slowest[i] = writers.slowest_us;
        kv_snapshot_close(&snapshot);
    }
    writers.over = true;
    (void)pthread_join(thread, NULL);
    printf(
        "\"puts\":%.0f,\"puts_beside\":%.0f,\"put_us\":%.0f,\"open_us\":%.0f,\"slowest_us\":%.0f",
        without, with,
        median(writers.samples, writers.done < SAMPLES_MAX ? writers.done : SAMPLES_MAX),
        median(opening, OPENINGS), median(slowest, OPENINGS));
}

static kv_status read_and_write(kv_tx *tx, void *keys)
{
    const kv_status status =
        kv_tx_execute(tx, &(kv_op){.code = KV_OP_MGET, .keys = keys, .count = 2}, NULL);
    const kv_op write = {.code = KV_OP_MPUT, .keys = keys, .values = keys, .count = 2};
    return status == KV_OK ? kv_tx_execute(tx, &write, NULL) : status;
}

/* On two keys in different partitions. */
static void measure_transactions(kv_client *client)
{
    static uint64_t txn[COMMITS], transact[COMMITS];
    char other = 'b';
    kv_bytes keys[] = {{"a", 1}, {&other, 1}};
    check(kv_put(client, keys[0], keys[0]), "a put");
    while (other < 'v' &&
           kv_client_partition_of(client, keys[0]) == kv_client_partition_of(client, keys[1])) {
        other++;
    }
    const kv_step steps[] = {kv_step_of(KV_STEP_GET, keys[0], kv_bytes_of(NULL, 0)),
                             kv_step_of(KV_STEP_GET, keys[1], kv_bytes_of(NULL, 0)),
                             kv_step_of(KV_STEP_PUT, keys[0], keys[0]),
                             kv_step_of(KV_STEP_PUT, keys[1], keys[1])};
    for (size_t i = 0; i < COMMITS; i++) {
        const uint64_t began = kv_now_us();
        check(
            kv_execute(client, &(kv_op){.code = KV_OP_TXN, .steps = steps, .step_count = 4}, NULL),
            "a txn");
        txn[i] = kv_now_us() - began;
        check(kv_transact(client, read_and_write, keys, 0), "a transaction");
        transact[i] = kv_now_us() - began - txn[i];
    }
    printf("\"txn_us\":%.0f,\"transact_us\":%.0f", median(txn, COMMITS), median(transact, COMMITS));
}

int main(int argc, char **argv)
{
    kv_client *client = NULL;
    if (argc != 2) {
        fputs("usage: kvsnapshots HOST:PORT,...\n", stderr);
        return 2;
    }
    check(kv_client_open(argv[1], NULL, &client), "opening a client");
    check(kv_client_open(argv[1], NULL, &writers.client), "opening a client");
    (void)kv_client_keep_order(writers.client, false); /* The callers are unrelated. */
    printf("{");
    measure_transactions(client);
    printf(",");
    measure_snapshots(client);
    printf("}\n");
    kv_client_close(&writers.client);
    kv_client_close(&client);
    return 0;
}
