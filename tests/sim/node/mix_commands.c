/* SPDX-License-Identifier: Apache-2.0 */
/* mix_commands: turns the operations of mix_model.h into those of libkv, and notes the answers. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "tests/sim/node/contenders.h"
#include "tests/sim/node/mixes.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/world.h"

#define FAR_TTL_MS        (3600 * 1000)

#define BALLAST_KEYS_MAX  100
#define BALLAST_BYTES_MAX 1024
#define ITEMS_MAX         (MIX_STEPS_MAX + BALLAST_KEYS_MAX)

struct number_text {
    char of[sizeof "-9223372036854775808"];
};

/* The memory of a command, which the library copies. */
struct command {
    kv_op op;
    kv_step steps[3][ITEMS_MAX]; /* by enum mix_part */
    kv_bytes keys[ITEMS_MAX], values[ITEMS_MAX];
    struct number_text texts[MIX_STEPS_MAX][2], ballast[BALLAST_KEYS_MAX];
};

/* By operation of the round. */
static kv_op_code codes[MIX_OPERATIONS_MAX];
static uint32_t ballast_counts[MIX_OPERATIONS_MAX];

kv_bytes mix_name(uint32_t key)
{
    return kv_bytes_of(contenders_names[key], strlen(contenders_names[key]));
}

uint32_t mix_key_of(kv_bytes name)
{
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        if (mix_name(key).size == name.size &&
            memcmp(mix_name(key).data, name.data, name.size) == 0) {
            return key;
        }
    }
    os_fail("mix", "an answer has the unknown key '%.*s'", (int)name.size, (const char *)name.data);
}

int64_t mix_number(kv_bytes value)
{
    struct number_text text = {""};
    memcpy(text.of, value.size > 0 ? value.data : "", value.size < sizeof text ? value.size : 0);
    return strtoll(text.of, NULL, 10);
}

int64_t mix_now_ms(void)
{
    return (int64_t)((world.machines[0].wall_base_us + os.now) / OS_MS);
}

uint32_t mix_draw_key(const struct mix_client *user)
{
    if (user != NULL && user->locked_count > 0) {
        return user->locked[os_between(0, user->locked_count - 1)];
    }
    return os_one_in(8) ? (uint32_t)os_between(0, MIX_KEYS - 1)
                        : mix.hot[os_between(0, mix.hot_count - 1)];
}

struct mix_step mix_draw_span(enum mix_kind kind)
{
    const uint32_t key = mix_draw_key(NULL);
    if (os_one_in(3)) {
        return (struct mix_step){kind, .to = MIX_KEYS};
    }
    return (struct mix_step){kind, .key = (uint32_t)os_between(0, key),
                             .to = (uint32_t)os_between(key + 1, MIX_KEYS)};
}

int64_t mix_draw_value(void)
{
    static int64_t drawn;
    return 100 * (10 + ++drawn % 90);
}

int64_t mix_draw_ttl(void)
{
    if (mix_has(MIX_WITH_NEAR_DATES) && os_one_in(3)) {
        return (int64_t)os_spread(1, 2 + 4 * mix.write_us / OS_MS);
    }
    return mix_has(MIX_WITH_FAR_DATES) && os_one_in(2) ? FAR_TTL_MS * (int64_t)os_between(1, 2) : 0;
}

struct mix_operation *mix_begin(const char *what)
{
    KV_ASSERT(mix.round.count < MIX_OPERATIONS_MAX);
    struct mix_operation *operation = &mix.round.operations[mix.round.count++];
    *operation = (struct mix_operation){
        .what = what, .began = record_moment(), .began_ms = mix_now_ms(), .is_void = true};
    return operation;
}

struct mix_step *mix_add(struct mix_operation *operation, struct mix_step step)
{
    KV_ASSERT(operation->step_count < MIX_STEPS_MAX);
    operation->steps[operation->step_count] = step;
    return &operation->steps[operation->step_count++];
}

