/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot: 'kvctl snapshot open' and 'close', and 'kvctl begin', which runs an interactive
 * transaction on the lines of stdin. */
#include "client/format/input.h"
#include "client/format/operation.h"
#include "client/request/request_range.h"
#include "client/kvctl/cli/command.h"
#include "client/kvctl/cli/lines.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"
#include "multicast/base/assert.h"

#include <histedit.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

enum kvctl_exit kvctl_run_snapshot_open(const struct kvctl_command *command,
                                        const struct kvctl_options *options)
{
    struct kvctl_request *request = kvctl_request_new(command, options);
    kv_client *client = NULL;
    kv_snapshot *snapshot = NULL;
    enum kvctl_exit code = kvctl_request_build(request);
    code = code == KVCTL_EXIT_OK ? kvctl_connect_any(options, &client) : code;
    if (code == KVCTL_EXIT_OK) {
        const kv_status status =
            kv_snapshot_open(client, request->op.from, request->op.to, 0, &snapshot);
        code = status == KV_OK ? code : kvctl_fail_status(options, client, status, command->name);
    }
    if (snapshot != NULL && options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss}", "snapshot", kv_snapshot_name(snapshot)));
    } else if (snapshot != NULL) {
        puts(kv_snapshot_name(snapshot));
    }
    kv_snapshot_detach(&snapshot);
    kv_client_close(&client);
    kvctl_request_destroy(&request);
    return kvctl_flush(options, code);
}

enum kvctl_exit kvctl_run_snapshot_close(const struct kvctl_command *command,
                                         const struct kvctl_options *options)
{
    kv_client *client = NULL;
    kv_snapshot *snapshot = NULL;
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code == KVCTL_EXIT_OK) {
        const kv_status status =
            kv_snapshot_attach(client, kvctl_arguments_of(command, options).words[0], &snapshot);
        code = status == KV_OK ? code : kvctl_fail_status(options, client, status, command->name);
    }
    kv_snapshot_close(&snapshot);
    kv_client_close(&client);
    return code;
}

/* ---- begin ---- */

#define LINES_TEXT                                                                                 \
    "get KEY, put KEY VALUE, incr KEY [N], delete KEY, scan [FROM [TO]], count [FROM [TO]], "      \
    "delete-range FROM TO, delete-all, commit or abort"

static const struct line_form {
    const char *word;
    kv_op_code code;
    int least, most; /* arguments */
} forms[] = {
    {"get", KV_OP_GET, 1, 1},       {"put", KV_OP_PUT, 2, 2},
    {"delete", KV_OP_DELETE, 1, 1}, {"scan", KV_OP_SCAN, 0, 2},
    {"count", KV_OP_COUNT, 0, 2},   {"delete-range", KV_OP_DELETE_RANGE, 2, 2},
    {"incr", KV_OP_INCR, 1, 2},     {"delete-all", KV_OP_DELETE_RANGE, 0, 0},
};

struct conversation {
    struct kvctl_request *request;
    kv_client *client;
    kv_tx *tx;
    bool terminal;
    uint32_t line;
    struct kv_buffer arguments[2];
    struct kv_buffer steps; /* a kv_step for each line, to find a lock that is in the way */
};

static kv_bytes keep(struct kvctl_request *request, kv_bytes bytes)
{
    struct kv_buffer *copy = &request->buffers[request->buffer_count++];
    kv_buffer_append(copy, bytes.data, MIN(bytes.size, KV_KEY_BYTES_MAX));
    return kv_bytes_of(copy->data, copy->size);
}

static void remember_line(struct conversation *talk)
{
    struct kvctl_request *request = talk->request;
    if (request->buffer_count + 2 <= KVCTL_ARGUMENTS_MAX) {
        kv_step step = {.code = KV_STEP_DELETE, .key = keep(request, request->op.key)};
        if (!request_uses_values(&request->op)) {
            step = kv_step_of(KV_STEP_DELETE_RANGE, step.key, keep(request, request->op.to));
        }
        kv_buffer_append(&talk->steps, &step, sizeof step);
    }
}

/* Each line checks the earlier reads again, so any key of the transaction may be the locked one. */
static void find_holder(const struct conversation *talk, kv_status status)
{
    const kv_op op = {.code = KV_OP_TXN,
                      .steps = (const void *)talk->steps.data,
                      .step_count = (uint32_t)(talk->steps.size / sizeof(kv_step))};
    kvctl_find_holder(talk->client, &op, status);
}

/* A mistake ends a script, so that it commits no part of what it meant. */
static enum kvctl_exit refuse(const struct conversation *talk, const char *why)
{
    const enum kvctl_exit code =
        kvctl_fail(talk->request->options, KVCTL_EXIT_USAGE, "begin: line %u: %s%s", talk->line,
                   why, talk->terminal ? "" : "; nothing was written");
    return talk->terminal ? KVCTL_EXIT_OK : code;
}

