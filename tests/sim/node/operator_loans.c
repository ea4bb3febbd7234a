/* SPDX-License-Identifier: Apache-2.0 */
/* operator_loans: more borrowing calls arrive for one tag than it can run, so they wait in its
 * line. Meanwhile links are cut in one place only, and the other faults rage.
 *
 * The tag and its lenders are on different nodes. A leader that loses only its followers thus still
 * reaches the other partitions, and they may keep what its own group loses. Some callers have
 * little time, some are killed, and some send arguments that make their calls large commands.
 *
 * Each call leaves a receipt, and adds 1 to a row of the tag and to each borrowed key. The check
 * `loans` requires that all these counters equal the number of receipts, and that a call has a
 * receipt if it succeeded, and none if it was not executed. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/admission/lines.h"
#include "partition/command/call.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/outage.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/programs.h"
#include "tests/support/node_layers.h"

#define CALLERS_MAX 16
#define CALLS_MAX   400
#define CUTS_MAX    3

/* An argument of this size makes a large command, and a bulky message. */
#define LARGE_BYTES (80 * 1024)

/* A cut lasts for about an election, or for several. */
#define CUT_US_MIN (1500 * OS_MS)
#define CUT_US_MAX (4 * OS_SECOND)

enum fate { FATE_IN_DOUBT, FATE_EXECUTED, FATE_NOT_EXECUTED };

static struct {
    struct world_text tag;
    kv_group_id target, lender; /* the homes of the tag and of the first borrowed key */
    struct loan loan;           /* every call's argument, except for the receipt */
    bool has_large_calls, is_over;
    uint32_t call_count;
    enum fate fates[CALLS_MAX];
} run;

static kv_bytes bytes_of(const char *text)
{
    return kv_bytes_of(text, strlen(text));
}

/* ---- Callers ---- */

static kv_status call_once(kv_client *client)
{
    const uint32_t number = run.call_count++;
    const bool is_large = run.has_large_calls && os_one_in(8);
    const size_t size = is_large ? LARGE_BYTES : sizeof(struct loan);
    struct loan *loan = kv_alloc_zero(1, size);
    kv_step steps[LOAN_KEYS_MAX];
    *loan = run.loan;
    loan->receipt = number;
    for (uint32_t i = 0; i < loan->key_count; i++) {
        steps[i] = (kv_step){KV_STEP_BORROW, .key = bytes_of(loan->keys[i])};
    }
    const kv_op op = {KV_OP_CALL,
                      .key = bytes_of(run.tag.of),
                      .expect = run.is_over ? bytes_of(PROCEDURES_LOAN)
                                            : programs_draw_name(PROCEDURES_LOAN),
                      .value = kv_bytes_of(loan, size),
                      .steps = steps,
                      .step_count = loan->key_count};
    const kv_status status = kv_execute(client, &op, NULL);
    kv_free(loan);
    if (status == KV_OK) {
        run.fates[number] = FATE_EXECUTED;
    } else if (!kv_status_in_doubt(status)) {
        run.fates[number] = FATE_NOT_EXECUTED;
    }
    return status;
}

/* The last number is kept for the final call. */
static int keep_calling(void *unused)
{
    (void)unused;
    kv_client *client = clients_open(os_one_in(4) ? os_spread(300, 3000) : 10000);
    while (!run.is_over && run.call_count < CALLS_MAX - 1) {
        if (call_once(client) != KV_OK) {
            os_sleep(os_spread(50 * OS_MS, 500 * OS_MS));
        }
    }
    kv_client_close(&client);
    return 0;
}

static struct os_process *start_caller(uint32_t number)
{
    struct os_machine *machine = &world.machines[1 + WORLD_HOSTS + number % WORLD_CLIENTS];
    struct os_process *caller =
        os_spawn(machine, world_format("caller %u", number).of, keep_calling, NULL);
    world_identify(caller);
    return caller;
}

OS_WRAP(admit_note_proposal, struct admit_request *,
        (struct admit * admit, kv_group_id group, kv_message_id id), (admit, group, id))
{
    struct admit_request *queued = __real_admit_note_proposal(admit, group, id);
    if (queued != NULL && admit_held_for(queued) == ADMIT_PROCEDURE) {
        os_count(COUNT_PROPOSED_IN_LINE);
    }
    return queued;
}

/* ---- Cuts ---- */

static void cut_links(uint32_t machine, uint64_t others, bool cut)
{
    for (uint32_t other = 0; other < OS_MACHINES; other++) {
        if (other != machine && (others >> other & 1) != 0) {
            network_cut(machine, other, cut);
            network_cut(other, machine, cut);
        }
    }
}

/* One of the two leaders loses its own followers, or the other partition, or only its leader. */
static void cut_in_one_place(void)
{
    const bool is_at_target = !os_one_in(4);
    const kv_group_id own = is_at_target ? run.target : run.lender;
    const kv_group_id other = is_at_target ? run.lender : run.target;
    const struct host *leader = operator_leader_of(own);
    const struct host *other_leader = operator_leader_of(other);
    if (leader == NULL || other_leader == NULL) {
        return;
    }
    uint64_t lost = outage_machines_of(own);
    if (os_one_in(3)) {
        lost = os_one_in(2) ? outage_machines_of(other) : host_bit(other_leader);
    }
    os.result->faults++;
    os_say("cuts the links between node %u and machines %04" PRIx64, (unsigned)leader->node, lost);
    cut_links(leader->machine->number, lost, true);
    os_sleep(os_between(CUT_US_MIN, CUT_US_MAX));
    cut_links(leader->machine->number, lost, false);
}

