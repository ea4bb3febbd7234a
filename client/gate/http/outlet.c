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
#include "client/format/line.h"
#include "client/format/reserved.h"
#include "client/gate/access/source.h"
#include "multicast/base/assert.h"

/* A piece is filled to this size, and stays below what CHUNK_HEAD can say. */
#define PIECE_BYTES 4096
#define CHUNK_HEAD  "0000\r\n"
#define LAST_CHUNK  "0\r\n\r\n"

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

static json_t *token_json(const struct outlet *outlet, const struct feeds_positions *id)
{
    const struct feeds_item *item = feeds_first(&outlet->watcher);
    struct kv_buffer text = {0};
    struct token token;
    if (item->change.ends) {
        return json_string("");
    }
    token.count = id->count;
    for (uint32_t i = 0; i < id->count; i++) {
        token.of[i] = (struct token_place){.first = id->of[i]};
    }
    token_append_positions(&token, outlet->watcher.prefix, &text);
    kv_buffer_append(&text, item->exceptions.data, item->exceptions.size);
    json_t *json = json_stringn_nocheck((const char *)text.data, text.size);
    kv_buffer_close(&text);
    return json;
}

static json_t *id_of_first(const struct outlet *outlet)
{
    struct feeds_positions id;
    kv_watch_position positions[KV_GROUPS_MAX];
    feeds_id_of_first(&outlet->watcher, &id);
    if (outlet->is_ordered) {
        return token_json(outlet, &id);
    }
    for (uint32_t i = 0; i < id.count; i++) {
        positions[i] = (kv_watch_position){i + 1, id.of[i]};
    }
    return format_position_list_json(positions, id.count);
}

/* Return whether the data are now whole. */
static bool copy_data(struct outlet *outlet, kv_slice data)
{
    const size_t size = MIN(data.size - outlet->copied, PIECE_BYTES);
    if (size > 0) {
        kv_buffer_append(&outlet->piece, data.data + outlet->copied, size);
    }
    outlet->copied = outlet->copied + size == data.size ? 0 : outlet->copied + size;
    return outlet->copied == 0;
}

/* The feed's prefix may be shorter than the watcher's. */
static void add_range(struct outlet *outlet, const struct feeds_change *part)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct wire_range cut =
        wire_range_common((struct wire_range){part->key, part->data},
                          wire_range_of_prefix(outlet->watcher.prefix, room));
    const kv_commit_change change = {
        .kind = KV_COMMIT_DELETED_RANGE, .key = format_bytes(cut.from), .to = format_bytes(cut.to)};
    format_line_append(&outlet->piece, format_commit_change_json(KVCTL_ENCODING_UTF8, &change,
                                                                 /* previous */ false));
    outlet->piece.size -= strlen("\n");
}

/* [HW6] Return whether the part is done with. */
static bool copy_part(struct outlet *outlet, const struct feeds_change *part)
{
    if (!feeds_wants(&outlet->watcher, part)) {
        return true;
    }
    if (outlet->copied == 0) {
        add_text(&outlet->piece, outlet->has_part ? "," : "");
        outlet->has_part = true;
    }
    if (part->is_range) {
        add_range(outlet, part);
        return true;
    }
    return copy_data(outlet, part->data);
}

/* Copy some more of the first item, and return whether it is now whole. */
static bool copy_item(struct outlet *outlet)
{
    const struct feeds_item *item = feeds_first(&outlet->watcher);
    if (outlet->part == 0 && outlet->copied == 0) {
        outlet_begin_event(&outlet->piece, id_of_first(outlet), item->change.data.size > 0);
    }
    outlet->part += outlet->part == 0 ? copy_data(outlet, item->change.data)
                                      : copy_part(outlet, &item->parts[outlet->part - 1]);
    if (outlet->part <= item->part_count) {
        return false;
    }
    add_text(&outlet->piece, item->part_count > 0 ? GATE_TRANSACTION_END : "");
    outlet->part = 0;
    outlet->has_part = false;
    return true;
}

static void fill_piece(struct outlet *outlet, struct feeds *feeds)
{
    struct kv_buffer *piece = &outlet->piece;
    kv_buffer_clear(piece);
    outlet->sent = 0;
    add_text(piece, outlet->link.chunked ? CHUNK_HEAD : "");
    while (outlet->watcher.lag_bytes > 0 && piece->size < PIECE_BYTES) {
        if (copy_item(outlet)) {
            feeds_step(feeds, &(struct feeds_event){FEEDS_TAKEN, .watcher = &outlet->watcher});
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

void outlet_flush(struct outlet *outlet, struct feeds *feeds, uint64_t now_us)
{
    struct feeds_event event = {FEEDS_SENT, now_us, .watcher = &outlet->watcher};
    while (!event.blocked && (outlet->sent < outlet->piece.size || outlet->watcher.lag_bytes > 0)) {
        if (outlet->sent == outlet->piece.size) {
            fill_piece(outlet, feeds);
        }
        const ssize_t sent = send_some(&outlet->link, outlet->piece.data + outlet->sent,
                                       outlet->piece.size - outlet->sent);
        event.kind = sent < 0 ? FEEDS_LEAVE : FEEDS_SENT;
        event.blocked = sent <= 0;
        event.moved = event.moved || sent > 0;
        outlet->sent += sent > 0 ? (size_t)sent : 0;
    }
    if (!event.blocked) {
        kv_buffer_close(&outlet->piece);
        outlet->sent = 0;
    }
    feeds_step(feeds, &event);
}

void outlet_close(struct outlet *outlet, bool in_order)
{
    if (in_order && outlet->link.chunked) {
        (void)send_some(&outlet->link, LAST_CHUNK, strlen(LAST_CHUNK));
    }
    kv_buffer_close(&outlet->piece);
    if (outlet->link.tls != NULL) {
        sem_post(outlet->link.ended);
    } else {
        close(outlet->link.socket);
    }
}
