/* SPDX-License-Identifier: Apache-2.0 */
/* node_crowd: see the header. */
#include "multicast/node/serve/node_crowd.h"

#include "multicast/base/assert.h"

void node_crowd_add(struct node_crowd *crowd, const struct net_route *route, kv_instant deadline,
                    kv_instant now)
{
    for (uint32_t i = 0; i < crowd->count; i++) {
        if (node_crowd_is_route(&crowd->replies[i].route, route)) {
            return;
        }
    }
    if (crowd->count < NODE_CROWD_WATCHED_MAX) {
        crowd->replies[crowd->count++] = (struct node_crowd_reply){*route, now, deadline, false};
    }
}

static void note_failure(struct node_crowd *crowd, kv_instant now)
{
    crowd->failures = now.us - crowd->failed.us > NODE_CROWD_US ? 1 : crowd->failures + 1;
    crowd->failed = now;
    if (crowd->failures >= NODE_CROWD_FAILURES) {
        crowd->failures = 0;
        crowd->limits_until = kv_instant_add(now, NODE_CROWD_US);
    }
}

void node_crowd_look(struct node_crowd *crowd, uint32_t i, enum node_crowd_link link,
                     kv_instant now)
{
    KV_ASSERT(i < crowd->count);
    struct node_crowd_reply *reply = &crowd->replies[i];
    if (reply->sent.us == now.us) {
        return; /* The link gets it at the end of this turn. */
    }
    const bool limits = node_crowd_limits(crowd, now);
    const uint64_t age_us = now.us - reply->sent.us;
    const bool is_over = link == NODE_CROWD_LOST || kv_instant_reached(reply->deadline, now);
    if (link == NODE_CROWD_BACKED_UP) {
        reply->is_slow = age_us >= NODE_CROWD_PROMPT_US;
        if (!is_over && age_us < (limits ? NODE_CROWD_LEAVING_US : NODE_CROWD_US)) {
            return;
        }
    }
    if (link == NODE_CROWD_FREE) {
        crowd->failures = reply->is_slow && crowd->failures > 0 ? crowd->failures - 1 : 0;
    } else if (reply->is_slow && is_over && !limits) {
        note_failure(crowd, now);
    }
    *reply = crowd->replies[--crowd->count];
}
