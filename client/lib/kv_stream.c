/* SPDX-License-Identifier: Apache-2.0 */
/* kv_stream: see the header. */
#include "client/lib/kv_stream.h"

/* Where a stream stands with respect to its next barrier. */
enum stage {
    STAGE_FREE,   /* there is none, or a change before it */
    STAGE_WITHIN, /* the changes of its command are next */
    STAGE_AFTER,  /* they have been given */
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
        const uint32_t i = (uint32_t)__builtin_ctzll(left) - 1; /* the oracle is never one */
        if (i >= count ||
            !(has_reached(&streams[i], barrier->timestamp, stage) || (past && streams[i].silent))) {
            return false;
        }
    }
    return true;
}

/* When the changes are used up, the answer may have nothing more to wait for. */
static void maybe_finish(struct kv_stream *stream)
{
    struct wire_barrier barrier;
    if (stream->changes.size == 0 && stage_of(stream, &barrier) != STAGE_AFTER) {
        stream->barriers.size = 0; /* one that the answer ends in comes again with the next */
        stream->position = stream->next > stream->position ? stream->next : stream->position;
    }
}

void kv_stream_fill(struct kv_stream *stream, const struct wire_watch_reply *reply)
{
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
    maybe_finish(stream);
}

/* [W2] */
static bool maybe_pass(struct kv_stream *streams, uint32_t count, struct kv_stream *stream)
{
    struct wire_barrier barrier;
    if (stage_of(stream, &barrier) != STAGE_AFTER ||
        !partners_have_reached(streams, count, &barrier, STAGE_AFTER,
                               wire_barrier_end(&barrier) <= stream->position)) {
        return false;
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
    const bool may_go = /* [W1] */
        stage == STAGE_FREE ||
        (stage == STAGE_WITHIN &&
         partners_have_reached(streams, count, &barrier, STAGE_WITHIN, /* past */ false));
    if (!may_go || !wire_changes_take(&stream->changes, ret)) {
        return false;
    }
    stream->position = ret->index + 1;
    maybe_finish(stream);
    return true;
}

void kv_stream_close(struct kv_stream *stream)
{
    kv_buffer_close(&stream->answer);
}
