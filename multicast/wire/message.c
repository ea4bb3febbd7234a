/* SPDX-License-Identifier: Apache-2.0 */
/* message: the names of messages, from their table. */
#include "multicast/wire/message.h"

const char *wire_message_kind_name(enum wire_message_kind kind)
{
    switch (kind) {
#define X(NAME, name, number, from, to, purpose)                                                   \
    case WIRE_MESSAGE_##NAME:                                                                      \
        return #NAME;
        WIRE_MESSAGE_MAP(X)
#undef X
    }
    return "UNKNOWN";
}

kv_group_set wire_message_settled(const struct wire_message *message)
{
    if (message->kind == WIRE_MESSAGE_DONE && message->as.done.settled) {
        return kv_group_set_of(message->as.done.speaker.group);
    }
    return message->kind == WIRE_MESSAGE_FORGET ? message->as.forget.settled : (kv_group_set){0};
}
