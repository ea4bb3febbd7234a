/* SPDX-License-Identifier: Apache-2.0 */
/* order_save: the ordering state beside a snapshot of the application. [rules 28-32]
 *
 *   u64 version, F, cursor clock, cursor group, delivered, record count; then for each record, in the order of the log:
 *   u64 flags, final clock, final group, bytes, and the entry; then the sessions. All little endian.
 *   The entry of a placed or vetoed offer is followed by the clock and group of its sort key, and the
 *   sessions by those of the horizon if that is above the cursor. Only offers cause either (I17).
 *
 * Facts are volatile and left out; so are uncommitted messages, which are in the log, and the ids of the application's own messages: those
 * of before are asked about. */
#include "multicast/base/little_endian.h"
#include "multicast/order/order_internal.h"
#include "multicast/wire/codec.h"

#define SAVE_VERSION   1

#define FLAG_FINAL     1u
#define FLAG_RESOLVED  2u
#define FLAG_DELIVERED 4u
#define FLAG_PLACED    8u
#define FLAG_VETOED    16u
#define FLAGS_ALL      31u

static void save_timestamp(struct kv_buffer *ret, kv_timestamp timestamp)
{
    kv_le_write_u64(ret, timestamp.clock.value);
    kv_le_write_u64(ret, timestamp.group.value);
}

static bool load_timestamp(kv_slice *bytes, kv_timestamp *ret)
{
    uint64_t group;
    if (!kv_le_take_u64(bytes, &ret->clock.value) || !kv_le_take_u64(bytes, &group)) {
        return false;
    }
    ret->group.value = (uint16_t)group;
    return group < KV_GROUPS_MAX;
}

static void save_record(const struct order_message *message, struct kv_buffer *ret)
{
    uint64_t flags = (message->has_final ? FLAG_FINAL : 0) |
                     (message->resolve_committed ? FLAG_RESOLVED : 0) |
                     (message->delivered ? FLAG_DELIVERED : 0) |
                     (message->offer.phase == ORDER_OFFER_PLACED ? FLAG_PLACED : 0) |
                     (message->offer.phase == ORDER_OFFER_VETOED ? FLAG_VETOED : 0);
    struct kv_buffer entry = {0};
    wire_entry_encode(message->entry, &entry);
    kv_le_write_u64(ret, flags);
    save_timestamp(ret, message->final);
    kv_le_write_u64(ret, entry.size);
    kv_buffer_append(ret, entry.data, entry.size);
    kv_buffer_close(&entry);
    if ((flags & (FLAG_PLACED | FLAG_VETOED)) != 0) {
        save_timestamp(ret, message->key);
    }
}

/* Undelivered commands are only among the candidates; PROPOSEs have a list of their own. Both are in the order of the log,
 * and records are written in one merged order, because candidates must come in that order. */
void order_save(const struct order *order, struct kv_buffer *ret)
{
    uint64_t count = 0;
    size_t count_at;
    kv_le_write_u64(ret, SAVE_VERSION);
    kv_le_write_u64(ret, order->scanned_reach.value);
    kv_le_write_u64(ret, order->cursor.clock.value);
    kv_le_write_u64(ret, order->cursor.group.value);
    kv_le_write_u64(ret, order->delivered);
    count_at = ret->size;
    kv_le_write_u64(ret, 0);
    const struct order_message *propose = order->messages.first,
                               *command = order->candidates.earliest;
    for (;;) {
        while (propose != NULL && !propose->committed) {
            propose = propose->next;
        }
        while (command != NULL && !order_message_is_command(command)) {
            command = command->later;
        }
        if (propose == NULL && command == NULL) {
            break;
        }
        bool take_propose = command == NULL || (propose != NULL && propose->entry->index.value <
                                                                       command->entry->index.value);
        save_record(take_propose ? propose : command, ret);
        count++;
        propose = take_propose ? propose->next : propose;
        command = take_propose ? command : command->later;
    }
    struct kv_buffer number = {0};
    kv_le_write_u64(&number, count);
    for (size_t i = 0; i < number.size; i++) {
        ret->data[count_at + i] = number.data[i];
    }
    kv_buffer_close(&number);
    order_sessions_save(&order->sessions, ret);
    if (kv_timestamp_compare(order->horizon, order->cursor) > 0) {
        save_timestamp(ret, order->horizon);
    }
}

void order_save_clean(kv_timestamp cut, uint64_t delivered, struct kv_buffer *ret)
{
    const struct order_sessions none = {.dropped = {cut}};
    kv_le_write_u64(ret, SAVE_VERSION);
    kv_le_write_u64(ret, cut.clock.value);
    kv_le_write_u64(ret, cut.clock.value);
    kv_le_write_u64(ret, cut.group.value);
    kv_le_write_u64(ret, delivered);
    kv_le_write_u64(ret, 0);
    order_sessions_save(&none, ret);
}

bool order_saved_delivered(kv_slice bytes, uint64_t *ret)
{
    uint64_t version, reach, clock, group;
    return kv_le_take_u64(&bytes, &version) && version == SAVE_VERSION &&
           kv_le_take_u64(&bytes, &reach) && kv_le_take_u64(&bytes, &clock) &&
           kv_le_take_u64(&bytes, &group) && kv_le_take_u64(&bytes, ret);
}

