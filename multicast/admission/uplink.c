/* SPDX-License-Identifier: Apache-2.0 */
/* uplink: see the header. */
#include "multicast/admission/uplink.h"

#include "multicast/admission/admission_internal.h"

void admit_uplink_add(struct admit_uplink *uplink, const struct net_route *route,
                      kv_instant deadline, kv_instant now)
{
    for (uint32_t i = 0; i < uplink->count; i++) {
        if (admit_uplink_is_route(&uplink->replies[i].route, route)) {
            return;
        }
    }
    if (uplink->count < ADMIT_UPLINK_WATCHED_MAX) {
        uplink->replies[uplink->count++] =
            (struct admit_uplink_reply){*route, now, deadline, false};
    }
}

static void note_failure(struct admit_uplink *uplink, kv_instant now)
{
    KV_ASSERT(!admit_uplink_limits(uplink, now)); /* The limit does not prolong itself. */
    uplink->failures = now.us - uplink->failed.us > ADMIT_UPLINK_US ? 1 : uplink->failures + 1;
    uplink->failed = now;
    if (uplink->failures >= ADMIT_UPLINK_FAILURES) {
        uplink->failures = 0;
        uplink->limits_until = kv_instant_add(now, ADMIT_UPLINK_US);
    }
}

void admit_uplink_observe(struct admit_uplink *uplink, uint32_t i, enum admit_link link,
                          kv_instant now)
{
    KV_ASSERT(i < uplink->count);
    struct admit_uplink_reply *reply = &uplink->replies[i];
    if (reply->sent.us == now.us) {
        return; /* The link gets it at the end of this iteration. */
    }
    const bool limits = admit_uplink_limits(uplink, now);
    const uint64_t age_us = now.us - reply->sent.us;
    const bool is_over = link == ADMIT_LINK_LOST || kv_instant_reached(reply->deadline, now);
    if (link == ADMIT_LINK_BACKED_UP) {
        reply->is_slow = age_us >= ADMIT_UPLINK_PROMPT_US;
        if (!is_over && age_us < (limits ? ADMIT_UPLINK_LEAVING_US : ADMIT_UPLINK_US)) {
            return;
        }
    }
    if (link == ADMIT_LINK_FREE) {
        uplink->failures = reply->is_slow && uplink->failures > 0 ? uplink->failures - 1 : 0;
    } else if (reply->is_slow && is_over && !limits) {
        note_failure(uplink, now);
    }
    *reply = uplink->replies[--uplink->count];
}

void admit_note_reply(struct admit *admit, const struct net_route *route, kv_instant deadline,
                      kv_instant now)
{
    admit_uplink_add(&admit->uplink, route, deadline, now);
}

uint32_t admit_reply_count(const struct admit *admit)
{
    return admit->uplink.count;
}

const struct net_route *admit_reply_route(const struct admit *admit, uint32_t i)
{
    KV_ASSERT(i < admit->uplink.count);
    return &admit->uplink.replies[i].route;
}

void admit_note_link(struct admit *admit, uint32_t i, enum admit_link link, kv_instant now)
{
    admit_uplink_observe(&admit->uplink, i, link, now);
}
