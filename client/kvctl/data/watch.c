/* SPDX-License-Identifier: Apache-2.0 */
/* watch: the changes of keys, a line for each, until interrupted. Where they begin, where to go on and what is missing is no change, and goes to
 * stderr; with -o json it is an object among the others. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/format/change.h"
#include "client/kvctl/cli/standby.h"
#include "client/request/request_watch.h"
#include "client/format/reserved.h"
#include "client/kvctl/cli/command.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"
#include "client/kvctl/cli/target.h"
#include "multicast/base/limits.h"

/* Between two looks at whether somebody wants it to end. */
#define WATCH_LOOK_MS 100

/* The nodes have so long to say that they refuse this client. */
#define REFUSAL_US 5000000

/* Changes that are collected while --list prints the rows. */
#define WATCH_BUFFER_BYTES ((size_t)64 * 1024 * 1024)

/* Where to go on, as --from takes it; frees `positions`, which is NULL or empty if nowhere. */
static void tell_positions(const struct kvctl_options *options, json_t *positions,
                           const char *event)
{
    if (json_string_length(positions) == 0) {
        json_decref(positions);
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

static void print_field(const struct kvctl_options *options, kv_bytes bytes)
{
    fputc('\t', stdout);
    kvctl_print_bytes(options, bytes);
}

static void maybe_print_previous(const struct kvctl_options *options, kv_bytes key,
                                 const kv_change_details *details)
{
    if (details->existed) {
        fputs("previous", stdout);
        print_field(options, key);
        printf("\t%llu", (unsigned long long)details->previous_version);
        print_field(options, details->previous);
        fputc('\n', stdout);
    }
}

static void print_commit_change(const struct kvctl_options *options, const kv_commit_change *change)
{
    static const char *const words[] = {[KV_COMMIT_PUT] = "put",
                                        [KV_COMMIT_DELETED] = "deleted",
                                        [KV_COMMIT_DELETED_RANGE] = "deleted_range"};
    maybe_print_previous(options, change->key, &change->details);
    fputs(words[change->kind], stdout);
    print_field(options, change->key);
    if (change->kind != KV_COMMIT_DELETED) {
        print_field(options, change->kind == KV_COMMIT_PUT ? change->value : change->to);
    }
    fputs(change->details.expired ? "\texpired\n" : "\n", stdout);
}

static void print_commit(const struct kvctl_options *options, const struct request_watch *listing)
{
    const kv_commit *commit = &listing->commit;
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = request_watch_commit_json(listing, options->encoding);
        json_object_set_new(json, "positions", request_watch_positions(listing));
        kvctl_print_json(stdout, json);
        return;
    }
    for (uint32_t i = 0; i < commit->count; i++) {
        if (request_watch_shows(listing, &commit->changes[i])) {
            print_commit_change(options, &commit->changes[i]);
        }
    }
    if (!commit->gap) {
        printf("commit\t%llu\t%s\n", (unsigned long long)commit->version,
               kv_ordered_token(listing->ordered));
    }
}

/* A row of --list is a change of no group. */
static void print_change(const struct kvctl_options *options, const struct request_watch *listing,
                         const kv_change *change)
{
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, change->group == 0 ? kvctl_row_json(options->encoding, change)
                                                    : request_watch_change_json(
                                                          listing, options->encoding, change));
        return;
    }
    if (change->kind == KV_CHANGE_GAP) {
        return;
    }
    if (change->group == 0) {
        fputs("row", stdout);
    } else {
        maybe_print_previous(options, change->key, &listing->details);
        printf("%u:%llu", change->group, (unsigned long long)change->index);
    }
    printf("\t%s\t", change->kind == KV_CHANGE_PUT ? "put" : "deleted");
    kvctl_print_bytes(options, change->key);
    printf("\t%llu", (unsigned long long)change->version);
    if (change->kind == KV_CHANGE_PUT) {
        print_field(options, change->value);
    }
    fputs(listing->details.expired ? "\texpired\n" : "\n", stdout);
}

