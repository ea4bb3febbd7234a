/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_collections: a large Redis collection is one value in many rows (paged.h), and its rows
 * may be in partitions that are of different moments.
 *
 * SC1. A head has all the pages that it reaches, or the report names it. With --fill-from, a head
 *      that lacks some is first replaced by the backup's value of its key, with all of its pages.
 * SC2. Each head has a live record, and a page that no head needs is dropped. No commit is under
 *      way after a restore, and the sweeper would never find a page whose record is lost. */
#include <stdio.h>
#include <string.h>

#include "client/collections/collection.h"
#include "client/collections/paged.h"
#include "client/collections/record.h"
#include "oracle/core/oracle_internal.h"
#include "oracle/kvd/offline/salvage_internal.h"
#include "partition/kv/kv_internal.h"

/* Stores of keys; their values say nothing unless noted. A store must not change under its cursor,
 * so changes are first listed in one of these. */
struct collections {
    struct salvage *salvage;
    struct store *heads;  /* the value is its generation */
    struct store *broken; /* those that lack pages */
    struct store *filled; /* those that were taken from the backup */
};

static void add(struct store *set, kv_slice key)
{
    store_put(set, key, kv_slice_of_text(""), (kv_timestamp){{1}, {0}});
}

static bool has(struct store *set, kv_slice key)
{
    return store_get(set, key, &(struct kv_map_row){0});
}

static bool has_expired(const struct salvage *salvage, const struct kv_machine *machine,
                        kv_slice key)
{
    const struct kv_bond bond = kv_bond_of(&machine->bonds, key);
    return kv_bond_hides(&bond, salvage->cut);
}

/* The value that the restored cluster will show. */
static bool find_value(void *context, kv_slice key, kv_slice *ret)
{
    const struct salvage *salvage = context;
    const uint32_t owner = salvage_owner_of(salvage, key);
    struct kv_map_row row;
    if (owner == 0 || has_expired(salvage, salvage_partition(salvage, owner), key) ||
        !store_get(salvage_partition(salvage, owner)->rows, key, &row)) {
        return false;
    }
    *ret = row.value;
    return true;
}

/* The partition that has the key, or else its home. */
static struct salvage_member *place_of(struct salvage *salvage, kv_slice key)
{
    const uint32_t owner = salvage_owner_of(salvage, key);
    const struct oracle_machine *oracle = salvage->members[0].machine.state;
    return &salvage->members[owner != 0 ? owner : oracle_home_of(oracle, key).value];
}

/* Return whether the key holds a head. The caller closes ret->ids in any case. */
static bool list_pages(struct salvage *salvage, kv_slice key, struct redis_paged *ret,
                       bool *ret_is_listed)
{
    kv_slice head;
    *ret = (struct redis_paged){0};
    if (!find_value(salvage, key, &head) || redis_row_kind_of(key, head) != REDIS_ROW_HEAD) {
        return false;
    }
    *ret_is_listed = redis_paged_list(key, head, find_value, salvage, ret);
    return true;
}

static void examine(struct collections *collections, kv_slice key)
{
    struct redis_paged paged;
    struct redis_name room;
    bool is_whole = true;
    (void)store_remove(collections->heads, key);
    (void)store_remove(collections->broken, key);
    if (list_pages(collections->salvage, key, &paged, &is_whole)) {
        store_put(collections->heads, key, kv_slice_of(&paged.generation, sizeof paged.generation),
                  collections->salvage->cut);
    }
    for (size_t at = 0; at < paged.ids.size && is_whole; at += REDIS_PAGE_ID_BYTES) {
        const kv_slice id = kv_slice_of(paged.ids.data + at, REDIS_PAGE_ID_BYTES);
        const kv_slice name = redis_page_name(key, paged.generation, id, &room);
        is_whole = salvage_owner_of(collections->salvage, name) != 0;
    }
    if (!is_whole) {
        add(collections->broken, key);
    }
    kv_buffer_close(&paged.ids);
}

static void examine_all(struct collections *collections)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    for (uint32_t g = 1; g <= collections->salvage->partitions; g++) {
        struct store *rows = salvage_partition(collections->salvage, g)->rows;
        for (store_seek(rows, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
            if (redis_is_head(row.value)) {
                examine(collections, row.key);
            }
        }
    }
}

/* Advance a cursor that began at the first page, or return false at the end. *ret_key is the stored
 * key of the page's collection, and borrows from the row or from `room`. */
static bool next_page(struct store_cursor *cursor, struct kv_map_row *ret, struct redis_name *room,
                      kv_slice *ret_key)
{
    while (store_next(cursor, ret) && kv_slice_compare(ret->key, REDIS_OWN_KEY("Q")) < 0) {
        if (ret->key.size > REDIS_PAGE_FRONT) {
            const kv_slice key =
                kv_slice_of(ret->key.data + REDIS_PAGE_FRONT, ret->key.size - REDIS_PAGE_FRONT);
            *ret_key = redis_stored_key(ret->key.data[REDIS_DATABASE_FRONT - 1], key, room);
            return true;
        }
    }
    return false;
}

static void remove_everywhere(struct salvage *salvage, kv_slice key)
{
    for (uint32_t g = 1; g <= salvage->partitions; g++) {
        struct kv_machine *machine = salvage_partition(salvage, g);
        if (store_remove(machine->rows, key)) {
            kv_bind(machine, key, salvage->cut, &KV_BOND_NONE);
        }
    }
}

