/* SPDX-License-Identifier: Apache-2.0 */
/* A snapshot of several pieces travels between two BFT replicas, and a Byzantine sender gains
 * nothing. The linker's --wrap replaces their cores and links. [bft.md, rule 12] */
/* Tests rule 12 of bft.md. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "multicast/bft/replica/replica_internal.h"
#include "tests/support/cases.h"

#define PIECE_BYTES ((uint64_t)BFT_BYTES_WANTED)
#define TOTAL_MAX   (2 * PIECE_BYTES + 1)
#define INDEX       9
#define LINK        7

#define WRAP(type, name, parameters)                                                               \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters

static uint8_t snapshot[TOTAL_MAX];

static struct pair {
    struct replica giver, taker;
    char directory[32];
    bool wants, may_adopt, may_copy, arrives;
    struct bft_message request, answer;  /* the last ones */
    struct kv_buffer certificate, bytes; /* storage for the answer's fields */
    uint32_t sent;
    uint64_t certified_bytes, log_bytes, log_entries;
    uint32_t warnings;
    bool is_down;
    struct replica_journal journal;
} *pair;

WRAP(struct bft_status, bft_status, (const struct bft *bft))
{
    (void)bft;
    return (struct bft_status){.wants_image = pair->wants,
                               .certified_bytes = pair->certified_bytes,
                               .log_bytes = pair->log_bytes,
                               .log_entries = pair->log_entries};
}

WRAP(bool, bft_may_adopt, (const struct bft *bft, const struct bft_certificate *certificate))
{
    (void)bft;
    return pair->may_adopt && certificate->at.index == INDEX;
}

WRAP(struct link *, link_find, (const struct link_set *set, uint64_t id))
{
    (void)set;
    return id == LINK ? (struct link *)pair : NULL;
}

WRAP(uint64_t, link_id, (const struct link *link))
{
    return link != NULL ? LINK : 0;
}

WRAP(bool, link_is_arriving, (const struct link *link))
{
    return link != NULL && pair->arrives;
}

WRAP(const char *, link_why, (const struct link *link))
{
    (void)link;
    return pair->is_down ? "refused" : "";
}

WRAP(bool, replica_may_copy, (const struct replica *replica, const struct link *link))
{
    return replica == &pair->giver && link != NULL && pair->may_copy;
}

WRAP(void, replica_start_job, (struct replica * replica, enum replica_job job))
{
    assert_int_equal(replica->job, REPLICA_JOB_NONE);
    replica->job = job;
}

static kv_slice copy_to(struct kv_buffer *buffer, kv_slice bytes)
{
    kv_buffer_clear(buffer);
    kv_buffer_append(buffer, bytes.data, bytes.size);
    return kv_buffer_slice(buffer);
}

WRAP(void, replica_send, (struct replica * replica, uint32_t to, const struct bft_message *message))
{
    pair->sent++;
    if (replica == &pair->taker) {
        assert_int_equal(to, replica->giver);
        pair->request = *message;
        return;
    }
    pair->answer = *message;
    pair->answer.piece.certificate = copy_to(&pair->certificate, message->piece.certificate);
    pair->answer.piece.bytes = copy_to(&pair->bytes, message->piece.bytes);
}

static void dump(uint64_t total)
{
    FILE *file = fopen(pair->giver.given.path.text, "w");
    assert_int_equal(fwrite(snapshot, total, 1, file), 1);
    assert_int_equal(fclose(file), 0);
    pair->giver.saved = (struct bft_certificate){.at.index = INDEX, .state.bytes = total};
    pair->giver.saved.list = (struct bft_list){.epoch = 1, .faults = 1, .count = 3};
    for (uint8_t i = 0; i < 3; i++) {
        pair->giver.saved.list.replicas[i].key.bytes[0] = (uint8_t)(i + 1);
    }
    pair->giver.given.certificate = pair->giver.saved;
    pair->giver.given.total = total;
    pair->giver.job = REPLICA_JOB_NONE;
}

