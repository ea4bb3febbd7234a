/* SPDX-License-Identifier: Apache-2.0 */
/* rows_csv: CSV and TSV [RFC 4180], as spreadsheets save them. The header decides the separator:
 * it is the first line that, split at one of them, has both columns. */
#include "client/format/encoding.h"
#include "client/format/parse.h"
#include "client/format/shown.h"
#include "client/kvctl/transfer/rows.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* The header must be among the first so many lines. */
#define HEADER_LINES_MAX 200

/* Lines of a title that have a key's cell and a value's cell. More of them are taken for rows. */
#define TITLE_ROWS_MAX 5

/* The same, if an empty line sets the title apart from the header. */
#define DETACHED_TITLE_ROWS_MAX 20

/* So many rows below the header show whether the file is sorted. */
#define SAMPLE_ROWS 3

/* Of the first line, in a message. */
#define SHOWN_BYTES_MAX 60

/* A record that has been split into rows->csv. */
struct record {
    size_t size;          /* with its line end */
    size_t text_size;     /* without */
    uint32_t count;       /* of cells, up to the last one that is not empty */
    uint32_t cells;       /* with the empty ones at its end */
    bool unclosed, stray; /* a quote; text after a closing quote */
    bool may_hold_rows;   /* a quoted cell of TSV has both a line break and a tab */
    bool escapes_quotes;  /* a quoted cell has a doubled quote */
    bool value_quoted;
    bool spaced_after_value; /* the cell after the value is unquoted, and begins with a space */
    uint32_t spaced;         /* the first unquoted cell that begins with a space, from 1; 0: none */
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

/* The size of the line at the start of the text, without its end. */
static size_t line_text_size(kv_slice text)
{
    size_t size = 0;
    while (size < text.size && text.data[size] != '\n' && text.data[size] != '\r') {
        size++;
    }
    return size;
}

/* The same with its end. */
static size_t line_size(kv_slice text)
{
    const size_t size = line_text_size(text);
    const bool crlf = size + 1 < text.size && memcmp(text.data + size, "\r\n", 2) == 0;
    return crlf ? size + 2 : size + (size < text.size);
}

static kv_slice after(kv_slice text, size_t size)
{
    return kv_slice_of(text.data + size, text.size - size);
}

static bool has_byte(kv_slice text, char byte)
{
    return text.size > 0 && memchr(text.data, byte, text.size) != NULL;
}

/* The start of the first line of the text, for a message. */
struct shown_line {
    char text[4 * SHOWN_BYTES_MAX + 1];
};

static struct shown_line show_line(kv_slice text)
{
    struct shown_line result;
    struct kv_buffer shown = {0};
    const size_t size = line_text_size(text);
    kvctl_show(KVCTL_SHOWN_EXACT,
               kv_bytes_of(text.data, size < SHOWN_BYTES_MAX ? size : SHOWN_BYTES_MAX), &shown);
    kv_buffer_append(&shown, "", 1);
    (void)snprintf(result.text, sizeof result.text, "%s", (const char *)shown.data);
    kv_buffer_close(&shown);
    return result;
}

/* Note what the cell that was just split off looks like. It begins at `begin` in the bytes. */
static void note_cell(const struct rows *rows, size_t begin, bool quoted, struct record *record)
{
    const kv_slice cell = after(kv_buffer_slice(&rows->csv.bytes), begin);
    const uint32_t value_place = rows->csv.place[ROWS_COLUMN_VALUE];
    if (quoted && rows->csv.quotes == ROWS_QUOTES_DOUBTED) {
        record->may_hold_rows |= line_text_size(cell) < cell.size && has_byte(cell, '\t');
    }
    record->value_quoted |= quoted && record->cells == value_place;
    if (!quoted && cell.size > 0 && cell.data[0] == ' ') {
        record->spaced = record->spaced == 0 ? record->cells : record->spaced;
        record->spaced_after_value |= record->cells == value_place + 1;
    }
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
        record->escapes_quotes |= doubled;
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
        const bool quoted =
            at < text.size && text.data[at] == '"' && rows->csv.quotes != ROWS_QUOTES_TEXT;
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
        note_cell(rows, before, quoted, ret);
        ret->count = rows->csv.bytes.size > before && (quoted || !blank) ? ret->cells : ret->count;
        more = at < text.size && text.data[at] == separator;
    }
    const bool crlf = at + 1 < text.size && text.data[at] == '\r' && text.data[at + 1] == '\n';
    ret->text_size = at;
    ret->size = at + (at < text.size) + crlf;
    return rows->ended || (at < text.size && (text.data[at] == '\n' || at + 1 < text.size));
}

