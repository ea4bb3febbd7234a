/* SPDX-License-Identifier: Apache-2.0 */
/* libkv_driver: runs commands of harness.py with libkv, on the endpoints of its first argument. A
 * command is a row of `commands`. Keys and values are texts. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/kv.h"
#include "multicast/base/assert.h"

#define ITEMS_MAX 2048

static kv_client *client;

static void say(const char *kind, json_t *value)
{
    json_t *line = json_pack("{so}", kind, value);
    KV_ASSERT(json_dumpf(line, stdout, 0) == 0 && puts("") >= 0 && fflush(stdout) == 0);
    json_decref(line);
}

static kv_bytes bytes_of(const json_t *text)
{
    return kv_bytes_of(json_string_value(text), json_string_length(text));
}

static json_t *text_of(kv_bytes bytes)
{
    return json_stringn(bytes.size == 0 ? "" : bytes.data, bytes.size);
}

static uint32_t ttl_of(const json_t *fields)
{
    return (uint32_t)(1000 * json_number_value(json_object_get(fields, "ttl")));
}

static kv_token lease_of(const json_t *fields)
{
    const char *text = json_string_value(json_object_get(fields, "lease"));
    if (text == NULL) {
        return (kv_token){0};
    }
    char *dot = NULL;
    const uint64_t clock = strtoull(text, &dot, 10);
    return (kv_token){clock, (uint32_t)strtoul(dot + 1, NULL, 10)};
}

/* Return an operation with all fields that the line has. Its arrays last until the next call. */
static kv_op op_of(kv_op_code code, const json_t *line)
{
    static kv_bytes keys[ITEMS_MAX], values[ITEMS_MAX];
    const json_t *list = json_object_get(line, "keys");
    const char *by = json_string_value(json_object_get(line, "by"));
    const kv_op op = {.code = code,
                      .key = bytes_of(json_object_get(line, "key")),
                      .value = bytes_of(json_object_get(line, "value")),
                      .number = by == NULL ? 0 : strtoll(by, NULL, 10),
                      .keys = keys,
                      .values = values,
                      .count = (uint32_t)json_array_size(list),
                      .ttl_ms = ttl_of(line),
                      .session = lease_of(line)};
    KV_ASSERT(op.count <= ITEMS_MAX);
    for (uint32_t i = 0; i < op.count; i++) {
        keys[i] = bytes_of(json_array_get(list, i));
        values[i] = op.value;
    }
    return op;
}

static json_t *entry_of(const kv_result *result, uint32_t row)
{
    return !kv_result_present(result, row)
               ? json_null()
               : json_pack("{so so}", "key", text_of(kv_result_key(result, row)), "value",
                           text_of(kv_result_value(result, row)));
}

static kv_status run_op(kv_op_code code, const json_t *line, json_t **ret)
{
    const kv_op op = op_of(code, line);
    kv_result *result = NULL;
    const kv_status status = kv_execute(client, &op, &result);
    if (code == KV_OP_INCR) {
        *ret = json_sprintf("%" PRId64, kv_result_number(result));
    } else if (code == KV_OP_MGET) {
        *ret = json_array();
        for (uint32_t row = 0; row < kv_result_count(result); row++) {
            json_array_append_new(*ret, entry_of(result, row));
        }
    } else {
        *ret = entry_of(result, 0);
    }
    kv_result_free(result);
    return code == KV_OP_GET && status == KV_NOT_FOUND ? KV_OK : status;
}

static kv_step step_of(const json_t *words)
{
    static const char *const names[] = {
        [KV_STEP_GET] = "get",        [KV_STEP_PUT] = "put",
        [KV_STEP_DELETE] = "delete",  [KV_STEP_PUT_IF_ABSENT] = "put-if-absent",
        [KV_STEP_INCR] = "incr",      [KV_STEP_APPEND] = "append",
        [KV_STEP_REPLACE] = "replace"};
    kv_step step = {.key = bytes_of(json_array_get(words, 1)),
                    .value = bytes_of(json_array_get(words, 2)),
                    .number = json_integer_value(json_array_get(words, 2))};
    for (size_t code = 0; code < sizeof names / sizeof *names; code++) {
        if (names[code] != NULL &&
            strcmp(names[code], json_string_value(json_array_get(words, 0))) == 0) {
            step.code = (kv_step_code)code;
        }
    }
    return step;
}

static kv_status run_txn(kv_op_code code, const json_t *line, json_t **ret)
{
    static kv_step steps[2 * ITEMS_MAX];
    static uint32_t rows[ITEMS_MAX];
    const json_t *then = json_object_get(line, "then");
    kv_op op = op_of(code, line);
    op.steps = steps;
    KV_ASSERT(json_array_size(then) <= ITEMS_MAX);
    for (size_t i = 0; i < json_array_size(then); i++) {
        const json_t *words = json_array_get(then, i);
        const json_t *own = json_array_get(words, json_array_size(words) - 1);
        const kv_step step = step_of(words);
        rows[i] = op.step_count;
        steps[op.step_count++] = step;
        if (json_is_object(own)) {
            steps[op.step_count++] = lease_of(own).clock != 0
                                         ? kv_step_lease(step.key, lease_of(own))
                                         : kv_step_number(KV_STEP_LAST, step.key, ttl_of(own));
        }
    }
    kv_result *result = NULL;
    const kv_status status = kv_execute(client, &op, &result);
    json_t *values = json_array();
    for (size_t i = 0; i < json_array_size(then); i++) {
        const bool is_present = kv_result_present(result, rows[i]);
        json_array_append_new(values,
                              is_present ? text_of(kv_result_value(result, rows[i])) : json_null());
    }
    *ret = json_pack("{sb so}", "held", kv_result_number(result) == 1, "values", values);
    kv_result_free(result);
    return status;
}