static int set_up(void **state)
{
    (void)state;
    pair = kv_alloc_zero(1, sizeof *pair);
    (void)snprintf(pair->directory, sizeof pair->directory, "/tmp/kv-bft-XXXXXX");
    assert_non_null(mkdtemp(pair->directory));
    (void)snprintf(pair->giver.given.path.text, sizeof(struct file_path), "%s/out",
                   pair->directory);
    (void)snprintf(pair->taker.taken.path.text, sizeof(struct file_path), "%s/in", pair->directory);
    pair->wants = pair->may_adopt = pair->may_copy = true;
    pair->giver.sender = pair->taker.sender = LINK;
    pair->taker.list.count = 3;
    pair->taker.peers[0] = (struct link *)pair;
    pair->taker.peers[1] = (struct link *)pair;
    pair->taker.application.journal = &pair->journal;
    for (size_t i = 0; i < sizeof snapshot; i++) {
        snapshot[i] = (uint8_t)(i % UINT8_MAX); /* differs between pieces */
    }
    dump(TOTAL_MAX);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    replica_expire_leases(&pair->giver, KV_INSTANT_NEVER);
    file_remove_tree(pair->directory);
    kv_buffer_close(&pair->certificate);
    kv_buffer_close(&pair->bytes);
    kv_free(pair);
    return 0;
}

static bool gives(struct bft_piece asked)
{
    pair->sent = 0;
    replica_on_image(&pair->giver, &(struct bft_message){.kind = BFT_IMAGE, .piece = asked});
    return pair->sent > 0;
}

static bool takes(struct bft_piece piece)
{
    const uint64_t before = pair->taker.taken.offset;
    replica_on_piece(&pair->taker, &(struct bft_message){.kind = BFT_PIECE, .piece = piece});
    return pair->taker.taken.offset != before;
}

CASE(a_snapshot_arrives_whole_wherever_its_last_piece_ends)
{
    for (uint64_t total = TOTAL_MAX; total >= TOTAL_MAX - 2; total--) {
        struct kv_buffer file = {0};
        dump(total);
        while (pair->taker.job != REPLICA_JOB_PREPARE) {
            assert_true(gives(pair->request.piece));
            assert_true(takes(pair->answer.piece));
            assert_false(takes(pair->answer.piece));
            replica_image_iterate(&pair->taker);
        }
        assert_int_equal(file_load(NULL, pair->taker.taken.path.text, TOTAL_MAX, &file, NULL),
                         STATUS_OK);
        assert_true(kv_slice_equal(kv_buffer_slice(&file), kv_slice_of(snapshot, total)));
        kv_buffer_close(&file);
        replica_drop_image(&pair->taker.taken);
        pair->taker.job = REPLICA_JOB_NONE;
        pair->request.piece = (struct bft_piece){0};
    }
}

CASE(a_piece_is_full_in_order_and_within_the_certified_size)
{
    for (uint32_t number = 0; number < 2; number++) {
        assert_true(gives(pair->request.piece));
        const struct bft_piece good = pair->answer.piece;
        struct bft_piece bad[] = {good, good, good, good};
        bad[0].bytes.size--;
        bad[1].offset++;
        bad[2].total++;
        bad[3].total = 0;
        for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
            assert_false(takes(bad[i]));
        }
        pair->taker.sender = LINK + 1;
        assert_false(takes(good));
        pair->taker.sender = LINK;
        assert_true(takes(good));
    }
}

CASE(a_snapshot_begins_only_if_it_is_wanted_and_certified)
{
    assert_true(gives(pair->request.piece));
    struct bft_piece cut_short = pair->answer.piece;
    cut_short.certificate.size--;
    assert_false(takes(cut_short));
    pair->wants = false;
    assert_false(takes(pair->answer.piece));
    pair->wants = true;
    pair->may_adopt = false;
    assert_false(takes(pair->answer.piece));
}

CASE(a_slow_sender_is_left_for_the_next_one)
{
    assert_true(gives(pair->request.piece));
    assert_true(takes(pair->answer.piece));
    pair->arrives = true;
    pair->taker.now = pair->taker.taken.busy_until;
    replica_image_iterate(&pair->taker);
    assert_int_equal(pair->taker.giver, 0);
    pair->taker.now.us *= 2;
    replica_image_iterate(&pair->taker);
    assert_int_equal(pair->taker.giver, 1);
    assert_int_equal(pair->request.piece.index, 0);
    assert_int_equal(pair->request.piece.offset, 0);
}

