/* SPDX-License-Identifier: Apache-2.0 */
/* outlet: see the header. */
#include "client/gate/http/outlet.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/format/change.h"
#include "client/request/request.h"
#include "client/format/reserved.h"
#include "multicast/base/assert.h"

/* A piece is filled to this size, and stays below what CHUNK_HEAD can say. */
#define PIECE_BYTES 4096
#define CHUNK_HEAD  "0000\r\n"
#define LAST_CHUNK  "0\r\n\r\n"

/* A pointer in a queue, with the queue's spare room. */
#define REFERENCE_BYTES (4 * sizeof(void *))

static void add_text(struct kv_buffer *buffer, const char *text)
{
    kv_buffer_append(buffer, text, strlen(text));
}

void outlet_begin_event(struct kv_buffer *text, json_t *id, bool has_data)
{
    if (id != NULL) {
        add_text(text, "id: ");
        add_text(text, json_string_value(id));
        add_text(text, "\n");
    }
    add_text(text, has_data ? "data: " : "\n");
    json_decref(id);
}

struct outlet_event *outlet_event_new(const kv_watch *watch, const kv_change *change,
                                      size_t *total_bytes)
{
    const uint32_t count = kv_watch_positions(watch, NULL, 0);
    struct kv_buffer text = {0};
    if (change != NULL) {
        kv_buffer_append(&text, change->key.data, change->key.size);
        format_line_append(&text, kvctl_change_json(KVCTL_ENCODING_UTF8, change));
        add_text(&text, "\n");
    }
    const size_t bytes =
        sizeof(struct outlet_event) + count * sizeof(kv_watch_position) + text.size;
    struct outlet_event *event = kv_alloc(bytes);
    *event = (struct outlet_event){.references = 1,
                                   .bytes = bytes,
                                   .total_bytes = total_bytes,
                                   .made_us = kv_now_us(),
                                   .position_count = count};
    *total_bytes += bytes + REFERENCE_BYTES;
    (void)kv_watch_positions(watch, event->positions, count);
    if (change != NULL) {
        const uint8_t *copy = memcpy(event->positions + count, text.data, text.size);
        event->group = change->group;
        event->after = change->kind == KV_CHANGE_GAP ? change->first : change->index + 1;
        event->reserved = format_hides_change(change, /* all */ false);
        event->key = kv_slice_of(copy, change->key.size);
        event->data = kv_slice_of(copy + change->key.size, text.size - change->key.size);
    }
    kv_buffer_close(&text);
    return event;
}

void outlet_event_release(struct outlet_event *event)
{
    KV_ASSERT(event->references > 0);
    *event->total_bytes -= REFERENCE_BYTES;
    event->references--;
    if (event->references == 0) {
        *event->total_bytes -= event->bytes;
        kv_free(event);
    }
}

void outlet_advance(struct outlet *outlet, const kv_watch_position *positions, uint32_t count)
{
    KV_ASSERT(outlet->lag_bytes == 0); /* [HW3] the ids of queued events would skip them */
    outlet->start_count = MAX(outlet->start_count, count);
    for (uint32_t i = 0; i < count; i++) {
        outlet->start[i] = MAX(outlet->start[i], positions[i].index);
    }
}

void outlet_add(struct outlet *outlet, struct outlet_event *event)
{
    if (event->group == 0 || event->after > outlet->start[event->group - 1]) { /* [HW2] */
        event->references++;
        *event->total_bytes += REFERENCE_BYTES;
        outlet->lag_bytes += event->bytes;
        kv_buffer_append(&outlet->queue, (const void *)&event, sizeof(void *));
    }
}

static struct outlet_event *first_event(const struct outlet *outlet)
{
    struct outlet_event *event = NULL;
    memcpy((void *)&event, outlet->queue.data + outlet->taken, sizeof(void *));
    return event;
}