static void see(struct mix_step *step, int64_t answer)
{
    step->has_answer = true;
    step->answer = answer;
}

void mix_see_value(struct mix_operation *operation, uint32_t key, int64_t value)
{
    see(mix_add(operation, (struct mix_step){MIX_GET, .key = key}), value);
}

void mix_see_stat(struct mix_step *step, const kv_result *result, uint32_t row)
{
    const kv_bytes version = kv_result_version(result, row);
    see(step, version.size == 0 ? 0 : (int64_t)(XXH3_64bits(version.data, version.size) >> 1 | 1));
    step->end_ms = kv_result_end(result, row);
}

static uint32_t number_of(const struct mix_operation *operation)
{
    return (uint32_t)(operation - mix.round.operations);
}

static void order_pair(uint32_t earlier_number, struct mix_operation *later)
{
    const struct mix_operation *earlier = &mix.round.operations[earlier_number];
    const unsigned common = (mix_keys_named(earlier) & mix_keys_written(later)) |
                            (mix_keys_written(earlier) & mix_keys_named(later));
    later->after |= later->submitted_after & (uint64_t)(common != 0) << earlier_number;
}

void mix_order_found_keys(struct mix_operation *operation)
{
    for (uint32_t i = 0; i < mix.round.count; i++) {
        order_pair(i, operation);
        order_pair(number_of(operation), &mix.round.operations[i]);
    }
}

void mix_keep_order(struct mix_client *user, struct mix_operation *operation)
{
    if (!user->keeps_order || user->token.clock != 0) {
        return;
    }
    operation->submitted_after = user->submitted;
    for (uint32_t i = 0; i < mix.round.count; i++) {
        order_pair(i, operation);
    }
    user->submitted |= UINT64_C(1) << number_of(operation);
}

static bool names_lease(const struct mix_operation *operation)
{
    bool names = operation->binds;
    for (uint32_t i = 0; i < operation->step_count; i++) {
        names = names || operation->steps[i].kind == MIX_LEASE;
    }
    return names;
}

/* Beside only the operator's lock, an operation must meet that lock itself. A call, and a read
 * whose policy moves its keys, meet a shared lock too. [Q2] A call is also refused the other keys
 * of a command that has met the lock, and is not yet finished. */
static bool may_meet_lock(const struct mix_operation *operation)
{
    const bool reads_pass =
        mix.held.kind == MIX_SHARE && !operation->is_call && !mix_has(MIX_WITH_POLICIES);
    const unsigned keys = reads_pass ? mix_keys_written(operation) : mix_keys_named(operation);
    unsigned blocked = 1u << mix.held.key;
    for (uint32_t i = 0; i < mix.round.count && operation->is_call; i++) {
        const unsigned named = mix_keys_named(&mix.round.operations[i]);
        const bool meets = !mix.round.operations[i].is_call && (named >> mix.held.key & 1) != 0;
        blocked |= meets && !mix.round.operations[i].passes_locks ? named : 0;
    }
    return mix.has_locks || (mix_has(MIX_WITH_HELD_LOCK) && (keys & blocked) != 0);
}

void mix_end(struct mix_operation *operation, kv_status status, const kv_result *result)
{
    const bool is_modelled =
        status == KV_OK || status == KV_NOT_FOUND || status == KV_EXISTS || status == KV_MISMATCH;
    operation->ended = record_moment();
    operation->ended_ms = mix_now_ms();
    operation->status = status;
    operation->is_void = !is_modelled;
    operation->timestamp = kv_result_timestamp(result);
    operation->time_ms = (int64_t)(operation->timestamp / OS_MS);
    const bool may_occur = status == KV_LOCKED ? may_meet_lock(operation)
                           : status == KV_SESSION_ENDED
                               ? names_lease(operation) && mix.round.lease_closing != 0
                               : is_modelled;
    if (!may_occur) {
        mix_trace_round();
        os_fail("client", "operation %u, a %s, ends with %s", number_of(operation), operation->what,
                kv_status_name(status));
    }
}

