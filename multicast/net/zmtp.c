/* SPDX-License-Identifier: Apache-2.0 */
/* zmtp: reads and writes ZeroMQ's wire protocol. [ZeroMQ RFC 23; PING and PONG: RFC 37]
 *
 * 1. Greeting and heads are judged byte by byte: a stranger is known at its first wrong byte, and a
 *    length is refused before memory is taken for it.
 * 2. Of READY only the kind of socket counts. An identity is passed over, so nobody can pose as
 *    another connection. */
#include "multicast/net/zmtp.h"

#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/limits.h"

enum { FLAG_MORE = 1, FLAG_LONG = 2, FLAG_COMMAND = 4 };

/* Places in the greeting. */
enum {
    SIGNATURE_END_AT = 9,
    MAJOR_AT = 10,
    MECHANISM_AT = 12,
    MECHANISM_END = 32,
    GREETING_END = 64
};

/* Bytes of fields. */
enum {
    LONG_LENGTH_BYTES = 8,
    VALUE_LENGTH_BYTES = 4,
    PING_TTL_BYTES = 2,
    PING_CONTEXT_BYTES_MAX = 16
};

/* First bytes of TLS records. */
enum { TLS_ALERT = 0x15, TLS_HANDSHAKE = 0x16 };

#define ZEROS_16      "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
#define GREETING      "\377\0\0\0\0\0\0\0\1\177\3\0NULL" ZEROS_16 ZEROS_16 ZEROS_16
#define READY         "\4\34\5READY\13Socket-Type\0\0\0\6"
#define LITERAL(text) kv_slice_of(text, sizeof(text) - 1)

static_assert(sizeof GREETING - 1 == GREETING_END, "the greeting has its fixed size");

static const char other_protocol[] = "uses a different protocol";

kv_slice zmtp_hello(enum zmtp_role role)
{
    return role == ZMTP_DEALER ? LITERAL(GREETING READY "DEALER")
                               : LITERAL(GREETING READY "ROUTER");
}

kv_slice zmtp_refusal(void)
{
    return LITERAL("\4\32\5ERROR\23Invalid socket type");
}

kv_slice zmtp_head(size_t size, bool delimited, uint8_t room[ZMTP_HEAD_BYTES_MAX])
{
    size_t at = 0;
    if (delimited) {
        room[at++] = FLAG_MORE;
        room[at++] = 0;
    }
    const bool is_long = size > UINT8_MAX;
    room[at++] = is_long ? FLAG_LONG : 0;
    for (unsigned left = is_long ? LONG_LENGTH_BYTES : 1; left > 0; left--) {
        room[at++] = (uint8_t)((uint64_t)size >> (8 * (left - 1)));
    }
    return kv_slice_of(room, at);
}

kv_slice zmtp_pong(kv_slice context, uint8_t room[ZMTP_PONG_BYTES_MAX])
{
    const kv_slice name = LITERAL("\4PONG");
    KV_ASSERT(context.size <= PING_CONTEXT_BYTES_MAX);
    room[0] = FLAG_COMMAND;
    room[1] = (uint8_t)(name.size + context.size);
    memcpy(room + 2, name.data, name.size);
    memcpy(room + 2 + name.size, context.data, context.size);
    return kv_slice_of(room, 2 + name.size + context.size);
}

/* The first `size` bytes of *input, or all if it has fewer. */
static kv_slice take(kv_slice *input, size_t size)
{
    const kv_slice taken = kv_slice_of(input->data, size < input->size ? size : input->size);
    if (taken.size > 0) {
        input->data += taken.size;
        input->size -= taken.size;
    }
    return taken;
}

/* Bytes behind their big-endian length; false: *input ends before them. */
static bool take_counted(kv_slice *input, size_t length_bytes, kv_slice *ret)
{
    const kv_slice length = take(input, length_bytes);
    size_t size = 0;
    for (size_t i = 0; i < length.size; i++) {
        size = size << 8 | length.data[i];
    }
    *ret = take(input, size);
    return length.size == length_bytes && ret->size == size;
}