/* Only TSV comes both with and without quoting. */
static void use_separator(struct rows *rows, char separator)
{
    rows->csv.separator = separator;
    if (rows_has_format(rows, "plain-tsv")) {
        rows->csv.quotes = ROWS_QUOTES_TEXT;
    } else if (separator == '\t' && !rows_has_format(rows, "quoted-tsv")) {
        rows->csv.quotes = ROWS_QUOTES_DOUBTED;
    } else {
        rows->csv.quotes = ROWS_QUOTES_GROUP;
    }
}

/* Whether the record that was just split has a key, and a cell for the value. */
static bool has_both_cells(const struct rows *rows, const struct record *record)
{
    const uint32_t *place = rows->csv.place;
    return record->cells >= place[ROWS_COLUMN_VALUE] &&
           cell_of(rows, place[ROWS_COLUMN_KEY]).size > 0;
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

#define PLAIN_TSV_ADVICE "if the file's quotes are ordinary text, give --format plain-tsv"

/* The key that a line of TSV has if its quotes are text. It is empty if the line is no row. */
static kv_slice plain_key_of(const struct rows *rows, kv_slice text)
{
    const size_t size = line_text_size(text);
    kv_slice key = kv_slice_of("", 0);
    uint32_t cells = 0;
    size_t begin = 0;
    for (size_t at = 0; at <= size; at++) {
        if (at < size && text.data[at] != '\t') {
            continue;
        }
        cells++;
        if (cells == rows->csv.place[ROWS_COLUMN_KEY]) {
            key = kv_slice_of(text.data + begin, at - begin);
        }
        begin = at + 1;
    }
    return cells >= rows->csv.place[ROWS_COLUMN_VALUE] ? key : kv_slice_of("", 0);
}

/* Whether a stray quote has joined several rows of TSV into this record. That is so if most of its
 * lines are rows by themselves, and nothing shows that the file's writer uses quoting. A line is
 * taken for prose if its key has a space, unless the first line's key has one too. */
static bool holds_rows(const struct rows *rows, const struct record *record, kv_slice text)
{
    if (!record->may_hold_rows || record->escapes_quotes ||
        has_byte(kv_buffer_slice(&rows->csv.header), '"')) {
        return false;
    }
    const bool keys_have_spaces = has_byte(plain_key_of(rows, text), ' ');
    size_t lines = 0, row_count = 0;
    for (; text.size > 0; text = after(text, line_size(text))) {
        const kv_slice key = plain_key_of(rows, text);
        lines += line_text_size(text) > 0;
        row_count += key.size > 0 && (keys_have_spaces || !has_byte(key, ' '));
    }
    return 2 * row_count > lines;
}

/* The record has been passed, so rows->line is the line after it. */
static enum rows_found check_quotes(struct rows *rows, const struct record *record, kv_slice text)
{
    const bool is_tsv = rows->csv.quotes == ROWS_QUOTES_DOUBTED;
    const uint64_t last_line = record->size > record->text_size ? rows->line - 1 : rows->line;
    char extent[64] = "";
    if (last_line > rows->row.line) {
        (void)snprintf(extent, sizeof extent, ", and nothing up to line %" PRIu64 " was stored",
                       last_line);
    }
    if (record->stray) {
        return rows_say(rows, ROWS_BAD_ROW, "text follows a closing quote%s; %s", extent,
                        is_tsv ? PLAIN_TSV_ADVICE : "write a quote within a cell as \"\"");
    }
    if (holds_rows(rows, record, text)) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "a quote opens a cell that seems to hold further rows%s; " PLAIN_TSV_ADVICE
                        ", and otherwise --format quoted-tsv",
                        extent);
    }
    if (record->may_hold_rows && !rows->told_of_quoted_lines) {
        rows->told_of_quoted_lines = true;
        rows_warn(rows,
                  "quotes are taken to enclose cells, so lines %" PRIu64 " to %" PRIu64
                  " are one row; --format quoted-tsv confirms that; " PLAIN_TSV_ADVICE,
                  rows->row.line, last_line);
    }
    return ROWS_ROW;
}

