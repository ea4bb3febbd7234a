/* SPDX-License-Identifier: Apache-2.0 */
/* rows_csv: splits the records of CSV and TSV [RFC 4180], and makes rows of them. */
#include "client/kvctl/transfer/rows_csv.h"

#include "client/format/encoding.h"
#include "client/format/shown.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Further cells of a record are only counted. No header has so many. */
#define CELLS_MAX ROWS_HEAD_BYTES

kv_slice csv_cell_of(const struct rows *rows, uint32_t place)
{
    const size_t *ends = (const size_t *)(const void *)rows->csv.ends.data;
    if (place == 0 || place > rows->csv.ends.size / sizeof *ends) {
        return kv_slice_of("", 0);
    }
    const size_t begin = place == 1 ? 0 : ends[place - 2];
    return kv_slice_of(rows->csv.bytes.data + begin, ends[place - 1] - begin);
}

struct csv_shown_line csv_show_line(kv_slice text)
{
    struct csv_shown_line result;
    struct kv_buffer shown = {0};
    const size_t size = format_input_line_text_size(text);
    format_show(KVCTL_SHOWN_EXACT,
                kv_bytes_of(text.data, size < CSV_SHOWN_BYTES_MAX ? size : CSV_SHOWN_BYTES_MAX),
                &shown);
    kv_buffer_append(&shown, "", 1);
    (void)snprintf(result.text, sizeof result.text, "%s", (const char *)shown.data);
    kv_buffer_close(&shown);
    return result;
}

/* Note what the cell that was just split off looks like. It begins at `begin` in the bytes, and
 * so many spaces were skipped before it. */
static void note_cell(const struct rows *rows, size_t begin, size_t spaces, bool quoted,
                      struct csv_record *record)
{
    const kv_slice cell = rows_after(kv_buffer_slice(&rows->csv.bytes), begin);
    const uint32_t value_place = rows->csv.place[ROWS_COLUMN_VALUE];
    const bool is_stored =
        record->cells == value_place || record->cells == rows->csv.place[ROWS_COLUMN_KEY];
    record->padded += spaces > 0;
    record->unpadded += spaces == 0 && record->cells > 1 && cell.size > 0;
    if (is_stored && !quoted && spaces > record->spaces_dropped) {
        record->spaces_dropped = spaces;
    }
    if (quoted && rows->csv.quotes == ROWS_QUOTES_DOUBTED) {
        record->quotes_needless |= is_stored && format_input_line_text_size(cell) == cell.size &&
                                   !rows_has_byte(cell, '\t') && !rows_has_byte(cell, '"');
        record->may_hold_rows |=
            format_input_line_text_size(cell) < cell.size && rows_has_byte(cell, '\t');
    }
    record->value_quoted |= quoted && record->cells == value_place;
    if (!quoted && cell.size > 0 && cell.data[0] == ' ') {
        record->spaced = record->spaced == 0 ? record->cells : record->spaced;
        record->spaced_after_value |= record->cells == value_place + 1;
    }
}

/* Returns the place after the closing quote. */
static size_t take_quoted(struct rows *rows, kv_slice text, size_t at, struct csv_record *record)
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

/* Return true if a backslash makes this byte text. MySQL puts one before a real tab or line break,
 * which may be CR LF. `escape` is as in struct rows_skip. */
static bool take_escaped(uint8_t *escape, uint8_t byte)
{
    const bool is_escaped = *escape == '\\' || (*escape == '\r' && byte == '\n');
    *escape = byte == (is_escaped ? '\r' : '\\') ? byte : 0;
    return is_escaped;
}

/* MySQL does not escape a CR. So in escaped TSV that is text, except before the LF of a file whose
 * first row of data ends with both. */
static bool ends_escaped_row(struct rows *rows, kv_slice rest)
{
    const bool is_lf = rest.data[0] == '\n';
    const bool is_crlf = rest.data[0] == '\r' && rest.size > 1 && rest.data[1] == '\n';
    if (rows->csv.line_end == ROWS_LINE_UNKNOWN && (is_lf || is_crlf)) {
        rows->csv.line_end = is_lf ? ROWS_LINE_LF : ROWS_LINE_CRLF;
    }
    return is_lf || (is_crlf && rows->csv.line_end == ROWS_LINE_CRLF);
}

/* Return the place of the separator or line end after the unquoted text that begins here. */
static size_t end_of_cell(struct rows *rows, kv_slice text, size_t at)
{
    for (uint8_t escape = 0; at < text.size; at++) {
        const uint8_t byte = text.data[at];
        const bool is_separator = byte == (uint8_t)rows->csv.separator;
        if (rows->csv.is_escaped
                ? !take_escaped(&escape, byte) &&
                      (is_separator || ends_escaped_row(rows, rows_after(text, at)))
                : is_separator || byte == '\n' || byte == '\r') {
            break;
        }
    }
    return at;
}

