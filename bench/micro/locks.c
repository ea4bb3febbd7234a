/* SPDX-License-Identifier: Apache-2.0 */
/* kvlocks ENDPOINTS: measures waiting for locks (docs/bench/procedures.md). Prints a line for each
 * measure: its name, a tab, and a number. The cluster needs two partitions. */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/kv.h"

#define CONTENDERS 8
#define PHASE_US   1000000
#define BLOCKED    500

/* Until blocked writes have reached the place where they wait. */
#define SETTLE_MS 700

static const char *endpoints;
static kv_bytes keys[2]; /* on two partitions */
static atomic_bool is_over;
static atomic_uint grants;

static void require(kv_client *client, kv_status status)
{
    if (status != KV_OK) {
        (void)fprintf(stderr, "kvlocks: %s: %s\n", kv_status_name(status), kv_client_error(client));
        _Exit(EXIT_FAILURE);
    }
}

static kv_client *open_client(void)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = 60000};
    kv_client *client = NULL;
    if (kv_client_open(endpoints, &options, &client) != KV_OK) {
        (void)fprintf(stderr, "kvlocks: cannot open a client for '%s'\n", endpoints);
        _Exit(EXIT_FAILURE);
    }
    (void)kv_client_keep_order(client, false); /* The callers are unrelated. */
    return client;
}

static kv_token lock(kv_client *client, const kv_bytes *key, bool shared)
{
    const kv_op op = {.code = KV_OP_LOCK, .key = *key, .shared = shared, .ttl_ms = 60000};
    kv_result *result = NULL;
    require(client, kv_execute(client, &op, &result));
    const kv_token token = kv_result_token(result);
    kv_result_free(result);
    return token;
}

static void unlock(kv_client *client, kv_token token)
{
    require(client, kv_execute(client, &(kv_op){.code = KV_OP_UNLOCK, .token = token}, NULL));
}

struct contender {
    pthread_t thread;
    const kv_bytes *key;
    bool shared;
};

static void *contend(void *context)
{
    const struct contender *contender = context;
    kv_client *client = open_client();
    while (!is_over) {
        unlock(client, lock(client, contender->key, contender->shared));
        grants++;
    }
    kv_client_close(&client);
    return NULL;
}

struct phase {
    const char *name;
    uint32_t contenders, locked_keys;
    bool shared;
    uint32_t written_keys; /* 0: count the grants instead of timing writes */
};

static void measure_beside(kv_client *client, const struct phase *phase)
{
    struct contender contenders[CONTENDERS];
    uint64_t longest_us = 0;
    is_over = false;
    for (uint32_t i = 0; i < phase->contenders; i++) {
        contenders[i] =
            (struct contender){.key = &keys[i % phase->locked_keys], .shared = phase->shared};
        if (pthread_create(&contenders[i].thread, NULL, contend, &contenders[i]) != 0) {
            require(client, KV_BUSY);
        }
    }
    (void)poll(NULL, 0, 100);
    grants = 0;
    for (const uint64_t until_us = kv_now_us() + PHASE_US; kv_now_us() < until_us;) {
        const uint64_t began_us = kv_now_us();
        if (phase->written_keys == 1) {
            require(client, kv_put(client, keys[0], keys[0]));
        } else if (phase->written_keys == 2) {
            require(client, kv_mput(client, keys, keys, 2));
        }
        const uint64_t took_us = kv_now_us() - began_us;
        longest_us = took_us > longest_us ? took_us : longest_us;
        (void)poll(NULL, 0, 5);
    }
    (void)printf("%s\t%.1f\n", phase->name,
                 phase->written_keys == 0 ? grants * 1e6 / PHASE_US : (double)longest_us / 1e3);
    is_over = true;
    for (uint32_t i = 0; i < phase->contenders; i++) {
        (void)pthread_join(contenders[i].thread, NULL);
    }
}

static void on_written(void *client, kv_status status, kv_result *result)
{
    (void)result;
    require(client, status);
}

static void measure_blocked(kv_client *client, const char *name, kv_op op)
{
    const kv_token token = lock(client, &keys[0], /* shared */ false);
    for (uint32_t i = 0; i < BLOCKED; i++) {
        require(client, kv_submit(client, &op, on_written, client));
    }
    (void)kv_client_run(client, SETTLE_MS);
    const uint64_t began_us = kv_now_us();
    unlock(client, token);
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
    (void)printf("%s\t%.1f\n", name, (double)(kv_now_us() - began_us) / 1e3);
}

int main(int argc, char **argv)
{
    static const struct phase phases[] = {
        {"locks/s of one client", 1, 1, false, 0},
        {"hand-overs/s", CONTENDERS, 1, false, 0},
        {"longest put beside exclusive locks, ms", CONTENDERS, 1, false, 1},
        {"longest put beside shared locks, ms", CONTENDERS, 1, true, 1},
        {"longest MPUT of two keys that are locked in turn, ms", CONTENDERS, 2, false, 2},
    };
    static char names[2] = "aa";
    if (argc != 2) {
        (void)fputs("usage: kvlocks ENDPOINTS\n", stderr);
        return EXIT_FAILURE;
    }
    endpoints = argv[1];
    kv_client *client = open_client();
    keys[0] = kv_bytes_of(&names[0], 1);
    keys[1] = kv_bytes_of(&names[1], 1);
    require(client, kv_put(client, keys[0], keys[0]));
    while (names[1] < 'z' &&
           kv_client_partition_of(client, keys[0]) == kv_client_partition_of(client, keys[1])) {
        names[1]++;
    }
    for (size_t i = 0; i < sizeof phases / sizeof phases[0]; i++) {
        measure_beside(client, &phases[i]);
    }
    measure_blocked(client, "500 blocked appends end after the unlock, ms",
                    (kv_op){.code = KV_OP_APPEND, .key = keys[0], .value = keys[0]});
    measure_blocked(client, "500 blocked MPUTs of two partitions, ms",
                    (kv_op){.code = KV_OP_MPUT, .keys = keys, .values = keys, .count = 2});
    kv_client_close(&client);
    return EXIT_SUCCESS;
}
