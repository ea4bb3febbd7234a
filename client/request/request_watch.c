/* SPDX-License-Identifier: Apache-2.0 */
/* request_watch: see the header. A collected change is its kv_change and its details, then
 * its key, its value and its previous value. */
#include "client/request/request_watch.h"

#include "client/format/change.h"
#include "client/format/json.h"
#include "client/format/operation.h"
#include "client/format/reserved.h"
#include "client/lib/history/kv_past.h"
#include "client/lib/kv_watch.h"
#include "client/lib/snapshots/kv_moment.h"

#include <endian.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>

/* A partition that has not answered for so long is reported. An election takes less. */
#define SILENCE_MS 5000

/* While the owner writes to its reader, the keeper runs the client this often. */
#define KEEPER_TICK_US 50000

static kv_status open_ordered(struct request_watch *listing,
                              const struct request_watch_query *request)
{
    const bool is_history = request->history.until_us != 0;
    const bool looks_back = request->token == NULL && (is_history || request->since_us != 0);
    const unsigned flags =
        (request->previous ? KV_ORDERED_PREVIOUS : 0) | (is_history ? KV_ORDERED_HISTORY : 0);
    uint8_t room[KV_KEY_BYTES_MAX];
    if (is_history && request->history.until_us != UINT64_MAX &&
        request->prefix.size <= sizeof room &&
        kv_history_seek(listing->client, wire_range_of_prefix(format_slice(request->prefix), room),
                        request->history.until_us, &(struct token){0}) == KV_SNAPSHOT_TOO_OLD) {
        return KV_SNAPSHOT_TOO_OLD; /* An empty listing would claim that nothing had changed. */
    }
    struct token start = {.count = request->position_count};
    for (uint32_t i = 0; i < start.count; i++) {
        start.of[i].first = request->positions[i].index;
    }
    const kv_status status =
        start.count > 0
            ? kv_ordered_open_at(listing->client, request->prefix, &start, flags, &listing->ordered)
        : looks_back ? kv_ordered_open_since(listing->client, request->prefix, request->since_us,
                                             flags, &listing->ordered)
                     : kv_ordered_open(listing->client, request->prefix, listing->snapshot,
                                       request->token, flags, &listing->ordered);
    listing->watch = status == KV_OK ? kv_ordered_watch(listing->ordered) : NULL;
    return status;
}

static kv_status open_watch(struct request_watch *listing,
                            const struct request_watch_query *request)
{
    if (request->ordered) {
        return open_ordered(listing, request);
    }
    const kv_status status =
        listing->snapshot != NULL
            ? kv_snapshot_watch(listing->snapshot, request->prefix, &listing->watch)
            : kv_watch_open(listing->client, request->prefix, request->positions,
                            request->position_count, request->timeout_ms, &listing->watch);
    return status == KV_OK && request->previous ? kv_watch_ask_previous(listing->watch) : status;
}

kv_status request_watch_open(struct request_watch *listing, kv_client *client,
                             const struct request_watch_query *request)
{
    const kv_bytes prefix = request->prefix;
    struct kv_buffer end = {0};
    *listing = (struct request_watch){.client = client,
                                      .skips_reserved = !request->all && prefix.size == 0,
                                      .previous = request->previous,
                                      .history = request->history,
                                      .timeout_ms = request->timeout_ms,
                                      .bytes_max = request->buffer_bytes};
    if (request->buffer_bytes == 0) {
        return open_watch(listing, request);
    }
    format_prefix_end(prefix, &end);
    kv_status status = kv_snapshot_open(client, prefix, kv_bytes_of(end.data, end.size),
                                        KV_SNAPSHOT_FOR_WATCH, &listing->snapshot);
    kv_buffer_close(&end);
    if (status == KV_OK) {
        kv_snapshot_renew(listing->snapshot);
        status = open_watch(listing, request);
    }
    if (status == KV_OK) {
        listing->phase = REQUEST_WATCH_ROWS;
        listing->position_count =
            kv_watch_positions(listing->watch, listing->positions, KV_GROUPS_MAX);
        kv_cursor_init_prefix(&listing->rows, kv_read_snapshot, listing->snapshot, KV_OP_SCAN,
                              prefix);
    }
    return status;
}

