/* SPDX-License-Identifier: Apache-2.0 */
/* The admission core, without a node: it accounts for every copy of a request under random events,
 * and names the reason that has taken most of a wait. */
#include "multicast/admission/large.h"
#include "multicast/admission/lines.h"
#include "multicast/base/prng.h"
#include "tests/support/cases.h"

#define GROUPS     3
#define KEYS       3 /* Locks and lines have this many keys. */
#define SEEDS      20
#define ITERATIONS 400
#define MS         UINT64_C(1000)

static struct admit *admit;
static struct kv_prng prng;
static kv_instant now;
static kv_index logged;
static uint64_t unanswered;          /* This many copies are in the queue. */
static uint32_t seen[ADMIT_REASONS]; /* Each reason has been the main one this often. */
static bool is_calm;                 /* Nothing holds a request back any more. */

static uint32_t below(uint32_t bound)
{
    return (uint32_t)kv_prng_below(&prng, bound);
}

static bool one_in(uint32_t count)
{
    return !is_calm && below(count) == 0;
}

static void open_core(void)
{
    admit = admit_new((struct admit_settings){.window_work = 2048});
    for (uint16_t g = 0; g < GROUPS; g++) {
        admit_open_group(admit, (kv_group_id){g});
    }
    now.us = 1000 * MS;
    is_calm = false;
}

static struct admit_facts facts_of(const struct admit_arrival *arrival)
{
    return (struct admit_facts){.now = now,
                                .budget_ms = arrival->request.budget_ms,
                                .group.id = arrival->group,
                                .is_write = arrival->request.mode == WIRE_REQUEST_ORDERED};
}

static struct admit_request *add(uint8_t client, uint64_t sequence, uint32_t budget_ms)
{
    const kv_group_id group = {(uint16_t)(sequence % GROUPS)};
    const struct admit_arrival arrival = {
        .route = {.size = 1, .bytes = {client}, .user = client % 2},
        .group = group,
        .request = {.id = {.session.registered.clock = {1U + client}, .sequence = sequence},
                    .mode = sequence % 4 == 0 ? WIRE_REQUEST_READ : WIRE_REQUEST_ORDERED,
                    .destinations = sequence % 10 == 9 ? kv_group_set_up_to(GROUPS - 1)
                                                       : kv_group_set_of(group),
                    .budget_ms = budget_ms},
        .arrived = now};
    const struct admit_facts facts = facts_of(&arrival);
    unanswered++;
    return admit_add(admit, arrival, &facts);
}

static void give_up(struct admit_request *queued)
{
    unanswered -= admit_give_up(admit, &(struct admit_facts){.now = now, .queued = queued}).copies;
}

/* The application lets a write wait, or orders it. */
static struct admit_wait offer_write(const struct admit_request *queued)
{
    const struct wire_request *request = &queued->arrival.request;
    struct admit_facts facts = facts_of(&queued->arrival);
    const struct admit_cost cost = {.request = request,
                                    .large_bytes = ADMIT_QUEUE_BYTES_MIN / 8,
                                    .held_for = admit_held_for(queued)};
    if (kv_group_set_count(request->destinations) > 1) {
        facts.cost = &cost;
        const struct admit_decision decision = admit_decide(admit, &facts);
        if (decision.kind == ADMIT_WAIT) {
            return (struct admit_wait){.reason = decision.reason};
        }
        admit_large_take(admit, (struct admit_command){.id = request->id, .group = facts.group.id},
                         &cost, MS, now);
    } else if (one_in(3)) {
        static const enum admit_reason reasons[] = {ADMIT_LOCK, ADMIT_PROCEDURE, ADMIT_THREAD};
        const enum admit_reason reason = reasons[below(3)];
        return (struct admit_wait){reason, below(KEYS)};
    }
    (void)admit_note_ordered(admit, facts.group, request, ADMIT_REQUEST_WORK);
    logged.value++;
    admit_note_logged(admit, facts.group.id, logged, (struct admit_window_time){.now = now});
    return (struct admit_wait){0};
}

static void serve(struct admit_request *queued)
{
    struct admit_facts facts = facts_of(&queued->arrival);
    facts.queued = queued;
    facts.is_exempt = admit_held_for(queued) != ADMIT_NO_REASON;
    facts.is_lost = one_in(50);
    facts.is_backed_up = one_in(10);
    facts.missing_pages = one_in(10) ? 1 + below(1000) : 0;
    const struct admit_decision decision = admit_decide(admit, &facts);
    if (decision.kind == ADMIT_REFUSE) {
        give_up(queued);
        return;
    }
    /* [AD2] No request begins after its deadline. */
    assert_true(!facts.is_lost && now.us < admit_deadline_of(&queued->arrival).us);
    assert_true(!facts.is_exempt || decision.kind == ADMIT_BEGIN); /* [AD3] only new work waits */
    struct admit_wait wait = {.reason = decision.reason};
    if (decision.kind == ADMIT_BEGIN && facts.is_write) {
        wait = offer_write(queued);
    }
    if (wait.reason != ADMIT_NO_REASON) {
        admit_hold(admit, &facts, wait);
        return;
    }
    const struct admit_waited waited = admit_waited(admit, queued, now);
    assert_int_equal(waited.us, now.us - queued->arrival.arrived.us);
    assert_true((waited.us == 0) == (waited.reason == ADMIT_NO_REASON));
    seen[waited.reason]++;
    unanswered -= queued->copies;
    admit_note_read(admit, facts.is_write ? 0 : 2048);
    admit_finish(admit, queued, ADMIT_REQUEST_WORK, now);
}

