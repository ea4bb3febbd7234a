/* SPDX-License-Identifier: Apache-2.0 */
/* placed_keys: 'kvctl where' and 'kvctl move', of named keys or of a prefix. Both first ask the
 * oracle where the keys are. A prefix goes page by page, and each page has its own --timeout. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "client/format/operation.h"
#include "client/kvctl/admin/admin_commands.h"
#include "client/kvctl/admin/elastic.h"
#include "client/kvctl/cli/progress.h"
#include "client/kvctl/data/request.h"
#include "client/lib/kv_pages.h"
#include "client/request/request_range.h"
#include "partition/command/call.h"

/* Without a terminal, progress is a line at this interval. */
#define TELL_US 5000000

/* Somebody else may move a key between the question and the move. `from` is then where it was. */
struct movement {
    uint32_t from, to;
    kv_status status;
};

/* The request has the keys that are being worked on. */
struct job {
    struct kvctl_request *request;
    kv_client *client;
    kv_result *places; /* the oracle's answer for those keys */
    kv_result *moved;  /* the last answer to a move */
    struct kvctl_table table;
    json_t *json;
    uint64_t count;        /* keys that were shown or moved */
    uint64_t stayed;       /* keys that were in their place already */
    struct kv_buffer last; /* the last key that was shown */
    bool is_cut_short;     /* by --limit */
    struct kvctl_progress progress;
    struct movement movements[KV_COMMAND_KEYS_MAX];
    kv_bytes sent[KV_COMMAND_KEYS_MAX];
};

typedef enum kvctl_exit job_step(struct job *job);

static bool has(const struct job *job, enum kvctl_option option)
{
    return kvctl_given(job->request->options, option);
}

static kv_status execute(void *job, const kv_op *op, kv_result **ret)
{
    return kvctl_execute(((struct job *)job)->client, op, ret);
}

/* A question is never in doubt, so a failure must not be reported as one of a move. */
static enum kvctl_exit check_question(struct job *job, kv_status status)
{
    if (status == KV_OK) {
        return KVCTL_EXIT_OK;
    }
    job->request->op.code = KV_OP_WHERE;
    return kvctl_request_fail(job->request, job->client, status, NULL);
}

static enum kvctl_exit locate(struct job *job)
{
    kv_op where = job->request->op;
    where.code = KV_OP_WHERE;
    kv_result_free(job->places);
    job->places = NULL;
    return check_question(job, execute(job, &where, &job->places));
}

/* A page with its values is at most as large as one move can be. */
static enum kvctl_exit walk(struct job *job, job_step *take)
{
    struct kvctl_request *request = job->request;
    struct request_range reader = {.reserved = format_skips_reserved(request->prefix)
                                                   ? REQUEST_RESERVED_SKIPPED
                                                   : REQUEST_RESERVED_SHOWN,
                                   .limit = UINT64_MAX,
                                   .keys_only = request->op.code == KV_OP_WHERE};
    kv_result *page = NULL;
    enum kvctl_exit code = KVCTL_EXIT_OK;
    request_range_begin(&reader,
                        &(kv_op){KV_OP_SCAN, .number = KV_SCAN_LOOSE, .from = request->op.from,
                                 .to = request->op.to, .partition = request->op.partition});
    while (code == KVCTL_EXIT_OK && !job->is_cut_short && !ferror(stdout) &&
           request_range_next(&reader, execute, job, &page)) {
        request->op.keys = request->keys;
        request->op.count = kv_result_count(page);
        for (uint32_t i = 0; i < request->op.count; i++) {
            request->keys[i] = kv_result_key(page, i);
        }
        if (request->op.count > 0) {
            code = locate(job);
            code = code == KVCTL_EXIT_OK ? take(job) : code;
        }
        request->op.count = 0;
    }
    kv_result_free(page);
    return code == KVCTL_EXIT_OK ? check_question(job, reader.status) : code;
}

static enum kvctl_exit run(const struct kvctl_command *command, const struct kvctl_options *options,
                           job_step *work)
{
    struct job *job = kv_alloc_zero(1, sizeof *job);
    job->request = kvctl_request_new(command, options);
    enum kvctl_exit code = kvctl_request_build(job->request);
    code = code == KVCTL_EXIT_OK ? kvctl_connect_any(options, &job->client) : code;
    code = code == KVCTL_EXIT_OK ? kvctl_flush(options, work(job)) : code;
    kv_result_free(job->places);
    kv_result_free(job->moved);
    kv_buffer_close(&job->last);
    kv_client_close(&job->client);
    kvctl_request_destroy(&job->request);
    kv_free(job);
    return code;
}