static kv_status run_items(kv_op_code code, const json_t *line, json_t **ret)
{
    char room[ITEMS_MAX];
    const kv_bytes prefix = bytes_of(json_object_get(line, "prefix"));
    KV_ASSERT(prefix.size <= sizeof room);
    const kv_op op = {.code = code, .from = prefix, .to = kv_prefix_end(prefix, room)};
    json_int_t slow_rows = json_integer_value(json_object_get(line, "slow_rows"));
    kv_cursor *cursor = NULL;
    kv_status status = kv_cursor_open(client, &op, &cursor);
    *ret = json_array();
    for (const kv_result *page = NULL; status == KV_OK && kv_cursor_next(cursor, &page);) {
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            json_array_append_new(*ret, entry_of(page, row));
            if (slow_rows-- > 0) {
                (void)kv_client_run(client, 1000);
            }
        }
    }
    status = status == KV_OK ? kv_cursor_status(cursor) : status;
    kv_cursor_close(&cursor);
    return status;
}

static kv_status run_lease(kv_op_code, const json_t *line, json_t **ret)
{
    kv_token lease = {0};
    const kv_status status = kv_session_open(client, ttl_of(line), &lease);
    *ret = json_sprintf("%" PRIu64 ".%" PRIu32, lease.clock, lease.group);
    return status;
}

static kv_status run_wait_call(kv_op_code code, const json_t *line, json_t **ret)
{
    const kv_op op = {.code = code,
                      .key = bytes_of(json_object_get(line, "key")),
                      .expect = bytes_of(json_object_get(line, "procedure")),
                      .number = 1000 * json_integer_value(json_object_get(line, "wait"))};
    *ret = json_null();
    return kv_execute(client, &op, NULL);
}

static void add_value(void *values, kv_status status, kv_result *result)
{
    json_array_append_new(values,
                          status == KV_OK ? text_of(kv_result_value(result, 0)) : json_null());
}

/* Submit a put and a get of each key at once, and give what the gets have read. */
static kv_status run_pipeline(kv_op_code code, const json_t *line, json_t **ret)
{
    const kv_op all = op_of(code, line);
    kv_status status = KV_OK;
    *ret = json_array();
    for (uint32_t i = 0; i < all.count && status == KV_OK; i++) {
        const kv_op get = {.code = KV_OP_GET, .key = all.keys[i]};
        status = kv_submit(client, &(kv_op){code, .key = get.key, .value = all.value}, NULL, NULL);
        status = status == KV_OK ? kv_submit(client, &get, add_value, *ret) : status;
    }
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
    return status;
}

/* `run` sets its result also after a failure. */
static const struct command {
    const char *name;
    kv_op_code code;
    kv_status (*run)(kv_op_code code, const json_t *line, json_t **ret);
} commands[] = {
    {"get", KV_OP_GET, run_op},
    {"mget", KV_OP_MGET, run_op},
    {"put", KV_OP_PUT, run_op},
    {"mput", KV_OP_MPUT, run_op},
    {"incr", KV_OP_INCR, run_op},
    {"txn", KV_OP_TXN, run_txn},
    {"items", KV_OP_SCAN, run_items},
    {"lease", KV_OP_SESSION, run_lease},
    {"wait_call", KV_OP_CALL, run_wait_call},
    {"pipeline", KV_OP_PUT, run_pipeline},
};

static json_t *execute(const json_t *line)
{
    const struct command *command = commands;
    while (strcmp(command->name, json_string_value(json_object_get(line, "op"))) != 0) {
        command++;
        KV_ASSERT(command < commands + sizeof commands / sizeof *commands);
    }
    json_t *result = NULL;
    const kv_status status = command->run(command->code, line, &result);
    if (status == KV_OK) {
        return result;
    }
    json_decref(result);
    say("text", json_sprintf("%s: %s", kv_status_text(status), kv_client_error(client)));
    return json_pack("{ss ss sb}", "error", kv_status_name(status), "code", kv_status_name(status),
                     "not_executed", !kv_status_in_doubt(status));
}

int main(int argc, char **argv)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = 30000};
    KV_ASSERT(argc > 1);
    if (kv_client_open(argv[1], &options, &client) != KV_OK) {
        fprintf(stderr, "%s\n", kv_client_error(NULL));
        return 1;
    }
    char *text = NULL;
    for (size_t room = 0; getline(&text, &room, stdin) > 0;) {
        json_t *line = json_loads(text, 0, NULL);
        say("result", execute(line));
        json_decref(line);
    }
    free(text);
    kv_client_close(&client);
    return 0;
}
