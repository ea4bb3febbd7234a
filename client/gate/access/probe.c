/* SPDX-License-Identifier: Apache-2.0 */
/* probe: what a gateway asks and tells the cluster about itself, with its own account. */
#include "client/gate/access/probe.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "client/collections/names.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_shared.h"
#include "client/survey/survey.h"
#include "multicast/net/pump_meter.h"
#include "multicast/wire/message.h"

/* A refusal takes one round trip. */
#define MISMATCH_LOOK_US 200000

void gate_mismatch_follow(struct gate_mismatch *mismatch, kv_client *client)
{
    const kv_op op = {.code = KV_OP_WHERE,
                      .key = gate_bytes(REDIS_OWN_KEY("probe")),
                      .deadline_us = kv_now_us() + MISMATCH_LOOK_US};
    const bool lasts = !kv_is_welcome(client) && kv_execute(client, &op, NULL) != KV_OK &&
                       strstr(kv_client_error(client), "is too old for") != NULL;
    if (lasts && mismatch->text[0] == '\0') {
        (void)snprintf(mismatch->text, sizeof mismatch->text, "%s", kv_client_error(client));
    }
    if (lasts && !mismatch->lasts) {
        (void)fprintf(stderr, "kvgate: %s\n", mismatch->text);
    }
    mismatch->lasts = lasts;
}

/* A question that only the oracle's leader answers. */
kv_status gate_probe(const struct gate *gate, uint64_t timeout_us)
{
    const kv_op op = {.code = gate->is_bft ? KV_OP_GET : KV_OP_WHERE, /* BFT has no oracle */
                      .key = gate_bytes(REDIS_OWN_KEY("probe")),
                      .deadline_us = kv_now_us() + timeout_us};
    kv_client *client = NULL;
    kv_status status = gate_account_take(gate->own, &client);
    if (status == KV_OK) {
        status = kv_execute(client, &op, NULL);
    }
    if (client != NULL && kv_client_is_orphaned(client)) {
        kv_client_close(&client);
    }
    gate_account_give(gate->own, &client);
    return gate->is_bft && status == KV_NOT_FOUND ? KV_OK : status;
}

uint64_t gate_master_name_hash(const char *name)
{
    return name == NULL ? 1 : XXH3_64bits(name, strlen(name)) >> 12 | 2; /* A double holds it. */
}

uint32_t gate_access_hash(const struct gate *gate)
{
    const char *user = gate->anonymous_user == NULL ? "" : gate->anonymous_user;
    return XXH32(user, strlen(user), /* seed */ gate->tls != NULL);
}

/* HTTP has a thread for each connection, so only the Redis listener can be limited by one. */
static void add_threads(const struct gate *gate, json_t *announcement)
{
    static const char *const limits[] = {
        [PUMP_LIMIT_NONE] = NULL, [PUMP_LIMIT_LOOP] = "loop", [PUMP_LIMIT_THREAD] = "io"};
    const struct gate_counters *counters = &gate->counters;
    if (gate->redis_address != NULL) {
        json_object_update_new(announcement, json_pack("{sf sf si ss*}", "loop_cores",
                                                       counters->loop_percent / 100.0, "io_cores",
                                                       counters->io_percent / 100.0, "io_threads",
                                                       (int)counters->io_threads, "saturated",
                                                       limits[atomic_load(&counters->limit)]));
    }
}

/* The nodes keep an announcement only in memory, so an idle cluster still writes nothing. */
void gate_tell_nodes(const struct gate *gate, kv_client *client, const char *address,
                     const char *state, uint64_t candidate_us)
{
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    json_t *question = json_pack(
        "{ss so ss ss sI}", "ask", "gateway", "host", survey_text(host, strlen(host)), "listeners",
        gate->listeners, "version", GATE_VERSION, "connections", (json_int_t)gate->client_sockets);
    json_object_update_new(question, json_pack("{ss* ss*}", "redis", address, "sentinel", state));
    add_threads(gate, question);
    if (candidate_us != 0) {
        json_object_set_new(question, "candidate_us", json_integer((json_int_t)candidate_us));
        json_object_set_new(question, "master_name",
                            json_integer((json_int_t)gate_master_name_hash(gate->master_name)));
        json_object_set_new(question, "access", json_integer(gate_access_hash(gate)));
    }
    char text[WIRE_QUESTION_BYTES_MAX] = "";
    const size_t size = json_dumpb(question, text, sizeof text - 1, JSON_COMPACT);
    if (size > 0 && size < sizeof text) {
        kv_inspect_tell(client, text);
    }
    json_decref(question);
}
