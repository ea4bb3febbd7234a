/* SPDX-License-Identifier: Apache-2.0 */
/* rows: which format the text has, and what all formats share. A format's `next` reads from the
 * text that is there, or says ROWS_INCOMPLETE and is called again with more. */
#include "client/kvctl/transfer/rows.h"

#include "client/format/parse.h"
#include "multicast/base/limits.h"

#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum rows_found rows_say(struct rows *rows, enum rows_found found, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(rows->why, sizeof rows->why, format, arguments);
    va_end(arguments);
    return found;
}

void rows_warn(struct rows *rows, const char *format, ...)
{
    char text[sizeof rows->why];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    rows->warn(rows->context, text);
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

void rows_check_ignored(struct rows *rows, kv_slice name)
{
    static const char *const names[] = {"ttl",    "pttl",    "ttl_s",      "ttl_seconds", "expire",
                                        "expiry", "expires", "expires_at", "expiration"};
    for (size_t i = 0; i < sizeof names / sizeof names[0] && !rows->told_of_expiry; i++) {
        if (rows_is_named(name, names[i])) {
            rows->told_of_expiry = true;
            rows_warn(rows,
                      "'%s' is ignored; a key expires only by " ROWS_TTL " or " ROWS_EXPIRES
                      ", in milliseconds",
                      names[i]);
        }
    }
}

enum rows_column rows_column_of(const struct rows *rows, kv_slice name)
{
    enum rows_column column = ROWS_COLUMN_KEY;
    while (column < ROWS_COLUMNS && !rows_is_named(name, rows->names[column])) {
        column++;
    }
    return column;
}

bool rows_is_utf8(kv_slice text)
{
    uint8_t bits = 0;
    for (size_t i = 0; i < text.size; i++) {
        bits |= text.data[i];
    }
    json_t *checked = bits < 0x80 ? json_true() : json_stringn((const char *)text.data, text.size);
    json_decref(checked);
    return checked != NULL;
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
        *point = '\0';
    }
    if (word[0] == '\0' || strcmp(word, "0") == 0 || strcmp(word, "null") == 0 ||
        strcasecmp(word, "false") == 0) {
        return ROWS_ROW;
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
    if (!kvctl_integer_parse(word, &ms) || ms < 0 || (ttl && ms > KVCTL_TTL_MS_MAX)) {
        return rows_say(rows, ROWS_BAD_ROW, "%s must be a whole number of milliseconds%s",
                        rows->names[column], ttl ? ", at most 49 days" : ", with all its digits");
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

static enum rows_found begin(struct rows *rows)
{
    static const struct {
        const char *name, *separators; /* NULL: JSON */
    } formats[] = {{"json", NULL},      {"jsonl", NULL},      {"object", NULL}, {"etcd", NULL},
                   {"consul", NULL},    {"csv", ",;\t"},      {"comma", ","},   {"semicolon", ";"},
                   {"plain-tsv", "\t"}, {"quoted-tsv", "\t"}, {"tsv", "\t"}};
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
                            "tsv, plain-tsv or quoted-tsv");
        }
    }
    memcpy(rows->names, names, sizeof names);
    rows->line = 1;
    if (rows_open_source(rows) == ROWS_BAD_FILE) {
        return ROWS_BAD_FILE;
    }
    const char *separators = rows->format != NULL ? formats[format].separators
                             : rows_is_json(rows) ? NULL
                                                  : ",;\t";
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

enum rows_found rows_next(struct rows *rows)
{
    enum rows_found found = rows->line == 0 ? begin(rows) : ROWS_SKIPPED;
    while (found == ROWS_SKIPPED) {
        struct rows_row *row = &rows->row;
        *row = (struct rows_row){.line = rows->line, .key = row->key, .value = row->value};
        kv_buffer_clear(&row->key);
        kv_buffer_clear(&row->value);
        found = rows->next(rows);
        const size_t rest = rows_rest(rows).size;
        if (found == ROWS_INCOMPLETE) {
            found = rest <= ROWS_ROW_BYTES_MAX
                        ? rows_fill(rows, 2 * rest + ROWS_READ_BYTES)
                        : rows_say(rows, ROWS_BAD_FILE,
                                   "a row is longer than %zu bytes; is a quote not closed?",
                                   ROWS_ROW_BYTES_MAX);
        }
    }
    return found == ROWS_ROW ? check_sizes(rows) : found;
}

void rows_close(struct rows *rows)
{
    struct kv_buffer *const buffers[] = {&rows->row.key,    &rows->row.value, &rows->text,
                                         &rows->csv.header, &rows->csv.bytes, &rows->csv.ends};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++) {
        kv_buffer_close(buffers[i]);
    }
    rows_close_source(rows);
}
