/* SPDX-License-Identifier: Apache-2.0 */
/* session: see the header. An element is padding and then its number. The common prefix makes the
 * keys of inner pages long, so a sorted set of a few dozen members has a deep tree. */
#include "tests/sim/gate/session.h"

#include <stdlib.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "tests/sim/gate/gateways.h"

#define DIGITS 5

size_t redis_session_element_bytes;
uint64_t redis_session_beat_us;

/* ---- Requests ---- */

struct request {
    struct kv_buffer words;
    uint32_t count;
};

static void add_bytes(struct request *request, const void *data, size_t size)
{
    redis_model_print(&request->words, "$%zu\r\n", size);
    kv_buffer_append(&request->words, data, size);
    kv_buffer_append(&request->words, "\r\n", 2);
    request->count++;
}

static void add_word(struct request *request, const char *word)
{
    add_bytes(request, word, strlen(word));
}

static void add_number(struct request *request, uint32_t number)
{
    char text[16];
    (void)snprintf(text, sizeof text, "%u", number);
    add_word(request, text);
}

static void make_element(uint32_t number, struct kv_buffer *ret)
{
    kv_buffer_clear(ret);
    kv_buffer_reserve(ret, redis_session_element_bytes);
    ret->size = redis_session_element_bytes - DIGITS;
    memset(ret->data, 'x', ret->size);
    redis_model_print(ret, "%0*u", DIGITS, number);
}

static void add_elements(struct request *request, const struct redis_model_command *command,
                         bool scored)
{
    struct kv_buffer element = {0};
    for (uint32_t i = 0; i < command->count; i++) {
        if (scored) {
            add_word(request, "0");
        }
        make_element(command->first + i, &element);
        add_bytes(request, element.data, element.size);
    }
    kv_buffer_close(&element);
}

static void finish_request(struct request *request, struct kv_buffer *bytes)
{
    redis_model_print(bytes, "*%u\r\n", request->count);
    kv_buffer_append(bytes, request->words.data, request->words.size);
    kv_buffer_close(&request->words);
}

static void encode_command(const struct redis_model_command *command, struct kv_buffer *bytes)
{
    static const char *const constants[] = {
        ['0'] = "0", ['z'] = "-1", ['L'] = "LEFT", ['R'] = "RIGHT"};
    struct request request = {0};
    add_word(&request, redis_model_verb_name(command->verb));
    for (const char *letter = redis_model_verb_form(command->verb); *letter != '\0'; letter++) {
        if (*letter == 'k' || *letter == 'o') {
            add_word(&request,
                     redis_model_key_name(*letter == 'k' ? command->key : command->other));
        } else if (*letter == 'n') {
            add_number(&request, command->number);
        } else if (*letter == 'e' || *letter == 's') {
            add_elements(&request, command, /* scored */ *letter == 's');
        } else {
            add_word(&request, constants[(uint8_t)*letter]);
        }
    }
    finish_request(&request, bytes);
}

/* The form of scripts.c. It declares its first key at most, so the gateway guesses the others. */
static void encode_script(const struct redis_model_operation *operation, struct kv_buffer *bytes)
{
    struct request request = {0};
    const bool declares = os_one_in(2);
    add_word(&request, "EVAL");
    add_word(&request, "-- call each argument");
    add_number(&request, declares ? 1 : 0);
    if (declares) {
        add_word(&request, redis_model_key_name(operation->commands[0].key));
    }
    for (uint32_t i = 0; i < operation->count; i++) {
        struct kv_buffer call = {0};
        encode_command(&operation->commands[i], &call);
        add_bytes(&request, call.data, call.size);
        kv_buffer_close(&call);
    }
    finish_request(&request, bytes);
}

static bool is_watched_exec(const struct redis_model_operation *operation)
{
    return operation->watch != 0 && operation->commands[0].verb != VERB_WATCH;
}

/* Returns the number of replies. Only the last one counts. */
static uint32_t encode(const struct redis_model_operation *operation, struct kv_buffer *bytes)
{
    if (operation->is_script) {
        encode_script(operation, bytes);
        return 1;
    }
    if (operation->count == 1 && !is_watched_exec(operation)) {
        encode_command(&operation->commands[0], bytes);
        return 1;
    }
    redis_model_print(bytes, "MULTI\r\n");
    for (uint32_t i = 0; i < operation->count; i++) {
        encode_command(&operation->commands[i], bytes);
    }
    redis_model_print(bytes, "EXEC\r\n");
    return operation->count + 2;
}

/* ---- Replies ---- */

static bool begins_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static void print_bulk(kv_slice bulk, struct kv_buffer *text)
{
    struct kv_buffer element = {0};
    if (bulk.size != redis_session_element_bytes) {
        redis_model_print(text, "%.*s ", bulk.size < 32 ? (int)bulk.size : 32, bulk.data);
        return;
    }
    const unsigned number =
        (unsigned)strtoul((const char *)bulk.data + bulk.size - DIGITS, NULL, 10);
    make_element(number, &element);
    if (!kv_slice_equal(bulk, kv_buffer_slice(&element))) {
        os_fail("redis", "element %u has other bytes than were written", number);
    }
    redis_model_print(text, "e%u ", number);
    kv_buffer_close(&element);
}

