/* SPDX-License-Identifier: Apache-2.0 */
/* data: get, put, ... : their results to stdout, in the form of -o. */
#include <stdio.h>
#include <string.h>

#include "client/format/operation.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"
#include "client/format/shown.h"

void kvctl_table_add_rows(struct kvctl_table *table, const struct kvctl_request *request,
                          const kv_result *result)
{
    if (table->cell_count == 0) {
        kvctl_table_add(table, "KEY");
        kvctl_table_add(table, "VALUE");
    }
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        const bool keyed = request->op.code != KV_OP_GET;
        const bool present = kv_result_present(result, i);
        kvctl_table_add_bytes(table, request->options,
                              keyed ? kv_result_key(result, i) : request->op.key);
        kvctl_table_add_bytes(table, request->options,
                              present ? kv_result_value(result, i) : kv_bytes_of(NULL, 0));
    }
}

void kvctl_print_pairs(const struct kvctl_request *request, const kv_result *result)
{
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        if (kv_result_present(result, i)) {
            kvctl_print_bytes(request->options, kv_result_key(result, i));
            fputc('\t', stdout);
            kvctl_print_bytes(request->options, kv_result_value(result, i));
            fputc('\n', stdout);
        }
    }
}

static void print_text(const struct kvctl_request *request, kv_status status,
                       const kv_result *result)
{
    const kv_op_code code = request->op.code;
    if (code == KV_OP_INCR) {
        printf("%lld\n", (long long)kv_result_number(result));
    } else if (code == KV_OP_CALL) {
        kvctl_print_bytes(request->options, kv_result_value(result, 0));
        fputs(kvctl_given(request->options, KVCTL_OPTION_RAW) ? "" : "\n", stdout);
    } else if (format_is_write(code)) {
        if (status == KV_OK && !kvctl_given(request->options, KVCTL_OPTION_QUIET)) {
            printf("OK\n");
        }
    } else if (request->options->output == KVCTL_OUTPUT_TABLE) {
        struct kvctl_table table = {.columns = 2};
        kvctl_table_add_rows(&table, request, result);
        kvctl_table_print(&table, stdout);
    } else if (code == KV_OP_GET) {
        kvctl_print_bytes(request->options, kv_result_value(result, 0));
        if (!kvctl_given(request->options, KVCTL_OPTION_RAW)) {
            fputc('\n', stdout);
        }
    } else {
        kvctl_print_pairs(request, result);
    }
}

/* Tell a key that was not done, and why. */
static void note_key(const struct kvctl_request *request, uint32_t i, const char *why)
{
    struct kv_buffer key = {0};
    format_show(KVCTL_SHOWN_EXACT, request->keys[i], &key);
    kvctl_note(request->options, "%s: %s: %.*s", request->command->name, why, (int)key.size,
               key.size == 0 ? "" : (const char *)key.data);
    kv_buffer_close(&key);
}

/* Rows that are not there, and keys that could not be deleted, are told. An
 * mget with an absent key ends with NOT_FOUND: what was found is printed all the same. */
static enum kvctl_exit note_rows(const struct kvctl_request *request, kv_status status,
                                 const kv_result *result)
{
    enum kvctl_exit code = format_exit_of(status, format_is_write(request->op.code));
    for (uint32_t i = 0; i < kv_result_count(result) && request->op.code == KV_OP_MGET; i++) {
        if (!kv_result_present(result, i)) {
            note_key(request, i, kv_status_text(KV_NOT_FOUND));
            code = KVCTL_EXIT_NOT_FOUND;
        }
    }
    for (uint32_t i = 0; i < kv_result_places(result) && status != KV_OK; i++) {
        if (kv_result_place(result, i).status != KV_OK) {
            note_key(request, i, kv_status_text(kv_result_place(result, i).status));
        }
    }
    if (status == KV_LOCK_LOST && kvctl_locked_text(status)[0] != '\0') {
        kvctl_note(request->options, "%s: %s", request->command->name, kvctl_locked_text(status));
    }
    return code;
}

static enum kvctl_exit print_result(const struct kvctl_request *request, kv_status status,
                                    const kv_result *result)
{
    if (request->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, kvctl_request_json(request, status, result));
    } else {
        print_text(request, status, result);
    }
    return note_rows(request, status, result);
}

enum kvctl_exit kvctl_run_data(const struct kvctl_command *command,
                               const struct kvctl_options *options)
{
    return kvctl_run_request(command, options, print_result);
}

enum kvctl_exit kvctl_run_create(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    static const char *const meant[][2] = {
        {"partition", "partition add"}, {"user", "user add"}, {"node", "node add"},
        {"cluster", "cluster start"},   {"backup", "backup"}, {"service", "service deploy"}};
    const char *key = kvctl_arguments_of(command, options).words[0];
    for (size_t i = 0;
         i < sizeof meant / sizeof meant[0] && !kvctl_given(options, KVCTL_OPTION_LITERAL); i++) {
        const size_t size = strlen(meant[i][0]);
        if (strncmp(key, meant[i][0], size) == 0 &&
            (key[size] == '\0' || strcmp(key + size, "s") == 0)) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "create: this makes only keys; for a %s, see 'kvctl help %s'; for "
                              "the key '%s', add --literal",
                              meant[i][0], meant[i][1], key);
        }
    }
    return kvctl_run_data(command, options);
}

static enum kvctl_exit print_ttl(const struct kvctl_request *request, kv_status status,
                                 const kv_result *result)
{
    const long long ms = request_fence_stops(kvctl_fence(), &request->op)
                             ? kv_result_ttl(result, 0)
                             : kv_result_number(result);
    if (request->options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = kvctl_request_json(request, status, result);
        json_object_set_new(json, "op", json_string("ttl"));
        json_object_set_new(json, "ttl_ms", ms < 0 ? json_null() : json_integer(ms));
        json_object_set_new(json, "session", json_boolean(ms < -1));
        kvctl_print_json(stdout, json);
    } else if (ms < 0) {
        puts(ms == -1 ? "none" : "session");
    } else {
        printf("%lldms\n", ms);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_ttl(const struct kvctl_command *command,
                              const struct kvctl_options *options)
{
    return kvctl_run_request(command, options, print_ttl);
}
