/* SPDX-License-Identifier: Apache-2.0 */
/* idle_client ENDPOINTS [CLUSTER_FILE]: writes a key, does not run its client until stdin ends, and
 * then asks for the cluster's status and writes again. Prints the status of each step. */
#include <stdio.h>

#include "client/lib/kv.h"

#define PATIENCE_MS 15000

static void tell(kv_status status)
{
    puts(kv_status_name(status));
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    const kv_client_options options = {.struct_size = sizeof options,
                                       .timeout_ms = PATIENCE_MS,
                                       .cluster_path = argc > 2 ? argv[2] : NULL};
    const kv_bytes key = kv_bytes_of("idle", 4);
    kv_client *client = NULL;
    kv_cluster_status *status = NULL;
    if (argc < 2 || kv_client_open(argv[1], &options, &client) != KV_OK) {
        return 2;
    }
    tell(kv_put(client, key, key));
    while (getchar() != EOF) {
    }
    tell(kv_cluster_status_get(client, PATIENCE_MS, &status));
    tell(kv_put(client, key, key));
    kv_cluster_status_free(status);
    kv_client_close(&client);
    return 0;
}
