/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_fill: --fill-from. A group without a survivor begins as its snapshot in a backup.
 *
 * Keys and buckets may have moved since, so the survivors decide which keys are lost. Those are
 * taken from whichever snapshot has them, and no others. The snapshots take no part in settling:
 * their votes would carry old values into the survivors. */
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "multicast/file/file_facts.h"
#include "multicast/wire/codec.h"
#include "oracle/core/oracle_internal.h"
#include "oracle/kvd/offline/salvage_internal.h"
#include "partition/backup/backup_chain.h"
#include "partition/kv/kv_internal.h"

static enum status fail(struct salvage *salvage, enum status status, const char *why)
{
    snprintf(salvage->error.text, sizeof salvage->error.text, "--fill-from: %.490s", why);
    return status;
}

/* The backup that the cluster was restored from counts too, although it has the former id. */
static bool is_of_cluster(const struct salvage *salvage, kv_epoch id)
{
    const struct backup_head *head = &salvage->fill.head;
    const struct node_identity *identity = &salvage->identity;
    if (head->partitions - head->added != salvage->founded) {
        return false;
    }
    if (identity->restore.backup != 0 && identity->restore.cut_us == head->cut.clock.value) {
        return true;
    }
    if (id.value != 0 && identity->level.epoch.value != 0) {
        return id.value == identity->level.epoch.value;
    }
    return wire_cluster_id(kv_slice_of_text(head->cluster)).value == identity->cluster.value;
}

/* A quarantined checkpoint may be left from an incident of long ago. */
void salvage_fill_drop_outdated(struct salvage *salvage)
{
    for (uint32_t g = 0; salvage->fill.path != NULL && g <= salvage->fill.head.partitions; g++) {
        struct salvage_member *member = &salvage->members[g];
        const struct salvage_quorum quorum = salvage_quorum_of(salvage, (kv_group_id){(uint16_t)g});
        if (member->is_recovered && !salvage_is_majority(quorum) &&
            raft_tail_reach(order_raft(member->order)).value < salvage->fill.head.cut.clock.value) {
            printf("group %u: what node %u had given up is older than the backup\n", g,
                   (unsigned)member->node.value);
            salvage_member_close(member);
            *member = (struct salvage_member){0};
        }
    }
}

enum status salvage_fill_open(struct salvage *salvage, const char *scratch)
{
    const char *path = salvage->fill.path;
    struct backup_head *head = &salvage->fill.head;
    struct file_path *whole = &salvage->fill.whole;
    struct backup_error damage;
    struct file_error error;
    struct stat about;
    kv_epoch id = {0};
    if (path == NULL) {
        return STATUS_OK;
    }
    if (stat(path, &about) == 0 && !S_ISREG(about.st_mode)) {
        return fail(salvage, STATUS_INVALID,
                    "a directory or pipe cannot be used; name the newest backup file");
    }
    enum status status =
        backup_file_check(path, salvage->key, NULL, head, salvage->fill.parts, &damage);
    status =
        status == STATUS_OK ? backup_file_peek(path, salvage->key, head, &id, &damage) : status;
    if (status != STATUS_OK) {
        (void)file_needs_unpacking(path, damage.text, sizeof damage.text);
        return fail(salvage, status, damage.text);
    }
    if (!is_of_cluster(salvage, id)) {
        return fail(salvage, STATUS_INVALID,
                    "the backup is of another cluster than the directories; give one of the same "
                    "cluster id");
    }
    if (salvage->key != NULL && !backup_is_encrypted(path)) {
        printf("%s is not encrypted, so the key does not prove where it comes from\n", path);
    }
    salvage->partitions = MAX(salvage->partitions, head->partitions);
    salvage->group_count = MAX(salvage->group_count, salvage->partitions + 1);
    salvage->cut.clock.value = head->cut.clock.value + 1; /* settling only raises it */
    snprintf(whole->text, sizeof whole->text, "%s", path);
    if (backup_needs_expanding(path)) {
        status = file_path_join(whole, scratch, "backup", &error);
        status = status == STATUS_OK ? backup_chain_expand(path, salvage->key, whole->text, &error)
                                     : status;
    }
    return status == STATUS_OK ? STATUS_OK : fail(salvage, status, error.text);
}