static struct zmtp_event event_of(enum zmtp_kind kind, const char *why)
{
    return (struct zmtp_event){.kind = kind, .why = why};
}

/* This and the next: what is wrong with the byte, or NULL. */
static const char *on_greeting_byte(struct zmtp_reader *reader, uint8_t byte)
{
    const uint32_t at = reader->at++;
    const uint8_t ours = (uint8_t)GREETING[at];
    if (at == 0 && (byte == TLS_ALERT || byte == TLS_HANDSHAKE)) {
        return "requires TLS";
    }
    if ((at == 0 || at == SIGNATURE_END_AT) && byte != ours) {
        return other_protocol;
    }
    if (at == MAJOR_AT && byte < ours) {
        return "uses a ZMTP version older than 3.0";
    }
    if (at >= MECHANISM_AT && at < MECHANISM_END && byte != ours) {
        return "requires a ZeroMQ security mechanism";
    }
    if (reader->at == GREETING_END) {
        reader->stage = ZMTP_STAGE_HEAD;
        reader->at = 0;
    }
    return NULL;
}

static const char *on_head_byte(struct zmtp_reader *reader, uint8_t byte)
{
    if (reader->at++ == 0) {
        const int kind = byte & ~FLAG_LONG;
        reader->flags = byte;
        reader->size = 0;
        return kind == FLAG_COMMAND || (reader->ready && kind <= FLAG_MORE) ? NULL : other_protocol;
    }
    const bool command = (reader->flags & FLAG_COMMAND) != 0;
    const uint64_t size = (uint64_t)reader->size << 8 | byte;
    if (size > (command ? ZMTP_COMMAND_BYTES_MAX : KV_FRAME_BYTES_MAX)) {
        return "sent a frame above the size limit";
    }
    reader->size = (uint32_t)size;
    if ((reader->flags & FLAG_LONG) != 0 && reader->at <= LONG_LENGTH_BYTES) {
        return NULL;
    }
    if (!command) {
        const bool more = (reader->flags & FLAG_MORE) != 0;
        const bool expected = reader->delimited && !reader->inside ? more && size == 0 : !more;
        reader->passing = reader->passing || !expected;
    }
    reader->stage = ZMTP_STAGE_BODY;
    reader->at = 0;
    return NULL;
}

/* Names of properties are the same in either case. */
static bool is_socket_type(kv_slice name)
{
    const kv_slice wanted = LITERAL("socket-type");
    bool same = name.size == wanted.size;
    for (size_t i = 0; same && i < name.size; i++) {
        same = (name.data[i] | ('a' - 'A')) == wanted.data[i];
    }
    return same;
}

static struct zmtp_event on_ready(struct zmtp_reader *reader, kv_slice properties)
{
    kv_slice type = LITERAL("");
    while (properties.size > 0) {
        kv_slice name;
        kv_slice value;
        if (!take_counted(&properties, 1, &name) ||
            !take_counted(&properties, VALUE_LENGTH_BYTES, &value)) {
            return event_of(ZMTP_BROKEN, other_protocol);
        }
        type = is_socket_type(name) ? value : type;
    }
    /* A DEALER takes no DEALER: TCP may connect a socket to itself while nobody listens. */
    reader->delimited = kv_slice_equal(type, LITERAL("REQ"));
    const bool asks = reader->delimited || kv_slice_equal(type, LITERAL("DEALER"));
    reader->ready =
        kv_slice_equal(type, LITERAL("ROUTER")) || (asks && reader->role == ZMTP_ROUTER);
    return reader->ready ? event_of(ZMTP_READY, NULL)
                         : event_of(ZMTP_UNWANTED, "is an incompatible ZeroMQ socket type");
}