static enum kvctl_exit run_on_tags(struct kvctl_command command,
                                   const struct kvctl_options *options, enum kvctl_elastic_act act)
{
    command.detail = (int)act;
    return kvctl_run_elastic(&command, options);
}

/* The table stays empty unless -o asks for one. */
static struct kvctl_table begin_table(const struct kvctl_options *options,
                                      const char *const heads[4])
{
    struct kvctl_table table = {.columns = 4};
    for (unsigned i = 0; i < table.columns && options->output == KVCTL_OUTPUT_TABLE; i++) {
        kvctl_table_add(&table, "%s", heads[i]);
    }
    return table;
}

/* ---- where ---- */

static const char *const PLACE_HEADS[] = {"KEY", "PARTITION", "PLACE", "EXISTS"};

static void print_place(const struct kvctl_request *request, kv_bytes key, kv_place place,
                        struct kvctl_table *table)
{
    const struct kvctl_options *options = request->options;
    const uint32_t named = kvctl_arguments_of(request->command, options).count;
    if (options->output == KVCTL_OUTPUT_TABLE) {
        kvctl_table_add_bytes(table, options, key);
        kvctl_table_add(table, "%u", place.partition);
        kvctl_table_add(table, "%s", place.version != 0 ? "placed" : "home");
        kvctl_table_add(table, "%s", place.version != 0 || named == 0 ? "yes" : "unknown");
        return;
    }
    if (named != 1 || !kvctl_given(options, KVCTL_OPTION_QUIET)) {
        kvctl_print_bytes(options, key);
        fputc('\t', stdout);
    }
    printf("%u\n", place.partition);
}

static enum kvctl_exit print_where(const struct kvctl_request *request, kv_status status,
                                   const kv_result *result)
{
    if (request->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, kvctl_request_json(request, status, result));
        return KVCTL_EXIT_OK;
    }
    struct kvctl_table table = begin_table(request->options, PLACE_HEADS);
    for (uint32_t i = 0; i < kv_result_places(result); i++) {
        print_place(request, request->keys[i], kv_result_place(result, i), &table);
    }
    kvctl_table_print(&table, stdout);
    return KVCTL_EXIT_OK;
}

static void copy_item(json_t *to, const json_t *from, const char *array, uint32_t i)
{
    json_array_append(json_object_get(to, array), json_array_get(json_object_get(from, array), i));
}

static enum kvctl_exit show_page(struct job *job)
{
    const struct kvctl_request *request = job->request;
    const uint64_t limit =
        request->options->limit != 0 ? request->options->limit : KV_SCAN_ROWS_MAX;
    json_t *page = job->json != NULL ? kvctl_request_json(request, KV_OK, job->places) : NULL;
    for (uint32_t i = 0; i < request->op.count; i++) {
        const kv_place place = kv_result_place(job->places, i);
        if (place.version == 0 && has(job, KVCTL_OPTION_PLACED)) {
            continue;
        }
        if (job->count == limit) {
            job->is_cut_short = true;
            break;
        }
        job->count++;
        kv_buffer_clear(&job->last);
        kv_buffer_append(&job->last, request->keys[i].data, request->keys[i].size);
        if (page != NULL) {
            copy_item(job->json, page, "keys", i);
            copy_item(job->json, page, "result", i);
        } else {
            print_place(request, request->keys[i], place, &job->table);
        }
    }
    json_decref(page);
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit show_prefix(struct job *job)
{
    const struct kvctl_options *options = job->request->options;
    job->table = begin_table(options, PLACE_HEADS);
    if (options->output == KVCTL_OUTPUT_JSON) {
        job->json = kvctl_request_json(job->request, KV_OK, NULL);
        json_object_update_new(job->json, json_pack("{s[] s[]}", "result", "keys"));
    }
    const enum kvctl_exit code = walk(job, show_page);
    kvctl_table_print(&job->table, stdout);
    if (job->json != NULL && code == KVCTL_EXIT_OK) {
        json_object_set_new(job->json, "more", json_boolean(job->is_cut_short));
        kvctl_print_json(stdout, json_incref(job->json));
    } else if (job->is_cut_short && !has(job, KVCTL_OPTION_QUIET)) {
        kvctl_advise_next_page(job->request, kv_bytes_of(job->last.data, job->last.size), NULL);
    }
    json_decref(job->json);
    return code;
}

enum kvctl_exit kvctl_run_where(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    const bool has_keys = kvctl_arguments_of(command, options).count > 0;
    const bool has_tags = kvctl_given(options, KVCTL_OPTION_TAGS);
    const bool has_range = options->prefix != NULL || options->after != NULL ||
                           options->limit != 0 || kvctl_given(options, KVCTL_OPTION_PLACED);
    if (has_keys + has_tags + has_range != 1) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "usage: kvctl where KEY..., kvctl where --prefix TEXT [--placed], or "
                          "kvctl where --tags");
    }
    if (has_tags) {
        return run_on_tags(*command, options, KVCTL_ELASTIC_WHERE_TAGS);
    }
    return has_keys ? kvctl_run_request(command, options, print_where)
                    : run(command, options, show_prefix);
}