static uint32_t giver_at(uint64_t seconds)
{
    pair->taker.now.us = seconds * 1000000;
    replica_image_iterate(&pair->taker);
    return pair->taker.giver;
}

CASE(one_replica_gets_the_time_to_write_a_large_snapshot_unless_it_is_down)
{
    pair->certified_bytes = 100000000;
    pair->taker.peers[2] = (struct link *)pair;
    for (uint32_t seconds = 1; seconds <= 11; seconds++) {
        assert_int_equal(giver_at(seconds), 1);
        assert_int_equal(pair->sent, seconds);
    }
    assert_int_equal(giver_at(12), 2);
    pair->is_down = true;
    assert_int_equal(giver_at(13), 3);
}

CASE(a_replica_that_has_written_a_small_snapshot_is_asked_for_it)
{
    pair->certified_bytes = 1;
    assert_int_equal(giver_at(1), 1);
    assert_int_equal(giver_at(2), 1);
    assert_int_equal(giver_at(3), 2);
}

CASE(kept_entries_take_at_most_one_more_state)
{
    pair->log_bytes = REPLICA_LOG_BYTES + TOTAL_MAX;
    assert_false(replica_keeps_too_much(&pair->giver));
    pair->log_entries = BFT_CUT_ENTRIES; /* the headers count too */
    assert_true(replica_keeps_too_much(&pair->giver));
}

static void count_warning(const char *line, void *unused)
{
    (void)unused;
    pair->warnings += strstr(line, "fetching another snapshot, because") != NULL;
}

CASE(a_second_snapshot_in_a_row_is_logged)
{
    pair->journal.report = count_warning;
    assert_true(gives(pair->request.piece));
    for (uint32_t installed = 0; installed <= 1; installed++) {
        pair->taker.follows_snapshot = installed > 0;
        assert_true(takes(pair->answer.piece));
        assert_int_equal(pair->warnings, installed);
        replica_drop_image(&pair->taker.taken);
    }
}

CASE(only_the_requested_snapshot_is_given_and_only_with_permission)
{
    assert_false(gives((struct bft_piece){.index = INDEX - 1, .offset = PIECE_BYTES}));
    assert_false(gives((struct bft_piece){.index = INDEX, .offset = TOTAL_MAX}));
    assert_false(gives((struct bft_piece){.total = INDEX + 1})); /* the least index of use */
    pair->may_copy = false;
    assert_false(gives((struct bft_piece){0}));
    assert_int_equal(pair->giver.job, REPLICA_JOB_NONE);
}

static void expect_a_new_dump(void)
{
    assert_false(gives((struct bft_piece){0}));
    assert_false(gives((struct bft_piece){0}));
    assert_int_equal(pair->giver.job, REPLICA_JOB_DUMP);
    dump(1);
}

CASE(a_lost_or_outdated_snapshot_is_written_again)
{
    assert_int_equal(unlink(pair->giver.given.path.text), 0);
    expect_a_new_dump();
    pair->giver.saved.at.term++;
    expect_a_new_dump();
    pair->giver.saved.at.index = pair->giver.configured_at = INDEX + 1;
    expect_a_new_dump();
}

static void wait_seconds(uint64_t seconds)
{
    pair->giver.now = kv_instant_add(pair->giver.now, seconds * 1000000);
    replica_expire_leases(&pair->giver, pair->giver.now);
}

CASE(a_backup_keeps_a_replaced_snapshot_until_it_is_silent_for_five_minutes)
{
    const struct bft_piece second = {.index = INDEX, .offset = PIECE_BYTES, .total = INDEX};
    assert_true(gives((struct bft_piece){.total = INDEX}));
    replica_drop_image(&pair->giver.given);
    for (int renewal = 0; renewal < 3; renewal++) {
        wait_seconds(299);
        assert_true(gives(second));
        assert_true(kv_slice_equal(pair->answer.piece.bytes,
                                   kv_slice_of(snapshot + PIECE_BYTES, PIECE_BYTES)));
    }
    pair->may_copy = false;
    assert_false(gives(second));
    pair->may_copy = true;
    wait_seconds(300);
    assert_false(gives(second));
}

CASES_MAIN(set_up, tear_down)
