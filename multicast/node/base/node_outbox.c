/* SPDX-License-Identifier: Apache-2.0 */
/* node_outbox: frames under construction. */
#include "multicast/node/base/node_outbox.h"

#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "multicast/net/net_bypass.h"
#include "multicast/net/net_threads.h"

/* An APPEND that overtakes entries of its group is rejected, and they are sent again. That is worth
 * it for this many bytes, which may have queued before the link was known to be slow. */
#define OVERTAKEN_BYTES_MAX (8 * 1024)

void node_outbox_open(struct node_outbox *outbox, struct net_server *net, kv_cluster_id cluster,
                      kv_node_id self)
{
    memset(outbox, 0, sizeof *outbox);
    outbox->net = net;
    outbox->cluster = cluster;
    outbox->self = self;
    outbox->level.number = WIRE_LEVEL_BASE;
}

void node_outbox_close(struct node_outbox *outbox)
{
    wire_frame_writer_close(&outbox->alone.frame);
    wire_frame_writer_close(&outbox->inner);
    for (uint32_t i = 0; i <= KV_NODES_MAX; i++) {
        wire_frame_writer_close(&outbox->at_once[i]);
        wire_frame_writer_close(&outbox->after_sync[i]);
        wire_frame_writer_close(&outbox->held[i]);
    }
    for (uint32_t i = 0; i < outbox->filled_count; i++) {
        wire_frame_writer_close(&outbox->filled[i]);
    }
    for (uint32_t i = 0; i < NODE_OUTBOX_ROUTES_MAX; i++) {
        wire_frame_writer_close(&outbox->routes[i].frame);
    }
}

static void begin_to_peer(const struct node_outbox *outbox, kv_node_id peer,
                          struct wire_frame_writer *frame)
{
    wire_frame_begin(frame, outbox->cluster, outbox->self, peer);
    wire_frame_set_level(frame, outbox->level);
}

static kv_slice finish_for_peer(const struct node_outbox *outbox, kv_node_id peer,
                                struct wire_frame_writer *frame)
{
    frame->stamp = outbox->stamped[peer.value] ? outbox->stamp : (struct wire_stamp){0};
    return wire_frame_finish(frame);
}

/* An older node would take the second connection for the peer's only one. */
static bool has_bypass(const struct node_outbox *outbox, kv_node_id peer)
{
    return outbox->level.number >= WIRE_LEVEL_BYPASS && !outbox->muted[peer.value] &&
           !kv_node_equal(peer, outbox->self);
}

void node_outbox_note_flow(struct node_outbox *outbox, kv_node_id peer, bool is_behind)
{
    struct node_outbox_line *line = &outbox->lines[peer.value];
    if (is_behind && has_bypass(outbox, peer)) {
        line->is_slow = true;
        net_server_prepare_bypass(outbox->net, peer);
    } else if (net_server_waiting(outbox->net, peer) == 0) {
        *line = (struct node_outbox_line){0};
    }
}

static bool try_bypass(struct node_outbox *outbox, kv_node_id peer, kv_slice frame)
{
    return outbox->lines[peer.value].is_slow && has_bypass(outbox, peer) &&
           frame.size <= NODE_OUTBOX_PROMPT_BYTES_MAX &&
           net_server_bypass(outbox->net, peer, frame);
}

static void send_to_peer(struct node_outbox *outbox, kv_node_id peer,
                         struct wire_frame_writer *frame)
{
    if (frame->count > 0 && !outbox->muted[peer.value]) {
        const bool is_alone = frame == &outbox->alone.frame;
        const bool has_waited = !is_alone && frame != &outbox->at_once[peer.value];
        const kv_slice bytes = finish_for_peer(outbox, peer, frame);
        if (!has_waited || !try_bypass(outbox, peer, bytes)) {
            net_server_send_peer(outbox->net, peer, is_alone ? NET_BULK : NET_PROMPT, bytes);
        }
    }
    frame->count = 0;
}

void node_outbox_send_alone(struct node_outbox *outbox, const struct wire_message *message)
{
    struct wire_frame_writer *frame = &outbox->alone.frame;
    begin_to_peer(outbox, message->to, frame);
    const enum status status = wire_frame_add(frame, message);
    KV_ASSERT(status == STATUS_OK);
    net_server_send_peer(outbox->net, message->to, NET_PROMPT, wire_frame_finish(frame));
    frame->count = 0;
}

