/* SPDX-License-Identifier: Apache-2.0 */
/* rows_settings: files of NAME=VALUE lines. An .env file has the quotes and comments that Docker
 * Compose and the dotenv libraries share. A .properties file is read as java.util.Properties does.
 * Neither has its variables expanded. */
#include "client/kvctl/transfer/rows_csv.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>

/* So many lines that are not comments show what a file without a telling name is. */
#define SAMPLE_LINES 20

#define UTF16_DIGITS 4

/* ---- Text ---- */

static bool is_one_of(uint8_t byte, const char *bytes)
{
    return byte != '\0' && strchr(bytes, byte) != NULL;
}

static bool starts(kv_slice text, const char *bytes)
{
    return text.size > 0 && is_one_of(text.data[0], bytes);
}

static kv_slice skip_blanks(kv_slice text)
{
    while (starts(text, " \t\f")) {
        text = rows_after(text, 1);
    }
    return text;
}

static kv_slice trim_end(kv_slice text)
{
    while (text.size > 0 && is_one_of(text.data[text.size - 1], " \t\f")) {
        text.size--;
    }
    return text;
}

/* The first line, without its end, its indent, and the byte order mark of a joined file. */
static kv_slice first_line(kv_slice text)
{
    const kv_slice line = kv_slice_of(text.data, csv_line_text_size(text));
    return skip_blanks(rows_after(line, format_input_mark((const char *)line.data, line.size)));
}

/* The text from `place` on, which is within it. */
static kv_slice text_from(kv_slice text, const uint8_t *place)
{
    return rows_after(text, (size_t)(place - text.data));
}

/* Return true if the first line's end has been read. A final CR may be half of a CR LF. */
static bool has_whole_line(const struct rows *rows, kv_slice text)
{
    const size_t size = csv_line_text_size(text);
    return rows->ended || size + 1 < text.size || (size < text.size && text.data[size] == '\n');
}

static void append_byte(struct kv_buffer *ret, uint32_t byte)
{
    kv_buffer_append(ret, &(uint8_t){(uint8_t)byte}, 1);
}