static bool is_digits(kv_slice text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (!isdigit(text.data[i])) {
            return false;
        }
    }
    return text.size > 0;
}

/* Whether a separator has cut the value of a row without a header in two. A space shows that in
 * "b,hello, world". In a row that is longer than others, so do "b,1,000" and "b,[1,2]". */
static bool is_value_split(const struct rows *rows, const struct record *record)
{
    const uint32_t *place = rows->csv.place;
    const uint32_t next_place = place[ROWS_COLUMN_VALUE] + 1;
    if (rows->csv.separator == '\t' || record->value_quoted || next_place > record->count ||
        next_place == place[ROWS_COLUMN_KEY]) {
        return false;
    }
    if (record->count <= rows->csv.width) {
        return record->spaced == next_place;
    }
    const kv_slice value = cell_of(rows, place[ROWS_COLUMN_VALUE]);
    const kv_slice next = cell_of(rows, next_place);
    const bool is_thousands = rows->csv.separator == ',' && is_digits(value) && value.size <= 3 &&
                              is_digits(next) && next.size == 3;
    const bool is_open = (has_byte(value, '[') && !has_byte(value, ']')) ||
                         (has_byte(value, '{') && !has_byte(value, '}'));
    return record->spaced_after_value || is_thousands || is_open;
}

/* Without a header, further cells may be columns that only some rows have. */
static enum rows_found check_width(struct rows *rows, const struct record *record, kv_slice text)
{
    const bool has_header = rows->csv.header_line != 0;
    const bool is_longer = record->count > rows->csv.width;
    if (has_header && is_longer) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it has more cells than the header; put a cell that contains the separator "
                        "in quotes");
    }
    if (!has_header && is_value_split(rows, record)) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "its value seems to go on after the separator; put the value in quotes, or "
                        "add a header with all columns");
    }
    if (is_longer && !rows->told_of_extra_cells) {
        rows->told_of_extra_cells = true;
        rows_warn(rows,
                  "some rows have more cells than others, first line %" PRIu64
                  ": '%s'; those cells are ignored, so put a value that contains the separator in "
                  "quotes",
                  rows->row.line, show_line(text).text);
    }
    return ROWS_ROW;
}

static enum rows_found take_record(struct rows *rows, const struct record *record, kv_slice text)
{
    const uint32_t *place = rows->csv.place;
    if (check_quotes(rows, record, text) != ROWS_ROW ||
        check_width(rows, record, text) != ROWS_ROW) {
        return ROWS_BAD_ROW;
    }
    if (record->cells < place[ROWS_COLUMN_KEY] || record->cells < place[ROWS_COLUMN_VALUE]) {
        return rows_say(rows, ROWS_BAD_ROW, "it has too few cells for a key and a value");
    }
    if (!rows_is_utf8(cell_of(rows, place[ROWS_COLUMN_KEY])) ||
        !rows_is_utf8(cell_of(rows, place[ROWS_COLUMN_VALUE]))) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it is not UTF-8, perhaps Windows-1252; give --charset windows-1252, or "
                        "save the file as \"CSV UTF-8\"");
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
        return rows_say(rows, ROWS_BAD_FILE, "a quote is not closed%s",
                        rows->csv.quotes == ROWS_QUOTES_DOUBTED ? "; " PLAIN_TSV_ADVICE : "");
    }
    rows_pass(rows, record.size);
    const kv_slice written = kv_slice_of(text.data + mark, record.text_size - mark);
    const bool is_header = /* again, in files that were put together */
        kv_slice_equal(written, kv_buffer_slice(&rows->csv.header));
    return record.count == 0 || is_header ? ROWS_SKIPPED : take_record(rows, &record, written);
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