/* Of a message between groups: what makes it large, and what it is about. Empty of all others. */
struct cargo {
    kv_slice bytes;
    kv_message_id id;
    struct wire_speaker speaker;
};

static struct cargo cargo_of(const struct wire_message *message)
{
    if (message->kind == WIRE_MESSAGE_SOFT) {
        return (struct cargo){message->as.soft.body, message->as.soft.id, message->as.soft.speaker};
    }
    if (message->kind == WIRE_MESSAGE_SIGNAL) {
        return (struct cargo){message->as.signal.payload, message->as.signal.id,
                              message->as.signal.speaker};
    }
    return (struct cargo){0};
}

static size_t bytes_of_entries(const struct wire_append *append)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < append->count; i++) {
        bytes += append->entries[i]->body_size;
    }
    return bytes;
}

static bool is_bare(const struct wire_append *append)
{
    return append->count == 0 && append->previous_index.value == 0;
}

static bool is_bulk(struct node_outbox *outbox, const struct wire_message *message)
{
    if (message->kind == WIRE_MESSAGE_RELAY) {
        return message->as.relay.frame.size > NODE_OUTBOX_PROMPT_BYTES_MAX;
    }
    if (message->kind != WIRE_MESSAGE_APPEND) {
        return message->kind == WIRE_MESSAGE_SNAPSHOT_CHUNK ||
               cargo_of(message).bytes.size > NODE_OUTBOX_PROMPT_BYTES_MAX;
    }
    const struct wire_append *append = &message->as.append;
    kv_group_set *groups = &outbox->bulk[message->to.value].groups;
    if (groups->bits != 0 && net_server_waiting(outbox->net, message->to) == 0) {
        groups->bits = 0;
    }
    if (bytes_of_entries(append) > NODE_OUTBOX_PROMPT_BYTES_MAX) {
        groups->bits |= kv_group_set_of(message->group).bits;
    }
    return !is_bare(append) && kv_group_set_has(*groups, message->group);
}

static uint64_t digest_of(const struct wire_message *message, const struct cargo *cargo)
{
    const uint64_t parts[] = {message->kind,
                              message->to.value,
                              message->group.value,
                              cargo->speaker.group.value,
                              cargo->speaker.term.value,
                              cargo->id.session.registered.clock.value,
                              cargo->id.sequence,
                              cargo->id.attempt};
    return XXH3_64bits(parts, sizeof parts);
}

static bool is_leaving(const struct node_outbox *outbox, kv_node_id peer, uint64_t digest)
{
    const size_t waiting = net_server_waiting(outbox->net, peer);
    for (uint32_t i = 0; i < NODE_OUTBOX_LEAVING_MAX; i++) {
        if (outbox->leaving[i].digest == digest &&
            outbox->bulk[peer.value].bytes - outbox->leaving[i].end < waiting) {
            return true;
        }
    }
    return false;
}

/* `inner` is the message itself, or the one that it relays. */
static enum status send_bulk(struct node_outbox *outbox, const struct wire_message *message,
                             const struct wire_message *inner)
{
    const kv_node_id peer = message->to;
    const struct cargo cargo = cargo_of(inner);
    const uint64_t digest = digest_of(inner, &cargo);
    struct wire_frame_writer *frame = &outbox->alone.frame;
    if (cargo.bytes.size > 0 && is_leaving(outbox, peer, digest)) {
        return STATUS_OK;
    }
    send_to_peer(outbox, peer,
                 &outbox->at_once[peer.value]); /* what was said before stays before */
    begin_to_peer(outbox, peer, frame);
    const enum status status = wire_frame_add(frame, message);
    outbox->bulk[peer.value].bytes += frame->bytes.size;
    if (cargo.bytes.size > 0) {
        outbox->leaving[outbox->leaving_next++ % NODE_OUTBOX_LEAVING_MAX] =
            (struct node_outbox_leaving){digest, outbox->bulk[peer.value].bytes};
    }
    send_to_peer(outbox, peer, frame);
    return status;
}

static bool is_vote(const struct wire_message *message)
{
    return message->kind == WIRE_MESSAGE_VOTE_REQUEST || message->kind == WIRE_MESSAGE_VOTE_REPLY;
}

