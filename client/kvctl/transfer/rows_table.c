/* SPDX-License-Identifier: Apache-2.0 */
/* rows_table: the layout of a CSV or TSV file, as spreadsheets save it: title, header and rows. The
 * header decides the separator: it is the first line that has both columns with one of them. */
#include "client/format/parse.h"
#include "client/kvctl/transfer/rows_csv.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <zlib.h>

/* These are too common in values, or too rare, to be accepted. A message names them. */
#define FOREIGN_SEPARATORS ":=^~#!\x01\x1f "

/* The header must be among the first so many lines. */
#define HEADER_LINES_MAX 200

/* Lines of a title that have a key's cell and a value's cell. More of them are taken for rows. */
#define TITLE_ROWS_MAX 5

/* A title may have this many such lines if an empty line separates it from the header. */
#define DETACHED_TITLE_ROWS_MAX 20

/* So many rows below the header show whether the file is sorted. */
#define SAMPLE_ROWS 3

/* Fewer dashes below the header may be a row with placeholders. */
#define RULE_STROKES_MIN 6

/* ---- The header ---- */

/* Return the column number that was given for the key or the value, or 0. */
static uint32_t given_number(const struct rows *rows, enum rows_column column)
{
    uint64_t number = 0;
    return format_number_parse(rows->names[column], UINT16_MAX, &number) ? (uint32_t)number : 0;
}

/* The record that was just split, read as a header. */
struct header {
    uint32_t place[ROWS_COLUMNS];
    bool has_both; /* the key's column and the value's */
    bool has_one_twice;
};

static struct header read_header(const struct rows *rows, const struct csv_record *record)
{
    struct header header = {0};
    for (uint32_t i = 1; i <= record->count; i++) {
        const enum rows_column column = rows_column_of(rows, rows_trimmed(csv_cell_of(rows, i)));
        if (column < ROWS_COLUMNS) {
            header.has_one_twice |= header.place[column] != 0;
            header.place[column] = i;
        }
    }
    for (enum rows_column column = ROWS_COLUMN_KEY; column <= ROWS_COLUMN_VALUE; column++) {
        const uint32_t number = given_number(rows, column);
        const bool is_name = number > record->cells && header.place[column] != 0; /* as 2024 is */
        if (number != 0 && !is_name) {
            header.place[column] = number;
        }
    }
    header.has_both = header.place[ROWS_COLUMN_KEY] != 0 && header.place[ROWS_COLUMN_VALUE] != 0;
    return header;
}

/* Hash the names in the record that was just split, ignoring their order and case. */
static uint64_t hash_names(const struct rows *rows, const struct csv_record *record)
{
    uint64_t sum = 0;
    for (uint32_t i = 1; i <= record->count; i++) {
        const kv_slice name = rows_trimmed(csv_cell_of(rows, i));
        uLong hash = 0;
        for (size_t at = 0; at < name.size; at++) {
            hash = crc32(hash, &(Bytef){(Bytef)tolower(name.data[at])}, 1);
        }
        sum += hash;
    }
    return sum;
}

/* Remember the unused columns of the header that was just split whose values may matter. In a table
 * that 'kvctl export' has not written, the lease is one of them. */
static void note_ignored(struct rows *rows, const struct csv_record *record)
{
    const uint32_t *place = rows->csv.place;
    kv_buffer_clear(&rows->csv.ignored);
    for (uint32_t i = 1; i <= record->count; i++) {
        const kv_slice name = rows_trimmed(csv_cell_of(rows, i));
        const bool is_foreign_lease =
            i == place[ROWS_COLUMN_LEASE] && place[ROWS_COLUMN_ESCAPE] == 0;
        const bool is_unused = rows_column_of(rows, name) == ROWS_COLUMNS &&
                               i != place[ROWS_COLUMN_KEY] && i != place[ROWS_COLUMN_VALUE];
        const uint32_t meanings = is_unused || is_foreign_lease ? rows_meanings_of(rows, name) : 0;
        if (meanings != 0) {
            struct csv_ignored column = {.place = i, .meanings = meanings};
            (void)snprintf(column.name, sizeof column.name, "%.*s", (int)name.size,
                           (const char *)name.data);
            kv_buffer_append(&rows->csv.ignored, &column, sizeof column);
        }
    }
}

