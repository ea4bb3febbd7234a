/* SPDX-License-Identifier: Apache-2.0 */
/* request: a line is a count of words, the size of a word, or a whole inline request; only the
 * bytes of a word are no line. */
#include "client/gate/redis/commands/request.h"

#include <ctype.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Redis' proto-max-bulk-len: beyond it a size is taken for garbage. */
#define BULK_BYTES_MAX (512 * 1024 * 1024)
#define CRLF_BYTES     2

bool redis_integer_parse(kv_slice text, int64_t *ret)
{
    const bool negative = text.size > 0 && text.data[0] == '-';
    int64_t number = 0;
    if (text.size == (size_t)negative || (text.data[negative] == '0' && text.size > 1)) {
        return false;
    }
    for (size_t i = negative; i < text.size; i++) {
        const int digit = text.data[i] - '0';
        if (digit < 0 || digit > 9 || ckd_mul(&number, number, 10) ||
            ckd_add(&number, number, negative ? -digit : digit)) {
            return false;
        }
    }
    *ret = number;
    return true;
}

static enum redis_read broken(struct redis_reader *reader, const char *text)
{
    snprintf(reader->error, sizeof reader->error, "%s", text);
    return REDIS_READ_BROKEN;
}

static void skip(kv_slice *input, size_t size)
{
    input->data += size;
    input->size -= size;
}

static void add_size(struct redis_reader *reader, size_t size)
{
    kv_buffer_append(&reader->sizes, &(uint32_t){(uint32_t)size}, sizeof(uint32_t));
}

/* ---- Inline ---- */

/* Take the byte that follows a backslash between double quotes. */
static uint8_t take_escape(kv_slice *line)
{
    static const char letters[] = "nrtba", meanings[] = "\n\r\t\b\a";
    const uint8_t *at = line->data;
    if (line->size >= 3 && at[0] == 'x' && isxdigit(at[1]) && isxdigit(at[2])) {
        skip(line, 3);
        return (uint8_t)strtoul((char[]){(char)at[1], (char)at[2], '\0'}, NULL, 16);
    }
    const char *letter = strchr(letters, at[0]);
    skip(line, 1);
    return letter == NULL ? at[0] : (uint8_t)meanings[letter - letters];
}

/* Take one word off the line. False: its quotes are not balanced. */
static bool take_word(struct kv_buffer *bytes, kv_slice *line)
{
    uint8_t quote = 0;
    while (line->size > 0 && (quote != 0 || !isspace(line->data[0]))) {
        uint8_t byte = line->data[0];
        skip(line, 1);
        if (quote == 0 && (byte == '"' || byte == '\'')) {
            quote = byte;
            continue;
        }
        if (quote != 0 && byte == quote) {
            return line->size == 0 || isspace(line->data[0]);
        }
        if (quote != 0 && byte == '\\' && line->size > 0 &&
            (quote == '"' || line->data[0] == '\'')) {
            byte = take_escape(line);
        }
        kv_buffer_append(bytes, &byte, 1);
    }
    return quote == 0;
}

static enum redis_read on_inline(struct redis_reader *reader, kv_slice line)
{
    while (line.size > 0) {
        const size_t before = reader->bytes.size;
        if (isspace(line.data[0])) {
            skip(&line, 1);
        } else if (take_word(&reader->bytes, &line)) {
            add_size(reader, reader->bytes.size - before);
        } else {
            return broken(reader, "unbalanced quotes in request");
        }
    }
    return reader->sizes.size > 0 ? REDIS_READ_REQUEST : REDIS_READ_MORE;
}

/* ---- Counted ---- */

/* Parse the number between a line's first byte and its CR LF. */
static bool number_in(kv_slice line, int64_t *ret)
{
    return line.size > 1 + CRLF_BYTES && line.data[line.size - CRLF_BYTES] == '\r' &&
           redis_integer_parse(kv_slice_of(line.data + 1, line.size - 1 - CRLF_BYTES), ret);
}

