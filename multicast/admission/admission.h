/* SPDX-License-Identifier: Apache-2.0 */
/* admission: decides which requests a node begins now, which wait, and which it refuses
 * (docs/internals/protocol/admission.md).
 *
 * The core knows a request by its cost, and knows no operation. Work is counted in units of about
 * the time that one byte of a request takes. A request that need not wait is not copied.
 *
 *   arrival -> admit_decide -> BEGIN:  the driver runs it, and notes what it takes
 *                  ^        -> REFUSE: admit_give_up
 *                  |        -> WAIT:   admit_add, admit_hold
 *                  +-- admit_next_* -------------+
 *
 * Model.      No I/O, clock or callback; one thread at a time. The driver passes facts as data. It
 *             takes one request at a time, because beginning one changes the facts for the next.
 * Invariants. AD1 A copy that is refused is never ordered, and every copy gets its own refusal.
 *             AD2 A request is not begun after it has expired, or after its connection has closed.
 *             AD3 Only new work waits: not a resend of what is ordered, not a command that another
 *                 group has begun, and no renewal, unlock or registration.
 *             AD4 A request that has waited passes admit_decide like a new one.
 *             AD5 A request waits only for groups that it names, or for a resource of the whole
 *                 node. Commands that wait for a failed group hold such a resource only briefly.
 * Ownership.  Inputs are borrowed until the call returns. The core owns an admit_request, which is
 *             valid until it is finished, removed, refused or given up.
 *
 * Tests. tests/unit/admission/test_core.c; the planted bugs refused_is_ordered (AD1, in
 * node_admission_turn.c) and expired_is_begun (AD2, in decide.c); tests/sim/scale/overload.sh and
 * tests/unit/node/test_node_lines.c (AD3, in node_admission.c and large.c);
 * tests/unit/node/test_node_fetch.c (AD4, in node_admission_turn.c);
 * tests/unit/node/test_node_heavy.c (AD3 and AD5, in large.c) */
#ifndef KV_ADMISSION_ADMISSION_H
#define KV_ADMISSION_ADMISSION_H

#include "multicast/admission/request.h"
#include "multicast/wire/users.h"

/* A write and a read cost this work, besides their bytes and what their application adds. */
#define ADMIT_REQUEST_WORK 1024
#define ADMIT_READ_WORK    256

/* This is the least window, unless the settings have another. */
#define ADMIT_WINDOW_WORK (UINT64_C(256) * 1024)

/* The queue's limit allows at least a few of the largest requests. */
#define ADMIT_QUEUE_BYTES_MIN (UINT64_C(4) * KV_BODY_BYTES_MAX)

/* Smaller replies are neither watched nor limited. */
#define ADMIT_LARGE_REPLY_BYTES 32768

struct admit;

struct admit_settings {
    uint64_t buffer_bytes; /* The node's write buffer has this size. */
    uint64_t window_work;  /* 0 means ADMIT_WINDOW_WORK. */
};

struct admit *admit_new(struct admit_settings settings);
void admit_destroy(struct admit **admit);

/* Begin with a new window. Call this before any other function that names the group. */
void admit_open_group(struct admit *admit, kv_group_id group);

/* Assert all invariants of the state. This is slow. */
void admit_check(const struct admit *admit);

/* ---- The decision (decide.c) ---- */

struct admit_group_facts {
    kv_group_id id;
    bool is_behind;  /* Committed commands wait for a slice. */
    bool is_paced;   /* A checkpoint holds back the group's writes. */
    bool lacks_time; /* The node does not know yet whether its clock or the others are right. */
};

/* The application tells the cost of a write before it is ordered, and of a read once it has run. */
struct admit_cost {
    const struct wire_request *request; /* A read needs only `reply_bytes`. */
    uint64_t reply_bytes;
    uint64_t large_bytes;       /* admit_large_bytes has returned this. */
    kv_group_set stalled;       /* These groups are behind with checkpoints or execution. */
    enum admit_reason held_for; /* The write has been chosen from a list with this reason. */
};

/* Some facts take time to find out. The driver may leave those zero at first, and ask again with
 * them if the request could begin. */
