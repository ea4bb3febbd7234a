/* SPDX-License-Identifier: Apache-2.0 */
/* rows_settings: files of NAME=VALUE lines. An .env file has the quotes and comments that Docker
 * Compose and the dotenv libraries share. A .properties file is read as java.util.Properties does.
 * Neither has its variables expanded. */
#include "client/format/properties.h"
#include "client/kvctl/transfer/rows.h"

#include <ctype.h>
#include <fnmatch.h>

/* So many lines that are not comments show what a file without a telling name is. */
#define SAMPLE_LINES 20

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

/* The text from `place` on, which is within it. */
static kv_slice text_from(kv_slice text, const uint8_t *place)
{
    return rows_after(text, (size_t)(place - text.data));
}

static bool has_whole_line(const struct rows *rows, kv_slice text)
{
    return rows->ended || format_input_has_line_end(text);
}

static void append_byte(struct kv_buffer *ret, uint32_t byte)
{
    kv_buffer_append(ret, &(uint8_t){(uint8_t)byte}, 1);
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
    return format_input_line(after).size == 0 || starts(format_input_line(after), "#");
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
    rows_pass(rows, rows_rest(rows).size - after.size + format_input_line_size(after));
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
    if (!split_variable(format_input_line(text), &name, &rest)) {
        rows_pass(rows, format_input_line_size(text));
        return rows_say(rows, ROWS_BAD_ROW,
                        "it is not NAME=VALUE; put a value of several lines in quotes, and begin "
                        "a comment with #");
    }
    kv_buffer_append(&rows->row.key, name.data, name.size);
    if (starts(skip_blanks(rest), "\"'")) {
        return take_quoted_row(rows, text_from(text, skip_blanks(rest).data));
    }
    take_bare(rows, rest);
    rows_pass(rows, format_input_line_size(text));
    return ROWS_ROW;
}

/* ---- .properties ---- */

static enum rows_found split_property(struct rows *rows, kv_slice line)
{
    if (!rows_is_utf8(line)) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "it is not UTF-8; if no line is, give the file's --charset, such as Java's "
                        "ISO-8859-1");
    }
    const enum format_property found =
        format_property_split(line, &rows->row.key, &rows->row.value);
    if (found == FORMAT_PROPERTY_SECTION) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "this looks like a section of an INI or TOML file, which the keys below "
                        "it would lose; put its name in front of each of them");
    }
    return found == FORMAT_PROPERTY_FOUND
               ? ROWS_ROW
               : rows_say(rows, ROWS_BAD_ROW, FORMAT_PROPERTY_ESCAPE_ERROR);
}

static enum rows_found take_property(struct rows *rows, kv_slice text)
{
    struct kv_buffer line = {0};
    const size_t size = format_property_join(text, rows->ended, &line);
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
    return format_property_is_comment(line);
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
    if (is_comment(format_input_line(text), format)) {
        rows_pass(rows, format_input_line_size(text));
        return ROWS_SKIPPED;
    }
    if (rows->settings.is_guess) {
        check_guess(rows, format_input_line(text));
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
    while (format_property_is_continued(format_input_line(rest)) &&
           format_input_line_size(rest) < rest.size) {
        rest = rows_after(rest, format_input_line_size(rest));
    }
    return text.size - rest.size + format_input_line_size(rest);
}

enum rows_settings rows_settings_of_text(kv_slice text)
{
    uint32_t assignments = 0, others = 0;
    bool exports = false, names_are_variables = true;
    while (text.size > 0 && assignments + others < SAMPLE_LINES) {
        const kv_slice line = format_input_line(text);
        kv_slice name, rest;
        size_t size = format_input_line_size(text);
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
