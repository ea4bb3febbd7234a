/* SPDX-License-Identifier: Apache-2.0 */
/* source: see the header. */
#include "client/gate/access/source.h"

#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "client/format/change.h"
#include "client/format/line.h"
#include "client/format/reserved.h"
#include "client/lib/kv_watch.h"
#include "multicast/base/assert.h"

/* These limit the bytes that one iteration takes from a feed. Many watchers get several events in
 * each send. */
#define ITERATION_BYTES_MAX     ((size_t)256 * 1024)
#define ITERATION_WATCHER_BYTES ((size_t)512)

static struct feeds_positions indexes_of(const kv_watch_position *positions, uint32_t count)
{
    struct feeds_positions indexes = {.count = count};
    for (uint32_t i = 0; i < count; i++) {
        indexes.of[i] = positions[i].index;
    }
    return indexes;
}

struct feeds_positions gate_positions_of(const struct request_watch_query *query)
{
    return indexes_of(query->positions, query->position_count);
}

/* A wide feed for previous values must stay within the prefix under which they are kept. */
uint64_t gate_variant_of(const struct request_watch *listing)
{
    const uint64_t kept =
        XXH3_64bits(kv_watch_prefix(listing->watch).data, kv_watch_kept_size(listing->watch));
    return (listing->previous ? kept << 2 | 2 : 0) | (listing->ordered != NULL);
}

void gate_source_destroy(struct gate_source **source)
{
    if (*source != NULL) {
        request_watch_close(&(*source)->listing);
        gate_account_give((*source)->account, &(*source)->client);
        kv_buffer_close(&(*source)->prefix);
        kv_free(*source);
        *source = NULL;
    }
}

struct gate_source *gate_source_new(struct gate_account *account, struct request_watch_query asked,
                                    struct feeds_choice choice)
{
    struct gate_source *source = kv_alloc_zero(1, sizeof *source);
    kv_buffer_append(&source->prefix, asked.prefix.data, choice.prefix_size);
    source->feed.user = account;
    source->feed.prefix = kv_buffer_slice(&source->prefix);
    source->feed.wide = choice.wide;
    source->account = account;
    source->due = true;
    source->due_us = UINT64_MAX;
    asked.prefix.size = choice.prefix_size;
    asked.all = true;
    asked.buffer_bytes = 0;
    if (gate_account_take(account, &source->client) != KV_OK ||
        request_watch_open(&source->listing, source->client, &asked) != KV_OK) {
        gate_source_destroy(&source);
        return NULL;
    }
    source->feed.variant = gate_variant_of(&source->listing);
    return source;
}

/* Complete the event with where the watch is, and step the core. */
static void tell(struct gate_source *source, struct feeds *feeds, struct feeds_event event)
{
    const kv_ordered *ordered = source->listing.ordered;
    kv_watch_position of_watch[KV_GROUPS_MAX];
    struct feeds_positions positions =
        indexes_of(of_watch, kv_watch_positions(source->listing.watch, of_watch, KV_GROUPS_MAX));
    struct kv_buffer exceptions = {0};
    if (ordered != NULL) {
        struct token token;
        kv_ordered_place(ordered, &token);
        positions = (struct feeds_positions){.count = token.count};
        for (uint32_t i = 0; i < token.count; i++) {
            positions.of[i] = token.of[i].first;
        }
        token_append_exceptions(&token, &exceptions);
        event.held_bytes = kv_ordered_held_bytes(ordered);
        event.is_stalled = source->listing.silent != 0;
    }
    event.now_us = kv_now_us();
    event.feed = &source->feed;
    event.positions = &positions;
    event.exceptions = kv_buffer_slice(&exceptions);
    feeds_step(feeds, &event);
    kv_buffer_close(&exceptions);
}

/* This frees the JSON, which becomes the change's data. */
static void tell_json(struct gate_source *source, struct feeds *feeds, struct feeds_change change,
                      json_t *json)
{
    struct kv_buffer text = {0};
    format_line_append(&text, json);
    kv_buffer_append(&text, "\n", 1);
    change.data = kv_buffer_slice(&text);
    tell(source, feeds, (struct feeds_event){FEEDS_CHANGE, .change = change});
    kv_buffer_close(&text);
}

static void tell_change(struct gate_source *source, struct feeds *feeds, const kv_change *change)
{
    tell_json(source, feeds,
              (struct feeds_change){.group = change->group,
                                    .after = change->kind == KV_CHANGE_GAP ? change->first
                                                                           : change->index + 1,
                                    .reserved = format_hides_change(change, /* all */ false),
                                    .key = format_slice(change->key)},
              request_watch_change_json(&source->listing, KVCTL_ENCODING_UTF8, change));
}

