/* SPDX-License-Identifier: Apache-2.0 */
/* A scan asks each partition for its share and refills: what it returns, and what it reads. */
#include "client/core/client_closing.h"
#include "tests/support/cases.h"
#include "tests/unit/client/client_fixture.h"

#include <stdio.h>
#include <string.h>

#include "multicast/base/prng.h"
#include "partition/command/dates.h"

#define KEYS       4000
#define KEY_BYTES  4
#define SECOND_US  1000000
#define PARTITIONS 63

/* The store: key i is i in four digits. */
static uint8_t owners[KEYS];
static char names[KEYS][KEY_BYTES + 1];
static uint32_t rows_per_page_max; /* stands for the limit on a page's bytes */
static uint32_t rows_read, requests;

static void place(uint32_t partitions, uint32_t run, uint64_t seed)
{
    struct kv_prng prng;
    kv_prng_init(&prng, seed);
    for (uint32_t i = 0; i < KEYS; i++) {
        snprintf(names[i], sizeof names[i], "%04u", i);
        owners[i] = i % run == 0 ? (uint8_t)kv_prng_between(&prng, 1, partitions) : owners[i - 1];
    }
    rows_per_page_max = KEYS;
    rows_read = 0;
    requests = 0;
}

static void submit(struct bench *bench, uintptr_t tag, uint32_t limit, bool reverse)
{
    static struct wire_command command;
    wire_command_begin(&command, WIRE_OP_SCAN);
    command.key_count = 2;
    command.keys[0] = command.keys[1] = (kv_slice){0};
    command.number = reverse ? WIRE_SCAN_VERSIONS | WIRE_SCAN_REVERSE : 0;
    command.limit = limit;
    assert_int_equal(bench_submit_command(bench, tag, &command, SECOND_US, false), STATUS_OK);
}

static struct wire_answer *page_for(const struct bench_send *send)
{
    static const uint8_t stat[WIRE_ROW_STAT_BYTES];
    static struct wire_answer answer;
    const bool reverse = (send->number & WIRE_SCAN_REVERSE) != 0;
    assert_string_equal(send->keys[0], ""); /* a part is one read, from the start */
    assert_string_equal(send->keys[1], "");
    wire_answer_begin(&answer, WIRE_VERDICT_OK);
    for (uint32_t n = 0; n < KEYS && !answer.more; n++) {
        const uint32_t i = reverse ? KEYS - 1 - n : n;
        const kv_slice key = kv_slice_of(names[i], KEY_BYTES);
        if (owners[i] != send->group.value) {
            continue;
        }
        answer.more = answer.row_count == send->limit || answer.row_count == rows_per_page_max;
        if (!answer.more) {
            answer.rows[answer.row_count++] =
                (struct wire_row){key, key, true, reverse ? stat : NULL};
        }
    }
    rows_read += answer.row_count;
    requests++;
    return &answer;
}

static void serve(struct bench *bench, uint32_t count)
{
    for (uint32_t i = 0; i < count && bench->send_next < bench->send_count; i++) {
        const struct bench_send send = bench_expect_send(bench);
        bench_answer_with(bench, &send, page_for(&send));
    }
}

static void assert_page(struct bench *bench, uintptr_t tag, uint32_t rows, bool reverse)
{
    bench_assert_completed(bench, tag, CLIENT_ANSWERED);
    const struct bench_completion *page = bench_completion(bench, tag);
    assert_int_equal(page->rows, rows);
    assert_string_equal(page->first_key, names[reverse ? KEYS - 1 : 0]);
    assert_string_equal(page->last_key, names[reverse ? KEYS - rows : rows - 1]);
    assert_true(page->more);
}

static void scan(uint32_t partitions, uint32_t limit, bool reverse, uint32_t rows)
{
    struct bench *bench = bench_new(1, 4);
    bench_begin(bench, partitions);
    submit(bench, 1, limit, reverse);
    serve(bench, UINT32_MAX);
    assert_page(bench, 1, rows, reverse);
    bench_destroy(&bench);
}

CASE(a_page_reads_under_three_times_its_rows_and_a_few_per_partition)
{
    static const uint32_t limits[] = {1, 7, 50, 100, 1000};
    /* The cluster's partitions, those that hold the range, and the length of a run of keys. */
    static const uint32_t layouts[][3] = {{2, 2, 1},  {4, 4, 1},  {16, 16, 1}, {63, 63, 1},
                                          {63, 1, 1}, {63, 8, 1}, {4, 4, 1000}};
    (void)state;
    for (size_t l = 0; l < sizeof layouts / sizeof layouts[0]; l++) {
        for (uint32_t n = 0; n < 2 * sizeof limits / sizeof limits[0]; n++) {
            const uint32_t partitions = layouts[l][0], limit = limits[n / 2];
            place(layouts[l][1], layouts[l][2], n);
            scan(partitions, limit, n % 2 == 1, limit);
            assert_in_range(rows_read, limit, 3 * limit + 4 * partitions);
        }
    }
}

