/* SPDX-License-Identifier: Apache-2.0 */
/* strays: see the header. */
#include "client/kvctl/admin/strays.h"

#include <stdlib.h>
#include <string.h>

#include "client/format/reserved.h"
#include "client/format/shown.h"
#include "client/kvctl/cli/target.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_cursor.h"
#include "multicast/base/assert.h"
#include "multicast/wire/level.h"
#include "partition/command/call.h"

#define NAMED_MAX 10
#define PAGE_KEYS KV_SCAN_ROWS_MAX

/* Further keys are left to the next pass. */
#define PENDING_BYTES_MAX ((size_t)64 * 1024 * 1024)

/* One check takes changes for at most this long, because a busy watch is never silent. */
#define TAKING_US_MAX 200000

/* During a pass, the pending keys are checked when they have this many bytes. */
#define PENDING_BYTES_DUE ((size_t)1024 * 1024)

static uint32_t home_of(const struct kvctl_strays *strays, kv_bytes key)
{
    return strays->map->homes.of[wire_bucket_of(wire_tag_of(format_slice(key)))];
}

static void postpone(struct kvctl_strays *strays, kv_bytes key)
{
    const uint16_t size = (uint16_t)key.size;
    if (strays->pending.size >= PENDING_BYTES_MAX) {
        strays->is_complete = false;
        return;
    }
    kv_buffer_append(&strays->pending, &size, sizeof size);
    kv_buffer_append(&strays->pending, key.data, key.size);
}

static kv_status move_to(struct kvctl_strays *strays, const kv_op *move)
{
    const kv_status status = kvctl_execute(strays->client, move, NULL);
    for (uint32_t i = 0; i < move->count && status == KV_LOCKED; i++) {
        postpone(strays, move->keys[i]);
    }
    if (status == KV_OK || status == KV_NOT_FOUND) {
        strays->moved += move->count;
    }
    return status == KV_NOT_FOUND || status == KV_LOCKED ? KV_OK : status;
}

static kv_status bring_home(struct kvctl_strays *strays, const kv_bytes *keys, uint32_t count)
{
    kv_bytes moved[PAGE_KEYS];
    kv_status status = KV_OK;
    for (uint32_t home = 1; home <= strays->map->partitions && status == KV_OK; home++) {
        kv_op move = {KV_OP_MOVE, .keys = moved, .number = KV_MOVE_RELEASE, .partition = home,
                      .no_wait = true};
        for (uint32_t i = 0; i < count; i++) {
            if (home_of(strays, keys[i]) == home) {
                moved[move.count++] = keys[i];
            }
        }
        status = move.count == 0 ? KV_OK : move_to(strays, &move);
    }
    return status;
}

/* The keys have tags, and differ. They are reordered. */
static kv_status check_keys(struct kvctl_strays *strays, kv_bytes *keys, uint32_t count)
{
    KV_ASSERT(count <= PAGE_KEYS);
    const kv_op where = {.code = KV_OP_WHERE, .keys = keys, .count = count};
    kv_result *places = NULL;
    uint32_t away = 0;
    kv_status status = count == 0 ? KV_OK : kv_execute(strays->client, &where, &places);
    for (uint32_t i = 0; i < count && status == KV_OK; i++) {
        if (kv_result_place(places, i).partition == home_of(strays, keys[i])) {
            continue;
        }
        if (strays->count++ < NAMED_MAX) {
            kv_buffer_append(&strays->named, " ", 1);
            format_show(KVCTL_SHOWN_EXACT, keys[i], &strays->named);
        }
        keys[away++] = keys[i];
    }
    kv_result_free(places);
    strays->checked += count;
    return status == KV_OK && strays->moves ? bring_home(strays, keys, away) : status;
}

static void take_changes(struct kvctl_strays *strays, uint64_t quiet_ms)
{
    const uint64_t until_us = kv_now_us() + TAKING_US_MAX;
    kv_change change;
    while (strays->watch != NULL && kv_now_us() < until_us &&
           kv_watch_next(strays->watch, (int)quiet_ms, &change)) {
        if (change.kind == KV_CHANGE_GAP) {
            strays->is_complete = false;
        } else if (change.kind == KV_CHANGE_PUT && wire_has_tag(format_slice(change.key))) {
            postpone(strays, change.key);
        }
    }
}