static void drop_first_event(struct outlet *outlet)
{
    struct outlet_event *event = first_event(outlet);
    outlet->lag_bytes -= event->bytes;
    outlet_event_release(event);
    outlet->copied = 0;
    outlet->taken += sizeof(void *);
    if (2 * outlet->taken >= outlet->queue.size) {
        outlet->queue.size -= outlet->taken;
        memmove(outlet->queue.data, outlet->queue.data + outlet->taken, outlet->queue.size);
        outlet->taken = 0;
    }
}

/* [HW3] */
static json_t *id_of(const struct outlet *outlet, const struct outlet_event *event)
{
    kv_watch_position positions[KV_GROUPS_MAX];
    const uint32_t count = MAX(outlet->start_count, event->position_count);
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t index = i < event->position_count ? event->positions[i].index : 0;
        positions[i] = (kv_watch_position){i + 1, MAX(index, outlet->start[i])};
    }
    return format_position_list_json(positions, count);
}

static void fill_piece(struct outlet *outlet)
{
    struct kv_buffer *piece = &outlet->piece;
    kv_buffer_clear(piece);
    outlet->sent = 0;
    add_text(piece, outlet->link.chunked ? CHUNK_HEAD : "");
    while (outlet->lag_bytes > 0 && piece->size < PIECE_BYTES) {
        const struct outlet_event *event = first_event(outlet);
        const size_t size = MIN(event->data.size - outlet->copied, PIECE_BYTES);
        if (outlet->copied == 0) {
            outlet_begin_event(piece, id_of(outlet, event), size > 0);
        }
        if (size > 0) {
            kv_buffer_append(piece, event->data.data + outlet->copied, size);
        }
        outlet->copied += size;
        if (outlet->copied == event->data.size) {
            drop_first_event(outlet);
        }
    }
    if (outlet->link.chunked) {
        char head[sizeof CHUNK_HEAD];
        KV_ASSERT(piece->size <= UINT16_MAX);
        (void)snprintf(head, sizeof head, "%04x\r\n",
                       (unsigned)(uint16_t)(piece->size - strlen(CHUNK_HEAD)));
        memcpy(piece->data, head, sizeof head - 1);
        add_text(piece, "\r\n");
    }
}

/* Returns the bytes sent, 0 if the socket is full, or less after a failure. */
static ssize_t send_some(const struct outlet_link *link, const void *bytes, size_t size)
{
    if (link->tls != NULL) {
        const ssize_t sent = gnutls_record_send(link->tls, bytes, size);
        return sent == GNUTLS_E_AGAIN ? 0 : sent;
    }
    const ssize_t sent = send(link->socket, bytes, size, MSG_NOSIGNAL | MSG_DONTWAIT);
    return sent < 0 && errno == EAGAIN ? 0 : sent;
}

bool outlet_flush(struct outlet *outlet)
{
    while (outlet->sent < outlet->piece.size || outlet->lag_bytes > 0) {
        if (outlet->sent == outlet->piece.size) {
            fill_piece(outlet);
        }
        const ssize_t sent = send_some(&outlet->link, outlet->piece.data + outlet->sent,
                                       outlet->piece.size - outlet->sent);
        if (sent <= 0) {
            outlet->blocked_us = outlet->blocked_us == 0 ? kv_now_us() : outlet->blocked_us;
            return sent == 0;
        }
        outlet->sent += (size_t)sent;
        outlet->blocked_us = 0;
    }
    kv_buffer_close(&outlet->piece);
    kv_buffer_close(&outlet->queue);
    outlet->sent = 0;
    return true;
}

void outlet_close(struct outlet *outlet, bool in_order)
{
    if (in_order && outlet->link.chunked && outlet->blocked_us == 0) {
        (void)send_some(&outlet->link, LAST_CHUNK, strlen(LAST_CHUNK));
    }
    while (outlet->lag_bytes > 0) {
        drop_first_event(outlet);
    }
    kv_buffer_close(&outlet->piece);
    kv_buffer_close(&outlet->queue);
    if (outlet->link.tls != NULL) {
        sem_post(outlet->link.ended);
    } else {
        close(outlet->link.socket);
    }
}
