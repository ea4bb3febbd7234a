/* SPDX-License-Identifier: Apache-2.0 */
/* rows_csv: CSV and TSV [RFC 4180], as spreadsheets save them. The header decides the separator:
 * it is the first line that, split at one of them, has both columns. */
#include "client/format/encoding.h"
#include "client/format/parse.h"
#include "client/format/shown.h"
#include "client/kvctl/data/rows.h"

#include <string.h>

/* Lines of a title that may stand above the header. */
#define TITLE_LINES_MAX 100

/* Of the first line, in a message. */
#define SHOWN_BYTES_MAX 60

/* A record that has been split into rows->csv. */
struct record {
    size_t size;          /* with its line end */
    size_t text_size;     /* without */
    uint32_t count;       /* of cells, up to the last one that is not empty */
    uint32_t cells;       /* with the empty ones at its end */
    bool unclosed, stray; /* a quote; text after a closing quote */
};

static kv_slice cell_of(const struct rows *rows, uint32_t place)
{
    const size_t *ends = (const size_t *)(const void *)rows->csv.ends.data;
    if (place == 0 || place > rows->csv.ends.size / sizeof *ends) {
        return kv_slice_of("", 0);
    }
    const size_t begin = place == 1 ? 0 : ends[place - 2];
    return kv_slice_of(rows->csv.bytes.data + begin, ends[place - 1] - begin);
}

/* Returns the place after the closing quote. */
static size_t take_quoted(struct rows *rows, kv_slice text, size_t at, struct record *record)
{
    for (;;) {
        const uint8_t *quote = memchr(text.data + at, '"', text.size - at);
        const size_t end = quote == NULL ? text.size : (size_t)(quote - text.data);
        const bool doubled = end + 1 < text.size && text.data[end + 1] == '"';
        kv_buffer_append(&rows->csv.bytes, text.data + at, end - at + doubled);
        record->unclosed = quote == NULL;
        if (!doubled) {
            return end + (quote != NULL);
        }
        at = end + 2;
    }
}

/* Split the record at the start of the text. False: its end has not been read yet. */
static bool split(struct rows *rows, kv_slice text, struct record *ret)
{
    const uint8_t separator = (uint8_t)rows->csv.separator;
    size_t at = kvctl_input_mark((const char *)text.data, text.size);
    *ret = (struct record){0};
    kv_buffer_clear(&rows->csv.bytes);
    kv_buffer_clear(&rows->csv.ends);
    kv_buffer_reserve(&rows->csv.bytes, 1);
    for (bool more = true; more; at += more) {
        const size_t before = rows->csv.bytes.size;
        while (rows->csv.skips_spaces && ret->cells > 0 && at < text.size && text.data[at] == ' ') {
            at++;
        }
        const bool quoted = at < text.size && text.data[at] == '"';
        const size_t begin = at = quoted ? take_quoted(rows, text, at + 1, ret) : at;
        bool blank = true;
        for (; at < text.size && text.data[at] != separator && text.data[at] != '\n' &&
               text.data[at] != '\r';
             at++) {
            blank = blank && text.data[at] == ' ';
        }
        ret->stray = ret->stray || (quoted && !blank);
        kv_buffer_append(&rows->csv.bytes, text.data + begin, quoted ? 0 : at - begin);
        kv_buffer_append(&rows->csv.ends, &rows->csv.bytes.size, sizeof(size_t));
        ret->cells++;
        ret->count = rows->csv.bytes.size > before && (quoted || !blank) ? ret->cells : ret->count;
        more = at < text.size && text.data[at] == separator;
    }
    const bool crlf = at + 1 < text.size && text.data[at] == '\r' && text.data[at + 1] == '\n';
    ret->text_size = at;
    ret->size = at + (at < text.size) + crlf;
    return rows->ended || (at < text.size && (text.data[at] == '\n' || at + 1 < text.size));
}

/* ---- Rows ---- */

/* Undo what 'kvctl export' has done to the cell. */
static bool take_cell(const struct rows *rows, enum rows_column column, struct kv_buffer *ret)
{
    const kv_slice escape = cell_of(rows, rows->csv.place[ROWS_COLUMN_ESCAPE]);
    const kv_slice cell = cell_of(rows, rows->csv.place[column]);
    const char *why = "";
    if (kv_slice_equal(escape, kv_slice_of_text("backslash"))) {
        return kvctl_decode(KVCTL_ENCODING_ESCAPE, kv_bytes_of(cell.data, cell.size), ret, &why);
    }
    const bool marked = escape.size > 0 && cell.size > 0 && cell.data[0] == '\'';
    kv_buffer_append(ret, cell.data + marked, cell.size - marked);
    return escape.size == 0 || kv_slice_equal(escape, kv_slice_of_text("apostrophe"));
}

