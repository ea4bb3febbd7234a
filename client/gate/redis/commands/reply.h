/* SPDX-License-Identifier: Apache-2.0 */
/* reply: answers in RESP2 or RESP3. Each function appends a copy. Pure; one thread at a time. */
#ifndef CLIENT_GATE_REDIS_REPLY_H
#define CLIENT_GATE_REDIS_REPLY_H

#include "multicast/base/bytes.h"

/* The size of one reply. A short request can name a large value any number of times. KEYS of a
 * million short keys fits. */
#define REDIS_REPLY_BYTES_MAX (32 * 1024 * 1024)

#define REDIS_SYNTAX          "ERR syntax error"
#define REDIS_NO_INTEGER      "ERR value is not an integer or out of range"
#define REDIS_NO_FLOAT        "ERR value is not a valid float"
#define REDIS_OVERFLOW        "ERR increment or decrement would overflow"
#define REDIS_TOO_LONG        "ERR string exceeds maximum allowed size (1 MiB)"
#define REDIS_REPLY_TOO_LARGE "ERR the answer exceeds its limit of 32 MiB"

/* Zero is an empty reply in RESP2; its owner closes `bytes`. */
struct redis_reply {
    struct kv_buffer bytes;
    bool resp3;
};

/* Such a reply has lost strings, and must not be sent. */
static inline bool redis_reply_is_too_large(const struct redis_reply *reply)
{
    return reply->bytes.size > REDIS_REPLY_BYTES_MAX;
}

/* The text begins with its code. Line ends in it become spaces, and other control characters
 * '?'. */
void redis_error(struct redis_reply *reply, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

void redis_status(struct redis_reply *reply, const char *text);
void redis_integer(struct redis_reply *reply, int64_t number);
void redis_double(struct redis_reply *reply, double number);
void redis_bulk(struct redis_reply *reply, kv_slice bytes);
void redis_text(struct redis_reply *reply, const char *text);
void redis_decimal(struct redis_reply *reply, int64_t number); /* as a string */
void redis_null(struct redis_reply *reply);
void redis_null_array(struct redis_reply *reply);

/* Append the head of an aggregate. So many elements, or pairs of a map, follow. All are arrays in
 * RESP2. */
void redis_array(struct redis_reply *reply, size_t count);
void redis_map(struct redis_reply *reply, size_t count);
void redis_unordered(struct redis_reply *reply, size_t count);
void redis_push(struct redis_reply *reply, size_t count);

/* Put the head of an array in front of the elements from byte `at` on. */
void redis_array_at(struct redis_reply *reply, size_t at, size_t count);

bool redis_reply_is_error(const struct redis_reply *reply, const char *code);

/* Append and free elements that were collected before their count was known. */
void redis_elements(struct redis_reply *reply, struct redis_reply *elements);

#endif
