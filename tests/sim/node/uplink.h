/* SPDX-License-Identifier: Apache-2.0 */
/* uplink: a machine that can send only so many bytes a second. Its connections share them evenly,
 * as under TCP. The frames of a connection leave one after the other. */
#ifndef KV_SIM_NODE_UPLINK_H
#define KV_SIM_NODE_UPLINK_H

#include <sys/queue.h>

#include "multicast/net/net.h"
#include "tests/sim/node/os.h"

/* The kernel takes so many bytes that have not left, and nothing overtakes them. */
#define UPLINK_KERNEL_BYTES ((size_t)128 * 1024)

struct uplink_frame {
    STAILQ_ENTRY(uplink_frame) next;
    enum net_priority priority;
    uint64_t sent, arrives; /* when it was given to its connection, and reaches the other end */
    size_t size;
    uint8_t bytes[];
};

STAILQ_HEAD(uplink_frames, uplink_frame);

/* The sending side of a connection. Zero is a new one. */
struct uplink_flow {
    TAILQ_ENTRY(uplink_flow) next;
    struct uplink_frames frames; /* valid while given > left */
    uint64_t given, left;        /* bytes */
    size_t begun;                /* bytes of the first frame that have left */
    void *owner;
    void (*on_left)(void *owner, struct uplink_frame *frame); /* takes over the frame */
};

/* Limit a machine from now on. Call it at most once for each. */
void uplink_limit(struct os_machine *machine, uint64_t bytes_per_second);
bool uplink_is_limited(uint32_t machine);

/* Take over a frame. A prompt one overtakes the bulk frames that the kernel has not taken. */
void uplink_send(uint32_t machine, struct uplink_flow *flow, struct uplink_frame *frame);

/* Free the frames that have not left. */
void uplink_drop(uint32_t machine, struct uplink_flow *flow);

/* Return the frame that is leaving, or NULL. */
static inline const struct uplink_frame *uplink_first(const struct uplink_flow *flow)
{
    return flow->given > flow->left ? STAILQ_FIRST(&flow->frames) : NULL;
}

#endif