static void collect(struct request_watch *listing)
{
    kv_change change;
    if (listing->ordered != NULL) {
        if (kv_ordered_held_bytes(listing->ordered) < listing->bytes_max / 2) {
            kv_ordered_collect(listing->ordered);
        }
        return;
    }
    while (listing->changes.size < listing->bytes_max &&
           kv_watch_next(listing->watch, /* timeout_ms */ 0, &change)) {
        const kv_change_details details = kv_watch_details(listing->watch);
        kv_buffer_append(&listing->changes, &change, sizeof change);
        kv_buffer_append(&listing->changes, &details, sizeof details);
        kv_buffer_append(&listing->changes, change.key.data, change.key.size);
        kv_buffer_append(&listing->changes, change.value.data, change.value.size);
        kv_buffer_append(&listing->changes, details.previous.data, details.previous.size);
    }
}

static void *keep(void *context)
{
    struct request_watch *listing = context;
    pthread_mutex_lock(&listing->keeper.mutex);
    while (!listing->keeper.stops) {
        const uint64_t due_us = kv_now_us() + KEEPER_TICK_US;
        const struct timespec due = {(time_t)(due_us / 1000000), (long)(due_us % 1000000 * 1000)};
        (void)pthread_cond_clockwait(&listing->keeper.stopped, &listing->keeper.mutex,
                                     CLOCK_MONOTONIC, &due);
        if (listing->keeper.has_client && !listing->keeper.stops) {
            (void)kv_client_run(listing->client, /* timeout_ms */ 0);
            collect(listing);
        }
    }
    pthread_mutex_unlock(&listing->keeper.mutex);
    return NULL;
}

