/* SPDX-License-Identifier: Apache-2.0 */
/* lock_again: one client takes a lock again as soon as its UNLOCK is answered, so its LOCK never
 * waits in the line. Another client writes the key. The program prints the most grants that one
 * write had to wait through. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/kv.h"

#define WRITES     16
#define HOLD_US    100000
#define TIMEOUT_US 60000000

static void check(const char *what, kv_status status)
{
    if (status != KV_OK) {
        fprintf(stderr, "%s failed: %s\n", what, kv_status_text(status));
        exit(1);
    }
}

static void on_written(void *context, kv_status status, kv_result *result)
{
    (void)context, (void)result;
    check("a write", status);
}

static kv_token execute(kv_client *client, const char *what, kv_op op)
{
    kv_result *result = NULL;
    op.deadline_us = kv_now_us() + TIMEOUT_US;
    check(what, kv_execute(client, &op, &result));
    const kv_token token = kv_result_token(result);
    kv_result_free(result);
    return token;
}

/* Return whether the write has ended while the lock was held for HOLD_US. */
static bool hold(kv_client *writer)
{
    const uint64_t until = kv_now_us() + HOLD_US;
    while (kv_client_outstanding(writer) > 0 && kv_now_us() < until) {
        (void)kv_client_run(writer, 1);
    }
    return kv_client_outstanding(writer) == 0;
}

int main(int argc, char **argv)
{
    const kv_bytes key = kv_bytes_of("again", 5);
    const kv_op lock = {.code = KV_OP_LOCK, .keys = &key, .count = 1, .ttl_ms = 60000};
    kv_op put = {.code = KV_OP_PUT, .key = key, .value = key};
    kv_client *locker = NULL;
    kv_client *writer = NULL;
    if (argc != 2) {
        fprintf(stderr, "usage: lock_again ENDPOINTS\n");
        return 2;
    }
    check("opening a client", kv_client_open(argv[1], NULL, &locker));
    check("opening a client", kv_client_open(argv[1], NULL, &writer));
    (void)execute(writer, "the first write", put);
    kv_token token = execute(locker, "a lock", lock);
    unsigned most = 0;
    for (unsigned i = 0; i < WRITES; i++) {
        unsigned grants = 0;
        put.deadline_us = kv_now_us() + TIMEOUT_US;
        check("a write", kv_submit(writer, &put, on_written, NULL));
        for (; !hold(writer); grants++) {
            (void)execute(locker, "an unlock", (kv_op){.code = KV_OP_UNLOCK, .token = token});
            token = execute(locker, "a lock", lock);
        }
        most = grants > most ? grants : most;
    }
    (void)execute(locker, "an unlock", (kv_op){.code = KV_OP_UNLOCK, .token = token});
    printf("%u\n", most);
    kv_client_close(&writer);
    kv_client_close(&locker);
    return 0;
}
