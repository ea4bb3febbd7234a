/* SPDX-License-Identifier: Apache-2.0 */
/* first_queues: a leader runs Lua calls before it orders them. None of this is replicated.
 * [docs/internals/protocol/first-runs.md]
 *
 * A tag has a *queue* for its ordered calls, and one for those that came as reads. A request stays
 * in the node's queue meanwhile, where it expires, or ends with its connection or its user's
 * rights.
 *
 *     waiting -> running, one batch at a time -> ready for admission -> ordered -> executed
 *
 * FR5 A batch reads through the writes of the queue's unexecuted calls, so it waits for no commit.
 * FR6 Calls leave a queue in their order. One that cannot run first takes the *logged way*: it is
 *     ordered without a result. A queue then *rests* until the tag has no call in the log. It sends
 *     all calls that way while calls keep coming that need it, and for a while if no result has
 *     held between two rests. A borrowing call on that way waits in the queue for slow calls before
 *     it, so that its lenders do not.
 * FR7 A call that came as a read is answered if its tag is idle, its result holds, and it has not
 *     used its time, which only an entry can put into the tag's mark. Otherwise it gets DEFERRED,
 *     and its client has it ordered.
 * FR8 A first run may see a state that never was. So one that meets a limit counts as an offence
 *     (LP11) only if its result holds at once. Otherwise the call takes the logged way.
 * FK3 If a first run stops at keys that it needs, the leader takes *guesses* of them from this
 *     node's replicas, and runs the call again, at most LOOKS_MAX times. So one NEEDS names a whole
 *     chain of keys. It looks only at keys that the user may read, because the next name may show
 *     their values.
 *
 * Threads. The node's.
 *
 * Tests. tests/gate/test_first_runs.py, tests/gate/test_finding.py, tests/sim/node/scripts.c */
#ifndef ORACLE_KVD_REPLICA_FIRST_QUEUES_H
#define ORACLE_KVD_REPLICA_FIRST_QUEUES_H

#include <sys/queue.h>

#include "multicast/node/base/node_application.h"
#include "partition/calls/calls_result.h"

struct application;
struct first_queue;
struct first_queue_call;

/* A call's result, and what admission must know of it. */
struct first_queues_offer {
    struct kv_buffer result;
    kv_clock time;
    size_t answer_bytes, read_cost;
    bool only_removes;
};

TAILQ_HEAD(first_queue_list, first_queue);

#define FIRST_QUEUES_REFUSED 1024

struct first_queues {
    struct first_queue *by_tag[2];  /* uthash; those of reads are the second */
    struct first_queue_call *calls; /* uthash, by id or token */
    struct first_queue_list due, blocked;
    bool has_news; /* The engine has stepped, so a blocked queue may go on. */
    kv_instant sweep_at;
    uint64_t last_number;
    size_t result_bytes; /* the results of the ready calls */
    uint8_t secret[CALLS_SECRET_BYTES];
    /* Hashes of the ids of calls that have run on a full disk, and did not only remove rows. */
    uint32_t needs_space[FIRST_QUEUES_REFUSED];
    const struct first_queues_offer *offered; /* the last admitted request's; may be NULL */
    uint64_t offered_run_us;                  /* the time of that request's first runs */
    struct wire_answer *answer;               /* scratch; may be NULL */
    uint64_t answered_reads, deferred_reads;
};

void first_queues_open(struct first_queues *queues);
/* Cancel the batches, under their latch. Close the queues once those have ended. */
void first_queues_cancel(struct first_queues *queues);
void first_queues_close(struct first_queues *queues);

bool first_queues_has(const struct first_queues *queues, kv_message_id id);

/* Decide about the request that engine_fits has just seen, which nothing else holds back. Return
 * ADMIT, and perhaps set `offered`; or PAUSED or QUEUED, with *ret_wait. */
enum node_admission first_queues_admit(struct application *application,
                                       const struct wire_request *request,
                                       struct admit_wait *ret_wait);

/* Take the read-only CALL that was just decoded; and forget a read, if it is one of those. */
void first_queues_read(struct application *application, const struct node_port *port,
                       uint64_t token, kv_slice body);
void first_queues_drop_read(struct first_queues *queues, uint64_t token);

/* Take a batch that has `first`, and free it. */
void first_queues_on_batch(struct application *application, const struct node_port *port,
                           struct calls_batch *batch);

void first_queues_tick(struct application *application, const struct node_port *port);
kv_instant first_queues_deadline(const struct first_queues *queues);

#endif