static void start_keeper(struct request_watch *listing)
{
    sigset_t all;
    sigset_t before;
    listing->keeper.mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    listing->keeper.stopped = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    listing->keeper.runs = pthread_create(&listing->keeper.thread, NULL, keep, listing) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

/* Without a thread, a long pause loses the snapshot, and the listing fails with that cause. */
static void tell_keeper(struct request_watch *listing, bool has_client)
{
    if (listing->keeper.runs) {
        pthread_mutex_lock(&listing->keeper.mutex);
        listing->keeper.has_client = has_client;
        pthread_mutex_unlock(&listing->keeper.mutex);
    }
}

static void stop_keeper(struct request_watch *listing)
{
    if (listing->keeper.runs) {
        pthread_mutex_lock(&listing->keeper.mutex);
        listing->keeper.stops = true;
        pthread_cond_signal(&listing->keeper.stopped);
        pthread_mutex_unlock(&listing->keeper.mutex);
        pthread_join(listing->keeper.thread, NULL);
        listing->keeper.runs = false;
    }
}

void request_watch_lend(struct request_watch *listing)
{
    if (listing->phase == REQUEST_WATCH_ROWS) {
        tell_keeper(listing, /* has_client */ true);
    }
}

/* False: there is no further page, or it has failed. */
static bool turn_page(struct request_watch *listing)
{
    const kv_result *page = NULL;
    collect(listing);
    listing->row = 0;
    const bool has_rows = kv_cursor_next(&listing->rows, &page) && kv_result_count(page) > 0;
    if (has_rows && listing->rows.more && !listing->keeper.runs) {
        start_keeper(listing);
    }
    return has_rows;
}

static void give_row(struct request_watch *listing, kv_change *ret)
{
    const uint8_t *version = kv_result_version(listing->rows.page, listing->row).data;
    uint64_t clock = 0;
    memcpy(&clock, version, sizeof clock);
    *ret = (kv_change){.kind = KV_CHANGE_PUT,
                       .version = be64toh(clock),
                       .version_group = (uint32_t)version[8] << 8 | version[9],
                       .key = kv_result_key(listing->rows.page, listing->row),
                       .value = kv_result_value(listing->rows.page, listing->row)};
    listing->row++;
}

static void give_change(struct request_watch *listing, kv_change *ret)
{
    const uint8_t *at = listing->changes.data + listing->taken;
    memcpy(ret, at, sizeof *ret);
    memcpy(&listing->details, at + sizeof *ret, sizeof listing->details);
    at += sizeof *ret + sizeof listing->details;
    ret->key.data = at;
    ret->value.data = at + ret->key.size;
    at += ret->key.size + ret->value.size;
    listing->details.previous.data = at;
    listing->taken = (size_t)(at - listing->changes.data) + listing->details.previous.size;
    for (; listing->position_count < ret->group; listing->position_count++) { /* a new partition */
        listing->positions[listing->position_count] =
            (kv_watch_position){listing->position_count + 1, 1};
    }
    listing->positions[ret->group - 1].index =
        ret->kind == KV_CHANGE_GAP ? ret->first : ret->index + 1;
}

/* There may be millions of hidden keys, so the later pages begin after them. */
static void skip_hidden(struct request_watch *listing)
{
    const kv_slice to = format_slice(listing->rows.op.to);
    const kv_slice after = format_hidden_range(!listing->skips_reserved).to;
    kv_cursor_skip_to(&listing->rows, format_bytes(after));
    if (to.size > 0 && kv_slice_compare(after, to) >= 0) {
        listing->rows.more = false;
    }
}

static enum request_watched next_row(struct request_watch *listing, kv_change *ret)
{
    tell_keeper(listing, /* has_client */ false);
    while (listing->row < kv_result_count(listing->rows.page) || turn_page(listing)) {
        give_row(listing, ret);
        if (!format_hides_change(ret, !listing->skips_reserved)) {
            return REQUEST_WATCHED_ROW;
        }
        skip_hidden(listing);
    }
    stop_keeper(listing);
    listing->status = kv_cursor_finish(&listing->rows);
    if (listing->status != KV_OK) {
        return REQUEST_WATCHED_FAILED;
    }
    kv_snapshot_close(&listing->snapshot);
    listing->phase = REQUEST_WATCH_COLLECTED;
    return REQUEST_WATCHED_END;
}

bool request_watch_shows(const struct request_watch *listing, const kv_commit_change *change)
{
    const struct request_history *history = &listing->history;
    return !format_hides_commit_change(change, !listing->skips_reserved) &&
           (history->until_us == 0 || listing->commit.version <= history->until_us) &&
           (history->key_bytes == 0 || change->key.size == history->key_bytes);
}

static enum request_watched check_silence(struct request_watch *listing)
{
    const uint32_t partitions = kv_watch_positions(listing->watch, NULL, 0);
    for (uint32_t group = 1; group <= partitions; group++) {
        if (kv_ordered_silence_ms(listing->ordered, group) >=
            MAX(listing->timeout_ms, SILENCE_MS)) {
            listing->status = KV_UNAVAILABLE;
        }
    }
    return listing->status == KV_OK ? REQUEST_WATCHED_NONE : REQUEST_WATCHED_FAILED;
}

static enum request_watched next_commit(struct request_watch *listing, int timeout_ms)
{
    const kv_commit *commit = &listing->commit;
    if (!kv_ordered_next(listing->ordered, timeout_ms, &listing->commit)) {
        return listing->history.until_us != 0 ? check_silence(listing) : REQUEST_WATCHED_NONE;
    }
    if (listing->history.until_us != 0 && commit->count == 0 && !commit->gap) {
        listing->phase = REQUEST_WATCH_ENDED;
        return REQUEST_WATCHED_END;
    }
    listing->status = commit->gap ? KV_SNAPSHOT_TOO_OLD : KV_OK;
    bool is_shown = commit->gap;
    for (uint32_t i = 0; i < commit->count && !is_shown; i++) {
        is_shown = request_watch_shows(listing, &commit->changes[i]);
    }
    return is_shown ? REQUEST_WATCHED_COMMIT : REQUEST_WATCHED_HIDDEN;
}

static enum request_watched next_change(struct request_watch *listing, int timeout_ms,
                                        kv_change *ret)
{
    const kv_client *client = listing->client;
    if (listing->phase == REQUEST_WATCH_ENDED) {
        return REQUEST_WATCHED_FAILED;
    }
    if (listing->taken < listing->changes.size) {
        give_change(listing, ret);
        return REQUEST_WATCHED_CHANGE;
    }
    kv_buffer_close(&listing->changes);
    listing->phase = REQUEST_WATCH_LIVE;
    if (listing->commit.gap) {
        return REQUEST_WATCHED_FAILED;
    }
    if (kv_client_is_turned_away(client) ||
        (kv_client_is_orphaned(client) && listing->ordered == NULL) ||
        kv_client_is_out_of_memory(client)) {
        listing->status = kv_client_is_out_of_memory(client) ? KV_CLOSED : KV_REFUSED;
        return REQUEST_WATCHED_FAILED;
    }
    if (listing->ordered != NULL) {
        return next_commit(listing, timeout_ms);
    }
    if (!kv_watch_next(listing->watch, timeout_ms, ret)) {
        return REQUEST_WATCHED_NONE;
    }
    listing->details = kv_watch_details(listing->watch);
    return REQUEST_WATCHED_CHANGE;
}

enum request_watched request_watch_next(struct request_watch *listing, int timeout_ms,
                                        kv_change *ret)
{
    const enum request_watched listed = listing->phase == REQUEST_WATCH_ROWS
                                            ? next_row(listing, ret)
                                            : next_change(listing, timeout_ms, ret);
    return listed == REQUEST_WATCHED_CHANGE && format_hides_change(ret, !listing->skips_reserved)
               ? REQUEST_WATCHED_HIDDEN
               : listed;
}

json_t *request_watch_positions(const struct request_watch *listing)
{
    if (listing->phase == REQUEST_WATCH_ROWS) {
        return NULL;
    }
    if (listing->ordered != NULL) {
        return json_string(kv_ordered_token(listing->ordered));
    }
    if (listing->phase == REQUEST_WATCH_COLLECTED) {
        return format_position_list_json(listing->positions, listing->position_count);
    }
    kv_watch_position positions[KV_GROUPS_MAX];
    return format_position_list_json(positions,
                                     kv_watch_positions(listing->watch, positions, KV_GROUPS_MAX));
}

json_t *request_watch_change_json(const struct request_watch *listing, enum kvctl_encoding encoding,
                                  const kv_change *change)
{
    json_t *json = format_change_json(encoding, change);
    if (change->kind != KV_CHANGE_GAP) {
        format_add_details(json, encoding, change->kind == KV_CHANGE_DELETED, &listing->details,
                           listing->previous);
    }
    return json;
}

json_t *request_watch_commit_json(const struct request_watch *listing, enum kvctl_encoding encoding)
{
    const kv_commit *commit = &listing->commit;
    if (commit->gap) {
        json_t *json = format_event_json("gap");
        json_object_set_new(json, "message", json_string(kv_client_error(listing->client)));
        return json;
    }
    json_t *json = format_commit_json(commit);
    if (listing->history.until_us != 0) {
        json_object_set_new(json, "time", json_string(kv_time_text(commit->version).text));
    }
    for (uint32_t i = 0; i < commit->count; i++) {
        if (request_watch_shows(listing, &commit->changes[i])) {
            json_array_append_new(
                json_object_get(json, "changes"),
                format_commit_change_json(encoding, &commit->changes[i], listing->previous));
        }
    }
    return json;
}

json_t *request_watch_silence_json(struct request_watch *listing)
{
    const uint32_t partitions = kv_watch_positions(listing->watch, NULL, 0);
    for (uint32_t group = 1; group <= partitions; group++) {
        const uint64_t silence_ms = listing->ordered != NULL
                                        ? kv_ordered_silence_ms(listing->ordered, group)
                                        : kv_watch_silence_ms(listing->watch, group);
        const bool is_silent = silence_ms >= SILENCE_MS;
        if (is_silent != ((listing->silent >> group & 1) != 0)) {
            json_t *json = format_event_json(is_silent ? "silent" : "back");
            json_object_set_new(json, "group", json_integer(group));
            listing->silent ^= UINT64_C(1) << group;
            return json;
        }
    }
    return NULL;
}

bool request_watch_hand_over(const struct request_watch *listing, struct request_watch_query *ret)
{
    struct token token;
    if (listing->phase != REQUEST_WATCH_LIVE || listing->commit.gap ||
        listing->history.until_us != 0 || !kv_watch_is_confirmed(listing->watch)) {
        return false;
    }
    ret->token = NULL;
    ret->position_count = kv_watch_positions(listing->watch, ret->positions, KV_GROUPS_MAX);
    if (listing->ordered == NULL) {
        return true;
    }
    kv_ordered_place(listing->ordered, &token);
    ret->position_count = token.count;
    bool has_exception = false;
    for (uint32_t i = 0; i < token.count; i++) {
        ret->positions[i].index = token.of[i].first;
        has_exception = has_exception || token.of[i].given_end != 0;
    }
    return !has_exception && listing->silent == 0;
}

json_t *kvctl_row_json(enum kvctl_encoding encoding, const kv_change *row)
{
    json_t *json = format_change_json(encoding, row);
    json_object_set_new(json, "event", json_string("row"));
    json_object_del(json, "group");
    json_object_del(json, "index");
    return json;
}

void request_watch_close(struct request_watch *listing)
{
    stop_keeper(listing);
    kv_snapshot_close(&listing->snapshot);
    (void)kv_cursor_finish(&listing->rows);
    kv_buffer_close(&listing->changes);
    if (listing->ordered != NULL) {
        listing->watch = NULL;
        kv_ordered_close(&listing->ordered);
    }
    kv_watch_close(&listing->watch);
}
