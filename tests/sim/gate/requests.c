/* SPDX-License-Identifier: Apache-2.0 */
/* requests: see the header. Callers of two users raise counters by compare-and-set, and repeat
 * payments with idempotency keys, some of which are calls. The budgets are so small that most of
 * them wait. */
#include "tests/sim/gate/requests.h"

#include <string.h>

#include "client/gate/access/caller.h"
#include "client/gate/access/claims.h"
#include "client/gate/access/shared.h"
#include "client/request/request.h"
#include "client/request/request_lock.h"
#include "client/request/request_receipt.h"
#include "multicast/base/assert.h"
#include "tests/sim/gate/watchers.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/programs.h"

#define CALLERS      6
#define REQUESTS_MAX 16 /* per caller */

/* Each payment is sent so many times, by whichever callers come next. */
#define REPEATS  3
#define PAYMENTS (CALLERS * REQUESTS_MAX / REPEATS + 1)

/* Tickets are held by callers, their jobs, abandoned jobs, and the shared clients. */
#define TICKETS_MAX 256

#define SOFT_BYTES  UINT64_C(65536)

static struct {
    struct os_process *process;
    struct gate gate;
    struct request_slots *slots;
    const struct admission_ticket *tickets[TICKETS_MAX]; /* that hold or claim something */
    uint32_t ticket_count;
    bool healed;
    uint32_t callers_left, payments_sent;
    uint64_t acknowledged[WATCHED_COUNTERS]; /* the highest value of each */
    bool raised[WATCHED_COUNTERS][CALLERS * REQUESTS_MAX + 1];
    bool paid[PAYMENTS]; /* and acknowledged */
} run;

/* ---- The admission ---- */

static void track(const struct admission_ticket *ticket)
{
    bool active = ticket->verdict == ADMISSION_WAITS;
    uint32_t at = 0;
    for (uint32_t pool = 0; pool < ADMISSION_POOLS; pool++) {
        active = active || ticket->held[pool] > 0;
    }
    while (at < run.ticket_count && run.tickets[at] != ticket) {
        at++;
    }
    if (active && at == run.ticket_count) {
        KV_ASSERT(at < TICKETS_MAX);
        run.tickets[run.ticket_count++] = ticket;
    } else if (!active && at < run.ticket_count) {
        run.tickets[at] = run.tickets[--run.ticket_count];
    }
}

OS_WRAP(admission_step, void,
        (struct admission * admission, const struct admission_event *event,
         struct admission_tickets *ret_decided),
        (admission, event, ret_decided))
{
    const struct admission_ticket *ticket;
    struct admission_event steered = *event;
    if (os.self != run.process) {
        __real_admission_step(admission, event, ret_decided);
        return;
    }
    if (event->claim.pool == ADMISSION_MEMORY) {
        steered.limit.soft = SOFT_BYTES;
    } else if (event->claim.pool == ADMISSION_CLIENTS && event->kind == ADMISSION_EVENT_LIMIT) {
        steered.limit.soft = os_between(1, 2);
    }
    __real_admission_step(admission, &steered, ret_decided);
    if (event->ticket != NULL) {
        track(event->ticket);
    }
    TAILQ_FOREACH(ticket, ret_decided, in_list)
    {
        os_count(COUNT_GATE_WAITED);
        track(ticket);
    }
    admission_check(admission, event->claim.pool, run.tickets, run.ticket_count);
}

/* ---- Requests ---- */

static kv_bytes bytes_of(const char *text)
{
    return kv_bytes_of(text, strlen(text));
}

static uint64_t number_of(kv_bytes digits)
{
    uint64_t number = 0;
    for (size_t i = 0; i < digits.size; i++) {
        number = 10 * number + (uint64_t)(((const char *)digits.data)[i] - '0');
    }
    return number;
}

static bool is_version(const void *context, const struct request_version *version)
{
    const struct request_version *wanted = context;
    return wanted->size == version->size &&
           memcmp(wanted->bytes, version->bytes, version->size) == 0;
}

static void raise_counter(struct request_caller *caller)
{
    const uint32_t counter = (uint32_t)os_between(0, WATCHED_COUNTERS - 1);
    const uint64_t least = run.acknowledged[counter];
    struct request_key key = {.key = bytes_of(watchers_key(counter))};
    struct request_key_state seen, written;
    kv_result *row = NULL;
    caller->front = REQUEST_HTTP_KEY;
    const kv_status status = request_key_read(caller, &key, &seen, &row);
    const uint64_t next = number_of(kv_result_value(row, 0)) + 1;
    kv_result_free(row);
    if (status != KV_OK) {
        return;
    }
    if (next <= least) {
        os_fail("requests", "a read of %s misses an acknowledged write", watchers_key(counter));
    }
    const struct world_text value = world_format("%u", (unsigned)next);
    key.value = bytes_of(value.of);
    key.condition = (struct request_condition){os_one_in(2) ? REQUEST_IF_VERSION : REQUEST_IF_OTHER,
                                               seen.version, is_version, &seen.version};
    if (request_key_write(caller, &key, &written) == KV_OK && written.met) {
        if (run.raised[counter][next]) {
            os_fail("requests", "two conditional writes have set %s to %s", watchers_key(counter),
                    value.of);
        }
        run.raised[counter][next] = true;
        run.acknowledged[counter] =
            next > run.acknowledged[counter] ? next : run.acknowledged[counter];
    }
}

