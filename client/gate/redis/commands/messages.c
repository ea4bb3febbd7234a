/* SPDX-License-Identifier: Apache-2.0 */
/* messages: see the header. */
#include "client/gate/redis/commands/messages.h"

#include <string.h>

#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

/* Watches get changes, not rows: the key need not stay. */
#define MESSAGES_LAST_MS 10000

#define SHARDED_MARK     1

void redis_message_pack(struct kv_buffer *messages, struct redis_message message)
{
    if (message.sharded) {
        wire_pack_uint(messages, SHARDED_MARK);
    }
    wire_pack_bytes(messages, message.channel);
    wire_pack_bytes(messages, message.text);
}

bool redis_message_take(kv_slice *messages, struct redis_message *ret)
{
    struct wire_reader reader = wire_reader_of(*messages);
    ret->sharded = messages->size > 0 && messages->data[0] == SHARDED_MARK;
    if (ret->sharded) {
        (void)wire_read_uint(&reader, SHARDED_MARK);
    }
    ret->channel = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
    ret->text = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
    *messages = kv_slice_of(reader.at, wire_reader_rest(&reader));
    return reader.status == STATUS_OK;
}

/* Move the last message, which begins at `start`, in front of the sharded ones. */
static void move_forward(struct kv_buffer *value, size_t start, size_t plain_bytes)
{
    const size_t size = value->size - start;
    kv_buffer_reserve(value, size);
    memmove(value->data + plain_bytes + size, value->data + plain_bytes, value->size - plain_bytes);
    memcpy(value->data + plain_bytes, value->data + value->size, size);
}

static void add_message(struct redis_call *call, struct redis_message message)
{
    struct redis_view *view = call->view;
    struct redis_entry *entry = redis_view_find(view, redis_key(call, 0));
    struct kv_buffer *value = &entry->value.own;
    if (!entry->changed) {
        redis_entry_set(entry, (kv_slice){0});
        view->plain_message_bytes = 0;
    }
    const size_t start = value->size;
    redis_message_pack(value, message);
    if (!message.sharded && value->size <= KV_VALUE_BYTES_MAX) { /* a larger value is refused */
        if (start > view->plain_message_bytes) {
            move_forward(value, start, view->plain_message_bytes);
        }
        view->plain_message_bytes += value->size - start;
    }
    entry->value.bytes = kv_buffer_slice(value);
    redis_entry_expire(view, entry, REDIS_LIFE_LASTS, view->now_ms + MESSAGES_LAST_MS);
}

/* The reply is added later: only the server knows the subscribers. */
static void run_publish(struct redis_call *call)
{
    add_message(call, redis_message_of(call));
}

static void run_relay(struct redis_call *call)
{
    struct redis_message message;
    for (kv_slice rest = call->words[0]; redis_message_take(&rest, &message);) {
        add_message(call, message);
    }
}

const struct redis_command redis_relay_command = {"publish",        1,         REDIS_KEYS_MESSAGES,
                                                  REDIS_WAY_CHANGE, run_relay, 0};

const struct redis_command redis_message_commands[] = {
    {"publish", 3, REDIS_KEYS_MESSAGES, REDIS_WAY_CHANGE, run_publish, 0},
    {"spublish", 3, REDIS_KEYS_MESSAGES, REDIS_WAY_CHANGE, run_publish, 1},
    {0},
};
