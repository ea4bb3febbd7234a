/* SPDX-License-Identifier: Apache-2.0 */
/* kv_backup: images of all groups at a mark, read from the nodes that made them.
 *
 * As the other questions about the cluster they go past the core, straight to nodes. Which node has the image of a group is not known
 * before it is asked: the believed leader first, then the others in turn. Once a node has given a chunk, the following ones are asked for
 * ahead, so that a distant node's link stays busy. Whatever goes wrong then, the next chunk is asked for alone again. */
#include "client/lib/kv_inspect.h"
#include "client/lib/kv_internal.h"

/* Time that one node is given to answer before the next is asked. */
#define BACKUP_ANSWER_US (500 * 1000)

/* Pause before the same is asked again. */
#define BACKUP_PAUSE_US (20 * 1000)

struct backup_listener {
    struct kv_listener listener;
    uint32_t slot;
    uint32_t group;
    uint64_t offset;
    bool answered;
    struct wire_backup_reply reply; /* its bytes are in client->piece */
    kv_client *client;
};

static void hear(struct kv_listener *base, uint32_t slot, const struct wire_message *message)
{
    struct backup_listener *listener = (struct backup_listener *)base;
    const struct wire_backup_reply *reply = &message->as.backup_reply;
    if (message->kind != WIRE_MESSAGE_BACKUP_REPLY || slot != listener->slot ||
        message->group.value != listener->group ||
        (reply->state == WIRE_BACKUP_READY && reply->offset != listener->offset)) {
        return; /* or an answer that came too late */
    }
    listener->answered = true;
    listener->reply = *reply;
    kv_buffer_clear(&listener->client->piece);
    kv_buffer_append(&listener->client->piece, reply->bytes.data, reply->bytes.size);
}

/* Returns the slot on which the answer will come. */
static uint32_t send_request(kv_client *client, uint32_t group, kv_node_id node,
                             const struct wire_backup_request *request)
{
    struct wire_message *question = &client->message_out;
    question->kind = WIRE_MESSAGE_BACKUP_REQUEST;
    question->group = (kv_group_id){(uint16_t)group};
    question->from = KV_NODE_NONE;
    question->to = node;
    question->as.backup_request = *request;
    return kv_ask(client, node, question);
}

/* Wait until the listener has set *answered, or the node has been silent for too long. */
static bool await_answer(kv_client *client, struct kv_listener *listener, const bool *answered,
                         kv_node_id node, uint64_t until_us)
{
    const uint64_t patience_us = kv_now_us() + kv_patience_us(client, BACKUP_ANSWER_US);
    uint64_t answer_us = patience_us < until_us ? patience_us : until_us;
    client->listener = listener;
    kv_turn(client);
    while (!*answered && kv_may_wait(client, answer_us)) {
        kv_wait(client, answer_us);
        kv_turn(client);
        if (kv_is_slow(client, node)) {
            answer_us =
                kv_instant_min(kv_instant_add(kv_now(), BACKUP_ANSWER_US), (kv_instant){until_us})
                    .us;
        }
    }
    client->listener = NULL;
    return *answered && !client->spent;
}

/* Ask one node, and wait for what it says. */
static bool ask(kv_client *client, struct backup_listener *listener, kv_node_id node,
                const struct wire_backup_request *request, uint64_t until_us)
{
    listener->answered = false;
    listener->offset = request->offset;
    listener->slot = send_request(client, listener->group, node, request);
    return await_answer(client, &listener->listener, &listener->answered, node, until_us);
}

/* ---- Reading ahead ---- */

struct ahead_listener {
    struct kv_listener listener;
    struct kv_read_ahead *ahead;
    bool has_next;
};

static struct kv_buffer *chunk_at(struct kv_read_ahead *ahead, uint64_t offset)
{
    return &ahead->chunks[offset / ahead->chunk_bytes % KV_READ_AHEAD_MAX];
}

static void hear_ahead(struct kv_listener *base, uint32_t slot, const struct wire_message *message)
{
    struct ahead_listener *listener = (struct ahead_listener *)base;
    struct kv_read_ahead *ahead = listener->ahead;
    const struct wire_backup_reply *reply = &message->as.backup_reply;
    if (message->kind != WIRE_MESSAGE_BACKUP_REPLY || slot != ahead->slot ||
        message->group.value != ahead->group || reply->state != WIRE_BACKUP_READY ||
        reply->digest != ahead->first.digest || reply->offset < ahead->next ||
        reply->offset >= ahead->asked || (reply->offset - ahead->next) % ahead->chunk_bytes != 0) {
        return;
    }
    struct kv_buffer *chunk = chunk_at(ahead, reply->offset);
    kv_buffer_clear(chunk);
    kv_buffer_append(chunk, reply->bytes.data, reply->bytes.size);
    listener->has_next = chunk_at(ahead, ahead->next)->size > 0;
}

