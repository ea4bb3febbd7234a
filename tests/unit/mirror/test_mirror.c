/* SPDX-License-Identifier: Apache-2.0 */
/* A mirror copies, resumes and is promoted while any of its calls may fail, and an operator may
 * interfere at any moment. KV_SEEDS sets the number of histories. */
#include <stdlib.h>
#include <string.h>

#include "client/lib/history/kv_history_id.h"
#include "tests/support/cases.h"
#include "tests/unit/mirror/fake_sites.h"

#define SEEDS 3000

/* Every so many histories have values that fill a batch. */
#define LARGE_EVERY 20

/* A mirror without `once` is interrupted after following for this long. */
#define RUN_US         (40 * MIRROR_TICK_US)

#define PASSING_FAULTS ((1u << FAULT_REFUSED) - 1)

static struct mirror *mirror;
static uint64_t end_us;
static bool has_warned_of_freeze;

static uint32_t below(uint32_t bound)
{
    return (uint32_t)kv_prng_below(&sites.prng, bound);
}

static bool is_interrupted(void *context)
{
    (void)context;
    return sites_have_met(FAULT_INTERRUPT) || sites.now_us >= end_us;
}

static void say(void *context, enum mirror_tone tone, const char *text)
{
    (void)context, (void)tone;
    has_warned_of_freeze |= strstr(text, "another freeze") != NULL;
}

static void open_sites(uint64_t seed)
{
    const uint32_t most = seed % LARGE_EVERY == 0 ? KV_VALUE_BYTES_MAX : 100;
    sites = (struct sites){.seed = seed, .now_us = MIRROR_TICK_US, .committed = 1};
    kv_prng_init(&sites.prng, seed);
    for (uint32_t commit = 1; commit <= COMMITS; commit++) {
        const uint32_t keys = 1 + below(KEYS);
        for (uint32_t key = 0; key < KEYS; key++) {
            sites.states[commit][key] = key >= keys     ? sites.states[commit - 1][key]
                                        : below(6) == 0 ? 0
                                                        : most - below(most / 3);
        }
    }
    sites.copy[below(KEYS)] = 1;
}

static void begin_command(bool once)
{
    mirror_destroy(&mirror);
    mirror = mirror_new(&(struct mirror_options){.source = &sites.source,
                                                 .target = &sites.target,
                                                 .source_name = "east",
                                                 .prefix = kv_slice_of_text(PREFIX),
                                                 .once = once,
                                                 .revokes = below(2) == 0,
                                                 .say = say,
                                                 .is_interrupted = is_interrupted});
    sites.mirror = mirror;
    sites.allowed = sites.met = sites.calls = sites.pauses = 0;
    sites.odds = 1u << below(4);
    end_us = once ? UINT64_MAX : sites.now_us + RUN_US;
    has_warned_of_freeze = false;
}

static bool has_cause(kv_status status)
{
    static const kv_status results[FAULTS] = {
        [FAULT_UNAVAILABLE] = KV_UNAVAILABLE, [FAULT_IN_DOUBT] = KV_IN_DOUBT,
        [FAULT_LOCKED] = KV_LOCKED,           [FAULT_REFUSED] = KV_REFUSED,
        [FAULT_INTERRUPT] = KV_INTERRUPTED,   [FAULT_GAP] = KV_SNAPSHOT_TOO_OLD,
        [FAULT_RANGE] = KV_PROTOCOL,          [FAULT_OTHER_DATABASE] = KV_REFUSED,
        [FAULT_PROMOTED] = KV_MISMATCH,       [FAULT_THAWED] = KV_MISMATCH,
        [FAULT_DELETED] = KV_MISMATCH};
    bool has = status == KV_INTERRUPTED && sites.now_us >= end_us;
    for (enum fault fault = mirror->is_patient ? FAULT_REFUSED : FAULT_NONE; fault < FAULTS;
         fault++) {
        has |= status != KV_OK && sites_have_met(fault) && results[fault] == status;
    }
    return has;
}

