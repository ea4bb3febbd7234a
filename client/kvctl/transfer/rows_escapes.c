/* SPDX-License-Identifier: Apache-2.0 */
/* rows_escapes: TSV with backslash escapes, which PostgreSQL, MySQL, ClickHouse and jq write. No
 * mark tells it from TSV in which a backslash is text, as in C:\new. So --format decides, and
 * without that a row is refused if the two readings differ and the file permits both. */
#include "client/kvctl/transfer/rows_csv.h"

#include <ctype.h>

/* Return the byte that a backslash and this letter stand for, or -1. */
static int meaning_of(uint8_t letter)
{
    static const char letters[] = "\\bfnrtv0'\t\n\r";
    static const char meanings[] = "\\\b\f\n\r\t\v\0'\t\n\r";
    const char *found = memchr(letters, letter, sizeof letters - 1);
    return found == NULL ? -1 : meanings[found - letters];
}

static bool is_null(kv_slice cell)
{
    return kv_slice_equal(cell, kv_slice_of_text(ROWS_NULL));
}

bool csv_unescape(kv_slice cell, struct kv_buffer *ret)
{
    if (is_null(cell)) {
        return true;
    }
    for (size_t at = 0; at < cell.size; at++) {
        int byte = cell.data[at];
        if (byte == '\\') {
            byte = ++at < cell.size ? meaning_of(cell.data[at]) : -1;
            /* This is NUL and a digit to MySQL, but an octal number to PostgreSQL. */
            byte = byte == 0 && at + 1 < cell.size && isdigit(cell.data[at + 1]) ? -1 : byte;
        }
        if (byte < 0) {
            return false;
        }
        kv_buffer_append(ret, &(uint8_t){(uint8_t)byte}, 1);
    }
    return true;
}

/* MySQL puts a backslash before a real tab or line break, so that proves nothing. */
static bool ends_cell(kv_slice text, size_t at)
{
    return at >= text.size || text.data[at] == '\t' || text.data[at] == '\n' ||
           text.data[at] == '\r';
}

bool csv_has_plain_backslash(kv_slice text)
{
    for (size_t at = 0; at < text.size; at++) {
        if (text.data[at] != '\\' || ends_cell(text, at + 1)) {
            continue;
        }
        const bool begins_line = at == 0 || text.data[at - 1] == '\n';
        const uint8_t letter = text.data[++at];
        const bool is_mark = letter == 'N' || (letter == '.' && begins_line); /* NULL, or the end */
        if (is_mark ? !ends_cell(text, at + 1) : meaning_of(letter) < 0) {
            return true;
        }
    }
    return false;
}

void csv_note_cuts(struct rows *rows, struct csv_record *record, kv_slice text)
{
    if (rows->csv.quotes != ROWS_QUOTES_DOUBTED) {
        return;
    }
    const size_t end = record->text_size;
    /* A database leaves the CR of a value's CR LF as it is, and escapes the LF. */
    bool continues = end + 1 < text.size && memcmp(text.data + end, "\r\\", 2) == 0;
    for (size_t at = 0; at < end; at++) {
        if (text.data[at] == '\\') {
            at++;
            continues |= at == end;
            record->may_be_cut |= at < end && text.data[at] == '\t';
        }
    }
    record->may_be_rest = rows->csv.may_continue;
    record->may_be_cut |= continues || record->may_be_rest;
    rows->csv.may_continue = continues;
}

void csv_check_escapes(struct rows *rows, const struct csv_record *record, kv_slice text)
{
    const kv_slice key = csv_cell_of(rows, rows->csv.place[ROWS_COLUMN_KEY]);
    const kv_slice value = csv_cell_of(rows, rows->csv.place[ROWS_COLUMN_VALUE]);
    if (rows->csv.place[ROWS_COLUMN_ESCAPE] != 0 ||
        !(record->may_be_cut || rows_has_byte(text, '\\'))) {
        return;
    }
    if (rows->csv.separator != '\t' && is_null(value) && !record->value_quoted) {
        rows_doubt(rows, "its value " ROWS_NULL " is a database's NULL, but would be stored as "
                         "text; empty the cell, or put it in quotes");
    }
    if (rows->csv.quotes != ROWS_QUOTES_DOUBTED) {
        return;
    }
    rows->csv.has_plain_backslash |= csv_has_plain_backslash(text);
    /* A writer that doubles quotes, or puts a line break in quotes, needs no escapes. But the rest
     * of a value may have any quotes. */
    const bool is_quoting =
        !record->may_be_rest && (record->escapes_quotes || record->may_hold_rows);
    if (!rows->csv.has_plain_backslash && !is_quoting &&
        (record->may_be_cut || rows_has_byte(key, '\\') || rows_has_byte(value, '\\'))) {
        rows_doubt(rows, "backslashes in or next to it may be escapes, as in the text export of "
                         "PostgreSQL or MySQL; give --format escaped-tsv to decode them, or "
                         "plain-tsv or quoted-tsv to keep them");
    }
}
