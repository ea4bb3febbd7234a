/* SPDX-License-Identifier: Apache-2.0 */
/* txn_command: kvctl txn: its result to stdout. */
#include <stdio.h>

#include "client/request/request_range.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"

static const struct kvctl_options *hex_options(void)
{
    static struct kvctl_options options; /* too large for the stack, or for the program file */
    options.encoding = KVCTL_ENCODING_HEX;
    return &options;
}

/* The branch, and a row for each of its steps: the key, and the value if the step has told one. */
static void print_text(const struct kvctl_request *request, bool held, const kv_result *result)
{
    const struct kvctl_options *options = request->options;
    const struct kvctl_options *in_hex = hex_options();
    const uint32_t count = kv_result_count(result);
    struct kvctl_table table = {.columns = 3};
    const enum kvctl_txn_part part = held ? KVCTL_TXN_THEN : KVCTL_TXN_ELSE;
    printf("%s\n", held ? "then" : "else");
    if (options->output == KVCTL_OUTPUT_TABLE && count > 0) {
        kvctl_table_add(&table, "STEP");
        kvctl_table_add(&table, "KEY");
        kvctl_table_add(&table, "VALUE");
    }
    for (uint32_t i = 0; i < count; i++) {
        const bool present = kv_result_present(result, i);
        char room[KVCTL_DELETED_TEXT_BYTES];
        kv_bytes value = present ? kv_result_value(result, i) : kv_bytes_of(NULL, 0);
        if (i > 0 && format_txn_is_continued(&request->txn, part, i - 1)) {
            continue;
        }
        if (format_txn_is_continued(&request->txn, part, i) &&
            request->txn.steps[part][i].code == KV_STEP_DELETE_RANGE) {
            value = kvctl_deleted_text(result, i, room);
        }
        const bool known = i < request->txn.counts[part];
        const bool is_version = known && request->txn.steps[part][i].code == KV_STEP_STAT;
        value = is_version ? kv_result_version(result, i) : value;
        if (options->output == KVCTL_OUTPUT_TABLE) {
            kvctl_table_add(&table, "%s",
                            known ? format_step_form_of(request->txn.steps[part][i].code)->word
                                  : "");
            kvctl_table_add_bytes(&table, options, kv_result_key(result, i));
            kvctl_table_add_bytes(&table, is_version ? in_hex : options, value);
            continue;
        }
        kvctl_print_bytes(options, kv_result_key(result, i));
        if (present) {
            fputc('\t', stdout);
            kvctl_print_bytes(is_version ? in_hex : options, value);
        }
        fputc('\n', stdout);
    }
    if (table.cell_count > 0) {
        kvctl_table_print(&table, stdout);
    }
}

static enum kvctl_exit print_result(const struct kvctl_request *request, kv_status status,
                                    const kv_result *result)
{
    const bool held = kv_result_number(result) != 0;
    if (request->options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = kvctl_request_json(request, status, result);
        kvctl_txn_join_rows(&request->txn, result, request->options->encoding, json);
        kvctl_print_json(stdout, json);
    } else {
        print_text(request, held, result);
    }
    if (held || request->txn.has_else) {
        return KVCTL_EXIT_OK;
    }
    kvctl_note(request->options,
               "txn: the guards do not hold, and there is no else; nothing was changed");
    return KVCTL_EXIT_CONDITION;
}

enum kvctl_exit kvctl_run_txn(const struct kvctl_command *command,
                              const struct kvctl_options *options)
{
    return kvctl_run_request(command, options, print_result);
}
