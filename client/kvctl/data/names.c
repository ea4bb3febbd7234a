/* SPDX-License-Identifier: Apache-2.0 */
/* names: 'kvctl ls' lists the next level of names below a prefix. */
#include "client/kvctl/cli/moment.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"
#include "client/request/request_level.h"

struct listing {
    const struct kvctl_options *options;
    kv_client *client;
    struct kvctl_moment moment;
    struct request_level level;
};

static enum kvctl_exit list(struct listing *listing, kv_bytes prefix)
{
    const struct kvctl_options *options = listing->options;
    struct request_level *level = &listing->level;
    json_t *names = options->output == KVCTL_OUTPUT_JSON ? json_array() : NULL;
    level->front = prefix.size;
    level->separators = options->separators != NULL ? options->separators : KVCTL_SEPARATORS;
    level->hidden = format_hidden_range(!format_skips_reserved(prefix));
    kvctl_moment_init(&listing->moment, options, listing->client, KV_MOMENT_ALL_ROWS);
    kv_cursor_init_prefix(&level->cursor, kvctl_read_in_moment, &listing->moment, KV_OP_KEYS,
                          prefix);
    bool more = request_level_next(level);
    for (uint64_t count = 0;
         more && (options->limit == 0 || count < options->limit) && !ferror(stdout); count++) {
        if (names != NULL) {
            json_array_append_new(names,
                                  format_bytes_json(options->encoding, format_bytes(level->name)));
        } else {
            kvctl_print_bytes(options, format_bytes(level->name));
            putchar('\n');
        }
        more = request_level_next(level);
    }
    const kv_status status = kv_cursor_finish(&level->cursor);
    kvctl_moment_close(&listing->moment);
    if (status != KV_OK) {
        json_decref(names);
        return kvctl_fail_status(options, listing->client, status, "ls");
    }
    if (names != NULL) {
        kvctl_print_json(stdout, json_pack("{ss ss so sb}", "op", "ls", "status", "ok", "result",
                                           names, "more", more));
    } else if (more && fflush(stdout) == 0) {
        kvctl_note(options, "ls: there are more names; raise --limit, or leave it out");
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_names(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    struct listing listing = {.options = options};
    struct kv_buffer prefix = {0};
    enum kvctl_exit code = kvctl_read_level(command, options, &prefix);
    code = code == KVCTL_EXIT_OK ? kvctl_connect_any(options, &listing.client) : code;
    code = code == KVCTL_EXIT_OK ? list(&listing, kv_bytes_of(prefix.data, prefix.size)) : code;
    kv_client_close(&listing.client);
    kv_buffer_close(&prefix);
    return kvctl_flush(options, code);
}