static void print_error(const char *error, int size, struct kv_buffer *text)
{
    if (begins_with(error, "ERR no such key") || begins_with(error, "ERR index out of range")) {
        redis_model_print(text, "error ");
    } else if (begins_with(error, "TRYAGAIN") || begins_with(error, "INDOUBT")) {
        os_trace("%.*s", size, error);
        redis_model_print(text, "%.8s", error);
    } else {
        os_fail("redis", "a command fails: %.*s", size, error);
    }
}

/* Read one value of RESP as the model's text. The gateway's end of a stream sends whole replies. */
static void read_value(struct redis_session *session, struct kv_buffer *text)
{
    const struct kv_buffer *replies = &session->stream->replies;
    const char *line = (const char *)replies->data + session->read;
    const char *end = memchr(line, '\r', replies->size - session->read);
    KV_ASSERT(end != NULL);
    const int size = (int)(end - line) - 1;
    const long number = strtol(line + 1, NULL, 10);
    session->read += (size_t)(end - line) + 2;
    if (line[0] == '-') {
        print_error(line + 1, size, text);
    } else if (line[0] == '+' || line[0] == ':') {
        redis_model_print(text, "%.*s ", size, line + 1);
    } else if (number < 0) {
        redis_model_print(text, "nil ");
    } else if (line[0] == '$') {
        print_bulk(kv_slice_of(end + 2, (size_t)number), text);
        session->read += (size_t)number + 2;
    } else {
        KV_ASSERT(line[0] == '*');
        for (long i = 0; i < number; i++) {
            read_value(session, text);
        }
    }
    KV_ASSERT(session->read <= replies->size);
}

/* False: the connection is closed. */
static bool await_reply(struct redis_session *session, uint64_t until, struct kv_buffer *ret_text)
{
    struct stream *stream = session->stream;
    while (session->read == stream->replies.size) {
        kv_buffer_clear(&stream->replies);
        session->read = 0;
        if (stream->closed_by_gateway || os.now >= until) {
            streams_close(stream);
            session->stream = NULL;
            return false;
        }
        (void)os_wait(stream, until);
    }
    kv_buffer_clear(ret_text);
    redis_model_print(ret_text, "%s", "");
    read_value(session, ret_text);
    return true;
}

/* A blocking pop that times out may have failed to read its key (GT28), so that tells nothing.
 * Neither does an EXEC that fails, since a write that changes nothing may also break a WATCH. */
static bool was_not_executed(const struct redis_model_operation *operation, const char *reply)
{
    const bool may_decline =
        operation->commands[0].verb == VERB_BLPOP || is_watched_exec(operation);
    return strcmp(reply, "TRYAGAIN") == 0 || (may_decline && strcmp(reply, "nil ") == 0);
}

bool redis_session_run(struct redis_session *session, const struct redis_model_operation *operation,
                       uint64_t until)
{
    struct kv_buffer bytes = {0};
    if (session->stream == NULL || session->stream->closed_by_gateway) {
        session->stream = gateways_connect(session->gateway);
        session->read = 0;
    }
    if (redis_session_beat_us != 0) {
        os_sleep(redis_session_beat_us - os.now % redis_session_beat_us);
    }
    const uint32_t number = redis_model_ask(operation);
    const uint32_t reply_count = encode(operation, &bytes);
    streams_send(session->stream, kv_buffer_slice(&bytes));
    const struct stream *stream = session->stream;
    bool known = true;
    for (uint32_t i = 0; i < reply_count && known; i++) {
        known = await_reply(session, until, &bytes);
    }
    const char *reply = (const char *)bytes.data;
    bool executed = false;
    if (known ? was_not_executed(operation, reply)
              : stream->closed_by_gateway && !stream->may_have_written) {
        redis_model_withdraw(number);
    } else if (!known || begins_with(reply, "INDOUBT")) {
        os_say("%u is in doubt", number);
        os_count(COUNT_GATE_DOUBTS);
    } else {
        redis_model_answer(number, reply);
        executed = true;
    }
    kv_buffer_close(&bytes);
    return executed;
}

bool redis_session_run_watched(struct redis_session *session, enum redis_model_key key,
                               struct redis_model_operation operation, uint64_t pause_us)
{
    static uint32_t count;
    KV_ASSERT(count < REDIS_MODEL_WATCHES_MAX);
    operation.is_script = false;
    operation.watch = UINT32_C(1) << count;
    count++;
    const struct redis_model_operation watch = {
        .commands = {{.verb = VERB_WATCH, .key = key}}, .count = 1, .watch = operation.watch};
    (void)redis_session_run(session, &watch, OS_NEVER); /* if it is refused, EXEC must not run */
    os_sleep(pause_us);
    if (session->stream == NULL || session->stream->closed_by_gateway) {
        return false;
    }
    const bool executed = redis_session_run(session, &operation, OS_NEVER);
    os_count(executed ? COUNT_GATE_WATCH_HELD : COUNT_GATE_WATCH_BROKEN);
    return executed;
}