bool csv_split(struct rows *rows, kv_slice text, struct csv_record *ret)
{
    const uint8_t separator = (uint8_t)rows->csv.separator;
    size_t at = format_input_mark((const char *)text.data, text.size);
    *ret = (struct csv_record){0};
    kv_buffer_clear(&rows->csv.bytes);
    kv_buffer_clear(&rows->csv.ends);
    kv_buffer_reserve(&rows->csv.bytes, 1);
    for (bool more = true; more; at += more) {
        const size_t before = rows->csv.bytes.size;
        const size_t cell_start = at;
        while (rows->csv.skips_spaces && ret->cells > 0 && at < text.size && text.data[at] == ' ') {
            at++;
        }
        const size_t spaces = at - cell_start;
        const bool quoted =
            at < text.size && text.data[at] == '"' && rows->csv.quotes != ROWS_QUOTES_TEXT;
        const size_t begin = at = quoted ? take_quoted(rows, text, at + 1, ret) : at;
        bool blank = true;
        for (const size_t end = end_of_cell(rows, text, at); at < end; at++) {
            blank = blank && text.data[at] == ' ';
        }
        ret->stray = ret->stray || (quoted && !blank);
        kv_buffer_append(&rows->csv.bytes, text.data + begin, quoted ? 0 : at - begin);
        if (ret->cells < CELLS_MAX) {
            kv_buffer_append(&rows->csv.ends, &rows->csv.bytes.size, sizeof(size_t));
        }
        ret->cells++;
        note_cell(rows, before, spaces, quoted, ret);
        ret->count = rows->csv.bytes.size > before && (quoted || !blank) ? ret->cells : ret->count;
        more = at < text.size && text.data[at] == separator;
    }
    const bool crlf = at + 1 < text.size && text.data[at] == '\r' && text.data[at + 1] == '\n';
    ret->text_size = at;
    ret->size = at + (at < text.size) + crlf;
    return rows->ended || (at < text.size && (text.data[at] == '\n' || at + 1 < text.size));
}

bool csv_skips_byte(const struct rows *rows, struct rows_skip *skip, uint8_t byte)
{
    if (rows->csv.is_escaped) {
        return take_escaped(&skip->escape, byte) || byte != '\n';
    }
    const bool is_quote = byte == '"' && rows->csv.quotes != ROWS_QUOTES_TEXT;
    if (skip->cell == ROWS_CELL_QUOTED) { /* A doubled quote closes the cell and opens it again. */
        skip->cell = is_quote ? ROWS_CELL_START : ROWS_CELL_QUOTED;
    } else if (byte == (uint8_t)rows->csv.separator) {
        skip->cell = ROWS_CELL_START;
    } else if (skip->cell == ROWS_CELL_START && !(byte == ' ' && rows->csv.skips_spaces)) {
        skip->cell = is_quote ? ROWS_CELL_QUOTED : ROWS_CELL_PLAIN;
    }
    skip->is_open = skip->cell == ROWS_CELL_QUOTED;
    return skip->is_open || (byte != '\n' && byte != '\r');
}

void csv_use_separator(struct rows *rows, char separator)
{
    rows->csv.separator = separator;
    if (rows_has_format(rows, "plain-tsv") || rows->csv.is_escaped) {
        rows->csv.quotes = ROWS_QUOTES_TEXT;
    } else if (separator == '\t' && !rows_has_format(rows, "quoted-tsv")) {
        rows->csv.quotes = ROWS_QUOTES_DOUBTED;
    } else {
        rows->csv.quotes = ROWS_QUOTES_GROUP;
    }
}

bool csv_has_both_cells(const struct rows *rows, const struct csv_record *record)
{
    const uint32_t *place = rows->csv.place;
    return record->cells >= place[ROWS_COLUMN_VALUE] &&
           csv_cell_of(rows, place[ROWS_COLUMN_KEY]).size > 0;
}

bool csv_is_exported(const struct rows *rows, const struct csv_record *record)
{
    const uint32_t escape = rows->csv.place[ROWS_COLUMN_ESCAPE];
    return escape != 0 && record->cells == rows->csv.width && record->count < escape;
}

/* ---- Rows ---- */