static enum rows_found take_record(struct rows *rows, const struct record *record)
{
    const uint32_t *place = rows->csv.place;
    if (record->stray) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "text follows a closing quote; write a quote within a cell as \"\"");
    }
    if (rows->csv.width > 0 && record->count > rows->csv.width) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it has more cells than the header; put a cell that contains the separator "
                        "in quotes");
    }
    if (record->cells < place[ROWS_COLUMN_KEY] || record->cells < place[ROWS_COLUMN_VALUE]) {
        return rows_say(rows, ROWS_BAD_ROW, "it has too few cells for a key and a value");
    }
    if (!rows_is_utf8(cell_of(rows, place[ROWS_COLUMN_KEY])) ||
        !rows_is_utf8(cell_of(rows, place[ROWS_COLUMN_VALUE]))) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it is not UTF-8, perhaps Windows-1252; save the file as \"CSV UTF-8\"");
    }
    if (!take_cell(rows, ROWS_COLUMN_KEY, &rows->row.key) ||
        !take_cell(rows, ROWS_COLUMN_VALUE, &rows->row.value)) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "its cells are not escaped as " ROWS_ESCAPE " says; empty that cell to "
                        "take them as they are");
    }
    /* In a table that 'kvctl export' has not written, a lease is something else. */
    const enum rows_column last =
        place[ROWS_COLUMN_ESCAPE] != 0 ? ROWS_COLUMN_LEASE : ROWS_COLUMN_EXPIRES;
    enum rows_found found = ROWS_ROW;
    for (enum rows_column column = ROWS_COLUMN_TTL; column <= last && found == ROWS_ROW; column++) {
        found =
            place[column] == 0 ? found : rows_take_life(rows, column, cell_of(rows, place[column]));
    }
    return found;
}

static enum rows_found next_record(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    const size_t mark = kvctl_input_mark((const char *)text.data, text.size);
    struct record record;
    if (text.size == 0 && rows->ended) {
        return ROWS_END;
    }
    if (!split(rows, text, &record)) {
        return ROWS_INCOMPLETE;
    }
    if (record.unclosed) {
        return rows_say(rows, ROWS_BAD_FILE, "a quote is not closed");
    }
    rows_pass(rows, record.size);
    const bool is_header = /* again, in files that were put together */
        kv_slice_equal(kv_slice_of(text.data + mark, record.text_size - mark),
                       kv_buffer_slice(&rows->csv.header));
    return record.count == 0 || is_header ? ROWS_SKIPPED : take_record(rows, &record);
}

/* ---- The header ---- */

/* Without spaces and no-break spaces at its ends. */
static kv_slice trimmed(kv_slice name)
{
    for (size_t before = 0; before != name.size;) {
        before = name.size;
        const size_t front = name.size >= 1 && name.data[0] == ' '                     ? 1
                             : name.size >= 2 && memcmp(name.data, "\xc2\xa0", 2) == 0 ? 2
                                                                                       : 0;
        name = kv_slice_of(name.data + front, name.size - front);
        name.size -= name.size >= 1 && name.data[name.size - 1] == ' '                         ? 1
                     : name.size >= 2 && memcmp(name.data + name.size - 2, "\xc2\xa0", 2) == 0 ? 2
                                                                                               : 0;
    }
    return name;
}

/* Of key or value: the number that was given for it, or 0. */
static uint32_t given_number(const struct rows *rows, enum rows_column column)
{
    uint64_t number = 0;
    return kvctl_number_parse(rows->names[column], UINT16_MAX, &number) ? (uint32_t)number : 0;
}

/* Whether the record that was just split names both columns. *ret_twice: one of them twice. */
static bool is_header(struct rows *rows, const struct record *record, bool *ret_twice)
{
    uint32_t *place = rows->csv.place;
    memset(rows->csv.place, 0, sizeof rows->csv.place);
    *ret_twice = false;
    for (uint32_t i = 1; i <= record->count; i++) {
        const enum rows_column column = rows_column_of(rows, trimmed(cell_of(rows, i)));
        if (column < ROWS_COLUMNS) {
            *ret_twice = *ret_twice || place[column] != 0;
            place[column] = i;
        }
    }
    for (enum rows_column column = ROWS_COLUMN_KEY; column <= ROWS_COLUMN_VALUE; column++) {
        place[column] =
            given_number(rows, column) != 0 ? given_number(rows, column) : place[column];
    }
    return place[ROWS_COLUMN_KEY] != 0 && place[ROWS_COLUMN_VALUE] != 0;
}

