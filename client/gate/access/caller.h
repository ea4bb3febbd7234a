/* SPDX-License-Identifier: Apache-2.0 */
/* caller: a request's way to the cluster, on a thread that may wait for it. [gate.md]
 *
 * It uses its user's shared client (shared.h), unless it takes one of its own. It holds the
 * request's share of the budgets. An operation is abandoned when its user has been
 * revoked, or when its caller has gone and others need the room.
 *
 * Threads: one at a time. It must stay in place from gate_caller_init on.
 *
 * GT50 Requests that wait for a failed partition must not keep others out. So an HTTP request that
 *      has waited beyond the patience (request_class.h) does not count among the WORKING_MAX in
 *      progress, while the pool ADMISSION_STALLED has room for it (budget.c). A caller that has
 *      closed only its sending side looks like one that has gone. Its request is therefore
 *      abandoned, or not begun, only if more than KEPT_REQUESTS_MAX are in progress, a quarter of
 *      the budget is reserved, or a caller has left a window's line (GT57) within
 *      QUIET_AFTER_US.
 *
 * Tests. tests/gate/test_overload.py, tests/stories/gateway_isolation.sh */
#ifndef CLIENT_GATE_CALLER_H
#define CLIENT_GATE_CALLER_H

#include "client/gate/access/account.h"
#include "client/gate/access/budget.h"
#include "client/request/request_policy.h"

struct gate_caller {
    struct request_caller base; /* first: its functions find the rest by it */
    struct gate *gate;
    struct gate_account *account;
    struct gate_share share;
    bool (*has_gone)(void *context);
    void *context;
    bool frees;            /* the request renews or ends a lock or lease */
    bool withdraws;        /* the request is abandoned as soon as its caller has gone */
    bool has_waiting_call; /* as `withdraws`, but it goes on while the gateway drains */
    bool pays_for_results; /* each read reserves memory when its result is back */
    bool has_written; /* the request may have written, so it must no longer be refused for load */
    bool is_counted;  /* the nodes have counted the request as an operation (kv_counting.h) */
    bool abandoned;   /* every further operation is KV_CLOSED */
    uint32_t rows_wanted;    /* by a listing, as in kv_submit_page */
    size_t page_room_bytes;  /* a listing that pays reserves this if it must read again */
    uint64_t revoked_us;     /* when its account was first seen to be invalid; 0: it is valid */
    uint64_t waits_since_us; /* when it first waited for the store; 0: it has not */
};

/* A call with a wait limit could take something that nobody would receive. */
static inline bool gate_is_waiting_call(const kv_op *op)
{
    return op->code == KV_OP_CALL && op->number > 0;
}

#define GATE_CALLER_GONE_TEXT                                                                      \
    "not executed: the caller of a waiting call has closed its connection or its sending side; "   \
    "keep it open until the answer comes"

void gate_caller_init(struct gate_caller *caller, struct gate *gate,
                      bool (*has_gone)(void *context), void *context);

/* Before it holds anything. */
void gate_caller_set_account(struct gate_caller *caller, struct gate_account *account);

/* These three return KV_BUSY, with caller->base.reason, if there is no room. */

/* Take a place among the requests in progress. */
kv_status gate_caller_begin(struct gate_caller *caller);

/* Take a client of its own; also with the statuses of gate_account_take. `lasts`: for a watch. */
kv_status gate_caller_take_client(struct gate_caller *caller, bool lasts);

/* With that client it is about to wait for another request, which therefore needs room. */
kv_status gate_caller_begin_wait(struct gate_caller *caller, bool for_lock);

/* Give the client back, or close it. Both do nothing without one. */
void gate_caller_give_client(struct gate_caller *caller);
void gate_caller_close_client(struct gate_caller *caller);

/* Give back its client and its place. Its memory stays reserved. */
void gate_caller_end(struct gate_caller *caller);

/* Run its own client for a moment. That client is NULL afterwards if it was abandoned. */
void gate_caller_run(struct gate_caller *caller);

#endif