struct payment {
    struct request_caller *caller;
    kv_bytes key;
    kv_token token;
};

static void pay_cb(void *context, struct request_outcome *ret)
{
    const struct payment *payment = context;
    const kv_step step = kv_step_number(KV_STEP_INCR, payment->key, 1);
    const kv_op op = {.code = KV_OP_TXN, .steps = &step, .step_count = 1, .token = payment->token};
    kv_result *result = NULL;
    ret->status =
        request_write(payment->caller, &op, &(struct request_branches){.then.met = true}, &result);
    kv_result_free(result);
}

static json_t *check_rows(void *context, bool held, kv_slice rows)
{
    struct kv_buffer sum = {0};
    (void)context;
    if (!held || !request_row(&rows, &sum) ||
        !kv_slice_equal(kv_buffer_slice(&sum), kv_slice_of_text("1"))) {
        os_fail("requests", "a receipt has other rows than its payment had");
    }
    kv_buffer_close(&sum);
    return NULL;
}

static bool is_call(uint32_t number)
{
    return programs_is_loaded() && number % 3 != 0;
}

static struct world_text key_of_payment(uint32_t number)
{
    return world_format("%spaid/%u", is_call(number) ? PROCEDURES_TAG : "", number);
}

/* Odd payments share one slot, so a copy may come too late. */
static void pay_by_call(struct request_caller *caller, uint32_t number)
{
    const struct world_text row = world_format("paid/%u", number);
    const bool has_slot = number % 2 == 1;
    const uint8_t slot[WIRE_RECEIPT_SLOT_BYTES] = {has_slot ? 1 : (uint8_t)number};
    const struct wire_receipt receipt = wire_receipt_of(slot, has_slot ? number : 0);
    const struct kvctl_operation operation = {
        .op = {KV_OP_CALL, .key = bytes_of(PROCEDURES_TAG),
               .expect = bytes_of(PROCEDURES_PROGRAM "." PROCEDURES_COUNT),
               .value = bytes_of(row.of)}};
    struct request_outcome outcome = {0};
    const enum request_call_end end = request_call_once(caller, &operation, &receipt, &outcome);
    const char *sum = json_string_value(json_object_get(outcome.answer, "result"));
    const bool may_be_late = has_slot && run.payments_sent > (number + 2) * REPEATS;
    const bool has_outcome = end == REQUEST_CALL_FIRST || end == REQUEST_CALL_REPEATED;
    if ((end == REQUEST_CALL_ANOTHER && !may_be_late) || has_outcome != (outcome.status == KV_OK) ||
        (has_outcome && (sum == NULL || strcmp(sum, "1") != 0))) {
        os_fail("requests", "a copy of the call for %s has a wrong answer", row.of);
    }
    if (end == REQUEST_CALL_REPEATED) {
        os_count(COUNT_GATE_REPEATED_CALLS);
    }
    run.paid[number] = run.paid[number] || has_outcome;
    json_decref(outcome.answer);
}

/* Under a lock, the receipt is first a claim. */
static void pay_by_txn(struct request_caller *caller, uint32_t number)
{
    const struct world_text key = key_of_payment(number);
    struct payment payment = {caller, .key = bytes_of(key.of)};
    struct request_receipt receipt = {"",
                                      {(uint8_t)number},
                                      .nonce = {(uint8_t)run.payments_sent},
                                      .now_ms = gate_unix_us() / 1000,
                                      .defer = gate_claims_add,
                                      .defer_context = gate_claims_of(&run.gate),
                                      .replay = check_rows};
    const struct kvctl_operation lock = {
        .op = {.code = KV_OP_LOCK, .keys = &payment.key, .count = 1, .ttl_ms = 2000}};
    struct request_outcome outcome;
    if (number % 2 == 1) { /* These share one receipt, so a copy may come too late. */
        receipt.key_hash[0] = 1;
        receipt.request_hash[0] = (uint8_t)number;
        receipt.slot.number = number;
        receipt.slot.key = kv_slice_of_text("paid");
        receipt.slot.names = run.slots;
    }
    if (os_one_in(4) && request_grant(caller, &lock, /* waits */ false, &payment.token) != KV_OK) {
        return;
    }
    const enum request_repeat kind = request_once(caller, &receipt, pay_cb, &payment, &outcome);
    const bool may_be_late = receipt.slot.number != 0 && run.payments_sent > (number + 2) * REPEATS;
    if (kind == REQUEST_IS_ANOTHER && !may_be_late) {
        os_fail("requests", "a repeat of %s is taken for another request", key.of);
    }
    if (kind == REQUEST_REPEATED) {
        os_count(COUNT_GATE_REPEATS);
    }
    const bool has_outcome = kind == REQUEST_FIRST || kind == REQUEST_REPEATED;
    run.paid[number] = run.paid[number] || (has_outcome && outcome.status == KV_OK);
    json_decref(outcome.answer);
    if (payment.token.clock != 0 && request_unlock(caller, payment.token) == KV_OK) {
        request_await_release(caller, payment.token, kv_now_us() + OS_SECOND);
    }
}