static enum rows_found without_header(struct rows *rows)
{
    return rows_say(rows, ROWS_BAD_FILE,
                    "this is not JSON, and no line near its top is a header with the columns "
                    "'%.40s' and '%.40s' (it begins with '%s'); name them with --key-column and "
                    "--value-column, or give their numbers if there is no header",
                    rows->names[ROWS_COLUMN_KEY], rows->names[ROWS_COLUMN_VALUE],
                    show_line(rows_rest(rows)).text);
}

/* ---- Files without a header ---- */

/* The cells of the shortest row in the head of the text. */
static uint32_t shortest_row(struct rows *rows)
{
    uint32_t width = UINT32_MAX;
    struct record record;
    for (kv_slice text = rows_rest(rows); text.size > 0 && split(rows, text, &record);
         text = after(text, record.size)) {
        if (has_both_cells(rows, &record) && record.cells < width) {
            width = record.cells;
        }
    }
    return width;
}

static void check_first_row(struct rows *rows)
{
    struct record record;
    (void)split(rows, rows_rest(rows), &record);
    const kv_slice key = cell_of(rows, rows->csv.place[ROWS_COLUMN_KEY]);
    const kv_slice value = cell_of(rows, rows->csv.place[ROWS_COLUMN_VALUE]);
    const bool has_names = rows_is_named(key, "key") && rows_is_named(value, "value");
    if (has_names || (has_both_cells(rows, &record) && value.size == 0)) {
        rows_warn(rows,
                  "line %" PRIu64 " looks like a %s, but is taken as a row because the columns "
                  "are given by number",
                  rows->line, has_names ? "header" : "title");
    }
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
        use_separator(rows, *separator);
        (void)split(rows, rows_rest(rows), &record);
        if (!record.stray && record.cells >= key && record.cells >= value) {
            fitting++;
            chosen = *separator;
        }
    }
    if (fitting != 1 && separators[1] != '\0') {
        return rows_say(rows, ROWS_BAD_FILE,
                        "%s separator gives the first row enough cells; choose one with "
                        "--format comma, semicolon, tsv or plain-tsv",
                        fitting == 0 ? "no" : "more than one");
    }
    use_separator(rows, chosen);
    rows->csv.place[ROWS_COLUMN_KEY] = key;
    rows->csv.place[ROWS_COLUMN_VALUE] = value;
    rows->csv.width = shortest_row(rows);
    check_first_row(rows);
    return ROWS_SKIPPED;
}

/* ---- Lines above the header ---- */

/* Split the first line of the text by itself, so that a quote in it cannot reach the header. */
static struct record split_line(struct rows *rows, kv_slice text)
{
    struct record record;
    (void)split(rows, kv_slice_of(text.data, line_text_size(text)), &record);
    return record;
}

/* What the keys of a table have in common, and the first words of a title do not. */
enum key_style {
    KEY_NUMBERED, /* it has a digit and no space, as "user:7" does */
    KEY_LABEL,    /* it has a space or begins with a capital or '#', as "Author" does */
    KEY_WORD
};

static enum key_style style_of(kv_slice key)
{
    if (has_byte(key, ' ')) {
        return KEY_LABEL;
    }
    for (size_t i = 0; i < key.size; i++) {
        if (isdigit(key.data[i])) {
            return KEY_NUMBERED;
        }
    }
    return key.size > 0 && (isupper(key.data[0]) || key.data[0] == '#') ? KEY_LABEL : KEY_WORD;
}

