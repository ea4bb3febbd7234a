/* SPDX-License-Identifier: Apache-2.0 */
/* health_calls: batches that wait, members that were outvoted, and how calls have run. */
#include <stdlib.h>

#include "client/kvctl/health.h"
#include "client/kvctl/report.h"

static long long outvoted(const kv_cluster_status *status, uint32_t i)
{
    long long sum = 0;
    for (unsigned group = 1; group < KV_GROUPS_MAX; group++) {
        char name[sizeof "outvoted.4294967295"];
        snprintf(name, sizeof name, "outvoted.%u", group);
        sum += strtoll(kv_cluster_status_node_note(status, i, name), NULL, 10);
    }
    return sum;
}

void kvctl_health_judge_calls(const kv_cluster_status *status, struct kvctl_health *health)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const char *alarm = kv_cluster_status_node_note(status, i, "calls_alarm");
        const unsigned node = kv_cluster_status_node(status, i).node;
        const long long times = outvoted(status, i);
        if (alarm[0] != '\0') {
            json_array_append_new(health->problems, kvctl_text_json("node %u: %s", node, alarm));
        }
        if (times > 0) {
            json_array_append_new(
                health->warnings,
                kvctl_text_json("node %u was outvoted on %lld batches of calls; where calls name "
                                "all their rows, that is a fault",
                                node, times));
        }
    }
}

void kvctl_health_calls_json(const kv_cluster_status *status, uint32_t i, json_t *node)
{
    static const char *const fields[] = {"calls", "redone", "order", "declared", "turns", "verify"};
    const char *numbers = kv_cluster_status_node_note(status, i, "calls");
    if (numbers[0] == '\0') {
        return;
    }
    json_t *calls = json_pack("{sI}", "outvoted", (json_int_t)outvoted(status, i));
    for (size_t f = 0; f < sizeof fields / sizeof fields[0]; f++) {
        char *end = NULL;
        json_object_set_new(calls, fields[f], json_integer(strtoll(numbers, &end, 10)));
        numbers = end;
    }
    json_object_set_new(node, "calls", calls);
}
