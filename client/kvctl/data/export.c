/* SPDX-License-Identifier: Apache-2.0 */
/* export: 'kvctl export' writes one snapshot as JSON lines or CSV, page by page. A file is written
 * under another name and renamed at the end, so that a failed export leaves no part of one. */
#include "client/format/json.h"
#include "client/format/operation.h"
#include "client/kvctl/cli/command.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"
#include "client/kvctl/data/rows.h"
#include "client/kvctl/data/transfer.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

/* The ttl of a row that lasts as long as a lease. */
#define TTL_LEASE (-2)

struct export
{
    const struct kvctl_options *options;
    bool csv;
    FILE *file;
    char path[PATH_MAX],
        partial[PATH_MAX + sizeof ".partial-XXXXXX"]; /* empty: it is written directly */
    struct kv_buffer text;
    uint64_t rows, bytes;
};

struct life {
    int64_t ttl_ms, expires_at_ms; /* 0: none */
    bool lease;
};

static struct life life_of(const kv_result *page, uint32_t row)
{
    const int64_t end = kv_result_end(page, row), ttl = kv_result_ttl(page, row);
    /* A key at the very end of its ttl must not become one without any. */
    return (struct life){.expires_at_ms = end,
                         .ttl_ms = end != 0 || ttl < 0 ? 0
                                   : ttl > 0           ? ttl
                                                       : 1,
                         .lease = ttl == TTL_LEASE};
}

static void add(struct kv_buffer *text, const char *piece)
{
    kv_buffer_append(text, piece, strlen(piece));
}

/* Nothing if the number is 0. */
static void add_number(struct kv_buffer *text, const char *before, int64_t number)
{
    char digits[64];
    (void)snprintf(digits, sizeof digits, "%s%" PRId64, before, number);
    add(text, number != 0 ? digits : "");
}

/* ---- JSON ---- */

static int add_dumped(const char *piece, size_t size, void *text)
{
    kv_buffer_append(text, piece, size);
    return 0;
}

static void add_json(struct kv_buffer *text, const char *before, kv_bytes bytes)
{
    json_t *json = kvctl_bytes_json(KVCTL_ENCODING_UTF8, bytes);
    add(text, before);
    (void)json_dump_callback(json, add_dumped, text, JSON_ENCODE_ANY | JSON_COMPACT);
    json_decref(json);
}

static void add_json_row(struct kv_buffer *text, kv_bytes key, kv_bytes value, struct life life)
{
    add_json(text, "{\"key\":", key);
    add_json(text, ",\"value\":", value);
    add_number(text, ",\"" ROWS_TTL "\":", life.ttl_ms);
    add_number(text, ",\"" ROWS_EXPIRES "\":", life.expires_at_ms);
    add(text, life.lease ? ",\"" ROWS_LEASE "\":true}\n" : "}\n");
}

/* ---- CSV ---- */

enum escape { ESCAPE_NONE, ESCAPE_APOSTROPHE, ESCAPE_BACKSLASH };

/* Whether a spreadsheet could take a cell that begins here for a formula. Some trim spaces and
 * quotes, and some take the full-width signs. */
static bool begins_formula(const uint8_t *text, size_t size)
{
    static const char *const signs[] = {"=", "+", "-", "@", "\uff1d", "\uff0b", "\uff0d", "\uff20"};
    for (; size > 0 && (*text == ' ' || *text == '"'); size--) {
        text++;
    }
    bool begins = false;
    for (size_t i = 0; i < sizeof signs / sizeof signs[0] && size > 0; i++) {
        begins =
            begins || (size >= strlen(signs[i]) && memcmp(text, signs[i], strlen(signs[i])) == 0);
    }
    return begins;
}

/* A spreadsheet that splits at semicolons begins a cell after each, whatever the quotes say. */
static enum escape escape_for(kv_bytes bytes)
{
    const uint8_t *text = bytes.data;
    for (size_t i = 0; i < bytes.size; i++) {
        if (text[i] < ' ' || text[i] == 0x7f ||
            (text[i] == ';' && begins_formula(text + i + 1, bytes.size - i - 1))) {
            return ESCAPE_BACKSLASH;
        }
    }
    const bool has_mark = kvctl_input_mark(bytes.data, bytes.size) > 0;
    return has_mark || !rows_is_utf8(kv_slice_of(text, bytes.size)) ? ESCAPE_BACKSLASH
           : begins_formula(text, bytes.size)                       ? ESCAPE_APOSTROPHE
                                                                    : ESCAPE_NONE;
}

