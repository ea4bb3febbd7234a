/* SPDX-License-Identifier: Apache-2.0 */
/* A leader reads its kept log for a replica that is behind: on a real log, at the real limits. */
/* Tests KL4 and KL5 of node_keep.h. */
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "tests/support/cases.h"
#include "tests/unit/node/fake_raft.h"

#define SEGMENT_BYTES (UINT64_C(4) * 1024 * 1024)
#define ENTRIES_MAX   (3 * KV_APPEND_ENTRIES_MAX)
#define LARGE_BYTES   (RAFT_CATCH_UP_BYTES_MAX + 1)
#define OTHER_GROUP   ((kv_group_id){2})

static uint64_t terms[ENTRIES_MAX + 1]; /* by index */
static uint32_t answers, sent;          /* `sent`: entries of the last answer */

static void check_answer(const struct raft_event *event)
{
    const struct raft_replay *replay = event->replay;
    uint64_t bytes = 0;
    assert_int_equal(replay->previous_term.value, terms[replay->previous.value]);
    assert_true(replay->previous.value + replay->count <= fake.base.value);
    for (uint32_t i = 0; i < replay->count; i++) {
        const struct wire_entry *entry = replay->entries[i];
        assert_int_equal(entry->index.value, replay->previous.value + 1 + i);
        assert_int_equal(entry->term.value, terms[entry->index.value]);
        assert_int_equal(wire_entry_body(entry).data[0], FAKE_GROUP.value);
        bytes += entry->body_size + RAFT_ENTRY_OVERHEAD_BYTES;
    }
    assert_true(replay->count == 1 || bytes <= RAFT_CATCH_UP_BYTES_MAX);
    answers++;
    sent = replay->count;
}

static int set_up(void **state)
{
    (void)state;
    fake_raft_open();
    fake.on_step = check_answer;
    fake.node->settings.segment_bytes = SEGMENT_BYTES;
    const struct log_settings settings = {.directory = fake.directory,
                                          .cluster = {1},
                                          .node = {1},
                                          .segment_bytes = SEGMENT_BYTES,
                                          .unsafe_no_sync = true};
    assert_int_equal(log_open(&settings, &fake.node->log, NULL), STATUS_OK);
    assert_int_equal(log_next(fake.node->log, &(struct log_record){0}, NULL), STATUS_END);
    answers = 0;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    log_browser_destroy(&fake.node->storage->replay.browser);
    log_close(&fake.node->log);
    kv_buffer_close(&fake.node->storage->record);
    node_kept_close(&fake.member->storage->keep.entries);
    fake_raft_close();
    return 0;
}

/* Entries `first` to `last`, in one sync. The checkpoint covers them at once. */
static void append(kv_group_id group, uint64_t first, uint64_t last, uint64_t term, size_t bytes)
{
    static uint8_t body[LARGE_BYTES];
    body[0] = (uint8_t)group.value;
    for (uint64_t index = first; index <= last; index++) {
        struct raft_persist persist = {
            .kind = RAFT_PERSIST_ENTRY,
            .entry = wire_entry_new(WIRE_ENTRY_CMD, kv_slice_of(body, bytes))};
        struct log_record record;
        persist.entry->index.value = index;
        persist.entry->term.value = term;
        persist.entry->destinations = kv_group_set_of(group);
        if (kv_group_equal(group, FAKE_GROUP)) {
            node_keep_record(fake.node, fake.member, &persist, log_place_now(fake.node->log));
            terms[index] = term;
            fake.base.value = index;
        }
        node_record_encode(&persist, group, &fake.node->storage->record, &record);
        assert_int_equal(log_append(fake.node->log, &record), STATUS_OK);
        wire_entry_drop(&persist.entry);
    }
    assert_int_equal(log_sync(fake.node->log, NULL), STATUS_OK);
}

/* Returns the number of entries that are sent. */
static uint32_t ask(uint64_t previous)
{
    const struct raft_effects effects = {.replay_wanted_count = 1,
                                         .replays_wanted = {{FAKE_FOLLOWER, {previous}, true}}};
    sent = 0;
    node_catch_up_carry_out(fake.node, fake.member, &effects);
    return sent;
}