/* Read the following rows by the header that was just split from this text. */
static void use_header(struct rows *rows, const struct csv_record *record, kv_slice written)
{
    const struct header header = read_header(rows, record);
    memcpy(rows->csv.place, header.place, sizeof header.place);
    note_ignored(rows, record);
    rows->csv.width = record->cells;
    rows->csv.names_hash = hash_names(rows, record);
    rows->csv.skips_spaces = record->padded > 0 && rows->csv.separator != '\t';
    rows->csv.spaces_vary = record->unpadded > 0;
    const kv_slice key_name = csv_cell_of(rows, header.place[ROWS_COLUMN_KEY]);
    rows->csv.is_padded = key_name.size > 0 && key_name.data[key_name.size - 1] == ' ';
    kv_buffer_clear(&rows->csv.header);
    kv_buffer_append(&rows->csv.header, written.data, written.size);
}

/* ---- Files that were joined ---- */

/* Without a first header, only the default names are known. */
static bool has_default_names(const struct rows *rows, const struct csv_record *record)
{
    bool has_key = false, has_value = false;
    for (uint32_t i = 1; i <= record->count; i++) {
        const kv_slice name = rows_trimmed(csv_cell_of(rows, i));
        has_key |= rows_is_named(name, "key");
        has_value |= rows_is_named(name, "value");
    }
    return has_key && has_value;
}

/* Return true if the record that was just split is certainly a header: it repeats the last one's
 * text, or all of its three or more names. One that may be data stays a row, but is doubted. */
static bool take_later_header(struct rows *rows, struct csv_record *record, kv_slice written)
{
    if (kv_slice_equal(written, kv_buffer_slice(&rows->csv.header))) {
        if (rows->csv.has_title) {
            rows_doubt(rows,
                       "the header is repeated on line %" PRIu64
                       ", and any title above it was taken as rows; import joined files one by one",
                       rows->row.line);
        }
        return true;
    }
    if (csv_is_exported(rows, record)) {
        return false;
    }
    const bool has_header = rows->csv.header_line != 0;
    if (has_header ? !read_header(rows, record).has_both : !has_default_names(rows, record)) {
        return false;
    }
    if (!has_header || record->count <= 2 || hash_names(rows, record) != rows->csv.names_hash) {
        rows_doubt_header(rows);
        return false;
    }
    rows_warn_once(
        rows, ROWS_GUESS_NEW_HEADER,
        "line %" PRIu64
        " is another header, so it is not stored, and gives the order of the columns below it",
        rows->row.line);
    rows->csv.skips_spaces = true;
    (void)csv_split(rows, written, record);
    use_header(rows, record, written);
    return true;
}

static enum rows_found next_record(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    const size_t mark = format_input_mark((const char *)text.data, text.size);
    const enum rows_line_end line_end = rows->csv.line_end;
    struct csv_record record;
    if (text.size == 0 && rows->ended) {
        return ROWS_END;
    }
    if (!csv_split(rows, text, &record)) {
        return ROWS_INCOMPLETE;
    }
    if (record.unclosed) {
        return rows_say(rows, ROWS_BAD_FILE, "a quote is not closed%s",
                        rows->csv.quotes == ROWS_QUOTES_DOUBTED ? "; " CSV_PLAIN_TSV_ADVICE : "");
    }
    csv_note_cuts(rows, &record, text);
    rows_pass(rows, record.size);
    const kv_slice written = kv_slice_of(text.data + mark, record.text_size - mark);
    const bool is_end_mark = /* PostgreSQL's */
        rows->csv.is_escaped && kv_slice_equal(written, kv_slice_of_text("\\."));
    if (record.count == 0 || is_end_mark || take_later_header(rows, &record, written)) {
        rows->csv.line_end = line_end; /* Only a row of data decides it. */
        return ROWS_SKIPPED;
    }
    if (rows->csv.header_ends_with_lf && rows->csv.line_end == ROWS_LINE_CRLF) {
        rows_doubt(rows,
                   "the header ends with LF but the first row with CR LF, so a CR may be text "
                   "or part of the line end; end all lines alike, and write a CR that is "
                   "text as \\r");
    }
    return csv_take_record(rows, &record, written);
}

/* ---- Files without a header ---- */

