/* SPDX-License-Identifier: Apache-2.0 */
/* watched: see the header. */
#include "client/gate/redis/batch/watched.h"

#include <string.h>

#include "multicast/base/hash_table.h"

struct gate_watch_count {
    UT_hash_handle hh;
    struct gate_watch_table *table;
    uint64_t watchers, writes;
    uint8_t key[];
};

static struct gate_watch_count *find(const struct gate_watch_table *table, kv_slice key)
{
    struct gate_watch_count *count;
    HASH_FIND(hh, table->counts, key.data, key.size, count);
    return count;
}

void gate_watched_add(struct gate_watch_table *table, struct gate_watched **list, kv_slice key,
                      kv_slice version)
{
    struct gate_watch_count *count = find(table, key);
    if (count == NULL) {
        count = kv_alloc(sizeof *count + key.size);
        *count = (struct gate_watch_count){.table = table};
        memcpy(count->key, key.data, key.size);
        HASH_ADD_KEYPTR(hh, table->counts, count->key, key.size, count);
    }
    count->watchers++;
    struct gate_watched *watched = kv_alloc(sizeof *watched + version.size);
    *watched = (struct gate_watched){.next = *list,
                                     .key = {count->key, key.size},
                                     .version = {watched->version_bytes, version.size},
                                     .count = count,
                                     .writes_seen = count->writes};
    if (version.size > 0) {
        memcpy(watched->version_bytes, version.data, version.size);
    }
    *list = watched;
}

static void release(struct gate_watch_count *count)
{
    KV_ASSERT(count->watchers > 0);
    count->watchers--;
    if (count->watchers == 0) {
        HASH_DELETE(hh, count->table->counts, count);
        kv_free(count);
    }
}

void gate_watched_destroy(struct gate_watched **list)
{
    while (*list != NULL) {
        struct gate_watched *first = *list;
        *list = first->next;
        release(first->count);
        kv_free(first);
    }
}

void gate_watched_note_write(struct gate_watch_table *table, kv_slice key)
{
    struct gate_watch_count *count = find(table, key);
    if (count != NULL) {
        count->writes++;
    }
}

bool gate_watched_has_existed(const struct gate_watched *watched)
{
    return watched->version.size == 0 && watched->count->writes != watched->writes_seen;
}
