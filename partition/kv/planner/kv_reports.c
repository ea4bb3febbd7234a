/* SPDX-License-Identifier: Apache-2.0 */
/* kv_reports: a partition's leader tells the planner which buckets its operations use, and how
 * large those buckets are. [docs/internals/protocol/planner.md, PB2 and PB4]
 *
 * A store is in the order of keys, so the sizes take a walk over all rows, the census. It runs only
 * when the planner has a plan to judge.
 *
 * Invariant.
 *   BP5 Sizes are reported only from a finished census, which hashed the keys as the map does. */
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "partition/command/bundle.h"
#include "partition/command/weigh.h"
#include "partition/kv/kv_internal.h"
#include "partition/store/store_fetch.h"

/* A request gives one more sample for this many of its operations, so few of them repeat. */
#define OPERATIONS_PER_SAMPLE 8
#define REQUEST_SAMPLES_MAX   8

/* One step of a census reads this many rows, in a tenth of a millisecond, and a pause follows. */
#define STEP_ROWS_MAX 256
#define STEP_PAUSE_US 2000

/* A census answers all questions for this time, or for this multiple of its duration. */
#define FRESH_US    30000000
#define FRESH_TIMES 100

/* [PB4] A bucket that may need a split stays. The margin is for its growth meanwhile. */
#define NAME_BYTES_MAX (KV_TAG_BYTES / 10 * 9)
#define BYTES_MAX      (KV_WHOLE_VALUE_BYTES / 10 * 9)

struct kv_census {
    enum { CENSUS_ROWS, CENSUS_STUBS, CENSUS_MARKS, CENSUS_DONE } stage;
    struct kv_buffer next; /* the key at which the walk goes on */
    uint32_t bucket;       /* the next one to be searched for marks */
    kv_instant began, step_at, fresh_until;
    struct wire_homes homes; /* as they were when it began */
    struct {
        uint64_t rows, bytes, name_bytes;
        bool is_placed;
    } of[KV_BUCKETS];
};

static void end_census(struct kv_reports *reports)
{
    if (reports->census != NULL) {
        kv_buffer_close(&reports->census->next);
        kv_free(reports->census);
        reports->census = NULL;
    }
}

void kv_reports_clear(struct kv_reports *reports)
{
    end_census(reports);
    placement_picker_close(&reports->picker);
    *reports = (struct kv_reports){0};
}

/* ---- Samples ---- */

static bool has_members(const struct wire_command *command)
{
    return wire_form_has_wide_members(command->form) &&
           command->members.of_key.size >= command->key_count;
}

/* Return the buckets of the operation that has a random key of the command. A key that the command
 * looks for outside its home is placed, and its bucket says nothing about it. */
static uint64_t sample_of(const struct kv_machine *machine, const struct wire_command *command,
                          uint32_t drawn)
{
    const bool is_lone = command->form == WIRE_TXN_UNRELATED || wire_op_is_of_calls(command->op) ||
                         (wire_command_is_bundle(command) && !has_members(command));
    const uint32_t first = wire_op_is_of_calls(command->op) ? 0 : drawn % command->key_count;
    const uint8_t *members = has_members(command) ? command->members.of_key.data : NULL;
    uint32_t of_member[WIRE_BUNDLE_ITEMS_MAX];
    uint32_t count = is_lone ? 1 : members != NULL ? 0 : command->key_count;
    for (uint32_t key = 0;
         !is_lone && members != NULL && key < MIN(command->key_count, WIRE_BUNDLE_ITEMS_MAX);
         key++) {
        if (members[key] == members[first]) {
            of_member[count++] = key;
        }
    }
    uint64_t sample = PLACEMENT_SAMPLE_EMPTY;
    for (uint32_t i = 0; i < placement_sample_tries(count) && !placement_sample_is_full(sample);
         i++) {
        const uint32_t tried = placement_sample_key(drawn, i, count);
        const uint32_t key = is_lone ? first : members != NULL ? of_member[tried] : tried;
        const uint32_t bucket = wire_bucket_in(&machine->homes, command->keys[key]);
        const uint8_t home = machine->drive.homes.of[bucket];
        if (wire_command_owner(command, key, kv_group_set_of(machine->group)).value == home) {
            sample = placement_sample_with(sample, bucket);
        }
    }
    return sample;
}

