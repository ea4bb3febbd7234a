/* SPDX-License-Identifier: Apache-2.0 */
/* kv_stream: merges the answers of all partitions to a watch, so that each key's changes stay in
 * order when the key passes from one partition to another. Pure; one thread at a time.
 *
 * A barrier (message_watch.h) is a command that may have passed keys between partitions. It stands
 * in the streams of all of them, and they meet at it twice:
 *
 * WS1. A stream gives the changes of that command once the others have given all before it.
 * WS2. A stream goes beyond it once the others have given its changes.
 *
 * All streams have their barriers in timestamp order, so they never wait in a circle. A stream
 * waits for no partition with which it has exchanged no keys.
 *
 * After a gap the watcher reads its keys again. An older change of a key that has moved into the
 * gap would then overwrite what it has read, and the newer change never comes. So:
 *
 * WS3. A gap is given once the other streams have given all changes before the barriers that it
 *     hides. A replica may have forgotten with whom it shared those, so all streams count.
 * WS4. That wait is limited. A stream that reaches such a barrier only later gives another gap. */
#ifndef CLIENT_LIB_WATCH_KV_STREAM_H
#define CLIENT_LIB_WATCH_KV_STREAM_H

#include "multicast/wire/message_watch.h"

enum kv_gap_state {
    KV_GAP_NONE,
    KV_GAP_OPEN,  /* the next answer will tell which barriers it hides */
    KV_GAP_WAITS, /* for the other streams */
};

/* Changes that are lost, from index `from` to before `to`. */
struct kv_gap {
    uint64_t from, to;
};

/* Zero-initialise. Stream i of an array is that of partition i + 1. */
struct kv_stream {
    uint64_t position;   /* index of the first change that has not been given; 0: not known yet */
    kv_timestamp passed; /* the timestamp of the last barrier that the stream has passed */
    /* Set by the caller: its partition has long been silent. Then barriers from before another
     * stream's position, which the watcher has probably passed already, do not wait for it. */
    bool silent;
    struct kv_buffer answer;
    kv_slice changes, barriers; /* the unread parts of the answer */
    uint64_t next;              /* the position after it */

    enum kv_gap_state gap_state;
    struct kv_gap gap;   /* the gap precedes all changes of the answer */
    kv_timestamp hidden; /* the stream's gaps hide barriers up to this timestamp */
    bool overdue;        /* set by the caller: its gap has waited long enough */
    bool quiet;          /* since the last gap began, it has had an answer with nothing new */
    bool has_given;      /* a change, since the last gap of any stream was given */
};

/* Return the position at which a new watch would resume without missing a change or a gap. */
static inline uint64_t kv_stream_resume_at(const struct kv_stream *stream)
{
    return stream->gap_state == KV_GAP_NONE ? stream->position : stream->gap.from;
}

/* Return true if the last answer is used up, so that the next one must be requested. */
static inline bool kv_stream_is_empty(const struct kv_stream *stream)
{
    return stream->changes.size == 0 && stream->barriers.size == 0;
}

/* Give an empty stream an answer CHANGES or NONE that the codec has checked; it is copied. */
void kv_stream_fill(struct kv_stream *stream, const struct wire_watch_reply *reply);

/* The partition of the empty streams[i] has nothing before index `first`; 0: before its present
 * position. A gap that has not been given yet grows. */
void kv_streams_skip(struct kv_stream *streams, uint32_t count, uint32_t i, uint64_t first);

/* Take all streams beyond the barriers that they may pass. */
void kv_streams_advance(struct kv_stream *streams, uint32_t count);

/* The next change of streams[i], valid until that is filled again. False: it has none, or waits. */
bool kv_streams_take(struct kv_stream *streams, uint32_t count, uint32_t i,
                     struct wire_change *ret);

/* The gap of streams[i]. False: it has none, or that waits. Advance the streams first. */
bool kv_streams_take_gap(struct kv_stream *streams, uint32_t count, uint32_t i, struct kv_gap *ret);

/* Return true if a gap waits for the next answer to streams[i]. */
bool kv_streams_await(const struct kv_stream *streams, uint32_t count, uint32_t i);

/* Return true if no gap waits, and none is expected by WS4. Only then do the positions tell
 * everything. */
bool kv_streams_are_settled(const struct kv_stream *streams, uint32_t count);

void kv_stream_close(struct kv_stream *stream);

#endif