CASE(hashed_keys_seldom_need_a_refill)
{
    uint32_t refilled = 0;
    (void)state;
    for (uint32_t limit = 1; limit <= 100; limit++) {
        place(PARTITIONS, 1, limit);
        scan(PARTITIONS, limit, false, limit);
        refilled += requests > PARTITIONS;
    }
    assert_in_range(refilled, 1, 15);
}

CASE(a_page_is_full_after_three_refills_however_keys_are_placed)
{
    for (uint32_t run = 2; run < 400; run += 1 + run / 4) {
        const uint32_t limit = run % 2 == 0 ? 1000 : 100;
        struct bench *bench = bench_new(1, 4);
        place(PARTITIONS, run, run);
        bench_begin(bench, PARTITIONS);
        submit(bench, 1, limit, false);
        for (uint32_t round = 0; round < 4; round++) {
            serve(bench, bench->send_count - bench->send_next);
        }
        assert_page(bench, 1, limit, false);
        bench_destroy(&bench);
    }
}

CASE(a_page_ends_where_the_bytes_of_a_partition_do)
{
    place(1, 1, 1);
    rows_per_page_max = 3;
    scan(PARTITIONS, 100, false, 3);
    assert_int_equal(requests, PARTITIONS);
    place(1, 1, 1);
    rows_per_page_max = 40;
    scan(PARTITIONS, 100, false, 40);
    assert_int_equal(requests, PARTITIONS + 1);
}

CASE(a_key_that_moves_before_a_refill_is_not_lost)
{
    struct bench *bench = bench_new(1, 4);
    (void)state;
    place(1, 1, 1);
    bench_begin(bench, 8);
    submit(bench, 1, 100, false);
    serve(bench, 8);
    owners[0] = 2;
    const struct bench_send refill = bench_expect_send(bench);
    struct wire_answer *page = page_for(&refill);
    const kv_timestamp moved = {.clock = {UINT64_C(1) << 50}, .group = {1}};
    page->places[page->place_count++] =
        (struct wire_place){.verdict = WIRE_VERDICT_OK, .group = {2}, .version = moved};
    bench_answer_with(bench, &refill, page);
    const struct bench_send again = bench_expect_send(bench);
    assert_int_equal(again.group.value, 2);
    page = page_for(&again);
    page->places[page->place_count++] =
        (struct wire_place){.verdict = WIRE_VERDICT_OK, .group = {2}, .version = moved};
    bench_answer_with(bench, &again, page);
    assert_page(bench, 1, 100, false);
    bench_destroy(&bench);
}

CASE(refills_wait_when_other_scans_have_taken_the_parts)
{
    struct bench *bench = bench_new(1, 64);
    (void)state;
    place(8, 1, 1);
    bench_begin(bench, 33);
    submit(bench, 1, 100, false);
    serve(bench, 32);
    for (uintptr_t tag = 2; tag <= 32; tag++) { /* 31 * 33 + 1 parts: all that a client has */
        submit(bench, tag, 100, false);
    }
    serve(bench, UINT32_MAX);
    for (uintptr_t tag = 1; tag <= 32; tag++) {
        assert_page(bench, tag, 100, false);
    }
    bench_destroy(&bench);
}

/* ---- One moment [placement.md, RD13] ---- */

static struct bench *begin_at_distance(uint32_t round_trip_us)
{
    struct bench *bench = bench_new(1, 4);
    place(2, 1, 1);
    bench->longest_us = round_trip_us;
    bench_begin(bench, 2);
    return bench;
}

static void submit_page(struct bench *bench, uintptr_t tag, bool may_extend)
{
    static struct wire_command command;
    wire_command_begin(&command, WIRE_OP_SCAN);
    command.key_count = 2;
    command.keys[0] = command.keys[1] = (kv_slice){0};
    command.limit = 1;
    const struct client_submit submit = {
        .command = &command, .paging = {.is_one_moment = true, .may_extend = may_extend}};
    assert_int_equal(bench_submit_as(bench, tag, submit, 10 * SECOND_US), STATUS_OK);
}

