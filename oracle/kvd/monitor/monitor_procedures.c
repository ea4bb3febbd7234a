/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_procedures: counts the calls of each procedure.
 *
 * A call may run several times, and a C procedure on every replica. So a call is counted where it
 * is answered, while the time and the text of an error come from the leader's runs. A name gets its
 * row at its first run, so clients cannot fill the table with names that do not exist.
 *
 * Tests. tests/gate/test_ledger.py */
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "multicast/base/clock.h"
#include "oracle/kvd/monitor/monitor_internal.h"
#include "partition/command/borrowing.h"
#include "partition/command/needs.h"

/* A faulty procedure fails at the rate of its calls, but gets a log line only this often. */
#define ERROR_LINE_US 1000000

/* [programs.md, LP15] A try counts for its procedure. */
static kv_slice without_try(kv_slice name)
{
    return kv_slice_of(name.data, name.size - (name.size > 0 && name.data[name.size - 1] == '?'));
}

static uint32_t hash_of(kv_slice name)
{
    return (uint32_t)XXH3_64bits(name.data, name.size) | 1;
}

/* Return NULL if the name has no row, and there is still room for one. */
static struct monitor_procedure *find(struct monitor_procedures *all, uint32_t hash)
{
    const uint32_t count = all->count;
    uint32_t at = 0;
    while (at < MIN(count, MONITOR_PROCEDURES_MAX) && all->hashes[at] != hash) {
        at++;
    }
    return at < count ? &all->of[at] : NULL;
}

static struct monitor_procedure *add(struct monitor_procedures *all, kv_slice name)
{
    struct monitor_procedure *row = &all->of[all->count];
    if (all->count < MONITOR_PROCEDURES_MAX) {
        all->hashes[all->count] = hash_of(name);
    } else {
        name = kv_slice_of_text("(others)");
    }
    memcpy(row->name, name.data, MIN(name.size, sizeof row->name - 1));
    all->count++;
    return row;
}

void monitor_label_call(struct monitor *monitor, kv_slice body, struct node_label *ret)
{
    const struct wire_command *command = &monitor->command;
    if (wire_command_decode(body, &monitor->command) != STATUS_OK ||
        wire_command_called_tag(command).size == 0) {
        return;
    }
    const kv_slice tag = wire_command_called_tag(command);
    ret->kind = WIRE_OP_CALL;
    ret->patient = command->number > 0;
    ret->name = hash_of(without_try(wire_command_call(command).procedure));
    ret->key_size = (uint16_t)tag.size;
    memcpy(ret->key, tag.data, MIN(tag.size, sizeof ret->key));
}

void monitor_ran(struct node_observer *self, const struct node_run *run)
{
    struct monitor_procedures *all = &((struct monitor *)self)->procedures;
    const kv_slice name = without_try(run->name);
    struct monitor_procedure *row = find(all, hash_of(name));
    row = row != NULL ? row : add(all, name);
    latency_bump(&row->run_ns, run->took_ns);
    if (run->error.size > 0) {
        row->error_us = kv_unix_us();
        row->error_size = run->error.size;
        memcpy(row->error, run->error.data, MIN(run->error.size, sizeof row->error));
    }
}

/* The log has no text, which may show rows. */
static void count_error(struct monitor *monitor, struct monitor_procedure *row)
{
    latency_bump(&row->errors, 1);
    if (kv_instant_reached(monitor->procedures.log_at, monitor->now)) {
        monitor->procedures.log_at = kv_instant_add(monitor->now, ERROR_LINE_US);
        monitor_log(NODE_WARN, "a call has met an error; see 'kvctl procedures stats'",
                    json_pack("{so sI}", "procedure", survey_text(row->name, strlen(row->name)),
                              "errors", (json_int_t)row->errors));
    }
}

const char *monitor_count_call(struct monitor *monitor, uint32_t name, kv_slice answer)
{
    struct monitor_procedure *row = find(&monitor->procedures, name);
    struct wire_reader reader = wire_reader_of(answer);
    (void)wire_read_array(&reader, UINT32_MAX);
    const uint64_t verdict = wire_read_uint(&reader, UINT8_MAX);
    const int64_t bits = wire_read_int(&reader);
    const bool is_refused = verdict == WIRE_VERDICT_DECLINED || (bits & WIRE_RECEIPT_DECLINED) != 0;
    const bool is_error = verdict == WIRE_VERDICT_TOO_LARGE || verdict == WIRE_VERDICT_FAILED ||
                          (bits & WIRE_RECEIPT_ERROR) != 0;
    const bool has_ended = is_refused || is_error || verdict == WIRE_VERDICT_OK ||
                           verdict == WIRE_VERDICT_LOCKED || verdict == WIRE_VERDICT_TIMED_OUT;
    if (row == NULL) {
        return "";
    }
    if (wire_is_needs(bits)) {
        latency_bump(&row->rounds, 1);
    } else if (has_ended && (bits & (WIRE_RECEIPT_REPEATED | WIRE_RECEIPT_ANOTHER)) == 0) {
        latency_bump(&row->calls, 1);
        latency_bump(&row->refusals, is_refused && !is_error);
        if (is_error) {
            count_error(monitor, row);
        }
    }
    return row->name;
}

json_t *monitor_procedures_json(const struct monitor *monitor, bool with_errors)
{
    const struct monitor_procedures *all = &monitor->procedures;
    json_t *rows = json_array();
    for (const struct monitor_procedure *row = all->of; row < all->of + all->count; row++) {
        json_t *json = json_pack("{so sf}", "procedure", survey_text(row->name, strlen(row->name)),
                                 "time_ms", (double)row->run_ns / 1e6);
#define X(field, help) json_object_set_new(json, #field, json_integer((json_int_t)row->field));
        MONITOR_PROCEDURE_COUNTS(X)
#undef X
        if (with_errors && row->error_us != 0) {
            json_object_set_new(json, "error_us", json_integer((json_int_t)row->error_us));
            json_object_set_new(json, "error",
                                monitor_key_json(row->error, sizeof row->error, row->error_size));
        }
        json_array_append_new(rows, json);
    }
    return rows;
}
