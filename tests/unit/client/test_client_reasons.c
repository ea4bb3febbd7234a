/* SPDX-License-Identifier: Apache-2.0 */
/* A timeout blames a missing leader only if the replicas know of none. */
#include <string.h>

#include "tests/support/cases.h"
#include "tests/unit/client/client_fixture.h"

/* The deadline falls into the pause after a refusal by a follower that names this leader. */
static bool blames_leader(uint16_t leader)
{
    struct bench *bench = bench_new(42, CLIENT_OUTSTANDING_MAX);
    (void)bench_begin_session(bench, 1);
    assert_int_equal(bench_submit(bench, 1, WIRE_OP_GET, "key", 2), STATUS_OK);
    const struct bench_send send = bench_expect_send(bench);
    bench_refuse(bench, &send, WIRE_OUTCOME_NOT_LEADER, leader);
    bench_advance(bench, 2);
    bench_assert_completed(bench, 1, CLIENT_UNAVAILABLE);
    const bool blames = strstr(bench_completion(bench, 1)->why, "has no leader") != NULL;
    bench_destroy(&bench);
    return blames;
}

CASE(a_leader_that_is_named_but_does_not_answer_is_not_called_missing)
{
    assert_true(blames_leader(0));
    assert_false(blames_leader(9)); /* The client cannot follow this hint at once. */
}

CASES_MAIN(NULL, NULL)