static struct zmtp_event on_command(struct zmtp_reader *reader, kv_slice body)
{
    kv_slice name;
    if (!take_counted(&body, 1, &name)) {
        return event_of(ZMTP_BROKEN, other_protocol);
    }
    if (kv_slice_equal(name, LITERAL("ERROR"))) {
        return event_of(ZMTP_BROKEN, "refused the handshake");
    }
    if (!reader->ready) {
        return kv_slice_equal(name, LITERAL("READY")) ? on_ready(reader, body)
                                                      : event_of(ZMTP_BROKEN, other_protocol);
    }
    if (!kv_slice_equal(name, LITERAL("PING"))) {
        return event_of(ZMTP_NOTHING, NULL); /* later versions may have more commands */
    }
    (void)take(&body, PING_TTL_BYTES);
    return (struct zmtp_event){.kind = ZMTP_PING, .bytes = take(&body, PING_CONTEXT_BYTES_MAX)};
}

static struct zmtp_event on_part(struct zmtp_reader *reader, kv_slice body)
{
    reader->inside = (reader->flags & FLAG_MORE) != 0;
    if (reader->inside) {
        return event_of(ZMTP_NOTHING, NULL);
    }
    if (reader->passing) {
        reader->passing = false;
        return event_of(ZMTP_PASSED, NULL);
    }
    return (struct zmtp_event){.kind = ZMTP_FRAME, .bytes = body};
}

static bool is_kept(const struct zmtp_reader *reader)
{
    return !reader->passing || (reader->flags & FLAG_COMMAND) != 0;
}

static void ensure_capacity(struct zmtp_reader *reader, uint32_t capacity)
{
    if (reader->body == NULL || reader->capacity < capacity) {
        reader->body = kv_realloc(reader->body, capacity);
        reader->capacity = capacity;
    }
}

static struct zmtp_event read_body(struct zmtp_reader *reader, kv_slice *input)
{
    const kv_slice piece = take(input, reader->size - reader->at);
    const bool in_place = piece.size == reader->size;
    if (!in_place && piece.size > 0 && is_kept(reader)) {
        ensure_capacity(reader, reader->at + (uint32_t)piece.size);
        memcpy(reader->body + reader->at, piece.data, piece.size);
    }
    reader->at += (uint32_t)piece.size;
    if (reader->at < reader->size) {
        return event_of(ZMTP_NOTHING, NULL);
    }
    const kv_slice body = in_place ? piece : kv_slice_of(reader->body, reader->size);
    struct zmtp_event event =
        (reader->flags & FLAG_COMMAND) != 0 ? on_command(reader, body) : on_part(reader, body);
    if (event.kind == ZMTP_NOTHING) {
        kv_free(reader->body);
    } else {
        event.memory = reader->body;
    }
    reader->body = NULL;
    reader->stage = ZMTP_STAGE_HEAD;
    reader->at = 0;
    return event;
}

struct zmtp_event zmtp_read(struct zmtp_reader *reader, kv_slice *input)
{
    for (;;) {
        if (reader->stage == ZMTP_STAGE_BODY) {
            const struct zmtp_event event = read_body(reader, input);
            if (event.kind != ZMTP_NOTHING) {
                return event;
            }
        }
        if (input->size == 0) {
            return event_of(ZMTP_NOTHING, NULL);
        }
        const uint8_t byte = take(input, 1).data[0];
        const char *why = reader->stage == ZMTP_STAGE_GREETING ? on_greeting_byte(reader, byte)
                                                               : on_head_byte(reader, byte);
        if (why != NULL) {
            return event_of(ZMTP_BROKEN, why);
        }
    }
}

size_t zmtp_missing(const struct zmtp_reader *reader)
{
    return reader->stage == ZMTP_STAGE_BODY && is_kept(reader) ? reader->size - reader->at : 0;
}

uint8_t *zmtp_room(struct zmtp_reader *reader)
{
    KV_ASSERT(zmtp_missing(reader) > 0);
    ensure_capacity(reader, reader->size);
    return reader->body + reader->at;
}

void zmtp_filled(struct zmtp_reader *reader, size_t size)
{
    KV_ASSERT(size <= zmtp_missing(reader));
    reader->at += (uint32_t)size;
}

void zmtp_reader_close(struct zmtp_reader *reader)
{
    kv_free(reader->body);
    *reader = (struct zmtp_reader){.role = reader->role};
}