/* ---- The check ---- */

static uint32_t number_of(kv_bytes value)
{
    const struct world_text text =
        world_format("%.*s", (int)value.size, value.size > 0 ? (const char *)value.data : "");
    return (uint32_t)strtoul(text.of, NULL, 10);
}

/* One MGET reads the receipts and then the counters, because a call in doubt may still run. */
static kv_result *read_all(kv_client *client)
{
    static struct world_text names[CALLS_MAX + 1];
    static kv_bytes keys[CALLS_MAX + 1 + LOAN_KEYS_MAX];
    uint32_t count = 0;
    for (; count < run.call_count; count++) {
        names[count] = world_format("%s%u", run.tag.of, count);
        keys[count] = bytes_of(names[count].of);
    }
    names[count] = world_format("%s" LOAN_ROW, run.tag.of);
    keys[count] = bytes_of(names[count].of);
    count++;
    for (uint32_t i = 0; i < run.loan.key_count; i++) {
        keys[count++] = bytes_of(run.loan.keys[i]);
    }
    kv_result *result = NULL;
    if (kv_mget(client, keys, count, &result) != KV_OK) {
        os_fail("loans", "all is repaired, but lent keys cannot be read: %s",
                kv_client_error(client));
    }
    return result;
}

static void check_receipts(void)
{
    kv_client *client = clients_open(HEAL_US / OS_MS);
    if (call_once(client) != KV_OK) {
        os_fail("loans", "all is repaired, but a borrowing call fails: %s",
                kv_client_error(client));
    }
    kv_result *result = read_all(client);
    uint32_t receipts = 0;
    for (uint32_t i = 0; i < run.call_count; i++) {
        const bool has_receipt = kv_result_present(result, i);
        if (run.fates[i] == (has_receipt ? FATE_NOT_EXECUTED : FATE_EXECUTED)) {
            os_fail("loans", "call %u %s, but its caller was told otherwise", i,
                    has_receipt ? "was executed" : "was not executed");
        }
        receipts += has_receipt;
    }
    for (uint32_t i = run.call_count; i < kv_result_count(result); i++) {
        const uint32_t counted = number_of(kv_result_value(result, i));
        if (counted != receipts) {
            os_fail("loans", "%u calls were executed, but a counter has %u", receipts, counted);
        }
    }
    kv_result_free(result);
    kv_client_close(&client);
}

/* ---- The task ---- */

static kv_group_id home_of(const char *tag)
{
    const struct wire_homes *homes = &hosts_map()->homes;
    return (kv_group_id){homes->of[wire_bucket_in(homes, kv_slice_of_text(tag))]};
}

static struct world_text any_tag(void)
{
    return world_format("{loan%u}", (unsigned)os_between(0, 999999));
}

/* Earlier tasks may have put all partitions on the same nodes, and then any lender will do. */
static void draw_keys(void)
{
    const uint32_t tries_max = 32;
    struct world_text lent;
    uint32_t tries = 0;
    do {
        run.tag = any_tag();
        lent = any_tag();
        run.target = home_of(run.tag.of);
        run.lender = home_of(lent.of);
    } while ((outage_machines_of(run.target) & outage_machines_of(run.lender)) != 0 &&
             ++tries < tries_max);
    run.loan.key_count = (uint32_t)os_between(1, LOAN_KEYS_MAX);
    for (uint32_t i = 0; i < run.loan.key_count; i++) {
        (void)snprintf(run.loan.keys[i], sizeof run.loan.keys[i], "%.16slent%c",
                       i == 0 ? lent.of : any_tag().of, 'a' + (int)i);
    }
}

bool operator_queue_loans(void)
{
    struct os_process *callers[CALLERS_MAX] = {0};
    const uint32_t count = (uint32_t)os_between(CALLERS_MAX / 4, CALLERS_MAX);
    memset(&run, 0, sizeof run);
    run.loan.sleep_us = (uint32_t)os_spread(30 * OS_MS, 300 * OS_MS);
    run.has_large_calls = os_one_in(4);
    operator_raise_level();
    operator_await_health();
    draw_keys();
    for (uint32_t i = 0; i < count; i++) {
        callers[i] = start_caller(i);
    }
    for (uint64_t left = os_between(1, CUTS_MAX); left > 0; left--) {
        os_sleep(os_between(OS_SECOND / 2, 2 * OS_SECOND));
        cut_in_one_place();
        if (os_one_in(2)) {
            os_exit(callers[0], OS_KILLED);
            callers[0] = start_caller(0);
        }
    }
    run.is_over = true;
    operator_settle();
    for (uint32_t i = 0; i < count; i++) {
        (void)os_join(callers[i]);
    }
    check_receipts();
    return true;
}
