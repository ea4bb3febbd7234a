/* SPDX-License-Identifier: Apache-2.0 */
/* watch: the changes of keys, a line for each, until interrupted. Where they begin, where to go on and what is missing is no change, and goes to
 * stderr; with -o json it is an object among the others. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/format/change.h"
#include "client/request/request_watch.h"
#include "client/format/reserved.h"
#include "client/kvctl/cli/command.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"
#include "client/kvctl/cli/target.h"
#include "multicast/base/limits.h"

/* Between two looks at whether somebody wants it to end. */
#define WATCH_LOOK_MS 100

/* A partition that has not answered for so long is told of: a dead node and an election take less. */
#define WATCH_SILENCE_MS 5000

/* Changes that are collected while --list prints the rows. */
#define WATCH_BUFFER_BYTES ((size_t)64 * 1024 * 1024)

/* Where to go on, as --from takes it; frees `positions`, which is NULL if nowhere. */
static void tell_positions(const struct kvctl_options *options, json_t *positions,
                           const char *event)
{
    if (positions == NULL) {
        return;
    }
    if (fflush(stdout) != 0 || ferror(stdout) != 0) { /* The position lies beyond the output. */
        kvctl_warn(options,
                   "watch: %s with no position, because not all changes could be written; resume "
                   "from an earlier position, or use --list",
                   event);
    } else if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = format_event_json(event);
        json_object_set(json, "positions", positions);
        kvctl_print_json(stdout, json);
    } else {
        kvctl_note(options, "watch: %s; --from %s", event, json_string_value(positions));
    }
    json_decref(positions);
}

/* A row of --list is a change of no group. */
static void print_change(const struct kvctl_options *options, const kv_change *change)
{
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, change->group == 0
                                     ? kvctl_row_json(options->encoding, change)
                                     : format_change_json(options->encoding, change));
        return;
    }
    if (change->kind == KV_CHANGE_GAP) { /* also with -q: it is what a watcher must know */
        fprintf(stderr,
                "kvctl: watch: gap: group %u: changes from %llu to before %llu are no longer "
                "retained\n",
                change->group, (unsigned long long)change->index,
                (unsigned long long)change->first);
        return;
    }
    if (change->group == 0) {
        fputs("row", stdout);
    } else {
        printf("%u:%llu", change->group, (unsigned long long)change->index);
    }
    printf("\t%s\t", change->kind == KV_CHANGE_PUT ? "put" : "deleted");
    kvctl_print_bytes(options, change->key);
    printf("\t%llu", (unsigned long long)change->version);
    if (change->kind == KV_CHANGE_PUT) {
        fputc('\t', stdout);
        kvctl_print_bytes(options, change->value);
    }
    fputc('\n', stdout);
}

/* Tell which partitions have fallen silent, or answer again; *told: a bit for each that is known as silent. */
static void tell_silence(const struct kvctl_options *options, const kv_watch *watch, uint64_t *told)
{
    const uint32_t partitions = kv_watch_positions(watch, NULL, 0);
    for (uint32_t group = 1; group <= partitions; group++) {
        const bool silent = kv_watch_silence_ms(watch, group) >= WATCH_SILENCE_MS;
        if (silent == ((*told >> group & 1) != 0)) {
            continue;
        }
        *told ^= UINT64_C(1) << group;
        if (options->output == KVCTL_OUTPUT_JSON) {
            json_t *json = format_event_json(silent ? "silent" : "back");
            json_object_set_new(json, "group", json_integer(group));
            kvctl_print_json(stderr, json);
        }
        kvctl_note(options, "watch: partition %u %s", group,
                   silent ? "does not answer; retrying; see 'kvctl status'" : "answers again");
    }
}

/* Nodes also fall silent when they no longer take our certificate; only an operation tells that. */
static bool is_refused(kv_client *client)
{
    const kv_op probe = {.code = KV_OP_PARTITIONS,
                         .deadline_us = kv_now_us() + WATCH_SILENCE_MS * UINT64_C(1000)};
    return kv_execute(client, &probe, NULL) == KV_REFUSED;
}

