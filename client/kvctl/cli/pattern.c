/* SPDX-License-Identifier: Apache-2.0 */
/* pattern: see the header. */
#include "client/kvctl/cli/pattern.h"

#include "client/kvctl/cli/report.h"
#include "client/kvctl/cli/target.h"
#include "client/request/request_prefix.h"

static bool has_pattern(const struct kvctl_command *command, const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (kvctl_given(options, KVCTL_OPTION_LITERAL) || options->encoding != KVCTL_ENCODING_UTF8) {
        return false;
    }
    for (uint32_t i = 0; i < options->prefix_count; i++) {
        if (request_is_pattern(kv_slice_of_text(options->prefixes[i]))) {
            return true;
        }
    }
    for (uint32_t i = 0; i < options->borrowed_count && options->call_count > 0; i++) {
        if (request_is_pattern(kv_slice_of_text(options->borrowed[i].key))) {
            return true;
        }
    }
    return kvctl_takes_prefix(command) && arguments.count > 0 &&
           request_is_pattern(kv_slice_of_text(arguments.words[0]));
}

static kv_status find_key(const struct kvctl_options *options, kv_client *client, kv_slice prefix)
{
    uint8_t end[KV_KEY_BYTES_MAX];
    kv_result *page = nullptr;
    if (prefix.size > KV_KEY_BYTES_MAX) {
        return KV_NOT_FOUND;
    }
    const struct wire_range range = wire_range_of_prefix(prefix, end);
    const kv_op op = {.code = KV_OP_KEYS,
                      .number = KV_SCAN_LOOSE,
                      .from = format_bytes(range.from),
                      .to = format_bytes(range.to),
                      .limit = 1,
                      .stale_ok = kvctl_given(options, KVCTL_OPTION_STALE)};
    const kv_status status = kvctl_execute(client, &op, &page);
    const bool is_empty = status == KV_OK && kv_result_count(page) == 0;
    kv_result_free(page);
    return is_empty ? KV_NOT_FOUND : status;
}

static enum kvctl_exit refuse_pattern(const struct kvctl_command *command,
                                      const struct kvctl_options *options)
{
    return kvctl_fail(options, KVCTL_EXIT_USAGE,
                      "%s: " REQUEST_PATTERN_TEXT ", or add "
                      "--literal if the keys contain the * itself",
                      command->name);
}

enum kvctl_exit kvctl_pattern_check(const struct kvctl_command *command,
                                    const struct kvctl_options *options)
{
    if (!has_pattern(command, options)) {
        return KVCTL_EXIT_OK;
    }
    if (!command->reads_prefix) {
        return refuse_pattern(command, options);
    }
    kv_client *client = nullptr;
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    const char *prefix =
        options->prefix != NULL ? options->prefix : kvctl_arguments_of(command, options).words[0];
    const kv_status status = find_key(options, client, kv_slice_of_text(prefix));
    if (status == KV_NOT_FOUND) {
        code = refuse_pattern(command, options);
    } else if (status != KV_OK) {
        code = kvctl_fail_status(options, client, status, command->name);
    }
    kv_client_close(&client);
    return code;
}
