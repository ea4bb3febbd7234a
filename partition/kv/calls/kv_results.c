/* SPDX-License-Identifier: Apache-2.0 */
/* kv_results: decides whether the result of a call's first run holds at the call's turn.
 * [docs/internals/protocol/first-runs.md]
 *
 * FR1 A result takes the whole tag, as a batch does. It *holds* if each of its reads gives the same
 *     at its turn, each of its sums can be made, and it is not outdated (FR3). Its outcome is then
 *     applied. Otherwise it *misses*, and the call runs from the log. Nothing else that the leader
 *     has assumed matters for safety. A result may overtake the tag's open calls, whose callers
 *     have no answer yet. One from below WIRE_LEVEL_FINDING misses behind those.
 * FR2 A call that has used its time must not contradict it. So its result also misses if a row of
 *     its reads has expired between that time and its turn. The removal of an expired row raises
 *     the tag's mark to its date, and a loan raises the mark of the lent key's tag to its
 *     timestamp.
 *
 * Tests. tests/unit/engine/test_results.c, tests/sim/node/scripts.c; the planted bugs fr1_* */
#include "partition/kv/calls/kv_results.h"

#include <stdckdint.h>
#include <sys/param.h>

#include "partition/calls/calls_result.h"
#include "partition/engine/engine.h"
#include "partition/engine/old_logs.h"
#include "partition/kv/calls/kv_walk.h"
#include "partition/kv/kv_fetch.h"
#include "partition/kv/kv_internal.h"

/* A batch that takes this long is worth a lender's wait of a round trip. */
#define SLOW_NS UINT64_C(10000000)

struct check {
    struct kv_machine *machine;
    kv_slice tag;
    kv_timestamp at;
    bool borrows;
    struct calls_result result;
    size_t cost;
};

/* Find a row as it is at the turn. False: the result misses for it. */
static bool find_row(const struct check *check, kv_slice key, struct wire_row *ret)
{
    struct kv_machine *machine = check->machine;
    struct kv_bond bond = KV_BOND_NONE;
    struct kv_map_row stored;
    *ret = (struct wire_row){0};
    if (!(check->borrows && kv_borrow_find_lent(machine, key, ret, &bond)) &&
        store_get(machine->rows, key, &stored)) {
        *ret = (struct wire_row){.value = stored.value, .present = true};
        bond = kv_bond_of(&machine->bonds, key);
    }
    const bool was_there =
        ret->present && !kv_bond_hides(&bond, (kv_timestamp){.clock = check->result.time});
    ret->present = ret->present && !kv_bond_hides(&bond, check->at);
    /* [FR2] No row that was read has expired since. */
    return !check->result.uses_time || was_there == ret->present;
}

static bool row_holds(const struct check *check, const struct calls_read *read)
{
    struct wire_row row;
    if (!find_row(check, read->key, &row)) {
        return false;
    }
    return read->fingerprint ==
           (row.present ? calls_result_fingerprint(check->result.secret.data, row.value) : 0);
}

static void await_range(struct kv_machine *machine, const struct calls_read *read)
{
    const struct store_need need = {.from = read->key,
                                    .to = read->to,
                                    .rows = CALLS_READS_COST_MAX / CALLS_READ_COST,
                                    .bytes = CALLS_READS_COST_MAX};
    bool is_missing = store_sampler_is_due(&machine->calls.sampler, CALLS_PAGE_ROWS);
    for (uint32_t round = 0; is_missing && round < KV_FETCH_WAIT_ROUNDS_MAX; round++) {
        struct kv_fetch fetch = {.pages_max = KV_FETCH_WAIT_PAGES_MAX};
        kv_fetch_range(machine, &need, &fetch);
        store_sampler_note(&machine->calls.sampler, fetch.missing > 0);
        is_missing = kv_fetch_wait(&fetch);
    }
}

static bool range_holds(struct check *check, const struct calls_read *read)
{
    struct kv_machine *machine = check->machine;
    const kv_timestamp ran = {.clock = check->result.time};
    struct store_walk walk = {.store = machine->rows, .from = read->key, .to = read->to};
    struct kv_map_row row;
    uint8_t room[KV_KEY_BYTES_MAX];
    uint64_t digest = 0;
    await_range(machine, read);
    store_walk_begin(&walk);
    while (kv_walk_next(&walk, room, &row)) {
        const struct kv_bond bond = kv_bond_of(&machine->bonds, row.key);
        const bool is_hidden = kv_bond_hides(&bond, check->at);
        check->cost += CALLS_READ_COST + row.value.size;
        if (check->cost > 2 * CALLS_READS_COST_MAX || /* The range may have grown. */
            (check->result.uses_time && is_hidden != kv_bond_hides(&bond, ran))) {
            return false;
        }
        if (!is_hidden && store_read(machine->rows, &row)) {
            digest += calls_result_share(check->result.secret.data, row.key, row.value);
        }
    }
    return digest == read->fingerprint;
}

