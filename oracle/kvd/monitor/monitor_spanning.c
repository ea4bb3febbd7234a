/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_spanning: the procedures, tags and prefixes whose operations span partitions most.
 * They come from the samples of monitor_heavy.c, so other requests pay nothing for them.
 *
 * A sample counts for its procedure, or else for one of its keys. The store does not know how an
 * application divides its keys. So a key's *levels* end after each '/' and ':', before each number,
 * and finally after its tag. A row is a prefix that ends at a level. It leaves out its longer
 * prefixes that are frequent enough for rows of their own.
 *
 * Tests. tests/unit/kvd/test_monitor_heavy.c */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "oracle/kvd/monitor/monitor_internal.h"
#include "partition/command/borrowing.h"
#include "partition/command/bundle.h"

/* A longer prefix gets its own row with this share of all samples, unless it has so few that they
 * may be chance. */
#define OWN_ROW_SHARE       0.1
#define OWN_ROW_SAMPLES_MIN 8

/* A report has twice the rows that `kvctl top` shows, because that adds up several nodes. */
#define ROWS_MAX 10

typedef struct monitor_spanning_sample sample;

static_assert(WIRE_NAME_BYTES_MAX <= sizeof((sample){}).name &&
              sizeof((sample){}).name <= UINT8_MAX);

/* A gateway's receipts begin with a zero byte, and say nothing about the application. */
static kv_slice key_of(const struct wire_command *command, uint64_t drawn)
{
    if (command->key_count == 0) {
        return command->ranges.count > 0 ? command->ranges.of[0].range.from : (kv_slice){0};
    }
    if (wire_op_has_bounds(command->op)) {
        return command->keys[0];
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        const kv_slice key = command->keys[(drawn + i) % command->key_count];
        if (key.size > 0 && key.data[0] != '\0') {
            return key;
        }
    }
    return command->keys[drawn % command->key_count];
}

static enum wire_op kind_of(const struct wire_command *command, struct wire_tally tally)
{
    if (tally.is_transaction) {
        return WIRE_OP_TXN;
    }
    if (wire_command_is_bundle(command)) {
        return wire_bundle_member_op(command->form);
    }
    return wire_command_borrows(command) ? WIRE_OP_CALL : command->op;
}

void monitor_sample_spanning(struct monitor *monitor, const struct node_begun *given,
                             uint64_t drawn)
{
    const struct wire_command *command = &monitor->command;
    const bool is_call = wire_command_called_tag(command).size > 0;
    const kv_slice name = is_call ? wire_command_call(command).procedure : key_of(command, drawn);
    sample *kept = &monitor->spanning.samples[monitor->spanning.count++ % MONITOR_SAMPLES_MAX];
    *kept = (sample){.at = monitor->now,
                     .operations = given->tally.spanning * (double)given->work /
                                   (double)MAX(given->own_work, 1),
                     .kind = (uint8_t)kind_of(command, given->tally),
                     .size = (uint8_t)MIN(name.size, sizeof kept->name),
                     .is_procedure = is_call};
    if (kept->size > 0) {
        memcpy(kept->name, name.data, kept->size);
    }
}

/* ---- Rows ---- */

struct row {
    const sample *first;
    size_t size; /* the bytes of the name that its samples share */
    double operations;
};

struct rows {
    double own_row_operations;
    size_t count;
    struct row of[MONITOR_SAMPLES_MAX]; /* No two rows share a sample. */
};

static kv_slice name_of(const sample *of, size_t size)
{
    return kv_slice_of(of->name, size);
}

static bool is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

/* Return where the next level after `size` bytes ends, or `size` if there is none. */
static size_t next_level(const sample *of, size_t size)
{
    if (of->is_procedure) {
        return of->size;
    }
    const size_t tag_size = wire_tag_of(name_of(of, of->size)).size;
    for (size_t end = size + 1; end <= (tag_size > 0 ? tag_size : of->size); end++) {
        const uint8_t last = of->name[end - 1];
        const bool precedes_number = end < of->size && is_digit(of->name[end]) && !is_digit(last);
        if (end == tag_size || (end > 1 && (last == '/' || last == ':')) || precedes_number) {
            return end;
        }
    }
    return size;
}

