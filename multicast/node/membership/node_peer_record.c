/* SPDX-License-Identifier: Apache-2.0 */
/* node_peer_record: see the header. The record is saved as msgpack:
 *
 *   tag  suspended  [start, synced ...]  [node, tag, start, synced ...]  [group, index, term ...]
 *   XXH3-64 of all before */
#include "multicast/node/membership/node_peer_record.h"

#include <string.h>
#include <xxhash.h>

#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

/* Each item of the three lists has this many numbers. */
enum { START_FIELDS = 2, PEER_FIELDS = 4, COMMITTED_FIELDS = 3 };

static void pack_stamp(struct kv_buffer *ret, struct wire_stamp stamp)
{
    wire_pack_uint(ret, stamp.start);
    wire_pack_uint(ret, stamp.synced);
}

static void save_peers(const struct node_peer_record *record, struct kv_buffer *ret)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i <= KV_NODES_MAX; i++) {
        count += record->peers[i].tag.value != 0;
    }
    wire_pack_array(ret, count * PEER_FIELDS);
    for (uint32_t i = 0; i <= KV_NODES_MAX; i++) {
        if (record->peers[i].tag.value != 0) {
            wire_pack_uint(ret, i);
            wire_pack_uint(ret, record->peers[i].tag.value);
            pack_stamp(ret, record->peers[i].stamp);
        }
    }
}

static void save_committed(const struct node_peer_record *record, struct kv_buffer *ret)
{
    uint32_t count = 0;
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        count += record->committed[g].index.value != 0;
    }
    wire_pack_array(ret, count * COMMITTED_FIELDS);
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        if (record->committed[g].index.value != 0) {
            wire_pack_uint(ret, g);
            wire_pack_uint(ret, record->committed[g].index.value);
            wire_pack_uint(ret, record->committed[g].term.value);
        }
    }
}

void node_peer_record_save(const struct node_peer_record *record, struct kv_buffer *ret)
{
    const size_t first = ret->size;
    wire_pack_uint(ret, record->tag.value);
    wire_pack_uint(ret, record->suspended.bits);
    wire_pack_array(ret, record->start_count * START_FIELDS);
    for (uint32_t i = 0; i < record->start_count; i++) {
        pack_stamp(ret, record->starts[i]);
    }
    save_peers(record, ret);
    save_committed(record, ret);
    wire_pack_uint(ret, XXH3_64bits(ret->data + first, ret->size - first));
}

static struct wire_stamp read_stamp(struct wire_reader *reader)
{
    const uint64_t start = wire_read_uint(reader, UINT64_MAX);
    return (struct wire_stamp){start, wire_read_uint(reader, UINT64_MAX)};
}

static bool load(struct node_peer_record *record, kv_slice saved)
{
    struct wire_reader reader = wire_reader_of(saved);
    wire_reader_require(&reader, wire_read_uint(&reader, UINT64_MAX) == record->tag.value);
    record->suspended.bits = wire_read_uint(&reader, UINT64_MAX);
    record->start_count =
        wire_read_array(&reader, NODE_PEER_RECORD_STARTS * START_FIELDS) / START_FIELDS;
    for (uint32_t i = 0; i < record->start_count; i++) {
        record->starts[i] = read_stamp(&reader);
    }
    for (uint32_t left = wire_read_array(&reader, UINT32_MAX) / PEER_FIELDS; left > 0; left--) {
        struct node_seen *seen = &record->peers[wire_read_uint(&reader, KV_NODES_MAX)];
        seen->tag.value = wire_read_uint(&reader, UINT64_MAX);
        seen->stamp = read_stamp(&reader);
    }
    for (uint32_t left = wire_read_array(&reader, UINT32_MAX) / COMMITTED_FIELDS; left > 0;
         left--) {
        struct node_committed *committed =
            &record->committed[wire_read_uint(&reader, KV_GROUPS_MAX - 1)];
        committed->index.value = wire_read_uint(&reader, UINT64_MAX);
        committed->term.value = wire_read_uint(&reader, UINT64_MAX);
    }
    const uint64_t checksum = XXH3_64bits(saved.data, saved.size - wire_reader_rest(&reader));
    return wire_read_uint(&reader, UINT64_MAX) == checksum && reader.status == STATUS_OK;
}

