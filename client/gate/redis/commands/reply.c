/* SPDX-License-Identifier: Apache-2.0 */
/* reply: a byte for the type, a line, and for strings their bytes. */
#include "client/gate/redis/commands/reply.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define ERROR_BYTES_MAX  512
#define NUMBER_BYTES_MAX 32

static void add_line(struct redis_reply *reply, char type, const char *text)
{
    kv_buffer_append(&reply->bytes, &type, 1);
    kv_buffer_append(&reply->bytes, text, strlen(text));
    kv_buffer_append(&reply->bytes, "\r\n", 2);
}

static void add_number(struct redis_reply *reply, int type, int64_t number)
{
    char text[NUMBER_BYTES_MAX];
    char *at = text + sizeof text;
    uint64_t rest = number < 0 ? -(uint64_t)number : (uint64_t)number;
    *--at = '\n';
    *--at = '\r';
    do { /* snprintf would take a tenth of a GET's time */
        *--at = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest != 0);
    if (number < 0) {
        *--at = '-';
    }
    *--at = (char)type;
    kv_buffer_append(&reply->bytes, at, (size_t)(text + sizeof text - at));
}

void redis_error(struct redis_reply *reply, const char *format, ...)
{
    char text[ERROR_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    for (char *end = strpbrk(text, "\r\n"); end != NULL; end = strpbrk(end, "\r\n")) {
        *end = ' ';
    }
    kv_text_tame(text);
    add_line(reply, '-', text);
}

void redis_status(struct redis_reply *reply, const char *text)
{
    add_line(reply, '+', text);
}

void redis_integer(struct redis_reply *reply, int64_t number)
{
    add_number(reply, ':', number);
}

void redis_double(struct redis_reply *reply, double number)
{
    char text[NUMBER_BYTES_MAX];
    snprintf(text, sizeof text, "%.17g", number);
    if (reply->resp3) {
        add_line(reply, ',', text);
    } else {
        redis_text(reply, text);
    }
}

void redis_bulk(struct redis_reply *reply, kv_slice bytes)
{
    if (redis_reply_is_too_large(reply)) {
        return;
    }
    kv_buffer_reserve(&reply->bytes, bytes.size + NUMBER_BYTES_MAX);
    add_number(reply, '$', (int64_t)bytes.size);
    kv_buffer_append(&reply->bytes, bytes.data, bytes.size);
    kv_buffer_append(&reply->bytes, "\r\n", 2);
}

void redis_text(struct redis_reply *reply, const char *text)
{
    redis_bulk(reply, kv_slice_of_text(text));
}

void redis_decimal(struct redis_reply *reply, int64_t number)
{
    char text[NUMBER_BYTES_MAX];
    snprintf(text, sizeof text, "%" PRId64, number);
    redis_text(reply, text);
}

static void add_null(struct redis_reply *reply, char type)
{
    if (reply->resp3) {
        add_line(reply, '_', "");
    } else {
        add_line(reply, type, "-1");
    }
}

void redis_null(struct redis_reply *reply)
{
    add_null(reply, '$');
}

void redis_null_array(struct redis_reply *reply)
{
    add_null(reply, '*');
}

void redis_array(struct redis_reply *reply, size_t count)
{
    add_number(reply, '*', (int64_t)count);
}

void redis_map(struct redis_reply *reply, size_t count)
{
    add_number(reply, reply->resp3 ? '%' : '*', (int64_t)(reply->resp3 ? count : 2 * count));
}

void redis_unordered(struct redis_reply *reply, size_t count)
{
    add_number(reply, reply->resp3 ? '~' : '*', (int64_t)count);
}

void redis_push(struct redis_reply *reply, size_t count)
{
    add_number(reply, reply->resp3 ? '>' : '*', (int64_t)count);
}

void redis_array_at(struct redis_reply *reply, size_t at, size_t count)
{
    char text[NUMBER_BYTES_MAX];
    const size_t size = (size_t)snprintf(text, sizeof text, "*%zu\r\n", count);
    kv_buffer_append(&reply->bytes, text, size);
    memmove(reply->bytes.data + at + size, reply->bytes.data + at, reply->bytes.size - size - at);
    memcpy(reply->bytes.data + at, text, size);
}

bool redis_reply_is_error(const struct redis_reply *reply, const char *code)
{
    return reply->bytes.size > strlen(code) && reply->bytes.data[0] == '-' &&
           memcmp(reply->bytes.data + 1, code, strlen(code)) == 0;
}

void redis_elements(struct redis_reply *reply, struct redis_reply *elements)
{
    kv_buffer_append(&reply->bytes, elements->bytes.data, elements->bytes.size);
    kv_buffer_close(&elements->bytes);
}
