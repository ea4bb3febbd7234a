/* SPDX-License-Identifier: Apache-2.0 */
/* operator_planner: automatic rebalancing is on while pairs of keys are used together, until the
 * planner moves keys or buckets. The history judges each key, and both keys of a pair must always
 * be equal. */
#include <string.h>

#include "oracle/core/oracle_planner.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/record.h"

#define PAIRS 12

/* Enough for a trial to count (W3), and for the few trials that precede the moves. */
#define ROUND_US   (ORACLE_TRIAL_US / 6)
#define ROUNDS_MAX 36

/* Buckets move only for a load that has lasted, and each pair needs its samples (PB3). */
#define BUCKET_ROUNDS_MAX 66

OS_WRAP(oracle_planner_moved, void,
        (const struct oracle_planner *planner, struct oracle_planned *planned, kv_group_id to,
         kv_instant now),
        (planner, planned, to, now))
{
    os_count(COUNT_PLANNED_MOVES);
    __real_oracle_planner_moved(planner, planned, to, now);
}

static void check_pair(void *unused, kv_status status, kv_result *result)
{
    const kv_bytes left = kv_result_value(result, 0);
    const kv_bytes right = kv_result_value(result, 1);
    (void)unused;
    if (status == KV_OK &&
        !kv_slice_equal(kv_slice_of(left.data, left.size), kv_slice_of(right.data, right.size))) {
        os_fail("planner", "two keys that are only written together differ");
    }
}

static void use_pairs(kv_client *client, uint32_t task, bool writes)
{
    static uint32_t written;
    for (uint32_t pair = 0; pair < PAIRS; pair++) {
        const struct world_text texts[] = {world_format("pair%u.%u.0", task, pair),
                                           world_format("pair%u.%u.1", task, pair),
                                           world_format("w%u", ++written)};
        const kv_bytes keys[] = {{texts[0].of, strlen(texts[0].of)},
                                 {texts[1].of, strlen(texts[1].of)}};
        const kv_bytes value = {texts[2].of, strlen(texts[2].of)};
        const kv_bytes values[] = {value, value};
        const bool reads = !writes || os_one_in(4);
        const kv_op op = {
            .code = reads ? KV_OP_MGET : KV_OP_MPUT, .keys = keys, .values = values, .count = 2};
        (void)kv_submit(client, &op, reads ? check_pair : NULL, NULL);
    }
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, 1000);
    }
}

static uint64_t count_moves(bool of_buckets)
{
    return of_buckets ? hosts_map()->wanted.planning.plans : os.result->counts[COUNT_PLANNED_MOVES];
}

bool operator_rebalance(void)
{
    static uint32_t task;
    if (hosts_map()->partitions < 2) {
        return false;
    }
    task++;
    kv_client *client = clients_open(4000);
    /* The planner of buckets needs its feature level. */
    const bool of_buckets =
        os_one_in(2) && os_join(operator_kvctl("rebalance on --timeout 5s")) == 0;
    const uint64_t moves_before = count_moves(of_buckets);
    if (!of_buckets) {
        operator_insist("rebalance keys");
    }
    /* A new leader of the oracle begins without counts, so faults would often prevent any plan. */
    faults_set(os_one_in(4) ? FAULTS_RAGE : FAULTS_CALM);
    record_process(os.self);
    for (uint32_t round = 0; round < (of_buckets ? BUCKET_ROUNDS_MAX : ROUNDS_MAX) &&
                             count_moves(of_buckets) == moves_before;
         round++) {
        use_pairs(client, task, /* writes */ true);
        os_sleep(ROUND_US);
    }
    if (of_buckets && count_moves(of_buckets) > moves_before) {
        os_count(COUNT_BUCKET_PLANS);
    }
    faults_set(FAULTS_RAGE);
    use_pairs(client, task, /* writes */ true);
    use_pairs(client, task, /* writes */ false);
    kv_client_close(&client);
    record_stop();
    if (os_one_in(2)) {
        operator_insist("rebalance off");
    }
    return true;
}