static bool may_overtake(const struct node_outbox_line *line, const struct wire_message *message)
{
    if (message->kind != WIRE_MESSAGE_APPEND) {
        return is_vote(message) || message->kind == WIRE_MESSAGE_APPEND_REPLY;
    }
    const struct wire_append *append = &message->as.append;
    return is_bare(append) || (line->queued_bytes[message->group.value] < OVERTAKEN_BYTES_MAX &&
                               bytes_of_entries(append) <= NODE_OUTBOX_PROMPT_BYTES_MAX);
}

/* False: the message has to take the link. */
static bool send_by_bypass(struct node_outbox *outbox, const struct wire_message *message)
{
    const kv_node_id peer = message->to;
    struct node_outbox_line *line = &outbox->lines[peer.value];
    struct wire_frame_writer *frame = &outbox->alone.frame;
    bool sent = false;
    if (line->is_slow && may_overtake(line, message)) {
        begin_to_peer(outbox, peer, frame);
        sent = wire_frame_add(frame, message) == STATUS_OK &&
               try_bypass(outbox, peer, finish_for_peer(outbox, peer, frame));
        frame->count = 0;
    }
    return sent;
}

/* A large APPEND begins a queue itself. */
static void note_queued(struct node_outbox *outbox, const struct wire_message *message,
                        bool is_large)
{
    struct node_outbox_line *line = &outbox->lines[message->to.value];
    if (message->kind == WIRE_MESSAGE_APPEND && message->as.append.count > 0 &&
        (is_large || line->is_slow || net_server_waiting(outbox->net, message->to) > 0)) {
        uint32_t *bytes = &line->queued_bytes[message->group.value];
        *bytes = (uint32_t)MIN(*bytes + bytes_of_entries(&message->as.append), OVERTAKEN_BYTES_MAX);
    }
}

static bool can_wait(enum wire_message_kind kind)
{
    return kind == WIRE_MESSAGE_DONE || kind == WIRE_MESSAGE_FORGET ||
           kind == WIRE_MESSAGE_SIGNAL_ACK;
}

static enum status add_direct(struct node_outbox *outbox, const struct wire_message *message,
                              const struct wire_message *inner, bool after_sync)
{
    kv_node_id peer = message->to;
    outbox->peer_last = peer.value > outbox->peer_last ? peer.value : outbox->peer_last;
    struct wire_frame_writer *frame =
        after_sync ? &outbox->after_sync[peer.value] : &outbox->at_once[peer.value];
    const bool may_leave = !after_sync && !kv_node_equal(peer, outbox->self);
    outbox->lines[peer.value].is_slow |= is_vote(message); /* An election waits for no tick. */
    if (may_leave && send_by_bypass(outbox, message)) {
        return STATUS_OK;
    }
    const bool has_bulk_priority = may_leave && is_bulk(outbox, message);
    if (may_leave) {
        note_queued(outbox, message, has_bulk_priority);
    }
    if (has_bulk_priority) {
        return send_bulk(outbox, message, inner);
    }
    if (frame->bytes.size >= NET_FRAME_BYTES_WANTED && may_leave) {
        send_to_peer(outbox, peer, frame);
    } else if (frame->bytes.size >= NODE_OUTBOX_LOCAL_BYTES && frame->count > 0 && !after_sync &&
               outbox->filled_count < NODE_OUTBOX_FILLED_MAX) {
        outbox->filled[outbox->filled_count++] = *frame;
        *frame = (struct wire_frame_writer){0};
    }

    if (may_leave && (message->kind == WIRE_MESSAGE_FIX || message->kind == WIRE_MESSAGE_SIGNAL)) {
        outbox->tells_group[peer.value] = true;
        outbox->told_count += !outbox->is_told[peer.value];
        outbox->is_told[peer.value] = true;
    }
    if (!after_sync && (frame->count == 0 || !can_wait(message->kind))) {
        outbox->due[peer.value] =
            kv_instant_add(outbox->now, can_wait(message->kind) ? outbox->patience_us : 0);
    }
    if (frame->count == 0) {
        begin_to_peer(outbox, peer, frame);
    }
    enum status status = wire_frame_add(frame, message);
    if (status == STATUS_FULL && may_leave) {
        send_to_peer(outbox, peer, frame);
        begin_to_peer(outbox, peer, frame);
        status = wire_frame_add(frame, message);
    }
    return status;
}