/* Copy the outcome's rows to `sums`, up to this one, which gets the sum in place of the guess. */
static bool make_sum(const struct check *check, const struct calls_read *read,
                     struct wire_reader *rows)
{
    struct kv_buffer *sums = &check->machine->calls.sums;
    struct wire_row row;
    struct calls_change change;
    int64_t sum = 0;
    char text[KV_NUMBER_BYTES_MAX];
    (void)find_row(check, read->key, &row); /* The call has seen nothing of it. */
    if ((row.present && !kv_number_parse(row.value, &sum)) || ckd_add(&sum, sum, read->amount)) {
        return false;
    }
    while (calls_outcome_next_row(rows, &change)) {
        if (kv_slice_equal(change.key, read->key)) {
            change.value = kv_slice_of(text, kv_number_format(sum, text));
            calls_outcome_add_row(sums, change);
            return true;
        }
        calls_outcome_add_row(sums, change);
    }
    return false;
}

static void await_reads(const struct check *check)
{
    struct kv_awaited awaited;
    struct calls_read read;
    awaited.machine = check->machine;
    awaited.count = 0;
    for (struct wire_reader ahead = check->result.reads; calls_result_next(&ahead, &read);) {
        kv_await_key(&awaited, read.key);
    }
    if (awaited.count > 1) {
        kv_await_end(&awaited);
    }
}

static struct calls_use use_of(const struct check *check, const struct calls_outcome *outcome)
{
    const uint64_t time_ms = check->result.uses_time ? check->result.time.value / 1000 : 0;
    return (struct calls_use){check->at.clock, outcome->version, time_ms};
}

static bool holds(struct check *check, kv_slice bytes, struct calls_outcome *ret)
{
    struct kv_calls *calls = &check->machine->calls;
    struct calls_read read;
    if (!calls_result_open(bytes, &check->result) ||
        !calls_outcome_open(check->result.outcome, check->borrows ? (kv_slice){0} : check->tag, 1,
                            ret) ||
        check->result.time.value + CALLS_MARK_US < check->at.clock.value ||
        calls_marks_outdate(&calls->table.marks, check->tag, use_of(check, ret))) {
        return false;
    }
    await_reads(check);
    kv_buffer_clear(&calls->sums);
    while (calls_result_next(&check->result.reads, &read)) {
        const bool is_same = read.kind == CALLS_READ_ROW     ? row_holds(check, &read)
                             : read.kind == CALLS_READ_RANGE ? range_holds(check, &read)
                                                             : make_sum(check, &read, &ret->rows);
        if (!is_same) {
            return false;
        }
    }
    if (calls->sums.size > 0) {
        kv_buffer_append(&calls->sums, ret->rows.at, wire_reader_rest(&ret->rows));
        ret->rows = wire_reader_of(kv_buffer_slice(&calls->sums));
    }
    return check->result.reads.status == STATUS_OK;
}

static const struct calls_tag *find_tag(const struct kv_machine *machine, kv_slice name)
{
    const struct calls_tag *tag = NULL;
    HASH_FIND(hh, machine->calls.table.tags, name.data, name.size, tag);
    return tag;
}

bool kv_result_holds(struct kv_machine *machine, bool takes_effect, struct calls_outcome *ret)
{
    struct kv_calls *calls = &machine->calls;
    struct check check = {.machine = machine,
                          .tag = calls->footprint.tag,
                          .at = machine->context.timestamp,
                          .borrows = calls->footprint.borrows};
    if (calls->footprint.result.size == 0) {
        return false;
    }
    const struct calls_tag *tag = find_tag(machine, check.tag);
    const bool is_held = holds(&check, calls->footprint.result, ret) &&
                         check.result.time.value <= check.at.clock.value &&
                         (check.result.may_overtake || tag == NULL || tag->open == 0);
    calls->held += takes_effect && is_held;
    calls->missed += takes_effect && !is_held;
    if (takes_effect && is_held) {
        calls_marks_raise(&calls->table.marks, check.tag, use_of(&check, ret));
    }
    return is_held;
}