static void append_utf8(struct kv_buffer *ret, uint32_t code)
{
    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    const uint32_t more = (uint32_t)(code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    append_byte(ret, leads[more] | code >> 6 * more);
    for (uint32_t left = more; left > 0; left--) {
        append_byte(ret, 0x80 | (code >> 6 * (left - 1) & 0x3f));
    }
}

/* A row that is too long to be kept cannot be told from a quote that is never closed. */
static bool skips_byte(const struct rows *rows, struct rows_skip *skip, uint8_t byte)
{
    (void)rows;
    if (is_one_of(byte, "\"'\\")) {
        skip->is_open = true;
    }
    return byte != '\n' && byte != '\r';
}

/* ---- .env ---- */

/* Split "export NAME = rest". False: the line has no such form. */
static bool split_variable(kv_slice line, kv_slice *ret_name, kv_slice *ret_rest)
{
    const size_t word = strlen("export");
    if (line.size > word && memcmp(line.data, "export", word) == 0 &&
        is_one_of(line.data[word], " \t") && !starts(skip_blanks(rows_after(line, word)), "=")) {
        line = skip_blanks(rows_after(line, word));
    }
    size_t size = 0;
    while (size < line.size && !is_one_of(line.data[size], "= \t\"'")) {
        size++;
    }
    const kv_slice sign = skip_blanks(rows_after(line, size));
    if (size == 0 || !starts(sign, "=")) {
        return false;
    }
    *ret_name = kv_slice_of(line.data, size);
    *ret_rest = rows_after(sign, 1);
    return true;
}

static void check_expansion(struct rows *rows, kv_slice written)
{
    for (size_t i = 0; i + 1 < written.size; i += written.data[i] == '\\' ? 2 : 1) {
        const uint8_t next = written.data[i + 1];
        if (written.data[i] == '$' && (isalpha(next) || is_one_of(next, "_{("))) {
            rows_doubt(rows, "it seems to refer to a variable, but would be stored as it is "
                             "written; expand the file first, or put the value in single quotes");
        }
    }
}

/* A comment begins with a '#' after a blank. */
static void take_bare(struct rows *rows, kv_slice rest)
{
    size_t size = 0;
    while (size < rest.size &&
           !(rest.data[size] == '#' && size > 0 && is_one_of(rest.data[size - 1], " \t"))) {
        size++;
    }
    const kv_slice value = trim_end(skip_blanks(kv_slice_of(rest.data, size)));
    check_expansion(rows, value);
    if (starts(value, "`")) {
        rows_doubt(rows, "it would be stored with its backticks; if they are meant as quotes, use "
                         "double quotes");
    }
    kv_buffer_append(&rows->row.value, value.data, value.size);
}

/* The text begins with the opening quote. Returns the size up to and with the closing one; 0: the
 * text does not have it. Single quotes have the escape \' only if `escapes_quote`. */
static size_t take_quoted(kv_slice text, bool escapes_quote, struct kv_buffer *ret)
{
    static const char escapes[] = "nrt\"\\$`", meanings[] = "\n\r\t\"\\$`";
    const uint8_t quote = text.data[0];
    for (size_t i = 1; i < text.size; i++) {
        const uint8_t byte = text.data[i];
        const uint8_t next = i + 1 < text.size ? text.data[i + 1] : '\0';
        if (byte == quote) {
            return i + 1;
        }
        if (quote == '"' && byte == '\\' && is_one_of(next, escapes)) {
            append_byte(ret, (uint8_t)meanings[strchr(escapes, next) - escapes]);
            i++;
        } else if (escapes_quote && byte == '\\' && is_one_of(next, "'\\")) {
            kv_buffer_append(ret, next == quote ? "'" : "\\\\", next == quote ? 1 : 2);
            i++;
        } else if (byte != '\r' || next != '\n') {
            append_byte(ret, byte);
        }
    }
    return 0;
}

static bool ends_value(kv_slice after)
{
    return first_line(after).size == 0 || starts(first_line(after), "#");
}

/* A shell ends 'C:\shop\' at its second quote, but Compose and the dotenv libraries read on in
 * 'we\'re open'. Their reading is taken only where the shell's leaves text over and theirs does
 * not. Returns as take_quoted does. */
static size_t take_either_way(const struct rows *rows, kv_slice text, struct kv_buffer *ret)
{
    const size_t size = take_quoted(text, /* escapes_quote */ false, ret);
    if (size == 0 || text.data[0] != '\'' || text.data[size - 2] != '\\' ||
        ends_value(rows_after(text, size))) {
        return size;
    }
    kv_buffer_clear(ret);
    const size_t longer = take_quoted(text, /* escapes_quote */ true, ret);
    if (longer == 0) {
        return rows->ended ? size : 0;
    }
    return ends_value(rows_after(text, longer)) ? longer : size;
}

/* The text begins with the opening quote, and goes on to the end of what has been read. */
static enum rows_found take_quoted_row(struct rows *rows, kv_slice text)
{
    const size_t size = take_either_way(rows, text, &rows->row.value);
    if (size == 0 && rows->ended) {
        return rows_say(rows, ROWS_BAD_FILE, "a quote is not closed");
    }
    const kv_slice after = rows_after(text, size);
    if (size == 0 || !has_whole_line(rows, after)) {
        return ROWS_INCOMPLETE;
    }
    rows_pass(rows, rows_rest(rows).size - after.size + csv_line_size(after));
    if (!ends_value(after)) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "text follows a closing quote; put the whole value in double quotes, and "
                        "write one within it as \\\"");
    }
    if (text.data[0] == '"') {
        check_expansion(rows, kv_slice_of(text.data, size));
    }
    return ROWS_ROW;
}

static enum rows_found take_variable(struct rows *rows, kv_slice text)
{
    kv_slice name, rest;
    if (!split_variable(first_line(text), &name, &rest)) {
        rows_pass(rows, csv_line_size(text));
        return rows_say(rows, ROWS_BAD_ROW,
                        "it is not NAME=VALUE; put a value of several lines in quotes, and begin "
                        "a comment with #");
    }
    kv_buffer_append(&rows->row.key, name.data, name.size);
    if (starts(skip_blanks(rest), "\"'")) {
        return take_quoted_row(rows, text_from(text, skip_blanks(rest).data));
    }
    take_bare(rows, rest);
    rows_pass(rows, csv_line_size(text));
    return ROWS_ROW;
}

/* ---- .properties ---- */

static bool is_continued(kv_slice line)
{
    size_t backslashes = 0;
    while (backslashes < line.size && line.data[line.size - 1 - backslashes] == '\\') {
        backslashes++;
    }
    return backslashes % 2 == 1;
}

