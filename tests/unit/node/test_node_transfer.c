/* SPDX-License-Identifier: Apache-2.0 */
/* A snapshot travels in chunks, although they come in any order and disks fail. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "tests/support/cases.h"
#include "tests/unit/node/fake_raft.h"

#define SNAPSHOT    "0123456789"
#define TOTAL       (sizeof SNAPSHOT - 1)
#define CHUNK_BYTES 4
#define NO_ANSWER   UINT64_MAX

static const struct wire_snapshot_chunk offer = {
    .index = {7}, .index_term = {2}, .total = TOTAL, .digest = 5};
static uint64_t answer; /* the bytes that are reported as stored, or that are sent */

static void on_step(const struct raft_event *event)
{
    answer = event->offset;
}

static void on_send(const struct wire_message *message)
{
    const struct wire_snapshot_chunk *chunk = &message->as.snapshot_chunk;
    assert_memory_equal(chunk->bytes.data, &SNAPSHOT[chunk->offset], chunk->bytes.size);
    answer = chunk->bytes.size;
}

/* This callback gives no mark, so a node that adopts a snapshot has to stop. */
static enum status adopt(struct state *application, struct kv_buffer *ret_mark)
{
    (void)application;
    (void)ret_mark;
    return STATUS_OK;
}

static int set_up(void **state)
{
    (void)state;
    static const struct node_checkpoint_ops ops = {.adopt = adopt};
    fake_raft_open();
    fake.on_step = on_step;
    fake.on_send = on_send;
    fake.node->settings.chunk_bytes = CHUNK_BYTES;
    fake.node->storage->space.free_bytes = UINT32_MAX;
    fake.member->application.checkpoint_ops = &ops;
    (void)snprintf(fake.member->storage->image_path, NODE_PATH_BYTES, "%s/out", fake.directory);
    (void)snprintf(fake.member->storage->incoming_path, NODE_PATH_BYTES, "%s/in", fake.directory);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    node_transfer_close(fake.member);
    kv_buffer_close(&fake.node->storage->piece);
    fake_raft_close();
    return 0;
}

static uint64_t receive(struct wire_snapshot_chunk chunk, uint64_t offset)
{
    chunk.offset = offset;
    chunk.bytes = kv_slice_of(&SNAPSHOT[offset], strnlen(&SNAPSHOT[offset], CHUNK_BYTES));
    answer = NO_ANSWER;
    node_transfer_receive(fake.node, fake.member, &(struct raft_chunk_received){.chunk = chunk});
    return answer;
}

CASE(only_the_next_chunk_is_stored_also_after_a_restart)
{
    struct kv_buffer file = {0};
    assert_int_equal(receive(offer, 0), 4);
    assert_int_equal(receive(offer, 8), 4);
    assert_int_equal(receive(offer, 0), 4);
    assert_int_equal(receive(offer, 4), 8);
    node_transfer_close(fake.member);
    assert_int_equal(receive(offer, 0), 8);
    assert_int_equal(receive(offer, 8), NO_ANSWER);
    assert_true(fake.member->storage->incoming.preparing);
    assert_int_equal(file_load(NULL, fake.member->storage->incoming_path, 100, &file, NULL),
                     STATUS_OK);
    assert_memory_equal(file.data + file.size - TOTAL, SNAPSHOT, TOTAL);
    kv_buffer_close(&file);
}

CASE(another_snapshot_is_never_continued)
{
    struct wire_snapshot_chunk others[] = {offer, offer, offer, offer};
    others[0].index.value++;
    others[1].index_term.value++;
    others[2].total++;
    others[3].digest++;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        assert_int_equal(receive(offer, 0), 4);
        assert_int_equal(receive(others[i], 4), 0);
    }
}

CASE(a_file_of_an_impossible_size_is_not_continued)
{
    static const off_t sizes[] = {1, 1000};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        assert_int_equal(receive(offer, 0), 4);
        node_transfer_close(fake.member);
        assert_int_equal(truncate(fake.member->storage->incoming_path, sizes[i]), 0);
        assert_int_equal(receive(offer, 4), 0);
    }
}

CASE(a_snapshot_needs_twice_its_size_beyond_the_reserve)
{
    fake.node->settings.reserve_bytes = fake.node->storage->space.free_bytes - 2 * TOTAL + 1;
    assert_int_equal(receive(offer, 0), NO_ANSWER);
    assert_true(node_transfer_lacks_room(fake.node, fake.member));
    fake.node->storage->space.free_bytes++;
    assert_int_equal(receive(offer, 0), 4);
    assert_false(node_transfer_lacks_room(fake.node, fake.member));
}