/* Return the number of samples. Decoding is most of the cost, so a bundle gives several. */
static uint32_t sample_body(struct kv_machine *machine, kv_slice body, uint32_t operations,
                            uint64_t ret[REQUEST_SAMPLES_MAX])
{
    struct wire_command *command = &machine->dispatch;
    ret[0] = PLACEMENT_SAMPLE_EMPTY;
    if (wire_command_decode(body, command) != STATUS_OK || command->key_count == 0) {
        return 1;
    }
    if (wire_op_has_bounds(command->op)) { /* Only a range within a tag follows a bucket. */
        const kv_slice from = command->keys[0];
        if (machine->homes.tags && wire_has_tag(from)) {
            ret[0] = placement_sample_with(ret[0], wire_bucket_in(&machine->homes, from));
        }
        return 1;
    }
    const uint32_t count = MIN(1 + operations / OPERATIONS_PER_SAMPLE, REQUEST_SAMPLES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        ret[i] = sample_of(machine, command, placement_picker_draw(&machine->drive.reports.picker));
    }
    return count;
}

void kv_machine_sample(const struct machine *machine, kv_slice body, struct wire_tally tally,
                       uint64_t work)
{
    struct kv_machine *own = machine->state;
    struct kv_reports *reports = &own->drive.reports;
    if (reports->is_on && placement_picker_is_due(&reports->picker, tally.operations)) {
        uint64_t samples[REQUEST_SAMPLES_MAX] = {tally.sample};
        const uint32_t count =
            tally.sample != 0 ? 1 : sample_body(own, body, tally.operations, samples);
        placement_picker_add(&reports->picker, samples, count,
                             (uint32_t)MIN(work / MAX(tally.operations, 1), UINT32_MAX));
    }
}

/* ---- The census ---- */

void kv_reports_hear(void *state, kv_slice bytes)
{
    struct kv_reports *reports = &((struct kv_machine *)state)->drive.reports;
    reports->is_asked |= placement_report_open(bytes).kind == PLACEMENT_REPORT_QUESTION;
}

static void count_row(struct kv_census *census, const struct kv_map_row *row)
{
    const uint32_t bucket = wire_bucket_in(&census->homes, row->key);
    if (census->stage == CENSUS_STUBS) {
        census->of[bucket].is_placed = true;
        return;
    }
    census->of[bucket].rows++;
    census->of[bucket].name_bytes += row->key.size + KV_PART_KEY_BYTES;
    census->of[bucket].bytes += row->key.size + row->value.size + WIRE_ROW_OVERHEAD_BYTES;
}

static void walk_store(struct kv_census *census, struct store *store)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    /* The step ends by reading the next key, and the cursor reads one more. */
    const struct store_need need = {.from = kv_buffer_slice(&census->next),
                                    .rows = STEP_ROWS_MAX + 2,
                                    .bytes = STORE_STEP_BYTES};
    store_await(store, &need);
    store_seek(store, need.from, &cursor);
    kv_buffer_clear(&census->next);
    size_t bytes = 0;
    for (uint32_t count = 0; store_next_stat(&cursor, &row); count++) {
        if (count == STEP_ROWS_MAX || bytes >= STORE_STEP_BYTES) {
            kv_buffer_append(&census->next, row.key.data, row.key.size);
            return;
        }
        count_row(census, &row);
        bytes += row.value.size;
    }
    census->stage++;
}

