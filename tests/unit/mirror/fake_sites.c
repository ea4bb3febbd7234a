/* SPDX-License-Identifier: Apache-2.0 */
/* fake_sites: see the header. */
#include "tests/unit/mirror/fake_sites.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "client/lib/admin/kv_directory.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/admin/kv_program_table.h"
#include "client/lib/admin/kv_users.h"
#include "client/lib/history/kv_past.h"
#include "client/lib/watch/kv_ordered.h"
#include "multicast/base/assert.h"
#include "multicast/wire/level.h"

/* A fake ignores most of its arguments. NOLINTBEGIN(misc-unused-parameters) */
#pragma GCC diagnostic ignored "-Wunused-parameter"

#define BYTES(text) kv_bytes_of(text, sizeof(text) - 1)
#define KEY_BYTES   sizeof PREFIX
#define CALLS_MAX   2000

/* Only a single transaction may make a batch larger. */
#define BATCH_BYTES ((size_t)1024 * 1024)

/* A page has at most one row. */
struct kv_result {
    kv_bytes key, value;
    int64_t number;
};

struct sites sites;
static uint8_t zeros[KV_VALUE_BYTES_MAX];

void sites_check(bool holds, const char *text)
{
    if (!holds) {
        fail_msg("seed %llu, faults %#x, error '%s': %s", (unsigned long long)sites.seed, sites.met,
                 mirror_error(sites.mirror), text);
    }
}

struct mirror_position sites_position(void)
{
    struct mirror_position position = {0};
    CHECK(sites.position.size == 0 ||
          mirror_position_read(kv_buffer_slice(&sites.position), &position));
    return position;
}

static kv_bytes key_of(uint32_t key)
{
    static const char *const names[KEYS] = {PREFIX "0", PREFIX "1", PREFIX "2",
                                            PREFIX "3", PREFIX "4", PREFIX "5"};
    return kv_bytes_of(names[key], KEY_BYTES);
}

/* ---- Faults ---- */

bool sites_have_met(enum fault fault)
{
    return (sites.met >> fault & 1) != 0;
}

bool sites_operate(enum fault fault)
{
    if (sites.position.size == 0 || sites.target.freeze != KV_MIRRORED ||
        (fault == FAULT_PROMOTED && sites_position().facts.state != MIRROR_WHOLE)) {
        return false;
    }
    if (fault == FAULT_DELETED) {
        kv_buffer_clear(&sites.position);
        return true;
    }
    const char *line = fault == FAULT_PROMOTED ? MIRROR_PROMOTED_LINE : MIRROR_THAWED_LINE;
    kv_buffer_append(&sites.position, line, strlen(line));
    sites.target.freeze = KV_THAWED;
    return true;
}

/* A call can meet the faults of the set `own`, and those that need no particular call. */
static enum fault draw(uint32_t own)
{
    const uint32_t anywhere =
        1u << FAULT_STALL | 1u << FAULT_INTERRUPT | ~0u << FAULT_OTHER_DATABASE;
    CHECK(++sites.calls < CALLS_MAX);
    const bool is_shaken = sites.met != 0 && sites.calls <= sites.faulty_call + 2;
    const enum fault fault = (enum fault)(1 + kv_prng_below(&sites.prng, FAULTS - 1));
    if (((sites.allowed & (own | anywhere)) >> fault & 1) == 0 ||
        !kv_prng_chance(&sites.prng, 1, is_shaken ? 1 : sites.odds) ||
        (fault >= FAULT_PROMOTED && !sites_operate(fault))) {
        return FAULT_NONE;
    }
    sites.met |= 1u << fault;
    sites.faulty_call = sites.calls;
    sites.now_us += fault == FAULT_STALL ? MIRROR_TICK_US : 0;
    return fault;
}

static kv_status draw_status(void)
{
    static const kv_status statuses[FAULTS] = {[FAULT_UNAVAILABLE] = KV_UNAVAILABLE,
                                               [FAULT_IN_DOUBT] = KV_IN_DOUBT,
                                               [FAULT_LOCKED] = KV_LOCKED,
                                               [FAULT_REFUSED] = KV_REFUSED};
    return statuses[draw((2u << FAULT_REFUSED) - 1)];
}