static void stop_reading_ahead(struct kv_read_ahead *ahead)
{
    for (uint32_t i = 0; i < KV_READ_AHEAD_MAX; i++) {
        kv_buffer_close(&ahead->chunks[i]);
    }
    *ahead = (struct kv_read_ahead){0};
}

/* The listener has the chunk before those that are to be read ahead. */
static void start_reading_ahead(kv_client *client, const struct backup_listener *listener,
                                uint64_t cut)
{
    struct kv_read_ahead *ahead = &client->read_ahead;
    const uint64_t next = listener->offset + client->piece.size;
    *ahead = (struct kv_read_ahead){.cut = cut,
                                    .group = listener->group,
                                    .slot = listener->slot,
                                    .first = listener->reply,
                                    .chunk_bytes = client->piece.size,
                                    .next = next,
                                    .asked = next};
    ahead->first.bytes = (kv_slice){0};
}

/* Put the chunk at `offset` into client->piece, if it is the next one and comes in time. */
static bool read_ahead(kv_client *client, uint64_t cut, uint32_t group, uint64_t offset,
                       uint64_t until_us)
{
    struct kv_read_ahead *ahead = &client->read_ahead;
    if (ahead->chunk_bytes == 0 || ahead->cut != cut || ahead->group != group ||
        ahead->next != offset || offset >= ahead->first.total ||
        client->imagers[group].value == 0) {
        return false;
    }
    const kv_node_id node = client->imagers[group];
    while (ahead->asked < ahead->first.total &&
           ahead->asked - offset < KV_READ_AHEAD_MAX * ahead->chunk_bytes) {
        const struct wire_backup_request request = {
            .step = WIRE_BACKUP_READ, .cut = cut, .offset = ahead->asked};
        (void)send_request(client, group, node, &request);
        ahead->asked += ahead->chunk_bytes;
    }
    struct kv_buffer *chunk = chunk_at(ahead, offset);
    struct ahead_listener listener = {{hear_ahead}, ahead, chunk->size > 0};
    if (!await_answer(client, &listener.listener, &listener.has_next, node, until_us)) {
        return false;
    }
    const struct kv_buffer spare = client->piece;
    client->piece = *chunk;
    *chunk = spare;
    kv_buffer_clear(chunk);
    ahead->next += ahead->chunk_bytes;
    return true;
}

/* ---- Finding the node ---- */

static void pause_until(kv_client *client, uint64_t until_us)
{
    const uint64_t pause_us = kv_now_us() + BACKUP_PAUSE_US;
    while (kv_may_wait(client, pause_us) && kv_may_wait(client, until_us)) {
        kv_wait(client, pause_us);
        kv_turn(client);
    }
}

/* Ask nodes in turn until one has something to say of the group other than that it is not its business. */
static bool ask_around(kv_client *client, struct backup_listener *listener,
                       const struct wire_backup_request *request, uint64_t until_us)
{
    kv_node_id node = client->imagers[listener->group];
    if (node.value == 0) {
        node = client_leader_of(client->core, (kv_group_id){(uint16_t)listener->group});
    }
    if (node.value == 0 || client_node_endpoint(client->core, node).size == 0) {
        node = kv_next_node(client, KV_NODE_NONE);
    }
    const kv_node_id first = node;
    while (node.value != 0 && kv_may_wait(client, until_us)) {
        if (ask(client, listener, node, request, until_us) &&
            listener->reply.state != WIRE_BACKUP_NONE) {
            client->imagers[listener->group] = node;
            return true;
        }
        client->imagers[listener->group] = KV_NODE_NONE;
        node = kv_next_node(client, node);
        if (kv_node_equal(node, first)) {
            pause_until(client, until_us);
        }
    }
    kv_set_error(client, "no node has the backup snapshot of group %u", listener->group);
    return false;
}

static kv_status begin(kv_client *client, uint64_t until_us)
{
    if (client == NULL || client->in_callback) {
        return KV_INVALID;
    }
    if (!kv_find_cluster(client, until_us)) {
        return client_refusal(client->core)[0] != '\0' ? KV_REFUSED : kv_no_answer(client);
    }
    return KV_OK;
}