/* The cells of the shortest row in the head of the text. */
static uint32_t shortest_row(struct rows *rows)
{
    uint32_t width = UINT32_MAX;
    struct csv_record record;
    for (kv_slice text = rows_rest(rows); text.size > 0 && csv_split(rows, text, &record);
         text = rows_after(text, record.size)) {
        if (csv_has_both_cells(rows, &record) && record.cells < width) {
            width = record.cells;
        }
    }
    return width;
}

static void check_first_row(struct rows *rows)
{
    struct csv_record record;
    (void)csv_split(rows, rows_rest(rows), &record);
    if (csv_has_both_cells(rows, &record) &&
        csv_cell_of(rows, rows->csv.place[ROWS_COLUMN_VALUE]).size == 0) {
        rows_doubt(rows,
                   "line %" PRIu64 " looks like a title, but would be a row because the columns "
                   "are given by number; remove it",
                   rows->line);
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
        struct csv_record record;
        csv_use_separator(rows, *separator);
        (void)csv_split(rows, rows_rest(rows), &record);
        if (!record.stray && record.cells >= key && record.cells >= value) {
            fitting++;
            chosen = *separator;
        }
    }
    if (fitting != 1 && separators[1] != '\0') {
        return rows_say(
            rows, ROWS_BAD_FILE,
            "%s separator gives the first row enough cells; choose one with "
            "--format comma, semicolon, tsv or plain-tsv, or with a first line such as sep=|",
            fitting == 0 ? "no" : "more than one");
    }
    csv_use_separator(rows, chosen);
    rows->csv.place[ROWS_COLUMN_KEY] = key;
    rows->csv.place[ROWS_COLUMN_VALUE] = value;
    rows->csv.width = shortest_row(rows);
    check_first_row(rows);
    return ROWS_SKIPPED;
}

/* ---- Lines above the header ---- */

/* Split the first line of the text by itself, so that a quote in it cannot reach the header. */
static struct csv_record split_line(struct rows *rows, kv_slice text)
{
    struct csv_record record;
    (void)csv_split(rows, kv_slice_of(text.data, format_input_line_text_size(text)), &record);
    return record;
}

/* The keys of a table share a style, which tells them from the first words of a title. */
enum key_style {
    KEY_NUMBERED, /* the key has a digit and no space, as "user:7" does */
    KEY_LABEL,    /* the key has a space or begins with a capital or '#', as "Author" does */
    KEY_WORD
};

