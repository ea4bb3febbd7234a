/* SPDX-License-Identifier: Apache-2.0 */
/* passing_clients ENDPOINTS CLIENTS WRITES close|die: so many clients, one after the other, each
 * have WRITES increments of at most 1,000 keys in flight. Then each closes, or its process ends. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/lib/kv.h"

#define KEYS        1000
#define PATIENCE_MS 60000

static void count_failure(void *context, kv_status status, kv_result *result)
{
    (void)result;
    *(int *)context += status != KV_OK;
}

/* Return the open client, or NULL after a failure. */
static kv_client *write_keys(const char *endpoints, long first, long writes)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = PATIENCE_MS};
    kv_client *client = NULL;
    int failures = kv_client_open(endpoints, &options, &client) != KV_OK;
    for (long i = 0; i < writes && failures == 0; i++) {
        char name[32];
        const int size = snprintf(name, sizeof name, "passing:%ld", (first + i) % KEYS);
        const kv_bytes key = kv_bytes_of(name, (size_t)size);
        /* Increments are not bundled, so each of them leaves a record. */
        const kv_op op = {KV_OP_INCR, .key = key, .number = 1};
        failures += kv_submit(client, &op, count_failure, &failures) != KV_OK;
    }
    while (client != NULL && kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
    return failures == 0 ? client : NULL;
}

int main(int argc, char **argv)
{
    if (argc != 5) {
        return 2;
    }
    const long clients = strtol(argv[2], NULL, 10), writes = strtol(argv[3], NULL, 10);
    for (long i = 0; i < clients; i++) {
        int failed = 0;
        if (strcmp(argv[4], "close") == 0) {
            kv_client *client = write_keys(argv[1], i, writes);
            failed = client == NULL;
            kv_client_close(&client);
        } else if (fork() == 0) {
            _exit(write_keys(argv[1], i, writes) == NULL);
        } else if (wait(&failed) < 0) {
            failed = 1;
        }
        if (failed != 0) {
            fprintf(stderr, "a write of client %ld has failed\n", i);
            return 1;
        }
    }
    return 0;
}