void node_peer_record_init(struct node_peer_record *record, wire_tag tag, uint64_t synced,
                           kv_slice saved)
{
    const struct node_peer_record nothing = {.tag = tag, .synced = synced};
    *record = nothing;
    if (!load(record, saved)) {
        *record = nothing;
    }
    if (record->start_count > 0 && record->starts[record->start_count - 1].synced == 0) {
        record->starts[record->start_count - 1].synced = synced;
    }
}

static void drop_starts(struct node_peer_record *record, uint32_t count)
{
    record->start_count -= count;
    memmove(record->starts, record->starts + count, record->start_count * sizeof record->starts[0]);
}

uint64_t node_peer_record_start(struct node_peer_record *record, uint64_t at_least)
{
    const uint64_t last =
        record->start_count == 0 ? 0 : record->starts[record->start_count - 1].start;
    const uint64_t start = at_least > last ? at_least : last + 1;
    if (record->start_count == NODE_PEER_RECORD_STARTS) {
        drop_starts(record, 1);
    }
    record->starts[record->start_count++] = (struct wire_stamp){.start = start};
    record->started = true;
    return start;
}

enum node_noted node_peer_record_note(struct node_peer_record *record, kv_node_id peer,
                                      struct node_seen heard)
{
    struct node_seen *seen = &record->peers[peer.value];
    /* Starts are named by the wall clock, which may be slow on the machine with a new disk. A frame
     * of the known start is a late one of the old disk. */
    const bool new_disk =
        seen->tag.value != heard.tag.value && seen->stamp.start != heard.stamp.start;
    if (heard.stamp.start > seen->stamp.start || (heard.stamp.start != 0 && new_disk)) {
        *seen = heard;
        return NODE_NOTED_START;
    }
    if (heard.stamp.start == seen->stamp.start && heard.stamp.start != 0 &&
        heard.stamp.synced > seen->stamp.synced) {
        seen->stamp = heard.stamp;
        return NODE_NOTED_PROGRESS;
    }
    return NODE_NOTED_NOTHING;
}

static uint32_t earlier_starts(const struct node_peer_record *record)
{
    return record->start_count - (record->started ? 1 : 0);
}

enum node_copy node_peer_record_judge(const struct node_peer_record *record, struct node_seen seen)
{
    const uint32_t earlier = earlier_starts(record);
    if (record->started && seen.stamp.start == record->starts[earlier].start) {
        return NODE_COPY_CURRENT;
    }
    if (earlier == 0) { /* A copy from before the first stamp has only its log to compare. */
        const bool behind =
            seen.tag.value == record->tag.value && seen.stamp.synced > record->synced;
        return behind ? NODE_COPY_OLDER : NODE_COPY_CURRENT;
    }
    if (seen.stamp.start < record->starts[0].start) {
        return NODE_COPY_CURRENT; /* that start was long ago, or on the previous disk */
    }
    for (uint32_t i = 0; i < earlier; i++) {
        if (seen.stamp.start == record->starts[i].start &&
            seen.stamp.synced <= record->starts[i].synced) {
            return NODE_COPY_CURRENT;
        }
    }
    return seen.stamp.start < record->starts[earlier - 1].start ? NODE_COPY_USED : NODE_COPY_OLDER;
}

uint64_t node_peer_record_rename(struct node_peer_record *record, struct node_seen seen)
{
    if (!record->started || earlier_starts(record) > 0 ||
        seen.stamp.start <= record->starts[0].start) {
        return 0;
    }
    record->starts[0].start = seen.stamp.start + 1;
    return record->starts[0].start;
}

void node_peer_record_forget_starts(struct node_peer_record *record)
{
    drop_starts(record, earlier_starts(record));
    record->synced = UINT64_MAX;
}