/* Tell which partitions have fallen silent, or answer again. */
static void tell_silence(const struct kvctl_options *options, struct request_watch *listing)
{
    for (json_t *json; (json = request_watch_silence_json(listing)) != NULL;) {
        const unsigned group = (unsigned)json_integer_value(json_object_get(json, "group"));
        if (options->output == KVCTL_OUTPUT_JSON) {
            kvctl_print_json(stderr, json);
        } else {
            json_decref(json);
        }
        kvctl_note(options, "watch: partition %u %s", group,
                   (listing->silent >> group & 1) != 0
                       ? "does not answer; retrying; see 'kvctl status'"
                       : "answers again");
    }
}

/* Nodes also fall silent when they no longer take our certificate; only an operation tells that. */
static bool is_refused(kv_client *client)
{
    const kv_op probe = {.code = KV_OP_PARTITIONS, .deadline_us = kv_now_us() + REFUSAL_US};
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

/* What lasts from one listing to the next. */
struct progress {
    uint64_t seen;
    bool lists_again;
};

/* `change` is NULL in an ordered watch. */
static enum kvctl_exit end_at_gap(const struct kvctl_options *options,
                                  const struct request_watch *listing, const kv_change *change,
                                  struct progress *progress)
{
    if (kvctl_given(options, KVCTL_OPTION_LIST)) {
        fputs(options->output == KVCTL_OUTPUT_JSON ? "" : "gap\n", stdout);
        kvctl_note(options, "watch: gap: changes were missed, so the keys are listed again");
        progress->lists_again = true;
        return KVCTL_EXIT_OK;
    }
    if (change == NULL) {
        return kvctl_fail(options, KVCTL_EXIT_LIMIT, "watch: gap: %s",
                          kv_client_error(listing->client));
    }
    if (change->first < change->index) {
        return kvctl_fail(options, KVCTL_EXIT_LIMIT,
                          "watch: gap: group %u: the position is not of this cluster's history; "
                          "begin again with --list",
                          change->group);
    }
    return kvctl_fail(options, KVCTL_EXIT_LIMIT,
                      "watch: gap: group %u: changes from %llu to before %llu are no longer "
                      "retained; use --list, which lists the keys again after a gap; only "
                      "--ordered reads a kept history",
                      change->group, (unsigned long long)change->index,
                      (unsigned long long)change->first);
}

/* Until there were enough, or none for long, or a gap, or somebody wants it to end. */
static enum kvctl_exit follow(const struct kvctl_options *options, struct request_watch *listing,
                              struct progress *progress)
{
    uint64_t idle_since_us = kv_now_us();
    enum request_watched listed = REQUEST_WATCHED_END;
    kv_change change;
    while (!kvctl_interrupted() && !ferror(stdout)) {
        const uint64_t before = listing->silent;
        listed = request_watch_next(listing, listed == REQUEST_WATCHED_NONE ? WATCH_LOOK_MS : 0,
                                    &change);
        switch (listed) {
        case REQUEST_WATCHED_ROW:
        case REQUEST_WATCHED_CHANGE:
            request_watch_lend(listing);
            print_change(options, listing, &change);
            if (change.kind == KV_CHANGE_GAP) {
                return end_at_gap(options, listing, &change, progress);
            }
            progress->seen += listed == REQUEST_WATCHED_CHANGE;
            break;
        case REQUEST_WATCHED_COMMIT:
            if (listing->silent != 0) {
                tell_silence(options, listing);
            }
            print_commit(options, listing);
            if (listing->commit.gap) {
                return end_at_gap(options, listing, /* change */ NULL, progress);
            }
            progress->seen++;
            break;
        case REQUEST_WATCHED_END:
            fputs(options->output == KVCTL_OUTPUT_JSON ? "" : "listed\n", stdout);
            tell_positions(options, request_watch_positions(listing), "listed");
            break;
        case REQUEST_WATCHED_HIDDEN:
            break;
        case REQUEST_WATCHED_NONE:
            (void)fflush(stdout);
            tell_silence(options, listing);
            break;
        case REQUEST_WATCHED_FAILED:
            return kvctl_fail_status(options, listing->client, listing->status, "watch");
        }
        if (options->count > 0 && progress->seen >= options->count) {
            return KVCTL_EXIT_OK;
        }
        if (listing->silent > before && is_refused(listing->client)) {
            return kvctl_fail_status(options, listing->client, KV_REFUSED, "watch");
        }
        if (listed == REQUEST_WATCHED_CHANGE || listed == REQUEST_WATCHED_COMMIT ||
            listing->phase != REQUEST_WATCH_LIVE) {
            idle_since_us = kv_now_us();
        } else if (is_idle(options, idle_since_us)) {
            return fail_idle(options, listing->silent);
        }
    }
    return kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : KVCTL_EXIT_OK;
}

static enum kvctl_exit read_query(const struct kvctl_options *options,
                                  struct request_watch_query *ret)
{
    const bool lists = kvctl_given(options, KVCTL_OPTION_LIST);
    *ret = (struct request_watch_query){.all = kvctl_given(options, KVCTL_OPTION_ALL),
                                        .ordered = kvctl_given(options, KVCTL_OPTION_ORDERED),
                                        .previous = kvctl_given(options, KVCTL_OPTION_PREVIOUS),
                                        .token = options->from,
                                        .timeout_ms =
                                            kvctl_timeout_ms(options, KVCTL_TIMEOUT_MS_DEFAULT),
                                        .buffer_bytes = lists ? WATCH_BUFFER_BYTES : 0};
    if (options->from != NULL && !ret->ordered &&
        !format_positions_parse(options->from, ret->positions, &ret->position_count)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "watch: --from takes GROUP:INDEX,..., such as 1:2048,2:4096, not '%s'%s",
                          options->from,
                          options->from[0] == 't' ? "; a token needs --ordered" : "");
    }
    if (lists && options->from != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "watch: --list starts from now, so it takes no --from");
    }
    if (options->since != NULL && (!ret->ordered || lists || options->from != NULL)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "watch: --since needs --ordered, and takes neither --list nor --from");
    }
    struct format_moment since;
    const enum kvctl_exit code = kvctl_read_moment(options, KVCTL_OPTION_SINCE, &since);
    ret->since_us = since.before_us;
    return code;
}