bool node_outbox_is_relayed(enum wire_message_kind kind)
{
#define X(NAME, name, number, from, to, purpose) kind == WIRE_MESSAGE_##NAME ||
    return WIRE_ORDER_MESSAGES(X) WIRE_APPLICATION_MESSAGES(X)
                   kind == WIRE_MESSAGE_ACCESS_REQUEST ||
           kind == WIRE_MESSAGE_ACCESS_REPLY;
#undef X
}

/* Its frame has no stamp, because it may overtake frames on the direct link, or follow them. */
static enum status add_relayed(struct node_outbox *outbox, const struct wire_message *message,
                               bool after_sync)
{
    begin_to_peer(outbox, message->to, &outbox->inner);
    const enum status status = wire_frame_add(&outbox->inner, message);
    KV_ASSERT(status == STATUS_OK);
    const struct wire_message relay = {
        .kind = WIRE_MESSAGE_RELAY,
        .to = outbox->via[message->to.value],
        .as.relay = {.target = message->to, .frame = wire_frame_finish(&outbox->inner)}};
    return add_direct(outbox, &relay, message, after_sync);
}

enum status node_outbox_add(struct node_outbox *outbox, const struct wire_message *message,
                            bool after_sync)
{
    KV_ASSERT(message->to.value >= 1 && message->to.value <= KV_NODES_MAX);
    if (outbox->via[message->to.value].value != 0 && node_outbox_is_relayed(message->kind)) {
        return add_relayed(outbox, message, after_sync);
    }
    return add_direct(outbox, message, message, after_sync);
}

static void begin_to_route(const struct node_outbox *outbox, struct node_outbox_route *to)
{
    const bool echoes = outbox->told_epoch.value == 0 && to->route.has_epoch;
    const kv_epoch epoch = echoes ? outbox->echoed_epoch : outbox->told_epoch;
    wire_frame_begin(&to->frame, outbox->cluster, outbox->self, KV_NODE_NONE);
    wire_frame_set_level(&to->frame, (struct wire_level){to->route.version, epoch});
}

static void send_to_route(struct node_outbox *outbox, struct node_outbox_route *route)
{
    if (route->frame.count > 0) {
        net_server_send_route(outbox->net, &route->route,
                              route == &outbox->alone ? NET_BULK : NET_PROMPT,
                              wire_frame_finish(&route->frame));
        route->frame.count = 0;
    }
}

static bool is_for(const struct node_outbox_route *known, const struct net_route *route)
{
    return known->route.size == route->size && known->route.version == route->version &&
           memcmp(known->route.bytes, route->bytes, route->size) == 0;
}

/* Answers to one client come in runs, and clients take turns: so the search begins at the last. */
static struct node_outbox_route *route_for(struct node_outbox *outbox,
                                           const struct net_route *route)
{
    for (uint32_t i = 0; i < outbox->route_count; i++) {
        const uint32_t place = (outbox->route_last + i) % outbox->route_count;
        if (is_for(&outbox->routes[place], route)) {
            outbox->route_last = place;
            return &outbox->routes[place];
        }
    }
    if (outbox->route_count == NODE_OUTBOX_ROUTES_MAX) {
        for (uint32_t i = 0; i < outbox->route_count; i++) {
            send_to_route(outbox, &outbox->routes[i]);
        }
        outbox->route_count = 0;
    }
    outbox->route_last = outbox->route_count;
    struct node_outbox_route *added = &outbox->routes[outbox->route_count++];
    added->route = *route;
    return added;
}

void node_outbox_answer(struct node_outbox *outbox, const struct net_route *route,
                        const struct wire_message *message)
{
    const bool bulk = (message->kind == WIRE_MESSAGE_REPLY &&
                       message->as.reply.body.size > NODE_OUTBOX_PROMPT_BYTES_MAX) ||
                      message->kind == WIRE_MESSAGE_BACKUP_REPLY;
    struct node_outbox_route *to = bulk ? &outbox->alone : route_for(outbox, route);
    to->route = *route;
    if (to->frame.count == 0) {
        begin_to_route(outbox, to);
    }
    if (wire_frame_add(&to->frame, message) == STATUS_FULL) {
        send_to_route(outbox, to);
        begin_to_route(outbox, to);
        enum status status = wire_frame_add(&to->frame, message);
        KV_ASSERT(status == STATUS_OK);
    }
    if (bulk || to->frame.bytes.size >= NET_FRAME_BYTES_WANTED) {
        send_to_route(outbox, to);
    }
}

