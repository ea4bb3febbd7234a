/* SPDX-License-Identifier: Apache-2.0 */
/* kv_stream: merges the partitions' answers to a watch. kv_stream.h explains barriers and gaps, and
 * states the rules WS1 to WS4. */
#include "client/lib/watch/kv_stream.h"

#include "multicast/base/assert.h"

/* A stream's position relative to its next barrier. */
enum stage {
    STAGE_FREE,   /* there is no barrier, or a change precedes it */
    STAGE_WITHIN, /* the changes of its command are next */
    STAGE_AFTER,  /* the command's changes have been delivered */
};

static enum stage stage_of(const struct kv_stream *stream, struct wire_barrier *ret)
{
    kv_slice barriers = stream->barriers;
    kv_slice changes = stream->changes;
    struct wire_change change;
    if (!wire_barriers_take(&barriers, ret)) {
        return STAGE_FREE;
    }
    const uint64_t next = wire_changes_take(&changes, &change) ? change.index : stream->next;
    if (next < ret->index) {
        return STAGE_FREE;
    }
    return next < wire_barrier_end(ret) ? STAGE_WITHIN : STAGE_AFTER;
}

static bool has_reached(const struct kv_stream *stream, kv_timestamp timestamp, enum stage wanted)
{
    struct wire_barrier next;
    if (kv_timestamp_compare(stream->passed, timestamp) >= 0) {
        return true;
    }
    const enum stage stage = stage_of(stream, &next);
    const int order = stage == STAGE_FREE ? -1 : kv_timestamp_compare(next.timestamp, timestamp);
    return order > 0 || (order == 0 && stage >= wanted);
}

static bool partners_have_reached(const struct kv_stream *streams, uint32_t count,
                                  const struct wire_barrier *barrier, enum stage stage, bool past)
{
    for (uint64_t left = barrier->partners.bits; left != 0; left &= left - 1) {
        /* Group 0 is the oracle, which is never a partner, so partition g has stream g - 1. */
        const uint32_t i = (uint32_t)__builtin_ctzll(left) - 1;
        if (i >= count ||
            !(has_reached(&streams[i], barrier->timestamp, stage) || (past && streams[i].silent))) {
            return false;
        }
    }
    return true;
}

/* Finish the current answer if all its changes have been returned and the stream is not waiting to
 * pass a barrier. The stream is then empty, so the caller requests the next answer. */
static void maybe_finish(struct kv_stream *stream)
{
    struct wire_barrier barrier;
    if (stream->changes.size == 0 && stage_of(stream, &barrier) != STAGE_AFTER) {
        /* If the answer ended among a barrier's changes, the next answer repeats that barrier. */
        stream->barriers.size = 0;
        stream->position = stream->next > stream->position ? stream->next : stream->position;
    }
}

/* Find the latest barrier that the gap has skipped, and store its timestamp in `hidden`. The first
 * answer after a gap begins with the barriers that lie before the stream's new position.
 *
 * A replica sends a barrier without partners for two reasons (kv_barriers_read). At the start of an
 * answer, it replaces all older barriers that the replica no longer stores, so it counts as
 * skipped. After the changes, it only reports how far the replica has delivered, and does not
 * count. */
static void close_gap(struct kv_stream *stream)
{
    kv_slice changes = stream->changes;
    struct wire_change change;
    struct wire_barrier barrier;
    const bool has_change = wire_changes_take(&changes, &change);
    for (kv_slice rest = stream->barriers; wire_barriers_take(&rest, &barrier);) {
        const bool is_cursor = barrier.partners.bits == 0 && has_change &&
                               kv_timestamp_compare(barrier.timestamp, change.version) >= 0;
        if (is_cursor || wire_barrier_end(&barrier) > stream->position) {
            break;
        }
        stream->hidden = barrier.timestamp;
    }
    stream->gap.to = stream->position;
    stream->gap_state = KV_GAP_WAITS;
}

void kv_stream_fill(struct kv_stream *stream, const struct wire_watch_reply *reply)
{
    stream->quiet = reply->changes.size == 0 && reply->next <= stream->position;
    kv_buffer_clear(&stream->answer);
    kv_buffer_append(&stream->answer, reply->changes.data, reply->changes.size);
    kv_buffer_append(&stream->answer, reply->barriers.data, reply->barriers.size);
    stream->changes = kv_slice_of(stream->answer.data, reply->changes.size);
    if (reply->barriers.size > 0) {
        stream->barriers =
            kv_slice_of(stream->answer.data + reply->changes.size, reply->barriers.size);
    }
    stream->next = reply->next;
    if (stream->position == 0 && reply->changes.size == 0) {
        stream->position = reply->next;
    }
    if (stream->gap_state == KV_GAP_OPEN) {
        close_gap(stream);
    }
    maybe_finish(stream);
}

void kv_streams_skip(struct kv_stream *streams, uint32_t count, uint32_t i, uint64_t first)
{
    struct kv_stream *stream = &streams[i];
    KV_ASSERT(kv_stream_is_empty(stream));
    if (stream->gap_state == KV_GAP_NONE) {
        stream->gap.from = stream->position;
        for (uint32_t other = 0; other < count; other++) {
            streams[other].quiet = false;
        }
    }
    stream->gap_state = KV_GAP_OPEN;
    stream->quiet = false;
    stream->position = first;
}

