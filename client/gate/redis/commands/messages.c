/* SPDX-License-Identifier: Apache-2.0 */
/* messages: PUBLISH writes one key, which every gate with subscribers watches; so all of them see
 * all messages in one order. Its value has the channels and texts of one round, as strings of
 * MessagePack. */
#include "client/gate/redis/commands/call.h"
#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

/* Watches get changes, not rows: the key need not stay. */
#define MESSAGES_LAST_MS 10000

/* The reply is added later: only the server knows the subscribers. */
static void run_publish(struct redis_call *call)
{
    struct redis_entry *entry = redis_view_find(call->view, redis_key(call, 0));
    if (!entry->changed) {
        redis_entry_set(entry, (kv_slice){0});
    }
    wire_pack_bytes(&entry->value.own, call->words[1]);
    wire_pack_bytes(&entry->value.own, call->words[2]);
    entry->value.bytes = kv_buffer_slice(&entry->value.own);
    redis_entry_expire(call->view, entry, REDIS_LIFE_LASTS, call->view->now_ms + MESSAGES_LAST_MS);
}

bool redis_message_take(kv_slice *messages, kv_slice *ret_channel, kv_slice *ret_text)
{
    struct wire_reader reader = wire_reader_of(*messages);
    *ret_channel = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
    *ret_text = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
    *messages = kv_slice_of(reader.at, wire_reader_rest(&reader));
    return reader.status == STATUS_OK;
}

const struct redis_command redis_message_commands[] = {
    {"publish", 3, REDIS_KEYS_MESSAGES, REDIS_WAY_CHANGE, run_publish, 0},
    {0},
};