void kv_result_note_batch(struct kv_machine *machine, const struct calls_outcome *outcome)
{
    const kv_timestamp at = machine->context.timestamp;
    if (machine->context.level >= REPLAY_LEVEL_RESULTS) {
        calls_marks_raise(&machine->calls.table.marks, machine->calls.footprint.tag,
                          (struct calls_use){at.clock, outcome->version, kv_unix_ms(at)});
    }
}

void kv_result_note_loans(struct kv_machine *machine)
{
    const struct wire_command *command = &machine->command;
    const struct calls_use use = {.time_ms = kv_unix_ms(machine->context.timestamp)};
    for (uint32_t i = 0; i < command->key_count; i++) {
        const kv_slice tag = wire_tag_of(command->keys[i]);
        if (machine->context.level >= REPLAY_LEVEL_RESULTS &&
            (command->owner_count == 0 || command->owners[i] == machine->group.value) &&
            !kv_slice_equal(tag, wire_command_called_tag(command))) {
            calls_marks_raise(&machine->calls.table.marks, tag, use);
        }
    }
}

/* [FR2] A receipt expires for each call, and no procedure sees one. */
void kv_result_note_removal(struct kv_machine *machine, kv_slice key)
{
    if (machine->context.level < REPLAY_LEVEL_RESULTS || wire_is_receipt(key)) {
        return;
    }
    const struct kv_bond bond = kv_bond_of(&machine->bonds, key);
    if (kv_bond_hides(&bond, machine->context.timestamp)) {
        calls_marks_raise(&machine->calls.table.marks, wire_tag_of(key),
                          (struct calls_use){.time_ms = bond.end_ms});
    }
}

/* ---- At a leader ---- */

bool kv_machine_result_holds(const struct machine *machine, kv_slice tag, kv_slice result,
                             kv_timestamp at, struct wire_answer *ret)
{
    struct check check = {.machine = machine->state, .tag = tag, .at = at};
    struct calls_outcome outcome;
    const bool is_held =
        kv_calls_judge(check.machine, tag) == WIRE_VERDICT_OK && holds(&check, result, &outcome);
    if (is_held) {
        kv_calls_answer(&outcome.ends[0], ret);
    }
    return is_held;
}

bool kv_machine_peek(const struct machine *machine, struct wire_row *row, kv_clock *time)
{
    struct kv_machine *own = machine->state;
    struct kv_fetch fetch = {.pages_max = 0};
    struct kv_map_row stored;
    kv_fetch_key(own, (struct machine_variable){row->key, /* write */ false}, &fetch);
    if (fetch.missing > 0 || kv_calls_judge(own, wire_tag_of(row->key)) != WIRE_VERDICT_OK) {
        return false;
    }
    row->present = store_get(own->rows, row->key, &stored);
    if (row->present) {
        const struct kv_bond bond = kv_bond_of(&own->bonds, row->key);
        time->value = MAX(time->value, stored.version.clock.value);
        row->present = !kv_bond_hides(&bond, (kv_timestamp){.clock = *time});
        row->value = stored.value;
    }
    return true;
}

struct kv_tag_facts kv_machine_tag_facts(const struct machine *machine, const struct engine *engine,
                                         const struct wire_directory *directory, kv_slice tag)
{
    const struct kv_machine *own = machine->state;
    const struct calls_tag *known = find_tag(own, tag);
    const bool has_calls = known != NULL && (known->open > 0 || known->closing.expected > 0 ||
                                             known->closing.batches > 0);
    return (struct kv_tag_facts){
        .may_run = directory != NULL && engine_level(engine).number >= REPLAY_LEVEL_RESULTS &&
                   kv_calls_judge(own, tag) == WIRE_VERDICT_OK &&
                   !kv_calls_verifies(&directory->wanted.procedures, tag) &&
                   !engine_tag_has_locks(engine, tag),
        .uses_log = has_calls || engine_tag_is_running(engine, tag),
        .is_slow =
            has_calls && MAX(known->closing.call_ns, known->closing.pace.took_ns) >= SLOW_NS};
}

const struct wire_command *kv_machine_opened(const struct machine *machine)
{
    return &((const struct kv_machine *)machine->state)->command;
}

struct calls_closer *kv_machine_closer(const struct machine *machine)
{
    return &((struct kv_machine *)machine->state)->calls.closer;
}

struct kv_result_counts kv_machine_result_counts(const struct machine *machine)
{
    const struct kv_calls *calls = &((const struct kv_machine *)machine->state)->calls;
    return (struct kv_result_counts){calls->held, calls->missed};
}