/* Undo what 'kvctl export' has done to the cell. */
static bool take_cell(const struct rows *rows, enum rows_column column, struct kv_buffer *ret)
{
    const kv_slice escape = csv_cell_of(rows, rows->csv.place[ROWS_COLUMN_ESCAPE]);
    const kv_slice cell = csv_cell_of(rows, rows->csv.place[column]);
    const char *why = "";
    if (kv_slice_equal(escape, kv_slice_of_text("backslash"))) {
        return format_decode(KVCTL_ENCODING_ESCAPE, kv_bytes_of(cell.data, cell.size), ret, &why);
    }
    const bool marked = escape.size > 0 && cell.size > 0 && cell.data[0] == '\'';
    kv_buffer_append(ret, cell.data + marked, cell.size - marked);
    return escape.size == 0 || kv_slice_equal(escape, kv_slice_of_text("apostrophe"));
}

static enum rows_found take_cells(struct rows *rows)
{
    const uint32_t *place = rows->csv.place;
    if (rows->csv.is_escaped) {
        if (!csv_unescape(csv_cell_of(rows, place[ROWS_COLUMN_KEY]), &rows->row.key) ||
            !csv_unescape(csv_cell_of(rows, place[ROWS_COLUMN_VALUE]), &rows->row.value)) {
            return rows_say(rows, ROWS_BAD_ROW,
                            "it has a backslash that begins no known escape; give --format "
                            "plain-tsv if backslashes are text, or export the table as CSV");
        }
    } else if (!take_cell(rows, ROWS_COLUMN_KEY, &rows->row.key) ||
               !take_cell(rows, ROWS_COLUMN_VALUE, &rows->row.value)) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "its cells are not escaped as " ROWS_ESCAPE " says; empty that cell to "
                        "take them as they are");
    }
    return ROWS_ROW;
}

/* The key that a line of TSV has if its quotes are text. It is empty if the line is no row. */
static kv_slice plain_key_of(const struct rows *rows, kv_slice text)
{
    const size_t size = format_input_line_text_size(text);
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

/* Return true if a stray quote has joined several rows of TSV into this record. That is so if most
 * of its lines are rows by themselves, and nothing shows that the file's writer uses quoting. A
 * line is taken for prose if its key has a space, unless the first line's key has one too. */
static bool holds_rows(const struct rows *rows, const struct csv_record *record, kv_slice text)
{
    if (!record->may_hold_rows || record->escapes_quotes ||
        rows_has_byte(kv_buffer_slice(&rows->csv.header), '"')) {
        return false;
    }
    const bool keys_have_spaces = rows_has_byte(plain_key_of(rows, text), ' ');
    size_t lines = 0, row_count = 0;
    for (; text.size > 0; text = rows_after(text, format_input_line_size(text))) {
        const kv_slice key = plain_key_of(rows, text);
        lines += format_input_line_text_size(text) > 0;
        row_count += key.size > 0 && (keys_have_spaces || !rows_has_byte(key, ' '));
    }
    return 2 * row_count > lines;
}

/* The record has been passed, so rows->line is the line after it. */
static enum rows_found check_quotes(struct rows *rows, const struct csv_record *record,
                                    kv_slice text)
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
                        is_tsv ? CSV_PLAIN_TSV_ADVICE : "write a quote within a cell as \"\"");
    }
    if (holds_rows(rows, record, text)) {
        return rows_say(
            rows, ROWS_BAD_ROW,
            "a quote opens a cell that seems to hold further rows%s; " CSV_PLAIN_TSV_ADVICE
            ", and otherwise --format quoted-tsv",
            extent);
    }
    if (record->may_hold_rows) {
        rows_warn_once(rows, ROWS_GUESS_QUOTED_LINES,
                       "quotes are taken to enclose cells, so lines %" PRIu64 " to %" PRIu64
                       " are one row; --format quoted-tsv confirms that; " CSV_PLAIN_TSV_ADVICE,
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

/* Return true if a separator has cut the value of a row without a header in two. A space shows that
 * in "b,hello, world". In a row that is longer than others, so do "b,1,000" and "b,[1,2]". */
static bool is_value_split(const struct rows *rows, const struct csv_record *record)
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
    const kv_slice value = csv_cell_of(rows, place[ROWS_COLUMN_VALUE]);
    const kv_slice next = csv_cell_of(rows, next_place);
    const bool is_thousands = rows->csv.separator == ',' && is_digits(value) && value.size <= 3 &&
                              is_digits(next) && next.size == 3;
    const bool is_open = (rows_has_byte(value, '[') && !rows_has_byte(value, ']')) ||
                         (rows_has_byte(value, '{') && !rows_has_byte(value, '}'));
    return record->spaced_after_value || is_thousands || is_open;
}

/* Without a header, further cells may be columns that only some rows have. */
static enum rows_found check_width(struct rows *rows, const struct csv_record *record,
                                   kv_slice text)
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
    if (is_longer) {
        rows_doubt(rows,
                   "it has more cells than other rows, which would be dropped: '%s'; put a value "
                   "that contains the separator in quotes",
                   csv_show_line(text).text);
    }
    return ROWS_ROW;
}

