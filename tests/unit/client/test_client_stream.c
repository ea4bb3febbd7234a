/* SPDX-License-Identifier: Apache-2.0 */
/* A watcher's streams against the changes and barriers of partitions between which keys move. */
/* Tests WS1 to WS4 of kv_stream.h. */
#include <string.h>

#include "client/lib/watch/kv_stream.h"
#include "multicast/base/prng.h"
#include "multicast/wire/codec.h"
#include "partition/kv/kv_barriers.h"
#include "partition/kv/kv_changes.h"
#include "tests/support/cases.h"

#define PARTITIONS 4
#define KEYS       6

struct partition {
    struct kv_changes changes;
    struct kv_barriers barriers;
    struct kv_barriers_place now;
    uint64_t executed; /* the limit of what a watcher may see: a command may hold back the stream */
    uint64_t forgotten; /* positions whose changes it no longer has */
};

struct world {
    struct kv_prng prng;
    uint64_t clock;
    struct partition partitions[PARTITIONS];
    struct kv_stream streams[PARTITIONS];
    uint32_t owners[KEYS];
    uint32_t written[KEYS], seen[KEYS]; /* each change of a key has the next number as its value */
    uint32_t hidden[KEYS];              /* the newest change that a reported gap has hidden */
    uint32_t gaps, outdated;            /* reported gaps; changes older than a hidden one */
};

static uint32_t below(struct world *world, uint32_t bound)
{
    return (uint32_t)kv_prng_below(&world->prng, bound);
}

static void close_world(struct world *world)
{
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        kv_changes_clear(&world->partitions[p].changes);
        kv_barriers_close(&world->partitions[p].barriers);
        kv_stream_close(&world->streams[p]);
    }
}

/* A command to these partitions, as bits of their indexes. */
static void deliver(struct world *world, uint64_t set)
{
    world->clock++;
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        struct partition *partition = &world->partitions[p];
        const kv_timestamp before = partition->now.timestamp;
        if ((set >> p & 1) != 0) {
            partition->now =
                (struct kv_barriers_place){partition->now.position + 1, {{world->clock}, {1}}};
            kv_barriers_deliver(&partition->barriers, partition->now, before,
                                (kv_group_set){(set & ~(UINT64_C(1) << p)) << 1});
        }
    }
}

/* By the command that was delivered last. */
static void change(struct world *world, uint8_t key)
{
    struct partition *owner = &world->partitions[world->owners[key]];
    const kv_slice value = kv_slice_of(&world->written[key], sizeof world->written[key]);
    world->written[key]++;
    kv_changes_add(&owner->changes, owner->now.position, owner->now.timestamp, kv_slice_of(&key, 1),
                   &value);
}

static void put(struct world *world, uint8_t key)
{
    deliver(world, UINT64_C(1) << world->owners[key]);
    change(world, key);
}

static void move(struct world *world, uint8_t key, uint32_t to)
{
    deliver(world, UINT64_C(1) << world->owners[key] | UINT64_C(1) << to);
    world->owners[key] = to;
}

/* Several keys go to other partitions. Each is changed before that (as a placed key is deleted), or
 * after it (as by the policy "move"), or not at all. */
static void shuffle(struct world *world)
{
    uint32_t targets[KEYS];
    uint64_t set = 0;
    const uint32_t chosen = below(world, 1U << KEYS) >> below(world, KEYS);
    for (uint8_t key = 0; key < KEYS; key++) {
        targets[key] = below(world, PARTITIONS);
        set |= (chosen >> key & 1) * (1U << targets[key] | 1U << world->owners[key]);
    }
    deliver(world, set);
    for (uint8_t key = 0; key < KEYS; key++) {
        const uint32_t when = below(world, 3);
        if ((chosen >> key & 1) == 0) {
            continue;
        }
        if (when == 0) {
            change(world, key);
        }
        world->owners[key] = targets[key];
        if (when == 1) {
            change(world, key);
        }
    }
}

