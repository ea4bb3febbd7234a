/* SPDX-License-Identifier: Apache-2.0 */
/* large_commands ENDPOINTS COUNT [PID]: runs every kind of command on COUNT keys, at home, moved
 * and locked, in a cluster of at least two partitions. With the PID of a node it prints the
 * processor time of that node's event loop for each. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/kv.h"

#define PATIENCE_MS 120000
#define KEYS_MAX    16384
#define VALUE_BYTES 100

static kv_client *client;
static const char *node_pid;
static uint32_t count;
static char names[KEYS_MAX][16], value[VALUE_BYTES];
static kv_bytes keys[KEYS_MAX], values[KEYS_MAX];
static kv_step steps[KEYS_MAX];

static void require(bool holds, const char *what)
{
    if (!holds) {
        fprintf(stderr, "%s failed: %s\n", what, kv_client_error(client));
        exit(1);
    }
}

static double loop_ms(void)
{
    char text[128] = "";
    (void)snprintf(text, sizeof text, "/proc/%s/schedstat", node_pid);
    FILE *file = fopen(text, "re");
    require(file != NULL && fgets(text, sizeof text, file) != NULL && fclose(file) == 0,
            "schedstat");
    return strtod(text, NULL) / 1e6;
}

/* The caller frees the result. */
static kv_result *run(const char *what, kv_op op)
{
    const double before_ms = node_pid == NULL ? 0 : loop_ms();
    kv_result *result = NULL;
    require(kv_execute(client, &op, &result) == KV_OK, what);
    if (node_pid != NULL) {
        printf("%-28s %6.1f ms\n", what, loop_ms() - before_ms);
    }
    return result;
}

static kv_op on_keys(kv_op_code code)
{
    return (kv_op){.code = code, .keys = keys, .values = values, .count = count};
}

static kv_op on_steps(kv_step_code code, char letter)
{
    memset(value, letter, sizeof value);
    for (uint32_t i = 0; i < count; i++) {
        steps[i] = kv_step_of(code, keys[i], values[i]);
    }
    return (kv_op){.code = KV_OP_TXN, .steps = steps, .step_count = count};
}

/* Letter 0: they are absent. */
static void expect_all(char letter)
{
    kv_result *rows = run("mget", on_keys(KV_OP_MGET));
    require(kv_result_count(rows) == count, "a row for each key");
    for (uint32_t i = 0; i < count; i++) {
        const kv_bytes found = kv_result_value(rows, i);
        require(letter == 0 ? !kv_result_present(rows, i)
                            : found.size == VALUE_BYTES && *(const char *)found.data == letter,
                "every key has the last write");
    }
    kv_result_free(rows);
}

static void move_all(uint32_t partition)
{
    kv_op move = on_keys(KV_OP_MOVE);
    move.partition = partition;
    kv_result_free(run("move", move));
    kv_result *places = run("where", on_keys(KV_OP_WHERE));
    for (uint32_t i = 0; i < count; i++) {
        require(kv_result_place(places, i).partition == partition, "every key has moved");
    }
    kv_result_free(places);
}

static void write_by_each_policy(void)
{
    static const char *const texts[] = {"txn, exchange", "txn, borrow", "txn, move"};
    static const kv_policy policies[] = {KV_POLICY_EXCHANGE, KV_POLICY_BORROW, KV_POLICY_MOVE};
    for (int i = 0; i < 3; i++) {
        kv_op txn = on_steps(KV_STEP_PUT, (char)('a' + i));
        txn.policy = policies[i];
        kv_result_free(run(texts[i], txn));
        expect_all((char)('a' + i));
    }
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    (void)result;
    require(status == KV_OK, "the write that waited");
    *(bool *)context = true;
}

/* The holder overtakes a waiting write of the same keys, which then comes last. */
static void write_under_lock(void)
{
    kv_op lock = on_keys(KV_OP_LOCK);
    bool done = false;
    lock.ttl_ms = PATIENCE_MS;
    kv_result *held = run("lock", lock);
    const kv_token token = kv_result_token(held);
    kv_result_free(held);
    kv_op txn = on_steps(KV_STEP_PUT, 'w');
    txn.no_wait = true;
    require(kv_execute(client, &txn, NULL) == KV_LOCKED, "a write that does not wait");
    txn.no_wait = false;
    require(kv_submit(client, &txn, on_done, &done) == KV_OK, "submitting");
    txn = on_steps(KV_STEP_PUT, 'h');
    txn.token = token;
    kv_result_free(run("txn under the lock", txn));
    require(!done, "a write waits for the lock");
    kv_result_free(run("unlock", (kv_op){.code = KV_OP_UNLOCK, .token = token}));
    while (!done) {
        (void)kv_client_run(client, -1);
    }
    expect_all('w');
}

static kv_status rewrite_half(kv_tx *tx, void *context)
{
    kv_op op = on_keys(KV_OP_MGET);
    (void)context;
    op.count = count / 2;
    const kv_status status = kv_tx_execute(tx, &op, NULL);
    op.code = KV_OP_MPUT;
    return status == KV_OK ? kv_tx_execute(tx, &op, NULL) : status;
}

static kv_status read_first_keys(kv_tx *tx, void *context)
{
    kv_op op = on_keys(KV_OP_MGET);
    op.count = *(const uint32_t *)context;
    return kv_tx_execute(tx, &op, NULL);
}

/* The values exceed one answer, so the transaction has to read them in parts. */
static void read_large_values(void)
{
    static char large[5000];
    uint32_t rows = count < 1000 ? count : 1000;
    for (uint32_t i = 0; i < rows; i++) {
        require(kv_put(client, keys[i], kv_bytes_of(large, sizeof large)) == KV_OK, "a put");
    }
    require(kv_transact(client, read_first_keys, &rows, 0) == KV_OK, "reading 5 MB");
}

int main(int argc, char **argv)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = PATIENCE_MS};
    count = argc < 3 ? 0 : (uint32_t)strtoul(argv[2], NULL, 10);
    node_pid = argc > 3 ? argv[3] : NULL;
    if (count < 2 || count > KEYS_MAX || kv_client_open(argv[1], &options, &client) != KV_OK) {
        return 2;
    }
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = kv_bytes_of(names[i], (size_t)snprintf(names[i], sizeof names[i], "large:%u", i));
        values[i] = kv_bytes_of(value, sizeof value);
    }
    read_large_values();
    write_by_each_policy();
    move_all(2);
    write_under_lock();
    require(kv_transact(client, rewrite_half, NULL, 0) == KV_OK, "an interactive transaction");
    kv_result_free(run("txn that deletes moved keys", on_steps(KV_STEP_DELETE, 'd')));
    expect_all(0);
    kv_op mput = on_keys(KV_OP_MPUT);
    mput.ttl_ms = PATIENCE_MS;
    kv_result_free(run("mput with a ttl", mput));
    write_under_lock();
    move_all(1);
    kv_result_free(run("delete of moved keys", on_keys(KV_OP_DELETE)));
    expect_all(0);
    kv_client_close(&client);
    return 0;
}