struct admit_facts {
    kv_instant now;
    struct admit_request *queued;  /* NULL for a request that is not in the queue */
    const struct admit_cost *cost; /* NULL until the request has had its turn */
    uint32_t budget_ms;            /* A new write has this time; 0 means no limit. */
    uint32_t missing_pages;
    struct admit_group_facts group;
    bool is_write;
    bool is_exempt;    /* The write is no new work (AD3). */
    bool is_backed_up; /* The client has yet to take earlier replies. */
    bool is_lost;      /* The connection has closed. */
    bool is_shared;    /* The write has several groups. */
};

struct admit_decision {
    enum { ADMIT_BEGIN, ADMIT_WAIT, ADMIT_REFUSE } kind;
    enum admit_reason reason; /* Only WAIT has one. */
};

struct admit_decision admit_decide(const struct admit *admit, const struct admit_facts *facts);

/* ---- Entering and leaving the queue (admission.c) ---- */

/* Let a request wait for its turn, or count it as a copy of one that waits. */
struct admit_request *admit_add(struct admit *admit, struct admit_arrival arrival,
                                const struct admit_facts *facts);

/* Note that a read has already waited in its application, which is no sign of overload. */
void admit_note_returned(struct admit_request *queued);

/* Let facts->queued wait, for a reason that admit_decide or the application has given. */
void admit_hold(struct admit *admit, const struct admit_facts *facts, struct admit_wait wait);

/* End a wait in a class, or all of them. Those requests then go first, in their order. */
void admit_resume(struct admit *admit, uint32_t class_id, struct admit_wait wait, kv_instant now);
void admit_resume_all(struct admit *admit, uint32_t class_id);
bool admit_has_resumed(const struct admit *admit, uint32_t class_id);

/* Return a copy of a write that waits and has not been refused, or NULL. */
const struct admit_request *admit_find_write(const struct admit *admit, kv_group_id group,
                                             kv_message_id id);

/* Remove a request that has been begun in its turn, and charge its work to its user and connection.
 * The second function is for one that has been begun out of turn. */
void admit_finish(struct admit *admit, struct admit_request *queued, uint64_t work, kv_instant now);
void admit_remove(struct admit *admit, struct admit_request *queued);

/* The driver sends this answer `copies` times (AD1). */
struct admit_refusal {
    struct net_route route;
    kv_group_id group;
    kv_message_id id;
    enum wire_outcome outcome;
    uint32_t copies;
};

struct admit_refusal admit_refuse(struct admit *admit, struct admit_request *queued,
                                  enum wire_outcome outcome, kv_instant now);

/* Refuse facts->queued, which has no time or no caller left. Its body may be kept (A5). */
struct admit_refusal admit_give_up(struct admit *admit, const struct admit_facts *facts);

/* Let all requests of these users expire now. `users` is indexed by number. */
void admit_recall(struct admit *admit, const bool users[WIRE_USER_NUMBERS]);

/* ---- The steps of an iteration (turn.c) ---- */

/* Each admit_next_* returns a request that stays in the queue, or NULL. Finish, hold or refuse it
 * before the next call. */
void admit_begin_writes(struct admit *admit, kv_instant now);
struct admit_request *admit_next_write(struct admit *admit, struct admit_group_facts group,
                                       kv_instant now);

/* Return any write of a group that this node does not lead, whatever room there is. */
struct admit_request *admit_next_misdirected(struct admit *admit, kv_group_id group);

/* [A24] Return a write that may pass a checkpoint. Set *passed to 0 before an iteration's first
 * call. */
struct admit_request *admit_next_light_write(struct admit *admit, kv_group_id group,
                                             uint64_t allowance, uint32_t *passed);
void admit_begin_reads(struct admit *admit);
struct admit_request *admit_next_read(struct admit *admit, kv_instant now);
struct admit_request *admit_next_expired(struct admit *admit, kv_instant now);

/* Return a request to refuse while the queue exceeds its limit. */
struct admit_request *admit_next_excess(struct admit *admit);
void admit_end_iteration(struct admit *admit);

