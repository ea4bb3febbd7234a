/* SPDX-License-Identifier: Apache-2.0 */
/* answer_codec: encodes and decodes answers. Decoding checks every limit.
 *
 *   answer     [verdict, number, [[key, value or nil] ...], more, hint]             without places
 *              [verdict, number, [[key, value or nil] ...], more, hint, [place ...]]
 *              a row may have a third field, its stat
 *   place      [key, verdict, group, version clock, version group] */
#include "multicast/base/assert.h"
#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"
#include "partition/command/command.h"

#define ANSWER_FIELDS     5
#define ANSWER_FIELDS_ALL 6
#define ROW_FIELDS        2
#define PLACE_FIELDS      5

/* A hint names a group or counts partitions. */
#define HINT_MAX (KV_GROUPS_MAX - 1)

static void pack_places(struct kv_buffer *packer, const struct wire_answer *answer)
{
    wire_pack_array(packer, answer->place_count);
    for (uint32_t i = 0; i < answer->place_count; i++) {
        const struct wire_place *place = &answer->places[i];
        KV_ASSERT(place->key < KV_COMMAND_KEYS_MAX && place->group.value < KV_GROUPS_MAX);
        KV_ASSERT(place->version.group.value < KV_GROUPS_MAX);
        wire_pack_array(packer, PLACE_FIELDS);
        wire_pack_uint(packer, place->key);
        wire_pack_uint(packer, place->verdict);
        wire_pack_uint(packer, place->group.value);
        wire_pack_uint(packer, place->version.clock.value);
        wire_pack_uint(packer, place->version.group.value);
    }
}

void wire_answer_encode(const struct wire_answer *answer, struct kv_buffer *ret)
{
    KV_ASSERT(answer->row_count <= KV_COMMAND_KEYS_MAX);
    KV_ASSERT(answer->place_count <= KV_COMMAND_KEYS_MAX);
    KV_ASSERT(answer->hint <= HINT_MAX);
    size_t before = ret->size;
    wire_pack_array(ret, answer->place_count > 0 ? ANSWER_FIELDS_ALL : ANSWER_FIELDS);
    wire_pack_uint(ret, answer->verdict);
    wire_pack_int(ret, answer->number);
    wire_pack_array(ret, answer->row_count);
    for (uint32_t i = 0; i < answer->row_count; i++) {
        const struct wire_row *row = &answer->rows[i];
        KV_ASSERT(row->key.size <= KV_KEY_BYTES_MAX && row->value.size <= KV_VALUE_BYTES_MAX);
        KV_ASSERT(row->present || row->value.size == 0);
        wire_pack_array(ret, ROW_FIELDS + (row->stat != NULL));
        wire_pack_bytes(ret, row->key);
        if (row->present) {
            wire_pack_bytes(ret, row->value);
        } else {
            wire_pack_nil(ret);
        }
        if (row->stat != NULL) {
            wire_pack_bytes(ret, kv_slice_of(row->stat, WIRE_ROW_STAT_BYTES));
        }
    }
    wire_pack_bool(ret, answer->more);
    wire_pack_uint(ret, answer->hint);
    if (answer->place_count > 0) {
        pack_places(ret, answer);
    }
    KV_ASSERT(ret->size - before <= KV_BODY_BYTES_MAX);
}

static enum wire_verdict read_verdict(struct wire_reader *reader)
{
    const uint64_t verdict = wire_read_uint(reader, UINT8_MAX);
    wire_reader_require(reader, wire_is_verdict(verdict));
    return (enum wire_verdict)verdict;
}

static void read_row(struct wire_reader *reader, struct wire_row *ret)
{
    const uint32_t fields = wire_read_array(reader, ROW_FIELDS + 1);
    ret->key = wire_read_bytes(reader, KV_KEY_BYTES_MAX);
    ret->present = !wire_read_nil(reader);
    ret->value = ret->present ? wire_read_bytes(reader, KV_VALUE_BYTES_MAX) : (kv_slice){0};
    ret->stat = NULL;
    if (fields != ROW_FIELDS) {
        const kv_slice stat = wire_read_bytes(reader, WIRE_ROW_STAT_BYTES);
        wire_reader_require(reader, fields > ROW_FIELDS && stat.size == WIRE_ROW_STAT_BYTES);
        ret->stat = stat.data;
    }
}

static void read_place(struct wire_reader *reader, struct wire_place *ret)
{
    wire_read_arity(reader, PLACE_FIELDS);
    ret->key = (uint32_t)wire_read_uint(reader, KV_COMMAND_KEYS_MAX - 1);
    ret->verdict = read_verdict(reader);
    ret->group.value = (uint16_t)wire_read_uint(reader, KV_GROUPS_MAX - 1);
    ret->version.clock.value = wire_read_uint(reader, UINT64_MAX);
    ret->version.group.value = (uint16_t)wire_read_uint(reader, KV_GROUPS_MAX - 1);
}

enum status wire_answer_decode(kv_slice bytes, struct wire_answer *ret)
{
    if (bytes.size > KV_BODY_BYTES_MAX) {
        return STATUS_TOO_LARGE;
    }
    struct wire_reader reader = wire_reader_of(bytes);
    const uint32_t fields = wire_read_array(&reader, ANSWER_FIELDS_ALL);
    wire_reader_require(&reader, fields == ANSWER_FIELDS || fields == ANSWER_FIELDS_ALL);
    ret->verdict = read_verdict(&reader);
    ret->number = wire_read_int(&reader);
    ret->row_count = wire_read_array(&reader, KV_COMMAND_KEYS_MAX);
    wire_answer_reserve(ret, ret->row_count);
    for (uint32_t i = 0; i < ret->row_count && reader.status == STATUS_OK; i++) {
        read_row(&reader, &ret->rows[i]);
    }
    ret->more = wire_read_bool(&reader);
    ret->hint = (uint32_t)wire_read_uint(&reader, HINT_MAX);
    ret->place_count = 0;
    if (fields == ANSWER_FIELDS_ALL && reader.status == STATUS_OK) {
        ret->place_count = wire_read_array(&reader, KV_COMMAND_KEYS_MAX);
        wire_answer_reserve(ret, ret->place_count);
        wire_reader_require(&reader, ret->place_count > 0); /* An empty list is left out. */
        for (uint32_t i = 0; i < ret->place_count && reader.status == STATUS_OK; i++) {
            read_place(&reader, &ret->places[i]);
        }
    }
    return wire_reader_finish(&reader);
}