/* A mirror that has failed begins nothing more. */
static kv_status call(void)
{
    CHECK(sites.mirror->status == KV_OK);
    return draw_status();
}

static bool takes_effect(kv_status status)
{
    return status == KV_OK || status == KV_IN_DOUBT;
}

static kv_status answer(kv_status status, kv_result result, kv_result **ret)
{
    *ret = NULL;
    if (status == KV_OK) {
        *ret = kv_alloc(sizeof result);
        **ret = result;
    }
    return status;
}

/* ---- Keys ---- */

static bool holds(const kv_step *guard)
{
    const int order =
        kv_slice_compare(kv_buffer_slice(&sites.position), mirror_slice(guard->value));
    return guard->code == KV_GUARD_GT   ? order > 0
           : guard->code == KV_GUARD_LT ? order < 0
                                        : order == 0;
}

static void apply_batch(const kv_op *op)
{
    const struct mirror_position before = sites_position();
    const kv_bytes position = op->steps[op->step_count - 1].value;
    size_t bytes = 0;
    CHECK(sites.target.freeze == KV_MIRRORED); /* [MR3] no write after a promotion or thaw */
    for (const kv_step *step = op->steps; step < op->steps + op->step_count - 1; step++) {
        if (mirror_slice(step->key).data[0] == 0) { /* the record of the source's settings */
            continue;
        }
        sites.copy[mirror_slice(step->key).data[KEY_BYTES - 1] - '0'] = step->value.size;
        bytes += step->value.size;
    }
    kv_buffer_clear(&sites.position);
    kv_buffer_append(&sites.position, position.data, position.size);
    const struct mirror_position after = sites_position();
    const uint64_t commits = after.token.of[0].first;
    /* [MR2] A batch takes effect once. */
    CHECK(after.serial == before.serial + 1 && after.facts.source_id != 0);
    /* [MR1] The copy is a state of the source. */
    CHECK(after.facts.state != MIRROR_WHOLE ||
          memcmp(sites.copy, sites.states[commits], sizeof sites.copy) == 0);
    CHECK(bytes < KV_BODY_BYTES_MAX);
    CHECK(bytes <= BATCH_BYTES ||
          (before.facts.state != MIRROR_COPYING && commits <= before.token.of[0].first + 1));
}

static kv_result read_page(const kv_client *client, const kv_op *op)
{
    const size_t *values = client == &sites.source ? sites.states[sites.committed] : sites.copy;
    for (uint32_t key = KEYS; key-- > 0;) {
        if (values[key] > 0 &&
            kv_slice_compare(mirror_slice(key_of(key)), mirror_slice(op->to)) < 0) {
            return (kv_result){.key = key_of(key), .value = kv_bytes_of(zeros, values[key])};
        }
    }
    return (kv_result){0};
}

kv_status kv_execute(kv_client *client, const kv_op *op, kv_result **ret)
{
    if (op->code == KV_OP_TXN) {
        const kv_status status = call();
        const bool has_held = takes_effect(status) && holds(op->guards);
        if (has_held) {
            apply_batch(op);
        }
        return answer(status, (kv_result){.number = has_held}, ret);
    }
    if (op->code == KV_OP_KEYS && sites_have_met(FAULT_OTHER_DATABASE)) {
        return answer(KV_OK, (kv_result){.key = BYTES("\0kvgate\0D\1" PREFIX)}, ret);
    }
    /* The many empty scans of other databases would use up the faults. */
    return mirror_slice(op->from).data[0] == 0 ? answer(KV_OK, (kv_result){0}, ret)
                                               : answer(draw_status(), read_page(client, op), ret);
}

kv_status kv_get(kv_client *client, kv_bytes key, kv_result **ret)
{
    if (mirror_slice(key).data[sizeof KV_MIRROR_KEY_PREFIX - 2] != 'M') {
        return answer(KV_NOT_FOUND, (kv_result){0}, ret);
    }
    const kv_status status = call();
    return answer(status == KV_OK && sites.position.size == 0 ? KV_NOT_FOUND : status,
                  (kv_result){.value = mirror_bytes(kv_buffer_slice(&sites.position))}, ret);
}