static void print_answer(const struct conversation *talk, kv_status status, const kv_result *result)
{
    const struct kvctl_options *options = talk->request->options;
    const kv_op_code code = talk->request->op.code;
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, format_answer_json(code, status, result, options->encoding, true));
    } else if (code == KV_OP_COUNT) {
        printf("%lld\n", (long long)kv_result_number(result));
    } else if (code == KV_OP_SCAN) {
        kvctl_print_pairs(talk->request, result);
    } else if (code == KV_OP_GET) {
        kvctl_print_bytes(options, kv_result_value(result, 0));
        putchar('\n');
    }
    (void)fflush(stdout);
    if (status == KV_NOT_FOUND || kv_result_more(result)) {
        kvctl_note(options, "begin: %s",
                   status == KV_NOT_FOUND ? "no such key" : "there are more rows after these");
    }
}

/* A scan or count that leaves the gateway's reserved keys out, unless its bound asks for them. */
static kv_status read_sides(const struct conversation *talk)
{
    const struct kvctl_options *options = talk->request->options;
    const bool skips = format_skips_reserved(talk->request->op.from);
    struct request_range answer = {.reserved =
                                       skips ? REQUEST_RESERVED_UNREAD : REQUEST_RESERVED_SHOWN,
                                   .wants_json = options->output == KVCTL_OUTPUT_JSON,
                                   .encoding = options->encoding};
    const bool counts = talk->request->op.code == KV_OP_COUNT;
    kv_result *page = NULL;
    request_range_begin(&answer, &talk->request->op);
    while (request_range_next(&answer, kv_read_tx, talk->tx, &page)) {
        if (!answer.wants_json && !counts) {
            kvctl_print_pairs(talk->request, page);
        }
    }
    const kv_status status = answer.status;
    if (status == KV_OK && answer.wants_json) {
        kvctl_print_json(stdout, json_incref(answer.json));
    } else if (status == KV_OK && counts) {
        printf("%lld\n", (long long)answer.count);
    }
    (void)fflush(stdout);
    if (status == KV_OK && answer.more) {
        kvctl_note(options, "begin: there are more rows after these");
    }
    json_decref(answer.json);
    return status;
}

/* Execute the line's operation, and print its answer. */
static kv_status execute(const struct conversation *talk)
{
    kv_op op = talk->request->op;
    kv_result *result = NULL;
    kv_status status = KV_OK;
    if (op.code == KV_OP_SCAN || op.code == KV_OP_COUNT) {
        return read_sides(talk);
    }
    if (op.code == KV_OP_DELETE_RANGE) {
        const kv_step asked = kv_step_of(KV_STEP_DELETE_RANGE, op.from, op.to);
        kv_step parts[2];
        const uint32_t count = format_split_range_delete(&asked, parts);
        for (uint32_t i = 0; i < count && status == KV_OK; i++) {
            op.from = parts[i].key;
            op.to = parts[i].value;
            status = kv_tx_execute(talk->tx, &op, NULL);
        }
    } else {
        status = kv_tx_execute(talk->tx, &op, &result);
    }
    if (status == KV_OK || status == KV_NOT_FOUND) {
        print_answer(talk, status, result);
    }
    kv_result_free(result);
    return status;
}

static enum kvctl_exit run_words(struct conversation *talk, const char **words, int count)
{
    const struct kvctl_options *options = talk->request->options;
    const struct line_form *form = forms;
    while (form < forms + sizeof forms / sizeof forms[0] && strcmp(form->word, words[0]) != 0) {
        form++;
    }
    if (form == forms + sizeof forms / sizeof forms[0] || count - 1 < form->least ||
        count - 1 > form->most) {
        return refuse(talk, "a line is one of " LINES_TEXT);
    }
    int64_t addend = form->code == KV_OP_INCR ? 1 : 0;
    if (form->code == KV_OP_INCR && count == 3) {
        count--; /* The number has no encoding. */
        if (!format_integer_parse(words[count], &addend)) {
            return refuse(talk, "incr takes a decimal 64-bit integer after its key");
        }
    }
    kv_bytes given[2] = {0};
    KV_ASSERT(count <= 3);
    for (int i = 1; i < count; i++) {
        struct kv_buffer *bytes = &talk->arguments[i - 1];
        const char *why = "";
        kv_buffer_clear(bytes);
        if (!format_decode(options->encoding, kv_bytes_of(words[i], strlen(words[i])), bytes,
                           &why)) {
            return refuse(talk, why);
        }
        given[i - 1] = kv_bytes_of(bytes->data, bytes->size);
    }
    if (form->code == KV_OP_DELETE_RANGE && count > 1 && given[0].size == 0 && given[1].size == 0) {
        return refuse(talk, KVCTL_NO_BOUNDS_TEXT);
    }
    talk->request->op = (kv_op){.code = form->code,
                                .key = given[0],
                                .value = given[1],
                                .from = given[0],
                                .to = given[1],
                                .number = addend};
    if (request_fence_stops(kvctl_fence(), &talk->request->op)) {
        return kvctl_fail(options, KVCTL_EXIT_CONDITION,
                          "begin: line %u: LOCKED: this job has locked the key, and begin takes no "
                          "token; nothing was written, use 'kvctl txn'",
                          talk->line);
    }
    remember_line(talk);
    const kv_status status = execute(talk);
    find_holder(talk, status);
    return status == KV_OK || status == KV_NOT_FOUND
               ? KVCTL_EXIT_OK
               : kvctl_fail_status(options, talk->client, status, "begin");
}

