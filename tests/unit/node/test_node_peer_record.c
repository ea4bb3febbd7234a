/* SPDX-License-Identifier: Apache-2.0 */
/* A peer's record of a node tells an older copy of the node's directory from the current one. */
#include "multicast/node/membership/node_peer_record.h"
#include "tests/support/cases.h"

static const wire_tag TAG = {7};

/* One start of the node, at whose end its log is synced up to here. */
static void live(struct node_peer_record *record, struct wire_stamp until)
{
    struct kv_buffer saved = {0};
    assert_int_equal(node_peer_record_start(record, until.start), until.start);
    node_peer_record_save(record, &saved);
    node_peer_record_init(record, TAG, until.synced, kv_buffer_slice(&saved));
    kv_buffer_close(&saved);
}

static enum node_copy judge(const struct node_peer_record *record, uint64_t start, uint64_t synced)
{
    return node_peer_record_judge(record, (struct node_seen){TAG, {start, synced}});
}

CASE(a_directory_is_older_iff_it_lacks_what_was_seen)
{
    struct node_peer_record record = {.tag = TAG};
    live(&record, (struct wire_stamp){100, 10});
    live(&record, (struct wire_stamp){200, 20});
    assert_int_equal(judge(&record, 0, 0), NODE_COPY_CURRENT);
    assert_int_equal(judge(&record, 100, 10), NODE_COPY_CURRENT);
    assert_int_equal(judge(&record, 200, 20), NODE_COPY_CURRENT);
    assert_int_equal(judge(&record, 200, 21), NODE_COPY_OLDER);
    assert_int_equal(judge(&record, 300, 1), NODE_COPY_OLDER);
    assert_int_equal(judge(&record, 100, 11), NODE_COPY_USED);
    assert_int_equal(judge(&record, 150, 1), NODE_COPY_USED);
}

CASE(a_damaged_file_accuses_nobody)
{
    struct node_peer_record record = {.tag = TAG};
    struct kv_buffer saved = {0};
    live(&record, (struct wire_stamp){100, 10});
    node_peer_record_save(&record, &saved);
    for (size_t bit = 0; bit < 8 * saved.size; bit++) {
        saved.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
        node_peer_record_init(&record, TAG, 10, kv_buffer_slice(&saved));
        assert_int_equal(judge(&record, 100, 10), NODE_COPY_CURRENT);
        assert_int_equal(record.suspended.bits, 0);
        saved.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    kv_buffer_close(&saved);
}

CASE(a_late_frame_of_an_old_disk_is_not_held_against_the_new_one)
{
    static struct node_peer_record record;
    const kv_node_id peer = {2};
    const wire_tag old_disk = {7};
    const wire_tag new_disk = {8};
    (void)state;
    (void)node_peer_record_note(&record, peer, (struct node_seen){old_disk, {100, 500}});
    (void)node_peer_record_note(&record, peer, (struct node_seen){new_disk, {0, 0}});
    (void)node_peer_record_note(&record, peer, (struct node_seen){new_disk, {100, 510}});
    assert_int_equal(record.peers[peer.value].tag.value, old_disk.value);
    /* The new machine's clock is behind. */
    (void)node_peer_record_note(&record, peer, (struct node_seen){new_disk, {90, 1}});
    assert_int_equal(record.peers[peer.value].tag.value, new_disk.value);
    assert_int_equal(record.peers[peer.value].stamp.start, 90);
}

CASE(a_forgotten_start_of_a_faster_clock_does_not_accuse_the_next_one)
{
    static struct node_peer_record record;
    static struct node_peer_record peer;
    const kv_node_id self = {2};
    struct kv_buffer saved = {0};
    (void)state;
    (void)node_peer_record_note(&peer, self, (struct node_seen){TAG, {100, 10}});
    node_peer_record_init(&record, TAG, 20, kv_slice_of("", 0));
    assert_int_equal(node_peer_record_start(&record, 50), 50);
    assert_int_equal(node_peer_record_judge(&record, peer.peers[self.value]), NODE_COPY_CURRENT);
    const uint64_t start = node_peer_record_rename(&record, peer.peers[self.value]);
    (void)node_peer_record_note(&peer, self, (struct node_seen){TAG, {start, 25}});
    node_peer_record_save(&record, &saved);
    node_peer_record_init(&record, TAG, 30, kv_buffer_slice(&saved));
    assert_int_equal(node_peer_record_judge(&record, peer.peers[self.value]), NODE_COPY_CURRENT);
    /* This peer knew only the first name. */
    assert_int_equal(judge(&record, 50, 22), NODE_COPY_CURRENT);
    kv_buffer_close(&saved);
}

CASES_MAIN(NULL, NULL)