static struct bench *submit_for_one_moment(struct bench *bench, uintptr_t tag)
{
    bench = bench != NULL ? bench : begin_at_distance(0);
    submit_page(bench, tag, /* may_extend */ false);
    return bench;
}

static int64_t dated_form; /* serve_dated has answered this form last. */

/* Both partitions answer with these dates. */
static void serve_dated(struct bench *bench, uint64_t changed, uint64_t finished, uint64_t end_ms)
{
    const uint64_t clocks[WIRE_PAGE_DATES] = {[WIRE_DATE_CHANGED] = changed,
                                              [WIRE_DATE_FINISHED] = finished,
                                              [WIRE_DATE_FIRST_END] = end_ms};
    for (int i = 0; i < 2; i++) {
        const struct bench_send send = bench_expect_send(bench);
        assert_int_equal(send.op, WIRE_OP_SCAN);
        dated_form = send.number;
        struct wire_answer *page = page_for(&send);
        for (uint32_t date = 0; date < WIRE_PAGE_DATES; date++) {
            page->places[page->place_count++] = (struct wire_place){
                .verdict = WIRE_VERDICT_OK, .version.clock.value = clocks[date]};
        }
        bench_answer_with(bench, &send, page);
    }
}

/* Both partitions answer a VIEW with these flags. The oracle does not answer. */
static void answer_views(struct bench *bench, int64_t flags, int64_t number, bool has_view)
{
    static struct wire_answer answer;
    const bool opens = (flags & (WIRE_VIEW_CLOSE | WIRE_VIEW_RESUME)) == 0;
    for (int left = 2; left > 0;) {
        const struct bench_send send = bench_next_request(bench, SECOND_US);
        if (send.group.value != 0) {
            assert_int_equal(send.op, WIRE_OP_VIEW);
            assert_int_equal(send.number, flags | (opens ? WIRE_VIEW_MAY_NARROW : 0));
            wire_answer_begin(&answer, WIRE_VERDICT_OK);
            answer.number = number;
            answer.rows[0] = (struct wire_row){.present = true};
            answer.row_count = has_view;
            bench_answer_with(bench, &send, &answer);
            left--;
        }
    }
}

static void serve_views(struct bench *bench, int64_t flags, int64_t id)
{
    answer_views(bench, flags, id, /* has_view */ true);
}

static void serve_from_views(struct bench *bench)
{
    static const uint8_t stat[WIRE_ROW_STAT_BYTES];
    for (int i = 0; i < 2; i++) {
        struct bench_send send = bench_expect_send(bench);
        assert_int_equal(send.number, WIRE_SCAN_VERSIONS);
        send.number = 0; /* forward */
        struct wire_answer *page = page_for(&send);
        page->rows[0].stat = stat;
        bench_answer_with(bench, &send, page);
    }
}

/* Both partitions confirm this view under a pause, and serve the page from it. */
static void serve_in_a_pause(struct bench *bench, int64_t id)
{
    serve_views(bench, WIRE_VIEW_PAUSE, id);
    serve_views(bench, WIRE_VIEW_RESUME, 0);
    serve_from_views(bench);
    serve_views(bench, WIRE_VIEW_CLOSE, 0);
}

static struct bench *begin_busy_scan(void)
{
    struct bench *bench = submit_for_one_moment(NULL, 1);
    for (uint64_t clock = 1; clock <= 3; clock++) {
        serve_dated(bench, clock, clock, 0);
    }
    return bench;
}

CASE(a_page_is_read_again_only_if_it_may_have_changed_since_it_was_asked_for)
{
    struct bench *bench = submit_for_one_moment(NULL, 1);
    serve_dated(bench, 5, 9, 0);
    bench_assert_open(bench, 1);
    serve_dated(bench, 5, 10, 0);
    assert_page(bench, 1, 1, false);
    (void)submit_for_one_moment(bench, 2);
    serve_dated(bench, 10, 11, UINT64_C(1) << 50);
    assert_page(bench, 2, 1, false);
    (void)submit_for_one_moment(bench, 3);
    serve_dated(bench, 12, 12, 0);
    bench_assert_open(bench, 3);
    serve_dated(bench, 12, 12, 0);
    assert_page(bench, 3, 1, false);
    bench_destroy(&bench);
}

CASE(a_new_client_learns_the_dates_without_values_and_gives_no_row_of_that_read)
{
    struct bench *bench = submit_for_one_moment(NULL, 1);
    serve_dated(bench, 0, 9, 0);
    assert_int_equal(dated_form, WIRE_SCAN_KEYS);
    bench_assert_open(bench, 1);
    serve_dated(bench, 0, 9, 0);
    assert_int_equal(dated_form, 0);
    assert_page(bench, 1, 1, false);
    bench_destroy(&bench);
}

