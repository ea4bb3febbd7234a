/* SPDX-License-Identifier: Apache-2.0 */
/* rows_csv: CSV and TSV [RFC 4180], as spreadsheets save them. The header decides the separator:
 * it is the first line that, split at one of them, has both columns. */
#include "client/format/encoding.h"
#include "client/format/parse.h"
#include "client/format/shown.h"
#include "client/kvctl/data/rows.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The header must be among the first so many lines. */
#define HEADER_LINES_MAX 200

/* Lines of a title that have a key's cell and a value's cell. More of them are taken for rows. */
#define TITLE_ROWS_MAX 5

/* Of the first line, in a message. */
#define SHOWN_BYTES_MAX 60

/* A record that has been split into rows->csv. */
struct record {
    size_t size;          /* with its line end */
    size_t text_size;     /* without */
    uint32_t count;       /* of cells, up to the last one that is not empty */
    uint32_t cells;       /* with the empty ones at its end */
    bool unclosed, stray; /* a quote; text after a closing quote */
    bool holds_rows;      /* a quoted cell has a further line with the separator in it */
    uint32_t spaced;      /* the first unquoted cell that begins with a space, from 1; 0: none */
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

/* Note what the cell that was just split off looks like. It begins at `begin` in the bytes. */
static void note_cell(const struct rows *rows, size_t begin, bool quoted, struct record *record)
{
    const kv_slice cell = after(kv_buffer_slice(&rows->csv.bytes), begin);
    if (quoted && rows->csv.quotes == ROWS_QUOTES_DOUBTED) {
        const kv_slice later = after(cell, line_text_size(cell));
        record->holds_rows |= memchr(later.data, rows->csv.separator, later.size) != NULL;
    }
    if (!quoted && record->spaced == 0 && cell.size > 0 && cell.data[0] == ' ') {
        record->spaced = record->cells;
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

/* The record has been passed, so rows->line is the line after it. */
static enum rows_found check_quotes(struct rows *rows, const struct record *record)
{
    const bool is_tsv = rows->csv.quotes == ROWS_QUOTES_DOUBTED;
    const uint64_t last_line = record->size > record->text_size ? rows->line - 1 : rows->line;
    char extent[64] = "";
    if (!record->holds_rows && !record->stray) {
        return ROWS_ROW;
    }
    if (last_line > rows->row.line) {
        (void)snprintf(extent, sizeof extent, ", and nothing up to line %" PRIu64 " was stored",
                       last_line);
    }
    if (record->stray) {
        return rows_say(rows, ROWS_BAD_ROW, "text follows a closing quote%s; %s", extent,
                        is_tsv ? PLAIN_TSV_ADVICE : "write a quote within a cell as \"\"");
    }
    return rows_say(rows, ROWS_BAD_ROW,
                    "a quote opens a cell that seems to hold further rows%s; " PLAIN_TSV_ADVICE
                    ", and otherwise --format quoted-tsv",
                    extent);
}

/* Without a header, only the other rows and a space after the separator show that a cell was split
 * by mistake, as in "b,hello, world". */
static enum rows_found check_width(struct rows *rows, const struct record *record)
{
    const uint32_t *place = rows->csv.place;
    const bool has_header = rows->csv.header_line != 0;
    const bool is_prose = !has_header && rows->csv.separator != '\t' &&
                          record->spaced == place[ROWS_COLUMN_VALUE] + 1 &&
                          record->spaced != place[ROWS_COLUMN_KEY] &&
                          record->spaced <= record->count;
    if (record->count > rows->csv.width) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it has more cells than %s; put a cell that contains the separator in "
                        "quotes%s",
                        has_header ? "the header" : "other rows",
                        has_header ? "" : ", or add a header with all columns");
    }
    if (is_prose) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "its value seems to go on after the separator; put the value in quotes, or "
                        "add a header with all columns");
    }
    return ROWS_ROW;
}

static enum rows_found take_record(struct rows *rows, const struct record *record)
{
    const uint32_t *place = rows->csv.place;
    if (check_quotes(rows, record) != ROWS_ROW || check_width(rows, record) != ROWS_ROW) {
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

/* A file that was sorted with its header has rows above it. A line of a title has no value, or is a
 * sentence with a space after its comma, or an empty line sets it apart from the table. */
static bool is_title(struct rows *rows, kv_slice above)
{
    uint32_t row_count = 0;
    bool ends_with_rows = false;
    for (; above.size > 0; above = after(above, line_size(above))) {
        const struct record record = split_line(rows, above);
        if (record.count == 0) {
            ends_with_rows = false;
        } else if (has_both_cells(rows, &record) && record.count <= rows->csv.width) {
            const bool has_value = cell_of(rows, rows->csv.place[ROWS_COLUMN_VALUE]).size > 0;
            ends_with_rows |= has_value && record.spaced == 0;
            row_count++;
        }
    }
    return row_count <= TITLE_ROWS_MAX && !ends_with_rows;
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
    if (!is_title(rows, above)) {
        rows->next = next_above_header;
        return;
    }
    kv_slice title = above;
    while (title.size > 0 && split_line(rows, title).count == 0) {
        title = after(title, line_size(title));
    }
    if (title.size > 0) {
        rows_warn(rows, "the title above the header on line %" PRIu64 " was skipped: '%s'%s",
                  rows->csv.header_line, show_line(title).text,
                  line_size(title) < title.size ? " and what follows it" : "");
    }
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
