/* SPDX-License-Identifier: Apache-2.0 */
/* kvsize ENDPOINTS OPERATION FIRST KEYS BATCH CLIENTS COMMANDS: the load of bench/scripts/size.py.
 *
 * It sends COMMANDS commands, CLIENTS at a time, on the KEYS numbered keys from FIRST on. A command
 * has BATCH keys. With 0 commands it runs until its input ends. It prints the commands that it has
 * completed, the seconds that they took, and the longest one's milliseconds. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/kv.h"
#include "multicast/base/prng.h"

#define KEY_BYTES   23
#define VALUE_BYTES 100
#define BATCH_MAX   16384
#define CLIENTS_MAX 1024

/* The input is looked at so often. */
#define LOOK_US 10000

static const struct operation {
    const char *name;
    kv_op_code one, several;
    bool in_order; /* false: the keys are chosen at random */
} operations[] = {
    {"fill", KV_OP_PUT, KV_OP_MPUT, true},     {"put", KV_OP_PUT, KV_OP_MPUT, false},
    {"get", KV_OP_GET, KV_OP_MGET, false},     {"delete", KV_OP_DELETE, KV_OP_DELETE, true},
    {"count", KV_OP_COUNT, KV_OP_COUNT, true}, {"first", KV_OP_SCAN, KV_OP_SCAN, true},
};

static struct {
    const struct operation *operation;
    uint64_t first, keys, batch, clients, commands;
    struct kv_prng prng;
    uint64_t sent, done, longest_us;
    uint64_t began_us[CLIENTS_MAX]; /* when each client's command began; 0: it is idle */
    kv_client *client;
} load;

static void require(kv_status status)
{
    if (status != KV_OK && status != KV_NOT_FOUND) {
        (void)fprintf(stderr, "kvsize: %s: %s\n", kv_status_name(status),
                      load.client == NULL ? "no client" : kv_client_error(load.client));
        _Exit(EXIT_FAILURE);
    }
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    uint64_t *began_us = context;
    const uint64_t took_us = kv_now_us() - *began_us;
    (void)result;
    require(status);
    load.longest_us = took_us > load.longest_us ? took_us : load.longest_us;
    load.done++;
    *began_us = 0;
}

/* Valid until the slot is used again. */
static kv_bytes key_of(size_t slot, uint64_t number)
{
    static char names[BATCH_MAX][KEY_BYTES + 1];
    (void)snprintf(names[slot], sizeof names[slot], "k%022llu", (unsigned long long)number);
    return kv_bytes_of(names[slot], KEY_BYTES);
}

static void submit(uint64_t *began_us)
{
    static const char value[VALUE_BYTES];
    static kv_bytes keys[BATCH_MAX], values[BATCH_MAX];
    const uint64_t share = load.keys / load.batch; /* so drawn keys ascend, and differ */
    kv_op op = {.code = load.batch == 1 ? load.operation->one : load.operation->several};
    for (size_t i = 0; i < load.batch; i++) {
        const uint64_t number = load.operation->in_order
                                    ? (load.sent * load.batch + i) % load.keys
                                    : i * share + kv_prng_next(&load.prng) % share;
        keys[i] = key_of(i, load.first + number);
        values[i] = kv_bytes_of(value, sizeof value);
    }
    if (op.code == KV_OP_COUNT || op.code == KV_OP_SCAN) {
        op.from = key_of(0, load.first);
        op.to = key_of(1, load.first + load.keys);
        op.limit = op.code == KV_OP_SCAN;
    } else if (load.batch == 1) {
        op.key = keys[0];
        op.value = values[0];
    } else {
        op.keys = keys;
        op.values = values;
        op.count = (uint32_t)load.batch;
    }
    *began_us = kv_now_us();
    require(kv_submit(load.client, &op, on_done, began_us));
    load.sent++;
}

static void run(void)
{
    uint64_t commands = load.commands == 0 ? UINT64_MAX : load.commands;
    for (uint64_t look_us = 0; load.done < commands;) {
        for (size_t i = 0; i < load.clients && load.sent < commands; i++) {
            if (load.began_us[i] == 0) {
                submit(&load.began_us[i]);
            }
        }
        (void)kv_client_run(load.client, LOOK_US / 1000);
        if (load.commands == 0 && kv_now_us() >= look_us) {
            look_us = kv_now_us() + LOOK_US;
            commands = poll(&(struct pollfd){.events = POLLIN}, 1, 0) > 0 ? load.sent : commands;
        }
    }
}

static bool read_arguments(char **words)
{
    uint64_t *const numbers[] = {&load.first, &load.keys, &load.batch, &load.clients,
                                 &load.commands};
    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++) {
        load.operation =
            strcmp(words[0], operations[i].name) == 0 ? &operations[i] : load.operation;
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        *numbers[i] = strtoull(words[1 + i], NULL, 10);
    }
    return load.operation != NULL && load.batch >= 1 && load.batch <= BATCH_MAX &&
           load.batch <= load.keys && load.clients >= 1 && load.clients <= CLIENTS_MAX;
}

int main(int argc, char **argv)
{
    if (argc != 8 || !read_arguments(argv + 2)) {
        (void)fprintf(stderr, "usage: kvsize ENDPOINTS fill|put|get|delete|count|first FIRST KEYS "
                              "BATCH CLIENTS COMMANDS\n");
        return 2;
    }
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = 600000};
    require(kv_client_open(argv[1], &options, &load.client));
    (void)kv_client_keep_order(load.client, false); /* The callers are unrelated. */
    require(kv_get(load.client, key_of(0, load.first), NULL));
    const uint64_t began_us = kv_now_us();
    kv_prng_init(&load.prng, began_us);
    run();
    printf("%llu %.6f %.3f\n", (unsigned long long)load.done,
           (double)(kv_now_us() - began_us) / 1e6, (double)load.longest_us / 1e3);
    kv_client_close(&load.client);
    return 0;
}