/* Return whether the group's window, execution and checkpoint allow another write. */
bool admit_has_room(const struct admit *admit, struct admit_group_facts group);

/* Return when the next iteration is due, given whether a group with waiting writes has room. */
kv_instant admit_deadline(const struct admit *admit, bool writes_have_room, kv_instant now);

/* Return whether a request still waits for missing pages, and how many it may request now. */
bool admit_awaits_pages(const struct admit_request *queued);
uint32_t admit_pages_allowed(const struct admit *admit);

/* Add to the work of this iteration's reads, and return that work. */
void admit_note_read(struct admit *admit, uint64_t work);
uint64_t admit_read_work(const struct admit *admit);

/* ---- Writes that have been ordered (writes.c) ---- */

/* This is the current time, and the total times that the event loop has been idle and that the log
 * has been synced. */
struct admit_window_time {
    kv_instant now;
    uint64_t slept_us, synced_us;
};

/* Count a write against its group's window, and return its whole work. */
uint64_t admit_note_ordered(struct admit *admit, struct admit_group_facts group,
                            const struct wire_request *request, uint64_t work);

/* The core awaits these events in a group's log. An index of 0 means none. */
struct admit_awaited {
    uint64_t open_work, unmarked_work; /* This work is not committed, and has no index yet. */
    kv_index commit, delivery;
};
struct admit_awaited admit_awaited(const struct admit *admit, kv_group_id group);

/* Return whether to call admit_note_logged now, and not only at the end of the iteration. */
bool admit_wants_index(const struct admit *admit, kv_group_id group);
void admit_note_logged(struct admit *admit, kv_group_id group, kv_index last,
                       struct admit_window_time time);
void admit_note_committed(struct admit *admit, kv_group_id group, kv_index commit,
                          struct admit_window_time time);
void admit_note_delivered(struct admit *admit, kv_group_id group, kv_instant now);
void admit_note_deposed(struct admit *admit, kv_group_id group);

/* [A5] Note that another group has begun a command, and return the stored request that must be
 * ordered at once, or NULL. The second function returns whether that was noted lately. */
struct admit_request *admit_note_proposal(struct admit *admit, kv_group_id group, kv_message_id id);
bool admit_is_proposed(const struct admit *admit, kv_group_id group,
                       const struct wire_request *request);

/* ---- Figures (admission.c, cause.c) ---- */

struct admit_waited admit_waited(const struct admit *admit, const struct admit_request *queued,
                                 kv_instant now);

/* The result stays valid and up to date, so that the hot path needs no call. */
const struct admit_counts *admit_counts(const struct admit *admit);

struct admit_figures {
    uint64_t refusals;     /* This many copies have been refused for overload. */
    uint64_t delay_us;     /* This was the longest wait of the last second. */
    kv_instant slow_since; /* Each second since then has had a long wait; 0 if the last has not. */
    kv_instant congested_until; /* Large replies are limited until then. */
    bool awaits_pages;
};
struct admit_figures admit_figures(const struct admit *admit);

bool admit_has_paused_connections(const struct admit *admit);

/* Count a read that admit_decide has refused for its reply, and a wait that has not ended. */
void admit_note_refusal(struct admit *admit, kv_instant now);
void admit_note_delay(struct admit *admit, uint64_t waited_us);

/* Call this once a second, with the nodes' latest round trip. */
void admit_end_second(struct admit *admit, uint64_t round_trip_us, kv_instant now);

/* ---- Large replies (uplink.c) ---- */

enum admit_link { ADMIT_LINK_FREE, ADMIT_LINK_BACKED_UP, ADMIT_LINK_LOST };

/* Note that a large reply goes to a connection in this iteration. */
void admit_note_reply(struct admit *admit, const struct net_route *route, kv_instant deadline,
                      kv_instant now);

/* The driver tells the state of each watched reply's connection at each tick, the last first. */
uint32_t admit_reply_count(const struct admit *admit);
const struct net_route *admit_reply_route(const struct admit *admit, uint32_t i);
void admit_note_link(struct admit *admit, uint32_t i, enum admit_link link, kv_instant now);

#endif
