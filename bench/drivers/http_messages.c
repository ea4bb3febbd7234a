/* SPDX-License-Identifier: Apache-2.0 */
/* http_messages: see the header. */
#include "bench/drivers/http_messages.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/format/encoding.h"

/* kvgate's heads have a few hundred bytes. A listing has 18 MiB, or six times that with escapes. */
#define HEAD_BYTES_MAX 4096
#define BODY_BYTES_MAX ((size_t)128 * 1024 * 1024)

#define VERSION        "HTTP/1.1 "
#define LENGTH         "\r\nContent-Length:"
#define ROWS           "\"result\":["

static void add(struct kv_buffer *text, const char *words)
{
    kv_buffer_append(text, words, strlen(words));
}

static void add_number(struct kv_buffer *text, const char *before, size_t number)
{
    char digits[24];
    (void)snprintf(digits, sizeof digits, "%zu", number);
    add(text, before);
    add(text, digits);
}

static void add_key(struct kv_buffer *text, const char *before, kv_bytes key)
{
    add(text, before);
    for (size_t i = 0; i < key.size; i++) {
        const uint8_t byte = ((const uint8_t *)key.data)[i];
        char code[4] = {(char)byte};
        if (!isalnum(byte)) {
            (void)snprintf(code, sizeof code, "%%%02X", byte);
        }
        add(text, code);
    }
}

bool bench_http_request(const char *host, const kv_op *op, struct kv_buffer *text)
{
    if (op->code == KV_OP_SCAN) {
        add_key(text, "GET /v1/keys?from=", op->from);
        add_number(text, "&limit=", op->limit);
    } else if (op->code == KV_OP_GET) {
        add_key(text, "GET /v1/keys/", op->key);
    } else if (op->code == KV_OP_PUT) {
        add_key(text, "PUT /v1/keys/", op->key);
    } else if (op->code == KV_OP_DELETE) {
        add_key(text, "DELETE /v1/keys/", op->key);
    } else {
        return false;
    }
    add(text, " HTTP/1.1\r\nHost: ");
    add(text, host);
    if (op->code == KV_OP_PUT) {
        add_number(text, LENGTH " ", op->value.size);
    }
    add(text, "\r\n\r\n");
    kv_buffer_append(text, op->value.data, op->value.size);
    return true;
}

static kv_status status_of(unsigned long code)
{
    switch (code) {
    case 404:
        return KV_NOT_FOUND;
    case 503:
        return KV_UNAVAILABLE;
    case 504:
        return KV_IN_DOUBT;
    default:
        return code / 100 == 2 ? KV_OK : KV_REFUSED;
    }
}

bool bench_http_head(kv_slice bytes, struct bench_http_head *ret)
{
    const uint8_t *end = memmem(bytes.data, MIN(bytes.size, HEAD_BYTES_MAX), "\r\n\r\n", 4);
    *ret = (struct bench_http_head){0};
    if (memcmp(bytes.data, VERSION, MIN(bytes.size, strlen(VERSION))) != 0) {
        return false;
    }
    if (end == NULL) {
        return bytes.size < HEAD_BYTES_MAX;
    }
    char head[HEAD_BYTES_MAX + 1];
    ret->size = (size_t)(end + 4 - bytes.data);
    memcpy(head, bytes.data, ret->size);
    head[ret->size] = '\0';
    const unsigned long code = strtoul(head + strlen(VERSION), NULL, 10);
    const char *length = strcasestr(head, LENGTH);
    ret->status = status_of(code);
    ret->body_size = length == NULL ? 0 : strtoul(length + strlen(LENGTH), NULL, 10);
    return (length != NULL || code == 204) && ret->body_size <= BODY_BYTES_MAX;
}

/* ---- Listings ---- */

struct reader {
    uint8_t *at, *end;
};

static bool take(struct reader *reader, const char *word)
{
    const size_t size = strlen(word);
    if ((size_t)(reader->end - reader->at) < size || memcmp(reader->at, word, size) != 0) {
        return false;
    }
    reader->at += size;
    return true;
}

/* The digits are not checked, because the workload checks the bytes. */
static uint8_t byte_of(const uint8_t *digits)
{
    const int high = (digits[0] & 15) + 9 * (digits[0] >> 6);
    const int low = (digits[1] & 15) + 9 * (digits[1] >> 6);
    return (uint8_t)(high << 4 | low);
}

static bool take_hex(struct reader *reader, kv_bytes *ret)
{
    uint8_t *data = reader->at;
    const uint8_t *quote = memchr(data, '"', (size_t)(reader->end - data));
    const kv_bytes digits = {data, quote == NULL ? 0 : (size_t)(quote - data)};
    struct kv_buffer bytes = {0};
    const char *error;
    const bool is_hex = format_decode(KVCTL_ENCODING_HEX, digits, &bytes, &error) && bytes.size > 0;
    if (is_hex) {
        *ret = kv_bytes_of(memcpy(data, bytes.data, bytes.size), bytes.size);
    }
    kv_buffer_close(&bytes);
    reader->at += digits.size;
    return is_hex && take(reader, "\"}");
}

static bool take_text(struct reader *reader, kv_bytes *ret)
{
    static const uint8_t escaped[UINT8_MAX + 1] = {['"'] = '"',  ['\\'] = '\\', ['b'] = '\b',
                                                   ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r',
                                                   ['t'] = '\t'};
    uint8_t *data = reader->at;
    size_t size = 0;
    while (reader->end - reader->at >= 2 && *reader->at != '"') {
        if (*reader->at != '\\') {
            data[size++] = *reader->at++;
            continue;
        }
        const bool is_code = reader->end - reader->at >= 6 && take(reader, "\\u00");
        data[size++] = is_code ? byte_of(reader->at) : escaped[reader->at[1]];
        reader->at += 2;
    }
    *ret = kv_bytes_of(data, size);
    return take(reader, "\"");
}

static bool take_bytes(struct reader *reader, kv_bytes *ret)
{
    if (take(reader, "{\"hex\":\"")) {
        return take_hex(reader, ret);
    }
    return take(reader, "\"") && take_text(reader, ret);
}

bool bench_http_rows(uint8_t *body, size_t size, struct bench_http_row rows[KV_SCAN_ROWS_MAX],
                     uint32_t *ret_count)
{
    struct reader reader = {memmem(body, size, ROWS, strlen(ROWS)), body + size};
    uint32_t count = 0;
    if (reader.at == NULL) {
        return false;
    }
    for (reader.at += strlen(ROWS); !take(&reader, "]"); count++) {
        if (count == KV_SCAN_ROWS_MAX || !take(&reader, count == 0 ? "[" : ",[") ||
            !take_bytes(&reader, &rows[count].key) || !take(&reader, ",") ||
            !take_bytes(&reader, &rows[count].value) || !take(&reader, "]")) {
            return false;
        }
    }
    *ret_count = count;
    return true;
}