kv_status kv_txn(kv_client *client, const kv_step *guards, uint32_t guard_count,
                 const kv_step *steps, uint32_t step_count, const kv_step *otherwise,
                 uint32_t otherwise_count, kv_result **ret)
{
    const kv_status status = call();
    if (takes_effect(status) && holds(&guards[1]) && holds(&guards[guard_count - 1])) {
        kv_buffer_append(&sites.position, steps->value.data, steps->value.size);
    }
    return status;
}

uint32_t kv_result_count(const kv_result *result)
{
    return result != NULL && result->key.size > 0;
}

bool kv_result_more(const kv_result *result)
{
    return result->value.size > 0;
}

kv_bytes kv_result_key(const kv_result *result, uint32_t row)
{
    return result->key;
}

kv_bytes kv_result_value(const kv_result *result, uint32_t row)
{
    return result != NULL ? result->value : (kv_bytes){0};
}

int64_t kv_result_number(const kv_result *result)
{
    return result != NULL ? result->number : 0;
}

void kv_result_free(kv_result *result)
{
    kv_free(result);
}

/* ---- Freezes and clocks ---- */

kv_status kv_freeze(kv_client *client, kv_bytes prefix, kv_freeze_kind kind)
{
    CHECK(kind == KV_MIRRORED || (sites_position().facts.state == MIRROR_PROMOTED &&
                                  sites.now_us > sites_position().clock_us));
    const kv_status status = call();
    client->freeze = takes_effect(status) ? kind : client->freeze;
    return status;
}

kv_status kv_freeze_list(kv_client *client,
                         void (*each)(void *context, kv_bytes prefix, kv_freeze_kind kind),
                         void *context)
{
    const kv_status status = call();
    if (status == KV_OK && client->shorter_freeze != KV_THAWED) {
        each(context, BYTES(""), client->shorter_freeze);
    }
    if (status == KV_OK && client->freeze != KV_THAWED) {
        each(context, BYTES(PREFIX), client->freeze);
    }
    return status;
}

kv_status kv_session_open(kv_client *client, uint32_t ttl_ms, kv_token *ret)
{
    ret->clock = sites.now_us;
    return call();
}

int kv_client_run(kv_client *client, int timeout_ms)
{
    CHECK(sites.mirror->status == KV_OK);
    (void)draw(0);
    sites.now_us += MIRROR_TICK_US / 2;
    sites.pauses++;
    return 0;
}

/* ---- The source's history ---- */

kv_status kv_directory_get(kv_client *client, struct wire_directory *ret)
{
    ret->wanted.histories.count = 1;
    ret->wanted.histories.of[0].prefix = (struct wire_kept_prefix){sizeof PREFIX - 1, PREFIX};
    return KV_OK;
}

kv_status kv_history_describe(kv_client *client, kv_bytes prefix, kv_history_facts *ret)
{
    ret->since_us = 1;
    return KV_OK;
}

/* A mirror without `once` outlasts any failure of a comparison, so this one is always passing. */
static void change_user(struct wire_users *users, enum wire_user_change kind, const char *name)
{
    struct kv_buffer change = {0};
    const struct wire_user user = {.name = kv_slice_of_text(name),
                                   .role =
                                       kind == WIRE_USER_SET ? WIRE_USER_READER : WIRE_USER_NONE,
                                   .since_us = 1,
                                   .prefix_count = kind == WIRE_USER_SET,
                                   .prefixes = {kv_slice_of_text(PREFIX)}};
    wire_user_change_encode(kind, &user, &change);
    CHECK(wire_users_change(users, kv_buffer_slice(&change)) == STATUS_OK);
    kv_buffer_close(&change);
}

kv_status kv_users_fetch(kv_client *client, struct wire_users *ret)
{
    CHECK(sites.mirror->status == KV_OK);
    change_user(ret, WIRE_USER_SET, "eve");
    if (client == &sites.source || sites.has_revoked) {
        change_user(ret, WIRE_USER_REMOVE, "eve");
    }
    if (client == &sites.source) {
        change_user(ret, WIRE_USER_ROTATE, "admin");
    }
    return draw(1u << FAULT_UNAVAILABLE) == FAULT_UNAVAILABLE ? KV_UNAVAILABLE : KV_OK;
}