/* The size of the line at the start of the text, with its end. */
static size_t line_size(kv_slice text)
{
    size_t size = 0;
    while (size < text.size && text.data[size] != '\n' && text.data[size] != '\r') {
        size++;
    }
    return size + (size < text.size);
}

static enum rows_found without_header(struct rows *rows, kv_slice first)
{
    struct kv_buffer shown = {0};
    size_t size = line_size(first);
    size -= size > 0 && (first.data[size - 1] == '\n' || first.data[size - 1] == '\r');
    kvctl_show(KVCTL_SHOWN_EXACT,
               kv_bytes_of(first.data, size < SHOWN_BYTES_MAX ? size : SHOWN_BYTES_MAX), &shown);
    kv_buffer_append(&shown, "", 1);
    (void)rows_say(rows, ROWS_BAD_FILE,
                   "this is not JSON, and no line is a header with the columns '%.40s' and '%.40s' "
                   "(it begins with '%s'); name them with --key-column and --value-column, or give "
                   "their numbers if there is no header",
                   rows->names[ROWS_COLUMN_KEY], rows->names[ROWS_COLUMN_VALUE],
                   (char *)shown.data);
    kv_buffer_close(&shown);
    return ROWS_BAD_FILE;
}

/* Both columns are numbers: the separator is the only one that gives the first row enough cells. */
static enum rows_found begin_by_numbers(struct rows *rows, const char *separators)
{
    const uint32_t key = given_number(rows, ROWS_COLUMN_KEY);
    const uint32_t value = given_number(rows, ROWS_COLUMN_VALUE);
    uint32_t fitting = 0;
    char chosen = separators[0];
    for (const char *separator = separators; *separator != '\0'; separator++) {
        struct record record;
        rows->csv.separator = *separator;
        (void)split(rows, rows_rest(rows), &record);
        if (!record.stray && record.cells >= key && record.cells >= value) {
            fitting++;
            chosen = *separator;
        }
    }
    rows->csv.separator = chosen;
    rows->csv.place[ROWS_COLUMN_KEY] = key;
    rows->csv.place[ROWS_COLUMN_VALUE] = value;
    return fitting == 1 || separators[1] == '\0'
               ? ROWS_SKIPPED
               : rows_say(rows, ROWS_BAD_FILE,
                          "%s separator gives the first row enough cells; choose one with "
                          "--format comma, semicolon or tsv",
                          fitting == 0 ? "no" : "more than one");
}

static void take_header(struct rows *rows, kv_slice text, const struct record *record)
{
    const size_t mark = kvctl_input_mark((const char *)text.data, text.size);
    const char spaced[] = {rows->csv.separator, ' '};
    rows->csv.width = record->cells;
    rows->csv.skips_spaces = memmem(text.data, record->text_size, spaced, sizeof spaced) != NULL &&
                             rows->csv.separator != '\t';
    kv_buffer_append(&rows->csv.header, text.data + mark, record->text_size - mark);
    rows_pass(rows, (size_t)(text.data - rows_rest(rows).data) + record->size);
}

enum rows_found rows_begin_csv(struct rows *rows, const char *separators)
{
    kv_slice text = rows_rest(rows);
    size_t blank = 0;
    rows->next = next_record;
    for (size_t i = 0; i < text.size && strchr(" \r\n", text.data[i]) != NULL; i++) {
        blank = text.data[i] != ' ' || i + 1 == text.size ? i + 1 : blank;
    }
    rows_pass(rows, blank);
    text = rows_rest(rows);
    if (text.size == 0) {
        return ROWS_SKIPPED;
    }
    if (given_number(rows, ROWS_COLUMN_KEY) != 0 && given_number(rows, ROWS_COLUMN_VALUE) != 0) {
        return begin_by_numbers(rows, separators);
    }
    rows->csv.skips_spaces = true;
    for (uint32_t line = 0; line < 2 * TITLE_LINES_MAX && text.size > 0; line++) {
        for (const char *separator = separators; *separator != '\0'; separator++) {
            struct record record;
            bool twice = false;
            rows->csv.separator = *separator;
            if (split(rows, text, &record) && !record.stray && record.cells > 1 &&
                is_header(rows, &record, &twice)) {
                take_header(rows, text, &record);
                return twice ? rows_say(rows, ROWS_BAD_FILE,
                                        "the header has two columns of one name; rename one")
                             : ROWS_SKIPPED;
            }
        }
        const size_t size = line_size(text);
        text = kv_slice_of(text.data + size, text.size - size);
    }
    return without_header(rows, rows_rest(rows));
}