static enum redis_read on_count(struct redis_reader *reader, kv_slice line)
{
    int64_t count;
    if (!number_in(line, &count) || count > INT32_MAX) {
        return broken(reader, "invalid multibulk length");
    }
    reader->words_left = count > 0 ? (uint32_t)count : 0;
    reader->too_large = count > REDIS_REQUEST_WORDS_MAX;
    return REDIS_READ_MORE;
}

static enum redis_read on_size(struct redis_reader *reader, kv_slice line)
{
    int64_t size;
    if (line.data[0] != '$') {
        snprintf(reader->error, sizeof reader->error, "expected '$', got '%c'", line.data[0]);
        return REDIS_READ_BROKEN;
    }
    if (!number_in(line, &size) || size < 0 || size > BULK_BYTES_MAX) {
        return broken(reader, "invalid bulk length");
    }
    reader->words_left--;
    reader->bytes_left = (uint32_t)size + CRLF_BYTES;
    reader->too_large = reader->too_large || size > KV_VALUE_BYTES_MAX ||
                        reader->bytes.size + (size_t)size > REDIS_REQUEST_BYTES_MAX;
    if (!reader->too_large) {
        add_size(reader, (size_t)size);
    }
    return REDIS_READ_MORE;
}

static enum redis_read take_line(struct redis_reader *reader, kv_slice *input)
{
    const uint8_t *end = memchr(input->data, '\n', input->size);
    kv_slice line = {input->data, end == NULL ? input->size : (size_t)(end - input->data) + 1};
    const bool counts = (reader->line.size > 0 ? reader->line.data[0] : line.data[0]) == '*';
    if (reader->line.size + line.size > REDIS_LINE_BYTES_MAX) {
        if (reader->words_left > 0) {
            return broken(reader, "too big bulk count string");
        }
        return broken(reader, counts ? "too big mbulk count string" : "too big inline request");
    }
    skip(input, line.size);
    if (end == NULL || reader->line.size > 0) {
        kv_buffer_append(&reader->line, line.data, line.size);
        line = kv_buffer_slice(&reader->line);
    }
    if (end == NULL) {
        return REDIS_READ_MORE;
    }
    kv_buffer_clear(&reader->line);
    if (reader->words_left > 0) {
        return on_size(reader, line);
    }
    return counts ? on_count(reader, line) : on_inline(reader, line);
}

static enum redis_read take_bytes(struct redis_reader *reader, kv_slice *input)
{
    const size_t size = input->size < reader->bytes_left ? input->size : reader->bytes_left;
    if (!reader->too_large) {
        kv_buffer_append(&reader->bytes, input->data, size);
    }
    skip(input, size);
    reader->bytes_left -= (uint32_t)size;
    if (reader->bytes_left > 0) {
        return REDIS_READ_MORE;
    }
    reader->bytes.size -= reader->too_large ? 0 : CRLF_BYTES;
    if (reader->words_left > 0) {
        return REDIS_READ_MORE;
    }
    return reader->too_large ? REDIS_READ_TOO_LARGE : REDIS_READ_REQUEST;
}

enum redis_read redis_read(struct redis_reader *reader, kv_slice *input)
{
    enum redis_read read = REDIS_READ_MORE;
    while (read == REDIS_READ_MORE && input->size > 0) {
        read = reader->bytes_left > 0 ? take_bytes(reader, input) : take_line(reader, input);
    }
    return read;
}

void redis_reader_clear(struct redis_reader *reader)
{
    kv_buffer_clear(&reader->bytes);
    kv_buffer_clear(&reader->sizes);
}

bool redis_reader_is_idle(const struct redis_reader *reader)
{
    return reader->line.size == 0 && reader->words_left == 0 && reader->bytes_left == 0;
}

size_t redis_reader_memory(const struct redis_reader *reader)
{
    return reader->line.capacity + reader->bytes.capacity + reader->sizes.capacity;
}

void redis_reader_close(struct redis_reader *reader)
{
    kv_buffer_close(&reader->line);
    kv_buffer_close(&reader->bytes);
    kv_buffer_close(&reader->sizes);
    *reader = (struct redis_reader){0};
}
