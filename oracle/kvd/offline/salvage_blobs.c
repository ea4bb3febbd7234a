/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_blobs: gives rescued rows the two blobs that make them a checkpoint.
 *
 * A partition's lost blob is made up from the other files of its node, so that its rows are kept
 * and its log can be replayed. The oracle has nothing but its blobs that salvage needs. */
#include <string.h>

#include "multicast/node/storage/node_checkpoint.h"
#include "oracle/core/oracle_internal.h"
#include "oracle/kvd/offline/salvage_source.h"
#include "partition/engine/engine_internal.h"
#include "partition/kv/kv_internal.h"

static void count_places(struct oracle_machine *oracle)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    memset(oracle->places.counts, 0, sizeof oracle->places.counts);
    for (store_seek(oracle->places.placed, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        oracle->places.counts[oracle_owner_in(&row).value]++;
    }
}

/* Return a blob of the copy, which has either all or none, or else of the original. */
static bool find_blob(struct store_lmdb_view *copy, struct store_lmdb_view *damaged,
                      const char *name, struct kv_buffer *ret)
{
    return store_lmdb_view_blob(copy, name, ret) == STATUS_OK ||
           store_lmdb_view_blob(damaged, name, ret) == STATUS_OK;
}

/* Without a record in the log, the checkpoint is taken to be where a restore puts it. */
static void make_up_mark(const struct source *source, kv_group_id group, struct kv_buffer *ret)
{
    const struct raft_snapshot_point first = {
        .index = {1}, .term = {1}, .config = {1, {{source->identity.node, true}}}};
    const struct raft_snapshot_point *last = &source->points[group.value];
    struct kv_buffer order = {0};
    order_save_clean((kv_timestamp){0}, /* delivered */ 0, &order);
    node_mark_encode(last->index.value > 0 ? last : &first, kv_buffer_slice(&order), ret);
    kv_buffer_close(&order);
}

static void make_up_partition(const struct source *source, struct engine *engine)
{
    const struct wire_homes *homes = &source->directory.homes;
    engine->level = wire_level_raised(engine->level, source->identity.level);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS && homes->of[bucket] != 0; bucket++) {
        kv_set_home(engine->machine.state, bucket, (kv_group_id){homes->of[bucket]});
    }
    if (homes->tags) {
        kv_tags_begin(engine->machine.state);
        kv_tags_prune(engine->machine.state, UINT64_MAX);
    }
}

/* The engine's saved state has the sums of the tables too, and loads only beside the same ones. So
 * it is loaded with those of `damaged`, and saved again with the true ones. Return false if it was
 * lost. */
static bool save_engine(const struct salvage *salvage, kv_group_id group,
                        const struct source *source, struct store_lmdb_view *damaged,
                        struct store_lmdb_view *copy, struct kv_buffer *ret)
{
    const struct machine machine = salvage_machine_new(salvage, group);
    struct engine *engine = engine_new(group, machine, 0);
    struct machine_store stores[MACHINE_STORES_MAX];
    struct store_base bases[MACHINE_STORES_MAX];
    const uint32_t count = machine.ops->stores(machine.state, stores);
    for (uint32_t t = 0; t < count; t++) {
        bases[t] = store_lmdb_view_base(copy, t);
        bases[t].sum = store_lmdb_view_base(damaged, t).sum;
    }
    const bool is_found = find_blob(copy, damaged, STATE_BLOB_ENGINE, ret) &&
                          engine_load_head(engine, kv_buffer_slice(ret), bases) == STATUS_OK;
    if (!is_found && source != NULL) {
        make_up_partition(source, engine);
    }
    for (uint32_t t = 0; t < count; t++) {
        bases[t] = store_lmdb_view_base(copy, t);
        store_clear(stores[t].store, &bases[t]);
    }
    if (kv_group_equal(group, KV_GROUP_ORACLE)) {
        count_places(machine.state);
    }
    kv_buffer_clear(ret);
    engine_save_head(engine, ret);
    engine_destroy(&engine);
    return is_found;
}

enum status salvage_blobs(const struct salvage *salvage, kv_group_id group,
                          const struct source *source, struct store_lmdb_view *damaged,
                          struct store_lmdb *lmdb, bool *ret_made_up)
{
    struct store_lmdb_view *copy = NULL;
    struct store_lmdb_write *write = NULL;
    struct kv_buffer head = {0}, mark = {0};
    enum status status = store_lmdb_view_new(lmdb, &copy);
    if (status != STATUS_OK) {
        return status;
    }
    const struct source *of_partition = kv_group_equal(group, KV_GROUP_ORACLE) ? NULL : source;
    const bool has_engine = save_engine(salvage, group, of_partition, damaged, copy, &head);
    const bool has_mark = find_blob(copy, damaged, STATE_BLOB_MARK, &mark);
    if (!has_mark && source != NULL) {
        make_up_mark(source, group, &mark);
    }
    *ret_made_up = !has_engine || !has_mark;
    const bool has_both = mark.size > 0 && (has_engine || of_partition != NULL);
    status = has_both ? store_lmdb_write_new(lmdb, &write) : STATUS_CORRUPT;
    if (status == STATUS_OK) {
        store_lmdb_write_blob(write, STATE_BLOB_ENGINE, kv_buffer_slice(&head));
        store_lmdb_write_blob(write, STATE_BLOB_MARK, kv_buffer_slice(&mark));
        status = store_lmdb_write_commit(&write, &(uint64_t){0});
    }
    kv_buffer_close(&head);
    kv_buffer_close(&mark);
    store_lmdb_view_destroy(&copy);
    return status;
}
