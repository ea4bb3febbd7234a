/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lists: see the header. */
#include "partition/kv/kv_lists.h"

#include <string.h>

#include "partition/command/command.h"

#include "partition/command/footprint.h"

#define WALK_ROWS_MAX 256

/* What a decision has for each key besides the key: its length and its partition. */
#define ITEM_BYTES_MIN 3

void kv_lists_drop(struct kv_lists *lists, uint32_t bucket)
{
    struct kv_listed *listed = lists->of[bucket].keys;
    HASH_CLEAR(hh, lists->of[bucket].keys);
    while (listed != NULL) {
        struct kv_listed *next = listed->hh.next;
        lists->bytes -= sizeof *listed + listed->hh.keylen;
        kv_free(listed);
        listed = next;
    }
    lists->of[bucket] = (struct kv_list){0};
}

void kv_lists_add(struct kv_lists *lists, kv_slice key)
{
    struct kv_list *list = &lists->of[wire_bucket_in(lists->homes, key)];
    struct kv_listed *listed = NULL;
    /* The low bits choose the bucket, and so are equal for all keys of a list. */
    const unsigned hash = (unsigned)(XXH3_64bits(key.data, key.size) >> 32);
    HASH_FIND_BYHASHVALUE(hh, list->keys, key.data, key.size, hash, listed);
    if (!list->kept || listed != NULL || kv_list_overflows(list)) {
        return;
    }
    listed = kv_alloc_zero(1, sizeof *listed + key.size);
    memcpy(listed->key, key.data, key.size);
    HASH_ADD_KEYPTR_BYHASHVALUE(hh, list->keys, listed->key, key.size, hash, listed);
    list->name_bytes += key.size + ITEM_BYTES_MIN;
    lists->bytes += sizeof *listed + key.size;
    for (uint32_t bucket = KV_BUCKETS; lists->bytes > KV_LISTS_BYTES_MAX; bucket--) {
        kv_lists_drop(lists, bucket - 1);
    }
}

void kv_lists_walk(struct kv_lists *lists, struct store *rows, struct store *stubs)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    store_seek(lists->stage == KV_LISTS_ROWS ? rows : stubs, kv_buffer_slice(&lists->next),
               &cursor);
    kv_buffer_clear(&lists->next);
    for (uint32_t count = 0; store_next(&cursor, &row); count++) {
        if (count == WALK_ROWS_MAX) {
            kv_buffer_append(&lists->next, row.key.data, row.key.size);
            return;
        }
        kv_lists_add(lists, row.key);
    }
    lists->stage++;
}

void kv_lists_destroy(struct kv_lists **lists)
{
    if (*lists == NULL) {
        return;
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        kv_lists_drop(*lists, bucket);
    }
    kv_buffer_close(&(*lists)->next);
    kv_free(*lists);
    *lists = NULL;
}