CASE(a_chunk_that_cannot_be_written_is_not_reported)
{
    assert_int_equal(file_make_directory(NULL, fake.member->storage->incoming_path, NULL),
                     STATUS_OK);
    assert_int_equal(receive(offer, 0), NO_ANSWER);
    assert_int_equal(rmdir(fake.member->storage->incoming_path), 0);
    assert_int_equal(receive(offer, 0), 4);
    int *file = &fake.member->storage->incoming.file;
    file_close(NULL, file);
    assert_int_equal(file_open(NULL, fake.member->storage->incoming_path, FILE_READ, file, NULL),
                     STATUS_OK);
    assert_int_equal(receive(offer, 4), NO_ANSWER);
    assert_int_equal(receive(offer, 8), 4);
}

static bool is_adopted(enum status prepared, uint64_t commit, uint64_t term, enum raft_role role)
{
    assert_int_equal(receive(offer, 0), 4);
    (void)receive(offer, 4);
    (void)receive(offer, 8);
    fake.commit.value = commit;
    fake.term.value = term;
    fake.role = role;
    node_transfer_on_prepared(fake.node, fake.member, prepared);
    return fake.node->failure == STATUS_CORRUPT;
}

CASE(a_damaged_or_overtaken_snapshot_is_discarded)
{
    assert_false(is_adopted(STATUS_CORRUPT, 6, 2, RAFT_FOLLOWER));
    assert_false(is_adopted(STATUS_OK, 7, 2, RAFT_FOLLOWER));
    assert_false(is_adopted(STATUS_OK, 6, 1, RAFT_FOLLOWER));
    assert_false(is_adopted(STATUS_OK, 6, 2, RAFT_LEADER));
    assert_true(is_adopted(STATUS_OK, 6, 2, RAFT_FOLLOWER));
}

static void dump(enum status result)
{
    FILE *file = fopen(fake.member->storage->image_path, "w");
    assert_true(fputs(SNAPSHOT, file) >= 0);
    assert_int_equal(fclose(file), 0);
    fake.member->storage->image = (struct node_image){.next = offer.index, .bytes = TOTAL};
    node_transfer_on_dumped(fake.node, fake.member, result);
}

static uint64_t send_from(uint64_t offset)
{
    const struct wire_message wanted = {
        .as.snapshot_chunk = {.index = offer.index, .offset = offset}};
    answer = NO_ANSWER;
    node_transfer_send(fake.node, fake.member, &wanted);
    return answer;
}

CASE(only_a_whole_snapshot_is_sent)
{
    dump(STATUS_NO_SPACE);
    assert_true(node_transfer_lacks_room(fake.node, fake.member));
    assert_int_equal(access(fake.member->storage->image_path, F_OK), -1);
    assert_int_equal(send_from(0), NO_ANSWER);
    dump(STATUS_OK);
    assert_int_equal(send_from(TOTAL + 1), NO_ANSWER);
    assert_int_equal(send_from(4), 4);
    assert_int_equal(send_from(8), 2);
    assert_int_equal(truncate(fake.member->storage->image_path, TOTAL - 1), 0);
    assert_int_equal(send_from(8), NO_ANSWER);
    assert_int_equal(send_from(0), NO_ANSWER);
    assert_true(fake.member->storage->image.wanted);
}

CASE(an_old_snapshot_stays_while_it_is_received_and_there_is_room)
{
    for (int low = 0; low <= 1; low++) {
        dump(STATUS_OK);
        fake.follower = (struct raft_follower){.receives_snapshot = true, .snapshot = offer.index};
        node_transfer_tick(fake.node, fake.member);
        assert_int_equal(send_from(0), 4);
        fake.node->storage->space.is_low = low;
        fake.follower.receives_snapshot = low;
        node_transfer_tick(fake.node, fake.member);
        assert_int_equal(send_from(0), NO_ANSWER);
    }
}

CASE(a_snapshot_that_no_longer_has_its_digest_is_written_again)
{
    dump(STATUS_OK);
    for (uint64_t damage = 0; damage <= 1; damage++) {
        fake.member->storage->image.digest = XXH3_64bits(SNAPSHOT, TOTAL) ^ damage;
        assert_int_equal(send_from(0), 4);
        assert_int_equal(send_from(4), 4);
        assert_int_equal(send_from(4), 4);
        assert_int_equal(send_from(8), damage ? NO_ANSWER : 2);
    }
    assert_int_equal(send_from(0), NO_ANSWER);
    assert_true(fake.member->storage->image.wanted);
}

CASES_MAIN(set_up, tear_down)
