/* SPDX-License-Identifier: Apache-2.0 */
/* kv_stream: merges the answers of all partitions to a watch, so that each key's changes stay in
 * order when the key passes from one partition to another. Pure; one thread at a time.
 *
 * A barrier (message_watch.h) is a command that may have passed keys between partitions. It stands
 * in the streams of all of them, and they meet at it twice:
 *
 * W1. A stream gives the changes of that command once the others have given all before it.
 * W2. A stream goes beyond it once the others have given its changes.
 *
 * All streams have their barriers in timestamp order, so they never wait in a circle. A stream
 * waits for no partition with which it has exchanged no keys. */
#ifndef CLIENT_LIB_KV_STREAM_H
#define CLIENT_LIB_KV_STREAM_H

#include "multicast/wire/message_watch.h"

/* Zero-initialise. Stream i of an array is that of partition i + 1. */
struct kv_stream {
    uint64_t position;   /* index of the first change that has not been given; 0: not known yet */
    kv_timestamp passed; /* of the last barrier that it has gone beyond */
    /* Set by the caller: its partition has long been silent. Then barriers from before another
     * stream's position, which the watcher has probably passed already, do not wait for it. */
    bool silent;
    struct kv_buffer answer;
    kv_slice changes, barriers; /* what is left of the answer */
    uint64_t next;              /* the position after it */
};

/* Whether the last answer is used up, so that the next one is to be asked for. */
static inline bool kv_stream_is_empty(const struct kv_stream *stream)
{
    return stream->changes.size == 0 && stream->barriers.size == 0;
}

/* Give an empty stream an answer CHANGES or NONE that the codec has checked; it is copied. */
void kv_stream_fill(struct kv_stream *stream, const struct wire_watch_reply *reply);

/* Take all streams beyond the barriers that they may pass. */
void kv_streams_advance(struct kv_stream *streams, uint32_t count);

/* The next change of streams[i], valid until that is filled again. False: it has none, or waits. */
bool kv_streams_take(struct kv_stream *streams, uint32_t count, uint32_t i,
                     struct wire_change *ret);

void kv_stream_close(struct kv_stream *stream);

#endif