/* [SC1] A page never changes, so one that a survivor still has is the right one. */
static void take_from_snapshot(void *context, struct salvage_member *snapshot)
{
    struct collections *collections = context;
    struct salvage *salvage = collections->salvage;
    struct kv_machine *machine = snapshot->machine.state;
    struct store_cursor cursor;
    struct kv_map_row row;
    struct redis_name room;
    kv_slice key;
    for (store_seek(collections->broken, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        if (has(machine->rows, row.key) && !has_expired(salvage, machine, row.key)) {
            struct salvage_member *place = place_of(salvage, row.key);
            remove_everywhere(salvage, row.key);
            salvage_move_row(snapshot, place, row.key);
            add(collections->filled, row.key);
        }
    }
    for (store_seek(machine->rows, REDIS_OWN_KEY("P"), &cursor);
         next_page(&cursor, &row, &room, &key);) {
        if (has(collections->broken, key) && salvage_owner_of(salvage, row.key) == 0) {
            const struct kv_machine *home = place_of(salvage, row.key)->machine.state;
            store_put(home->rows, row.key, row.value, row.version);
        }
    }
}

/* The pages of the collection that was looked at last. Those of one generation are adjacent. */
struct reached {
    struct kv_buffer key;
    struct redis_paged paged;
};

static bool is_needed(struct collections *collections, struct reached *reached, kv_slice name,
                      kv_slice key)
{
    kv_slice value;
    bool is_listed = false;
    if (!has(collections->heads, key)) { /* as the sweeper, spare the pages of a corrupt head */
        return find_value(collections->salvage, key, &value) && redis_is_head(value);
    }
    if (!kv_slice_equal(kv_buffer_slice(&reached->key), key)) {
        kv_buffer_clear(&reached->key);
        kv_buffer_append(&reached->key, key.data, key.size);
        kv_buffer_close(&reached->paged.ids);
        (void)list_pages(collections->salvage, key, &reached->paged, &is_listed);
    }
    return redis_load_64(name.data + REDIS_DATABASE_FRONT) == reached->paged.generation &&
           (has(collections->broken, key) ||
            redis_paged_has(&reached->paged, name.data + REDIS_RECORD_FRONT));
}

/* [SC2] A page that no head needs is dropped. */
static void drop_garbage(struct collections *collections)
{
    struct salvage *salvage = collections->salvage;
    struct store *garbage = store_new();
    struct reached reached = {.key = {0}};
    struct store_cursor cursor;
    struct kv_map_row row;
    struct redis_name room;
    kv_slice key;
    for (uint32_t g = 1; g <= salvage->partitions; g++) {
        for (store_seek(salvage_partition(salvage, g)->rows, REDIS_OWN_KEY("P"), &cursor);
             next_page(&cursor, &row, &room, &key);) {
            if (!is_needed(collections, &reached, row.key, key)) {
                add(garbage, row.key);
            }
        }
    }
    for (store_seek(garbage, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        remove_everywhere(salvage, row.key);
    }
    kv_buffer_close(&reached.key);
    kv_buffer_close(&reached.paged.ids);
    store_destroy(&garbage);
}

/* [SC2] A surviving record may be revoked, or vouch for an epoch that the head has not reached. */
static void renew_records(struct collections *collections)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    struct redis_name room;
    struct gate_record record;
    const kv_bytes live = gate_record_of(GATE_RECORD_LIVE, 0, &record);
    for (store_seek(collections->heads, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        uint64_t generation = 0;
        memcpy(&generation, row.value.data, sizeof generation);
        const kv_slice name = redis_record_name(row.key, generation, &room);
        const struct kv_machine *machine = place_of(collections->salvage, name)->machine.state;
        store_put(machine->rows, name, kv_slice_of(live.data, live.size),
                  collections->salvage->cut);
    }
}

static void tell(kv_slice key, const char *fate)
{
    printf("Redis collection ");
    salvage_print_key(redis_user_key(key));
    printf(" of database %u %s\n", redis_database_of(key), fate);
}

enum status salvage_mend_collections(struct salvage *salvage, const char *scratch)
{
    struct collections collections = {salvage, store_new(), store_new(), store_new()};
    struct store_cursor cursor;
    struct kv_map_row row;
    enum status status = STATUS_OK;
    examine_all(&collections);
    for (uint32_t g = 1; g <= salvage->fill.head.partitions && status == STATUS_OK &&
                         store_count(collections.broken) > 0;
         g++) {
        status = salvage_fill_visit(salvage, g, scratch, take_from_snapshot, &collections);
    }
    if (status == STATUS_OK) {
        for (store_seek(collections.filled, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
            examine(&collections, row.key);
            tell(row.key, "lacks pages, so it is taken whole from the backup. ITS LATER WRITES ARE "
                          "LOST.");
        }
        for (store_seek(collections.broken, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
            tell(row.key, "lacks pages, AND CANNOT BE READ WHOLE. Delete it after the restore.");
        }
        drop_garbage(&collections);
        renew_records(&collections);
    }
    store_destroy(&collections.heads);
    store_destroy(&collections.broken);
    store_destroy(&collections.filled);
    return status;
}