/* The mirror has a prefix, and so copies no programs. */
uint32_t kv_client_level(const kv_client *client)
{
    return WIRE_VERSION;
}

kv_status kv_programs_fetch(kv_client *client, struct wire_programs *ret)
{
    KV_UNREACHABLE();
}

kv_status kv_program_store(kv_client *client, struct wire_program program, uint64_t *ret)
{
    KV_UNREACHABLE();
}

void kv_programs_await(kv_client *client, uint64_t version, kv_unconfirmed_cb unconfirmed,
                       void *context)
{
    KV_UNREACHABLE();
}

const char *kv_certified_user(const kv_client *client)
{
    return "";
}

/* The source's history is its first. */
kv_status kv_history_keep(kv_client *client, kv_bytes prefix, uint64_t age_ms, uint64_t bytes_max,
                          unsigned flags)
{
    KV_UNREACHABLE();
}

bool kv_has_identity(const kv_client *client)
{
    return false;
}

/* [MI12] The mirror repeats removals and revocations of users. */
kv_status kv_user_repeat(kv_client *client, enum wire_user_change kind, struct wire_user user)
{
    CHECK(sites.mirror->options.revokes && client == &sites.target &&
          client->freeze == KV_MIRRORED);
    CHECK(kind == WIRE_USER_REMOVE && kv_slice_equal(user.name, kv_slice_of_text("eve")));
    CHECK(!sites.has_revoked);
    sites.has_revoked = draw(1u << FAULT_UNAVAILABLE) != FAULT_UNAVAILABLE;
    return sites.has_revoked ? KV_OK : KV_UNAVAILABLE;
}

static kv_status watch_after(uint32_t commits, kv_ordered **ret)
{
    const kv_status status = call();
    sites.watched = commits;
    sites.owes_present = true;
    *ret = status == KV_OK ? (kv_ordered *)&sites : NULL;
    return status;
}

kv_status kv_ordered_open(kv_client *client, kv_bytes prefix, kv_snapshot *snapshot,
                          const char *token, unsigned flags, kv_ordered **ret)
{
    return watch_after(sites.committed, ret);
}

kv_status kv_ordered_open_at(kv_client *client, kv_bytes prefix, const struct token *start,
                             unsigned flags, kv_ordered **ret)
{
    /* [MI9] `--once` waits for unfinished calls. */
    CHECK(!sites.mirror->options.once || sites.unsettled == 0);
    return watch_after((uint32_t)start->of[0].first, ret);
}

bool kv_ordered_next(kv_ordered *ordered, int timeout_ms, kv_commit *ret)
{
    static kv_commit_change changes[KEYS];
    CHECK(ordered != NULL && sites.mirror->status == KV_OK);
    const enum fault fault = draw(1u << FAULT_GAP | 1u << FAULT_RANGE);
    *ret = (kv_commit){.gap = fault == FAULT_GAP, .changes = changes};
    if (fault == FAULT_GAP || fault == FAULT_RANGE) {
        changes[ret->count++] =
            (kv_commit_change){.kind = KV_COMMIT_DELETED_RANGE, .key = key_of(0)};
        return true;
    }
    if (sites.watched == sites.committed) {
        const bool was_owed = sites.owes_present;
        sites.owes_present = false;
        sites.now_us += was_owed ? 0 : 6 * MIRROR_TICK_US;
        return was_owed;
    }
    sites.watched++;
    for (uint32_t key = 0; key < KEYS; key++) {
        const size_t size = sites.states[sites.watched][key];
        if (key == 0 || size != sites.states[sites.watched - 1][key]) {
            changes[ret->count++] =
                (kv_commit_change){.kind = size > 0 ? KV_COMMIT_PUT : KV_COMMIT_DELETED,
                                   .key = key_of(key),
                                   .value = kv_bytes_of(zeros, size)};
        }
    }
    return true;
}

void kv_ordered_place(const kv_ordered *ordered, struct token *ret)
{
    *ret = (struct token){.count = 1, .of = {{.first = sites.watched}}};
}

void kv_ordered_ask_present(kv_ordered *ordered)
{
    sites.owes_present = true;
}