static void find_marks(struct kv_machine *machine, struct kv_census *census)
{
    for (uint32_t count = 0; count < STEP_ROWS_MAX && census->bucket < KV_BUCKETS;
         census->bucket++) {
        if (census->homes.of[census->bucket] == machine->group.value) {
            census->of[census->bucket].is_placed |= kv_marks_include(machine, census->bucket);
            count++;
        }
    }
    census->stage += census->bucket == KV_BUCKETS;
}

static void step_census(struct kv_machine *machine, struct kv_census *census, kv_instant now)
{
    if (census->stage == CENSUS_MARKS) {
        find_marks(machine, census);
    } else {
        walk_store(census, census->stage == CENSUS_ROWS ? machine->rows : machine->stubs);
    }
    census->step_at = kv_instant_add(now, STEP_PAUSE_US);
    census->fresh_until =
        kv_instant_add(now, MAX(FRESH_US, FRESH_TIMES * (now.us - census->began.us)));
}

/* A bucket that has come or gone meanwhile was counted only in part, so it is left out. */
static void write_sizes(const struct kv_machine *machine, struct kv_buffer *ret)
{
    const struct kv_census *census = machine->drive.reports.census;
    /* [BP5] The census is finished, and has used today's hash. */
    KV_ASSERT(census->stage == CENSUS_DONE && census->homes.tags == machine->homes.tags);
    placement_report_begin(PLACEMENT_REPORT_SIZES, machine->group, ret);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint64_t bytes = census->of[bucket].bytes;
        const struct placement_size size = {
            .rows = (uint32_t)MIN(census->of[bucket].rows, UINT32_MAX),
            .kib = (uint32_t)MIN((bytes + 1023) / 1024, UINT32_MAX),
            .must_stay = census->of[bucket].is_placed || bytes > BYTES_MAX ||
                         census->of[bucket].name_bytes > NAME_BYTES_MAX};
        if (census->homes.of[bucket] == machine->group.value &&
            machine->homes.of[bucket] == machine->group.value) {
            placement_report_add_size(bucket, size, ret);
        }
    }
}

static void answer_question(struct kv_machine *machine, kv_instant now,
                            struct machine_maintenance *ret)
{
    struct kv_reports *reports = &machine->drive.reports;
    struct kv_census *census = reports->census;
    if (census == NULL || census->homes.tags != machine->homes.tags ||
        (census->stage == CENSUS_DONE && kv_instant_reached(census->fresh_until, now))) {
        end_census(reports);
        census = reports->census = kv_alloc_zero(1, sizeof *census);
        census->homes = machine->homes;
        census->began = now;
    }
    if (census->stage != CENSUS_DONE && kv_instant_reached(census->step_at, now)) {
        step_census(machine, census, now);
    }
    if (census->stage == CENSUS_DONE) {
        write_sizes(machine, &machine->drive.body);
        ret->body = kv_buffer_slice(&machine->drive.body);
        reports->is_asked = false;
    }
}

kv_instant kv_reports_drive(struct kv_machine *machine, const struct wire_directory *directory,
                            kv_instant now, struct machine_maintenance *ret)
{
    struct kv_reports *reports = &machine->drive.reports;
    if (!wire_plans_buckets(directory)) {
        if (reports->is_on) {
            kv_reports_clear(reports);
        }
        return KV_INSTANT_NEVER;
    }
    if (!reports->is_on) {
        reports->is_on = true;
        machine->drive.homes = directory->homes; /* Otherwise it is set only by the first move. */
    }
    if (ret->body.size == 0 && kv_instant_reached(reports->samples_at, now)) {
        placement_picker_take(&reports->picker, machine->group, &machine->drive.body);
        ret->body = kv_buffer_slice(&machine->drive.body);
        reports->samples_at = kv_instant_add(now, PLACEMENT_HINT_US);
    }
    if (ret->body.size == 0 && reports->is_asked) {
        answer_question(machine, now, ret);
    }
    if (reports->is_asked) {
        return reports->census == NULL ? now : reports->census->step_at;
    }
    return reports->picker.samples > 0 ? reports->samples_at : KV_INSTANT_NEVER;
}
