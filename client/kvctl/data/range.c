/* SPDX-License-Identifier: Apache-2.0 */
/* range: 'kvctl scan' and 'kvctl delete --prefix', which go through a range of keys page by page.
 * Each page is an operation of its own, with its own --timeout. */
#include <stdio.h>
#include <string.h>

#include "client/format/operation.h"
#include "client/kvctl/cli/standby.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/prefix_slips.h"
#include "client/kvctl/data/request.h"
#include "client/request/request_delete.h"
#include "client/request/request_prefix.h"
#include "client/request/request_range.h"
#include "client/format/shown.h"
#include "client/kvctl/cli/advice.h"
#include "client/kvctl/cli/fence.h"
#include "client/kvctl/cli/moment.h"
#include "client/kvctl/cli/target.h"

struct range {
    struct kvctl_request *request;
    kv_client *client;
    kv_snapshot *snapshot;      /* one that was asked for, or NULL */
    struct kvctl_moment moment; /* without that */
    struct kv_buffer last;      /* the key up to which it has come; empty: none */
    bool more;
    bool skips_reserved;
    struct kvctl_table table;
    json_t *json; /* the answer, with the rows of all pages */
    uint64_t deleted;
};

typedef enum kvctl_exit (*take_page)(struct range *range, const kv_result *page);

static kv_status read_page(void *context, const kv_op *op, kv_result **ret)
{
    struct range *range = context;
    return range->snapshot == NULL ? kvctl_read_in_moment(&range->moment, op, ret)
           : kvctl_interrupted()   ? KV_CLOSED
                                   : kv_snapshot_execute(range->snapshot, op, ret);
}

static struct request_range reader_of(const struct range *range, uint64_t limit)
{
    const struct kvctl_options *options = range->request->options;
    return (struct request_range){.reserved = range->skips_reserved ? REQUEST_RESERVED_SKIPPED
                                                                    : REQUEST_RESERVED_SHOWN,
                                  .limit = limit,
                                  .keys_only = kvctl_given(options, KVCTL_OPTION_KEYS_ONLY),
                                  .wants_json = options->output == KVCTL_OUTPUT_JSON,
                                  .encoding = options->encoding};
}

static void begin_reading(struct range *range, struct request_range *reader)
{
    const struct kvctl_options *options = range->request->options;
    const kv_op *asked = &range->request->op;
    const bool reverse = kvctl_given(options, KVCTL_OPTION_REVERSE);
    *reader = reader_of(range, options->limit == 0 ? UINT64_MAX : options->limit);
    if (range->snapshot == NULL) {
        kvctl_moment_init(&range->moment, options, range->client,
                          request_range_rows_wanted(reader));
        reader->moment = &range->moment.base;
    }
    request_range_begin(reader, &(kv_op){.code = reverse ? KV_OP_SCAN_REVERSE : KV_OP_SCAN,
                                         .from = asked->from,
                                         .to = asked->to});
}

/* Give the pages to `take`. A failure has been reported. */
static enum kvctl_exit walk(struct range *range, take_page take)
{
    struct request_range reader;
    kv_result *page = NULL;
    enum kvctl_exit code = KVCTL_EXIT_OK;
    begin_reading(range, &reader);
    uint64_t start_us = kv_now_us();
    while (code == KVCTL_EXIT_OK && !ferror(stdout) &&
           request_range_next(&reader, read_page, range, &page)) {
        code = take(range, page);
        kvctl_request_tell(range->request, page, start_us);
        if (kv_result_count(page) > 0) {
            const kv_bytes last = kv_result_key(page, kv_result_count(page) - 1);
            kv_buffer_clear(&range->last);
            kv_buffer_append(&range->last, last.data, last.size);
        }
        start_us = kv_now_us();
    }
    kv_result_free(page);
    kvctl_moment_close(&range->moment);
    range->more = reader.more;
    range->json = reader.json;
    return reader.status == KV_OK
               ? code
               : kvctl_request_fail(range->request, range->client, reader.status, NULL);
}

static enum kvctl_exit run(const struct kvctl_command *command, const struct kvctl_options *options,
                           enum kvctl_exit (*work)(struct range *range))
{
    struct range range = {.request = kvctl_request_new(command, options), .table.columns = 2};
    enum kvctl_exit code = kvctl_request_build(range.request);
    code = code == KVCTL_EXIT_OK ? kvctl_connect_any(options, &range.client) : code;
    code = code == KVCTL_EXIT_OK ? kvctl_flush(options, work(&range)) : code;
    kv_client_close(&range.client);
    kv_buffer_close(&range.last);
    kvctl_request_destroy(&range.request);
    return code;
}

