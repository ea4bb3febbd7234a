/* SPDX-License-Identifier: Apache-2.0 */
/* codec_inspect: the messages of message_inspect.h. */
#include "multicast/wire/codec_internal.h"

void wire_pack_inspect_request(struct kv_buffer *packer, const struct wire_inspect_request *message)
{
    KV_ASSERT(message->question.size <= WIRE_QUESTION_BYTES_MAX);
    wire_pack_uint(packer, message->number);
    wire_pack_bytes(packer, message->question);
}

void wire_read_inspect_request(struct wire_reader *reader, struct wire_inspect_request *ret)
{
    ret->number = wire_read_u64(reader);
    ret->question = wire_read_bytes(reader, WIRE_QUESTION_BYTES_MAX);
}

void wire_pack_inspect_reply(struct kv_buffer *packer, const struct wire_inspect_reply *message)
{
    KV_ASSERT(message->answer.size <= KV_VALUE_BYTES_MAX);
    wire_pack_uint(packer, message->number);
    wire_pack_bytes(packer, message->answer);
}

void wire_read_inspect_reply(struct wire_reader *reader, struct wire_inspect_reply *ret)
{
    ret->number = wire_read_u64(reader);
    ret->answer = wire_read_bytes(reader, KV_VALUE_BYTES_MAX);
}
