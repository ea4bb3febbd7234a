/* SPDX-License-Identifier: Apache-2.0 */
/* request: the requests of the Redis protocol, out of bytes that come in any pieces. [gate.md,
 * GT15]
 *
 * Pure; one thread at a time.
 *
 * GT16 The parser allocates memory only for bytes that have arrived, never for what was announced.
 *      An argument over KV_VALUE_BYTES_MAX is skipped, and its request is refused. One over
 *      BULK_BYTES_MAX is a protocol error.
 *
 * Tests. tests/unit/gate/test_redis.c, tests/fuzz/fuzz_redis.c, tests/gate/test_redis.py */
#ifndef CLIENT_GATE_REDIS_REQUEST_H
#define CLIENT_GATE_REDIS_REQUEST_H

#include "multicast/base/bytes.h"
#include "multicast/base/limits.h"

/* The size of an inline request, and of the line with a count, as in Redis. */
#define REDIS_LINE_BYTES_MAX (64 * 1024)

/* The reader keeps at most this much of one request: as much as a command of the store holds, in as
 * many words as a value has room for members. */
#define REDIS_REQUEST_BYTES_MAX KV_BODY_BYTES_MAX
#define REDIS_REQUEST_WORDS_MAX (128 * 1024)

enum redis_read {
    REDIS_READ_MORE,      /* all input is taken */
    REDIS_READ_REQUEST,   /* a request of at least one word is complete */
    REDIS_READ_TOO_LARGE, /* a request was passed over; the next one may follow */
    REDIS_READ_BROKEN     /* `error` has Redis' text; nothing can follow */
};

/* Zero is a reader that has read nothing. */
struct redis_reader {
    struct kv_buffer line;  /* the line read so far */
    struct kv_buffer bytes; /* the words, concatenated */
    struct kv_buffer sizes; /* a uint32_t for each word */
    uint32_t words_left;    /* words that have not begun */
    uint32_t bytes_left;    /* the rest of the current word, with its CR LF */
    bool too_large;
    char error[40];
};

/* Take bytes off *input up to the end of a request, which stays in the reader until
 * redis_reader_clear. */
enum redis_read redis_read(struct redis_reader *reader, kv_slice *input);
void redis_reader_clear(struct redis_reader *reader);

/* Return true if the reader is between two requests. */
bool redis_reader_is_idle(const struct redis_reader *reader);
size_t redis_reader_memory(const struct redis_reader *reader);

/* Free its memory; it is zero again. */
void redis_reader_close(struct redis_reader *reader);

/* A decimal 64-bit integer in its one form: no plus, blanks or leading zeros. */
bool redis_integer_parse(kv_slice text, int64_t *ret);

#endif
