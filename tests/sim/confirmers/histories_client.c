/* SPDX-License-Identifier: Apache-2.0 */
/* histories_client: which answers a client uses, and whom it asks. Node 1 leads in term TERM. */
#include "client/core/client_limits.h"
#include "tests/sim/confirmers/histories.h"
#include "tests/unit/client/client_fixture.h"

#define TERM        5
#define TRIP_US     UINT64_C(1000)
#define PATIENCE_US (10 * 1000 * 1000)

/* The first survey is at the eighth read, and the last early one at this. */
#define SURVEYED_READS (8 + 8 + 16 + 32)

static struct bench *bench;
static uintptr_t tag;

/* The client has sent these for one read. */
struct sendings {
    struct bench_send read, questions[BENCH_NODES];
    uint32_t question_count;
};

static struct sendings take_sendings(void)
{
    struct sendings sent = {0};
    while (bench->send_next < bench->send_count) {
        const struct bench_send send = bench_expect_send(bench);
        if (send.kind == WIRE_MESSAGE_TERM_REQUEST) {
            sent.questions[sent.question_count++] = send;
        } else if (send.kind == WIRE_MESSAGE_REQUEST) {
            sent.read = send;
        }
    }
    return sent;
}

static struct sendings begin_read(void)
{
    assert_int_equal(bench_submit(bench, ++tag, WIRE_OP_GET, "key", PATIENCE_US), STATUS_OK);
    return take_sendings();
}

static void tell(const struct bench_send *question, uint64_t term)
{
    struct wire_message reply = {.kind = WIRE_MESSAGE_TERM_REPLY,
                                 .group = question->group,
                                 .as.term_reply = {question->id.sequence, {term}}};
    bench_message(bench, question->slot, question->to.value, &reply);
}

static void answer(const struct bench_send *read, uint64_t term)
{
    bench->term.value = term;
    bench_answer(bench, read, WIRE_VERDICT_OK);
}

static bool is_done(void)
{
    return bench_completion(bench, tag) != NULL;
}

/* In surveys the leader takes two round trips. Node 3 takes this time, and node 2 a little more. */
static void open_surveyed(uint64_t voter_us)
{
    bench = bench_new(1, CLIENT_OUTSTANDING_MAX);
    bench_begin(bench, 1);
    for (uint32_t i = 0; i < SURVEYED_READS; i++) {
        const struct sendings sent = begin_read();
        const bool is_one_trip = wire_confirmers_any(sent.read.confirmers);
        bench_advance(bench, voter_us < 2 * TRIP_US ? voter_us : 2 * TRIP_US);
        if (voter_us >= 2 * TRIP_US) {
            answer(&sent.read, 0);
            bench_advance(bench, voter_us - 2 * TRIP_US);
        }
        for (uint32_t left = sent.question_count; left > 0; left--) {
            tell(&sent.questions[left - 1], TERM);
        }
        if (voter_us < 2 * TRIP_US) {
            bench_advance(bench, is_one_trip ? 0 : 2 * TRIP_US - voter_us);
            answer(&sent.read, is_one_trip ? TERM : 0);
        }
        assert_true(is_done());
    }
}

static struct sendings begin_one_trip_read(uint8_t confirmer)
{
    const struct sendings sent = begin_read();
    assert_int_equal(sent.question_count, 1);
    assert_int_equal(sent.questions[0].to.value, confirmer);
    assert_memory_equal(&sent.read.confirmers, &(struct wire_confirmers){{confirmer}},
                        sizeof sent.read.confirmers);
    bench_advance(bench, TRIP_US);
    return sent;
}

static void expect_plain(struct sendings sent)
{
    assert_int_equal(sent.read.kind, WIRE_MESSAGE_REQUEST);
    assert_int_equal(sent.read.to.value, 1);
    assert_int_equal(sent.question_count, 0);
    assert_false(wire_confirmers_any(sent.read.confirmers));
    answer(&sent.read, 0);
    assert_true(is_done());
}

static bool end_with(bool result)
{
    bench_destroy(&bench);
    return result;
}

bool the_confirmer_answers_an_earlier_question(void)
{
    open_surveyed(TRIP_US);
    const struct sendings earlier = begin_one_trip_read(3);
    tell(&earlier.questions[0], TERM);
    answer(&earlier.read, TERM);
    bench_give_room(bench, (kv_node_id){1}); /* any step frees its place */
    const struct sendings sent = begin_one_trip_read(3);
    answer(&sent.read, TERM);
    tell(&earlier.questions[0], TERM);
    return end_with(is_done());
}

bool the_confirmer_has_a_later_term(void)
{
    open_surveyed(TRIP_US);
    const struct sendings sent = begin_one_trip_read(3);
    tell(&sent.questions[0], TERM + 1);
    answer(&sent.read, TERM);
    const bool used = is_done();
    if (!used) {
        expect_plain(take_sendings());
    }
    return end_with(used);
}

bool the_confirmer_is_silent(void)
{
    open_surveyed(TRIP_US);
    const struct sendings sent = begin_one_trip_read(3);
    answer(&sent.read, TERM);
    return end_with(is_done());
}

void a_read_takes_one_round_trip(void **state)
{
    (void)state;
    open_surveyed(TRIP_US);
    const struct sendings sent = begin_one_trip_read(3);
    answer(&sent.read, TERM);
    tell(&sent.questions[0], TERM);
    assert_true(is_done());
    assert_string_equal(bench_completion(bench, tag)->first_value, "value");
    assert_int_equal(bench_completion(bench, tag)->attempts, 1);
    bench_destroy(&bench);
}

void a_silent_confirmer_delays_one_read_by_a_few_round_trips(void **state)
{
    (void)state;
    open_surveyed(TRIP_US);
    for (uint8_t confirmer = 3; confirmer >= 2; confirmer--) {
        const struct sendings sent = begin_one_trip_read(confirmer);
        answer(&sent.read, TERM);
        bench_advance(bench, 2 * TRIP_US);
        expect_plain(take_sendings());
    }
    expect_plain(begin_read());
    bench_destroy(&bench);
}

void a_distant_voter_is_no_confirmer(void **state)
{
    (void)state;
    open_surveyed(10 * TRIP_US);
    expect_plain(begin_read());
    bench_destroy(&bench);
}

void a_leader_that_takes_its_round_is_left_to_it(void **state)
{
    (void)state;
    open_surveyed(TRIP_US);
    const struct sendings sent = begin_one_trip_read(3);
    answer(&sent.read, 0);
    assert_true(is_done());
    for (uint32_t i = 0; i < 100; i++) {
        expect_plain(begin_read());
    }
    bench_advance(bench, 1000 * 1000);
    assert_int_equal(begin_read().question_count, 2);
    bench_destroy(&bench);
}