CASE(a_page_is_read_again_if_a_partition_has_reached_the_expiry_time_of_a_row)
{
    struct bench *bench = submit_for_one_moment(NULL, 1);
    serve_dated(bench, 0, 9, 0); /* the probe */
    bench_advance(bench, 1000);
    serve_dated(bench, 0, 9, 1);
    bench_assert_open(bench, 1);
    serve_dated(bench, 0, 9, 0);
    assert_page(bench, 1, 1, false);
    bench_destroy(&bench);
}

CASE(nodes_without_dates_are_read_from_views_and_a_loose_scan_is_read_once)
{
    struct bench *bench = submit_for_one_moment(NULL, 1);
    serve(bench, 2);
    serve_views(bench, 0, 1);
    serve_views(bench, 0, 1);
    serve_from_views(bench);
    serve_views(bench, WIRE_VIEW_CLOSE, 0);
    assert_page(bench, 1, 1, false);
    submit(bench, 2, 1, false);
    serve_dated(bench, 5, 5, 0);
    assert_page(bench, 2, 1, false);
    bench_destroy(&bench);
}

CASE(a_busy_page_pauses_writers_without_the_oracle_and_leaves_nothing_behind)
{
    struct bench *bench = begin_busy_scan();
    serve_views(bench, 0, 1);
    serve_views(bench, 0, 2);
    serve_in_a_pause(bench, 2);
    assert_page(bench, 1, 1, false);
    bench_destroy(&bench);
}

CASE(a_lost_view_of_a_page_is_replaced)
{
    struct bench *bench = begin_busy_scan();
    serve_views(bench, 0, 1);
    serve_views(bench, 0, 1);
    const struct bench_send read = bench_expect_send(bench);
    bench_skip(bench);
    bench_answer(bench, &read, WIRE_VERDICT_TOO_OLD);
    bench_assert_open(bench, 1);
    serve_views(bench, WIRE_VIEW_CLOSE, 0);
    serve_views(bench, WIRE_VIEW_PAUSE, 2);
    serve_in_a_pause(bench, 2);
    assert_page(bench, 1, 1, false);
    bench_destroy(&bench);
}

/* Tests SN27 of snapshots.md. */
CASE(a_scan_that_cannot_wait_for_a_pause_closes_its_views)
{
    struct bench *bench = begin_busy_scan();
    serve_views(bench, 0, 1);
    serve_views(bench, 0, 2);
    answer_views(bench, WIRE_VIEW_PAUSE, INT64_C(12) * SECOND_US, /* has_view */ false);
    serve_views(bench, WIRE_VIEW_RESUME, 0);
    serve_views(bench, WIRE_VIEW_CLOSE, 0);
    bench_assert_completed(bench, 1, CLIENT_UNAVAILABLE);
    bench_destroy(&bench);
}

CASE(a_view_that_is_made_after_its_scan_has_ended_is_closed)
{
    struct bench *bench = begin_busy_scan();
    assert_true(client_cancel(bench->client, (void *)1, "cancelled"));
    bench_advance(bench, 1);
    bench_assert_completed(bench, 1, CLIENT_UNAVAILABLE);
    serve_views(bench, 0, 7);
    serve_views(bench, WIRE_VIEW_CLOSE, 0);
    bench_destroy(&bench);
}

CASE(only_a_default_timeout_grows_while_distant_leaders_refuse_a_pause)
{
    const int64_t rest_us = INT64_C(12) * SECOND_US; /* longer than the scan's timeout */
    for (int is_default = 0; is_default < 2; is_default++) {
        struct bench *bench = begin_at_distance(SECOND_US / 5);
        submit_page(bench, 1, is_default);
        for (uint64_t clock = 1; clock <= 3; clock++) {
            serve_dated(bench, clock, clock, 0);
        }
        serve_views(bench, 0, 1);
        serve_views(bench, 0, 2);
        answer_views(bench, WIRE_VIEW_PAUSE, rest_us, /* has_view */ false);
        serve_views(bench, WIRE_VIEW_RESUME, 0);
        bench_advance(bench, (uint64_t)rest_us);
        if (is_default) {
            serve_in_a_pause(bench, 2);
        }
        bench_assert_completed(bench, 1, is_default ? CLIENT_ANSWERED : CLIENT_UNAVAILABLE);
        bench_destroy(&bench);
    }
}

CASES_MAIN(NULL, NULL)
