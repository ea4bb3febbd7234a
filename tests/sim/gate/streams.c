/* SPDX-License-Identifier: Apache-2.0 */
/* streams: see the header. */
#include "tests/sim/gate/streams.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "client/gate/access/tls.h"
#include "multicast/base/assert.h"

static struct stream streams[STREAMS_MAX];
static int stream_count;

struct stream *streams_find(int fd)
{
    KV_ASSERT(fd >= STREAMS_FD_FIRST && fd < STREAMS_FD_FIRST + stream_count);
    return &streams[fd - STREAMS_FD_FIRST];
}

struct stream *streams_open(const struct os_process *gateway)
{
    KV_ASSERT(stream_count < STREAMS_MAX);
    struct stream *stream = &streams[stream_count];
    *stream = (struct stream){.fd = STREAMS_FD_FIRST + stream_count, .gateway = gateway};
    stream_count++;
    return stream;
}

void streams_send(struct stream *stream, kv_slice bytes)
{
    stream->may_have_written = false;
    kv_buffer_append(&stream->requests, bytes.data, bytes.size);
    os_wake(os_events_of(stream->gateway), os.now);
}

void streams_close(struct stream *stream)
{
    stream->closed_by_client = true;
    os_wake(os_events_of(stream->gateway), os.now);
}

bool streams_is_readable(int fd)
{
    return streams_find(fd)->requests.size > 0 || streams_find(fd)->closed_by_client;
}

static void hang_up(struct stream *stream)
{
    stream->closed_by_gateway = true;
    os_wake(stream, os.now);
}

void streams_on_exit(const struct os_process *gateway)
{
    for (int i = 0; i < stream_count; i++) {
        if (streams[i].gateway == gateway) {
            hang_up(&streams[i]);
        }
    }
}

/* ---- The gateway's end ---- */

bool gate_stream_open(struct gate_stream *stream, int socket, const struct gate_tls *tls)
{
    KV_ASSERT(tls == NULL);
    *stream = (struct gate_stream){.socket = socket};
    return true;
}

void gate_stream_close(struct gate_stream *stream)
{
    hang_up(streams_find(stream->socket));
    stream->socket = -1;
}

ssize_t gate_stream_receive(struct gate_stream *stream, void *bytes, size_t room)
{
    struct kv_buffer *requests = &streams_find(stream->socket)->requests;
    if (requests->size == 0) {
        errno = EAGAIN;
        return streams_find(stream->socket)->closed_by_client ? 0 : -1;
    }
    const size_t available = MIN(room, requests->size);
    const size_t size = os_jitter_one_in(4) ? os_jitter(1, available) : available;
    memcpy(bytes, requests->data, size);
    requests->size -= size;
    memmove(requests->data, requests->data + size, requests->size);
    return (ssize_t)size;
}

ssize_t gate_stream_send(struct gate_stream *stream, const uint8_t *bytes, size_t size)
{
    struct stream *own = streams_find(stream->socket);
    if (own->closed_by_client) {
        errno = EPIPE;
        return -1;
    }
    kv_buffer_append(&own->replies, bytes, size);
    os_wake(own, os.now);
    return (ssize_t)size;
}

bool gate_stream_wants_room(const struct gate_stream *stream)
{
    (void)stream;
    return false;
}
