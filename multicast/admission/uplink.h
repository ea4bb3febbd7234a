/* SPDX-License-Identifier: Apache-2.0 */
/* uplink: finds out that many connections share a narrow link of the node, and then lets only a few
 * large replies leave at a time (docs/internals/protocol/admission.md). Pure.
 *
 * One reply for each connection can take longer than any caller waits, and then all bytes are
 * wasted. Slow clients look alike, but their replies arrive, and so do those of fast clients. So
 * the node watches some replies, and takes only failures as evidence.
 *
 * A32 Many connections can share a narrow link of the node, although each has only one reply under
 *     way, so that A9 sees nothing. When large replies keep missing their deadlines, the node sends
 *     only ADMIT_UPLINK_LEAVING_MAX at a time, so that some of them arrive. It refuses the other
 *     reads with large replies, and treats a write with a large answer as a large command. Such
 *     writes wait, so their limit ends in steps: released at once, they would fill the link again.
 *
 * Tests. tests/unit/admission/test_uplink.c, tests/sim/bounds/burst.c */
#ifndef KV_ADMISSION_UPLINK_H
#define KV_ADMISSION_UPLINK_H

#include <string.h>

#include "multicast/admission/admission.h"

/* At most this many replies are watched, each on another connection. */
#define ADMIT_UPLINK_WATCHED_MAX 64

/* The uplink is congested when this many more replies have failed than arrived, and none was
 * prompt. */
#define ADMIT_UPLINK_FAILURES 4

/* Then only this many leave at once, for this time. The limit does not prolong itself, because it
 * may be too low. */
#define ADMIT_UPLINK_LEAVING_MAX 4
#define ADMIT_UPLINK_US          10000000

/* Afterwards the limit for writes doubles at this interval, and ends after so many steps. */
#define ADMIT_UPLINK_STEP_US 1000000
#define ADMIT_UPLINK_STEPS   3

/* Under the limit a reply counts only this long, so that slow clients cannot keep others out. */
#define ADMIT_UPLINK_LEAVING_US 500000

/* A reply is prompt if it was not seen waiting after this time. Such a reply cannot have failed,
 * because its caller may have read it, and closed the connection, between two ticks. */
#define ADMIT_UPLINK_PROMPT_US 250000

struct admit_uplink {
    uint32_t count, failures;
    kv_instant failed, limits_until;
    struct admit_uplink_reply {
        struct net_route route;
        kv_instant sent, deadline;
        bool is_slow;
    } replies[ADMIT_UPLINK_WATCHED_MAX];
};

static inline bool admit_uplink_is_route(const struct net_route *a, const struct net_route *b)
{
    return a->size == b->size && memcmp(a->bytes, b->bytes, a->size) == 0;
}

/* A large reply goes to a connection in this iteration. */
void admit_uplink_add(struct admit_uplink *uplink, const struct net_route *route,
                      kv_instant deadline, kv_instant now);

/* Tell the state of the connection of replies[i]. The last reply may take its place. */
void admit_uplink_observe(struct admit_uplink *uplink, uint32_t i, enum admit_link link,
                          kv_instant now);

static inline bool admit_uplink_limits(const struct admit_uplink *uplink, kv_instant now)
{
    return now.us < uplink->limits_until.us;
}

/* Return how many large replies may leave before a write with such an answer waits; 0: any. */
static inline uint32_t admit_uplink_writes_max(const struct admit_uplink *uplink, kv_instant now)
{
    const uint64_t steps = admit_uplink_limits(uplink, now)
                               ? 0
                               : 1 + (now.us - uplink->limits_until.us) / ADMIT_UPLINK_STEP_US;
    const bool applies = uplink->limits_until.us != 0 && steps <= ADMIT_UPLINK_STEPS;
    return applies ? (uint32_t)ADMIT_UPLINK_LEAVING_MAX << steps : 0;
}

/* Return whether a large reply may not leave. */
static inline bool admit_uplink_holds(const struct admit_uplink *uplink, kv_instant now)
{
    return admit_uplink_limits(uplink, now) && uplink->count >= ADMIT_UPLINK_LEAVING_MAX;
}

#endif