/* Warn if a guess about the dialect has changed the present row, or if it may be a header. */
static void check_guesses(struct rows *rows, const struct csv_record *record)
{
    rows->csv.spaces_vary |= record->unpadded > 0;
    if (record->spaces_dropped > (rows->csv.spaces_vary ? 0 : 1)) {
        rows_warn_once(rows, ROWS_GUESS_SPACES,
                       "spaces at the start of a key or value are dropped, as on line %" PRIu64
                       ", because the header has a space after a separator; to keep them, remove "
                       "that space or put the cells in quotes",
                       rows->row.line);
    }
    if (record->quotes_needless && !rows_has_byte(kv_buffer_slice(&rows->csv.header), '"')) {
        rows_warn_once(rows, ROWS_GUESS_QUOTES,
                       "quotes around a key or value are removed, as on line %" PRIu64
                       "; --format quoted-tsv confirms that; " CSV_PLAIN_TSV_ADVICE,
                       rows->row.line);
    }
    const struct kv_buffer *key = &rows->row.key;
    if (rows->csv.is_padded && key->size > 0 && key->data[key->size - 1] == ' ') {
        rows_doubt(rows, "its key would be stored with the spaces that pad its column; remove "
                         "them, or export the table as CSV");
    }
    const bool declares_separator =
        record->count == 1 && rows_is_named(csv_cell_of(rows, 1), "sep=");
    if (!csv_is_exported(rows, record) && (declares_separator || rows_resembles_header(rows))) {
        rows_doubt_header(rows);
    }
}

static void check_ignored(struct rows *rows)
{
    const struct csv_ignored *columns = (const void *)rows->csv.ignored.data;
    for (size_t i = 0; i < rows->csv.ignored.size / sizeof *columns; i++) {
        rows_check_unused(rows, kv_slice_of_text(columns[i].name), columns[i].meanings,
                          csv_cell_of(rows, columns[i].place));
    }
}

static bool has_other_separator(const struct rows *rows, kv_slice text)
{
    for (const char *separator = CSV_SEPARATORS; *separator != '\0'; separator++) {
        if (*separator != rows->csv.separator && rows_has_byte(text, *separator)) {
            return true;
        }
    }
    return false;
}

enum rows_found csv_take_record(struct rows *rows, const struct csv_record *record, kv_slice text)
{
    const uint32_t *place = rows->csv.place;
    if (check_quotes(rows, record, text) != ROWS_ROW ||
        check_width(rows, record, text) != ROWS_ROW) {
        return ROWS_BAD_ROW;
    }
    if (record->cells < place[ROWS_COLUMN_KEY] || record->cells < place[ROWS_COLUMN_VALUE]) {
        return rows_say(rows, ROWS_BAD_ROW, "it has too few cells for a key and a value%s",
                        has_other_separator(rows, text)
                            ? "; if the separator changes here, import joined files one by one"
                            : "");
    }
    if (!rows_is_utf8(csv_cell_of(rows, place[ROWS_COLUMN_KEY])) ||
        !rows_is_utf8(csv_cell_of(rows, place[ROWS_COLUMN_VALUE]))) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it is not UTF-8, perhaps Windows-1252; give --charset windows-1252, or "
                        "save the file as \"CSV UTF-8\"");
    }
    if (take_cells(rows) != ROWS_ROW) {
        return ROWS_BAD_ROW;
    }
    csv_check_escapes(rows, record, text);
    check_guesses(rows, record);
    check_ignored(rows);
    /* In a table that 'kvctl export' has not written, a lease is something else. */
    const enum rows_column last =
        place[ROWS_COLUMN_ESCAPE] != 0 ? ROWS_COLUMN_LEASE : ROWS_COLUMN_EXPIRES;
    enum rows_found found = ROWS_ROW;
    for (enum rows_column column = ROWS_COLUMN_TTL; column <= last && found == ROWS_ROW; column++) {
        found = place[column] == 0 ? found
                                   : rows_take_life(rows, column, csv_cell_of(rows, place[column]));
    }
    if (found == ROWS_ROW && rows->csv.ignored.size > 0) {
        rows_check_repeat(rows);
    }
    return found;
}
