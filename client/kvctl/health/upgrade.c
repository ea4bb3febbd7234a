/* SPDX-License-Identifier: Apache-2.0 */
/* upgrade: the last step of one. Nodes that $KV_LEVEL_MAX holds back are released; the oracle's
 * leader raises the level as it always does. */
#include "client/kvctl/health/inspect.h"
#include "client/survey/health.h"

/* The level rises within two rounds of HELLO, unless a group has no leader. */
#define RISE_MS 30000
#define LOOK_MS 100

/* The level that the programs of all nodes know. */
static enum kvctl_exit find_common(const struct kvctl_inspect *inspect, uint32_t *ret)
{
    const kv_cluster_status *status = inspect->survey.status;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const kv_node_status node = kv_cluster_status_node(status, i);
        const uint32_t known = (uint32_t)json_integer_value(
            json_object_get(inspect->survey.answers[node.node], "level_known"));
        if (known == 0 || (i > 0 && known != *ret)) {
            return kvctl_fail(
                inspect->options, KVCTL_EXIT_CONDITION,
                "upgrade: node %u %s; all nodes must run the new kvd. Nothing was changed",
                node.node, node.reachable ? "runs a different version" : "does not answer");
        }
        *ret = known;
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit raise_to(struct kvctl_inspect *inspect, uint32_t level)
{
    const uint64_t until_us = kv_now_us() + kvctl_timeout_ms(inspect->options, RISE_MS) * 1000;
    enum kvctl_exit code = KVCTL_EXIT_OK;
    while (code == KVCTL_EXIT_OK && kv_cluster_status_level(inspect->survey.status) < level) {
        if (kv_now_us() >= until_us || kvctl_interrupted()) {
            return kvctl_fail(
                inspect->options, KVCTL_EXIT_IN_DOUBT,
                "upgrade: the feature level has not risen yet; it will once all nodes "
                "are up (see 'kvctl status')");
        }
        code = kvctl_inspect_ask(inspect, 0, json_pack("{ss}", "ask", "upgrade"));
        kvctl_pause(LOOK_MS);
    }
    return code;
}

static void tell_old_formats(const struct kvctl_inspect *inspect)
{
    uint32_t old = 0;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(inspect->survey.status); i++) {
        old += health_old_formats(inspect->survey.status, i);
    }
    if (old > 0) {
        (void)fflush(stdout);
        kvctl_note(inspect->options,
                   "note: some checkpoint files keep an old format until they are copied; run "
                   "'kvctl compact' at a quiet time (docs/operations/upgrade.md)");
    }
}

enum kvctl_exit kvctl_upgrade(struct kvctl_inspect *inspect)
{
    const bool dry = kvctl_given(inspect->options, KVCTL_OPTION_DRY_RUN);
    uint32_t to = 0;
    enum kvctl_exit code = kvctl_inspect_ask(inspect, 0, json_pack("{ss}", "ask", "report"));
    code = code == KVCTL_EXIT_OK ? find_common(inspect, &to) : code;
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    const uint32_t from = kv_cluster_status_level(inspect->survey.status);
    code = dry ? code : raise_to(inspect, to);
    if (code == KVCTL_EXIT_OK && inspect->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{si si sb}", "from", from, "to", to, "dry_run", dry));
    } else if (code == KVCTL_EXIT_OK && from == to) {
        printf("the feature level is already %u\n", to);
    } else if (code == KVCTL_EXIT_OK) {
        printf("the feature level %s from %u to %u\n", dry ? "would rise" : "has risen", from, to);
    }
    if (code == KVCTL_EXIT_OK) {
        tell_old_formats(inspect);
    }
    return code;
}
