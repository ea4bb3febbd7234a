/* SPDX-License-Identifier: Apache-2.0 */
/* json_text: copies the runs between a string's escapes, and leaves reals to jansson. */
#include "client/format/json_text.h"

#include <endian.h>
#include <stdio.h>
#include <string.h>

#include "multicast/base/assert.h"

#define EACH_BYTE(byte) (UINT64_C(0x0101010101010101) * (byte))

/* The longest number is a real with 17 digits, two signs, a point and an exponent. */
#define NUMBER_BYTES_MAX 32

/* The bytes that the escapes of a block add must fit into eight bits. */
#define BLOCK_BYTES 32

/* A string that begins with this byte, which is never in UTF-8, is a raw value. */
#define WRITTEN_MARK '\xff'

/* A written row cannot be sent in pieces, and gains little beyond this size. */
#define WRITTEN_ROW_BYTES_MAX 16384

/* The mark, brackets, quotes and "hex" of a written row take no more than this. */
#define ROW_FRAME_BYTES 32

/* jansson recurses for each bracket. Lua writes at most 100. */
#define RAW_NESTING_MAX 128

static uint64_t word_at(const char *data)
{
    uint64_t word;
    memcpy(&word, data, sizeof word);
    return le64toh(word);
}

/* Return how many bytes come before the first one whose high bit is set. */
static size_t unmarked_size(uint64_t word)
{
    const uint64_t marks = word & EACH_BYTE(0x80);
    return marks == 0 ? 8 : (size_t)__builtin_ctzll(marks) / 8;
}

/* Return the size of the character that begins with a byte beyond ASCII, or 0 if it is invalid.
 * The range of the second byte excludes overlong forms, surrogates and codes above U+10FFFF
 * (RFC 3629, section 4). */
