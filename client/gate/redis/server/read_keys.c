/* SPDX-License-Identifier: Apache-2.0 */
/* read_keys: see the header. An entry joins one key and one reader, and is in a list of each. */
#include "client/gate/redis/server/read_keys.h"

#include <string.h>

#include "multicast/base/hash_table.h"

/* An allocation also costs about this much in the allocator and in the hash table's buckets. */
#define OVERHEAD_BYTES 24

struct read_key {
    UT_hash_handle hh;
    LIST_HEAD(, read_keys_entry) entries;
    uint8_t name[];
};

struct read_keys_entry {
    LIST_ENTRY(read_keys_entry) in_key, in_reader;
    struct read_key *key;
    struct read_keys_reader *reader;
};

static kv_slice name_of(const struct read_key *key)
{
    return kv_slice_of(key->name, key->hh.keylen);
}

static struct read_key *find_key(const struct read_keys *table, kv_slice name)
{
    struct read_key *key;
    HASH_FIND(hh, table->keys, name.data, name.size, key);
    return key;
}

static struct read_keys_entry *find_entry(const struct read_key *key,
                                          const struct read_keys_reader *reader)
{
    struct read_keys_entry *entry = key == NULL ? NULL : LIST_FIRST(&key->entries);
    while (entry != NULL && entry->reader != reader) {
        entry = LIST_NEXT(entry, in_key);
    }
    return entry;
}

void read_keys_add(struct read_keys *table, struct read_keys_reader *reader, kv_slice key)
{
    struct read_key *known = find_key(table, key);
    if (find_entry(known, reader) != NULL) {
        return;
    }
    if (known == NULL) {
        known = kv_alloc_zero(1, sizeof *known + key.size);
        memcpy(known->name, key.data, key.size);
        HASH_ADD_KEYPTR(hh, table->keys, known->name, key.size, known);
        table->bytes += sizeof *known + key.size + OVERHEAD_BYTES;
    }
    struct read_keys_entry *entry = kv_alloc(sizeof *entry);
    *entry = (struct read_keys_entry){.key = known, .reader = reader};
    LIST_INSERT_HEAD(&known->entries, entry, in_key);
    LIST_INSERT_HEAD(&reader->entries, entry, in_reader);
    table->bytes += sizeof *entry + OVERHEAD_BYTES;
}

/* A key goes with its last entry. */
static void remove_entry(struct read_keys *table, struct read_keys_entry *entry)
{
    struct read_key *key = entry->key;
    LIST_REMOVE(entry, in_key);
    LIST_REMOVE(entry, in_reader);
    table->bytes -= sizeof *entry + OVERHEAD_BYTES;
    kv_free(entry);
    if (LIST_EMPTY(&key->entries)) {
        KV_ASSERT(table->keys != NULL);
        table->bytes -= sizeof *key + name_of(key).size + OVERHEAD_BYTES;
        HASH_DELETE(hh, table->keys, key);
        kv_free(key);
    }
    KV_ASSERT((table->keys == NULL) == (table->bytes == 0));
}

bool read_keys_remove(struct read_keys *table, struct read_keys_reader *reader, kv_slice key)
{
    struct read_keys_entry *entry = find_entry(find_key(table, key), reader);
    if (entry == NULL) {
        return false;
    }
    remove_entry(table, entry);
    return true;
}

void read_keys_leave(struct read_keys *table, struct read_keys_reader *reader)
{
    for (struct read_keys_entry *next = LIST_FIRST(&reader->entries); next != NULL;) {
        struct read_keys_entry *entry = next;
        next = LIST_NEXT(entry, in_reader);
        remove_entry(table, entry);
    }
}

void read_keys_tell(struct read_keys *table, kv_slice key,
                    bool (*is_told)(struct read_keys_reader *reader, kv_slice key, void *context),
                    void *context)
{
    const struct read_key *known = find_key(table, key);
    struct read_keys_entry *next = known == NULL ? NULL : LIST_FIRST(&known->entries);
    while (next != NULL) {
        struct read_keys_entry *entry = next;
        next = LIST_NEXT(entry, in_key);
        if (is_told(entry->reader, key, context)) {
            remove_entry(table, entry);
        }
    }
}

kv_slice read_keys_oldest(const struct read_keys *table)
{
    KV_ASSERT(table->keys != NULL);
    return name_of(table->keys);
}

static size_t slot_of(kv_slice key)
{
    return XXH3_64bits(key.data, key.size) % READ_KEYS_SLOTS;
}

void read_keys_note_change(struct read_keys *table, kv_slice key)
{
    table->change_count++;
    table->changed_at[slot_of(key)] = table->change_count;
}

bool read_keys_may_have_changed(const struct read_keys *table, kv_slice key, uint64_t seen)
{
    return table->changed_at[slot_of(key)] > seen;
}