/* ---- Commands ---- */

static void see_row(struct mix_step *step, const kv_result *result, uint32_t row)
{
    if (step->kind == MIX_STAT) {
        mix_see_stat(step, result, row);
    } else if (step->kind == MIX_DELETE) {
        see(step, kv_result_present(result, row));
    } else if (step->kind == MIX_GET || step->kind == MIX_INCR || step->kind == MIX_DELETE_RANGE) {
        see(step, mix_number(kv_result_value(result, row)));
    }
}

static void see_rows(struct mix_operation *operation, const kv_result *result)
{
    uint32_t row = 0;
    for (uint32_t i = 0; i < operation->step_count; i++) {
        if (operation->steps[i].part == operation->branch) {
            see_row(&operation->steps[i], result, row++);
        }
    }
    row += operation->branch == MIX_THEN ? ballast_counts[number_of(operation)] : 0;
    if (row != kv_result_count(result)) {
        os_fail("mix", "a %s of %u steps has %u rows", operation->what, row,
                kv_result_count(result));
    }
}

/* Return the status that the model gives a command of one step. */
static kv_status see_single(struct mix_step *step, kv_status status, const kv_result *result)
{
    const bool is_absent = status == KV_NOT_FOUND && step->kind != MIX_CAS;
    if (step->kind == MIX_GET || status == KV_EXISTS || status == KV_MISMATCH) {
        see(step, mix_number(kv_result_value(result, 0)));
    } else if (step->kind == MIX_DELETE) {
        see(step, status == KV_OK);
    } else if (step->kind == MIX_TTL) {
        see(step, is_absent ? MIX_TTL_ABSENT : kv_result_number(result));
    } else if (step->kind == MIX_INCR || step->to != 0) {
        see(step, kv_result_number(result));
    }
    return is_absent ? KV_OK : status;
}

static void on_answer(void *context, kv_status status, kv_result *result)
{
    struct mix_operation *operation = context;
    const kv_op_code code = codes[number_of(operation)];
    if (code == KV_OP_TXN && status == KV_OK) {
        operation->branch = kv_result_number(result) == 1 ? MIX_THEN : MIX_ELSE;
    }
    if (code != KV_OP_TXN && code != KV_OP_MGET && code != KV_OP_MPUT) {
        status = see_single(&operation->steps[0], status, result);
    } else if (code != KV_OP_MPUT && status == KV_OK) {
        see_rows(operation, result);
    }
    mix_end(operation, status, result);
}

static kv_bytes text_of(int64_t number, struct number_text *room)
{
    return kv_bytes_of(room->of, (size_t)snprintf(room->of, sizeof room->of, "%" PRId64, number));
}

static kv_step step_of(const struct mix_step *step, struct number_text room[2])
{
    static const kv_step_code step_codes[] = {
#define X(NAME, code, writes) code,
        MIX_KIND_MAP(X)
#undef X
    };
    kv_step made = {step_codes[step->kind], mix_name(step->key), text_of(step->value, &room[0]),
                    text_of(step->expected, &room[1]), step->value};
    if (step->to != 0) {
        made.value = mix_name(step->to);
    } else if (step->kind == MIX_VERSION) {
        made.value = kv_bytes_of(mix.versions[step->key], step->value != 0 ? KV_VERSION_BYTES : 0);
    }
    return step->kind == MIX_LEASE ? kv_step_lease(made.key, mix.lease) : made;
}