static size_t wide_size(const uint8_t *data, size_t left)
{
    const size_t size = data[0] < 0xe0 ? 2 : data[0] < 0xf0 ? 3 : 4;
    const uint8_t low = data[0] == 0xe0 ? 0xa0 : data[0] == 0xf0 ? 0x90 : 0x80;
    const uint8_t high = data[0] == 0xed ? 0x9f : data[0] == 0xf4 ? 0x8f : 0xbf;
    if (data[0] < 0xc2 || data[0] > 0xf4 || size > left || data[1] < low || data[1] > high) {
        return 0;
    }
    for (size_t i = 2; i < size; i++) {
        if ((data[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    return size;
}

bool format_is_utf8(kv_bytes bytes)
{
    const uint8_t *data = bytes.data;
    for (size_t at = 0, size = 0; at < bytes.size; at += size) {
        if (data[at] >= 0x80) {
            size = wide_size(data + at, bytes.size - at);
        } else if (at + 8 <= bytes.size) {
            size = unmarked_size(word_at((const char *)data + at));
        } else {
            size = 1;
        }
        if (size == 0) {
            return false;
        }
    }
    return true;
}

/* Set the high bit of the first byte that needs an escape. A subtraction marks each byte that was
 * too small for it. Its borrow may also mark later bytes, but never an earlier one. */
static uint64_t mark_escapes(uint64_t word)
{
    const uint64_t controls = word - EACH_BYTE(' ');
    const uint64_t quotes = (word ^ EACH_BYTE('"')) - EACH_BYTE(1);
    const uint64_t backslashes = (word ^ EACH_BYTE('\\')) - EACH_BYTE(1);
    return (controls | quotes | backslashes) & ~word;
}

/* Return how many bytes a byte's escape adds: 1 for a letter, 5 for a code, or 0. There is no
 * branch, so that the compiler handles a block with vector instructions. */
static uint8_t added_by(uint8_t byte)
{
    const uint8_t is_control = byte < ' ';
    const uint8_t has_letter = ((uint8_t)(byte - '\b') <= '\r' - '\b') & (byte != '\v');
    return (uint8_t)((byte == '"') + (byte == '\\') + 5 * is_control - 4 * has_letter);
}

static size_t escaped_size(const char *data, size_t size)
{
    size_t total = size, at = 0;
    for (; at + BLOCK_BYTES <= size; at += BLOCK_BYTES) {
        uint8_t added = 0;
        for (size_t i = 0; i < BLOCK_BYTES; i++) {
            added = (uint8_t)(added + added_by((uint8_t)data[at + i]));
        }
        total += added;
    }
    for (; at < size; at++) {
        total += added_by((uint8_t)data[at]);
    }
    return total;
}

static size_t put(struct kv_buffer *text, const char *data, size_t size)
{
    if (text != NULL) {
        kv_buffer_append(text, data, size);
    }
    return size;
}

/* Write a byte or its escape, and return the end. */
static char *write_byte(char *to, uint8_t byte)
{
    static const char digits[] = "0123456789ABCDEF";
    static const char letters[UINT8_MAX + 1] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b',
                                                ['\f'] = 'f', ['\n'] = 'n',  ['\r'] = 'r',
                                                ['\t'] = 't'};
    if (letters[byte] != 0) {
        return mempcpy(to, (char[]){'\\', letters[byte]}, 2);
    }
    if (byte < ' ') {
        return mempcpy(to, (char[]){'\\', 'u', '0', '0', digits[byte >> 4], digits[byte & 15]}, 6);
    }
    return mempcpy(to, &byte, 1);
}

size_t format_json_escape(struct kv_buffer *text, const char *data, size_t size)
{
    const size_t total = escaped_size(data, size);
    if (text == NULL || total == size) {
        return put(text, data, total);
    }
    kv_buffer_reserve(text, total);
    char *to = (char *)text->data + text->size;
    for (size_t at = 0; at < size;) {
        size_t plain = 0;
        if (at + 8 <= size) { /* An escape is longer than its byte, so all eight have room. */
            plain = unmarked_size(mark_escapes(word_at(data + at)));
            memcpy(to, data + at, 8);
            to += plain;
            at += plain;
        }
        if (plain < 8) {
            to = write_byte(to, (uint8_t)data[at++]);
        }
    }
    text->size += total;
    return total;
}

size_t format_json_skip(const char *data, size_t size)
{
    size_t at = 0;
    while (at + 8 <= size) {
        const size_t plain = unmarked_size(mark_escapes(word_at(data + at)));
        at += plain;
        if (plain < 8 && (data[at] != '\\' || at + 1 == size)) {
            break;
        }
        at += plain < 8 ? 2 : 0;
    }
    return at;
}

static size_t put_string(struct kv_buffer *text, const char *data, size_t size)
{
    size_t written = put(text, "\"", 1);
    written += format_json_escape(text, data, size);
    return written + put(text, "\"", 1);
}

void format_json_write_bytes(struct kv_buffer *text, kv_bytes bytes)
{
    static const char front[] = "{\"hex\":\"";
    if (format_is_utf8(bytes)) {
        (void)put_string(text, bytes.data, bytes.size);
        return;
    }
    kv_buffer_append(text, front, strlen(front));
    format_encode(KVCTL_ENCODING_HEX, bytes, text);
    kv_buffer_append(text, "\"}", 2);
}

json_t *format_json_written_row(kv_bytes key, kv_bytes value, struct kv_buffer *scratch)
{
    const size_t size = key.size + value.size;
    if (size > WRITTEN_ROW_BYTES_MAX) {
        return NULL;
    }
    kv_buffer_clear(scratch);
    kv_buffer_append(scratch, (char[]){WRITTEN_MARK, '['}, 2);
    format_json_write_bytes(scratch, key);
    kv_buffer_append(scratch, ",", 1);
    format_json_write_bytes(scratch, value);
    kv_buffer_append(scratch, "]", 1);
    /* The gateway's budget allows for hex, but not for six bytes in place of one. */
    return scratch->size <= 2 * size + ROW_FRAME_BYTES
               ? json_stringn_nocheck((const char *)scratch->data, scratch->size)
               : NULL;
}

json_t *format_json_raw(kv_bytes text)
{
    if (format_json_scan_all(kv_slice_of(text.data, text.size)).depth_max > RAW_NESTING_MAX) {
        return NULL;
    }
    char *line = kv_alloc(text.size + 1);
    for (size_t i = 0; i < text.size; i++) { /* jansson refuses an escaped NUL in a key. */
        const char *at = (const char *)text.data + i;
        line[i] = (char)(i >= 5 && memcmp(at - 5, "\\u0000", 6) == 0 ? '1' : *at);
    }
    json_t *tree = json_loadb(line, text.size, JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL, NULL);
    if (tree == NULL) {
        kv_free(line);
        return NULL;
    }
    json_decref(tree);
    line[0] = WRITTEN_MARK;
    for (size_t i = 0; i < text.size; i++) { /* An answer is one line. */
        const char byte = ((const char *)text.data)[i];
        line[i + 1] = (char)(byte == '\n' || byte == '\r' ? ' ' : byte);
    }
    json_t *raw = json_stringn_nocheck(line, text.size + 1);
    kv_free(line);
    return raw;
}

bool format_json_is_raw(const json_t *json)
{
    return json_is_string(json) && json_string_value(json)[0] == WRITTEN_MARK;
}

/* NOLINTNEXTLINE(misc-no-recursion): requests nest KVCTL_NESTING_MAX deep at most */
size_t format_json_write(struct kv_buffer *text, const json_t *json)
{
    json_t *parent = (json_t *)json; /* jansson iterates only over what may be changed */
    if (format_json_is_raw(json)) {
        return put(text, json_string_value(json) + 1, json_string_length(json) - 1);
    }
    if (json_is_string(json)) {
        return put_string(text, json_string_value(json), json_string_length(json));
    }
    if (!json_is_array(json) && !json_is_object(json)) {
        char word[NUMBER_BYTES_MAX];
        /* jansson allocates a table for each dump, and a watch's event has five integers. */
        const size_t size = json_is_integer(json)
                                ? (size_t)snprintf(word, sizeof word, "%" JSON_INTEGER_FORMAT,
                                                   json_integer_value(json))
                                : json_dumpb(json, word, sizeof word, JSON_ENCODE_ANY);
        KV_ASSERT(size <= sizeof word);
        return put(text, word, size);
    }
    size_t written = put(text, json_is_array(json) ? "[" : "{", 1);
    for (size_t i = 0; i < json_array_size(json); i++) {
        written += put(text, ",", i > 0);
        written += format_json_write(text, json_array_get(json, i));
    }
    for (void *at = json_object_iter(parent); at != NULL; at = json_object_iter_next(parent, at)) {
        const char *key = json_object_iter_key(at);
        written += put(text, ",", written > 1);
        written += put_string(text, key, strlen(key));
        written += put(text, ":", 1);
        written += format_json_write(text, json_object_iter_value(at));
    }
    return written + put(text, json_is_array(json) ? "]" : "}", 1);
}
