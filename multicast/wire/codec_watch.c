/* SPDX-License-Identifier: Apache-2.0 */
/* codec_watch: the messages of those who watch, and lists of changes: a msgpack array for each, one behind the other. A list is checked
 * as a whole when its message is read. */
#include "multicast/base/assert.h"
#include "multicast/wire/codec_internal.h"

/* Elements of struct wire_change. Those of `previous`, and then `in_order`, follow if they are set.
 * With an expiry, `in_order` is always there, and the expiry comes last. */
#define CHANGE_FIELDS   6
#define PREVIOUS_FIELDS 3

/* A change's member is added to its kind, times this. */
#define MEMBER_FACTOR 8

/* Elements of struct wire_barrier. */
#define BARRIER_FIELDS 3

void wire_pack_watch_request(struct kv_buffer *packer, const struct wire_watch_request *message)
{
    KV_ASSERT(message->prefix.size <= KV_KEY_BYTES_MAX);
    wire_pack_uint(packer, message->number);
    wire_pack_bytes(packer, message->prefix);
    wire_pack_uint(packer, message->from);
    wire_pack_uint(packer, message->bytes);
}

void wire_read_watch_request(struct wire_reader *reader, struct wire_watch_request *ret)
{
    ret->number = wire_read_u64(reader);
    ret->prefix = wire_read_bytes(reader, KV_KEY_BYTES_MAX);
    ret->from = wire_read_u64(reader);
    ret->bytes = wire_read_u32(reader);
    ret->passed = (kv_timestamp){.clock = {UINT64_MAX}};
    ret->wants = 0;
    ret->awaited = 0;
}

void wire_pack_watch_request_tail(struct kv_buffer *packer,
                                  const struct wire_watch_request *message)
{
    wire_pack_timestamp(packer, message->passed);
    wire_pack_uint(packer, message->wants);
    wire_pack_uint(packer, message->awaited);
}

void wire_read_watch_request_tail(struct wire_reader *reader, struct wire_watch_request *ret)
{
    ret->passed = wire_read_timestamp(reader);
    ret->wants = (unsigned)wire_read_uint(reader, WIRE_WATCH_WHOLE | WIRE_WATCH_PREVIOUS |
                                                      WIRE_WATCH_RECORDED | WIRE_WATCH_EXPIRIES |
                                                      WIRE_WATCH_RECEIPTS);
    ret->awaited = wire_read_u64(reader);
}

void wire_pack_watch_reply(struct kv_buffer *packer, const struct wire_watch_reply *message)
{
    KV_ASSERT(message->changes.size <= KV_BODY_BYTES_MAX);
    wire_pack_uint(packer, message->number);
    wire_pack_choice(packer, message->state, WIRE_WATCH_CHANGES, WIRE_WATCH_LATER);
    wire_pack_uint(packer, message->first);
    wire_pack_uint(packer, message->next);
    wire_pack_bytes(packer, message->changes);
}

void wire_read_watch_reply(struct wire_reader *reader, struct wire_watch_reply *ret)
{
    ret->number = wire_read_u64(reader);
    ret->state = wire_read_choice(reader, WIRE_WATCH_CHANGES, WIRE_WATCH_LATER);
    ret->first = wire_read_u64(reader);
    ret->next = wire_read_u64(reader);
    ret->changes = wire_read_bytes(reader, KV_BODY_BYTES_MAX);
    wire_reader_require(reader, wire_changes_are_sound(ret->changes));
    ret->barriers = (kv_slice){0};
}

void wire_pack_watch_reply_tail(struct kv_buffer *packer, const struct wire_watch_reply *message)
{
    wire_pack_bytes(packer, message->barriers);
}

void wire_read_watch_reply_tail(struct wire_reader *reader, struct wire_watch_reply *ret)
{
    struct wire_barrier barrier;
    kv_timestamp before = {{0}, {0}};
    ret->barriers = wire_read_bytes(reader, WIRE_WATCH_BYTES_MAX);
    kv_slice rest = ret->barriers;
    while (wire_barriers_take(&rest, &barrier)) {
        wire_reader_require(reader, kv_timestamp_compare(barrier.timestamp, before) > 0 &&
                                        !kv_group_set_has(barrier.partners, KV_GROUP_ORACLE));
        before = barrier.timestamp;
    }
    wire_reader_require(reader, rest.size == 0);
}

/* Leave of a list what the reader has not read. False: the reader has failed. */
static bool keep_rest(const struct wire_reader *reader, kv_slice *list)
{
    if (reader->status != STATUS_OK) {
        return false;
    }
    const size_t rest = wire_reader_rest(reader);
    *list = kv_slice_of(list->data + (list->size - rest), rest);
    return true;
}