static void add_cell(struct kv_buffer *text, kv_bytes bytes, enum escape escape)
{
    const uint8_t *at = bytes.data;
    const bool formula = begins_formula(at, bytes.size);
    add(text,
        escape == ESCAPE_APOSTROPHE && (formula || (bytes.size > 0 && *at == '\'')) ? "\"'" : "\"");
    for (size_t i = 0; i < bytes.size; i++) {
        if (escape == ESCAPE_BACKSLASH && ((i == 0 && formula) || at[i] == ';')) {
            add(text, "\\x");
            kvctl_encode(KVCTL_ENCODING_HEX, kv_bytes_of(at + i, 1), text);
        } else if (escape == ESCAPE_BACKSLASH && at[i] != '"') {
            kvctl_encode(KVCTL_ENCODING_ESCAPE, kv_bytes_of(at + i, 1), text);
        } else {
            kv_buffer_append(text, at[i] == '"' ? (const uint8_t *)"\"\"" : at + i,
                             at[i] == '"' ? 2 : 1);
        }
    }
    add(text, "\",");
}

static void add_csv_row(struct kv_buffer *text, kv_bytes key, kv_bytes value, struct life life)
{
    static const char *const names[] = {"\n", "apostrophe\n", "backslash\n"};
    const enum escape of_key = escape_for(key), of_value = escape_for(value);
    const enum escape escape = of_key > of_value ? of_key : of_value;
    add_cell(text, key, escape);
    add_cell(text, value, escape);
    add_number(text, "", life.ttl_ms);
    add(text, ",");
    add_number(text, "", life.expires_at_ms);
    add(text, life.lease ? ",true," : ",,");
    add(text, names[escape]);
}

/* ---- The command ---- */

static void write_page(struct export *export, const kv_result *page)
{
    for (uint32_t i = 0; i < kv_result_count(page); i++) {
        (export->csv ? add_csv_row : add_json_row)(&export->text, kv_result_key(page, i),
                                                   kv_result_value(page, i), life_of(page, i));
    }
    export->rows += kv_result_count(page);
    if (export->text.size > 0) {
        export->bytes += fwrite(export->text.data, 1, export->text.size, export->file);
    }
    kv_buffer_clear(&export->text);
}

static kv_status write_rows(struct export *export, kv_snapshot *snapshot)
{
    struct kvctl_transfer progress;
    struct kv_buffer from = {0};
    kv_status status = KV_OK;
    kvctl_transfer_begin(&progress, export->options, "export", 0);
    progress.what = isatty(fileno(export->file)) == 1 ? NULL : progress.what;
    add(&export->text, export->csv ? "key,value," ROWS_TTL "," ROWS_EXPIRES "," ROWS_LEASE
                                     "," ROWS_ESCAPE "\n"
                                   : "");
    for (bool more = true; more && !kvctl_interrupted() && !ferror(export->file);) {
        kv_result *page = NULL;
        status = kv_snapshot_execute(
            snapshot, &(kv_op){.code = KV_OP_SCAN, .from = {from.data, from.size}}, &page);
        write_page(export, page);
        more = kv_result_more(page) &&
               kvctl_key_after(kv_result_key(page, kv_result_count(page) - 1), &from);
        kv_result_free(page);
        kvctl_transfer_tell(&progress, export->rows, export->bytes);
    }
    kvctl_transfer_clear(&progress);
    kv_buffer_close(&from);
    return status;
}