/* False: the answer is a gap. */
static bool ask(struct world *world, uint32_t p, size_t bytes_max)
{
    const struct partition *partition = &world->partitions[p];
    struct kv_stream *stream = &world->streams[p];
    const struct machine_watch watch = {.from = stream->position,
                                        .first = partition->forgotten + 1,
                                        .last = partition->executed,
                                        .bytes_max = bytes_max};
    struct kv_buffer changes = {0};
    struct kv_buffer barriers = {0};
    struct machine_changes found = {.next = wire_watch_index(partition->executed + 1)};
    if (!kv_stream_is_empty(stream)) {
        return true;
    }
    if (watch.from != 0) {
        kv_changes_read(&partition->changes, &watch, &changes, &found);
    }
    kv_barriers_read(
        &partition->barriers, partition->now,
        &(struct kv_barriers_answer){
            .from = watch.from, .passed = stream->passed, .found = &found, .changes = &changes},
        &barriers);
    assert_true(barriers.size <= WIRE_WATCH_BYTES_MAX);
    if (found.gap) {
        kv_streams_skip(world->streams, PARTITIONS, p, found.first);
    } else {
        kv_stream_fill(stream, &(struct wire_watch_reply){.next = found.next,
                                                          .changes = kv_buffer_slice(&changes),
                                                          .barriers = kv_buffer_slice(&barriers)});
    }
    kv_buffer_close(&changes);
    kv_buffer_close(&barriers);
    return !found.gap;
}

/* Take a change if the stream has one, and check that it is the next one of its key. */
static bool take(struct world *world, uint32_t p)
{
    struct wire_change taken;
    uint32_t number = 0;
    kv_streams_advance(world->streams, PARTITIONS);
    if (!kv_streams_take(world->streams, PARTITIONS, p, &taken)) {
        return false;
    }
    memcpy(&number, taken.value.data, sizeof number);
    assert_int_equal(number, ++world->seen[taken.key.data[0]]);
    return true;
}

/* Only the positions survive. */
static void resume(struct world *world)
{
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const uint64_t position = kv_stream_resume_at(&world->streams[p]);
        kv_stream_close(&world->streams[p]);
        world->streams[p] = (struct kv_stream){.position = position};
    }
}

static void watch_from_the_beginning(struct world *world)
{
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        world->streams[p].position = wire_watch_index(1);
    }
}

static void execute_all(struct world *world)
{
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        world->partitions[p].executed = world->partitions[p].now.position;
    }
}

/* Within so many rounds of questions the watcher has seen everything. */
static void catch_up(struct world *world, uint32_t rounds)
{
    execute_all(world);
    for (uint32_t i = 0; i < rounds * PARTITIONS; i++) {
        assert_true(ask(world, i % PARTITIONS, WIRE_WATCH_BYTES_MAX));
        while (take(world, i % PARTITIONS)) {
        }
    }
    assert_memory_equal(world->seen, world->written, sizeof world->seen);
}

static void step(struct world *world)
{
    const uint32_t p = below(world, PARTITIONS);
    const uint32_t what = below(world, 100);
    struct partition *partition = &world->partitions[p];
    if (what < 10) {
        put(world, (uint8_t)below(world, KEYS));
    } else if (what < 16) {
        shuffle(world);
    } else if (what < 30) {
        partition->executed +=
            below(world, 1 + (uint32_t)(partition->now.position - partition->executed));
    } else if (what < 55) {
        assert_true(ask(world, p, below(world, 2) == 0 ? 1 : WIRE_WATCH_BYTES_MAX));
    } else if (what < 97) {
        (void)take(world, p);
    } else {
        resume(world);
    }
}

CASE(each_key_is_in_order_however_keys_move_and_the_watch_is_resumed)
{
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct world world = {.clock = 0};
        kv_prng_init(&world.prng, seed);
        watch_from_the_beginning(&world);
        for (uint32_t i = 0; i < 1000; i++) {
            step(&world);
        }
        catch_up(&world, 200);
        close_world(&world);
    }
}

CASE(a_new_watch_waits_for_a_partition_whose_stream_is_held_back)
{
    struct world world = {.clock = 0};
    (void)state;
    put(&world, 0);
    move(&world, 0, 1);
    world.partitions[1].executed = 1;
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        assert_true(ask(&world, p, 1));
    }
    put(&world, 0);
    world.partitions[1].executed = 2;
    assert_false(take(&world, 1));
    assert_true(ask(&world, 1, 1));
    assert_false(take(&world, 1));
    catch_up(&world, 3);
    close_world(&world);
}

CASE(a_silent_partition_holds_back_only_what_may_depend_on_it)
{
    struct world world = {.owners = {[1] = 2}};
    (void)state;
    watch_from_the_beginning(&world);
    move(&world, 0, 1);
    put(&world, 0);
    catch_up(&world, 2);
    resume(&world);
    world.streams[0].silent = true;
    put(&world, 0);
    put(&world, 1);
    move(&world, 2, 1);
    put(&world, 2);
    execute_all(&world);
    assert_true(ask(&world, 1, WIRE_WATCH_BYTES_MAX) && ask(&world, 2, WIRE_WATCH_BYTES_MAX));
    assert_true(take(&world, 2));
    assert_true(take(&world, 1));
    assert_false(take(&world, 1)); /* key 2 has come from it since */
    close_world(&world);
}

