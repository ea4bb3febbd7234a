/* SPDX-License-Identifier: Apache-2.0 */
/* request_watch: see the header. A collected change is its kv_change, then its key and value. */
#include "client/request/request_watch.h"

#include "client/format/change.h"
#include "client/format/json.h"
#include "client/format/operation.h"
#include "client/format/reserved.h"

#include <endian.h>
#include <string.h>

kv_status request_watch_open(struct request_watch *listing, kv_client *client,
                             const struct request_watch_query *request)
{
    const kv_bytes prefix = request->prefix;
    struct kv_buffer end = {0};
    *listing = (struct request_watch){.client = client,
                                      .skips_reserved = !request->all && prefix.size == 0,
                                      .bytes_max = request->buffer_bytes};
    if (request->buffer_bytes == 0) {
        return kv_watch_open(client, prefix, request->positions, request->position_count,
                             request->timeout_ms, &listing->watch);
    }
    format_prefix_end(prefix, &end);
    kv_status status = kv_snapshot_open(client, prefix, kv_bytes_of(end.data, end.size),
                                        KV_SNAPSHOT_FOR_WATCH, &listing->snapshot);
    kv_buffer_close(&end);
    if (status == KV_OK) {
        status = kv_snapshot_watch(listing->snapshot, prefix, &listing->watch);
    }
    if (status == KV_OK) {
        listing->phase = REQUEST_WATCH_ROWS;
        listing->position_count =
            kv_watch_positions(listing->watch, listing->positions, KV_GROUPS_MAX);
        kv_cursor_init(&listing->rows, kv_read_snapshot, listing->snapshot,
                       &(kv_op){.code = KV_OP_SCAN});
    }
    return status;
}

static void collect(struct request_watch *listing)
{
    kv_change change;
    while (listing->changes.size < listing->bytes_max &&
           kv_watch_next(listing->watch, /* timeout_ms */ 0, &change)) {
        kv_buffer_append(&listing->changes, &change, sizeof change);
        kv_buffer_append(&listing->changes, change.key.data, change.key.size);
        kv_buffer_append(&listing->changes, change.value.data, change.value.size);
    }
}

/* False: there is no further page, or it has failed. */
static bool turn_page(struct request_watch *listing)
{
    const kv_result *page = NULL;
    collect(listing);
    listing->row = 0;
    return kv_cursor_next(&listing->rows, &page) && kv_result_count(page) > 0;
}

static void give_row(struct request_watch *listing, kv_change *ret)
{
    const uint8_t *version = kv_result_version(listing->rows.page, listing->row).data;
    uint64_t clock = 0;
    memcpy(&clock, version, sizeof clock);
    *ret = (kv_change){.kind = KV_CHANGE_PUT,
                       .version = be64toh(clock),
                       .version_group = (uint32_t)version[8] << 8 | version[9],
                       .key = kv_result_key(listing->rows.page, listing->row),
                       .value = kv_result_value(listing->rows.page, listing->row)};
    listing->row++;
}

static void give_change(struct request_watch *listing, kv_change *ret)
{
    const uint8_t *at = listing->changes.data + listing->taken;
    memcpy(ret, at, sizeof *ret);
    ret->key.data = at + sizeof *ret;
    ret->value.data = at + sizeof *ret + ret->key.size;
    listing->taken += sizeof *ret + ret->key.size + ret->value.size;
    for (; listing->position_count < ret->group; listing->position_count++) { /* a new partition */
        listing->positions[listing->position_count] =
            (kv_watch_position){listing->position_count + 1, 1};
    }
    listing->positions[ret->group - 1].index =
        ret->kind == KV_CHANGE_GAP ? ret->first : ret->index + 1;
}

static enum request_watched next_row(struct request_watch *listing, kv_change *ret)
{
    if (listing->row < kv_result_count(listing->rows.page) || turn_page(listing)) {
        give_row(listing, ret);
        return REQUEST_WATCHED_ROW;
    }
    listing->status = kv_cursor_finish(&listing->rows);
    if (listing->status != KV_OK) {
        return REQUEST_WATCHED_FAILED;
    }
    kv_snapshot_close(&listing->snapshot);
    listing->phase = REQUEST_WATCH_COLLECTED;
    return REQUEST_WATCHED_END;
}

static enum request_watched next_change(struct request_watch *listing, int timeout_ms,
                                        kv_change *ret)
{
    const kv_client *client = listing->client;
    if (listing->taken < listing->changes.size) {
        give_change(listing, ret);
        return REQUEST_WATCHED_CHANGE;
    }
    kv_buffer_close(&listing->changes);
    listing->phase = REQUEST_WATCH_LIVE;
    if (kv_client_is_turned_away(client) || kv_client_is_orphaned(client) ||
        kv_client_is_out_of_memory(client)) {
        listing->status = kv_client_is_out_of_memory(client) ? KV_CLOSED : KV_REFUSED;
        return REQUEST_WATCHED_FAILED;
    }
    return kv_watch_next(listing->watch, timeout_ms, ret) ? REQUEST_WATCHED_CHANGE
                                                          : REQUEST_WATCHED_NONE;
}

enum request_watched request_watch_next(struct request_watch *listing, int timeout_ms,
                                        kv_change *ret)
{
    const enum request_watched listed = listing->phase == REQUEST_WATCH_ROWS
                                            ? next_row(listing, ret)
                                            : next_change(listing, timeout_ms, ret);
    const bool has_change = listed == REQUEST_WATCHED_ROW || listed == REQUEST_WATCHED_CHANGE;
    return has_change && format_hides_change(ret, !listing->skips_reserved) ? REQUEST_WATCHED_HIDDEN
                                                                            : listed;
}

json_t *request_watch_positions(const struct request_watch *listing)
{
    if (listing->phase == REQUEST_WATCH_ROWS) {
        return NULL;
    }
    if (listing->phase == REQUEST_WATCH_COLLECTED) {
        return format_position_list_json(listing->positions, listing->position_count);
    }
    kv_watch_position positions[KV_GROUPS_MAX];
    return format_position_list_json(positions,
                                     kv_watch_positions(listing->watch, positions, KV_GROUPS_MAX));
}

json_t *kvctl_row_json(enum kvctl_encoding encoding, const kv_change *row)
{
    json_t *json = format_change_json(encoding, row);
    json_object_set_new(json, "event", json_string("row"));
    json_object_del(json, "group");
    json_object_del(json, "index");
    return json;
}

void request_watch_close(struct request_watch *listing)
{
    kv_snapshot_close(&listing->snapshot);
    (void)kv_cursor_finish(&listing->rows);
    kv_buffer_close(&listing->changes);
    kv_watch_close(&listing->watch);
}
