/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas that are behind: kept entries, the window of a snapshot, and who counts as behind. */
/* Tests R14 of raft.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/raft/raft_internal.h"
#include "tests/support/raft_cluster.h"

#define BASE        11 /* the NOOP and ten entries */
#define CHUNK_BYTES UINT64_C(100)
#define IMAGE_BYTES (1000 * CHUNK_BYTES)

static struct cluster cluster;
static struct raft_effects effects;
static struct raft_stock stock;

static struct raft *leader(void)
{
    return cluster_raft(&cluster, 1);
}

/* Member 1 leads. Member 3 has entry 1, and was away while the log was dropped up to BASE. From
 * here on the tests play the leader's driver. */
static int set_up(void **state)
{
    (void)state;
    cluster_open_plain(&cluster, 3, 100);
    cluster_make_leader(&cluster, 1);
    cluster_isolate(&cluster, 3, true);
    for (uint64_t i = 1; i < BASE; i++) {
        assert_int_equal(cluster_propose(&cluster, 1, i), STATUS_OK);
    }
    cluster_run(&cluster, 3 * CLUSTER_ELECTION_US);
    const struct raft_snapshot_point point = raft_snapshot_point_at(leader(), (kv_index){BASE});
    const struct raft_event saved = {.kind = RAFT_EVENT_SNAPSHOT_SAVED, .point = &point};
    assert_int_equal(raft_step(leader(), &saved, &effects), STATUS_OK);
    leader()->settings.chunk_bytes = CHUNK_BYTES;
    stock = (struct raft_stock){0};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    raft_effects_close(&effects);
    cluster_close(&cluster);
    return 0;
}

static void step(struct raft_event event)
{
    event.now = cluster.now;
    raft_effects_clear(&effects);
    assert_int_equal(raft_step(leader(), &event, &effects), STATUS_OK);
}

static void flush(void)
{
    step((struct raft_event){.kind = RAFT_EVENT_FLUSH, .stock = &stock});
}

static void hear_match(uint64_t match)
{
    struct wire_message *message = cluster_forge(WIRE_MESSAGE_APPEND_REPLY, 3, 1);
    message->as.append_reply = (struct wire_append_reply){
        .term = raft_term(leader()), .success = true, .match = {match}, .round = leader()->round};
    step((struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = message});
}

static void hear_stored(uint64_t received, uint64_t round)
{
    struct wire_message *message = cluster_forge(WIRE_MESSAGE_SNAPSHOT_REPLY, 3, 1);
    message->as.snapshot_reply = (struct wire_snapshot_reply){
        .term = raft_term(leader()), .index = {BASE}, .received = received, .round = round};
    step((struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = message});
}

static struct wire_snapshot_chunk chunks[KV_APPEND_INFLIGHT_MAX];

/* Flush until no more chunks are wanted, and return how many were. */
static uint32_t send_chunks(void)
{
    uint32_t count = 0;
    for (flush(); effects.chunk_wanted_count > 0; flush()) {
        for (uint32_t i = 0; i < effects.chunk_wanted_count; i++) {
            assert_true(count < KV_APPEND_INFLIGHT_MAX);
            chunks[count++] = effects.chunks_wanted[i].message.as.snapshot_chunk;
        }
    }
    return count;
}

static void answer_chunks(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        hear_stored(chunks[i].offset + CHUNK_BYTES, chunks[i].round);
    }
}

static void begin_snapshot(void)
{
    stock = (struct raft_stock){.image = {BASE}, .image_bytes = IMAGE_BYTES};
    hear_match(1);
}

static void each_replica_has_one_wish_for_kept_entries(void **state)
{
    (void)state;
    const struct raft_event event = {.kind = RAFT_EVENT_FLUSH, .now = cluster.now, .stock = &stock};
    stock.kept = BASE - 1;
    hear_match(1);
    effects.replays_wanted[0] = (struct raft_replay_wanted){.node = {2}};
    effects.replay_wanted_count = 1;
    for (int i = 0; i < 2; i++) {
        assert_int_equal(raft_step(leader(), &event, &effects), STATUS_OK);
        assert_int_equal(effects.replay_wanted_count, 2);
        assert_int_equal(effects.replays_wanted[0].node.value, 2);
        assert_int_equal(effects.replays_wanted[1].node.value, 3);
    }
}