static enum kvctl_exit commit(struct conversation *talk)
{
    const struct kvctl_options *options = talk->request->options;
    const enum kvctl_exit code = kvctl_check_lock(options, talk->client); /* Input can be slow. */
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    const kv_status status = kv_tx_commit(talk->tx);
    find_holder(talk, status);
    talk->request->op = (kv_op){.code = KV_OP_TXN};
    if (status == KV_NOT_A_NUMBER || status == KV_OVERFLOW) { /* libkv's error names the key. */
        return kvctl_fail_status(options, talk->client, status, "begin");
    }
    if (status != KV_OK) {
        return kvctl_request_fail(talk->request, talk->client, status, NULL);
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss}", "op", "commit", "status", "ok"));
    } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
        puts("OK");
    }
    return KVCTL_EXIT_OK;
}

/* *over: the line has ended the transaction. */
static enum kvctl_exit run_line(struct conversation *talk, Tokenizer *tokenizer, char *line,
                                size_t size, bool *over)
{
    const char **words = NULL;
    int count = 0;
    if (size > KVCTL_LINE_BYTES_MAX) {
        return kvctl_fail(talk->request->options, KVCTL_EXIT_LIMIT,
                          "begin: line %u: a line can have at most %d bytes; nothing was written",
                          talk->line, KVCTL_LINE_BYTES_MAX);
    }
    while (size > 0 && line[size - 1] == '\r') {
        line[--size] = '\0';
    }
    if (strlen(line) != size) {
        return refuse(talk, "it has a NUL byte; save the text as UTF-8");
    }
    line += format_input_mark(line, size);
    if (strchr(line, '\r') != NULL) {
        return refuse(talk, "a CR alone does not end a line; save the text with LF or CR LF");
    }
    tok_reset(tokenizer);
    if (line[strspn(line, " \t")] != '#' && tok_str(tokenizer, line, &count, &words) != 0) {
        return refuse(talk, "a quote is not closed");
    }
    const char *doubt = count > 0 ? kvctl_line_doubt(line) : NULL;
    if (doubt != NULL) {
        return refuse(talk, doubt);
    }
    const bool commits = count == 1 && strcmp(words[0], "commit") == 0;
    *over = commits || (count == 1 && strcmp(words[0], "abort") == 0);
    /* Look before answering: what a program sends after the answer is for the next reader. */
    if (*over && !talk->terminal && kvctl_lines_remain()) {
        return refuse(talk, "more lines follow the end of the transaction; use one 'kvctl begin' "
                            "for each transaction");
    }
    return commits               ? commit(talk)
           : *over || count == 0 ? KVCTL_EXIT_OK
                                 : run_words(talk, words, count);
}

static enum kvctl_exit converse(struct conversation *talk)
{
    Tokenizer *tokenizer = tok_init(NULL);
    enum kvctl_exit code = KVCTL_EXIT_OK;
    struct kv_buffer line = {0};
    for (bool over = false; !over && code == KVCTL_EXIT_OK;) {
        fputs(talk->terminal ? "tx> " : "", stderr);
        const bool has_line = tokenizer != NULL && kvctl_line_read(KVCTL_LINE_BYTES_MAX, &line);
        talk->line++;
        code = has_line && !kvctl_interrupted()
                   ? run_line(talk, tokenizer, (char *)line.data, line.size, &over)
                   : kvctl_fail(talk->request->options,
                                kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : KVCTL_EXIT_USAGE,
                                "begin: the input ended without 'commit'; nothing was written");
    }
    kv_buffer_close(&line);
    if (tokenizer != NULL) {
        tok_end(tokenizer);
    }
    return code;
}

enum kvctl_exit kvctl_run_begin(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    struct conversation talk = {.request = kvctl_request_new(command, options),
                                .terminal = isatty(STDIN_FILENO) == 1};
    enum kvctl_exit code = kvctl_connect_any(options, &talk.client);
    if (code == KVCTL_EXIT_OK) {
        const kv_status status = kv_tx_begin(talk.client, &talk.tx);
        code = status == KV_OK ? converse(&talk)
                               : kvctl_fail_status(options, talk.client, status, "begin");
    }
    kv_tx_free(&talk.tx);
    kv_client_close(&talk.client);
    kv_buffer_close(&talk.steps);
    kv_buffer_close(&talk.arguments[0]);
    kv_buffer_close(&talk.arguments[1]);
    kvctl_request_destroy(&talk.request);
    return kvctl_flush(options, code);
}
