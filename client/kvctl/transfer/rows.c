/* SPDX-License-Identifier: Apache-2.0 */
/* rows: which format the text has, and what all formats share. A format's `next` reads from the
 * text that is there, or says ROWS_INCOMPLETE and is called again with more. */
#include "client/kvctl/transfer/rows.h"

#include "client/format/json_text.h"
#include "client/format/parse.h"
#include "multicast/base/limits.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* A lower Unix time is in seconds. As milliseconds, this is in 1973. */
#define DATE_MS_MIN INT64_C(100000000000)

enum rows_found rows_say(struct rows *rows, enum rows_found found, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(rows->why, sizeof rows->why, format, arguments);
    va_end(arguments);
    return found;
}

__attribute__((format(printf, 2, 0))) static void warn(struct rows *rows, const char *format,
                                                       va_list arguments)
{
    char text[sizeof rows->why];
    (void)vsnprintf(text, sizeof text, format, arguments);
    rows->warn(rows->context, text);
}

void rows_warn(struct rows *rows, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    warn(rows, format, arguments);
    va_end(arguments);
}

void rows_warn_once(struct rows *rows, enum rows_guess guess, const char *format, ...)
{
    if (rows->told[guess]) {
        return;
    }
    rows->told[guess] = true;
    va_list arguments;
    va_start(arguments, format);
    warn(rows, format, arguments);
    va_end(arguments);
}

void rows_doubt(struct rows *rows, const char *format, ...)
{
    if (rows->anyway || rows->doubt[0] != '\0') {
        return;
    }
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(rows->doubt, sizeof rows->doubt, format, arguments);
    va_end(arguments);
}

/* A fault that has been found is a better reason than a doubt. */
static enum rows_found heed_doubt(struct rows *rows, enum rows_found found)
{
    if (rows->doubt[0] != '\0' && (found == ROWS_ROW || found == ROWS_SKIPPED)) {
        found = rows_say(rows, found == ROWS_ROW ? ROWS_BAD_ROW : ROWS_BAD_FILE,
                         "%s; or add --anyway", rows->doubt);
    }
    rows->doubt[0] = '\0';
    return found;
}

void rows_pass(struct rows *rows, size_t size)
{
    const uint8_t *text = rows->text.data;
    for (const size_t end = rows->at + size; rows->at < end; rows->at++) {
        const bool lone_cr = text[rows->at] == '\r' &&
                             (rows->at + 1 == rows->text.size || text[rows->at + 1] != '\n');
        rows->line += text[rows->at] == '\n' || lone_cr;
    }
}

bool rows_is_named(kv_slice name, const char *text)
{
    return strlen(text) == name.size && strncasecmp(text, (const char *)name.data, name.size) == 0;
}

kv_slice rows_trimmed(kv_slice name)
{
    static const char *const blanks[] = {" ", "\xc2\xa0", "\xef\xbb\xbf"};
    for (size_t before = 0; before != name.size;) {
        before = name.size;
        for (size_t i = 0; i < sizeof blanks / sizeof blanks[0]; i++) {
            const size_t size = strlen(blanks[i]);
            if (name.size >= size && memcmp(name.data, blanks[i], size) == 0) {
                name = rows_after(name, size);
            }
            if (name.size >= size && memcmp(name.data + name.size - size, blanks[i], size) == 0) {
                name.size -= size;
            }
        }
    }
    return name;
}

static bool is_column_name(const struct kv_buffer *cell)
{
    static const char *const names[] = {"key",   "keys",   "id",  "name",
                                        "value", "values", "val", "data"};
    const kv_slice name = rows_trimmed(kv_buffer_slice(cell));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (rows_is_named(name, names[i])) {
            return true;
        }
    }
    return false;
}

bool rows_resembles_header(const struct rows *rows)
{
    return is_column_name(&rows->row.key) && is_column_name(&rows->row.value);
}

void rows_doubt_header(struct rows *rows)
{
    rows_doubt(rows, "it looks like a header, but would be stored as a row; remove it, or import "
                     "joined files one by one");
}

const char *rows_charset_advice(const struct rows *rows, kv_slice text)
{
    const bool names_are_ascii = rows_is_ascii(kv_slice_of_text(rows->names[ROWS_COLUMN_KEY])) &&
                                 rows_is_ascii(kv_slice_of_text(rows->names[ROWS_COLUMN_VALUE]));
    if (!rows_is_utf8(text)) {
        return "the text is not UTF-8, so give the --charset that it was saved in, such as "
               "windows-1252";
    }
    return rows->charset != NULL && !names_are_ascii ? "check that it was saved in this --charset"
                                                     : NULL;
}

enum rows_column rows_column_of(const struct rows *rows, kv_slice name)
{
    enum rows_column column = ROWS_COLUMN_KEY;
    while (column < ROWS_COLUMNS && !rows_is_named(name, rows->names[column])) {
        column++;
    }
    return column;
}

bool rows_is_ascii(kv_slice text)
{
    uint8_t bits = 0;
    for (size_t i = 0; i < text.size; i++) {
        bits |= text.data[i];
    }
    return bits < 0x80;
}

