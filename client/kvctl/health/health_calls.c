/* SPDX-License-Identifier: Apache-2.0 */
/* health_calls: how the calls of a node have run. */
#include <stdlib.h>

#include "client/kvctl/health/health.h"
#include "client/kvctl/cli/report.h"
#include "multicast/base/note.h"

struct kvctl_call_threads kvctl_health_call_threads(const kv_cluster_status *status, uint32_t i)
{
    char *rest = NULL;
    struct kvctl_call_threads ret;
    ret.threads = strtoll(kv_cluster_status_node_note(status, i, NOTE_CALL_THREADS), &rest, 10);
    ret.busy = strtoll(rest, &rest, 10);
    ret.ahead = strtoll(rest, &rest, 10);
    return ret;
}

void kvctl_health_calls_json(const kv_cluster_status *status, uint32_t i, json_t *node)
{
    static const char *const fields[] = {"calls", "redone", "order", "declared", "turns", "verify"};
    const char *numbers = kv_cluster_status_node_note(status, i, NOTE_CALLS);
    if (numbers[0] == '\0') {
        return;
    }
    json_t *calls = json_pack("{sI sI}", "outvoted", (json_int_t)health_outvoted(status, i),
                              "ahead", kvctl_health_call_threads(status, i).ahead);
    for (size_t f = 0; f < sizeof fields / sizeof fields[0]; f++) {
        char *end = NULL;
        json_object_set_new(calls, fields[f], json_integer(strtoll(numbers, &end, 10)));
        numbers = end;
    }
    json_object_set_new(node, "calls", calls);
}
