/* SPDX-License-Identifier: Apache-2.0 */
/* operator_minority: one replica and a client are cut off from all other machines. The replica has
 * to answer stale reads from committed state, and nothing else (docs/guarantees.md). */
#include <string.h>

#include "partition/command/call.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/outage.h"

/* For each command. The client first tries the nodes that it cannot reach. */
#define TIMEOUT_MS 5000

static const kv_bytes key = {"minority", 8};
static const kv_bytes committed = {"committed", 9};

static struct host *draw_replica_of_key(void)
{
    const struct wire_directory *map = hosts_map();
    const kv_group_id group = {
        map->homes.of[wire_bucket_in(&map->homes, kv_slice_of(key.data, key.size))]};
    struct host *host = hosts_any();
    const bool migrates = memcmp(map->homes.of, map->wanted.homes.of, sizeof map->homes.of) != 0;
    return !migrates && (outage_machines_of(group) & host_bit(host)) != 0 &&
                   operator_redundancy(host) > 1
               ? host
               : NULL;
}

static void expect_no_service(kv_client *client, kv_op op, const char *what)
{
    const kv_status status = kv_execute(client, &op, NULL);
    if (status == KV_OK || status == KV_NOT_FOUND) {
        os_fail("minority", "a replica without a majority serves %s", what);
    }
}

static void expect_stale_read(kv_client *client)
{
    const kv_op op = {.code = KV_OP_GET, .key = key, .stale_ok = true};
    kv_result *result = NULL;
    const kv_status status = kv_execute(client, &op, &result);
    if (status != KV_OK && status != KV_NOT_FOUND) {
        os_fail("minority", "a stale read ends with %s: %s", kv_status_name(status),
                kv_client_error(client));
    }
    if (status == KV_OK && kv_result_value(result, 0).size != committed.size) {
        os_fail("minority", "a stale read returns a value that was not committed");
    }
    kv_result_free(result);
    os_count(COUNT_MINORITY_READS);
}

bool operator_cut_off_minority(void)
{
    static bool done; /* the write stays in doubt, so the key serves once */
    if (done || draw_replica_of_key() == NULL) {
        return false;
    }
    operator_settle();
    kv_client *client = clients_open(TIMEOUT_MS);
    const bool written = kv_put(client, key, committed) == KV_OK;
    const struct host *host = draw_replica_of_key();
    done = written && host != NULL;
    if (done) {
        const uint64_t minority = host_bit(host) | UINT64_C(1) << os.self->machine->number;
        os_say("is cut off together with node %u", (unsigned)host->node);
        outage_cut_routes(minority, /* cut */ true);
        expect_no_service(client, (kv_op){.code = KV_OP_GET, .key = key}, "a linearizable read");
        expect_no_service(client, (kv_op){.code = KV_OP_PUT, .key = key}, "a write");
        expect_stale_read(client);
        outage_cut_routes(minority, /* cut */ false);
    }
    kv_client_close(&client);
    return done;
}
