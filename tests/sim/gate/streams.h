/* SPDX-License-Identifier: Apache-2.0 */
/* streams: connections between Redis clients and gateways. It implements gate_stream of
 * client/gate/access/tls.h, without TLS. Bytes arrive at once, but are read in pieces of any size.
 * Nothing is freed. */
#ifndef KV_SIM_GATE_STREAMS_H
#define KV_SIM_GATE_STREAMS_H

#include "tests/sim/node/os.h"

/* The gateway knows a stream by a descriptor from here on. */
#define STREAMS_FD_FIRST 10000
#define STREAMS_MAX      4096

/* A stream's address is the channel on which its client waits. */
struct stream {
    int fd;
    const struct os_process *gateway;
    struct kv_buffer requests, replies; /* that have not been read */
    bool closed_by_client, closed_by_gateway;
    bool may_have_written; /* the gateway has sent the store a write for its last request */
};

struct stream *streams_open(const struct os_process *gateway);
void streams_send(struct stream *stream, kv_slice bytes);
void streams_close(struct stream *stream);

/* For the gateway's side. */
struct stream *streams_find(int fd);
bool streams_is_readable(int fd);

/* Close the streams of a gateway that has exited. */
void streams_on_exit(const struct os_process *gateway);

#endif