static void run_mirror(void)
{
    struct mirror_plan plan;
    struct mirror_facts facts;
    begin_command(below(3) > 0);
    sites.source.freeze = below(2) ? KV_FROZEN : KV_THAWED;
    sites.unsettled = sites.source.freeze == KV_FROZEN ? 4 : 0;
    sites.source_clock_us = sites.now_us + below(10) * MIRROR_TICK_US;
    const bool has_ended = sites.position.size > 0 && sites.target.freeze != KV_MIRRORED;
    CHECK(mirror_plan(mirror, &plan) == (has_ended ? KV_MISMATCH : KV_OK));
    if (has_ended) {
        return;
    }
    /* Much can happen while kvctl asks for a confirmation. */
    if (below(30) == 0 && sites_operate(FAULT_THAWED)) {
        CHECK(mirror_run(mirror, &facts) == KV_MISMATCH && sites.pauses == 0);
        CHECK(strstr(mirror_error(mirror), "was thawed") != NULL);
        return;
    }
    if (below(30) == 0) {
        sites.met = 1u << FAULT_OTHER_DATABASE;
        CHECK(mirror_run(mirror, &facts) == KV_REFUSED);
        return;
    }
    sites.allowed = PASSING_FAULTS | 1u << below(FAULTS) | 1u << below(FAULTS);
    const kv_status status = mirror_run(mirror, &facts);
    if (status == KV_OK) {
        CHECK(mirror->options.once && facts.state == MIRROR_WHOLE);
        CHECK(sites.has_revoked || !mirror->options.revokes || sites.target.freeze != KV_MIRRORED);
        CHECK(memcmp(sites.copy, sites.states[sites.committed], sizeof sites.copy) == 0);
        CHECK(!sites_have_met(FAULT_REFUSED) && !sites_have_met(FAULT_GAP) &&
              !sites_have_met(FAULT_RANGE));
    } else {
        CHECK(has_cause(status));
    }
    /* The transactions before a gap are the last that this copy can get. */
    CHECK(status != KV_SNAPSHOT_TOO_OLD || sites_have_met(FAULT_DELETED) ||
          sites_position().token.of[0].first == sites.watched);
}

static void promote(void)
{
    static const kv_freeze_kind kinds[] = {KV_THAWED, KV_FROZEN, KV_MIRRORED};
    struct mirror_facts facts;
    begin_command(true);
    sites.target.shorter_freeze = kinds[below(3)];
    mirror->options.timeout_ms = below(2); /* That is no limit, or too little for any wait. */
    sites.allowed = (2u << FAULT_INTERRUPT) - 1;
    const enum mirror_state state = sites_position().facts.state;
    const bool is_mirrored = sites.target.freeze == KV_MIRRORED;
    const bool asks_first = below(2);
    const bool is_superseded =
        asks_first && !is_mirrored && sites.target.shorter_freeze == KV_MIRRORED;
    const char *objection = sites.position.size == 0   ? "has no mirror"
                            : state == MIRROR_PROMOTED ? (is_superseded ? "promoted earlier" : NULL)
                            : !is_mirrored             ? "already been ended"
                            : state != MIRROR_WHOLE    ? "not whole"
                                                       : NULL;
    kv_status status = asks_first ? mirror_check_promotion(mirror, &facts) : KV_OK;
    status = status == KV_OK ? mirror_promote(mirror, &facts) : status;
    if (status == KV_OK) {
        CHECK(objection == NULL && facts.state == MIRROR_PROMOTED &&
              sites.target.freeze == KV_THAWED);
        CHECK(has_warned_of_freeze == (sites.target.shorter_freeze != KV_THAWED));
    } else if (strstr(mirror_error(mirror), "gave up waiting for the target's clocks") != NULL) {
        CHECK(mirror->options.timeout_ms > 0 && sites.target.freeze == KV_MIRRORED);
    } else {
        CHECK(has_cause(status) ||
              (objection != NULL && strstr(mirror_error(mirror), objection) != NULL));
    }
}

CASE(a_copy_stays_whole_and_each_failure_has_its_cause)
{
    const char *text = getenv("KV_SEEDS");
    const uint64_t seeds = text == NULL ? SEEDS : strtoull(text, NULL, 10);
    uint64_t promoted = 0;
    (void)state;
    for (uint64_t seed = 0; seed < seeds; seed++) {
        open_sites(seed);
        for (uint32_t run = 0; run < 3; run++) {
            run_mirror();
            sites.committed += below(COMMITS + 1 - sites.committed);
        }
        for (uint32_t run = 0; run < 3; run++) {
            promote();
        }
        promoted += sites_position().facts.state == MIRROR_PROMOTED;
        kv_buffer_close(&sites.position);
    }
    mirror_destroy(&mirror);
    assert_true(promoted >= seeds / 4);
}

CASE(a_history_keeps_its_origin_when_the_previous_release_forgets_it)
{
    const uint64_t cluster = UINT64_C(0x123456789abcdef0);
    const uint64_t restored = kv_history_next_revision(0, 0, cluster) + 1; /* as 0.13 forgets */
    const uint64_t begun_again = kv_history_next_revision(restored, 0, cluster);
    (void)state;
    assert_true(kv_history_is_discarded(restored, begun_again, cluster));
    assert_true(kv_history_is_discarded(restored, restored + 1, cluster));
    assert_false(kv_history_is_discarded(restored, restored, cluster));
}

CASES_MAIN(NULL, NULL)
