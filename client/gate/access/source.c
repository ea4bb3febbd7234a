/* SPDX-License-Identifier: Apache-2.0 */
/* source: see the header. */
#include "client/gate/access/source.h"

#include <sys/param.h>

#include "client/format/change.h"
#include "client/format/line.h"
#include "client/format/reserved.h"

/* What one turn takes from a feed. Many watchers get several events in each send. */
#define TURN_BYTES_MAX     ((size_t)256 * 1024)
#define TURN_WATCHER_BYTES ((size_t)512)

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
    asked.prefix.size = choice.prefix_size;
    asked.all = true;
    asked.buffer_bytes = 0;
    if (gate_account_take(account, &source->client) != KV_OK ||
        request_watch_open(&source->listing, source->client, &asked) != KV_OK) {
        gate_source_destroy(&source);
    }
    return source;
}

/* `change` is NULL if the watch has only moved. */
static void tell(struct gate_source *source, struct feeds *feeds, const kv_change *change)
{
    kv_watch_position of_watch[KV_GROUPS_MAX];
    const struct feeds_positions positions =
        indexes_of(of_watch, kv_watch_positions(source->listing.watch, of_watch, KV_GROUPS_MAX));
    struct feeds_event event = {FEEDS_MOVED, kv_now_us(), &source->feed, .positions = &positions};
    struct kv_buffer text = {0};
    if (change != NULL) {
        format_line_append(&text, format_change_json(KVCTL_ENCODING_UTF8, change));
        kv_buffer_append(&text, "\n", 1);
        event.kind = FEEDS_CHANGE;
        event.change = (struct feeds_change){
            change->group, change->kind == KV_CHANGE_GAP ? change->first : change->index + 1,
            format_hides_change(change, /* all */ false), format_slice(change->key),
            kv_buffer_slice(&text)};
    }
    feeds_step(feeds, &event);
    kv_buffer_close(&text);
}

void gate_source_read(struct gate_source *source, struct feeds *feeds)
{
    size_t end_bytes =
        feeds->bytes + MAX(TURN_BYTES_MAX, TURN_WATCHER_BYTES * source->feed.watcher_count);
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
            tell(source, feeds, &change);
        } else if (watched == REQUEST_WATCHED_HIDDEN) {
            end_bytes -= MIN(end_bytes, TURN_WATCHER_BYTES);
        } else {
            source->due = kv_client_timeout_ms(source->client) == 0;
            break;
        }
    }
    tell(source, feeds, /* change */ NULL);
}
