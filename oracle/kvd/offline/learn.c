/* SPDX-License-Identifier: Apache-2.0 */
/* learn: see the header.
 *
 * 1. META of the log says whose it is.
 * 2. The mark of a checkpoint says who the members of its group are.
 * 3. Its state can be read with one number of partitions only.
 * 4. Without any checkpoint, a log that has been used tells by the groups that have a directory:
 *    all got one at the first start. */
#include "oracle/kvd/offline/learn.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "multicast/log/log.h"
#include "multicast/node/storage/node_checkpoint.h"
#include "oracle/core/oracle_machine.h"
#include "partition/engine/engine.h"
#include "partition/kv/kv_machine.h"
#include "partition/store/store_lmdb.h"

/* The minimum size of LMDB's map. Larger files are mapped whole anyway. */
#define LEARN_MAP_BYTES  (UINT64_C(1) << 30)

#define LEARN_PATH_BYTES 4096

static struct machine make_machine(kv_group_id group, uint32_t partitions)
{
    return kv_group_equal(group, KV_GROUP_ORACLE) ? oracle_machine_new(partitions, 0)
                                                  : kv_machine_new(group, partitions);
}

/* Return whether a state can be loaded as that of a store with this many partitions. */
static bool is_of(struct store_lmdb_view *view, kv_slice state, kv_group_id group,
                  uint32_t partitions)
{
    struct store_base bases[MACHINE_STORES_MAX];
    struct machine_store stores[MACHINE_STORES_MAX];
    const struct machine machine = make_machine(group, partitions);
    const uint32_t count = machine.ops->stores(machine.state, stores);
    for (uint32_t i = 0; i < count; i++) {
        bases[i] = store_lmdb_view_base(view, i);
    }
    struct engine *engine = engine_new(group, machine, 0);
    const bool good = engine_load_head(engine, state, bases) == STATUS_OK;
    engine_destroy(&engine);
    return good;
}

static uint32_t find_partitions(struct store_lmdb_view *view, kv_group_id group, uint32_t first)
{
    struct kv_buffer state = {0};
    uint32_t found = 0;
    if (store_lmdb_view_blob(view, "engine", &state) == STATUS_OK) {
        const uint32_t least = group.value > 1 ? group.value : 1;
        found = first >= least && is_of(view, kv_buffer_slice(&state), group, first) ? first : 0;
        for (uint32_t p = least; found == 0 && p < KV_GROUPS_MAX; p++) {
            found = is_of(view, kv_buffer_slice(&state), group, p) ? p : 0;
        }
    }
    kv_buffer_close(&state);
    return found;
}

static void find_members(struct store_lmdb_view *view, struct wire_config *ret)
{
    struct kv_buffer mark = {0};
    struct raft_snapshot_point point;
    kv_slice order;
    if (store_lmdb_view_blob(view, "mark", &mark) == STATUS_OK &&
        node_mark_decode(kv_buffer_slice(&mark), &point, &order)) {
        *ret = point.config;
        for (uint32_t i = 0; i < ret->count; i++) {
            ret->members[i].voter = true; /* one that is coming back is a member, too */
        }
    }
    kv_buffer_close(&mark);
}

static void look_at(const char *path, kv_group_id group, uint32_t partitions,
                    struct node_identity *ret)
{
    struct store_lmdb_options options = {.directory = path,
                                         .map_bytes = LEARN_MAP_BYTES,
                                         .read_only = true,
                                         .cluster = ret->cluster,
                                         .group = group,
                                         .node = ret->node};
    struct machine_store stores[MACHINE_STORES_MAX];
    struct machine machine = make_machine(group, KV_GROUPS_MAX - 1);
    struct store_lmdb *lmdb = NULL;
    struct store_lmdb_view *view = NULL;
    options.table_count = machine.ops->stores(machine.state, stores);
    for (uint32_t i = 0; i < options.table_count; i++) {
        options.tables[i] = stores[i].name; /* a fixed string */
    }
    machine.ops->destroy(machine.state);
    if (store_lmdb_open(&options, &lmdb) == STATUS_OK &&
        store_lmdb_view_new(lmdb, &view) == STATUS_OK && store_lmdb_view_generation(view) > 0) {
        find_members(view, &ret->groups[group.value]);
        if (ret->partitions == 0) {
            ret->partitions = find_partitions(view, group, partitions);
        }
    }
    store_lmdb_view_destroy(&view);
    store_lmdb_close(&lmdb);
}

/* Without a checkpoint that says it: the groups that were here when the node was first started, if
 * it was ever used. */
static uint32_t partitions_of_names(const char *directory, const struct node_config *config,
                                    kv_node_id self, kv_group_set here)
{
    struct log_verify_result log;
    uint32_t last = 0;
    bool same = true;
    for (uint16_t g = 0; g < KV_GROUPS_MAX; g++) {
        const bool expected =
            g < config->group_count && node_config_hosts(config, (kv_group_id){g}, self);
        const bool found = kv_group_set_has(here, (kv_group_id){g});
        same = same && expected == found;
        last = found ? g : last;
    }
    return same || last == 0 || log_verify(directory, NULL, &log) != STATUS_OK || log.entries == 0
               ? 0
               : last;
}

enum status learn_identity(const char *directory, const struct node_config *config,
                           struct node_identity *ret, struct node_error *error)
{
    struct file_error failure = {{0}};
    kv_group_set here = {0};
    *ret = (struct node_identity){.partitions = 0};
    const enum status status = log_owner(directory, &ret->cluster, &ret->node, &failure);
    if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text, "%s", failure.text);
        return status;
    }
    for (uint16_t g = 0; g < KV_GROUPS_MAX; g++) {
        char path[LEARN_PATH_BYTES];
        struct stat found;
        const int size = snprintf(path, sizeof path, "%s/state/%u", directory, (unsigned)g);
        if (size > 0 && (size_t)size < sizeof path && stat(path, &found) == 0) {
            here.bits |= UINT64_C(1) << g;
            look_at(path, (kv_group_id){g}, config->partitions, ret);
        }
    }
    if (ret->partitions == 0) {
        ret->partitions = partitions_of_names(directory, config, ret->node, here);
    }
    return STATUS_OK;
}
