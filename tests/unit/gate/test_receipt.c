/* SPDX-License-Identifier: Apache-2.0 */
/* The claim of an idempotency key is settled whatever the cluster answers. [gate.md, GT54] */
#include "client/lib/kv_read.h"
#include "client/request/request_receipt.h"
#include "tests/support/cases.h"

enum fate { STANDS, WITHDRAWN, COMPLETED };

struct rig {
    struct request_caller caller;
    kv_status claimed, written, settled; /* the cluster's answers */
    kv_status read;                      /* the answer to a read of the receipt */
    kv_status together; /* the answer to a write with its receipt; KV_OK: the write has a lock */
    bool has_room, is_denied;
    struct request_slots *slots; /* NULL: the request has an Idempotency-Key */
    uint32_t claims, writes_alone;
    enum fate sent, deferred;
};

static enum fate fate_of(const kv_op *op)
{
    return op->steps[0].code == KV_STEP_DELETE ? WITHDRAWN : COMPLETED;
}

static kv_status execute(struct request_caller *caller, const kv_op *op, kv_result **ret)
{
    struct rig *rig = (struct rig *)caller;
    *ret = NULL;
    if (op->code != KV_OP_TXN || op->steps[0].code == KV_STEP_GET) {
        return rig->read;
    }
    caller->reason.is_denied = rig->is_denied;
    if (op->steps[0].code == KV_STEP_INCR && op->step_count > 1) {
        return rig->together;
    }
    if (op->steps[0].code == KV_STEP_INCR) {
        rig->writes_alone++;
        return rig->written;
    }
    if (op->steps[0].code == KV_STEP_PUT_IF_ABSENT || op->steps[0].code == KV_STEP_ADVANCE) {
        rig->claims++;
        return rig->claimed;
    }
    rig->sent = fate_of(op);
    return rig->settled;
}

static bool defer(void *context, const struct request_settlement *settlement)
{
    struct rig *rig = context;
    kv_step room[REQUEST_SETTLEMENT_STEPS];
    const kv_op op = request_settlement_op(settlement, room);
    rig->deferred = fate_of(&op);
    return rig->has_room;
}

static void pay(void *context, struct request_outcome *ret)
{
    const kv_step step = kv_step_number(KV_STEP_INCR, kv_bytes_of("k", 1), 1);
    const struct rig *rig = context;
    const kv_token token = {rig->together == KV_OK ? 1 : 0, 1};
    const kv_op op = {.code = KV_OP_TXN, .steps = &step, .step_count = 1, .token = token};
    kv_result *result = NULL;
    ret->status = request_write(context, &op, &(struct request_branches){0}, &result);
}

static kv_status run(struct rig *rig)
{
    struct request_receipt receipt = {
        .user = "",
        .now_ms = 1,
        .defer = defer,
        .defer_context = rig,
        .slot = {rig->slots != NULL ? 1 : 0, kv_slice_of_text("k"), rig->slots}};
    struct request_outcome outcome;
    rig->caller =
        (struct request_caller){REQUEST_GATE_JSON, .timeout_ms = 1000, .execute = execute};
    assert_int_equal(request_once(&rig->caller, &receipt, pay, &rig->caller, &outcome),
                     REQUEST_FIRST);
    return outcome.status;
}

CASE(only_the_claim_of_a_write_that_was_not_executed_is_withdrawn)
{
    static const struct {
        kv_status written;
        enum fate fate;
    } cases[] = {{KV_OK, COMPLETED},          {KV_IN_DOUBT, COMPLETED},  {KV_OVERFLOW, COMPLETED},
                 {KV_UNAVAILABLE, WITHDRAWN}, {KV_LOCK_LOST, WITHDRAWN}, {KV_BUSY, WITHDRAWN}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct rig answers = {.written = cases[i].written};
        struct rig silent = {.written = cases[i].written, .settled = KV_IN_DOUBT, .has_room = true};
        assert_int_equal(run(&answers), cases[i].written);
        assert_int_equal(answers.sent, cases[i].fate);
        assert_int_equal(answers.deferred, STANDS);
        assert_int_equal(run(&silent), cases[i].written);
        assert_int_equal(silent.deferred, cases[i].fate);
    }
}

CASE(a_claim_in_doubt_is_withdrawn_until_it_can_no_longer_arrive)
{
    struct rig rig = {.claimed = KV_IN_DOUBT, .has_room = true};
    const struct request_settlement settlement = {.arrives_by_ms = 10};
    (void)state;
    assert_int_equal(run(&rig), KV_UNAVAILABLE);
    assert_int_equal(rig.deferred, WITHDRAWN);
    assert_false(request_is_settled(&settlement, KV_OK, /* result */ NULL, 9));
    assert_true(request_is_settled(&settlement, KV_OK, /* result */ NULL, 10));
}

CASE(no_refusal_is_given_whose_withdrawal_nobody_sees_through)
{
    struct rig rig = {.written = KV_UNAVAILABLE, .settled = KV_UNAVAILABLE};
    (void)state;
    assert_int_equal(run(&rig), KV_IN_DOUBT);
}

CASE(a_write_never_goes_without_its_receipt)
{
    static const kv_status first[] = {KV_OK, KV_REFUSED, KV_TOO_LARGE, KV_INVALID};
    (void)state;
    for (size_t i = 0; i < 2 * sizeof first / sizeof *first; i++) {
        struct rig thaws = {.together = first[i / 2], .claimed = KV_REFUSED, .is_denied = i % 2};
        struct rig unreadable = thaws;
        unreadable.read = KV_REFUSED;
        assert_int_equal(run(&thaws), KV_REFUSED);
        assert_int_equal(thaws.writes_alone, 0);
        assert_int_equal(run(&unreadable), KV_REFUSED);
        assert_int_equal(unreadable.writes_alone, 0);
    }
}

CASE(a_claim_follows_a_refusal_only_if_the_receipt_may_have_caused_it)
{
    struct rig frozen = {.together = KV_REFUSED, .is_denied = true};
    struct rig large = {.together = KV_REFUSED};
    (void)state;
    assert_int_equal(run(&frozen), KV_REFUSED);
    assert_int_equal(frozen.claims + frozen.writes_alone, 0);
    assert_int_equal(run(&large), KV_OK);
    assert_int_equal(large.claims, 1);
}

/* Such a claim could be stored after the outage, and leave the request's repeats in doubt. */
CASE(no_claim_is_sent_to_a_partition_that_does_not_answer)
{
    struct rig rig = {.read = KV_UNAVAILABLE, .slots = request_slots_new(1)};
    (void)state;
    assert_int_equal(run(&rig), KV_UNAVAILABLE);
    assert_int_equal(rig.claims, 0);
    rig.read = KV_OK;
    assert_int_equal(run(&rig), KV_OK);
    assert_int_equal(rig.claims, 1);
    request_slots_destroy(&rig.slots);
}

CASES_MAIN(NULL, NULL)
