/* SPDX-License-Identifier: Apache-2.0 */
/* budget: see the header. The estimates are upper bounds for jansson on 64 bits. */
#include "client/gate/access/budget.h"

#include <malloc.h>
#include <stdio.h>
#include <time.h>

#include "multicast/base/limits.h"

/* How full the budget may become, by the size of a reservation. */
#define TINY_BYTES     ((size_t)64 * 1024)
#define MEDIUM_BYTES   (5 * GATE_MIB)
#define MEDIUM_CEILING (304 * GATE_MIB)
#define LARGE_CEILING  (224 * GATE_MIB)
#define SPARE_CEILING  (144 * GATE_MIB)

#define WAIT_LOOK_MS   5

/* Freed JSON values stay in one arena of malloc, where other threads cannot use them. */
#define TRIMMED_BYTES_MIN (8 * GATE_MIB)

/* JSON values in one request. A cas step with three operands in hex has eight. */
#define VALUES_MAX (8 * KV_TXN_STEPS_MAX + 4096)

/* A JSON value without its text; an empty object is the largest. */
#define VALUE_BYTES ((size_t)300)

/* Copies of a line: in jansson's lexer, as values, decoded, in the command and in its frames. */
#define PARSING_COPIES 7
#define FLYING_COPIES  4

/* Rows of one answer. Each is an array of two strings or {"hex": ...} objects. */
#define SCAN_ROWS_MAX 100000
#define ROW_BYTES     (3 * VALUE_BYTES)

/* Keys and values: of a scan, whose last page begins below 16 MiB (flight.c); of other answers. */
#define SCAN_VALUES_MAX   18
#define ANSWER_VALUES_MAX (KV_BODY_BYTES_MAX / KV_VALUE_BYTES_MAX)

/* A value and its key in hex. */
#define LARGEST_BYTES (2 * (GATE_MIB + KV_KEY_BYTES_MAX))

static bool try_add(struct gate_share *share, size_t bytes, size_t ceiling)
{
    size_t used = share->gate->reserved_bytes;
    while (used + bytes <= ceiling) {
        if (atomic_compare_exchange_weak(&share->gate->reserved_bytes, &used, used + bytes)) {
            share->bytes += bytes;
            return true;
        }
    }
    return false;
}

static size_t ceiling_of(size_t bytes, size_t medium)
{
    if (bytes <= TINY_BYTES) {
        return GATE_BUDGET_BYTES;
    }
    return bytes <= MEDIUM_BYTES ? medium : LARGE_CEILING;
}

/* The client, which may be NULL, is run meanwhile. */
static bool await_room(struct gate_share *share, size_t bytes, size_t ceiling, kv_client *client)
{
    const uint64_t until_us = kv_now_us() + 1000 * share->gate->timeout_ms;
    while (!try_add(share, bytes, ceiling)) {
        if (share->gate->stopping || kv_now_us() >= until_us) {
            return false;
        }
        if (client == NULL || kv_client_run(client, 0) == 0) {
            nanosleep(&(struct timespec){.tv_nsec = WAIT_LOOK_MS * 1000000L}, NULL);
        }
    }
    return true;
}

bool gate_share_add(struct gate_share *share, size_t bytes)
{
    return await_room(share, bytes, ceiling_of(bytes, MEDIUM_CEILING), /* client */ NULL);
}

bool gate_share_add_event(struct gate_share *share, size_t bytes)
{
    return await_room(share, bytes, ceiling_of(bytes, LARGE_CEILING), /* client */ NULL);
}

static bool add_for_line(struct gate_share *share, size_t bytes, kv_client *client)
{
    return client == NULL ? try_add(share, bytes, SPARE_CEILING)
                          : await_room(share, bytes, ceiling_of(bytes, MEDIUM_CEILING), client);
}

void gate_share_release(struct gate_share *share, size_t kept_bytes)
{
    if (share->bytes >= kept_bytes + TRIMMED_BYTES_MIN) {
        (void)malloc_trim(0);
    }
    gate_share_set(share, kept_bytes);
}

void gate_share_set(struct gate_share *share, size_t bytes)
{
    share->gate->reserved_bytes += bytes - share->bytes;
    share->bytes = bytes;
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

static size_t count_reads(const kv_step *steps, uint32_t count)
{
    size_t reads = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (steps[i].code == KV_STEP_GET) {
            reads++;
        }
    }
    return reads;
}

