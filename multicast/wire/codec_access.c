/* SPDX-License-Identifier: Apache-2.0 */
/* codec_access: the messages of message_access.h. */
#include "multicast/wire/codec_internal.h"

static size_t request_bytes_max(enum wire_access what)
{
    if (what == WIRE_ACCESS_PROOF) {
        return WIRE_PROOF_BYTES;
    }
    return what == WIRE_ACCESS_CHECK ? KV_VALUE_BYTES_MAX : WIRE_USER_NAME_BYTES_MAX;
}

void wire_pack_access_request(struct kv_buffer *packer, const struct wire_access_request *message)
{
    KV_ASSERT(message->name.size <= request_bytes_max(message->what));
    wire_pack_choice(packer, message->what, WIRE_ACCESS_AS, WIRE_ACCESS_PROOF);
    wire_pack_uint(packer, message->number);
    wire_pack_bytes(packer, message->name);
}

void wire_read_access_request(struct wire_reader *reader, struct wire_access_request *ret)
{
    ret->what = wire_read_choice(reader, WIRE_ACCESS_AS, WIRE_ACCESS_PROOF);
    ret->number = wire_read_u64(reader);
    ret->name = wire_read_bytes(reader, request_bytes_max(ret->what));
}

void wire_pack_access_reply(struct kv_buffer *packer, const struct wire_access_reply *message)
{
    KV_ASSERT(message->bytes.size <= KV_VALUE_BYTES_MAX);
    wire_pack_choice(packer, message->what, WIRE_ACCESS_TABLE, WIRE_ACCESS_PROOF);
    wire_pack_uint(packer, message->version);
    wire_pack_bytes(packer, message->bytes);
}

void wire_read_access_reply(struct wire_reader *reader, struct wire_access_reply *ret)
{
    ret->what = wire_read_choice(reader, WIRE_ACCESS_TABLE, WIRE_ACCESS_PROOF);
    ret->version = wire_read_u64(reader);
    ret->bytes = wire_read_bytes(reader, KV_VALUE_BYTES_MAX);
}
