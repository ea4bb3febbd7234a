/* SPDX-License-Identifier: Apache-2.0 */
/* node_witness: see the header. Saved as msgpack:
 *
 *   tag  doubted  [start, synced ...]  [node, tag, start, synced ...]  [group, index, term ...]
 *   XXH3-64 of all before */
#include "multicast/node/membership/node_witness.h"

#include <string.h>
#include <xxhash.h>

#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

/* Numbers for each item of the three lists. */
enum { START_FIELDS = 2, PEER_FIELDS = 4, COMMITTED_FIELDS = 3 };

static void pack_stamp(struct kv_buffer *ret, struct wire_stamp stamp)
{
    wire_pack_uint(ret, stamp.start);
    wire_pack_uint(ret, stamp.synced);
}

static void save_peers(const struct node_witness *witness, struct kv_buffer *ret)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i <= KV_NODES_MAX; i++) {
        count += witness->peers[i].tag.value != 0;
    }
    wire_pack_array(ret, count * PEER_FIELDS);
    for (uint32_t i = 0; i <= KV_NODES_MAX; i++) {
        if (witness->peers[i].tag.value != 0) {
            wire_pack_uint(ret, i);
            wire_pack_uint(ret, witness->peers[i].tag.value);
            pack_stamp(ret, witness->peers[i].stamp);
        }
    }
}

static void save_committed(const struct node_witness *witness, struct kv_buffer *ret)
{
    uint32_t count = 0;
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        count += witness->committed[g].index.value != 0;
    }
    wire_pack_array(ret, count * COMMITTED_FIELDS);
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        if (witness->committed[g].index.value != 0) {
            wire_pack_uint(ret, g);
            wire_pack_uint(ret, witness->committed[g].index.value);
            wire_pack_uint(ret, witness->committed[g].term.value);
        }
    }
}

void node_witness_save(const struct node_witness *witness, struct kv_buffer *ret)
{
    const size_t first = ret->size;
    wire_pack_uint(ret, witness->tag.value);
    wire_pack_uint(ret, witness->doubted.bits);
    wire_pack_array(ret, witness->start_count * START_FIELDS);
    for (uint32_t i = 0; i < witness->start_count; i++) {
        pack_stamp(ret, witness->starts[i]);
    }
    save_peers(witness, ret);
    save_committed(witness, ret);
    wire_pack_uint(ret, XXH3_64bits(ret->data + first, ret->size - first));
}

static struct wire_stamp read_stamp(struct wire_reader *reader)
{
    const uint64_t start = wire_read_uint(reader, UINT64_MAX);
    return (struct wire_stamp){start, wire_read_uint(reader, UINT64_MAX)};
}

static bool load(struct node_witness *witness, kv_slice saved)
{
    struct wire_reader reader = wire_reader_of(saved);
    wire_reader_require(&reader, wire_read_uint(&reader, UINT64_MAX) == witness->tag.value);
    witness->doubted.bits = wire_read_uint(&reader, UINT64_MAX);
    witness->start_count =
        wire_read_array(&reader, NODE_WITNESS_STARTS * START_FIELDS) / START_FIELDS;
    for (uint32_t i = 0; i < witness->start_count; i++) {
        witness->starts[i] = read_stamp(&reader);
    }
    for (uint32_t left = wire_read_array(&reader, UINT32_MAX) / PEER_FIELDS; left > 0; left--) {
        struct node_seen *seen = &witness->peers[wire_read_uint(&reader, KV_NODES_MAX)];
        seen->tag.value = wire_read_uint(&reader, UINT64_MAX);
        seen->stamp = read_stamp(&reader);
    }
    for (uint32_t left = wire_read_array(&reader, UINT32_MAX) / COMMITTED_FIELDS; left > 0;
         left--) {
        struct node_committed *committed =
            &witness->committed[wire_read_uint(&reader, KV_GROUPS_MAX - 1)];
        committed->index.value = wire_read_uint(&reader, UINT64_MAX);
        committed->term.value = wire_read_uint(&reader, UINT64_MAX);
    }
    const uint64_t checksum = XXH3_64bits(saved.data, saved.size - wire_reader_rest(&reader));
    return wire_read_uint(&reader, UINT64_MAX) == checksum && reader.status == STATUS_OK;
}

void node_witness_init(struct node_witness *witness, wire_tag tag, uint64_t synced, kv_slice saved)
{
    const struct node_witness nothing = {.tag = tag, .synced = synced};
    *witness = nothing;
    if (!load(witness, saved)) {
        *witness = nothing;
    }
    if (witness->start_count > 0 && witness->starts[witness->start_count - 1].synced == 0) {
        witness->starts[witness->start_count - 1].synced = synced;
    }
}

static void drop_starts(struct node_witness *witness, uint32_t count)
{
    witness->start_count -= count;
    memmove(witness->starts, witness->starts + count,
            witness->start_count * sizeof witness->starts[0]);
}

uint64_t node_witness_start(struct node_witness *witness, uint64_t at_least)
{
    const uint64_t last =
        witness->start_count == 0 ? 0 : witness->starts[witness->start_count - 1].start;
    const uint64_t start = at_least > last ? at_least : last + 1;
    if (witness->start_count == NODE_WITNESS_STARTS) {
        drop_starts(witness, 1);
    }
    witness->starts[witness->start_count++] = (struct wire_stamp){.start = start};
    witness->started = true;
    return start;
}

enum node_noted node_witness_note(struct node_witness *witness, kv_node_id peer,
                                  struct node_seen heard)
{
    struct node_seen *seen = &witness->peers[peer.value];
    /* Starts are named by the wall clock, which may be behind on the machine with a new disk. A
     * frame of the known start is a late one of the old disk. */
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

static uint32_t earlier_starts(const struct node_witness *witness)
{
    return witness->start_count - (witness->started ? 1 : 0);
}

enum node_copy node_witness_judge(const struct node_witness *witness, struct node_seen seen)
{
    const uint32_t earlier = earlier_starts(witness);
    if (witness->started && seen.stamp.start == witness->starts[earlier].start) {
        return NODE_COPY_CURRENT;
    }
    if (earlier == 0) { /* a copy from before the first stamp has only its log to compare */
        const bool behind =
            seen.tag.value == witness->tag.value && seen.stamp.synced > witness->synced;
        return behind ? NODE_COPY_OLDER : NODE_COPY_CURRENT;
    }
    if (seen.stamp.start < witness->starts[0].start) {
        return NODE_COPY_CURRENT; /* long ago, or on the disk before this one */
    }
    for (uint32_t i = 0; i < earlier; i++) {
        if (seen.stamp.start == witness->starts[i].start &&
            seen.stamp.synced <= witness->starts[i].synced) {
            return NODE_COPY_CURRENT;
        }
    }
    return seen.stamp.start < witness->starts[earlier - 1].start ? NODE_COPY_USED : NODE_COPY_OLDER;
}

uint64_t node_witness_rename(struct node_witness *witness, struct node_seen seen)
{
    if (!witness->started || earlier_starts(witness) > 0 ||
        seen.stamp.start <= witness->starts[0].start) {
        return 0;
    }
    witness->starts[0].start = seen.stamp.start + 1;
    return witness->starts[0].start;
}

void node_witness_forget_starts(struct node_witness *witness)
{
    drop_starts(witness, earlier_starts(witness));
    witness->synced = UINT64_MAX;
}
