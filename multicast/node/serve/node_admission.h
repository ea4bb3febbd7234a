/* SPDX-License-Identifier: Apache-2.0 */
/* node_admission: decides which requests a node begins now, which wait, and which it refuses
 * (docs/internals/protocol/admission.md).
 *
 * A write waits before it is ordered, while its group's window is full (node_window.h). A read
 * waits while the turn has done its share of reads. Both wait for the disk, and in one queue
 * (node_queue.h). To the protocols that is a delay of the network.
 *
 * Work is counted in units of about the time that one byte of a request takes.
 *
 * Invariants. AD1 A copy that is refused is never ordered, and every copy gets its own refusal.
 *             AD2 A request is not begun after it has expired, or after its connection has closed.
 *             AD3 Only new work waits: not a resend of what is ordered, not a command that another
 *                 group has begun, and no renewal, unlock or registration.
 * Threads.    The node's own. */
#ifndef KV_NODE_NODE_ADMISSION_H
#define KV_NODE_NODE_ADMISSION_H

#include "multicast/node/serve/node_crowd.h"
#include "multicast/node/serve/node_heavy.h"
#include "multicast/node/serve/node_limit.h"
#include "multicast/node/serve/node_lines.h"
#include "multicast/node/serve/node_queue.h"
#include "multicast/node/serve/node_window.h"
#include "multicast/node/base/node_observer.h"

/* A request costs this work besides its bytes and what its application adds. */
#define NODE_REQUEST_WORK 1024 /* for a write */
#define NODE_PARTNER_WORK 3072 /* for each other group of a write */
#define NODE_READ_WORK    256

/* This is the least window. A turn does NODE_TURN_READ_TIMES as much work of reads, which takes a
 * few milliseconds. */
#define NODE_WINDOW_WORK     (UINT64_C(256) * 1024)
#define NODE_TURN_READ_TIMES 2

/* The queue's limit allows at least a few of the largest requests. */
#define NODE_QUEUE_BYTES_MIN (UINT64_C(4) * KV_BODY_BYTES_MAX)

/* A queue counts as lasting while some request waits so long in every second. */
#define NODE_QUEUE_SLOW_US 100000

struct node;
struct node_member;

struct node_backlog {
    struct node_queue *queue;
    const struct node_queue_counts *counts; /* the queue's counts */
    uint64_t bytes_max;                     /* limit of the queue */
    uint64_t read_work, read_work_max;      /* work of reads in this turn, and its limit */
    bool reads_left;                        /* the last turn has done its share of reads */
    bool reads_rest;     /* some reads wait for their client to take answers, or for a busy disk */
    bool writes_rest;    /* some writes wait for either */
    uint32_t disk_pages; /* pages that the requests which are aside wait for */
    kv_instant disk_at;  /* time of the next poll of those requests */
    uint64_t *named;     /* hashes of commands that other groups have begun; NULL: none yet */
    struct node_crowd crowd;
    kv_instant crowd_at; /* time of the next look at its replies */
    bool crowd_waits;    /* some reads may be waiting for it */
    struct node_heavy heavy;
    struct node_lines lines;
    struct node_limit_watch limit;

    uint64_t refusals;           /* copies refused since the node was opened */
    uint64_t longest_wait_us[2]; /* longest wait in this second, and in the last */
    kv_instant slow_since;       /* start of a lasting queue; 0 if there is none */
};

/* ---- node_admission.c: arrivals ---- */

void node_admission_open(struct node *node);
void node_admission_close(struct node_backlog *admission);
void node_admission_open_member(const struct node *node, struct node_member *member);

/* Return whether the group's window and its running checkpoint allow another write now. */
bool node_admission_has_room(const struct node *node, const struct node_member *member);

/* [AD3] Return whether a write is new work, which may be made to wait. */
bool node_admission_may_hold(const struct node *node, const struct node_member *member,
                             const struct wire_request *request);

/* Return whether a write has to wait because another of its groups lags. */
bool node_admission_awaits_partner(const struct node_member *member,
                                   const struct wire_request *request, kv_instant now);

/* Return whether a write has to wait for room, for its pages, or for its connection. */
bool node_admission_holds_write(const struct node *node, const struct node_member *member,
                                const struct net_route *route, const struct wire_request *request);

/* Count a write that has been ordered, and return its whole work, which counts against the window.
 * `work` excludes NODE_PARTNER_WORK. */
uint64_t node_admission_take(struct node *node, struct node_member *member,
                             const struct wire_request *request, uint64_t work);
void node_admission_mark(const struct node *node, struct node_member *member);
struct node_window_time node_admission_time(const struct node *node, kv_instant now);

static inline bool node_admission_holds_reads(const struct node_backlog *admission)
{
    return admission->counts->waiting[NODE_LANE_READS] > 0 ||
           admission->read_work >= admission->read_work_max;
}

/* Let a request wait. */
struct node_queued *node_admission_add(struct node *node, const struct node_member *member,
                                       const struct net_route *route,
                                       const struct wire_request *request, kv_instant arrived);

/* A request is aside for these causes during a snapshot's pause, and while it is too heavy. Any
 * other cause is the clock of the timestamp of NODE_HELD, or a line. */
#define NODE_CAUSE_PAUSE UINT64_MAX
#define NODE_CAUSE_HEAVY (UINT64_MAX - 1)

static inline bool node_cause_is_line(uint64_t cause)
{
    return cause >> 62 == 2; /* node_line_of */
}

void node_admission_set_aside(struct node *node, struct node_queued *queued, uint64_t cause);

static inline kv_instant node_deadline_of(const struct node_arrival *arrival)
{
    const uint32_t ms = arrival->request.budget_ms;
    return ms == 0 || ms == UINT32_MAX ? KV_INSTANT_NEVER
                                       : kv_instant_add(arrival->arrived, UINT64_C(1000) * ms);
}

/* Note that another group has begun this command, and delivers nothing until this one has ordered
 * it too. The second function returns whether that was noted lately. */
void node_admission_name(struct node_backlog *admission, kv_group_id group, kv_message_id id);
bool node_admission_is_named(const struct node *node, const struct node_member *member,
                             const struct wire_request *request);

/* ---- node_admission_turn.c: what leaves the queue ---- */

struct node_queue_facts node_admission_facts(const struct node *node);

#endif
