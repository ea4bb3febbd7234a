/* SPDX-License-Identifier: Apache-2.0 */
/* rows: the text of the file, and which format it has. A format's `next` reads from the text that
 * is there, or says ROWS_INCOMPLETE and is called again with more. */
#include "client/kvctl/data/rows.h"

#include "client/format/parse.h"
#include "client/kvctl/cli/report.h"
#include "multicast/base/limits.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define READ_BYTES ((size_t)64 * 1024)

enum rows_found rows_say(struct rows *rows, enum rows_found found, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(rows->why, sizeof rows->why, format, arguments);
    va_end(arguments);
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

enum rows_column rows_column_of(const struct rows *rows, kv_slice name)
{
    enum rows_column column = ROWS_COLUMN_KEY;
    while (column < ROWS_COLUMNS &&
           (strlen(rows->names[column]) != name.size ||
            strncasecmp(rows->names[column], (const char *)name.data, name.size) != 0)) {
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
    if (column == ROWS_COLUMN_LEASE) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "the key belonged to a lease, which cannot be imported; remove its "
                        "\"" ROWS_LEASE "\" to store it without one");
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

/* Read until the unread text has so many bytes, or no more has arrived yet. */
static enum rows_found fill(struct rows *rows, size_t wanted)
{
    uint8_t piece[READ_BYTES];
    memmove(rows->text.data, rows->text.data + rows->at, rows->text.size - rows->at);
    rows->text.size -= rows->at;
    rows->at = 0;
    if (rows->broken) {
        return rows_say(rows, ROWS_BAD_FILE, "the file " KVCTL_INPUT_BROKEN, rows->input.encoding);
    }
    for (bool first = true; !rows->ended && !rows->broken && rows->text.size < wanted;
         first = false) {
        const bool waits = poll(&(struct pollfd){rows->descriptor, POLLIN, 0}, 1, 0) == 0;
        if (waits && !first && rows->next != NULL) {
            break;
        }
        if (waits) {
            rows->before_waiting(rows->context);
        }
        const ssize_t size = kvctl_interrupted() ? -1 : read(rows->descriptor, piece, sizeof piece);
        if (size < 0 && (errno != EINTR || kvctl_interrupted())) {
            return rows_say(rows, ROWS_BAD_FILE, "cannot read the file: %s", strerror(errno));
        }
        if (size >= 0) {
            rows->bytes_read += (uint64_t)size;
            rows->broken = !kvctl_input_take(&rows->input, kv_slice_of(piece, (size_t)size),
                                             size == 0, &rows->text);
            rows->ended = size == 0 && !rows->broken;
        }
    }
    return ROWS_SKIPPED;
}

/* NULL, or what to say of a file that is not text. */
static const char *binary_kind(kv_slice head)
{
    static const struct {
        const char *magic, *advice;
    } kinds[] = {
        {"PK\3\4", "this is a workbook or a zip archive; save it as CSV, or unpack it"},
        {"\xd0\xcf\x11\xe0", "this is an Excel workbook; save it as CSV"},
        {"\x1f\x8b", "this is compressed; use: zcat FILE | kvctl import -"},
    };
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        const size_t size = strlen(kinds[i].magic);
        if (head.size >= size && memcmp(head.data, kinds[i].magic, size) == 0) {
            return kinds[i].advice;
        }
    }
    return memchr(head.data, '\0', head.size < 256 ? head.size : 256) == NULL
               ? NULL
               : "this is not text; a backup is opened by 'kvctl restore'";
}

static enum rows_found begin(struct rows *rows)
{
    static const struct {
        const char *name, *separators; /* NULL: JSON */
    } formats[] = {{"json", NULL}, {"jsonl", NULL}, {"etcd", NULL},    {"csv", ",;\t"},
                   {"tsv", "\t"},  {"comma", ","},  {"semicolon", ";"}};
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
                            "--format must be json, etcd, csv, tsv, comma or semicolon");
        }
    }
    memcpy(rows->names, names, sizeof names);
    kv_buffer_reserve(&rows->text, ROWS_HEAD_BYTES);
    rows->line = 1;
    if (fill(rows, ROWS_HEAD_BYTES) == ROWS_BAD_FILE ||
        (rows->broken && fill(rows, 0) == ROWS_BAD_FILE)) {
        return ROWS_BAD_FILE;
    }
    rows->at = kvctl_input_mark((const char *)rows->text.data, rows->text.size);
    if (binary_kind(rows_rest(rows)) != NULL) {
        return rows_say(rows, ROWS_BAD_FILE, "%s", binary_kind(rows_rest(rows)));
    }
    const char *separators = rows->format != NULL ? formats[format].separators
                             : rows_is_json(rows) ? NULL
                                                  : ",;\t";
    rows->json.etcd = strcmp(formats[format].name, "etcd") == 0;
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
                        ? fill(rows, 2 * rest + READ_BYTES)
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
    kvctl_input_close(&rows->input);
}