static void fill(struct command *command, const struct mix_operation *operation)
{
    kv_op *op = &command->op;
    uint32_t counts[3] = {0};
    for (uint32_t i = 0; i < operation->step_count; i++) {
        const enum mix_part part = operation->steps[i].part;
        const kv_step step = step_of(&operation->steps[i], command->texts[i]);
        command->steps[part][counts[part]++] = step;
        command->keys[i] = step.key;
        command->values[i] = step.value;
    }
    const kv_step *first = command->steps[MIX_THEN];
    if (op->code == KV_OP_TXN) {
        *op = (kv_op){KV_OP_TXN,
                      .guards = command->steps[MIX_GUARDS],
                      .steps = command->steps[MIX_THEN],
                      .otherwise = command->steps[MIX_ELSE],
                      .guard_count = counts[MIX_GUARDS],
                      .step_count = counts[MIX_THEN],
                      .otherwise_count = counts[MIX_ELSE]};
    } else if (op->code == KV_OP_MGET || op->code == KV_OP_MPUT) {
        *op = (kv_op){op->code, .keys = command->keys, .values = command->values,
                      .count = operation->step_count};
    } else if (operation->steps[0].to != 0) {
        *op = (kv_op){op->code, .from = first->key, .to = first->value};
    } else {
        *op = (kv_op){op->code, first->key, first->value, first->expect,
                      .number = op->code == KV_OP_INCR ? first->number : 0};
    }
}

/* The ballast sorts after the modelled keys. It is written if those are. */
static uint32_t add_ballast(struct command *command, bool writes)
{
    static const char padding[BALLAST_BYTES_MAX];
    kv_op *op = &command->op;
    const uint32_t count = (uint32_t)os_spread(1, BALLAST_KEYS_MAX);
    const kv_bytes value = kv_bytes_of(padding, os_spread(1, BALLAST_BYTES_MAX));
    for (uint32_t i = 0; i < count; i++) {
        char *name = command->ballast[i].of;
        const kv_bytes key =
            kv_bytes_of(name, (size_t)snprintf(name, sizeof command->ballast[i].of, "~%u", i));
        if (op->code == KV_OP_TXN) {
            command->steps[MIX_THEN][op->step_count++] =
                kv_step_of(writes ? KV_STEP_PUT : KV_STEP_GET, key, value);
        } else {
            command->keys[op->count] = key;
            command->values[op->count++] = value;
        }
    }
    return count;
}

void mix_submit(struct mix_client *user, struct mix_operation *operation, kv_op_code code)
{
    struct command *command = kv_alloc_zero(1, sizeof *command); /* too large for a fiber's stack */
    kv_op *op = &command->op;
    bool is_on_keys = code != KV_OP_TTL;
    for (uint32_t i = 0; i < operation->step_count; i++) {
        is_on_keys = is_on_keys && operation->steps[i].to == 0;
    }
    op->code = code;
    fill(command, operation);
    const bool has_ballast = mix_has(MIX_WITH_BALLAST) && user->token.clock == 0 &&
                             op->count + op->step_count > 0 && os_one_in(3);
    ballast_counts[number_of(operation)] =
        has_ballast ? add_ballast(command, mix_keys_written(operation) != 0) : 0;
    op->ttl_ms = (uint32_t)operation->ttl_ms;
    op->session = operation->binds ? mix.lease : (kv_token){0};
    op->token = user->token;
    op->no_wait = code == KV_OP_TXN && mix_has(MIX_WITH_HELD_LOCK);
    if (is_on_keys && op->token.clock == 0) {
        op->no_wait = mix_has(MIX_WITH_HELD_LOCK) || (mix_has(MIX_WITH_NO_WAIT) && os_one_in(4));
        op->policy = mix_has(MIX_WITH_POLICIES) && operation->step_count > 1
                         ? (kv_policy)os_between(KV_POLICY_EXCHANGE, KV_POLICY_BORROW)
                         : KV_POLICY_DEFAULT;
    }
    operation->passes_locks = op->token.clock != 0 || code == KV_OP_COUNT;
    codes[number_of(operation)] = code;
    mix_keep_order(user, operation);
    const kv_status status = kv_submit(user->client, op, on_answer, operation);
    if (status != KV_OK) {
        os_fail("client", "a %s is not submitted: %s", operation->what,
                kv_client_error(user->client));
    }
    kv_free(command);
}

void mix_await_answers(struct mix_client *user)
{
    while (kv_client_outstanding(user->client) > 0) {
        (void)kv_client_run(user->client, -1);
    }
}