CASE(a_replica_that_has_restarted_says_that_earlier_barriers_are_passed)
{
    struct world world = {.clock = 0};
    (void)state;
    watch_from_the_beginning(&world);
    move(&world, 0, 1);
    put(&world, 0);
    world.streams[0].position = wire_watch_index(2);
    kv_barriers_close(&world.partitions[0].barriers);
    world.partitions[0].barriers = (struct kv_barriers){.delivered = 0};
    catch_up(&world, 2);
    close_world(&world);
}

CASE(many_barriers_take_several_answers_and_too_many_are_a_gap)
{
    struct world world = {.clock = 0};
    (void)state;
    watch_from_the_beginning(&world);
    for (uint32_t i = 1; i <= 3 * WIRE_WATCH_BARRIERS_MAX; i++) {
        move(&world, 0, i % 2);
        put(&world, 0);
    }
    catch_up(&world, 2 * WIRE_WATCH_BARRIERS_MAX);
    for (uint32_t i = 1; i <= KV_BARRIERS_MAX; i++) {
        move(&world, 0, i % 2);
    }
    execute_all(&world);
    assert_false(ask(&world, 0, 1));
    close_world(&world);
}

/* ---- Gaps ---- */

/* The partition's ring overflows, or it restarts from a checkpoint and so forgets its barriers
 * too. */
static void forget(struct world *world, uint32_t p, bool restarts)
{
    struct partition *partition = &world->partitions[p];
    if (restarts) {
        partition->executed = partition->now.position;
        kv_barriers_close(&partition->barriers);
        partition->barriers = (struct kv_barriers){.delivered = 0};
    }
    partition->forgotten = partition->executed;
}

static void note_hidden(struct world *world, uint32_t p, struct kv_gap gap)
{
    const struct machine_watch watch = {.from = gap.from,
                                        .first = 1,
                                        .last = gap.to / WIRE_WATCH_PLACES - 1,
                                        .bytes_max = SIZE_MAX};
    struct kv_buffer changes = {0};
    struct machine_changes found;
    struct wire_change change;
    kv_changes_read(&world->partitions[p].changes, &watch, &changes, &found);
    for (kv_slice rest = kv_buffer_slice(&changes); wire_changes_take(&rest, &change);) {
        uint32_t *hidden = &world->hidden[change.key.data[0]];
        uint32_t number = 0;
        memcpy(&number, change.value.data, sizeof number);
        *hidden = number > *hidden ? number : *hidden;
    }
    kv_buffer_close(&changes);
}

/* One step of the manual's loop, which keeps a copy of the keys in `seen`. */
static bool follow(struct world *world, uint32_t p)
{
    struct wire_change taken;
    struct kv_gap gap;
    kv_streams_advance(world->streams, PARTITIONS);
    if (kv_streams_take_gap(world->streams, PARTITIONS, p, &gap)) {
        assert_true(gap.from < gap.to);
        note_hidden(world, p, gap);
        memcpy(world->seen, world->written, sizeof world->seen);
        world->gaps++;
        return true;
    }
    if (!kv_streams_take(world->streams, PARTITIONS, p, &taken)) {
        return false;
    }
    /* No change overtakes a gap of its own partition. */
    assert_int_equal(world->streams[p].gap_state, KV_GAP_NONE);
    const uint8_t key = taken.key.data[0];
    memcpy(&world->seen[key], taken.value.data, sizeof world->seen[key]);
    world->outdated += world->seen[key] < world->hidden[key];
    return true;
}

/* These partitions, as bits of their indexes, answer for a while. */
static void follow_some(struct world *world, uint32_t set)
{
    for (uint32_t i = 0; i < 200 * PARTITIONS; i++) {
        if ((set >> i % PARTITIONS & 1) != 0) {
            (void)ask(world, i % PARTITIONS, WIRE_WATCH_BYTES_MAX);
        }
        while (follow(world, i % PARTITIONS)) {
        }
    }
}

static void follow_to_the_end(struct world *world)
{
    execute_all(world);
    follow_some(world, (1U << PARTITIONS) - 1);
    assert_true(kv_streams_are_settled(world->streams, PARTITIONS));
    assert_memory_equal(world->seen, world->written, sizeof world->seen);
}

/* A key is written, moves by way of a third partition, and is written again. */
static void write_move_write_forget(struct world *world, bool restarts)
{
    watch_from_the_beginning(world);
    put(world, 0);
    move(world, 0, 2);
    move(world, 0, 1);
    put(world, 0);
    execute_all(world);
    forget(world, 1, restarts);
}