static enum kvctl_exit watch_once(const struct kvctl_options *options, kv_client *client,
                                  const struct request_watch_query *query,
                                  struct progress *progress)
{
    struct request_watch listing;
    enum kvctl_exit code;
    const kv_status status = request_watch_open(&listing, client, query);
    if (status == KV_OK && options->since != NULL) {
        uint8_t room[KV_KEY_BYTES_MAX];
        kvctl_warn_of_mirrored_time(options, client,
                                    wire_range_of_prefix(format_slice(query->prefix), room),
                                    query->since_us);
    }
    if (status == KV_OK) {
        tell_positions(options, request_watch_positions(&listing), "begins");
        code = follow(options, &listing, progress);
    } else {
        code = kvctl_fail_status(options, client, status, "watch");
    }
    if (status == KV_OK && !progress->lists_again) {
        tell_positions(options, request_watch_positions(&listing), "ends");
    }
    request_watch_close(&listing);
    return code;
}

enum kvctl_exit kvctl_run_watch(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    struct request_watch_query request;
    struct kv_buffer prefix = {0};
    kv_client *client = NULL;
    if (read_query(options, &request) != KVCTL_EXIT_OK) {
        return KVCTL_EXIT_USAGE;
    }
    if (arguments.count > 0 && strcmp(arguments.words[0], "keep-previous") == 0 &&
        !kvctl_given(options, KVCTL_OPTION_LITERAL)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "watch: keep-previous needs a PREFIX or --show; to watch the keys that "
                          "begin with that word, add --literal");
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
        struct progress progress = {.lists_again = true};
        request.prefix = kv_bytes_of(prefix.data, prefix.size);
        while (progress.lists_again) {
            progress.lists_again = false;
            code = watch_once(options, client, &request, &progress);
        }
    }
    kv_client_close(&client);
    kv_buffer_close(&prefix);
    return kvctl_flush(options, code);
}