static enum key_style style_of(kv_slice key)
{
    if (rows_has_byte(key, ' ')) {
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

/* Return true if a column ascends or descends over these lines, with or without regard to case. */
static bool is_sorted_by(struct rows *rows, kv_slice text, enum rows_column column)
{
    struct kv_buffer previous = {0};
    bool rises = false, falls = false, rises_folded = false, falls_folded = false;
    for (; text.size > 0; text = rows_after(text, format_input_line_size(text))) {
        (void)split_line(rows, text);
        const kv_slice cell = csv_cell_of(rows, rows->csv.place[column]);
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
        const struct csv_record record = split_line(rows, rows_after(text, size));
        if (csv_has_both_cells(rows, &record)) {
            sample.styles |= 1U << style_of(csv_cell_of(rows, rows->csv.place[ROWS_COLUMN_KEY]));
            count++;
        }
        size += format_input_line_size(rows_after(text, size));
    }
    const kv_slice head = kv_slice_of(text.data, size);
    sample.sorted =
        is_sorted_by(rows, head, ROWS_COLUMN_KEY) || is_sorted_by(rows, head, ROWS_COLUMN_VALUE);
    return sample;
}

/* Return true if the line that was just split, which has a key and a value, belongs to the
 * table. */
static bool resembles_rows(const struct rows *rows, struct sample sample)
{
    const enum key_style style = style_of(csv_cell_of(rows, rows->csv.place[ROWS_COLUMN_KEY]));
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
    for (; above.size > 0; above = rows_after(above, format_input_line_size(above))) {
        const struct csv_record record = split_line(rows, above);
        detached = record.count == 0;
        if (detached) {
            ends_with_rows = false;
        } else if (csv_has_both_cells(rows, &record) && record.count <= rows->csv.width) {
            const bool has_value = csv_cell_of(rows, rows->csv.place[ROWS_COLUMN_VALUE]).size > 0;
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
    for (; title.size > 0; title = rows_after(title, format_input_line_size(title))) {
        const struct csv_record record = split_line(rows, title);
        if (record.count > 0 && (is_first || csv_has_both_cells(rows, &record))) {
            rows_warn(rows, "a title line above the header on line %" PRIu64 " was skipped: '%s'",
                      rows->csv.header_line, csv_show_line(title).text);
            is_first = false;
            rows->csv.has_title = true;
        }
    }
}

/* Rows above the header are not stored, because they could be a title of names and values. */
static enum rows_found next_above_header(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    if (rows->line >= rows->csv.header_line) {
        rows->next = next_record; /* next_record skips the header. */
        return ROWS_SKIPPED;
    }
    const struct csv_record record = split_line(rows, text);
    rows_pass(rows, format_input_line_size(text));
    if (record.count == 0) {
        return ROWS_SKIPPED;
    }
    return rows_say(rows, ROWS_BAD_ROW,
                    "rows stand above the header on line %" PRIu64
                    ", as in a sorted file; move the header to the top, or delete them if they "
                    "are a title",
                    rows->csv.header_line);
}

/* Return true if the text begins with a line such as psql, sqlcmd and Markdown draw below a header.
 * Box-drawing characters begin with the bytes E2 94 or E2 95. */
static bool begins_with_rule(const struct rows *rows, kv_slice text)
{
    static const char signs[] = "+: " CSV_SEPARATORS;
    const size_t size = format_input_line_text_size(text);
    size_t strokes = 0;
    for (size_t at = 0; at < size; at++) {
        const uint8_t byte = text.data[at];
        const bool is_box = byte == 0xe2 && at + 2 < size && (text.data[at + 1] & 0xfe) == 0x94;
        if (byte == '-' || byte == '=' || is_box) {
            strokes++;
        } else if (memchr(signs, byte, sizeof signs - 1) == NULL) {
            return false;
        }
        at += is_box ? 2 : 0;
    }
    return strokes >= (rows->csv.separator == '|' ? 2 : RULE_STROKES_MIN);
}

/* The header was just split, and is at the start of the text. */
static void take_header(struct rows *rows, kv_slice text, const struct csv_record *record)
{
    const size_t mark = format_input_mark((const char *)text.data, text.size);
    const kv_slice above = kv_slice_of(rows_rest(rows).data, rows_rest(rows).size - text.size);
    use_header(rows, record, kv_slice_of(text.data + mark, record->text_size - mark));
    /* Databases often write no header, so another program may have added this one. */
    rows->csv.header_ends_with_lf = rows->csv.line_end == ROWS_LINE_LF;
    rows->csv.line_end = ROWS_LINE_UNKNOWN;
    if (begins_with_rule(rows, rows_after(text, record->size))) {
        rows_doubt(rows, "the header has a rule below it, so this table was printed for reading, "
                         "and its padding and rule would be stored; export it as CSV, as psql "
                         "does with --csv, or with \\copy and (format csv, header)");
    }
    if (!is_title(rows, above, take_sample(rows, above.size + record->size))) {
        rows->next = next_above_header;
        return;
    }
    warn_of_title(rows, above);
    rows_pass(rows, above.size + record->size);
}

/* Find the first line that is a header with one of the separators, and leave it split. *ret_text
 * begins with it. */
static bool find_header(struct rows *rows, const char *separators, kv_slice *ret_text,
                        struct csv_record *ret)
{
    kv_slice text = rows_rest(rows);
    rows->csv.skips_spaces = true;
    for (uint32_t line = 0; line < HEADER_LINES_MAX && text.size > 0; line++) {
        for (const char *separator = separators; *separator != '\0'; separator++) {
            csv_use_separator(rows, *separator);
            if (csv_split(rows, text, ret) && !ret->stray && ret->cells > 1 &&
                read_header(rows, ret).has_both) {
                rows->csv.header_line = rows->line + line;
                *ret_text = text;
                return true;
            }
        }
        text = rows_after(text, format_input_line_size(text));
    }
    return false;
}

/* Say why no header was found. */
static enum rows_found without_header(struct rows *rows)
{
    kv_slice text = rows_rest(rows);
    struct csv_record record;
    if (strcasecmp(rows->names[ROWS_COLUMN_KEY], rows->names[ROWS_COLUMN_VALUE]) == 0) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "--key-column and --value-column must name different columns");
    }
    if (!rows_is_json(text) &&
        find_header(rows, CSV_SEPARATORS FOREIGN_SEPARATORS, &text, &record)) {
        return rows_say(
            rows, ROWS_BAD_FILE, "the header on line %" PRIu64 " has the separator '%s'; %s",
            rows->csv.header_line, csv_show_line(kv_slice_of(&rows->csv.separator, 1)).text,
            strchr(CSV_SEPARATORS, rows->csv.separator) != NULL
                ? "give --format csv, which detects it"
                : "convert the file to commas, semicolons, tabs or '|', which a first line sep= "
                  "can also name; if that line is no header, give --format env or properties");
    }
    if (rows_is_json(text)) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "this looks like JSON, not a table; leave --format out");
    }
    if (rows_settings_of_text(text) != ROWS_SETTINGS_NONE) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "this has NAME=VALUE lines, and is no table; give --format env or "
                        "--format properties");
    }
    while (!rows->ended && text.size > 0 && text.data[text.size - 1] >= 0x80) {
        text.size--; /* The head may end within a character. */
    }
    const char *advice = rows_charset_advice(rows, text);
    return rows_say(rows, ROWS_BAD_FILE,
                    "this is not JSON, and no line near its top is a header with the columns "
                    "'%.40s' and '%.40s' (it begins with '%s'); %s%sname them with --key-column "
                    "and --value-column, or give their numbers if there is no header; "
                    "convert INI, TOML, YAML and XML to JSON, and remove any text above JSON",
                    rows->names[ROWS_COLUMN_KEY], rows->names[ROWS_COLUMN_VALUE],
                    csv_show_line(text).text, advice != NULL ? advice : "",
                    advice != NULL ? "; otherwise " : "");
}