/* [kv_stream.h, WS4] Return true if this stream reaches the barrier too late: a partner has already
 * reported a gap that skipped the barrier, and the watcher has received a change since then. That
 * change may have overwritten a newer value that the watcher read after the gap. */
static bool is_late_at(const struct kv_stream *streams, uint32_t count,
                       const struct wire_barrier *barrier)
{
    bool is_hidden = false;
    bool has_given = false;
    for (uint32_t i = 0; i < count; i++) {
        const bool is_partner =
            kv_group_set_has(barrier->partners, (kv_group_id){(uint16_t)(i + 1)});
        is_hidden = is_hidden || (is_partner && streams[i].gap_state == KV_GAP_NONE &&
                                  kv_timestamp_compare(barrier->timestamp, streams[i].hidden) <= 0);
        has_given = has_given || streams[i].has_given;
    }
    return is_hidden && has_given;
}

/* [kv_stream.h, WS2] Move the stream past its next barrier, once it and all its partners have
 * returned the changes of the barrier's command. Return true if it has moved. */
static bool maybe_pass(struct kv_stream *streams, uint32_t count, struct kv_stream *stream)
{
    struct wire_barrier barrier;
    if (stage_of(stream, &barrier) != STAGE_AFTER ||
        !partners_have_reached(streams, count, &barrier, STAGE_AFTER,
                               wire_barrier_end(&barrier) <= stream->position)) {
        return false;
    }
    if (stream->gap_state == KV_GAP_NONE && stream->position < wire_barrier_end(&barrier) &&
        is_late_at(streams, count, &barrier)) {
        stream->gap = (struct kv_gap){stream->position, wire_barrier_end(&barrier)};
        stream->gap_state = KV_GAP_WAITS;
        stream->position = stream->gap.to;
    }
    (void)wire_barriers_take(&stream->barriers, &barrier);
    stream->passed = barrier.timestamp;
    maybe_finish(stream);
    return true;
}

void kv_streams_advance(struct kv_stream *streams, uint32_t count)
{
    for (bool moved = true; moved;) {
        moved = false;
        for (uint32_t i = 0; i < count; i++) {
            moved = maybe_pass(streams, count, &streams[i]) || moved;
        }
    }
}

bool kv_streams_take(struct kv_stream *streams, uint32_t count, uint32_t i, struct wire_change *ret)
{
    struct kv_stream *stream = &streams[i];
    struct wire_barrier barrier;
    const enum stage stage = stage_of(stream, &barrier);
    const bool may_go = /* [kv_stream.h, WS1] the other streams must have given all before it */
        stage == STAGE_FREE ||
        (stage == STAGE_WITHIN &&
         partners_have_reached(streams, count, &barrier, STAGE_WITHIN, /* past */ false));
    if (!may_go || stream->gap_state != KV_GAP_NONE || !wire_changes_take(&stream->changes, ret)) {
        return false;
    }
    stream->position = ret->index + 1;
    stream->has_given = true;
    maybe_finish(stream);
    return true;
}

/* [kv_stream.h, WS3] Return true if the stream has returned all its changes up to the timestamp
 * `hidden`. An idle partition may never reach that timestamp, so an answer without new changes also
 * counts. */
static bool has_given_all_before(const struct kv_stream *stream, kv_timestamp hidden)
{
    return has_reached(stream, hidden, STAGE_AFTER) ||
           (stream->quiet && kv_stream_is_empty(stream));
}

bool kv_streams_take_gap(struct kv_stream *streams, uint32_t count, uint32_t i, struct kv_gap *ret)
{
    struct kv_stream *stream = &streams[i];
    if (stream->gap_state != KV_GAP_WAITS) {
        return false;
    }
    bool is_last = kv_timestamp_compare(stream->passed, stream->hidden) >= 0;
    for (uint32_t other = 0; other < count && is_last; other++) {
        is_last = streams[other].silent || has_given_all_before(&streams[other], stream->hidden);
    }
    if (!is_last && !stream->overdue) {
        return false;
    }
    for (uint32_t other = 0; other < count; other++) {
        streams[other].has_given = false;
    }
    stream->gap_state = KV_GAP_NONE;
    *ret = stream->gap;
    return true;
}

bool kv_streams_await(const struct kv_stream *streams, uint32_t count, uint32_t i)
{
    bool awaits = streams[i].gap_state == KV_GAP_OPEN;
    for (uint32_t other = 0; other < count && !awaits; other++) {
        awaits = streams[other].gap_state == KV_GAP_WAITS &&
                 !has_given_all_before(&streams[i], streams[other].hidden);
    }
    return awaits;
}

bool kv_streams_are_settled(const struct kv_stream *streams, uint32_t count)
{
    kv_timestamp hidden = {0};
    bool settled = true;
    for (uint32_t i = 0; i < count; i++) {
        hidden = kv_timestamp_compare(streams[i].hidden, hidden) > 0 ? streams[i].hidden : hidden;
    }
    for (uint32_t i = 0; i < count && settled; i++) {
        settled = streams[i].gap_state == KV_GAP_NONE && has_given_all_before(&streams[i], hidden);
    }
    return settled;
}

void kv_stream_close(struct kv_stream *stream)
{
    kv_buffer_close(&stream->answer);
}