/* ---- scan ---- */

/* Frees the JSON. */
static void print_json(const struct range *range, json_t *json)
{
    json_object_update_missing_new(json, kvctl_request_json(range->request, KV_OK, NULL));
    kvctl_print_json(stdout, json);
}

static void print_keys(struct range *range, const kv_result *page)
{
    const struct kvctl_options *options = range->request->options;
    if (options->output == KVCTL_OUTPUT_TABLE && range->table.cell_count == 0) {
        range->table.columns = 1;
        kvctl_table_add(&range->table, "KEY");
    }
    for (uint32_t i = 0; i < kv_result_count(page); i++) {
        if (options->output == KVCTL_OUTPUT_TABLE) {
            kvctl_table_add_bytes(&range->table, options, kv_result_key(page, i));
        } else {
            kvctl_print_bytes(options, kv_result_key(page, i));
            fputc('\n', stdout);
        }
    }
}

static enum kvctl_exit print_page(struct range *range, const kv_result *page)
{
    const enum kvctl_output output = range->request->options->output;
    if (output == KVCTL_OUTPUT_JSON) {
        return KVCTL_EXIT_OK;
    }
    if (kvctl_given(range->request->options, KVCTL_OPTION_KEYS_ONLY)) {
        print_keys(range, page);
    } else if (output == KVCTL_OUTPUT_TABLE) {
        kvctl_table_add_rows(&range->table, range->request, page);
    } else {
        kvctl_print_pairs(range->request, page);
    }
    return KVCTL_EXIT_OK;
}

static bool can_be_typed(kv_bytes bytes)
{
    struct kv_buffer text = {0};
    format_show(KVCTL_SHOWN_LINE, bytes, &text);
    const bool same = text.size == bytes.size;
    kv_buffer_close(&text);
    return same;
}

void kvctl_advise_next_page(const struct kvctl_request *request, kv_bytes last,
                            const kv_snapshot *snapshot)
{
    static const bool replaced[KVCTL_OPTIONS] = {KVCTL_WITH(AT), KVCTL_WITH(SNAPSHOT),
                                                 KVCTL_WITH(AFTER), KVCTL_WITH(PREFIX),
                                                 KVCTL_WITH(ENCODING)};
    const struct kvctl_options *options = request->options;
    const kv_bytes bound = options->prefix != NULL                      ? request->prefix
                           : kvctl_given(options, KVCTL_OPTION_REVERSE) ? request->op.from
                                                                        : request->op.to;
    const bool keeps =
        options->encoding != KVCTL_ENCODING_UTF8 || (can_be_typed(last) && can_be_typed(bound));
    const enum kvctl_encoding encoding = keeps ? options->encoding : KVCTL_ENCODING_ESCAPE;
    fflush(stdout);
    fprintf(stderr, "kvctl: %s: there are more rows; go on with: kvctl %s", request->command->name,
            request->command->name);
    kvctl_advise_given(options, replaced);
    if (snapshot != NULL) {
        kvctl_advise_option(KVCTL_OPTION_AT, kv_snapshot_name(snapshot));
    }
    if (encoding != KVCTL_ENCODING_UTF8) {
        fprintf(stderr, " --encoding %s", format_encoding_name(encoding));
    }
    kvctl_advise_word(" --after", encoding, last);
    if (options->prefix == NULL && kvctl_given(options, KVCTL_OPTION_REVERSE)) {
        kvctl_advise_word(" --", encoding, bound);
    } else if (bound.size > 0) {
        kvctl_advise_word(options->prefix != NULL ? " --prefix" : " -- ''", encoding, bound);
    }
    fputc('\n', stderr);
}

static enum kvctl_exit list(struct range *range)
{
    const struct kvctl_options *options = range->request->options;
    const kv_snapshot *named = range->snapshot;
    struct kvctl_renewer renewer = {0};
    kvctl_snapshot_keep(options, range->snapshot, &renewer);
    const enum kvctl_exit code = walk(range, print_page);
    kvctl_snapshot_let_go(&renewer);
    kvctl_table_print(&range->table, stdout);
    if (range->json != NULL && named != NULL && range->more) {
        json_object_set_new(range->json, "snapshot", json_string(kv_snapshot_name(named)));
    }
    if (range->json != NULL) {
        print_json(range, range->json);
    } else if (range->more && range->last.size > 0 && !kvctl_given(options, KVCTL_OPTION_QUIET) &&
               !ferror(stdout) && !kvctl_interrupted() &&
               (code == KVCTL_EXIT_OK || named == NULL)) {
        kvctl_advise_next_page(range->request, kv_bytes_of(range->last.data, range->last.size),
                               named);
    }
    return code;
}

