/* SPDX-License-Identifier: Apache-2.0 */
/* listing: see the header. A collected change is its kv_change, then its key and value. */
#include "client/format/listing.h"

#include "client/format/change.h"
#include "client/format/json.h"
#include "client/format/operation.h"

#include <endian.h>
#include <string.h>

kv_status kvctl_listing_open(struct kvctl_listing *listing, kv_client *client, kv_bytes prefix,
                             size_t buffer_bytes_max, kv_watch **ret)
{
    struct kv_buffer end = {0};
    *listing = (struct kvctl_listing){.bytes_max = buffer_bytes_max};
    *ret = NULL;
    kvctl_prefix_end(prefix, &end);
    kv_status status = kv_snapshot_open(client, prefix, kv_bytes_of(end.data, end.size),
                                        KV_SNAPSHOT_FOR_WATCH, &listing->snapshot);
    kv_buffer_close(&end);
    if (status == KV_OK) {
        status = kv_snapshot_watch(listing->snapshot, prefix, ret);
    }
    if (status == KV_OK) {
        listing->active = true;
        listing->watch = *ret;
        listing->position_count = kv_watch_positions(*ret, listing->positions, KV_GROUPS_MAX);
    }
    return status;
}

static void collect(struct kvctl_listing *listing)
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
static bool turn_page(struct kvctl_listing *listing)
{
    if (listing->page != NULL &&
        (!kv_result_more(listing->page) ||
         !kvctl_key_after(kv_result_key(listing->page, listing->row - 1), &listing->from))) {
        return false;
    }
    collect(listing);
    kv_result_free(listing->page);
    listing->row = 0;
    listing->status = kv_snapshot_execute(
        listing->snapshot,
        &(kv_op){.code = KV_OP_SCAN, .from = {listing->from.data, listing->from.size}},
        &listing->page);
    return listing->status == KV_OK && kv_result_count(listing->page) > 0;
}

static void give_row(struct kvctl_listing *listing, kv_change *ret)
{
    const uint8_t *version = kv_result_version(listing->page, listing->row).data;
    uint64_t clock = 0;
    memcpy(&clock, version, sizeof clock);
    *ret = (kv_change){.kind = KV_CHANGE_PUT,
                       .version = be64toh(clock),
                       .version_group = (uint32_t)version[8] << 8 | version[9],
                       .key = kv_result_key(listing->page, listing->row),
                       .value = kv_result_value(listing->page, listing->row)};
    listing->row++;
}

static void give_change(struct kvctl_listing *listing, kv_change *ret)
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

enum kvctl_listed kvctl_listing_next(struct kvctl_listing *listing, kv_change *ret)
{
    if (listing->snapshot != NULL) {
        if (listing->row < kv_result_count(listing->page) || turn_page(listing)) {
            give_row(listing, ret);
            return KVCTL_LISTED_ROW;
        }
        if (listing->status != KV_OK) {
            return KVCTL_LISTED_FAILED;
        }
        kv_snapshot_close(&listing->snapshot);
        return KVCTL_LISTED_END;
    }
    if (listing->taken < listing->changes.size) {
        give_change(listing, ret);
        return KVCTL_LISTED_CHANGE;
    }
    kvctl_listing_close(listing);
    return KVCTL_LISTED_DONE;
}

json_t *kvctl_listing_positions(const struct kvctl_listing *listing, const kv_watch *watch)
{
    if (listing->snapshot != NULL) {
        return NULL;
    }
    return listing->active ? format_position_list_json(listing->positions, listing->position_count)
                           : format_positions_json(watch);
}

json_t *kvctl_row_json(enum kvctl_encoding encoding, const kv_change *row)
{
    json_t *json = kvctl_change_json(encoding, row);
    json_object_set_new(json, "event", json_string("row"));
    json_object_del(json, "group");
    json_object_del(json, "index");
    return json;
}

void kvctl_listing_close(struct kvctl_listing *listing)
{
    kv_snapshot_close(&listing->snapshot);
    kv_result_free(listing->page);
    kv_buffer_close(&listing->from);
    kv_buffer_close(&listing->changes);
    listing->page = NULL;
    listing->taken = 0;
    listing->active = false;
}