static enum status load(struct salvage *salvage, uint32_t g, const char *path,
                        struct salvage_member *member)
{
    const struct backup_part *part = &salvage->fill.parts[g];
    const struct state_image_source source = {.path = salvage->fill.whole.text,
                                              .offset = part->offset,
                                              .bytes = part->bytes,
                                              .digest = part->digest};
    enum status status =
        salvage_member_load(salvage, (kv_group_id){(uint16_t)g}, path, &source, member);
    if (status == STATUS_OK) {
        status = engine_begin_anew(member->engine, salvage->fill.head.cut, salvage->cut);
    }
    if (status != STATUS_OK) {
        snprintf(salvage->error.text, sizeof salvage->error.text,
                 "--fill-from: the snapshot of group %u cannot be loaded: %s", g,
                 status_text(status));
    }
    return status;
}

enum status salvage_fill_groups(struct salvage *salvage, const char *scratch)
{
    enum status status = STATUS_OK;
    for (uint32_t g = 0;
         salvage->fill.path != NULL && g <= salvage->fill.head.partitions && status == STATUS_OK;
         g++) {
        char path[SALVAGE_PATH_BYTES];
        snprintf(path, sizeof path, "%s/filled-%u", scratch, g);
        if (!salvage_has_survivor(salvage, g)) {
            status = load(salvage, g, path, &salvage->members[g]);
        }
    }
    return status;
}

/* The partition that gets a key of the backup. 0: a survivor has it, or has deleted it. */
static uint32_t heir_of(const struct salvage *salvage, kv_slice key)
{
    const struct oracle_machine *oracle = salvage->members[0].machine.state;
    const uint32_t bucket = wire_bucket_in(&oracle->directory.homes, key);
    const bool is_below = oracle_home_of(oracle, key).value != oracle->directory.homes.of[bucket];
    uint32_t heir = is_below ? salvage->unowned_below[bucket] : salvage->unowned[bucket];
    struct kv_map_row row;
    if (heir == 0 && store_get(salvage_partition(salvage, oracle_home_of(oracle, key).value)->stubs,
                               key, &row)) {
        const uint32_t owner = row.value.data[0];
        heir = owner <= salvage->partitions && !salvage_has_survivor(salvage, owner) ? owner : 0;
    }
    for (uint32_t g = 1; g <= salvage->partitions && heir != 0; g++) {
        if (salvage_has_survivor(salvage, g) &&
            store_get(salvage_partition(salvage, g)->rows, key, &row)) {
            heir = 0;
        }
    }
    return heir;
}

/* Move the rows of a snapshot to their heirs, or drop them. Those of the heir `staying` stay. */
static void distribute(struct salvage *salvage, struct salvage_member *member, uint32_t staying)
{
    struct kv_machine *snapshot = member->machine.state;
    struct store *leaving = store_new(); /* a store must not change under its cursor */
    struct store_cursor cursor;
    struct kv_map_row row;
    for (store_seek(snapshot->rows, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        const uint8_t heir = (uint8_t)heir_of(salvage, row.key);
        if (heir != staying) {
            store_put(leaving, row.key, kv_slice_of(&heir, 1), row.version);
        }
    }
    for (store_seek(leaving, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        const uint8_t heir = row.value.data[0];
        if (heir != 0) {
            salvage_move_row(member, &salvage->members[heir], row.key);
        } else {
            (void)store_remove(snapshot->rows, row.key);
            kv_bind(snapshot, row.key, salvage->cut, &KV_BOND_NONE);
        }
    }
    store_destroy(&leaving);
}

enum status salvage_fill_visit(struct salvage *salvage, uint32_t group, const char *scratch,
                               void (*visit)(void *context, struct salvage_member *snapshot),
                               void *context)
{
    struct salvage_member earlier = {0};
    char path[SALVAGE_PATH_BYTES];
    snprintf(path, sizeof path, "%s/earlier", scratch);
    const enum status status = load(salvage, group, path, &earlier);
    if (status == STATUS_OK) {
        earlier.directory = path;
        visit(context, &earlier);
    }
    salvage_member_close(&earlier);
    file_remove_tree(path);
    return status;
}

static void distribute_all(void *salvage, struct salvage_member *snapshot)
{
    distribute(salvage, snapshot, 0);
}

enum status salvage_fill_keys(struct salvage *salvage, const char *scratch)
{
    enum status status = STATUS_OK;
    for (uint32_t g = 1; g <= salvage->fill.head.partitions && status == STATUS_OK; g++) {
        if (salvage_has_survivor(salvage, g)) {
            status = salvage_fill_visit(salvage, g, scratch, distribute_all, salvage);
        } else {
            distribute(salvage, &salvage->members[g], g);
        }
    }
    return status;
}
