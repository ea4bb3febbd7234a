/* SPDX-License-Identifier: Apache-2.0 */
/* health_keys: whether a cluster is closed, and whom it has refused. */
#include <stdlib.h>
#include <string.h>

#include "client/kvctl/health/health.h"
#include "multicast/base/note.h"

static long long number_of(const kv_cluster_status *status, uint32_t i, const char *name)
{
    return strtoll(kv_cluster_status_node_note(status, i, name), NULL, 10);
}

void kvctl_health_keys_json(const kv_cluster_status *status, uint32_t i, json_t *node)
{
    const char *security = kv_cluster_status_node_note(status, i, NOTE_SECURITY);
    const long long ends_s = number_of(status, i, NOTE_KEY_ENDS);
    if (security[0] != '\0') {
        json_object_set_new(node, "security", json_string(security));
        json_object_set_new(node, "refused", json_integer(number_of(status, i, NOTE_REFUSED)));
        json_object_set_new(node, "key_ends", ends_s == 0 ? json_null() : json_integer(ends_s));
    }
}

void kvctl_health_print_keys(const kv_cluster_status *status, const char *dir_option, FILE *file)
{
    unsigned long long refused = 0;
    bool told = false;
    bool closed = true;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const char *security = kv_cluster_status_node_note(status, i, NOTE_SECURITY);
        told = told || security[0] != '\0';
        closed = closed &&
                 (!kv_cluster_status_node(status, i).reachable || strcmp(security, "keys") == 0);
        refused += (unsigned long long)number_of(status, i, NOTE_REFUSED);
    }
    if (told && closed) {
        fprintf(file, "mutual TLS is required; %llu refusals\n", refused);
    } else if (told) {
        fprintf(file,
                "TLS is not required (enable it with 'kvctl cluster secure%s'); %llu refusals\n",
                dir_option, refused);
    }
}
