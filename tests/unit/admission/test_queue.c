/* SPDX-License-Identifier: Apache-2.0 */
/* The admission queue shares work fairly and refuses in time, and the window follows the
 * commits. */
#include "multicast/admission/queue.h"
#include "multicast/admission/window.h"
#include "multicast/base/prng.h"
#include "tests/support/cases.h"

#define CLASS 1
#define MS    UINT64_C(1000)

static struct admit_arrival arrival_of(uint16_t user, uint8_t connection, uint64_t sequence)
{
    const kv_session_id session = {{{(uint64_t)user << 8 | connection | 1 << 20}, {0}}};
    return (struct admit_arrival){
        .route = {.size = 1, .bytes = {connection}, .user = user},
        .group = {CLASS},
        .request = {.id = {.session = session, .sequence = sequence}, .mode = WIRE_REQUEST_ORDERED},
        .expires = KV_INSTANT_NEVER};
}

static struct admit_request *add(struct admit_queue *queue, uint16_t user, uint8_t connection,
                                 uint64_t sequence)
{
    const struct admit_arrival arrival = arrival_of(user, connection, sequence);
    return admit_queue_add(queue, &arrival);
}

static struct admit_arrival serve(struct admit_queue *queue, uint64_t work)
{
    struct admit_request *queued = admit_queue_next(queue, CLASS);
    assert_non_null(queued);
    const struct admit_arrival arrival = queued->arrival;
    admit_queue_finish(queue, queued, work);
    return arrival;
}

static struct admit_wait lock_of(int clock)
{
    return (struct admit_wait){ADMIT_LOCK, (uint64_t)clock};
}

static int open_queue(void **state)
{
    *state = admit_queue_new();
    return 0;
}

static int close_queue(void **state)
{
    admit_queue_check(*state);
    admit_queue_destroy((struct admit_queue **)state);
    return 0;
}

/* [AQ3] User 1 has one connection with small requests; user 2 has eight, one with large ones. */
CASE(neither_connections_nor_sizes_buy_a_larger_share)
{
    const uint64_t large = UINT64_C(5) * ADMIT_QUANTUM_WORK;
    uint64_t of_user[3] = {0};
    uint64_t of_connection[9] = {0};
    for (uint64_t sequence = 1; sequence <= 1000; sequence++) {
        for (uint8_t connection = 0; connection < 9; connection++) {
            add(*state, connection == 0 ? 1 : 2, connection, sequence);
        }
    }
    while (of_user[1] < UINT64_C(900) * 8192) {
        const struct admit_arrival next = admit_queue_next(*state, CLASS)->arrival;
        const uint64_t work = next.route.bytes[0] == 8 ? large : 8192;
        serve(*state, work);
        of_user[next.route.user] += work;
        of_connection[next.route.bytes[0]] += work;
        assert_true(of_user[1] <= of_user[2] + ADMIT_QUANTUM_WORK + large);
        assert_true(of_user[2] <= of_user[1] + ADMIT_QUANTUM_WORK + large);
        assert_true(of_connection[8] <= of_connection[1] + ADMIT_QUANTUM_WORK + large);
    }
}

CASE(a_light_connection_goes_first_but_many_starve_nobody)
{
    for (uint64_t sequence = 1; sequence <= 1000; sequence++) {
        add(*state, 1, 0, sequence);
        add(*state, 1, 1, sequence);
    }
    for (uint32_t i = 0; i < 100; i++) {
        serve(*state, 1024);
    }
    add(*state, 1, 2, 1);
    assert_int_equal(serve(*state, 1024).route.bytes[0], 2);
    uint32_t heavy = 0;
    for (uint64_t sequence = 2; sequence < 1000; sequence++) {
        add(*state, 1, (uint8_t)(2 + sequence % 200), sequence);
        heavy += serve(*state, 1024).route.bytes[0] < 2;
    }
    assert_true(heavy > 200);
}

CASE(requests_are_served_by_their_ids_however_they_arrive)
{
    uint64_t sequences[500];
    struct kv_prng prng;
    kv_prng_init(&prng, 1);
    for (uint64_t i = 0; i < 500; i++) {
        const uint64_t other = kv_prng_below(&prng, i + 1);
        sequences[i] = other == i ? 0 : sequences[other];
        sequences[other] = i + 1;
    }
    for (uint32_t i = 0; i < 500; i++) {
        add(*state, 1, 0, sequences[i]);
    }
    for (uint64_t sequence = 1; sequence <= 500; sequence++) {
        assert_int_equal(serve(*state, 1).request.id.sequence, sequence);
    }
}