bool node_outbox_take_local(struct node_outbox *outbox, bool synced, struct wire_frame_writer *ret)
{
    struct wire_frame_writer *now = &outbox->at_once[outbox->self.value];
    struct wire_frame_writer *later = &outbox->after_sync[outbox->self.value];
    struct wire_frame_writer *held = &outbox->held[outbox->self.value];
    struct wire_frame_writer *taken = now->count > 0                                    ? now
                                      : (synced || outbox->released) && held->count > 0 ? held
                                      : synced && later->count > 0                      ? later
                                                                                        : NULL;
    if (taken == NULL) {
        return false;
    }
    if (outbox->filled_count > 0) {
        wire_frame_writer_close(ret);
        *ret = outbox->filled[0];
        memmove(outbox->filled, outbox->filled + 1, --outbox->filled_count * sizeof *ret);
        return true;
    }
    /* The frames take turns, so each would keep the memory of the largest vote. */
    if (ret->bytes.capacity > NODE_OUTBOX_LOCAL_BYTES / 2) {
        wire_frame_writer_close(ret);
    }
    struct wire_frame_writer empty = *ret;
    *ret = *taken;
    *taken = empty;
    taken->count = 0;
    return true;
}

static void send_frames(struct node_outbox *outbox, kv_node_id peer, bool synced)
{
    if (kv_instant_reached(outbox->due[peer.value], outbox->now)) {
        send_to_peer(outbox, peer, &outbox->at_once[peer.value]);
    }
    if (synced) {
        send_to_peer(outbox, peer, &outbox->held[peer.value]);
        send_to_peer(outbox, peer, &outbox->after_sync[peer.value]);
    }
}

/* [multicast.md, rule 54] Followers and clients get their frames before other groups do. */
void node_outbox_send(struct node_outbox *outbox, bool synced)
{
    bool tells_any = false;
    for (uint16_t i = 1; i <= outbox->peer_last; i++) {
        tells_any |= outbox->tells_group[i];
        if (i != outbox->self.value && !outbox->tells_group[i]) {
            send_frames(outbox, (kv_node_id){i}, synced);
        }
    }
    for (uint32_t i = 0; i < outbox->route_count; i++) {
        send_to_route(outbox, &outbox->routes[i]);
    }
    outbox->route_count = 0;
    for (uint16_t i = 1; tells_any && i <= outbox->peer_last; i++) {
        if (outbox->tells_group[i]) {
            outbox->tells_group[i] = false;
            send_frames(outbox, (kv_node_id){i}, synced);
        }
    }
    net_server_flush(outbox->net);
}

void node_outbox_forget_told(struct node_outbox *outbox)
{
    if (outbox->told_count > 0) {
        memset(outbox->is_told, 0, sizeof outbox->is_told);
        outbox->told_count = 0;
    }
}

bool node_outbox_hold(struct node_outbox *outbox)
{
    if (outbox->held[outbox->self.value].count > 0) {
        return false;
    }
    outbox->released = false;
    for (uint32_t i = 1; i <= outbox->peer_last; i++) {
        const struct wire_frame_writer empty = outbox->held[i];
        KV_ASSERT(empty.count == 0);
        outbox->held[i] = outbox->after_sync[i];
        outbox->after_sync[i] = empty;
    }
    return true;
}

void node_outbox_release(struct node_outbox *outbox)
{
    outbox->released = true;
    for (uint16_t i = 1; i <= outbox->peer_last; i++) {
        if (i != outbox->self.value) {
            send_to_peer(outbox, (kv_node_id){i}, &outbox->held[i]);
        }
    }
    net_server_flush(outbox->net);
}

kv_instant node_outbox_deadline(const struct node_outbox *outbox)
{
    kv_instant deadline = KV_INSTANT_NEVER;
    for (uint32_t i = 1; i <= outbox->peer_last; i++) {
        if (outbox->at_once[i].count > 0) {
            deadline = kv_instant_min(deadline, outbox->due[i]);
        }
    }
    return deadline;
}

void node_outbox_send_waiting(struct node_outbox *outbox)
{
    memset(outbox->due, 0, sizeof outbox->due);
    node_outbox_send(outbox, false);
}
