/* SPDX-License-Identifier: Apache-2.0 */
/* shared: failures that all replicas meet at once. They may stop a group, but the final reads must
 * find every acknowledged write (docs/internals/storage.md). */
#include <lmdb.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/file/file_pages.h"
#include "tests/support/node_layers.h"
#include "partition/store/store_lmdb.h"
#include "tests/sim/node/operator.h"

#define STATE       WORLD_DATA "/state"

#define PAGE_US_MAX 1000

/* ---- Faults ---- */

/* Only what is written in place: a copy is appended to. */
OS_WRAP(mdb_put, int, (MDB_txn * txn, MDB_dbi dbi, MDB_val *key, MDB_val *data, unsigned flags),
        (txn, dbi, key, data, flags))
{
    const char *path = "";
    if (world.lmdb_refuses > 0 && flags == MDB_RESERVE && hosts_own() != NULL &&
        hosts_own()->kvd == os.self && mdb_env_get_path(mdb_txn_env(txn), &path) == 0 &&
        strstr(path, ".next") == NULL) {
        os_count(COUNT_REFUSED_WRITES);
        return MDB_PAGE_FULL;
    }
    return __real_mdb_put(txn, dbi, key, data, flags);
}

/* A checkpoint opens a view to read back what it has committed. */
OS_WRAP(store_lmdb_view_new, enum status, (struct store_lmdb * lmdb, struct store_lmdb_view **ret),
        (lmdb, ret))
{
    struct host *host = hosts_own();
    if (world.memory_is_short > 0 && host != NULL && host->open != NULL &&
        node_writer_is_checkpointing(host->open)) {
        os_count(COUNT_SHORT_OF_MEMORY);
        host->machine->disk->errors++; /* a reason to exit */
        host->lacked_memory = true;
        return STATUS_FULL;
    }
    return __real_store_lmdb_view_new(lmdb, ret);
}

/* ---- The page cache ---- */

/* The real cache would make seeds differ. So each answer is drawn; no result may depend on it. */
OS_WRAP(file_pages_missing, const void *, (const void *at, size_t bytes), (at, bytes))
{
    (void)bytes;
    if (world.cold_one_in == 0 || !os_jitter_one_in(world.cold_one_in)) {
        return NULL;
    }
    os_count(COUNT_MISSING_PAGES);
    return at;
}

OS_WRAP(file_page_wait, void, (const void *at), (at))
{
    (void)at;
    os_sleep(os_jitter(1, PAGE_US_MAX));
}

/* ---- Missing checkpoints ---- */

static kv_group_id group_of(const struct disk_name *name)
{
    return (kv_group_id){(uint16_t)strtoul(name->text, NULL, 10)};
}

/* Move the files of these groups from one disk to the other. */
static void move_files(struct disk *from, struct disk *to, kv_group_set groups)
{
    const struct disk_file *directory = disk_find(from, STATE);
    if (directory == NULL) {
        return;
    }
    struct disk_file *made = NULL;
    if (disk_find(to, STATE) == NULL) { /* a shelf */
        KV_ASSERT(disk_create(to, WORLD_DATA, true, &made) == 0);
        KV_ASSERT(disk_create(to, STATE, true, &made) == 0);
    }
    for (size_t left = disk_name_count(directory); left > 0; left--) {
        const struct disk_name name = *disk_name_at(directory, left - 1);
        const struct world_text path = world_format(STATE "/%s", name.text);
        if (kv_group_set_has(groups, group_of(&name))) {
            disk_put(to, path.of, name.file);
            disk_put(from, path.of, NULL);
        }
    }
}

static uint64_t stop_all(void)
{
    uint64_t machines = 0;
    EACH_HOST(host)
    {
        machines |= host->wanted ? host_bit(host) : 0;
        host_disable(host, /* gracefully */ false);
    }
    return machines;
}

bool operator_lose_checkpoints(void)
{
    struct disk *shelves[WORLD_HOSTS];
    const kv_group_id one = {(uint16_t)os_between(0, hosts_map()->partitions)};
    const kv_group_set groups = os_one_in(2) ? kv_group_set_of(one) : (kv_group_set){UINT64_MAX};
    (void)os_join(operator_kvctl("checkpoint --timeout 5s"));
    const uint64_t machines = stop_all();
    os_say("starts all nodes without the checkpoints of the groups %llx",
           (unsigned long long)groups.bits);
    world.lacks_checkpoints = true;
    EACH_HOST(host)
    {
        shelves[host - world.hosts] = disk_new(0);
        host->resumed.bits = 0;
        if ((machines & host_bit(host)) != 0) {
            move_files(host->machine->disk, shelves[host - world.hosts], groups);
            host_enable(host);
        }
    }
    os_sleep(os_spread(OS_SECOND, 20 * OS_SECOND));

    /* A replica that could go on has newer files by now. */
    (void)stop_all();
    os_say("puts the checkpoints back");
    EACH_HOST(host)
    {
        if ((machines & host_bit(host)) != 0) {
            move_files(shelves[host - world.hosts], host->machine->disk,
                       (kv_group_set){~host->resumed.bits});
            host_enable(host);
        }
    }
    operator_settle();
    world.lacks_checkpoints = false;
    return true;
}