size_t gate_answer_bytes(kv_op *op)
{
    size_t rows = (size_t)op->count + op->step_count + op->otherwise_count;
    size_t values = 0;
    if (op->code == KV_OP_SCAN || op->code == KV_OP_HISTORY) {
        op->limit = (uint32_t)least(op->limit, SCAN_ROWS_MAX);
        rows = op->limit == 0 ? KV_SCAN_ROWS_MAX : op->limit;
        values = op->limit == 0 ? 2 : least(rows, SCAN_VALUES_MAX); /* no limit: one page */
    } else if (op->code == KV_OP_MGET) {
        values = least(op->count, ANSWER_VALUES_MAX);
    } else if (op->code == KV_OP_TXN) {
        values = least(count_reads(op->steps, op->step_count) +
                           count_reads(op->otherwise, op->otherwise_count),
                       ANSWER_VALUES_MAX);
    } else {
        /* Calls that wait must not keep out the one that would wake them. */
        values = op->code == KV_OP_GET || (op->code == KV_OP_CALL && op->number == 0);
    }
    return values * LARGEST_BYTES + rows * ROW_BYTES + (size_t)4 * KV_ANSWER_VALUE_BYTES_MAX;
}

/* NOLINTNEXTLINE(misc-no-recursion): requests nest KVCTL_NESTING_MAX deep at most */
size_t gate_json_bytes(const json_t *json)
{
    json_t *parent = (json_t *)json; /* jansson iterates only over what may be changed */
    size_t bytes =
        (json_is_object(json) ? VALUE_BYTES : VALUE_BYTES / 3) + json_string_length(json);
    for (size_t i = 0; i < json_array_size(json); i++) {
        bytes += gate_json_bytes(json_array_get(json, i));
    }
    for (void *at = json_object_iter(parent); at != NULL; at = json_object_iter_next(parent, at)) {
        bytes += json_object_iter_key_len(at) + gate_json_bytes(json_object_iter_value(at));
    }
    return bytes;
}

enum gate_line gate_line_parse(struct gate_share *share, kv_slice line,
                               struct gate_line_options options, struct kvctl_operation *ret)
{
    const size_t before = share->bytes;
    const size_t values = 1 + format_json_scan_all(line).values;
    const size_t size = least(line.size, (size_t)KVCTL_LINE_BYTES_MAX); /* more is not parsed */
    if (values > VALUES_MAX) {
        (void)snprintf(ret->error, sizeof ret->error, "a request can have at most %d JSON values",
                       VALUES_MAX);
        return GATE_LINE_TOO_LARGE;
    }
    if (!add_for_line(share, PARSING_COPIES * size + values * VALUE_BYTES, options.client)) {
        return GATE_LINE_NO_ROOM;
    }
    const bool valid =
        kvctl_operation_parse_as(ret, options.op, (const char *)line.data, line.size);
    gate_share_set(share, before + FLYING_COPIES * size + values * VALUE_BYTES);
    if (!valid) {
        return GATE_LINE_INVALID;
    }
    if (options.sends_at_once && ret->op.code != KV_OP_SCAN) {
        return GATE_LINE_READY;
    }
    const size_t answer_bytes = gate_answer_bytes(&ret->op), line_bytes = share->bytes - before;
    if (try_add(share, answer_bytes,
                options.client == NULL ? SPARE_CEILING
                                       : ceiling_of(answer_bytes, MEDIUM_CEILING))) {
        return GATE_LINE_READY;
    }
    /* Lines that waited for more room while they kept theirs would wait for each other. */
    json_t *id = json_incref(ret->id);
    kvctl_operation_close(ret);
    ret->id = id;
    gate_share_set(share, before + gate_json_bytes(id));
    if (options.client == NULL || !add_for_line(share, line_bytes + answer_bytes, options.client)) {
        gate_share_set(share, before);
        return GATE_LINE_NO_ROOM;
    }
    kvctl_operation_close(ret);
    if (!kvctl_operation_parse_as(ret, options.op, (const char *)line.data, line.size)) {
        return GATE_LINE_INVALID;
    }
    gate_share_set(share, before + line_bytes + gate_answer_bytes(&ret->op));
    return GATE_LINE_READY;
}

json_t *gate_no_room_json(const struct kvctl_operation *operation)
{
    return json_pack("{sO? ss sn ss ss}", "id", operation->id, "status", "failed", "result",
                     "error", kv_status_name(KV_BUSY), "text", GATE_NO_ROOM);
}