CASE(a_gap_waits_for_older_changes_also_if_the_watch_is_resumed)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        struct world world = {.clock = 0};
        write_move_write_forget(&world, restarts);
        follow_some(&world, ~1U);
        assert_int_equal(world.gaps, 0);
        resume(&world);
        follow_to_the_end(&world);
        assert_int_equal(world.gaps, 1);
        assert_int_equal(world.outdated, 0);
        close_world(&world);
    }
}

/* After the gap, the second write would overwrite the third, which the watcher has then read. */
CASE(a_change_between_two_lost_ones_comes_before_their_gap)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        struct world world = {.clock = 0};
        watch_from_the_beginning(&world);
        put(&world, 0);
        move(&world, 0, 1);
        put(&world, 0);
        move(&world, 0, 0);
        put(&world, 0);
        execute_all(&world);
        forget(&world, 0, restarts);
        follow_to_the_end(&world);
        assert_int_equal(world.hidden[0], 3);
        assert_int_equal(world.gaps, 1);
        assert_int_equal(world.outdated, 0);
        close_world(&world);
    }
}

CASE(a_gap_that_could_not_wait_is_repeated_after_the_older_changes)
{
    struct world world = {.clock = 0};
    (void)state;
    write_move_write_forget(&world, /* restarts */ true);
    world.streams[1].overdue = true;
    follow_some(&world, ~1U);
    assert_int_equal(world.gaps, 1);
    assert_false(kv_streams_are_settled(world.streams, PARTITIONS));
    follow_to_the_end(&world);
    assert_int_equal(world.gaps, 2);
    close_world(&world);
}

/* With `troubled`, streams are held back and gaps become overdue. */
static void step_with_gaps(struct world *world, bool troubled)
{
    const uint32_t p = below(world, PARTITIONS);
    const uint32_t what = below(world, 100);
    if (what < 12) {
        put(world, (uint8_t)below(world, KEYS));
    } else if (what < 18) {
        shuffle(world);
    } else if (what < 20) {
        forget(world, p, below(world, 2) == 0);
    } else if (what < 28) {
        world->partitions[p].executed = world->partitions[p].now.position;
        world->streams[p].overdue = troubled && below(world, 2) == 0;
    } else if (what < 55) {
        (void)ask(world, p, below(world, 2) == 0 ? 1 : WIRE_WATCH_BYTES_MAX);
    } else {
        (void)follow(world, p);
    }
    if (!troubled) {
        execute_all(world);
    }
}

CASE(a_copy_that_is_read_again_at_each_gap_ends_up_right)
{
    uint32_t gaps = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        struct world world = {.clock = 0};
        const bool troubled = seed % 2 == 0;
        kv_prng_init(&world.prng, seed);
        watch_from_the_beginning(&world);
        for (uint32_t left = below(&world, 300); left > 0; left--) {
            step_with_gaps(&world, troubled);
        }
        follow_to_the_end(&world);
        assert_true(troubled || world.outdated == 0);
        gaps += world.gaps;
        close_world(&world);
    }
    assert_true(gaps > 1000);
}

/* The size of the barriers that arrive in a frame; -1: the frame is refused. */
static long barriers_received(const struct wire_barrier *barrier)
{
    static struct wire_message message;
    struct wire_frame_writer writer = {.count = 0};
    struct wire_frame_reader reader = {.version = 0};
    struct kv_buffer barriers = {0};
    wire_barriers_append(&barriers, barrier);
    message = (struct wire_message){
        .kind = WIRE_MESSAGE_WATCH_REPLY,
        .as.watch_reply = {.state = WIRE_WATCH_NONE, .barriers = kv_buffer_slice(&barriers)}};
    wire_frame_begin(&writer, (kv_cluster_id){1}, (kv_node_id){1}, KV_NODE_NONE);
    assert_int_equal(wire_frame_add(&writer, &message), STATUS_OK);
    assert_int_equal(wire_frame_open(&reader, wire_frame_finish(&writer)), STATUS_OK);
    const bool read = wire_frame_next(&reader, &message) == STATUS_OK;
    wire_frame_reader_close(&reader);
    wire_frame_writer_close(&writer);
    kv_buffer_close(&barriers);
    return read ? (long)message.as.watch_reply.barriers.size : -1;
}

CASE(barriers_name_partitions_only)
{
    struct wire_barrier barrier = {1, {{1}, {1}}, kv_group_set_of((kv_group_id){2})};
    (void)state;
    assert_true(barriers_received(&barrier) > 0);
    barrier.partners = kv_group_set_of(KV_GROUP_ORACLE);
    assert_int_equal(barriers_received(&barrier), -1);
}

CASES_MAIN(NULL, NULL)