static enum rows_found begin_by_header(struct rows *rows, const char *separators)
{
    const bool detects = separators[1] != '\0';
    kv_slice text;
    struct csv_record record;
    if (!find_header(rows, separators, &text, &record) &&
        !(detects && find_header(rows, "|", &text, &record))) {
        return without_header(rows);
    }
    if (read_header(rows, &record).has_one_twice) {
        return rows_say(rows, ROWS_BAD_FILE, "the header has two columns of one name; rename one");
    }
    take_header(rows, text, &record);
    return ROWS_SKIPPED;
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
    kv_slice line = kv_slice_of(text.data, format_input_line_text_size(text));
    if (line.size > 2 && line.data[0] == '"' && line.data[line.size - 1] == '"') {
        line = kv_slice_of(line.data + 1, line.size - 2);
    }
    const size_t at = strlen("sep=");
    if (line.size <= at || !rows_is_named(kv_slice_of(line.data, at), "sep=") ||
        line.data[at] == '\0' || strchr(CSV_SEPARATORS, line.data[at]) == NULL) {
        return 0;
    }
    for (size_t i = at + 1; i < line.size; i++) { /* Saving it again pads it with empty cells. */
        if (line.data[i] != line.data[at] && line.data[i] != ' ') {
            return 0;
        }
    }
    rows_pass(rows, format_input_line_size(text));
    return (char)line.data[at];
}

/* A lone CR is text in escaped TSV, so lines that end with one would become a single row. */
static void check_lone_crs(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    if (rows->csv.is_escaped && rows_has_byte(text, '\r') && !rows_has_byte(text, '\n')) {
        rows_doubt(rows, "its lines seem to end with CR alone, which is text in escaped TSV; end "
                         "them with LF, and write a CR that is text as \\r");
    }
}

enum rows_found rows_begin_csv(struct rows *rows, const char *separators)
{
    char candidates[8];
    rows->skips = csv_skips_byte;
    rows->next = next_record;
    rows->csv.is_escaped = rows_has_format(rows, "escaped-tsv");
    rows->csv.has_plain_backslash = csv_has_plain_backslash(rows_rest(rows));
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
    if (declared != 0 && separators[0] != declared) {
        rows_warn(rows, "its line sep= is ignored, because --format names another separator");
    }
    const enum rows_found found =
        by_numbers ? begin_by_numbers(rows, separators) : begin_by_header(rows, separators);
    check_lone_crs(rows);
    return found;
}