static int compare_keys(const void *a, const void *b)
{
    return kv_slice_compare(format_slice(*(const kv_bytes *)a), format_slice(*(const kv_bytes *)b));
}

/* Take up to a page of different keys from the front of *rest, and return their number. */
static uint32_t take_page(kv_slice *rest, kv_bytes keys[PAGE_KEYS])
{
    uint32_t count = 0;
    for (; count < PAGE_KEYS && rest->size > 0; count++) {
        uint16_t size;
        memcpy(&size, rest->data, sizeof size);
        KV_ASSERT(sizeof size + size <= rest->size);
        keys[count] = kv_bytes_of(rest->data + sizeof size, size);
        *rest = kv_slice_of(rest->data + sizeof size + size, rest->size - sizeof size - size);
    }
    qsort(keys, count, sizeof *keys, compare_keys);
    uint32_t distinct = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (distinct == 0 || compare_keys(&keys[distinct - 1], &keys[i]) != 0) {
            keys[distinct++] = keys[i];
        }
    }
    return distinct;
}

static kv_status check_pending(struct kvctl_strays *strays)
{
    struct kv_buffer taken = strays->pending;
    kv_slice rest = kv_buffer_slice(&taken);
    kv_status status = strays->on_progress(strays->context);
    strays->pending = (struct kv_buffer){0};
    while (status == KV_OK && rest.size > 0) {
        kv_bytes keys[PAGE_KEYS];
        const uint32_t count = take_page(&rest, keys);
        status = check_keys(strays, keys, count);
        if (status == KV_OK) {
            status = strays->on_progress(strays->context);
        }
    }
    kv_buffer_close(&taken);
    return status;
}

kv_status kvctl_strays_check_new(struct kvctl_strays *strays, uint64_t quiet_ms)
{
    take_changes(strays, quiet_ms);
    return check_pending(strays);
}

static kv_status check_page(struct kvctl_strays *strays, const kv_result *page)
{
    kv_bytes keys[PAGE_KEYS];
    uint32_t count = 0;
    kv_status status = strays->on_progress(strays->context);
    for (uint32_t i = 0; i < kv_result_count(page) && i < PAGE_KEYS; i++) {
        keys[count] = kv_result_key(page, i);
        count += wire_has_tag(format_slice(keys[count]));
    }
    if (status == KV_OK) {
        status = check_keys(strays, keys, count);
    }
    take_changes(strays, 0);
    return status == KV_OK && strays->pending.size >= PENDING_BYTES_DUE ? check_pending(strays)
                                                                        : status;
}

/* Buckets may have migrated since the last pass, so each pass takes the map again. */
static kv_status begin_pass(struct kvctl_strays *strays)
{
    if (strays->map == NULL) {
        strays->map = kv_alloc(sizeof *strays->map);
    }
    kv_watch_close(&strays->watch);
    kv_buffer_clear(&strays->pending);
    strays->is_complete = true;
    const kv_status status = kv_directory_get(strays->client, strays->map);
    if (status != KV_OK || !strays->moves) {
        return status;
    }
    return kv_watch_open(strays->client, kv_bytes_of("{", 1), NULL, 0, KVCTL_TIMEOUT_MS_DEFAULT,
                         &strays->watch);
}

kv_status kvctl_strays_check_all(struct kvctl_strays *strays)
{
    kv_cursor cursor;
    const kv_result *page = NULL;
    kv_status status = begin_pass(strays);
    /* A mirror may have brought receipts of calls, which must be with their tags too. */
    const bool has_receipts = strays->moves;
    kv_cursor_init_prefix(&cursor, has_receipts ? kv_read_with_receipts : kv_read_client,
                          strays->client, has_receipts ? KV_OP_SCAN_REVERSE : KV_OP_KEYS,
                          kv_bytes_of("{", 1));
    while (status == KV_OK && kv_cursor_next(&cursor, &page)) {
        status = check_page(strays, page);
    }
    if (kv_cursor_finish(&cursor) != KV_OK) {
        return cursor.status;
    }
    return status == KV_OK ? check_pending(strays) : status;
}

void kvctl_strays_close(struct kvctl_strays *strays)
{
    kv_watch_close(&strays->watch);
    kv_buffer_close(&strays->pending);
    kv_buffer_close(&strays->named);
    kv_free(strays->map);
    strays->map = NULL;
}