/* All groups are asked although one is not ready: their nodes begin no checkpoints for a while from then on, and it must be the same while
 * for all of them. */
static bool all_are_ready(kv_client *client, uint64_t until_us)
{
    const struct wire_backup_request request = {.step = WIRE_BACKUP_PREPARE};
    bool ready = true;
    for (uint32_t g = 0; g <= client_partitions(client->core); g++) {
        struct backup_listener listener = {.listener = {hear}, .group = g, .client = client};
        const bool told = ask_around(client, &listener, &request, until_us);
        if (ready && (!told || listener.reply.state != WIRE_BACKUP_READY)) {
            kv_set_error(client, "group %u is not ready for a backup: %s", g,
                         told ? "its node is writing a checkpoint" : "it has no leader");
            ready = false;
        }
    }
    return ready;
}

kv_status kv_backup_prepare(kv_client *client, uint64_t timeout_ms)
{
    const uint64_t until_us = kv_instant_add(kv_now(), timeout_ms * 1000).us;
    const kv_status status = begin(client, until_us);
    if (status != KV_OK) {
        return status;
    }
    while (!all_are_ready(client, until_us)) {
        if (!kv_may_wait(client, until_us)) {
            return client->spent || client->refused ? kv_no_answer(client) : KV_BUSY;
        }
        pause_until(client, until_us);
    }
    return KV_OK;
}

static kv_backup_piece piece_of(const kv_client *client, const struct wire_backup_reply *reply,
                                uint64_t offset)
{
    return (kv_backup_piece){.cut_clock = reply->cut.clock.value,
                             .cut_group = reply->cut.group.value,
                             .total = reply->total,
                             .digest = reply->digest,
                             .offset = offset,
                             .bytes = kv_bytes_of(client->piece.data, client->piece.size)};
}

kv_status kv_backup_read(kv_client *client, uint64_t cut, uint32_t group, uint64_t offset,
                         uint64_t timeout_ms, kv_backup_piece *ret)
{
    const uint64_t until_us = kv_instant_add(kv_now(), timeout_ms * 1000).us;
    const struct wire_backup_request request = {
        .step = WIRE_BACKUP_READ, .cut = cut, .offset = offset};
    struct backup_listener listener = {.listener = {hear}, .group = group, .client = client};
    /* First, because a turn without its listener would drop the chunks that have arrived. */
    if (client != NULL && !client->in_callback &&
        read_ahead(client, cut, group, offset, until_us)) {
        *ret = piece_of(client, &client->read_ahead.first, offset);
        return KV_OK;
    }
    const kv_status begun = begin(client, until_us);
    if (begun != KV_OK || group > client_partitions(client->core)) {
        return begun != KV_OK ? begun : KV_INVALID;
    }
    stop_reading_ahead(&client->read_ahead);
    do {
        if (!ask_around(client, &listener, &request, until_us)) {
            return kv_no_answer(client);
        }
        if (listener.reply.state == WIRE_BACKUP_FAILED) {
            kv_set_error(client,
                         "group %u could not take its snapshot at the backup marker; see its "
                         "node's log",
                         group);
            return KV_REFUSED;
        }
        if (listener.reply.state == WIRE_BACKUP_WORKING) {
            pause_until(client, until_us);
        }
    } while (listener.reply.state == WIRE_BACKUP_WORKING && kv_may_wait(client, until_us));
    if (listener.reply.state == WIRE_BACKUP_WORKING) {
        kv_set_error(client, "the snapshot of group %u is still being written", group);
        return client->spent ? KV_CLOSED : KV_BUSY;
    }
    start_reading_ahead(client, &listener, cut);
    *ret = piece_of(client, &listener.reply, offset);
    return KV_OK;
}

void kv_backup_drop(kv_client *client, uint64_t cut)
{
    const struct wire_backup_request request = {.step = WIRE_BACKUP_DROP, .cut = cut};
    if (client == NULL || client->in_callback) {
        return;
    }
    stop_reading_ahead(&client->read_ahead);
    for (uint32_t g = 0; g <= client_partitions(client->core); g++) {
        struct backup_listener listener = {.listener = {hear}, .group = g, .client = client};
        if (client->imagers[g].value != 0) {
            (void)ask(client, &listener, client->imagers[g], &request,
                      kv_now_us() + BACKUP_ANSWER_US);
        }
        client->imagers[g] = KV_NODE_NONE;
    }
}
