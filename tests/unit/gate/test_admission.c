/* SPDX-License-Identifier: Apache-2.0 */
/* The gateway's admission keeps its limits, and one user's claims do not delay another's. */
#include "client/gate/admission/admission.h"
#include "multicast/base/prng.h"
#include "tests/support/cases.h"

#define POOL    ADMISSION_MEMORY
#define LATER   1000
#define TICKETS 24
#define USERS   3

static struct admission core;
static struct admission_user users[USERS];
static struct admission_ticket tickets[TICKETS];
static uint64_t now_us;

static void step(struct admission_event event)
{
    const struct admission_ticket *all[TICKETS];
    struct admission_tickets decided;
    event.now_us = now_us;
    event.claim.pool = POOL;
    admission_step(&core, &event, &decided);
    for (uint32_t i = 0; i < TICKETS; i++) {
        all[i] = &tickets[i];
    }
    admission_check(&core, POOL, all, TICKETS);
}

/* Ticket i belongs to user i % USERS. */
static void begin(uint64_t most, uint64_t soft, bool waits_at_most)
{
    admission_init(&core);
    now_us = 1;
    for (uint32_t i = 0; i < TICKETS; i++) {
        users[i % USERS] = (struct admission_user){0};
        tickets[i] = (struct admission_ticket){.user = &users[i % USERS]};
    }
    step((struct admission_event){.kind = ADMISSION_EVENT_LIMIT,
                                  .limit = {most, soft, waits_at_most}});
}

static enum admission_verdict claim(uint32_t i, uint64_t amount, uint32_t part, uint64_t until_us)
{
    step((struct admission_event){.kind = ADMISSION_EVENT_CLAIM,
                                  .ticket = &tickets[i],
                                  .claim = {POOL, amount, part, until_us}});
    return tickets[i].verdict;
}

static void hold(uint32_t i, uint64_t amount)
{
    step((struct admission_event){
        .kind = ADMISSION_EVENT_HOLD, .ticket = &tickets[i], .claim.amount = amount});
}

CASE(one_user_gets_the_whole_limit_and_light_ones_a_reserve)
{
    begin(320, 320, /* waits_at_most */ false);
    assert_int_equal(claim(0, 320, ADMISSION_WHOLE, LATER), ADMISSION_GRANTED);
    assert_int_equal(claim(3, 1, ADMISSION_WHOLE, LATER), ADMISSION_REFUSED);
    assert_int_equal(claim(1, 20, ADMISSION_WHOLE, LATER), ADMISSION_GRANTED);
    assert_int_equal(claim(4, 1, ADMISSION_WHOLE, LATER), ADMISSION_REFUSED);
    assert_int_equal(claim(2, 20, ADMISSION_WHOLE, LATER), ADMISSION_GRANTED);
}

CASE(a_backlog_does_not_overtake_a_user_who_holds_less)
{
    begin(320, 320, /* waits_at_most */ true);
    assert_int_equal(claim(0, 300, 304, LATER), ADMISSION_GRANTED);
    assert_int_equal(claim(3, 5, 304, LATER), ADMISSION_WAITS);
    assert_int_equal(claim(1, 100, 224, LATER), ADMISSION_WAITS);
    hold(0, 200);
    assert_int_equal(tickets[3].verdict, ADMISSION_WAITS);
    assert_int_equal(claim(6, 1, ADMISSION_WHOLE, LATER), ADMISSION_GRANTED);
    hold(0, 120);
    assert_int_equal(tickets[1].verdict, ADMISSION_GRANTED);
    assert_int_equal(tickets[3].verdict, ADMISSION_GRANTED);
}

CASE(one_ticket_at_a_time_exceeds_the_soft_limit)
{
    begin(320, 32, /* waits_at_most */ false);
    assert_int_equal(claim(0, 100, ADMISSION_WHOLE, /* until_us */ 0), ADMISSION_REFUSED);
    assert_int_equal(claim(0, 100, ADMISSION_WHOLE, LATER), ADMISSION_GRANTED);
    assert_int_equal(claim(3, 100, ADMISSION_WHOLE, LATER), ADMISSION_WAITS);
    assert_int_equal(claim(6, 32, ADMISSION_WHOLE, LATER), ADMISSION_GRANTED);
    assert_int_equal(claim(0, 50, ADMISSION_WHOLE, LATER), ADMISSION_GRANTED);
    hold(0, 1);
    assert_int_equal(tickets[3].verdict, ADMISSION_GRANTED);
}

CASE(nothing_is_granted_after_its_deadline)
{
    begin(320, 320, /* waits_at_most */ true);
    assert_int_equal(claim(0, 320, ADMISSION_WHOLE, LATER), ADMISSION_GRANTED);
    assert_int_equal(claim(3, 100, ADMISSION_WHOLE, LATER), ADMISSION_WAITS);
    now_us = LATER;
    hold(0, 0);
    assert_int_equal(tickets[3].verdict, ADMISSION_REFUSED);
    assert_int_equal(claim(3, 100, ADMISSION_WHOLE, LATER), ADMISSION_REFUSED);
}

CASE(the_newest_claim_goes_first_once_a_caller_has_given_up)
{
    begin(/* most */ 1, /* soft */ 1, /* waits_at_most */ true);
    for (uint32_t i = 0; i < 5; i++) {
        (void)claim(i * USERS, 1, ADMISSION_WHOLE, LATER);
    }
    hold(0, 0);
    assert_int_equal(tickets[USERS].verdict, ADMISSION_GRANTED);
    step((struct admission_event){.kind = ADMISSION_EVENT_QUIT, .ticket = &tickets[2 * USERS]});
    hold(USERS, 0);
    assert_int_equal(tickets[4 * USERS].verdict, ADMISSION_GRANTED);
}

CASE(random_claims_keep_the_invariants)
{
    struct kv_prng prng;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        kv_prng_init(&prng, seed);
        begin(320, 20 + kv_prng_below(&prng, 301), seed % 2 == 0);
        for (uint32_t n = 0; n < 500; n++, now_us++) {
            const uint32_t i = (uint32_t)kv_prng_below(&prng, TICKETS);
            if (tickets[i].verdict != ADMISSION_WAITS && kv_prng_below(&prng, 2) == 0) {
                hold(i, tickets[i].held[POOL] / 2 * kv_prng_below(&prng, 2));
            } else if (tickets[i].verdict != ADMISSION_WAITS) {
                (void)claim(i, 1 + kv_prng_below(&prng, 60), 160 + 80 * (i % 3), now_us + n % 50);
            } else if (now_us >= tickets[i].claim.until_us) {
                step((struct admission_event){.kind = ADMISSION_EVENT_QUIT, .ticket = &tickets[i]});
            }
            assert_true(core.pools[POOL].used <= 360);
        }
    }
}

CASES_MAIN(NULL, NULL)
