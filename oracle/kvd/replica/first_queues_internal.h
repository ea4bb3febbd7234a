/* SPDX-License-Identifier: Apache-2.0 */
/* first_queues_internal: first_queues.c takes calls and decides when they run, and
 * first_queues_run.c has the batches. */
#ifndef ORACLE_KVD_REPLICA_FIRST_QUEUES_INTERNAL_H
#define ORACLE_KVD_REPLICA_FIRST_QUEUES_INTERNAL_H

#include "multicast/base/hash_table.h"
#include "oracle/kvd/replica/application_internal.h"
#include "partition/kv/calls/kv_results.h"

enum first_queue_phase {
    FIRST_QUEUE_WAITING,
    FIRST_QUEUE_RUNNING,
    FIRST_QUEUE_READY,
    FIRST_QUEUE_ORDERED,
    FIRST_QUEUE_PHASES
};

struct first_queue_call {
    struct kv_message_key key;
    kv_message_id id; /* A read has no session, and its token as the sequence. */
    struct first_queue *queue;
    enum first_queue_phase phase;
    uint64_t number; /* These ascend, and name the request's wait. */
    uint64_t turn;   /* These ascend in the order of the calls' last runs. */
    uint64_t expected_ns;
    kv_clock after;
    uint32_t runs;
    uint64_t run_us; /* the time of all those runs */
    bool must_log, borrows;
    bool is_dropped;       /* The read has ended while it ran, and is not in `calls`. */
    struct kv_buffer body; /* empty from READY on */
    struct wire_call asked;
    struct kv_buffer guesses; /* [FK3] a list of needs.h */
    uint32_t looks;           /* [FK3] The call has run again this often for them. */
    struct first_queues_offer offer;
    TAILQ_ENTRY(first_queue_call) link;
    UT_hash_handle hh;
};

struct first_queue {
    struct first_queue_part {
        TAILQ_HEAD(first_queue_calls, first_queue_call) calls;
        uint32_t count;
    } of[FIRST_QUEUE_PHASES];
    uint64_t waiting_ns;
    size_t waiting_bytes;
    struct calls_batch *batch; /* NULL: none is out */
    struct calls_row *rows;    /* [FR5] The batch has these while it is out. */
    kv_clock time;             /* the last batch's time */
    uint64_t took_ns;          /* the last batch's duration */
    bool reads, rests, has_held;
    uint32_t logged_sweeps; /* [FR6] All calls take the logged way for this many more sweeps. */
    struct first_queue_list *list; /* `due`, `blocked` or NULL */
    TAILQ_ENTRY(first_queue) link;
    UT_hash_handle hh;
    uint8_t tag[];
};

static inline kv_slice first_queue_tag(const struct first_queue *queue)
{
    return kv_slice_of(queue->tag, queue->hh.keylen);
}

static inline struct first_queue_call *first_queue_head(const struct first_queue *queue,
                                                        enum first_queue_phase phase)
{
    return TAILQ_FIRST(&queue->of[phase].calls);
}

/* ---- first_queues.c ---- */

/* Put a call at the end of a phase. One that goes back to WAITING is its first instead. */
void first_queue_move(struct first_queue_call *call, enum first_queue_phase phase);
void first_queue_free_call(struct first_queues *queues, struct first_queue_call *call);
/* Have the next tick serve the queue. */
void first_queue_stir(struct first_queues *queues, struct first_queue *queue);
/* Have the node offer the call's request again, which then gets `offer` if that has a result. */
void first_queue_release(struct first_queues *queues, const struct node_port *port,
                         struct first_queue_call *call);
void first_queue_defer_read(struct application *application, const struct node_port *port,
                            uint64_t token);

/* ---- first_queues_run.c ---- */

/* Hand the first waiting calls to the host. */
void first_queue_begin_batch(struct application *application, const struct node_port *port,
                             struct first_queue *queue);

#endif