bool rows_is_utf8(kv_slice text)
{
    return format_is_utf8(kv_bytes_of(text.data, text.size));
}

enum rows_found rows_take_life(struct rows *rows, enum rows_column column, kv_slice text)
{
    char word[32] = "?";
    int64_t ms = 0;
    if (text.size < sizeof word) {
        (void)snprintf(word, sizeof word, "%.*s", (int)text.size,
                       text.size > 0 ? (const char *)text.data : "");
    }
    char *point = strchr(word, '.'); /* data frames write 5000 as 5000.0 */
    if (point != NULL && point[1 + strspn(point + 1, "0")] == '\0') {
        const bool may_group =
            strlen(point) == strlen(".000") && point - word <= 3 && word[0] != '0';
        *point = '\0';
        if (may_group && rows->csv.separator != '\0') {
            rows_doubt(rows, "%s.000 would be read as %s ms; write the number without the point",
                       word, word);
        }
    }
    const bool is_zero = format_integer_parse(word, &ms) && ms == 0;
    if (column == ROWS_COLUMN_TTL && is_zero) {
        rows_doubt(rows, ROWS_TTL " 0 would store a key that lasts for ever; leave the field empty "
                                  "for that, or remove the row");
    }
    if (word[0] == '\0' || is_zero || strcmp(word, "null") == 0 || strcmp(word, ROWS_NULL) == 0 ||
        strcasecmp(word, "false") == 0) {
        return ROWS_ROW;
    }
    if (rows->row.ttl_ms != 0 || rows->row.expires_at_ms != 0) {
        rows_doubt(rows, "it gives more than one expiry; keep one of " ROWS_EXPIRES ", " ROWS_LEASE
                         " and " ROWS_TTL);
    }
    if (column == ROWS_COLUMN_LEASE && rows->lease_ttl_ms != 0) {
        rows->row.ttl_ms = rows->lease_ttl_ms;
        return ROWS_ROW;
    }
    if (column == ROWS_COLUMN_LEASE) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "the key belonged to a lease, which cannot be imported; give "
                        "--lease-ttl TIME to store such keys with that time to live");
    }
    const bool ttl = column == ROWS_COLUMN_TTL;
    if (!format_integer_parse(word, &ms) || ms < 0 || (ttl && ms > KVCTL_TTL_MS_MAX)) {
        return rows_say(rows, ROWS_BAD_ROW, "%s must be a whole number of milliseconds%s",
                        rows->names[column], ttl ? ", at most 49 days" : ", with all its digits");
    }
    if (!ttl && ms < DATE_MS_MIN) {
        return rows_say(rows, ROWS_BAD_ROW,
                        ROWS_EXPIRES " %s is before 1974, and would delete the key; give Unix time "
                                     "in milliseconds, not seconds",
                        word);
    }
    if (ttl) {
        rows->row.ttl_ms = (uint32_t)ms;
    } else {
        rows->row.expires_at_ms = ms;
    }
    return ROWS_ROW;
}

bool rows_has_format(const struct rows *rows, const char *name)
{
    return rows->format != NULL && strcasecmp(rows->format, name) == 0;
}

/* A name alone decides only if the text is no table, because an export may have any name. A text
 * alone decides only if it has no header, because a title may look like a setting. */
static enum rows_found detect(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    if (rows_is_json(text)) {
        return rows_begin_json(rows);
    }
    const enum rows_settings named = rows_settings_of_name(rows->path);
    const enum rows_settings seen = rows_settings_of_text(text);
    const bool has_columns = rows->key_column != NULL || rows->value_column != NULL;
    if (named != ROWS_SETTINGS_NONE && seen != ROWS_SETTINGS_NONE && !has_columns) {
        return rows_begin_settings(rows, named, /* is_guess */ false);
    }
    const enum rows_found found = rows_begin_csv(rows, ",;\t");
    if (found != ROWS_BAD_FILE) {
        if (seen != ROWS_SETTINGS_NONE) {
            rows_doubt(rows, "it begins with NAME=VALUE lines, but would be read as a table; give "
                             "--format env, properties or csv");
        }
        return found;
    }
    if (named != ROWS_SETTINGS_NONE) {
        return rows_begin_settings(rows, named, /* is_guess */ false);
    }
    /* "key=value" may be a header, and the refusal names both ways to read it. */
    if (seen != ROWS_SETTINGS_NONE && rows->csv.header_line == 0) {
        return rows_begin_settings(rows, seen, /* is_guess */ true);
    }
    return found;
}