/* ---- The source's status: it has no leader, then one that lags, and then a waiting call. ---- */

kv_status kv_cluster_status_patiently(kv_client *client, uint32_t node, uint64_t near_ms,
                                      kv_cluster_status **ret)
{
    CHECK(sites.mirror->status == KV_OK);
    if (draw(1u << FAULT_UNAVAILABLE) == FAULT_UNAVAILABLE) {
        return KV_UNAVAILABLE;
    }
    sites.unsettled -= sites.unsettled > 0;
    *ret = (kv_cluster_status *)&sites;
    return KV_OK;
}

kv_member_status kv_cluster_status_member(const kv_cluster_status *status, uint32_t i)
{
    CHECK(status != NULL);
    return (kv_member_status){
        .group = 1, .node = 1, .leader = sites.unsettled != 3, .commit = sites.unsettled == 2};
}

const char *kv_cluster_status_node_note(const kv_cluster_status *status, uint32_t i,
                                        const char *name)
{
    return sites.unsettled == 1 ? "1" : "";
}

/* ---- The rest ---- */

#define GIVES(value, ...)                                                                          \
    __VA_ARGS__                                                                                    \
    {                                                                                              \
        return value;                                                                              \
    }

GIVES(1, uint32_t kv_cluster_status_members(const kv_cluster_status *status))
GIVES(1, uint32_t kv_cluster_status_nodes(const kv_cluster_status *status))
GIVES(1, uint32_t kv_cluster_status_partitions(const kv_cluster_status *status))
GIVES((kv_node_status){.node = 1},
      kv_node_status kv_cluster_status_node(const kv_cluster_status *status, uint32_t i))
GIVES(, void kv_cluster_status_free(kv_cluster_status *status))
GIVES(, void kv_ordered_close(kv_ordered **ordered))
GIVES(sites.now_us, uint64_t kv_now_us(void))
GIVES(sites.source_clock_us, uint64_t kv_ordered_cluster_clock(const kv_ordered *ordered))
GIVES(0, int64_t kv_ordered_expiry(const kv_ordered *ordered, uint32_t i))
GIVES(0, uint64_t kv_ordered_silence_ms(const kv_ordered *ordered, uint32_t partition))
GIVES(0, int64_t kv_result_end(const kv_result *result, uint32_t row))
GIVES(-1, int64_t kv_result_ttl(const kv_result *result, uint32_t row))
GIVES(client == &sites.source ? 1 : 2, uint64_t kv_client_cluster_id(const kv_client *client))
GIVES(answer(KV_OK, (kv_result){0}, ret),
      kv_status kv_read_with_receipts(void *source, const kv_op *op, kv_result **ret))
GIVES(true, bool kv_knows_gateways(const kv_client *client))
GIVES(KV_OK,
      kv_status kv_user_await(kv_client *client, kv_unconfirmed_cb unconfirmed, void *context))
GIVES(false, bool kv_client_is_out_of_memory(const kv_client *client))
GIVES("", const char *kv_client_error(const kv_client *client))
GIVES("", const char *kv_status_name(kv_status status))
GIVES("", const char *kv_status_text(kv_status status))
GIVES(status == KV_IN_DOUBT, bool kv_status_in_doubt(kv_status status))
GIVES((kv_bytes){0}, kv_bytes kv_result_version(const kv_result *result, uint32_t row))
GIVES((struct kv_time_text){""}, struct kv_time_text kv_time_text(uint64_t unix_us))
GIVES(KV_INVALID,
      kv_status kv_history_ask(kv_client *client, uint32_t partition, struct wire_range range,
                               struct wire_past_question question, struct kv_past_answer *ret))
GIVES(KV_OK, kv_status kv_session_close(kv_client *client, kv_token session))
GIVES(KV_OK,
      kv_status kv_user_list(kv_client *client, void (*each)(void *context, const kv_user *user),
                             void *context))
GIVES(KV_INVALID,
      kv_status kv_snapshot_execute(kv_snapshot *snapshot, const kv_op *op, kv_result **ret))
GIVES(KV_INVALID, kv_status kv_tx_execute(kv_tx *tx, const kv_op *op, kv_result **ret))

/* NOLINTEND(misc-unused-parameters) */