/* ---- move ---- */

/* Only the oracle knows the home of a key whose bucket is split, so a key at home stays put. */
static void plan(struct job *job)
{
    const struct kvctl_request *request = job->request;
    for (uint32_t i = 0; i < request->op.count; i++) {
        const kv_place place = kv_result_place(job->places, i);
        uint32_t to = request->op.partition;
        if (to == 0) {
            to = place.version == 0 ? place.partition
                                    : kv_client_home_of(job->client, request->keys[i]);
        }
        job->movements[i] = (struct movement){place.partition, to, KV_OK};
    }
}

static bool is_moving(struct movement movement)
{
    return movement.status == KV_OK && movement.from != movement.to;
}

/* A named key is sent even if it is in its place, because the answer says whether it exists. */
static bool goes_to(const struct job *job, uint32_t i, uint32_t partition)
{
    return job->movements[i].to == partition &&
           (!has(job, KVCTL_OPTION_PREFIX) || job->movements[i].from != partition);
}

/* One lock refuses a whole MOVE, so its halves are sent again until only locked keys are left. */
static kv_status mark_unlocked(struct job *job, kv_op op, uint32_t *locked)
{
    const kv_bytes *end = op.keys + op.count;
    size_t step = op.count;
    while (op.keys < end) {
        op.count = (uint32_t)MIN(step, (size_t)(end - op.keys));
        const kv_status status = execute(job, &op, NULL);
        if (status == KV_LOCKED && op.count > 1) {
            step = op.count / 2;
        } else if (status == KV_OK || status == KV_LOCKED || status == KV_NOT_FOUND) {
            *locked += status == KV_LOCKED;
            op.keys += op.count;
            step = status == KV_LOCKED ? 1 : 2 * step;
        } else {
            return status;
        }
    }
    return KV_OK;
}

/* [planner.md, PB7] The planner must also learn whether the keys may move that are in their place
 * already. A lock on one of them does not fail the command. */
static enum kvctl_exit mark_staying(struct job *job, uint32_t partition)
{
    const struct kvctl_request *request = job->request;
    kv_op op = {KV_OP_MOVE, .keys = job->sent, .partition = partition, .no_wait = true};
    op.number = has(job, KVCTL_OPTION_HOME) ? KV_MOVE_RELEASE : 0;
    for (uint32_t i = 0; i < request->op.count; i++) {
        if (job->movements[i].to == partition && !goes_to(job, i, partition)) {
            job->sent[op.count++] = request->keys[i];
        }
    }
    uint32_t locked = 0;
    const kv_status status = mark_unlocked(job, op, &locked);
    if (locked > 0) {
        kvctl_warn(request->options,
                   "move: the planner has not learnt of this command for %u of the keys that are "
                   "in partition %u already, because of a lock; repeat it when the lock has ended",
                   locked, partition);
    }
    return status == KV_OK ? KVCTL_EXIT_OK : kvctl_request_fail(request, job->client, status, NULL);
}

