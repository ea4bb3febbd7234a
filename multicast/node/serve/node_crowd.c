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
        const kv_instant until = kv_instant_min(deadline, kv_instant_add(now, NODE_CROWD_US));
        crowd->replies[crowd->count++] = (struct node_crowd_reply){*route, now, until, false};
    }
}

static void note_failure(struct node_crowd *crowd, kv_instant now)
{
    crowd->failures = now.us - crowd->failed.us > NODE_CROWD_US ? 1 : crowd->failures + 1;
    crowd->failed = now;
    if (crowd->failures >= NODE_CROWD_FAILURES) {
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
    if (link == NODE_CROWD_BACKED_UP) {
        reply->is_slow = now.us - reply->sent.us >= NODE_CROWD_PROMPT_US;
        if (!kv_instant_reached(reply->deadline, now)) {
            return;
        }
    }
    if (link == NODE_CROWD_FREE) {
        crowd->failures = reply->is_slow && crowd->failures > 0 ? crowd->failures - 1 : 0;
    } else if (reply->is_slow) {
        note_failure(crowd, now);
    }
    *reply = crowd->replies[--crowd->count];
}