/* Append the part for change i of the transaction, unless no watcher may see it. Its text goes to
 * `text`, which may still move, so the part gets only the size. */
static void add_part(const struct request_watch *listing, uint32_t i, struct kv_buffer *parts,
                     struct kv_buffer *text)
{
    const kv_commit_change *change = &listing->commit.changes[i];
    const kv_watch_position at = kv_ordered_position_of(listing->ordered, i);
    struct feeds_change part = {.group = at.group,
                                .after = at.index + 1,
                                .reserved = format_hides_commit_change(change, /* all */ false),
                                .key = format_slice(change->key),
                                .data = format_slice(change->to),
                                .is_range = change->kind == KV_COMMIT_DELETED_RANGE};
    if (format_hides_commit_change(change, /* all */ true)) {
        return;
    }
    if (!part.is_range) {
        const size_t before = text->size;
        format_line_append(
            text, format_commit_change_json(KVCTL_ENCODING_UTF8, change, listing->previous));
        text->size -= strlen("\n");
        part.data.size = text->size - before;
    }
    kv_buffer_append(parts, &part, sizeof part);
}

static void tell_commit(struct gate_source *source, struct feeds *feeds)
{
    const struct request_watch *listing = &source->listing;
    struct kv_buffer text = {0};
    struct kv_buffer list = {0};
    format_line_append(&text, format_commit_json(&listing->commit));
    text.size -= strlen(GATE_TRANSACTION_END) - strlen("\n");
    const size_t head_size = text.size;
    for (uint32_t i = 0; i < listing->commit.count; i++) {
        add_part(listing, i, &list, &text);
    }
    struct feeds_change *parts = (void *)list.data;
    const uint32_t count = (uint32_t)(list.size / sizeof *parts);
    KV_ASSERT(count > 0); /* Otherwise the transaction would have been hidden. */
    const uint8_t *next = text.data + head_size;
    for (uint32_t i = 0; i < count; i++) {
        if (!parts[i].is_range) {
            parts[i].data.data = next;
            next += parts[i].data.size;
        }
    }
    tell(source, feeds,
         (struct feeds_event){FEEDS_CHANGE, .change.data = kv_slice_of(text.data, head_size),
                              .parts = parts, .part_count = count});
    kv_buffer_close(&text);
    kv_buffer_close(&list);
}

/* An ordered watch gives nothing while a partition is silent, so its watchers hear why. */
static void rest(struct gate_source *source, struct feeds *feeds)
{
    struct request_watch *listing = &source->listing;
    source->due = kv_client_timeout_ms(source->client) == 0 || listing->status != KV_OK;
    if (listing->ordered != NULL) {
        source->due_us = kv_ordered_due_us(listing->ordered);
        for (json_t *json; (json = request_watch_silence_json(listing)) != NULL;) {
            tell_json(source, feeds, (struct feeds_change){0}, json);
        }
    }
}

void gate_source_read(struct gate_source *source, struct feeds *feeds)
{
    size_t end_bytes = feeds->bytes + MAX(ITERATION_BYTES_MAX,
                                          ITERATION_WATCHER_BYTES * source->feed.watcher_count);
    if (!gate_account_check(source->account, source->client) || source->listing.status != KV_OK) {
        feeds_step(feeds,
                   &(struct feeds_event){FEEDS_END, .feed = &source->feed, .in_order = true});
        return;
    }
    source->due = true;
    while (feeds->bytes < end_bytes) {
        kv_change change;
        const enum request_watched watched =
            request_watch_next(&source->listing, /* timeout_ms */ 0, &change);
        if (watched == REQUEST_WATCHED_CHANGE) {
            tell_change(source, feeds, &change);
        } else if (watched == REQUEST_WATCHED_COMMIT && source->listing.commit.gap) {
            const kv_watch_position end = kv_ordered_position_of(source->listing.ordered, 0);
            tell_json(source, feeds, (struct feeds_change){end.group, end.index, .ends = true},
                      request_watch_commit_json(&source->listing, KVCTL_ENCODING_UTF8));
            return;
        } else if (watched == REQUEST_WATCHED_COMMIT) {
            tell_commit(source, feeds);
        } else if (watched == REQUEST_WATCHED_HIDDEN) {
            end_bytes -= MIN(end_bytes, ITERATION_WATCHER_BYTES);
        } else {
            rest(source, feeds);
            break;
        }
    }
    tell(source, feeds, (struct feeds_event){.kind = FEEDS_MOVED});
}