static void kept_entries_are_sent_instead_of_a_snapshot(void **state)
{
    (void)state;
    stock.kept = BASE - 1;
    hear_match(1);
    flush();
    assert_int_equal(effects.chunk_wanted_count, 0);
    assert_int_equal(effects.replay_wanted_count, 1);
    assert_int_equal(effects.replays_wanted[0].previous.value, 1);

    const kv_term term = raft_term(leader());
    struct wire_entry *entry = cluster_entry(2, term.value);
    const struct raft_replay replay = {{3}, {1}, term, 1, &entry};
    step((struct raft_event){.kind = RAFT_EVENT_REPLAY, .replay = &replay});
    assert_int_equal(effects.send_count, 1);
    assert_ptr_equal(effects.sends[0].message.as.append.entries[0], entry);
    step((struct raft_event){.kind = RAFT_EVENT_REPLAY, .replay = &replay});
    assert_int_equal(effects.send_count, 0); /* The entry has already been sent. */
    wire_entry_drop(&entry);

    stock.kept = BASE - 3; /* entry 3, the next one, is given up */
    flush();
    assert_int_equal(effects.replay_wanted_count, 0);
    assert_int_equal(effects.chunk_wanted_count, 1);
}

static void the_window_grows_with_quick_answers_and_shrinks_with_slow_ones(void **state)
{
    (void)state;
    begin_snapshot();
    uint32_t count = send_chunks();
    assert_int_equal(count, RAFT_WINDOW_FIRST);
    for (uint32_t trip = 0; trip < 10; trip++) {
        answer_chunks(count);
        count = send_chunks();
    }
    assert_int_equal(count, KV_APPEND_INFLIGHT_MAX);
    cluster.now.us += CLUSTER_ELECTION_US / 2;
    answer_chunks(count);
    assert_int_equal(send_chunks(), RAFT_WINDOW_MIN);
}

static void a_gap_restarts_the_window_once_where_the_receiver_stands(void **state)
{
    (void)state;
    begin_snapshot();
    assert_int_equal(send_chunks(), 4);
    const uint64_t first_round = chunks[0].round;
    hear_stored(CHUNK_BYTES, first_round);
    hear_stored(CHUNK_BYTES, first_round + 2); /* the second chunk was lost */
    assert_true(send_chunks() > 0);
    assert_int_equal(chunks[0].offset, CHUNK_BYTES);
    hear_stored(CHUNK_BYTES, first_round + 3);
    assert_int_equal(send_chunks(), 0);
}

static void a_crowded_link_gets_no_chunks(void **state)
{
    (void)state;
    begin_snapshot();
    step((struct raft_event){.kind = RAFT_EVENT_LINK, .node = {3}, .link = {.crowded = true}});
    assert_int_equal(send_chunks(), 0);
    step((struct raft_event){.kind = RAFT_EVENT_LINK, .node = {3}});
    assert_true(send_chunks() > 0);
}

static void a_replica_that_is_behind_gets_no_leadership_and_holds_a_removal_back(void **state)
{
    (void)state;
    const struct wire_config without_2 = {.count = 2, .members = {{{1}, true}, {{3}, true}}};
    const struct raft_event transfer = {.kind = RAFT_EVENT_TRANSFER, .node = {3}};
    stock.kept = BASE;
    hear_match(1);
    assert_int_equal(raft_step(leader(), &transfer, &effects), STATUS_INVALID);
    leader()->wanted = without_2;
    leader()->effects = &effects;
    raft_maybe_walk(leader());
    assert_int_equal(raft_config(leader())->count, 3);

    hear_match(BASE);
    leader()->effects = &effects;
    raft_maybe_walk(leader());
    assert_int_equal(raft_config(leader())->count, 2);
}

static void tell_commit(uint64_t previous, uint32_t count, uint64_t commit)
{
    static const uint64_t terms[] = {1, 1, 1, 1, 1};
    const struct wire_append append = {.term = {1},
                                       .previous_index = {previous},
                                       .previous_term = {previous == 0 ? 0 : 1},
                                       .count = count,
                                       .commit = {commit}};
    cluster_inject_append(&cluster, 2, 1, &append, terms);
}

static void a_follower_recovers_until_it_reaches_a_commit_index_in_time(void **state)
{
    (void)state;
    cluster_open_plain(&cluster, 3, 0);
    const struct raft *follower = cluster_raft(&cluster, 1);
    tell_commit(0, 5, 10);
    assert_true(raft_is_recovering(follower));
    tell_commit(5, 5, 12); /* a few entries behind, as under load */
    assert_false(raft_is_recovering(follower));
    cluster.now.us += CLUSTER_ELECTION_US;
    tell_commit(10, 1, 100);
    assert_true(raft_is_recovering(follower));
    tell_commit(11, 1, 100); /* The follower has reached 12, but late. */
    assert_true(raft_is_recovering(follower));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_replica_has_one_wish_for_kept_entries, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(kept_entries_are_sent_instead_of_a_snapshot, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(
            the_window_grows_with_quick_answers_and_shrinks_with_slow_ones, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_gap_restarts_the_window_once_where_the_receiver_stands,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_crowded_link_gets_no_chunks, set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            a_replica_that_is_behind_gets_no_leadership_and_holds_a_removal_back, set_up,
            tear_down),
        cmocka_unit_test_teardown(a_follower_recovers_until_it_reaches_a_commit_index_in_time,
                                  tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