void wire_barriers_append(struct kv_buffer *barriers, const struct wire_barrier *barrier)
{
    wire_pack_array(barriers, BARRIER_FIELDS);
    wire_pack_uint(barriers, barrier->index);
    wire_pack_timestamp(barriers, barrier->timestamp);
    wire_pack_uint(barriers, barrier->partners.bits);
}

bool wire_barriers_take(kv_slice *barriers, struct wire_barrier *ret)
{
    if (barriers->size == 0) {
        return false;
    }
    struct wire_reader reader = wire_reader_of(*barriers);
    wire_read_arity(&reader, BARRIER_FIELDS);
    ret->index = wire_read_u64(&reader);
    ret->timestamp = wire_read_timestamp(&reader);
    ret->partners.bits = wire_read_u64(&reader);
    return keep_rest(&reader, barriers);
}

void wire_changes_append(struct kv_buffer *changes, const struct wire_change *change)
{
    const uint32_t tail = change->expiry_ms != 0 ? 2 : change->in_order ? 1 : 0;
    wire_pack_array(changes,
                    CHANGE_FIELDS + (change->previous.known ? PREVIOUS_FIELDS : 0U) + tail);
    wire_pack_uint(changes, change->index);
    KV_ASSERT(change->kind >= WIRE_CHANGE_PUT && change->kind <= WIRE_CHANGE_RANGE);
    wire_pack_uint(changes, change->kind + MEMBER_FACTOR * (unsigned)change->member);
    wire_pack_timestamp(changes, change->version);
    wire_pack_bytes(changes, change->key);
    wire_pack_bytes(changes, change->value);
    if (change->previous.known) {
        wire_pack_timestamp(changes, change->previous.version);
        wire_pack_bytes(changes, change->previous.value);
    }
    if (tail > 0) {
        wire_pack_bool(changes, change->in_order);
    }
    if (tail > 1) {
        wire_pack_uint(changes, change->expiry_ms);
    }
}

static void read_change(struct wire_reader *reader, struct wire_change *ret)
{
    const uint32_t fields = wire_read_array(reader, CHANGE_FIELDS + PREVIOUS_FIELDS + 2);
    ret->previous = (struct wire_previous){.known = fields >= CHANGE_FIELDS + PREVIOUS_FIELDS};
    const uint32_t more = fields - CHANGE_FIELDS - (ret->previous.known ? PREVIOUS_FIELDS : 0);
    wire_reader_require(reader, more <= 2);
    ret->index = wire_read_u64(reader);
    const uint64_t sum =
        wire_read_uint(reader, WIRE_CHANGE_RANGE + MEMBER_FACTOR * WIRE_CHANGE_MEMBERS_MAX);
    const uint64_t kind = sum % MEMBER_FACTOR;
    wire_reader_require(reader, kind >= WIRE_CHANGE_PUT && kind <= WIRE_CHANGE_RANGE);
    ret->kind = (enum wire_change_kind)kind;
    ret->member = (uint8_t)(sum / MEMBER_FACTOR);
    ret->version = wire_read_timestamp(reader);
    ret->key = wire_read_bytes(reader, KV_KEY_BYTES_MAX);
    ret->value = wire_read_bytes(reader, KV_VALUE_BYTES_MAX);
    if (ret->previous.known) {
        ret->previous.version = wire_read_timestamp(reader);
        ret->previous.value = wire_read_bytes(reader, KV_VALUE_BYTES_MAX);
    }
    ret->in_order = more >= 1 && wire_read_bool(reader);
    ret->expiry_ms = more == 2 ? wire_read_u64(reader) : 0;
}

bool wire_changes_take(kv_slice *changes, struct wire_change *ret)
{
    struct wire_reader reader = wire_reader_of(*changes);
    if (changes->size == 0) {
        return false;
    }
    read_change(&reader, ret);
    return keep_rest(&reader, changes);
}

bool wire_changes_are_sound(kv_slice changes)
{
    struct wire_change change = {.index = 0};
    uint64_t before = 0;
    while (wire_changes_take(&changes, &change)) {
        const bool is_sound = change.kind == WIRE_CHANGE_RANGE
                                  ? change.index >= before && change.value.size <= KV_KEY_BYTES_MAX
                                  : change.index > before && change.key.size > 0 &&
                                        (change.kind == WIRE_CHANGE_PUT || change.value.size == 0);
        if (!is_sound) {
            return false;
        }
        before = change.index;
    }
    return changes.size == 0;
}