static void pay(struct request_caller *caller)
{
    const uint32_t number = run.payments_sent++ / REPEATS;
    (is_call(number) ? pay_by_call : pay_by_txn)(caller, number);
}

static bool has_gone(void *until)
{
    return os.now > *(const uint64_t *)until;
}

static void *call(void *account)
{
    for (uint64_t left = os_between(REQUESTS_MAX / 2, REQUESTS_MAX); left > 0; left--) {
        uint64_t until = os_one_in(8) ? os.now + os_spread(OS_MS, OS_SECOND) : OS_NEVER;
        struct gate_caller caller;
        gate_caller_init(&caller, &run.gate, has_gone, &until);
        gate_caller_set_account(&caller, account);
        caller.withdraws = true;
        if (gate_caller_begin(&caller) == KV_OK &&
            gate_share_add(&caller.share, os_spread(SOFT_BYTES / 64, SOFT_BYTES)) &&
            (!os_one_in(4) || gate_caller_take_client(&caller, /* lasts */ false) == KV_OK)) {
            (os_one_in(3) ? pay : raise_counter)(&caller.base);
        }
        gate_caller_end(&caller);
        gate_share_close(&caller.share);
        os_sleep(os_one_in(4) ? os_spread(OS_MS, OS_SECOND) : 1);
    }
    run.callers_left--;
    os_wake(&run, os.now);
    return NULL;
}

/* ---- The course ---- */

static void check_payments(void)
{
    kv_client *client = clients_open(HEAL_US / OS_MS);
    for (uint32_t number = 0; number * REPEATS < run.payments_sent; number++) {
        const struct world_text key = key_of_payment(number);
        kv_result *result = NULL;
        const kv_status status =
            kv_execute(client, &(kv_op){.code = KV_OP_GET, .key = bytes_of(key.of)}, &result);
        const uint64_t times = number_of(kv_result_value(result, 0));
        if (status != KV_OK && status != KV_NOT_FOUND) {
            os_fail("health", "all is repaired, but a read fails: %s", kv_client_error(client));
        }
        if (times > 1 || (run.paid[number] && times == 0)) {
            os_fail("requests", "%s has been executed %u times", key.of, (unsigned)times);
        }
        kv_result_free(result);
    }
    kv_client_close(&client);
}

static int serve(void *unused)
{
    (void)unused;
    const struct world_text endpoints = hosts_addresses();
    struct gate *gate = &run.gate;
    gate->endpoints = endpoints.of;
    gate->timeout_ms = os_spread(500, 3000);
    run.slots = request_slots_new(REQUEST_SLOTS_MAX);
    gate_budget_open(gate);
    gate_accounts_open(gate, /* open */ true);
    const bool opened = gate_shared_open(gate);
    KV_ASSERT(opened);
    struct os_fiber *watchers = os_thread(watchers_run, gate);
    for (uint32_t i = 0; i < CALLERS; i++) {
        (void)os_thread(call, i % 3 == 0 ? gate->own : gate->anonymous);
    }
    while (run.callers_left > 0 || !run.healed) {
        (void)os_wait(&run, OS_NEVER);
    }
    check_payments();
    watchers_finish(run.acknowledged);
    os_thread_join(watchers);
    gate->stopping = true;
    gate_shared_close(gate);
    gate_accounts_close(gate);
    if (run.ticket_count > 0) {
        os_fail("requests", "all requests have ended, but the budgets are still in use");
    }
    gate_budget_close(gate);
    request_slots_destroy(&run.slots);
    return 0;
}

void gate_check_requests(void)
{
    programs_maybe_load();
    run.callers_left = CALLERS;
    run.process = os_spawn(&world.machines[OS_MACHINES - 1], "requests", serve, NULL);
    faults_set(os_one_in(3) ? FAULTS_RAGE : FAULTS_CALM);
    for (const uint64_t until = os.now + 5 * OS_SECOND; run.callers_left > 0 && os.now < until;) {
        (void)os_wait(&run, until);
    }
    operator_settle();
    run.healed = true;
    os_wake(&run, os.now);
    if (!run.process->ended && !os_wait(run.process, os.now + 4 * HEAL_US)) {
        os_fail("liveness", "all is repaired, but a request does not end");
    }
}