/* Returns the number of messages that it takes. */
static uint32_t catch_up_from(uint64_t previous)
{
    answers = 0;
    for (; previous < fake.base.value; previous += sent) {
        node_catch_up_turn(fake.node);
        assert_true(ask(previous) > 0);
    }
    return answers;
}

CASE(replaced_entries_and_those_of_other_groups_are_not_sent)
{
    append(FAKE_GROUP, 1, 6, 1, 1);
    append(OTHER_GROUP, 1, 9, 2, 1);
    append(FAKE_GROUP, 4, 9, 2, 1);
    append(FAKE_GROUP, 6, 8, 3, 1);
    fake.base.value = 7;
    for (uint64_t previous = 0; previous < fake.base.value; previous++) {
        assert_int_equal(catch_up_from(previous), 1);
    }
}

CASE(a_batch_of_many_entries_fills_several_messages)
{
    append(FAKE_GROUP, 1, (uint64_t)ENTRIES_MAX, 1, 1);
    assert_int_equal(catch_up_from(0), ENTRIES_MAX / KV_APPEND_ENTRIES_MAX);
}

CASE(entries_of_any_size_arrive_from_any_position)
{
    static const size_t sizes[] = {1, LARGE_BYTES, LARGE_BYTES / 3, 1, LARGE_BYTES / 2};
    for (size_t i = 0; log_segment_now(fake.node->log) < 3; i++) {
        append(FAKE_GROUP, fake.base.value + 1, fake.base.value + 3, 1 + i,
               sizes[i % (sizeof sizes / sizeof *sizes)]);
    }
    for (uint64_t previous = 0; previous < fake.base.value; previous += 7) {
        (void)catch_up_from(previous);
    }
}

CASE(a_read_ends_early_among_other_groups_but_never_empty)
{
    fake.node->settings.segment_bytes = UINT32_MAX; /* so that no mark leads past them */
    append(FAKE_GROUP, 1, 1, 1, 1);
    append(OTHER_GROUP, 1, 10, 1, LARGE_BYTES);
    append(FAKE_GROUP, 2, 2, 1, 1);
    assert_int_equal(catch_up_from(1), 1);
    assert_int_equal(catch_up_from(0), 2);
}

CASE(an_iteration_has_few_reads_and_then_sends_heartbeats)
{
    const uint32_t wishes = 16;
    append(FAKE_GROUP, 1, 1, 1, 1);
    for (uint32_t i = 0; i < wishes; i++) {
        (void)ask(0);
    }
    assert_int_equal(answers, wishes);
    assert_int_equal(sent, 0);
    assert_int_equal(catch_up_from(0), 1);
}

CASE(only_entries_above_the_floor_are_offered)
{
    append(FAKE_GROUP, 1, 9, 1, 1);
    node_kept_raise(&fake.member->storage->keep.entries, (kv_index){4});
    assert_int_equal(node_catch_up_stock(fake.member).kept, 5);
    (void)ask(3);
    assert_int_equal(answers, 0);
    assert_int_equal(ask(4), 5);
}

static uint64_t kept_after_a_look(void)
{
    node_keep_tick(fake.node);
    return node_catch_up_stock(fake.member).kept;
}

CASE(the_log_is_kept_for_any_replica_but_a_stalled_learner)
{
    append(FAKE_GROUP, 1, 9, 1, 1);
    fake.member->storage->compact.file_bytes = SEGMENT_BYTES;
    fake.follower = (struct raft_follower){.answers = true, .stalled = true, .match = {4}};
    assert_int_equal(kept_after_a_look(), 5);
    fake.config.members[1].voter = false;
    fake.follower.stalled = false;
    assert_int_equal(kept_after_a_look(), 5);
    fake.follower.stalled = true;
    assert_int_equal(kept_after_a_look(), 0);
}

CASE(a_log_that_costs_more_than_a_snapshot_is_kept_only_to_follow_one)
{
    append(FAKE_GROUP, 1, 9, 1, 1);
    fake.follower =
        (struct raft_follower){.answers = true, .receives_snapshot = true, .snapshot = {4}};
    assert_int_equal(kept_after_a_look(), 5);
    fake.follower.answers = false;
    assert_int_equal(kept_after_a_look(), 0);
}

