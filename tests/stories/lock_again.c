/* SPDX-License-Identifier: Apache-2.0 */
/* Releases the lock of the key "k", locks it again without waiting for the end, and prints the
 * status of a read. usage: story_lock_again ENDPOINTS TOKEN_CLOCK TOKEN_GROUP */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/kv.h"

int main(int argc, char **argv)
{
    kv_client *client = NULL;
    if (argc != 4 || kv_client_open(argv[1], NULL, &client) != KV_OK) {
        return EXIT_FAILURE;
    }
    const kv_token held = {strtoull(argv[2], NULL, 10), (uint16_t)strtoul(argv[3], NULL, 10)};
    kv_op get = {.code = KV_OP_GET, .key = kv_bytes_of("k", 1)};
    kv_status status = kv_execute(client, &(kv_op){.code = KV_OP_UNLOCK, .token = held}, NULL);
    status = status == KV_OK ? kv_lock(client, &get.key, 1, NULL, &get.token) : status;
    status = status == KV_OK ? kv_execute(client, &get, NULL) : status;
    puts(kv_status_name(status));
    kv_client_close(&client);
    return EXIT_SUCCESS;
}
