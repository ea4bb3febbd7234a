/* SPDX-License-Identifier: Apache-2.0 */
/* lanes_internal: lanes.c takes calls and decides when they run, and lanes_run.c has the
 * batches. */
#ifndef ORACLE_KVD_REPLICA_LANES_INTERNAL_H
#define ORACLE_KVD_REPLICA_LANES_INTERNAL_H

#include "multicast/base/hash_table.h"
#include "oracle/kvd/replica/application_internal.h"
#include "partition/kv/calls/kv_results.h"

enum lane_phase { LANE_WAITING, LANE_RUNNING, LANE_READY, LANE_ORDERED, LANE_PHASES };

struct lane_call {
    struct kv_message_key key;
    kv_message_id id; /* A read has no session, and its token as the sequence. */
    struct lane *lane;
    enum lane_phase phase;
    uint64_t number; /* These ascend, and name the request's wait. */
    uint64_t expected_ns;
    kv_clock after;
    uint32_t runs;
    uint64_t run_us; /* the time of all those runs */
    bool must_log, borrows;
    bool is_dropped;       /* The read has ended while it ran, and is not in `calls`. */
    struct kv_buffer body; /* empty from READY on */
    struct wire_call asked;
    struct lanes_offer offer;
    TAILQ_ENTRY(lane_call) link;
    UT_hash_handle hh;
};

struct lane {
    struct lane_queue {
        TAILQ_HEAD(lane_calls, lane_call) calls;
        uint32_t count;
    } of[LANE_PHASES];
    uint64_t waiting_ns;
    size_t waiting_bytes;
    struct calls_batch *batch; /* NULL: none is out */
    struct calls_row *rows;    /* [FR5] The batch has these while it is out. */
    kv_clock time;             /* the last batch's time */
    uint64_t took_ns;          /* the last batch's duration */
    bool reads, rests, has_held;
    uint32_t logged_sweeps; /* [FR6] All calls take the logged way for this many more sweeps. */
    struct lane_list *list; /* `due`, `blocked` or NULL */
    TAILQ_ENTRY(lane) link;
    UT_hash_handle hh;
    uint8_t tag[];
};

static inline kv_slice lane_tag(const struct lane *lane)
{
    return kv_slice_of(lane->tag, lane->hh.keylen);
}

static inline struct lane_call *lane_first(const struct lane *lane, enum lane_phase phase)
{
    return TAILQ_FIRST(&lane->of[phase].calls);
}

/* ---- lanes.c ---- */

/* Put a call at the end of a phase. One that goes back to WAITING is its first instead. */
void lane_move(struct lane_call *call, enum lane_phase phase);
void lane_free_call(struct lanes *lanes, struct lane_call *call);
/* Have the next tick serve the lane. */
void lane_stir(struct lanes *lanes, struct lane *lane);
/* Have the node offer the call's request again, which then gets `offer` if that has a result. */
void lane_release(struct lanes *lanes, const struct node_port *port, struct lane_call *call);
void lane_defer_read(struct application *application, const struct node_port *port, uint64_t token);
/* [FR6] Return what is known of the lane's tag, and begin a rest if that uses the log. */
struct kv_tag_facts lane_look(const struct application *application, struct lane *lane);

/* ---- lanes_run.c ---- */

/* Hand the first waiting calls to the host. */
void lane_begin_batch(struct application *application, const struct node_port *port,
                      struct lane *lane);

#endif