/* [AQ1] Copies are counted, not stored. */
CASE(a_copy_is_counted_and_one_of_a_kept_request_waits_again)
{
    struct admit_request *queued = add(*state, 1, 0, 1);
    const uint64_t bytes = admit_queue_counts(*state)->bytes;
    assert_ptr_equal(add(*state, 1, 0, 1), queued);
    assert_int_equal(queued->copies, 2);
    admit_queue_keep(*state, queued, KV_INSTANT_NEVER);
    assert_null(admit_queue_next(*state, CLASS));
    assert_ptr_equal(
        admit_queue_find_write(*state, (kv_group_id){CLASS}, queued->arrival.request.id), queued);
    assert_int_equal(add(*state, 1, 0, 1)->copies, 1);
    assert_int_equal(admit_queue_counts(*state)->bytes, bytes);
    assert_non_null(admit_queue_next(*state, CLASS));
}

CASE(what_is_held_or_paused_holds_back_nobody)
{
    admit_queue_hold(*state, add(*state, 1, 0, 1), lock_of(7));
    add(*state, 1, 0, 2);
    assert_int_equal(serve(*state, 1).request.id.sequence, 2);
    admit_queue_resume(*state, CLASS, lock_of(7));
    admit_queue_pause(*state, admit_queue_next(*state, CLASS));
    add(*state, 1, 1, 3);
    assert_int_equal(serve(*state, 1).request.id.sequence, 3);
    assert_null(admit_queue_next(*state, CLASS));
    admit_queue_wake(*state);
    assert_int_equal(serve(*state, 1).request.id.sequence, 1);
}

CASE(a_resumed_request_can_rejoin_its_connection)
{
    admit_queue_hold(*state, add(*state, 1, 0, 1), lock_of(7));
    admit_queue_hold(*state, add(*state, 1, 1, 2), lock_of(7));
    admit_queue_resume(*state, CLASS, lock_of(7));
    struct admit_request *first = admit_queue_next(*state, CLASS);
    const uint64_t both = admit_queue_backlog_bytes(first);
    assert_true(admit_queue_rejoin(*state, first));
    assert_int_equal(admit_queue_backlog_bytes(first), both / 2);
    assert_int_equal(serve(*state, 1).request.id.sequence, 2);
    assert_false(admit_queue_rejoin(*state, admit_queue_next(*state, CLASS)));
}

CASE(a_wait_resumes_its_own_requests_first_and_in_their_order)
{
    for (uint8_t connection = 1; connection <= 20; connection++) {
        admit_queue_hold(*state, add(*state, 1, connection, 1), lock_of(1 + connection % 2));
    }
    admit_queue_hold(*state, add(*state, 1, 2, 1), lock_of(1)); /* a resend keeps its place */
    add(*state, 1, 0, 1);
    admit_queue_resume(*state, CLASS, lock_of(1));
    for (uint8_t connection = 2; connection <= 22; connection += 2) {
        assert_int_equal(serve(*state, 1).route.bytes[0], connection % 22);
    }
    assert_null(admit_queue_next(*state, CLASS));
    admit_queue_resume_all(*state, CLASS);
    assert_int_equal(admit_queue_counts(*state)->waiting[CLASS], 10);
}

/* Also beyond one turn of the wheel. */
CASE(each_request_expires_within_a_tick_of_its_time)
{
    for (uint64_t i = 1; i <= 1000; i++) {
        struct admit_arrival arrival = arrival_of(1, (uint8_t)i, i);
        arrival.expires.us = i * i * 7;
        admit_queue_add(*state, &arrival);
    }
    for (kv_instant now = {0}; admit_queue_counts(*state)->bytes > 0; now.us += MS) {
        for (struct admit_request *queued; (queued = admit_queue_expired(*state, now)) != NULL;) {
            assert_in_range(now.us - queued->arrival.expires.us, 0, ADMIT_QUEUE_TICK_US + MS);
            admit_queue_remove(*state, queued);
        }
    }
}

CASE(a_changed_user_loses_only_its_own_requests)
{
    add(*state, 1, 0, 1);
    struct admit_request *changed = add(*state, 2, 1, 1);
    admit_queue_recall(*state, (const bool[]){false, false, true}, 3);
    assert_ptr_equal(admit_queue_expired(*state, (kv_instant){1}), changed);
    admit_queue_remove(*state, changed);
    assert_null(admit_queue_expired(*state, (kv_instant){1}));
}

CASE(the_heaviest_connection_loses_its_newest_requests)
{
    for (uint64_t sequence = 1; sequence <= 100; sequence++) {
        add(*state, 1, sequence % 10 == 0, sequence);
    }
    for (uint64_t last = UINT64_MAX; admit_queue_counts(*state)->waiting[CLASS] > 22;) {
        struct admit_request *queued = admit_queue_heaviest(*state);
        assert_int_equal(queued->arrival.route.bytes[0], 0);
        assert_true(queued->arrival.request.id.sequence < last);
        last = queued->arrival.request.id.sequence;
        admit_queue_remove(*state, queued);
    }
}

/* ---- The window ---- */

#define LEAST (UINT64_C(256) * 1024)
#define MOST  (1024 * LEAST)

/* A group that commits `per_us` work, and then needs `distance_us`, during which the leader's loop
 * sleeps unless it is busy. It also sleeps during the work if the links are the limit. Returns the
 * time of a commit after many, with a window that is full. */
