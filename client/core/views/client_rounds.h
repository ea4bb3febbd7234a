/* SPDX-License-Identifier: Apache-2.0 */
/* client_rounds: decides what the rounds of VIEWs that open a snapshot ask for, and when it is
 * open. [snapshots.md, SN6 to SN8] Its owner sends them, and waits. Pure. */
#ifndef CLIENT_CORE_VIEWS_CLIENT_ROUNDS_H
#define CLIENT_CORE_VIEWS_CLIENT_ROUNDS_H

#include "client/core/client_aim.h"
#include "partition/command/command.h"

/* An opener waits this long for an optional answer, if the node is near. */
#define CLIENT_ROUNDS_BRIEF_US 100000

/* A pause may last this many round trips (kv_pause.h). */
#define CLIENT_ROUNDS_PAUSE_ROUND_TRIPS 10

/* Set the first three, and zero the rest. */
struct client_rounds {
    struct client_view *views; /* borrowed; KV_GROUPS_MAX, by group */
    uint32_t count;            /* partitions; answers may raise it */
    bool may_pause;

    uint32_t number;   /* the present round's */
    uint32_t unpaused; /* no round up to this one pauses writers */
    bool pauses, skips_oracle, has_drained;
    bool keeps_date[KV_GROUPS_MAX];

    /* The present round. */
    uint64_t began_us;
    uint64_t wait_us; /* before a pause is possible; writers must be resumed meanwhile */
    bool is_stable;   /* every partition has confirmed the view of an earlier round */
    bool is_granted;  /* some leader has not refused the pause */
    bool rows_changed;
};

/* The fields of the answer to a VIEW (forms.h). */
struct client_view_answer {
    kv_node_id node;
    bool has_view, more;
    uint64_t number;
    uint32_t hint;
};

/* Return the time by which a request to a node should be answered, if that takes `near_us` nearby.
 * The request may have to connect, and its node may have to ask its followers. */
static inline uint64_t client_rounds_soon_us(uint64_t now_us, uint64_t near_us,
                                             uint64_t round_trip_us)
{
    return now_us + near_us + 4 * round_trip_us;
}

/* Begin a round. Returns the first group to ask; the last is `count`. */
uint32_t client_rounds_begin(struct client_rounds *rounds, uint64_t now_us);

/* Return the flags of this round's VIEW for a group. */
int64_t client_rounds_flags(const struct client_rounds *rounds, uint32_t group);

/* Take a group's answer, or NULL if it gave none. Only the oracle's is optional. */
void client_rounds_take(struct client_rounds *rounds, uint32_t group,
                        const struct client_view_answer *answer);

/* End the round. Returns the time to wait before the next, which is needed unless `is_stable`. */
uint64_t client_rounds_end(struct client_rounds *rounds, uint64_t now_us, uint64_t round_trip_us);

/* Return whether leaders may be holding writers back for this opener. */
static inline bool client_rounds_hold_writers(const struct client_rounds *rounds)
{
    return rounds->pauses || rounds->has_drained;
}

#endif
