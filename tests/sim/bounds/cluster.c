/* SPDX-License-Identifier: Apache-2.0 */
/* cluster: see the header. */
#include "tests/sim/bounds/cluster.h"

#include <string.h>

#include "client/kvctl/commands.h"
#include "oracle/kvd/kvd.h"
#include "partition/command/command.h"
#include "tests/sim/bounds/gauges.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/procedures.h"

#define ENDPOINTS  "10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400"

#define SYNC_US    500
#define LATENCY_US 80

/* The store is filled by commands of about this size, which leave no large buffers behind. */
#define FILL_BYTES 65536

struct cluster cluster = {.buffer_mib = BUDGET_BUFFER_MIB};

static const struct store *wanted;
static void (*when_filled)(void);

void cluster_require(kv_status status, const char *what)
{
    if (status != KV_OK) {
        os_fail("cluster", "cannot %s: %s", what, kv_status_text(status));
    }
}

static void start_node(uint32_t node, const char *options)
{
    char line[320];
    (void)snprintf(line, sizeof line,
                   "kvd --config cluster.yaml --node %u --dir data --security none --monitor off "
                   "--write-buffer-mib %d --election-ms %d --checkpoint-mib 4 --segment-mib 8 "
                   "--slow-ms 60000 --workers 0 --keep-leaders %s",
                   node, cluster.buffer_mib, BUDGET_ELECTION_MS, options);
    cluster.nodes[node] = os_exec(&cluster.machines[node], "node", kvd_main, line);
    gauge_memory_attach(cluster.nodes[node]);
    os_sleep(OS_MS); /* getopt serves one process at a time */
}

/* To read a file of procedures, a node allocates room for the largest one. It touches none of that,
 * but the gauge would count it. */
void cluster_restart_node(uint32_t node)
{
    start_node(node, "");
}

kv_client *cluster_connect(void)
{
    const kv_client_options options = {.struct_size = sizeof options,
                                       .timeout_ms = CLUSTER_PATIENCE_MS};
    kv_client *client = NULL;
    cluster_require(kv_client_open(ENDPOINTS, &options, &client), "open a client");
    return client;
}

kv_client *cluster_open_client(void)
{
    kv_client *client = cluster_connect();
    cluster_require(kv_put(client, kv_bytes_of("first", 5), kv_bytes_of("1", 1)), "put a key");
    return client;
}

static int run_kvctl(int count, char **words)
{
    return (int)kvctl_main(count, words);
}

void cluster_kvctl(const char *command)
{
    char line[200];
    (void)snprintf(line, sizeof line, "kvctl %s --timeout 300s --endpoints " ENDPOINTS, command);
    struct os_process *kvctl = os_exec(&cluster.machines[0], "kvctl", run_kvctl, line);
    if (os_join(kvctl) != 0) {
        os_fail("cluster", "'kvctl %s' fails: %s", command, (const char *)kvctl->output.data);
    }
}

void cluster_checkpoint(void)
{
    cluster_require(kv_checkpoint(cluster.client, 0, CLUSTER_PATIENCE_MS), "take checkpoints");
    os_sleep(OS_SECOND); /* the nodes free what the checkpoints have replaced */
}

static void start_nodes(uint32_t partitions)
{
    char file[256];
    (void)snprintf(file, sizeof file,
                   "cluster: simulated\npartitions: %u\nnodes:\n"
                   "  - {id: 1, endpoint: \"tcp://10.0.0.1:7400\"}\n"
                   "  - {id: 2, endpoint: \"tcp://10.0.0.2:7400\"}\n"
                   "  - {id: 3, endpoint: \"tcp://10.0.0.3:7400\"}\n",
                   partitions);
    for (uint32_t node = 1; node <= CLUSTER_NODES; node++) {
        disk_put_bytes(cluster.machines[node].disk, "cluster.yaml", kv_slice_of_text(file));
        procedures_install(cluster.machines[node].disk);
        start_node(node, "--procedures " PROCEDURES_DIRECTORY);
    }
    os_sleep(5 * OS_SECOND); /* the feature level rises */
    cluster.client = cluster_open_client();
    for (uint32_t group = 0; group <= partitions; group++) {
        const uint32_t leader = group > 0 && (wanted->is_led_apart || group % 2 == 0) ? 2 : 1;
        cluster_require(kv_transfer_leader(cluster.client, group, leader, CLUSTER_PATIENCE_MS),
                        "move a leader");
    }
    os_sleep(OS_SECOND);
}

static struct row_keys make_keys(const struct store *store)
{
    kv_bytes *names = kv_alloc(store->keys * sizeof *names);
    for (uint32_t i = 0, number = 0; i < store->keys; i++) {
        char *name = kv_alloc(store->key_bytes + 1);
        do {
            (void)snprintf(name, store->key_bytes + 1, "k%0*u", (int)store->key_bytes - 1,
                           number++);
        } while (store->is_one_bucket && wire_bucket_of(kv_slice_of_text(name)) != KV_BUCKETS - 1);
        names[i] = kv_bytes_of(name, store->key_bytes);
    }
    char *value = memset(kv_alloc(store->value_bytes), '1', store->value_bytes);
    return (struct row_keys){names, store->keys, kv_bytes_of(value, store->value_bytes)};
}

static void fill(const struct row_keys *keys)
{
    static kv_bytes values[KV_BATCH_KEYS_MAX];
    for (uint32_t first = 0, count; first < keys->count; first += count) {
        size_t bytes = 0;
        for (count = 0; count < KV_BATCH_KEYS_MAX && first + count < keys->count; count++) {
            if (bytes >= FILL_BYTES) {
                break;
            }
            values[count] = keys->value;
            bytes += keys->value.size;
        }
        cluster_require(kv_mput(cluster.client, keys->names + first, values, count),
                        "fill the store");
    }
}

static int operate(void *unused)
{
    (void)unused;
    start_nodes(wanted->partitions);
    gauge_memory_calibrate();
    cluster.keys = make_keys(wanted);
    if (wanted->value_bytes > 0) {
        fill(&cluster.keys);
    }
    cluster_checkpoint();
    when_filled();
    os_finish();
}

void cluster_run(const struct store *store, uint64_t seed, void (*then)(void))
{
    wanted = store;
    when_filled = then;
    kv_prng_init(&os.prng, seed);
    for (uint32_t i = 0; i <= CLUSTER_NODES; i++) {
        cluster.machines[i] = (struct os_machine){.number = i,
                                                  .disk = disk_new(SYNC_US),
                                                  .monotonic_base_us = 100 * OS_SECOND,
                                                  .wall_base_us = 1900000000 * OS_SECOND + i,
                                                  .rate_permille = 1000};
    }
    network = (struct network){.latency_us = LATENCY_US, .bloat = 1};
    os_run(&cluster.machines[0], operate, NULL);
}