static enum kvctl_exit count_keys(struct range *range)
{
    struct kvctl_request *request = range->request;
    struct request_range answer = reader_of(range, 0);
    request->op.code = KV_OP_COUNT;
    const kv_status status = request_range_read(&answer, &request->op, read_page, range);
    if (status == KV_OK && request->options->output == KVCTL_OUTPUT_JSON) {
        print_json(range, json_incref(answer.json));
    } else if (status == KV_OK) {
        printf("%lld\n", (long long)answer.count);
    }
    json_decref(answer.json);
    return status == KV_OK ? KVCTL_EXIT_OK
                           : kvctl_request_fail(request, range->client, status, NULL);
}

/* --after only continues a scan, so it does not count as a lower bound. */
static bool skips_reserved(const struct kvctl_request *request)
{
    const struct kvctl_arguments bounds = kvctl_arguments_of(request->command, request->options);
    const bool has_from = bounds.count > 0 && bounds.words[0][0] != '\0';
    if (kvctl_given(request->options, KVCTL_OPTION_ALL)) {
        return false;
    }
    return format_skips_reserved(has_from ? request->op.from : request->prefix);
}

static enum kvctl_exit scan(struct range *range)
{
    const struct kvctl_request *request = range->request;
    const char *at = request->at_us == 0 ? request->options->at : NULL;
    const bool counts = kvctl_given(request->options, KVCTL_OPTION_COUNT_ONLY);
    kv_status status = KV_OK;
    range->skips_reserved = skips_reserved(request);
    if (request->at_us != 0) {
        status = kv_snapshot_open_at(range->client, request->op.from, request->op.to,
                                     request->at_us, &range->snapshot);
        if (status == KV_OK) {
            const struct wire_range keys = {format_slice(request->op.from),
                                            format_slice(request->op.to)};
            kvctl_warn_of_mirrored_time(request->options, range->client, keys, request->at_us);
        }
    } else if (at != NULL) {
        status = kv_snapshot_attach(range->client, at, &range->snapshot);
    } else if (counts || kvctl_given(request->options, KVCTL_OPTION_SNAPSHOT)) {
        status =
            kv_snapshot_open(range->client, request->op.from, request->op.to, 0, &range->snapshot);
    }
    const enum kvctl_exit code = status != KV_OK
                                     ? kvctl_request_fail(request, range->client, status, NULL)
                                 : counts ? count_keys(range)
                                          : list(range);
    if (at == NULL && (!range->more || code != KVCTL_EXIT_OK)) {
        /* An unfinished scan keeps its snapshot, so that it can be continued. */
        kv_snapshot_close(&range->snapshot);
    }
    kv_snapshot_detach(&range->snapshot);
    return code;
}

enum kvctl_exit kvctl_run_scan(const struct kvctl_command *command,
                               const struct kvctl_options *options)
{
    const bool counts = kvctl_given(options, KVCTL_OPTION_COUNT_ONLY);
    const bool opens = kvctl_given(options, KVCTL_OPTION_SNAPSHOT);
    const bool is_loose =
        kvctl_given(options, KVCTL_OPTION_STALE) || kvctl_given(options, KVCTL_OPTION_NO_SNAPSHOT);
    if ((opens && options->at != NULL) || (counts && options->limit != 0) ||
        (is_loose && (opens || counts || options->at != NULL))) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "scan: --snapshot, --at and --count-only take neither --stale nor --no-snapshot; "
            "--snapshot takes no --at, and --count-only no --limit");
    }
    return run(command, options, scan);
}

/* ---- delete --prefix ---- */

static kv_status tell_page(void *request, const kv_result *page, uint64_t start_us)
{
    kvctl_request_tell(request, page, start_us);
    return KV_OK;
}

static enum kvctl_exit find_targets(const struct range *range, struct request_targets *ret)
{
    const struct kvctl_request *request = range->request;
    const kv_slice prefix = format_slice(request->prefix);
    uint32_t databases = 0;
    const enum kvctl_exit code = kvctl_check_databases(
        request->options, range->client, prefix,
        "add --with-databases to delete those too, or --skip-databases to leave them", &databases);
    const struct wire_range first = {format_slice(request->op.from), format_slice(request->op.to)};
    request_targets_init(ret, first, prefix, databases);
    return code;
}