static void count_warning(const char *line, void *count)
{
    *(uint32_t *)count += strstr(line, "node 2 needs another snapshot") != NULL;
}

CASE(a_log_limit_that_makes_a_snapshot_useless_is_reported_once)
{
    static uint32_t warnings;
    (void)state;
    fake.node->settings.report = count_warning;
    fake.node->settings.report_context = &warnings;
    fake.node->settings.log_bytes_max = 2 * SEGMENT_BYTES;
    fake.node->storage->space.free_bytes = UINT32_MAX;
    fake.follower =
        (struct raft_follower){.answers = true, .receives_snapshot = true, .snapshot = {1}};
    while (log_segment_now(fake.node->log) < 3) {
        assert_int_equal(warnings, 0);
        append(FAKE_GROUP, fake.base.value + 1, fake.base.value + 1, 1, LARGE_BYTES);
        node_keep_tick(fake.node);
    }
    assert_true(kept_after_a_look() < fake.base.value - 1);
    assert_int_equal(warnings, 1);
}

static void expect_a_snapshot_instead(void)
{
    (void)ask(0);
    assert_int_equal(answers, 0);
    assert_int_equal(node_catch_up_stock(fake.member).kept, 0);
}

CASE(a_damaged_log_is_given_up)
{
    char pattern[64];
    glob_t segments;
    append(FAKE_GROUP, 1, 1, 1, 1);
    const struct log_place place = log_place_now(fake.node->log);
    append(FAKE_GROUP, 2, 2, 1, 1000);
    (void)snprintf(pattern, sizeof pattern, "%s/wal/0*", fake.directory);
    assert_int_equal(glob(pattern, 0, NULL, &segments), 0);
    const int file = open(segments.gl_pathv[0], O_WRONLY);
    assert_int_equal(pwrite(file, "x", 1, (off_t)place.offset + 500), 1);
    close(file);
    globfree(&segments);
    expect_a_snapshot_instead();
}

CASE(a_deleted_segment_is_not_read)
{
    while (log_segment_now(fake.node->log) == 1) {
        append(FAKE_GROUP, fake.base.value + 1, fake.base.value + 1, 1, LARGE_BYTES);
    }
    assert_int_equal(log_give_up(fake.node->log, 2, NULL), STATUS_OK);
    expect_a_snapshot_instead();
}

static struct node_catch_up_facts look_a_second_later(void)
{
    struct node_catch_up_facts all[KV_NODES_MAX + 1] = {0};
    fake.node->now.us += KV_US_PER_S;
    node_catch_up_tick(fake.node);
    node_catch_up_facts(fake.node, all);
    return all[FAKE_FOLLOWER.value];
}

CASE(progress_counts_the_snapshot_and_then_the_log)
{
    append(FAKE_GROUP, 1, 4, 1, 100 - NODE_ENTRY_HEAD_BYTES);
    fake.member->storage->compact.file_bytes = 1000;
    fake.follower = (struct raft_follower){
        .answers = true, .behind = true, .receives_snapshot = true, .snapshot = {2}};
    assert_int_equal(look_a_second_later().left_bytes, 1200);
    fake.follower.snapshot_offset = 1000;
    assert_int_equal(look_a_second_later().bytes_per_second, 1000);
    fake.follower = (struct raft_follower){.answers = true, .behind = true, .match = {3}};
    const struct node_catch_up_facts facts = look_a_second_later();
    assert_int_equal(facts.done_bytes, 1100);
    assert_int_equal(facts.left_bytes, 100);
    fake.follower.behind = false;
    assert_int_equal(look_a_second_later().node.value, 0);
}

CASE(only_a_busy_group_paces)
{
    fake.last.value = 1000;
    node_catch_up_tick(fake.node);
    assert_true(fake.member->storage->catch_up.paces);
    fake.last.value++;
    node_catch_up_tick(fake.node);
    assert_false(fake.member->storage->catch_up.paces);
}

CASES_MAIN(set_up, tear_down)