/* A device or a pipe is written directly, and a link is followed. False: see errno. */
static bool open_file(struct export *export, const char *path)
{
    struct stat found;
    const bool exists = stat(path, &found) == 0;
    if (exists && !S_ISREG(found.st_mode)) {
        export->file = fopen(path, "we");
        return export->file != NULL;
    }
    errno = ENAMETOOLONG;
    if (exists ? realpath(path, export->path) == NULL
               : snprintf(export->path, PATH_MAX, "%s", path) >= PATH_MAX) {
        return false;
    }
    (void)snprintf(export->partial, sizeof export->partial, "%s.partial-XXXXXX", export->path);
    const int descriptor = mkstemp(export->partial);
    export->file = descriptor < 0 ? NULL : fdopen(descriptor, "w");
    return export->file != NULL;
}

/* Keep the file if it is whole. False: see errno. */
static bool close_file(struct export *export, bool whole)
{
    const bool renames = export->partial[0] != '\0';
    bool written =
        fflush(export->file) == 0 && !ferror(export->file) &&
        (!renames || !whole ||
         (fsync(fileno(export->file)) == 0 && rename(export->partial, export->path) == 0));
    const int error = errno;
    written = (export->file == stdout || fclose(export->file) == 0) && written;
    if (renames && !(whole && written)) {
        (void)unlink(export->partial);
    }
    errno = error;
    return written;
}

static enum kvctl_exit run(struct export *export, const kv_op *range, const char *path)
{
    const struct kvctl_options *options = export->options;
    const bool is_stdout = strcmp(path, "-") == 0;
    kv_client *client = NULL;
    kv_snapshot *snapshot = NULL;
    export->file = stdout;
    if (!is_stdout && !open_file(export, path)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "export: cannot write %s: %s", path,
                          strerror(errno));
    }
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code == KVCTL_EXIT_OK) {
        kv_status status = kv_snapshot_open(client, range->from, range->to, 0, &snapshot);
        status = status == KV_OK ? write_rows(export, snapshot) : status;
        code = kvctl_interrupted() ? kvctl_fail(options, KVCTL_EXIT_INTERRUPTED,
                                                "export: interrupted; it is not complete")
               : status != KV_OK   ? kvctl_fail_status(options, client, status, "export")
                                   : code;
    }
    if (!close_file(export, code == KVCTL_EXIT_OK) && code == KVCTL_EXIT_OK) {
        code = kvctl_fail(options, KVCTL_EXIT_FAILURE, "export: cannot write %s: %s",
                          is_stdout ? "stdout" : path, strerror(errno));
    }
    kv_snapshot_close(&snapshot);
    kv_client_close(&client);
    if (code == KVCTL_EXIT_OK && !is_stdout && options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss sI}", "op", "export", "status", "ok", "rows",
                                           (json_int_t) export->rows));
    } else if (code == KVCTL_EXIT_OK) {
        kvctl_note(options, "export: wrote %" PRIu64 " row%s", export->rows,
                   export->rows == 1 ? "" : "s");
    }
    return code;
}

enum kvctl_exit kvctl_run_export(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    const char *path = arguments.count > 0 ? arguments.words[0] : "-";
    const char *ending = strrchr(path, '.');
    const char *format = options->format != NULL                             ? options->format
                         : ending != NULL && strcasecmp(ending, ".csv") == 0 ? "csv"
                                                                             : "json";
    struct export export = {.options = options, .csv = strcasecmp(format, "csv") == 0};
    struct kv_buffer prefix = {0}, end = {0};
    const char *why = "";
    enum kvctl_exit code;
    if (!export.csv && strcasecmp(format, "json") != 0 && strcasecmp(format, "jsonl") != 0) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "export: --format must be json or csv");
    }
    if (options->prefix == NULL ||
        kvctl_decode(options->encoding, kv_bytes_of(options->prefix, strlen(options->prefix)),
                     &prefix, &why)) {
        kvctl_prefix_end(kv_bytes_of(prefix.data, prefix.size), &end);
        kvctl_catch_signals();
        code = run(&export,
                   &(kv_op){.from = {prefix.data, prefix.size}, .to = {end.data, end.size}}, path);
    } else {
        code = kvctl_fail(options, KVCTL_EXIT_USAGE, "export: --prefix is not valid %s: %s",
                          kvctl_encoding_name(options->encoding), why);
    }
    kv_buffer_close(&prefix);
    kv_buffer_close(&end);
    kv_buffer_close(&export.text);
    return code;
}