static enum kvctl_exit delete_pages(struct range *range, struct wire_range keys)
{
    struct kvctl_request *request = range->request;
    struct request_caller caller = kvctl_caller_of(range->client);
    struct request_deletion deletion = {.range = keys,
                                        .fence = kvctl_fence(),
                                        .token = request->op.token,
                                        .no_wait = request->op.no_wait,
                                        .only_counts =
                                            kvctl_given(request->options, KVCTL_OPTION_DRY_RUN),
                                        .on_page = tell_page,
                                        .context = request};
    const kv_status status = request_delete_pages(&caller, &deletion);
    kvctl_keep_reason(&caller);
    range->deleted += deletion.deleted;
    if (deletion.is_frozen) {
        return kvctl_fail(request->options, KVCTL_EXIT_AUTH,
                          "delete: REFUSED: " REQUEST_MEETS_FROZEN);
    }
    return status == KV_OK ? KVCTL_EXIT_OK
                           : kvctl_request_fail(request, range->client, status, NULL);
}

static enum kvctl_exit delete_atomically(struct range *range, const struct request_targets *targets)
{
    kv_result *result = NULL;
    kv_op op = range->request->op;
    kv_step parts[REQUEST_TARGET_STEPS_MAX];
    const uint32_t count = request_targets_steps(targets, parts);
    range->request->op.code = KV_OP_DELETE_RANGE;
    op = count == 1 ? range->request->op
                    : (kv_op){.code = KV_OP_TXN,
                              .steps = parts,
                              .step_count = count,
                              .token = op.token,
                              .no_wait = op.no_wait};
    const kv_status status = kvctl_execute(range->client, &op, &result);
    range->deleted = (uint64_t)(status != KV_OK ? 0
                                : count == 1    ? kv_result_number(result)
                                                : request_deleted_count(result, 0, count));
    kv_result_free(result);
    return status == KV_OK ? KVCTL_EXIT_OK
                           : kvctl_request_fail(range->request, range->client, status, NULL);
}

static enum kvctl_exit delete_all(struct range *range)
{
    const struct kvctl_options *options = range->request->options;
    const bool dry = kvctl_given(options, KVCTL_OPTION_DRY_RUN);
    if (range->request->prefix.size == 0) { /* as a variable that is not set makes it */
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "delete: an empty --prefix would match all keys; nothing was deleted");
    }
    const bool atomic = kvctl_given(options, KVCTL_OPTION_ATOMIC) && !dry;
    struct request_targets *targets = kv_alloc(sizeof *targets);
    enum kvctl_exit code = find_targets(range, targets);
    if (code == KVCTL_EXIT_OK && atomic) {
        code = delete_atomically(range, targets);
    }
    for (uint32_t i = 0; code == KVCTL_EXIT_OK && !atomic && i < targets->count; i++) {
        code = delete_pages(range, targets->ranges[i]);
    }
    kv_free(targets);
    const json_int_t count = (json_int_t)range->deleted;
    if (code != KVCTL_EXIT_OK) {
        return dry || count == 0
                   ? code
                   : kvctl_fail(options, code,
                                "delete: %lld keys were already deleted; run the same command to "
                                "delete the rest",
                                count);
    }
    code = dry ? code : kvctl_finish_erasure(options, range->client, range->request->prefix);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss sI sb}", "op", "delete", "status", "ok",
                                           "deleted", count, "dry_run", dry));
    } else if (dry || !kvctl_given(options, KVCTL_OPTION_QUIET)) {
        printf("%s %lld key%s\n", dry ? "would delete" : "deleted", count, count == 1 ? "" : "s");
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_delete(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    const bool has_keys = kvctl_arguments_of(command, options).count > 0;
    const int choices = kvctl_given(options, KVCTL_OPTION_WITH_DATABASES) +
                        kvctl_given(options, KVCTL_OPTION_SKIP_DATABASES);
    if (has_keys == (options->prefix != NULL) || choices > 1 ||
        (has_keys && (kvctl_given(options, KVCTL_OPTION_DRY_RUN) ||
                      kvctl_given(options, KVCTL_OPTION_ATOMIC) || choices > 0))) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "usage: kvctl delete KEY..., or kvctl delete --prefix TEXT [--dry-run] "
                          "[--atomic] [--with-databases|--skip-databases]");
    }
    return has_keys ? kvctl_run_data(command, options) : run(command, options, delete_all);
}