static enum kvctl_exit move_to(struct job *job, uint32_t partition)
{
    const struct kvctl_request *request = job->request;
    kv_op op = {KV_OP_MOVE, .keys = job->sent, .partition = partition};
    op.number = has(job, KVCTL_OPTION_HOME) ? KV_MOVE_RELEASE : 0;
    for (uint32_t i = 0; i < request->op.count; i++) {
        if (goes_to(job, i, partition)) {
            job->sent[op.count++] = request->keys[i];
        }
    }
    if (op.count == 0) {
        return KVCTL_EXIT_OK;
    }
    kv_result_free(job->moved);
    job->moved = NULL;
    const kv_status status = execute(job, &op, &job->moved);
    if (kv_result_places(job->moved) != op.count) {
        return kvctl_request_fail(request, job->client, status, NULL);
    }
    for (uint32_t i = 0, next = 0; i < request->op.count; i++) {
        if (goes_to(job, i, partition)) {
            job->movements[i].status = kv_result_place(job->moved, next++).status;
            job->count += is_moving(job->movements[i]);
        }
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit carry_out(struct job *job)
{
    enum kvctl_exit code = KVCTL_EXIT_OK;
    for (uint32_t partition = 1; partition < KV_GROUPS_MAX && code == KVCTL_EXIT_OK; partition++) {
        code = move_to(job, partition);
        code = code == KVCTL_EXIT_OK ? mark_staying(job, partition) : code;
    }
    return code;
}

/* A dry run must not promise what the oracle would refuse. */
static enum kvctl_exit rehearse(struct job *job)
{
    bool has_tag = false;
    for (uint32_t i = 0; i < job->request->op.count; i++) {
        const kv_bytes key = job->request->keys[i];
        if (is_moving(job->movements[i])) {
            job->count++;
            has_tag = has_tag || wire_has_tag(kv_slice_of(key.data, key.size));
        }
    }
    struct wire_directory *map = kv_alloc(sizeof *map);
    const bool is_refused =
        has_tag && kv_directory_get(job->client, map) == KV_OK && map->homes.tags;
    kv_free(map);
    return !is_refused
               ? KVCTL_EXIT_OK
               : kvctl_fail(job->request->options, format_exit_of(KV_REFUSED, /* write */ false),
                            "move: a key with a hash tag cannot leave its tag's partition; "
                            "'kvctl move --tag' moves the whole tag");
}

/* A failure's own message is about the last command, and earlier ones may have moved keys. */
static enum kvctl_exit fail_midway(const struct job *job, enum kvctl_exit code)
{
    if (job->count == 0 || has(job, KVCTL_OPTION_DRY_RUN)) {
        return code;
    }
    return kvctl_fail(job->request->options, code,
                      "move: %" PRIu64
                      " of the keys moved before that; run the same command to move the rest",
                      job->count);
}

/* The oracle knows only of placed keys that they exist. Unlike a get, a scan waits for no lock. */
static enum kvctl_exit find_missing(struct job *job)
{
    struct kv_buffer end = {0};
    kv_status status = KV_OK;
    for (uint32_t i = 0; i < job->request->op.count && status == KV_OK; i++) {
        const kv_bytes key = job->request->keys[i];
        kv_result *page = NULL;
        kv_buffer_clear(&end);
        if (kv_result_place(job->places, i).version == 0 && format_key_after(key, &end)) {
            status =
                execute(job, &(kv_op){KV_OP_SCAN, .from = key, .to = {end.data, end.size}}, &page);
            job->movements[i].status = kv_result_count(page) > 0 ? KV_OK : KV_NOT_FOUND;
        }
        kv_result_free(page);
    }
    kv_buffer_close(&end);
    return status == KV_OK ? rehearse(job) : check_question(job, status);
}

static void print_movements_json(const struct job *job, kv_status status)
{
    const bool is_dry = has(job, KVCTL_OPTION_DRY_RUN);
    const char *moves = is_dry ? "would_move" : "moved";
    json_t *json = kvctl_request_json(job->request, status, is_dry ? job->places : job->moved);
    json_t *verdicts = json_array();
    for (uint32_t i = 0; i < job->request->op.count; i++) {
        const struct movement movement = job->movements[i];
        json_array_append_new(verdicts, movement.status == KV_OK
                                            ? json_pack("{ss si si sb}", "status", "ok",
                                                        "partition", movement.to, "from",
                                                        movement.from, moves, is_moving(movement))
                                            : json_pack("{ss ss so*}", "status", "failed", "error",
                                                        kv_status_name(movement.status), moves,
                                                        is_dry ? json_false() : NULL));
    }
    json_object_set_new(json, "verdicts", verdicts);
    if (is_dry) {
        json_object_set_new(json, "result", json_null());
        json_object_set_new(json, "dry_run", json_true());
    }
    kvctl_print_json(stdout, json);
}

static const char *verdict_of(const struct job *job, struct movement movement)
{
    if (is_moving(movement)) {
        return has(job, KVCTL_OPTION_DRY_RUN) ? "would move" : "moved";
    }
    return movement.status == KV_OK ? "already there" : kv_status_text(movement.status);
}

static void print_movements(const struct job *job)
{
    static const char *const heads[] = {"KEY", "VERDICT", "FROM", "TO"};
    const struct kvctl_options *options = job->request->options;
    struct kvctl_table table = begin_table(options, heads);
    for (uint32_t i = 0; i < job->request->op.count; i++) {
        const struct movement movement = job->movements[i];
        char from[16] = "-";
        if (movement.status == KV_OK) {
            snprintf(from, sizeof from, "%u", movement.from);
        }
        if (options->output == KVCTL_OUTPUT_TABLE) {
            kvctl_table_add_bytes(&table, options, job->request->keys[i]);
            kvctl_table_add(&table, "%s", verdict_of(job, movement));
            kvctl_table_add(&table, "%s", from);
            kvctl_table_add(&table, "%u", movement.to);
        } else {
            kvctl_print_bytes(options, job->request->keys[i]);
            printf("\t%s\t%s\t%u\n", verdict_of(job, movement), from, movement.to);
        }
    }
    kvctl_table_print(&table, stdout);
}

static enum kvctl_exit move_keys(struct job *job)
{
    const bool is_dry = has(job, KVCTL_OPTION_DRY_RUN);
    enum kvctl_exit code = locate(job);
    if (code == KVCTL_EXIT_OK) {
        plan(job);
        code = is_dry ? find_missing(job) : carry_out(job);
    }
    if (code != KVCTL_EXIT_OK) {
        return fail_midway(job, code);
    }
    kv_status status = KV_OK;
    for (uint32_t i = 0; i < job->request->op.count && status == KV_OK && !is_dry; i++) {
        status = job->movements[i].status;
    }
    if (job->request->options->output == KVCTL_OUTPUT_JSON) {
        print_movements_json(job, status);
    } else {
        print_movements(job);
    }
    return status == KV_LOCKED ? kvctl_request_fail(job->request, job->client, status, NULL)
                               : format_exit_of(status, /* write */ true);
}

static void tell_progress(struct job *job)
{
    char text[64];
    snprintf(text, sizeof text, "%" PRIu64 " keys so far", job->count + job->stayed);
    kvctl_progress_wait(&job->progress, text);
    if (!job->progress.terminal && kv_now_us() - job->progress.began_us >= TELL_US) {
        job->progress.began_us = kv_now_us();
        kvctl_note(job->request->options, "move: %s", text);
    }
}

/* A key that is not found has been deleted since the scan. */
static enum kvctl_exit move_page(struct job *job)
{
    kv_status failure = KV_OK;
    plan(job);
    const enum kvctl_exit code = has(job, KVCTL_OPTION_DRY_RUN) ? rehearse(job) : carry_out(job);
    for (uint32_t i = 0; i < job->request->op.count && code == KVCTL_EXIT_OK; i++) {
        const struct movement movement = job->movements[i];
        job->stayed += movement.from == movement.to;
        if (movement.status != KV_OK && movement.status != KV_NOT_FOUND) {
            failure = movement.status;
        }
    }
    if (failure != KV_OK) {
        return kvctl_request_fail(job->request, job->client, failure, NULL);
    }
    tell_progress(job);
    return code;
}

static enum kvctl_exit move_prefix(struct job *job)
{
    const struct kvctl_options *options = job->request->options;
    const bool is_dry = has(job, KVCTL_OPTION_DRY_RUN);
    if (job->request->prefix.size == 0 && options->to != 0) { /* as an unset variable makes it */
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "move: an empty --prefix would match all keys; nothing was moved");
    }
    kvctl_progress_begin(&job->progress, options, "move");
    const enum kvctl_exit code = walk(job, move_page);
    kvctl_progress_clear(&job->progress);
    if (code != KVCTL_EXIT_OK) {
        return fail_midway(job, code);
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss sI sI sb}", "op", "move", "status", "ok",
                                           "moved", (json_int_t)job->count, "already_there",
                                           (json_int_t)job->stayed, "dry_run", is_dry));
    } else if (is_dry || !has(job, KVCTL_OPTION_QUIET)) {
        printf("%s %" PRIu64 " key%s; %" PRIu64 " already there\n", is_dry ? "would move" : "moved",
               job->count, job->count == 1 ? "" : "s", job->stayed);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_move(const struct kvctl_command *command,
                               const struct kvctl_options *options)
{
    const bool has_keys = kvctl_arguments_of(command, options).count > 0;
    if (has_keys + (options->prefix != NULL) + (options->tag != NULL) != 1 ||
        (options->to != 0) == kvctl_given(options, KVCTL_OPTION_HOME)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "usage: kvctl move KEY..., --prefix TEXT or --tag TAG, with either --to "
                          "PARTITION or --home");
    }
    if (options->tag != NULL) {
        return run_on_tags(*command, options, KVCTL_ELASTIC_MOVE_TAG);
    }
    return run(command, options, has_keys ? move_keys : move_prefix);
}