struct entry {
    const sample *sample;
    size_t size; /* the end of the level by which it is being sorted */
};

static int by_level(const void *a, const void *b)
{
    const struct entry *first = a, *second = b;
    const int by_kind = first->sample->kind - second->sample->kind;
    return by_kind != 0 ? by_kind
                        : kv_slice_compare(name_of(first->sample, first->size),
                                           name_of(second->sample, second->size));
}

/* Add the rows of entries that share `size` bytes. The recursion ends with the names' bytes. */
static void divide(struct rows *rows, struct entry *entries, size_t count, size_t size)
{
    struct row rest = {entries[0].sample, size, 0};
    for (size_t i = 0; i < count; i++) {
        entries[i].size = next_level(entries[i].sample, size);
    }
    qsort(entries, count, sizeof *entries, by_level);
    for (size_t first = 0, end = 0; first < count; first = end) {
        double operations = 0;
        while (end < count && by_level(&entries[first], &entries[end]) == 0) {
            operations += entries[end++].sample->operations;
        }
        const bool is_frequent =
            operations >= rows->own_row_operations && end - first >= OWN_ROW_SAMPLES_MIN;
        if (entries[first].size > size && (size == 0 || is_frequent)) {
            divide(rows, entries + first, end - first, entries[first].size);
        } else if (size == 0) { /* These keys have no level, and each kind keeps its own row. */
            rows->of[rows->count++] = (struct row){entries[first].sample, 0, operations};
        } else {
            rest.operations += operations;
        }
    }
    if (rest.operations > 0) {
        rows->of[rows->count++] = rest;
    }
}

static int by_operations(const void *a, const void *b)
{
    const struct row *first = a, *second = b;
    return (first->operations < second->operations) - (first->operations > second->operations);
}

/* A share is one of its kind's operations, whose number the node knows exactly. */
static json_t *row_json(const struct row *row, const double of_kind[MONITOR_KINDS])
{
    const kv_slice name = name_of(row->first, row->size);
    const char *by = row->first->is_procedure ? "procedure" : wire_is_tag(name) ? "tag" : "prefix";
    return json_pack("{ss ss so sf}", "command", wire_op_name((enum wire_op)row->first->kind), "by",
                     by, "name", survey_text(name.data, name.size), "share",
                     row->operations / of_kind[row->first->kind]);
}

json_t *monitor_spanning_rows(const struct monitor *monitor)
{
    struct entry *entries = kv_alloc(MONITOR_SAMPLES_MAX * sizeof *entries);
    struct rows *rows = kv_alloc_zero(1, sizeof *rows);
    size_t count = 0;
    double all = 0, of_kind[MONITOR_KINDS] = {0};
    for (size_t i = 0; i < MONITOR_SAMPLES_MAX; i++) {
        const sample *each = &monitor->spanning.samples[i];
        if (each->operations > 0 && monitor->now.us - each->at.us <= MONITOR_HEAVY_US) {
            entries[count++] = (struct entry){.sample = each};
            all += each->operations;
            of_kind[each->kind] += each->operations;
        }
    }
    rows->own_row_operations = OWN_ROW_SHARE * all;
    if (count > 0) {
        divide(rows, entries, count, 0);
    }
    qsort(rows->of, rows->count, sizeof *rows->of, by_operations);
    json_t *json = json_array();
    for (size_t i = 0; i < MIN(rows->count, ROWS_MAX); i++) {
        json_array_append_new(json, row_json(&rows->of[i], of_kind));
    }
    kv_free(rows);
    kv_free(entries);
    return json;
}