static uint64_t settled_us(uint64_t per_us, uint64_t distance_us, bool sleeps, bool on_links)
{
    struct admit_window window;
    struct admit_window_time time = {0};
    uint64_t took_us = 0;
    admit_window_init(&window, LEAST, MOST);
    admit_window_note_distance(&window, distance_us);
    for (uint64_t index = 1; index <= 1000; index++) {
        const uint64_t work = index <= 20 ? 1024 : window.size;
        admit_window_take(&window, work);
        admit_window_mark(&window, (kv_index){index}, time);
        admit_window_note_distance(&window, distance_us + (on_links ? work / per_us : 0));
        took_us = distance_us + work / per_us;
        time.now.us += took_us;
        time.slept_us += on_links ? took_us : sleeps ? distance_us : 0;
        admit_window_commit(&window, (kv_index){index}, time);
        assert_int_equal(window.open, 0);
    }
    return took_us;
}

CASE(the_window_follows_distance_but_not_load)
{
    assert_in_range(settled_us(100, 0, true, false), 10 * MS, 30 * MS);
    assert_in_range(settled_us(100, 60 * MS, true, false), 120 * MS, 260 * MS);
    assert_in_range(settled_us(100, 60 * MS, false, false), 60 * MS, 65 * MS);
    assert_in_range(settled_us(1, MS, true, true), LEAST, LEAST + MS);
}

/* [A12, A25] The backlog changes between two sessions, and its end has not been held. */
static void expect_turns_after(struct admit_wait before, struct admit_wait wait, void **state)
{
    for (uint64_t i = 1; i <= 100; i++) {
        struct admit_arrival arrival = arrival_of(1, 0, i);
        arrival.request.id.session.registered.group.value = i / 7 % 2;
        struct admit_request *queued = admit_queue_add(*state, &arrival);
        if (i <= 80) {
            admit_queue_hold(*state, queued, before);
            admit_queue_hold(*state, queued, wait);
        }
    }
    admit_queue_resume(*state, CLASS, wait);
    admit_queue_rejoin_backlogs(*state, CLASS);
    add(*state, 1, 1, 1);
    assert_int_equal(serve(*state, 1024).route.bytes[0], 1);
    for (uint64_t i = 1; i <= 100; i++) {
        assert_int_equal(serve(*state, 1024).request.id.sequence, i);
    }
}

CASE(a_backlog_that_has_waited_for_pages_takes_turns_again_in_its_order)
{
    const struct admit_wait pages = {.reason = ADMIT_PAGES};
    expect_turns_after(pages, pages, state);
}

/* [A6] Paused writes go first only while the group has room. */
CASE(a_backlog_that_was_paused_takes_turns_again_in_its_order)
{
    const struct admit_wait pause = {.reason = ADMIT_SNAPSHOT};
    expect_turns_after(pause, pause, state);
}

CASE(a_backlog_that_was_paused_and_cold_takes_turns_again_in_its_order)
{
    const struct admit_wait pause = {.reason = ADMIT_SNAPSHOT};
    expect_turns_after(pause, (struct admit_wait){.reason = ADMIT_PAGES}, state);
}

CASE(a_write_that_comes_from_a_lock_stays_behind_its_own_backlog)
{
    const struct admit_wait pause = {.reason = ADMIT_SNAPSHOT};
    admit_queue_hold(*state, add(*state, 1, 0, 1), pause);
    admit_queue_hold(*state, add(*state, 1, 0, 2), lock_of(1));
    admit_queue_resume(*state, CLASS, pause);
    admit_queue_rejoin_backlogs(*state, CLASS);
    admit_queue_resume(*state, CLASS, lock_of(1));
    assert_int_equal(serve(*state, 1024).request.id.sequence, 1);
    assert_int_equal(serve(*state, 1024).request.id.sequence, 2);
}

/* [A6, LW6] Write 2 met a lock and then the pause, and write 3 met them in the other order. */
CASE(the_last_wait_decides_whether_a_write_stays_first)
{
    const struct admit_wait pause = {.reason = ADMIT_SNAPSHOT};
    const struct admit_wait waits[][2] = {{pause, pause}, {lock_of(1), pause}, {pause, lock_of(1)}};
    for (uint8_t i = 0; i < 3; i++) {
        struct admit_request *queued = add(*state, 1, i / 2, i + 1U);
        admit_queue_hold(*state, queued, waits[i][0]);
        admit_queue_hold(*state, queued, waits[i][1]);
    }
    admit_queue_resume(*state, CLASS, pause);
    admit_queue_resume(*state, CLASS, lock_of(1));
    admit_queue_rejoin_backlogs(*state, CLASS);
    assert_int_equal(serve(*state, 1024).request.id.sequence, 3);
    assert_int_equal(serve(*state, 1024).request.id.sequence, 1);
    assert_int_equal(serve(*state, 1024).request.id.sequence, 2);
}

CASES_MAIN(open_queue, close_queue)