static void iterate_group(kv_group_id id)
{
    struct admit_group_facts group = {.id = id, .is_behind = one_in(5)};
    group.is_paced = one_in(5);
    group.lacks_time = one_in(5);
    if (admit_awaited(admit, id).commit.value != 0 && below(6) == 0) {
        admit_note_committed(admit, id, logged, (struct admit_window_time){.now = now});
    }
    admit_resume(admit, id.value, (struct admit_wait){ADMIT_LOCK, below(KEYS)}, now);
    for (struct admit_request *queued; (queued = admit_next_write(admit, group, now)) != NULL;) {
        assert_false(group.is_behind || group.is_paced || group.lacks_time);
        serve(queued);
    }
}

static void iterate(void)
{
    const bool has_ended[ADMIT_LARGE_MAX] = {!one_in(2)};
    struct admit_request *queued;
    admit_begin_writes(admit, now);
    admit_large_prune(admit, has_ended, now);
    while ((queued = admit_next_large(admit, (kv_group_set){one_in(3)}, now)) != NULL) {
        serve(queued);
    }
    while (admit_lines_advance(admit, now) != NULL) {
        serve(admit_lines_offer(admit, /* oldest_is_lost */ false, now));
        admit_lines_end_offer(admit, /* was_lost */ false, now);
    }
    for (uint16_t g = 0; g < GROUPS; g++) {
        iterate_group((kv_group_id){g});
    }
    admit_begin_reads(admit);
    while ((queued = admit_next_read(admit, now)) != NULL) {
        serve(queued);
    }
    while ((queued = admit_next_expired(admit, now)) != NULL) {
        give_up(queued);
    }
    admit_end_iteration(admit);
    admit_check(admit);
    assert_true(unanswered == 0 || admit_deadline(admit, false, now).us <= now.us + 10 * MS);
    now.us += below(20 * MS);
}

/* [AD1] Some requests have no deadline, so one that the core forgets would stay for good. */
CASE(every_copy_is_begun_or_refused_once)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        kv_prng_init(&prng, seed);
        open_core();
        for (uint32_t i = 0; i < ITERATIONS; i++) {
            for (uint32_t left = below(10); left > 0; left--) {
                const uint8_t client = (uint8_t)below(6);
                const uint32_t budget_ms = 100 * below(8);
                (void)add(client, 1 + i + below(8), budget_ms);
            }
            if (one_in(100)) {
                admit_recall(admit, (const bool[WIRE_USER_NUMBERS]){true});
            }
            iterate();
        }
        is_calm = true;
        for (uint32_t i = 0; admit_counts(admit)->bytes > 0; i++) {
            assert_in_range(i, 0, ITERATIONS);
            iterate();
        }
        assert_int_equal(unanswered, 0);
        admit_destroy(&admit);
    }
    for (enum admit_reason reason = 0; reason < ADMIT_REASONS; reason++) {
        assert_true(seen[reason] > 0 || reason == ADMIT_SLICE || reason == ADMIT_SNAPSHOT ||
                    reason == ADMIT_PROPOSAL || reason == ADMIT_TRANSACTION || reason == ADMIT_RUN);
    }
}

/* A write waits for a lock, then for a checkpoint, and then for its group's execution. */
static enum admit_reason main_reason(uint64_t lock_ms, uint64_t checkpoint_ms,
                                     uint64_t execution_ms)
{
    const struct admit_wait lock = {ADMIT_LOCK, 1};
    const kv_group_id id = {1};
    open_core();
    struct admit_request *queued = add(0, 1, 0);
    admit_hold(admit, &(struct admit_facts){.now = now, .queued = queued}, lock);
    assert_null(admit_next_write(admit, (struct admit_group_facts){.id = id}, now));
    now.us += lock_ms * MS;
    admit_resume(admit, id.value, lock, now);
    assert_null(
        admit_next_write(admit, (struct admit_group_facts){.id = id, .is_paced = true}, now));
    now.us += checkpoint_ms * MS;
    assert_null(
        admit_next_write(admit, (struct admit_group_facts){.id = id, .is_behind = true}, now));
    now.us += execution_ms * MS;
    assert_ptr_equal(admit_next_write(admit, (struct admit_group_facts){.id = id}, now), queued);
    const enum admit_reason reason = admit_waited(admit, queued, now).reason;
    admit_destroy(&admit);
    return reason;
}

CASE(the_longest_wait_gives_the_reason)
{
    assert_int_equal(main_reason(500, 100, 100), ADMIT_LOCK);
    assert_int_equal(main_reason(100, 500, 100), ADMIT_CHECKPOINT);
    assert_int_equal(main_reason(100, 100, 500), ADMIT_EXECUTION);
}

/* [A13] A read that enters the queue after its confirmation has no destinations. */
CASE(a_confirmed_read_may_wait_for_most_of_its_time)
{
    open_core();
    const struct admit_arrival read = {
        .request = {.mode = WIRE_REQUEST_READ, .budget_ms = 5000, .body = kv_slice_of_text("get")},
        .arrived = now};
    const struct admit_facts facts = facts_of(&read);
    assert_int_equal(admit_add(admit, read, &facts)->arrival.expires.us, now.us + 4500 * MS);
    admit_destroy(&admit);
}

CASES_MAIN(NULL, NULL)