static enum rows_found begin(struct rows *rows)
{
    static const struct {
        const char *name, *separators; /* NULL: it is no table */
    } formats[] = {{"json", NULL},       {"jsonl", NULL},      {"object", NULL}, {"etcd", NULL},
                   {"consul", NULL},     {"csv", ",;\t"},      {"comma", ","},   {"semicolon", ";"},
                   {"plain-tsv", "\t"},  {"quoted-tsv", "\t"}, {"tsv", "\t"},    {"env", NULL},
                   {"properties", NULL}, {"escaped-tsv", "\t"}};
    const char *const names[] = {rows->key_column != NULL ? rows->key_column : "key",
                                 rows->value_column != NULL ? rows->value_column : "value",
                                 ROWS_TTL,
                                 ROWS_EXPIRES,
                                 ROWS_LEASE,
                                 ROWS_ESCAPE};
    size_t format = 0;
    while (rows->format != NULL && strcasecmp(rows->format, formats[format].name) != 0) {
        if (++format == sizeof formats / sizeof formats[0]) {
            return rows_say(rows, ROWS_BAD_FILE,
                            "--format must be json, object, etcd, consul, csv, comma, semicolon, "
                            "tsv, plain-tsv, quoted-tsv, escaped-tsv, env or properties");
        }
    }
    memcpy(rows->names, names, sizeof names);
    rows->line = 1;
    if (rows_open_source(rows) == ROWS_BAD_FILE) {
        return ROWS_BAD_FILE;
    }
    if (rows->format == NULL) {
        return detect(rows);
    }
    if (rows_has_format(rows, "env")) {
        return rows_begin_settings(rows, ROWS_SETTINGS_ENV, /* is_guess */ false);
    }
    if (rows_has_format(rows, "properties")) {
        return rows_begin_settings(rows, ROWS_SETTINGS_PROPERTIES, /* is_guess */ false);
    }
    const char *separators = formats[format].separators;
    return separators == NULL ? rows_begin_json(rows) : rows_begin_csv(rows, separators);
}

static enum rows_found check_sizes(struct rows *rows)
{
    const struct rows_row *row = &rows->row;
    if (row->key.size == 0) {
        return rows_say(rows, ROWS_BAD_ROW, "the key is empty");
    }
    if (row->key.size > KV_KEY_BYTES_MAX || row->value.size > KV_VALUE_BYTES_MAX) {
        return rows_say(rows, ROWS_BAD_ROW, "a key can have at most %d bytes, and a value %d",
                        KV_KEY_BYTES_MAX, KV_VALUE_BYTES_MAX);
    }
    return ROWS_ROW;
}

/* Pass the row at the start of the text, piece by piece. */
static enum rows_found skip_long_row(struct rows *rows)
{
    struct rows_skip skip = {0};
    /* The first byte belongs to the row whatever it is, so that the reading moves on. */
    (void)rows->skips(rows, &skip, rows_rest(rows).data[0]);
    rows_pass(rows, 1);
    for (;;) {
        const kv_slice text = rows_rest(rows);
        /* The last byte waits for the next piece, so that CR LF counts as one line end. */
        const size_t usable = rows->ended || text.size == 0 ? text.size : text.size - 1;
        size_t size = 0;
        while (size < usable && rows->skips(rows, &skip, text.data[size])) {
            size++;
        }
        rows_pass(rows, size);
        if (size < usable || rows->ended) {
            break;
        }
        if (rows_fill(rows, ROWS_READ_BYTES) == ROWS_BAD_FILE) {
            return ROWS_BAD_FILE;
        }
    }
    if (skip.is_open) {
        rows->line = rows->row.line;
        return rows_say(rows, ROWS_BAD_FILE,
                        "a row is longer than %zu bytes; is a quote not closed?",
                        ROWS_ROW_BYTES_MAX);
    }
    if (rows->json.depth > 0) {
        rows->row.item = ++rows->json.items;
    }
    return rows_say(rows, ROWS_BAD_ROW,
                    "the row, which ends on line %" PRIu64
                    ", is longer than %zu bytes; a value can have at most %d",
                    rows->line, ROWS_ROW_BYTES_MAX, KV_VALUE_BYTES_MAX);
}

enum rows_found rows_next(struct rows *rows)
{
    enum rows_found found = rows->line == 0 ? heed_doubt(rows, begin(rows)) : ROWS_SKIPPED;
    while (found == ROWS_SKIPPED) {
        struct rows_row *row = &rows->row;
        *row = (struct rows_row){.line = rows->line, .key = row->key, .value = row->value};
        kv_buffer_clear(&row->key);
        kv_buffer_clear(&row->value);
        rows->repeats.identity = 0;
        rows->repeats.is_of_list = false;
        rows->repeats.objection = NULL;
        rows->repeats.names[0] = '\0';
        found = heed_doubt(rows, rows->next(rows));
        const size_t rest = rows_rest(rows).size;
        if (found == ROWS_INCOMPLETE) {
            found = rest <= ROWS_ROW_BYTES_MAX ? rows_fill(rows, 2 * rest + ROWS_READ_BYTES)
                                               : skip_long_row(rows);
            found = heed_doubt(rows, found);
        }
    }
    return found == ROWS_ROW ? check_sizes(rows) : found;
}

void rows_close(struct rows *rows)
{
    struct kv_buffer *const buffers[] = {&rows->row.key,    &rows->row.value, &rows->text,
                                         &rows->csv.header, &rows->csv.bytes, &rows->csv.ends,
                                         &rows->csv.ignored};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++) {
        kv_buffer_close(buffers[i]);
    }
    kv_free(rows->repeats.slots);
    rows_close_source(rows);
}
