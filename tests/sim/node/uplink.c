/* SPDX-License-Identifier: Apache-2.0 */
/* uplink: see the header. A process of the machine moves a few packets of each connection in
 * turn. */
#include "tests/sim/node/uplink.h"

#include <sys/param.h>

#define TURN_BYTES 4096

static struct uplink {
    uint64_t bytes_per_second; /* 0: no limit */
    TAILQ_HEAD(, uplink_flow) flows;
} uplinks[OS_MACHINES];

/* Small frames share a turn, as they share a packet. */
static size_t move_bytes(struct uplink *uplink)
{
    struct uplink_flow *flow = TAILQ_FIRST(&uplink->flows);
    const size_t moved = MIN(flow->given - flow->left, TURN_BYTES);
    flow->begun += moved;
    flow->left += moved;
    TAILQ_REMOVE(&uplink->flows, flow, next);
    if (flow->left < flow->given) {
        TAILQ_INSERT_TAIL(&uplink->flows, flow, next);
    }
    for (struct uplink_frame *frame;
         (frame = STAILQ_FIRST(&flow->frames)) != NULL && flow->begun >= frame->size;) {
        flow->begun -= frame->size;
        STAILQ_REMOVE_HEAD(&flow->frames, next);
        flow->on_left(flow->owner, frame);
    }
    return moved;
}

static int run_uplink(void *context)
{
    struct uplink *uplink = context;
    for (;;) {
        if (TAILQ_EMPTY(&uplink->flows)) {
            (void)os_wait(uplink, OS_NEVER);
        } else {
            os_sleep(move_bytes(uplink) * OS_SECOND / uplink->bytes_per_second);
        }
    }
    return 0;
}

void uplink_limit(struct os_machine *machine, uint64_t bytes_per_second)
{
    struct uplink *uplink = &uplinks[machine->number];
    uplink->bytes_per_second = bytes_per_second;
    TAILQ_INIT(&uplink->flows);
    (void)os_spawn(machine, "uplink", run_uplink, uplink);
}

bool uplink_is_limited(uint32_t machine)
{
    return uplinks[machine].bytes_per_second != 0;
}

/* Return the last frame that a prompt one cannot overtake. */
static struct uplink_frame *last_ahead(struct uplink_flow *flow)
{
    struct uplink_frame *last = NULL;
    struct uplink_frame *frame = NULL;
    size_t bytes = 0;
    STAILQ_FOREACH(frame, &flow->frames, next)
    {
        if (frame->priority == NET_PROMPT || bytes < flow->begun + UPLINK_KERNEL_BYTES) {
            last = frame;
        }
        bytes += frame->size;
    }
    return last;
}

void uplink_send(uint32_t machine, struct uplink_flow *flow, struct uplink_frame *frame)
{
    if (flow->given == flow->left) {
        STAILQ_INIT(&flow->frames);
        TAILQ_INSERT_TAIL(&uplinks[machine].flows, flow, next);
        os_wake(&uplinks[machine], os.now);
    }
    struct uplink_frame *ahead = frame->priority == NET_PROMPT ? last_ahead(flow) : NULL;
    if (ahead != NULL) {
        STAILQ_INSERT_AFTER(&flow->frames, ahead, frame, next);
    } else {
        STAILQ_INSERT_TAIL(&flow->frames, frame, next);
    }
    flow->given += frame->size;
}

void uplink_drop(uint32_t machine, struct uplink_flow *flow)
{
    if (flow->given == flow->left) {
        return;
    }
    TAILQ_REMOVE(&uplinks[machine].flows, flow, next);
    for (struct uplink_frame *frame; (frame = STAILQ_FIRST(&flow->frames)) != NULL;) {
        STAILQ_REMOVE_HEAD(&flow->frames, next);
        kv_free(frame);
    }
    flow->given = flow->left;
    flow->begun = 0;
}