/* Join a line with those that continue it. Returns their size; 0: not all have been read. */
static size_t join_lines(const struct rows *rows, kv_slice text, struct kv_buffer *ret)
{
    kv_slice rest = text;
    for (bool continues = true; continues; rest = rows_after(rest, csv_line_size(rest))) {
        if (!has_whole_line(rows, rest)) {
            return 0;
        }
        const kv_slice line = first_line(rest);
        continues = is_continued(line);
        kv_buffer_append(ret, line.data, line.size - continues);
    }
    return text.size - rest.size;
}

/* Take \uXXXX from the text. */
static bool take_utf16(kv_slice *text, uint32_t *ret)
{
    const size_t size = strlen("\\u") + UTF16_DIGITS;
    char digits[UTF16_DIGITS + 1] = "";
    if (text->size < size || memcmp(text->data, "\\u", strlen("\\u")) != 0) {
        return false;
    }
    memcpy(digits, text->data + strlen("\\u"), UTF16_DIGITS);
    *text = rows_after(*text, size);
    *ret = (uint32_t)strtoul(digits, NULL, 16);
    return strspn(digits, "0123456789abcdefABCDEF") == UTF16_DIGITS;
}

/* Take one \uXXXX, or the two of a surrogate pair. */
static bool take_character(kv_slice *text, struct kv_buffer *ret)
{
    uint32_t code = 0, low = 0;
    if (!take_utf16(text, &code) || (code & 0xfc00) == 0xdc00) {
        return false;
    }
    if ((code & 0xfc00) == 0xd800) {
        if (!take_utf16(text, &low) || (low & 0xfc00) != 0xdc00) {
            return false;
        }
        code = 0x10000 + ((code & 0x3ff) << 10) + (low & 0x3ff);
    }
    append_utf8(ret, code);
    return true;
}

/* Unescape the text up to the first unescaped byte of `ends`. False: a \u is malformed. */
static bool take_escaped(kv_slice *text, const char *ends, struct kv_buffer *ret)
{
    static const char escapes[] = "nrtf", meanings[] = "\n\r\t\f";
    while (text->size > 0 && !starts(*text, ends)) {
        const bool is_escape = text->data[0] == '\\' && text->size > 1;
        const uint8_t byte = text->data[is_escape];
        if (is_escape && byte == 'u') {
            if (!take_character(text, ret)) {
                return false;
            }
            continue;
        }
        if (is_escape && is_one_of(byte, escapes)) {
            append_byte(ret, (uint8_t)meanings[strchr(escapes, byte) - escapes]);
        } else {
            append_byte(ret, byte);
        }
        *text = rows_after(*text, is_escape ? 2 : 1);
    }
    return true;
}

static enum rows_found split_property(struct rows *rows, kv_slice line)
{
    if (!rows_is_utf8(line)) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it is not UTF-8; give its --charset, such as Java's ISO-8859-1");
    }
    const bool has_key = take_escaped(&line, "=: \t\f", &rows->row.key);
    line = skip_blanks(line);
    if (starts(line, "=:")) {
        line = skip_blanks(rows_after(line, 1));
    } else if (starts(kv_buffer_slice(&rows->row.key), "[")) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "this looks like a section of an INI or TOML file, which the keys below "
                        "it would lose; put its name in front of each of them");
    }
    if (!has_key || !take_escaped(&line, "", &rows->row.value)) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "a \\u lacks its four hex digits, or the other half of its character; "
                        "write a backslash as \\\\");
    }
    return ROWS_ROW;
}

static enum rows_found take_property(struct rows *rows, kv_slice text)
{
    struct kv_buffer line = {0};
    const size_t size = join_lines(rows, text, &line);
    enum rows_found found = ROWS_INCOMPLETE;
    if (size > 0) {
        found = split_property(rows, kv_buffer_slice(&line));
    }
    kv_buffer_close(&line);
    rows_pass(rows, found == ROWS_BAD_FILE ? 0 : size);
    return found;
}

/* ---- Both ---- */

static bool is_comment(kv_slice line, enum rows_settings format)
{
    if (format == ROWS_SETTINGS_ENV) {
        return line.size == 0 || starts(line, "#");
    }
    return line.size == 0 || starts(line, "#!") || rows_is_named(line, "\\");
}

/* Only quotes, backslashes, comments, and blanks at the end can make the two formats differ. */
static void check_guess(struct rows *rows, kv_slice line)
{
    const uint8_t *sign = memchr(line.data, '=', line.size);
    const kv_slice value = sign == NULL ? line : skip_blanks(text_from(line, sign + 1));
    if (starts(value, "\"'") || rows_has_byte(line, '\\') || trim_end(line).size < line.size ||
        memmem(line.data, line.size, " #", strlen(" #")) != NULL) {
        rows_doubt(rows,
                   "--format env and --format properties read it differently; give the right one");
    }
}