static int compare_folded(kv_slice a, kv_slice b)
{
    const size_t common = a.size < b.size ? a.size : b.size;
    const int order = strncasecmp((const char *)a.data, (const char *)b.data, common);
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

/* Whether a column ascends or descends over these lines, with or without regard to case. */
static bool is_sorted_by(struct rows *rows, kv_slice text, enum rows_column column)
{
    struct kv_buffer previous = {0};
    bool rises = false, falls = false, rises_folded = false, falls_folded = false;
    for (; text.size > 0; text = after(text, line_size(text))) {
        (void)split_line(rows, text);
        const kv_slice cell = cell_of(rows, rows->csv.place[column]);
        if (cell.size > 0 && previous.size > 0) {
            const int order = kv_slice_compare(cell, kv_buffer_slice(&previous));
            const int folded = compare_folded(cell, kv_buffer_slice(&previous));
            rises |= order > 0;
            falls |= order < 0;
            rises_folded |= folded > 0;
            falls_folded |= folded < 0;
        }
        kv_buffer_clear(&previous);
        kv_buffer_append(&previous, cell.data, cell.size);
    }
    kv_buffer_close(&previous);
    return !(rises && falls) || !(rises_folded && falls_folded);
}

/* The first rows below the header. */
struct sample {
    uint32_t styles; /* a bit for the style of each key; 0: there is no row */
    bool sorted;     /* together with the header and the lines above it */
};

static struct sample take_sample(struct rows *rows, size_t header_end)
{
    const kv_slice text = rows_rest(rows);
    struct sample sample = {0};
    size_t size = header_end;
    for (uint32_t count = 0; count < SAMPLE_ROWS && size < text.size;) {
        const struct record record = split_line(rows, after(text, size));
        if (has_both_cells(rows, &record)) {
            sample.styles |= 1U << style_of(cell_of(rows, rows->csv.place[ROWS_COLUMN_KEY]));
            count++;
        }
        size += line_size(after(text, size));
    }
    const kv_slice head = kv_slice_of(text.data, size);
    sample.sorted =
        is_sorted_by(rows, head, ROWS_COLUMN_KEY) || is_sorted_by(rows, head, ROWS_COLUMN_VALUE);
    return sample;
}

/* Whether the line that was just split, which has a key and a value, belongs to the table. */
static bool resembles_rows(const struct rows *rows, struct sample sample)
{
    const enum key_style style = style_of(cell_of(rows, rows->csv.place[ROWS_COLUMN_KEY]));
    const bool is_alike = (sample.styles & 1U << style) != 0;
    if (sample.styles == 0) {
        return true;
    }
    switch (style) {
    case KEY_NUMBERED:
        return sample.sorted || is_alike;
    case KEY_LABEL:
        return sample.sorted && is_alike;
    case KEY_WORD:
        break;
    }
    return sample.sorted;
}

/* A file that was sorted with its header has rows above it. A line of a title has no value, or is a
 * sentence with a space after its comma, or does not resemble the rows, or an empty line sets it
 * apart from the table. */
static bool is_title(struct rows *rows, kv_slice above, struct sample sample)
{
    uint32_t row_count = 0;
    bool ends_with_rows = false, detached = false;
    for (; above.size > 0; above = after(above, line_size(above))) {
        const struct record record = split_line(rows, above);
        detached = record.count == 0;
        if (detached) {
            ends_with_rows = false;
        } else if (has_both_cells(rows, &record) && record.count <= rows->csv.width) {
            const bool has_value = cell_of(rows, rows->csv.place[ROWS_COLUMN_VALUE]).size > 0;
            ends_with_rows |= has_value && record.spaced == 0 && resembles_rows(rows, sample);
            row_count++;
        }
    }
    return row_count <= (detached ? DETACHED_TITLE_ROWS_MAX : TITLE_ROWS_MAX) && !ends_with_rows;
}

/* Quote the first line of the title, and each line that could have been a row. */
static void warn_of_title(struct rows *rows, kv_slice title)
{
    bool is_first = true;
    for (; title.size > 0; title = after(title, line_size(title))) {
        const struct record record = split_line(rows, title);
        if (record.count > 0 && (is_first || has_both_cells(rows, &record))) {
            rows_warn(rows, "a title line above the header on line %" PRIu64 " was skipped: '%s'",
                      rows->csv.header_line, show_line(title).text);
            is_first = false;
        }
    }
}

/* Rows above the header are not stored, because they could be a title of names and values. */
static enum rows_found next_above_header(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    if (rows->line >= rows->csv.header_line) {
        rows->next = next_record; /* It skips the header. */
        return ROWS_SKIPPED;
    }
    const struct record record = split_line(rows, text);
    rows_pass(rows, line_size(text));
    if (record.count == 0) {
        return ROWS_SKIPPED;
    }
    return rows_say(rows, ROWS_BAD_ROW,
                    "rows stand above the header on line %" PRIu64
                    ", as in a sorted file; move the header to the top, or delete them if they "
                    "are a title",
                    rows->csv.header_line);
}

/* The header was just split, and is at the start of the text. */
static void take_header(struct rows *rows, kv_slice text, const struct record *record)
{
    const size_t mark = kvctl_input_mark((const char *)text.data, text.size);
    const char spaced[] = {rows->csv.separator, ' '};
    const kv_slice above = kv_slice_of(rows_rest(rows).data, rows_rest(rows).size - text.size);
    for (uint32_t i = 1; i <= record->count; i++) {
        const kv_slice name = trimmed(cell_of(rows, i));
        if (rows_column_of(rows, name) == ROWS_COLUMNS) {
            rows_check_ignored(rows, name);
        }
    }
    rows->csv.width = record->cells;
    rows->csv.skips_spaces = memmem(text.data, record->text_size, spaced, sizeof spaced) != NULL &&
                             rows->csv.separator != '\t';
    kv_buffer_append(&rows->csv.header, text.data + mark, record->text_size - mark);
    if (!is_title(rows, above, take_sample(rows, above.size + record->size))) {
        rows->next = next_above_header;
        return;
    }
    warn_of_title(rows, above);
    rows_pass(rows, above.size + record->size);
}

static enum rows_found begin_by_header(struct rows *rows, const char *separators)
{
    kv_slice text = rows_rest(rows);
    rows->csv.skips_spaces = true;
    for (uint32_t line = 0; line < HEADER_LINES_MAX && text.size > 0; line++) {
        for (const char *separator = separators; *separator != '\0'; separator++) {
            struct record record;
            bool twice = false;
            use_separator(rows, *separator);
            if (split(rows, text, &record) && !record.stray && record.cells > 1 &&
                is_header(rows, &record, &twice)) {
                rows->csv.header_line = rows->line + line;
                take_header(rows, text, &record);
                return twice ? rows_say(rows, ROWS_BAD_FILE,
                                        "the header has two columns of one name; rename one")
                             : ROWS_SKIPPED;
            }
        }
        text = after(text, line_size(text));
    }
    return without_header(rows);
}

/* ---- The beginning ---- */

static void pass_blank_lines(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    size_t blank = 0;
    for (size_t i = 0;
         i < text.size && text.data[i] != '\0' && strchr(" \r\n", text.data[i]) != NULL; i++) {
        blank = text.data[i] != ' ' || i + 1 == text.size ? i + 1 : blank;
    }
    rows_pass(rows, blank);
}

/* Excel's first line "sep=;" names the separator, and may be in quotes. Returns it, or 0. */
static char take_declared_separator(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    kv_slice line = kv_slice_of(text.data, line_text_size(text));
    if (line.size > 2 && line.data[0] == '"' && line.data[line.size - 1] == '"') {
        line = kv_slice_of(line.data + 1, line.size - 2);
    }
    const size_t at = strlen("sep=");
    if (line.size <= at || !rows_is_named(kv_slice_of(line.data, at), "sep=") ||
        line.data[at] == '\0' || strchr(",;\t|", line.data[at]) == NULL) {
        return 0;
    }
    for (size_t i = at + 1; i < line.size; i++) { /* Saving it again pads it with empty cells. */
        if (line.data[i] != line.data[at] && line.data[i] != ' ') {
            return 0;
        }
    }
    rows_pass(rows, line_size(text));
    return (char)line.data[at];
}

enum rows_found rows_begin_csv(struct rows *rows, const char *separators)
{
    char candidates[8];
    rows->next = next_record;
    pass_blank_lines(rows);
    const char declared = take_declared_separator(rows);
    pass_blank_lines(rows);
    if (rows_rest(rows).size == 0) {
        return rows->ended ? ROWS_SKIPPED : without_header(rows);
    }
    const bool by_numbers =
        given_number(rows, ROWS_COLUMN_KEY) != 0 && given_number(rows, ROWS_COLUMN_VALUE) != 0;
    if (declared != 0 && separators[1] != '\0') { /* A header may still prove the line wrong. */
        (void)snprintf(candidates, sizeof candidates, "%c%s", declared,
                       by_numbers ? "" : separators);
        separators = candidates;
    }
    return by_numbers ? begin_by_numbers(rows, separators) : begin_by_header(rows, separators);
}
