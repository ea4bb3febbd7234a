/* SPDX-License-Identifier: Apache-2.0 */
/* steps: see the header. Values are decimal numbers, and an absent key is the empty text. */
#include "tests/sim/node/steps.h"

#include <stdlib.h>
#include <string.h>

#include "client/lib/admin/kv_weigh.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/kv_read.h"
#include "client/lib/kv_variant.h"
#include "tests/sim/node/workload.h"

enum { ROW_BEFORE, ROW_STEP, ROW_AFTER, ROWS };

#define ANY_OF(array) (array)[os_between(0, sizeof(array) / sizeof(array)[0] - 1)]

static struct world_text text_of(kv_bytes bytes)
{
    return world_format("%.*s", (int)bytes.size, bytes.size == 0 ? "" : (const char *)bytes.data);
}

static kv_step draw_operands(kv_step_code code, kv_bytes key)
{
    static const char digits[] = "123";
    return (kv_step){code, key, .value = kv_bytes_of(&digits[os_between(0, 2)], 1),
                     .expect = kv_bytes_of(&digits[os_between(0, 2)], 1),
                     .number = (int64_t)os_between(0, 3)};
}

/* An append to "0" leaves a leading zero, which no number has (kv_number.h). */
static bool is_number(const char *value)
{
    return value[0] != '0' || value[1] == '\0';
}

static bool holds(const kv_step *guard, const char *value)
{
    const bool exists = value[0] != '\0';
    const int order = strcmp(value, text_of(guard->value).of);
    const int64_t number = strtoll(value, NULL, 10);
    return guard->code == KV_GUARD_EXISTS     ? exists
           : guard->code == KV_GUARD_ABSENT   ? !exists
           : guard->code == KV_GUARD_EQ       ? order == 0
           : guard->code == KV_GUARD_NE       ? order != 0
           : guard->code == KV_GUARD_LT       ? exists && order < 0
           : guard->code == KV_GUARD_GT       ? order > 0
           : guard->code == KV_GUARD_AT_LEAST ? is_number(value) && number >= guard->number
                                              : is_number(value) && number <= guard->number;
}

/* Return the value after the step, or "failure" if the step must end its transaction. */
static struct world_text apply(const kv_step *step, const char *before)
{
    if ((step->code == KV_STEP_PUT_IF_ABSENT && before[0] != '\0') ||
        (step->code == KV_STEP_INCR && !is_number(before)) ||
        (step->code == KV_STEP_CAS && strcmp(before, text_of(step->expect).of) != 0)) {
        return world_format("failure");
    }
    if (step->code == KV_STEP_INCR) {
        return world_format("%lld", strtoll(before, NULL, 10) + step->number);
    }
    const bool appends = step->code == KV_STEP_APPEND || step->code == KV_STEP_RECORD_KEPT;
    return world_format("%s%s", appends ? before : "",
                        step->code == KV_STEP_DELETE ? "" : text_of(step->value).of);
}

static void expect_understood(kv_client *client, kv_status status, const char *what)
{
    if (status == KV_INVALID || status == KV_PROTOCOL) {
        os_fail("steps", "%s ends with %s: %s", what, kv_status_name(status),
                kv_client_error(client));
    }
}

static void run_transaction(kv_client *client)
{
    static const kv_step_code guards[] = {KV_GUARD_EXISTS,   KV_GUARD_ABSENT, KV_GUARD_EQ,
                                          KV_GUARD_NE,       KV_GUARD_LT,     KV_GUARD_GT,
                                          KV_GUARD_AT_LEAST, KV_GUARD_AT_MOST};
    static const kv_step_code writes[] = {KV_STEP_PUT,     KV_STEP_PUT_IF_ABSENT, KV_STEP_DELETE,
                                          KV_STEP_CAS,     KV_STEP_INCR,          KV_STEP_APPEND,
                                          KV_STEP_REPLACE, KV_STEP_RECORD_KEPT};
    const kv_bytes key = kv_bytes_of("steps", strlen("steps"));
    const kv_step get = {KV_STEP_GET, .key = key};
    const kv_step guard = draw_operands(ANY_OF(guards), key);
    const kv_step then[ROWS] = {get, draw_operands(ANY_OF(writes), key), get};
    const kv_step otherwise[ROWS] = {get, draw_operands(ANY_OF(writes), key), get};
    kv_op op = {KV_OP_TXN,          .guards = &guard,       .guard_count = 1,       .steps = then,
                .step_count = ROWS, .otherwise = otherwise, .otherwise_count = ROWS};
    /* None of these changes what the steps do to a key without a TTL. */
    const struct kv_variant variant = {
        .form = os_one_in(3) ? WIRE_TXN_GUARDS_NAMES : WIRE_FORM_PLAIN, .unrelated = os_one_in(4)};
    if (os_one_in(4)) {
        kv_op_set_ttl(&op, WIRE_TTL_KEPT);
    }
    kv_result *result = NULL;
    const kv_status status = kv_execute_variant(client, &op, variant, &result);
    expect_understood(client, status, "a transaction");
    if (status == KV_OK) {
        const struct world_text before = text_of(kv_result_value(result, ROW_BEFORE));
        const struct world_text after = text_of(kv_result_value(result, ROW_AFTER));
        const bool has_held = kv_result_number(result) == 1;
        const kv_step *step = has_held ? &then[ROW_STEP] : &otherwise[ROW_STEP];
        if (has_held != holds(&guard, before.of) ||
            strcmp(after.of, apply(step, before.of).of) != 0) {
            os_fail("steps", "on '%s', guard %d gives %d, and step %d leaves '%s'", before.of,
                    (int)guard.code, has_held, (int)step->code, after.of);
        }
    }
    kv_result_free(result);
}

/* The history has the value that a TTL reads. Other answers only have to be well-formed. */
static void ask_question(kv_client *client)
{
    static const kv_op_code codes[] = {KV_OP_WHERE, KV_OP_PARTITIONS,   KV_OP_HISTORY,
                                       KV_OP_LOCKS, KV_OP_SESSIONS,     KV_OP_KEYS,
                                       KV_OP_COUNT, KV_OP_SCAN_REVERSE, KV_OP_TTL};
    const struct world_text key = world_format("%u.r", workload.era);
    const kv_op op = {ANY_OF(codes), .key = kv_bytes_of(key.of, strlen(key.of)), .limit = 4};
    expect_understood(client, kv_execute(client, &op, NULL), "a question");
}

static void ask_for_receipts(kv_client *client)
{
    const kv_op op = {KV_OP_SCAN_REVERSE, .limit = 4};
    struct kv_receipt_sum sum;
    const kv_status status =
        os_one_in(2) ? kv_read_with_receipts(client, &op, NULL)
                     : kv_weigh_receipts(client, world.partitions, kv_now_us() + OS_SECOND, &sum);
    expect_understood(client, status, "a question about receipts");
}

static void share_lock(kv_client *client)
{
    const kv_bytes key = kv_bytes_of("shared", strlen("shared"));
    const kv_lock_options options = {.ttl_ms = 1000, .shared = true};
    kv_token token;
    if (kv_lock(client, &key, 1, &options, &token) == KV_OK) {
        (void)kv_unlock(client, token);
    }
}

void steps_run(kv_client *client)
{
    static void (*const kinds[])(kv_client *client) = {
        run_transaction, run_transaction, run_transaction,  run_transaction,
        ask_question,    ask_question,    ask_for_receipts, share_lock};
    ANY_OF(kinds)(client);
}