/* The sort key of a record that is being loaded, and an offer's phase. False: the flags do not fit
 * the entry. */
static bool load_key(struct order_message *message, uint64_t flags, kv_slice *bytes)
{
    if ((flags & (FLAG_PLACED | FLAG_VETOED)) == 0) {
        message->key = order_message_is_ready(message) ? message->final : message->entry->timestamp;
        return message->offer.phase == ORDER_OFFER_NONE ||
               (flags & (FLAG_RESOLVED | FLAG_DELIVERED)) == 0; /* O9 */
    }
    if (message->offer.phase == ORDER_OFFER_NONE) {
        return false;
    }
    message->offer.phase = (flags & FLAG_VETOED) != 0 ? ORDER_OFFER_VETOED : ORDER_OFFER_PLACED;
    return load_timestamp(bytes, &message->key);
}

static bool load_record(struct order *order, kv_slice *bytes)
{
    uint64_t flags, clock, group, size;
    if (!kv_le_take_u64(bytes, &flags) || !kv_le_take_u64(bytes, &clock) ||
        !kv_le_take_u64(bytes, &group) || !kv_le_take_u64(bytes, &size) || flags > FLAGS_ALL ||
        group > UINT16_MAX || size > bytes->size) {
        return false;
    }
    struct wire_entry *entry = NULL;
    if (wire_entry_decode(kv_slice_of(bytes->data, (size_t)size), &entry) != STATUS_OK) {
        return false;
    }
    bytes->data += size;
    bytes->size -= (size_t)size;
    const struct order_message *latest = order->candidates.latest;
    bool good = (entry->kind == WIRE_ENTRY_CMD || wire_entry_is_proposal(entry->kind)) &&
                kv_group_set_has(entry->destinations, order->group) &&
                !order_messages_is_duplicate(&order->messages, entry) &&
                entry->index.value <= raft_snapshot_index(order->raft).value &&
                (latest == NULL || latest->entry->index.value < entry->index.value);
    if (good) {
        struct order_message *message = order_messages_add(&order->messages, entry, order->group);
        message->committed = true;
        message->has_final = message->has_final || (flags & FLAG_FINAL) != 0;
        if (entry->kind != WIRE_ENTRY_CMD) {
            message->final = (kv_timestamp){{clock}, {(uint16_t)group}};
        }
        message->resolve_committed = (flags & FLAG_RESOLVED) != 0;
        message->delivered = (flags & FLAG_DELIVERED) != 0;
        order->unresolved += entry->kind == WIRE_ENTRY_PROPOSE && !message->resolve_committed;
        good = load_key(message, flags, bytes);
        if (good && !message->delivered) {
            order_candidates_insert(&order->candidates, message, message->key);
        }
        order_take_oracle(order, message);
        order_schedule(order, message, ORDER_FOLLOWER_DONE_US);
    }
    wire_entry_drop(&entry);
    return good;
}

static void forget_everything(struct order *order)
{
    order_drop_candidates(order);
    order->unresolved = 0;
    order_messages_close(&order->messages);
    order_tail_close(&order->tail);
}

enum status order_load(struct order *order, kv_slice bytes)
{
    uint64_t version, reach, clock, group, delivered, count;
    if (!kv_le_take_u64(&bytes, &version) || version != SAVE_VERSION ||
        !kv_le_take_u64(&bytes, &reach) || !kv_le_take_u64(&bytes, &clock) ||
        !kv_le_take_u64(&bytes, &group) || group > UINT16_MAX ||
        !kv_le_take_u64(&bytes, &delivered) || !kv_le_take_u64(&bytes, &count) ||
        reach > order_tail_reach(order).value /* O1 */) {
        return STATUS_CORRUPT;
    }
    forget_everything(order);
    order_questions_drop(order); /* what was asked about may have come and gone in the snapshot */
    order->scanned = raft_snapshot_index(order->raft);
    order->scanned_reach.value = reach;
    order->cursor = (kv_timestamp){{clock}, {(uint16_t)group}};
    order->delivered = delivered;
    for (uint64_t i = 0; i < count; i++) {
        if (!load_record(order, &bytes)) {
            return STATUS_CORRUPT;
        }
    }
    order->horizon = order->cursor;
    if (order_sessions_load(&order->sessions, &bytes) != STATUS_OK ||
        (bytes.size != 0 && !load_timestamp(&bytes, &order->horizon)) || bytes.size != 0) {
        return STATUS_CORRUPT;
    }
    order->settled = order->unresolved == 0 ? order->scanned : (kv_index){0};
    order_sessions_start(&order->own, (kv_session_id){order->horizon});
    /* What the log holds behind the snapshot. */
    for (uint64_t i = order->scanned.value + 1; i <= raft_last(order->raft).value; i++) {
        order_follow_entry(order, raft_entry(order->raft, (kv_index){i}));
    }
    return STATUS_OK;
}
