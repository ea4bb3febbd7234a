/* SPDX-License-Identifier: Apache-2.0 */
/* history: 'kvctl history', which is an ordered watch that ends at the present. */
#include "client/format/reserved.h"
#include "client/kvctl/cli/standby.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/request.h"
#include "client/kvctl/history/history_commands.h"
#include "client/lib/history/kv_past.h"
#include "client/request/request_watch.h"

/* The loop checks this often whether it has been interrupted. */
#define POLL_MS 100

static void print_line(const struct kvctl_options *options, uint64_t time_us, const char *word,
                       kv_bytes key, const kv_bytes *value)
{
    printf("%s\t%s\t", kv_time_text(time_us).text, word);
    kvctl_print_bytes(options, key);
    if (value != NULL) {
        fputc('\t', stdout);
        kvctl_print_bytes(options, *value);
    }
    fputc('\n', stdout);
}

static void print_commit(const struct kvctl_options *options, const struct request_watch *listing)
{
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, request_watch_commit_json(listing, options->encoding));
        return;
    }
    for (uint32_t i = 0; i < listing->commit.count; i++) {
        const kv_commit_change *change = &listing->commit.changes[i];
        const kv_change_details *details = &change->details;
        const bool puts = change->kind == KV_COMMIT_PUT;
        if (!request_watch_shows(listing, change)) {
            continue;
        }
        if (details->existed) {
            print_line(options, details->previous_version, "previous", change->key,
                       &details->previous);
        }
        print_line(options, listing->commit.version,
                   puts               ? "put"
                   : details->expired ? "expired"
                                      : "deleted",
                   change->key, puts ? &change->value : NULL);
    }
}

static enum kvctl_exit list(const struct kvctl_options *options, struct request_watch *listing)
{
    enum request_watched listed = REQUEST_WATCHED_NONE;
    uint64_t commits = 0;
    while (listed != REQUEST_WATCHED_END && !ferror(stdout)) {
        listed = request_watch_next(listing, POLL_MS, &(kv_change){0});
        if (listing->commit.gap) {
            return kvctl_fail(options, KVCTL_EXIT_LIMIT,
                              "history: the listing is incomplete, because the next changes have "
                              "just been discarded, or are too large; try a later --since%s",
                              listing->previous ? ", or without --previous" : "");
        }
        if (listing->status != KV_OK) {
            return kvctl_fail_status(options, listing->client, listing->status, "history");
        }
        if (kvctl_interrupted()) {
            return KVCTL_EXIT_INTERRUPTED;
        }
        if (listed == REQUEST_WATCHED_COMMIT) {
            print_commit(options, listing);
            commits++;
        }
    }
    if (commits == 0) {
        kvctl_note(options, "history: no change is recorded%s",
                   options->prefix == NULL ? " for this key; for a prefix, use --prefix" : "");
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_history(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    struct kvctl_selection selection;
    kv_client *client = NULL;
    kvctl_catch_signals();
    enum kvctl_exit code = kvctl_read_selection(command, options, &selection);
    code = code == KVCTL_EXIT_OK ? kvctl_connect_any(options, &client) : code;
    if (code == KVCTL_EXIT_OK) {
        const struct request_watch_query query = {
            .prefix = format_bytes(kv_buffer_slice(&selection.name)),
            .ordered = true,
            .previous = kvctl_given(options, KVCTL_OPTION_PREVIOUS),
            .since_us = selection.since.before_us,
            .history = {.until_us =
                            selection.until.last_us != 0 ? selection.until.last_us : UINT64_MAX,
                        .key_bytes = options->prefix == NULL ? selection.name.size : 0},
            .timeout_ms = kvctl_timeout_ms(options, KVCTL_TIMEOUT_MS_DEFAULT)};
        struct request_watch listing;
        const kv_status status = request_watch_open(&listing, client, &query);
        if (status == KV_OK && (options->since != NULL || options->until != NULL)) {
            uint8_t room[KV_KEY_BYTES_MAX];
            const kv_slice name = kv_buffer_slice(&selection.name);
            kvctl_warn_of_mirrored_time(options, client, wire_range_of_prefix(name, room),
                                        options->since != NULL ? query.since_us
                                                               : selection.until.last_us);
        }
        code = status == KV_OK ? list(options, &listing)
                               : kvctl_fail_status(options, client, status, "history");
        request_watch_close(&listing);
    }
    kv_client_close(&client);
    kv_buffer_close(&selection.name);
    return kvctl_flush(options, code);
}
