/* SPDX-License-Identifier: Apache-2.0 */
/* watch: the changes of keys, a line for each, until interrupted. Where they begin, where to go on and what is missing is no change, and goes to
 * stderr; with -o json it is an object among the others. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/format/change.h"
#include "client/format/listing.h"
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
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = kvctl_event_json(event);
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
        kvctl_print_json(stdout, change->group == 0 ? kvctl_row_json(options->encoding, change)
                                                    : kvctl_change_json(options->encoding, change));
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
            json_t *json = kvctl_event_json(silent ? "silent" : "back");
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

/* A watch without a prefix leaves the gateway's reserved keys out. Its first word is "watch". */
static bool is_left_out(const struct kvctl_options *options, const kv_change *change)
{
    const bool has_prefix = options->argument_count > 1 && options->arguments[1][0] != '\0';
    return !has_prefix && !kvctl_given(options, KVCTL_OPTION_ALL) && kvctl_changes_reserved(change);
}

/* Print the rows, and the changes that were collected meanwhile; *seen counts those. */
static enum kvctl_exit list(const struct kvctl_options *options, kv_client *client,
                            struct kvctl_listing *listing, uint64_t *seen)
{
    kv_change change;
    while (!kvctl_interrupted() && !ferror(stdout) &&
           (options->count == 0 || *seen < options->count)) {
        switch (kvctl_listing_next(listing, &change)) {
        case KVCTL_LISTED_ROW:
        case KVCTL_LISTED_CHANGE:
            if (is_left_out(options, &change)) {
                break;
            }
            print_change(options, &change);
            *seen += change.group != 0 && change.kind != KV_CHANGE_GAP;
            break;
        case KVCTL_LISTED_END:
            fputs(options->output == KVCTL_OUTPUT_JSON ? "" : "listed\n", stdout);
            tell_positions(options, kvctl_listing_positions(listing, listing->watch), "listed");
            break;
        case KVCTL_LISTED_DONE:
            return KVCTL_EXIT_OK;
        case KVCTL_LISTED_FAILED:
            return kvctl_fail_status(options, client, listing->status, "watch");
        }
    }
    return KVCTL_EXIT_OK;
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
static enum kvctl_exit follow(const struct kvctl_options *options, kv_client *client,
                              kv_watch *watch, uint64_t seen)
{
    uint64_t silent = 0, idle_since_us = kv_now_us();
    kv_change change;
    while (!kvctl_interrupted() && !ferror(stdout) &&
           (options->count == 0 || seen < options->count)) {
        if (kv_client_is_turned_away(client) || kv_client_is_orphaned(client)) {
            return kvctl_fail_status(options, client, KV_REFUSED, "watch");
        }
        if (kv_client_is_out_of_memory(client)) {
            return kvctl_fail_status(options, client, KV_CLOSED, "watch");
        }
        if (!kv_watch_next(watch, /* timeout_ms */ 0, &change)) {
            (void)fflush(stdout);
            const uint64_t before = silent;
            tell_silence(options, watch, &silent);
            if (silent > before && is_refused(client)) {
                return kvctl_fail_status(options, client, KV_REFUSED, "watch");
            }
            if (!kv_watch_next(watch, WATCH_LOOK_MS, &change)) {
                if (is_idle(options, idle_since_us)) {
                    return fail_idle(options, silent);
                }
                continue;
            }
        }
        if (is_left_out(options, &change)) {
            if (is_idle(options, idle_since_us)) {
                return fail_idle(options, silent);
            }
            continue;
        }
        print_change(options, &change);
        idle_since_us = kv_now_us();
        seen += change.kind != KV_CHANGE_GAP;
        if (options->count > 0 && seen >= options->count) {
            return KVCTL_EXIT_OK;
        }
    }
    return kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_watch(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    kv_watch_position positions[KV_GROUPS_MAX];
    uint32_t count = 0;
    struct kv_buffer prefix = {0};
    kv_client *client = NULL;
    kv_watch *watch = NULL;
    if (options->from != NULL && !kvctl_positions_parse(options->from, positions, &count)) {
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
        !kvctl_decode(options->encoding,
                      kv_bytes_of(arguments.words[0], strlen(arguments.words[0])), &prefix, &why)) {
        kv_buffer_close(&prefix);
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "watch: '%s' is not %s: %s",
                          arguments.words[0], kvctl_encoding_name(options->encoding), why);
    }
    kvctl_catch_signals();
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code == KVCTL_EXIT_OK) {
        const kv_bytes watched = kv_bytes_of(prefix.data, prefix.size);
        struct kvctl_listing listing = {0};
        uint64_t seen = 0;
        const kv_status status =
            lists ? kvctl_listing_open(&listing, client, watched, WATCH_BUFFER_BYTES, &watch)
                  : kv_watch_open(client, watched, positions, count,
                                  kvctl_timeout_ms(options, KVCTL_TIMEOUT_MS_DEFAULT), &watch);
        if (status == KV_OK) {
            tell_positions(options, kvctl_listing_positions(&listing, watch), "begins");
            code = list(options, client, &listing, &seen);
            code = code == KVCTL_EXIT_OK ? follow(options, client, watch, seen) : code;
            tell_positions(options, kvctl_listing_positions(&listing, watch), "ends");
        } else {
            code = kvctl_fail_status(options, client, status, "watch");
        }
        kvctl_listing_close(&listing);
    }
    kv_watch_close(&watch);
    kv_client_close(&client);
    kv_buffer_close(&prefix);
    return kvctl_flush(options, code);
}
