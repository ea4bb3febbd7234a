/* SPDX-License-Identifier: Apache-2.0 */
/* placed_delete ENDPOINTS KEY: locks a key, deletes it with the token, and prints the status of
 * that. Exits with 0 if the lock is still held afterwards. */
#include <stdio.h>
#include <string.h>

#include "client/lib/kv.h"

#define PATIENCE_MS 30000

int main(int argc, char **argv)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = PATIENCE_MS};
    const kv_lock_options lock = {.ttl_ms = PATIENCE_MS};
    kv_client *client = NULL;
    if (argc != 3 || kv_client_open(argv[1], &options, &client) != KV_OK) {
        return 2;
    }
    kv_op op = {.code = KV_OP_DELETE, .key = kv_bytes_of(argv[2], strlen(argv[2]))};
    kv_status status = kv_lock(client, &op.key, 1, &lock, &op.token);
    if (status == KV_OK) {
        puts(kv_status_name(kv_execute(client, &op, NULL)));
        status = kv_unlock(client, op.token);
    }
    kv_client_close(&client);
    return status == KV_OK ? 0 : 1;
}