static enum rows_found next_setting(struct rows *rows)
{
    const kv_slice text = rows_rest(rows);
    const enum rows_settings format = rows->settings.format;
    if (text.size == 0 && rows->ended) {
        return ROWS_END;
    }
    if (!has_whole_line(rows, text)) {
        return ROWS_INCOMPLETE;
    }
    if (is_comment(first_line(text), format)) {
        rows_pass(rows, csv_line_size(text));
        return ROWS_SKIPPED;
    }
    if (rows->settings.is_guess) {
        check_guess(rows, first_line(text));
    }
    if (format == ROWS_SETTINGS_PROPERTIES) {
        return take_property(rows, text);
    }
    const enum rows_found found = take_variable(rows, text);
    if (found == ROWS_ROW && !(rows_is_utf8(kv_buffer_slice(&rows->row.key)) &&
                               rows_is_utf8(kv_buffer_slice(&rows->row.value)))) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it is not UTF-8; give its --charset, such as windows-1252");
    }
    return found;
}

enum rows_found rows_begin_settings(struct rows *rows, enum rows_settings format, bool is_guess)
{
    rows->settings.format = format;
    rows->settings.is_guess = is_guess;
    rows->skips = skips_byte;
    rows->next = next_setting;
    if (rows->key_column != NULL || rows->value_column != NULL) {
        rows_doubt(
            rows,
            "--key-column and --value-column do not apply to NAME=VALUE lines; leave them out");
    }
    return ROWS_SKIPPED;
}

/* ---- Which format it is ---- */

enum rows_settings rows_settings_of_name(const char *path)
{
    const char *name = path == NULL ? "" : basename(path);
    const int flags = FNM_EXTMATCH | FNM_CASEFOLD;
    if (fnmatch("*.properties?(.gz)", name, flags) == 0) {
        return ROWS_SETTINGS_PROPERTIES;
    }
    if (fnmatch("*.[ct]sv?(.gz)", name, flags) == 0) {
        return ROWS_SETTINGS_NONE;
    }
    return fnmatch("*.env?(rc|[-._]*)", name, flags) == 0 ? ROWS_SETTINGS_ENV : ROWS_SETTINGS_NONE;
}

static bool has_only(kv_slice name, const char *signs)
{
    bool all = true;
    for (size_t i = 0; i < name.size && all; i++) {
        all = isalnum(name.data[i]) || name.data[i] >= 0x80 || is_one_of(name.data[i], signs);
    }
    return all;
}

/* The size of the setting at the start of the text, with the lines that belong to its value. */
static size_t setting_size(kv_slice text, kv_slice value)
{
    struct kv_buffer unused = {0};
    kv_slice rest = text;
    if (starts(value, "\"'")) {
        const kv_slice quoted = text_from(text, value.data);
        rest = rows_after(quoted, take_quoted(quoted, /* escapes_quote */ false, &unused));
    }
    kv_buffer_close(&unused);
    while (is_continued(first_line(rest)) && csv_line_size(rest) < rest.size) {
        rest = rows_after(rest, csv_line_size(rest));
    }
    return text.size - rest.size + csv_line_size(rest);
}

enum rows_settings rows_settings_of_text(kv_slice text)
{
    uint32_t assignments = 0, others = 0;
    bool exports = false, names_are_variables = true;
    while (text.size > 0 && assignments + others < SAMPLE_LINES) {
        const kv_slice line = first_line(text);
        kv_slice name, rest;
        size_t size = csv_line_size(text);
        if (is_comment(line, ROWS_SETTINGS_PROPERTIES)) {
            names_are_variables &= !starts(line, "!");
        } else if (split_variable(line, &name, &rest) && has_only(name, "_.-/:[]@\\")) {
            assignments++;
            exports |= name.data != line.data;
            names_are_variables &= has_only(name, "_");
            size = setting_size(text, skip_blanks(rest));
        } else if (assignments == 0 || starts(line, "[")) {
            return ROWS_SETTINGS_NONE;
        } else {
            others++;
        }
        text = rows_after(text, size);
    }
    if (assignments <= others) {
        return ROWS_SETTINGS_NONE;
    }
    return exports || names_are_variables ? ROWS_SETTINGS_ENV : ROWS_SETTINGS_PROPERTIES;
}
