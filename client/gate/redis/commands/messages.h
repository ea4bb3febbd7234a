/* SPDX-License-Identifier: Apache-2.0 */
/* messages: PUBLISH and SPUBLISH write one key, REDIS_OWN_KEY("messages"), which every gateway with
 * subscribers watches. So all of them see all messages in one order.
 *
 * The value has the channels and texts of one round, as strings of MessagePack. Pure. [gate.md]
 *
 * GT71 A sharded message begins with a mark. The sharded messages of a value follow all its plain
 *      ones. Sharded subscriptions have a second list (GT37), whose key sorts after all first ones.
 *
 * Tests. tests/gate/test_redis.py */
#ifndef CLIENT_GATE_REDIS_MESSAGES_H
#define CLIENT_GATE_REDIS_MESSAGES_H

#include "client/gate/redis/commands/call.h"

struct redis_message {
    bool sharded;
    kv_slice channel, text;
};

/* This command publishes the messages that are packed into its only word. No client can send it. */
extern const struct redis_command redis_relay_command;

/* Return the message of a PUBLISH or SPUBLISH, from which it borrows. */
static inline struct redis_message redis_message_of(const struct redis_call *call)
{
    return (struct redis_message){call->command->variant != 0, call->words[1], call->words[2]};
}

void redis_message_pack(struct kv_buffer *messages, struct redis_message message);

/* Take the first message off packed ones. False: there is none. */
bool redis_message_take(kv_slice *messages, struct redis_message *ret);

#endif
