/* SPDX-License-Identifier: Apache-2.0 */
/* properties: see the header. */
#include "client/format/properties.h"

#include <stdlib.h>
#include <string.h>

#include "client/format/input.h"

#define UTF16_DIGITS 4
#define BLANKS       " \t\f"

static kv_slice after(kv_slice text, size_t size)
{
    return kv_slice_of(text.data + size, text.size - size);
}

static bool starts(kv_slice text, const char *bytes)
{
    return text.size > 0 && text.data[0] != '\0' && strchr(bytes, text.data[0]) != NULL;
}

static kv_slice skip_blanks(kv_slice text)
{
    while (starts(text, BLANKS)) {
        text = after(text, 1);
    }
    return text;
}

bool format_property_is_comment(kv_slice line)
{
    return line.size == 0 || starts(line, "#!") || (line.size == 1 && line.data[0] == '\\');
}

bool format_property_is_continued(kv_slice line)
{
    size_t backslashes = 0;
    while (backslashes < line.size && line.data[line.size - 1 - backslashes] == '\\') {
        backslashes++;
    }
    return backslashes % 2 == 1;
}

size_t format_property_join(kv_slice text, bool is_last, struct kv_buffer *ret)
{
    kv_slice rest = text;
    for (bool continues = true; continues; rest = after(rest, format_input_line_size(rest))) {
        if (!is_last && !format_input_has_line_end(rest)) {
            return 0;
        }
        const kv_slice line = format_input_line(rest);
        continues = format_property_is_continued(line);
        kv_buffer_append(ret, line.data, line.size - continues);
    }
    return text.size - rest.size;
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

/* Take \uXXXX from the text. */
static bool take_utf16(kv_slice *text, uint32_t *ret)
{
    const size_t size = strlen("\\u") + UTF16_DIGITS;
    char digits[UTF16_DIGITS + 1] = "";
    if (text->size < size || memcmp(text->data, "\\u", strlen("\\u")) != 0) {
        return false;
    }
    memcpy(digits, text->data + strlen("\\u"), UTF16_DIGITS);
    *text = after(*text, size);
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
        if (is_escape && starts(after(*text, 1), escapes)) {
            append_byte(ret, (uint8_t)meanings[strchr(escapes, byte) - escapes]);
        } else {
            append_byte(ret, byte);
        }
        *text = after(*text, is_escape ? 2 : 1);
    }
    return true;
}

enum format_property format_property_split(kv_slice line, struct kv_buffer *ret_name,
                                           struct kv_buffer *ret_value)
{
    const bool has_name = take_escaped(&line, "=:" BLANKS, ret_name);
    line = skip_blanks(line);
    const bool has_sign = starts(line, "=:");
    line = skip_blanks(after(line, has_sign));
    if (!has_name || !take_escaped(&line, "", ret_value)) {
        return FORMAT_PROPERTY_BAD_ESCAPE;
    }
    return !has_sign && starts(kv_buffer_slice(ret_name), "[") ? FORMAT_PROPERTY_SECTION
                                                               : FORMAT_PROPERTY_FOUND;
}