static bool is_idle(const struct kvctl_options *options, uint64_t since_us)
{
    return options->timeout_ms > 0 && kv_now_us() - since_us >= options->timeout_ms * 1000;
}

static enum kvctl_exit fail_idle(const struct kvctl_options *options, uint64_t silent)
{
    return kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE, "watch: nothing has %s for %llu ms",
                      silent == 0 ? "changed" : "been received",
                      (unsigned long long)options->timeout_ms);
}

/* Until there were enough, or none for long, or somebody wants it to end. */
static enum kvctl_exit follow(const struct kvctl_options *options, struct request_watch *listing)
{
    uint64_t seen = 0, silent = 0, idle_since_us = kv_now_us();
    enum request_watched listed = REQUEST_WATCHED_END;
    kv_change change;
    while (!kvctl_interrupted() && !ferror(stdout)) {
        const uint64_t before = silent;
        listed = request_watch_next(listing, listed == REQUEST_WATCHED_NONE ? WATCH_LOOK_MS : 0,
                                    &change);
        switch (listed) {
        case REQUEST_WATCHED_ROW:
        case REQUEST_WATCHED_CHANGE:
            print_change(options, &change);
            seen += listed == REQUEST_WATCHED_CHANGE && change.kind != KV_CHANGE_GAP;
            break;
        case REQUEST_WATCHED_END:
            fputs(options->output == KVCTL_OUTPUT_JSON ? "" : "listed\n", stdout);
            tell_positions(options, request_watch_positions(listing), "listed");
            break;
        case REQUEST_WATCHED_HIDDEN:
            break;
        case REQUEST_WATCHED_NONE:
            (void)fflush(stdout);
            tell_silence(options, listing->watch, &silent);
            break;
        case REQUEST_WATCHED_FAILED:
            return kvctl_fail_status(options, listing->client, listing->status, "watch");
        }
        if (options->count > 0 && seen >= options->count) {
            return KVCTL_EXIT_OK;
        }
        if (silent > before && is_refused(listing->client)) {
            return kvctl_fail_status(options, listing->client, KV_REFUSED, "watch");
        }
        if (listed == REQUEST_WATCHED_CHANGE || listing->phase != REQUEST_WATCH_LIVE) {
            idle_since_us = kv_now_us();
        } else if (is_idle(options, idle_since_us)) {
            return fail_idle(options, silent);
        }
    }
    return kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_watch(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    struct request_watch_query request = {.all = kvctl_given(options, KVCTL_OPTION_ALL),
                                          .timeout_ms =
                                              kvctl_timeout_ms(options, KVCTL_TIMEOUT_MS_DEFAULT)};
    struct kv_buffer prefix = {0};
    kv_client *client = NULL;
    if (options->from != NULL &&
        !format_positions_parse(options->from, request.positions, &request.position_count)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "watch: --from takes GROUP:INDEX,..., such as 1:2048,2:4096, not '%s'",
                          options->from);
    }
    const bool lists = kvctl_given(options, KVCTL_OPTION_LIST);
    if (lists && options->from != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "watch: --list starts from now, so it takes no --from");
    }
    const char *why = "";
    if (arguments.count > 0 &&
        !format_decode(options->encoding,
                       kv_bytes_of(arguments.words[0], strlen(arguments.words[0])), &prefix,
                       &why)) {
        kv_buffer_close(&prefix);
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "watch: '%s' is not %s: %s",
                          arguments.words[0], format_encoding_name(options->encoding), why);
    }
    kvctl_catch_signals();
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code == KVCTL_EXIT_OK) {
        struct request_watch listing;
        request.prefix = kv_bytes_of(prefix.data, prefix.size);
        request.buffer_bytes = lists ? WATCH_BUFFER_BYTES : 0;
        const kv_status status = request_watch_open(&listing, client, &request);
        if (status == KV_OK) {
            tell_positions(options, request_watch_positions(&listing), "begins");
            code = follow(options, &listing);
            tell_positions(options, request_watch_positions(&listing), "ends");
        } else {
            code = kvctl_fail_status(options, client, status, "watch");
        }
        request_watch_close(&listing);
    }
    kv_client_close(&client);
    kv_buffer_close(&prefix);
    return kvctl_flush(options, code);
}
