/* SPDX-License-Identifier: Apache-2.0 */
/* shared: one thread runs the plain operations of many callers on one client for each user, so that
 * they share frames, a session and connections to the nodes. [gate.md]
 *
 * Threads: any; a job has one owner.
 *
 * GT53 The plain HTTP requests of one user share one client, and so frames. So do transactions of
 *      up to SHARED_BODY_BYTES_MAX. When that client is full, at OUTSTANDING_MAX operations at the
 *      latest, another one opens. A user has up to USER_CLIENTS_MAX, within the budget of
 *      descriptors. Renewals and unlocks share a second client, so they queue behind no other
 *      request of their user. Short listings share a third (http_ranges.c).
 *
 * Tests. tests/gate/test_slots.py, tests/gate/test_listings.py */
#ifndef CLIENT_GATE_SHARED_H
#define CLIENT_GATE_SHARED_H

#include <semaphore.h>

#include "client/gate/access/budget.h"
#include "client/gate/admission/window.h"
#include "client/lib/kv_read.h"
#include "client/request/request_policy.h"

/* Set gate->shared. False: the system has no thread or descriptor for it. */
bool gate_shared_open(struct gate *gate);

/* When no job has an owner any more. It does nothing if it was not opened. */
void gate_shared_close(struct gate *gate);

/* Return the number of partitions as of the last answered job, or 0 before the first. */
uint32_t gate_shared_partitions(const struct gate *gate);

static inline bool gate_is_write(const kv_op *op)
{
    return format_is_write(op->code) && !kv_is_plain_read(op) && !op->read_only;
}

/* [gate.md, GT56] Only plain data waits for a window. A lock's holder passes, since others wait for
 * it. */
static inline bool gate_is_plain_data(const kv_op *op)
{
    const bool is_data =
        (op->code >= KV_OP_GET && op->code <= KV_OP_TXN) || op->code == KV_OP_SCAN_REVERSE;
    return is_data && op->token.clock == 0;
}

static inline bool gate_is_plain_placement(const kv_op *op)
{
    return (op->code == KV_OP_CREATE || op->code == KV_OP_MOVE) && op->token.clock == 0;
}

/* Listings have their own shared client, because on a slow link small answers would wait behind
 * their pages. */
static inline bool gate_is_listing(const kv_op *op)
{
    return op->code == KV_OP_SCAN || op->code == KV_OP_SCAN_REVERSE || op->code == KV_OP_KEYS;
}

/* A listing that pays for its page afterwards may hold this much of the partitions' answers. */
#define GATE_UNPAID_PAGE_BYTES ((size_t)256 * 1024)

/* A request costs the links this much besides its keys and values, as at the nodes' admission. */
#define GATE_REQUEST_BYTES 256

struct gate_job {
    /* The owner sets these. The operation is borrowed until the job is done or abandoned. */
    struct gate_account *account;
    const kv_op *op;
    const struct wire_receipt
        *call_receipt;    /* NULL unless the operation is a call that takes one */
    bool frees;           /* the operation renews or ends a lock or lease */
    bool pays;            /* a large value or a page needs a reservation before it is copied */
    bool yields;          /* in overload it waits for its window [gate.md, GT56] */
    bool counts;          /* the nodes count it as an operation (kv_counting.h) */
    uint32_t rows_wanted; /* by a listing, as in kv_submit_page */

    /* When it is done. */
    enum gate_job_end {
        GATE_JOB_ANSWERED,
        GATE_JOB_HELD,   /* not begun: await its window, and submit it again */
        GATE_JOB_NO_ROOM /* the value was dropped: reserve memory, and read again */
    } end;
    kv_status status;
    kv_result *result;            /* the owner may take it, and set this to NULL */
    struct request_caller failed; /* has the reason, unless the status is KV_OK */
    struct gate_share share;      /* the resources reserved for the job */

    /* Private. */
    bool lists; /* The answer of an abandoned job comes when its operation has gone. */
    struct gate_shared_client *runner;
    STAILQ_ENTRY(gate_job) in_list;
    atomic_int state;
    sem_t done, admitted;
    struct window_ticket ticket;
    uint64_t begun_us;
};

struct gate_job *gate_job_new(struct gate *gate, struct gate_account *account, const kv_op *op);
void gate_job_destroy(struct gate_job **job);

/* Give the job to the shared client. */
void gate_job_submit(struct gate_job *job);

/* Wait up to `ms` for the job, and return true if it is done. */
bool gate_job_await(struct gate_job *job, uint64_t ms);

/* True: *job is NULL, and its operation runs on until its deadline. False: await it once more. */
bool gate_job_abandon(struct gate_job **job);

/* Wait up to `ms`, and return true if a held job may begin. */
bool gate_job_await_window(struct gate_job *job, uint64_t ms);

/* The job's caller has given up. */
void gate_job_note_gone(struct gate_job *job);

/* For a client of one's own: whether the job may begin, or else is held; and keep an operation's
 * outcome in the job. */
bool gate_job_enter(struct gate_job *job, const kv_client *client);
void gate_job_take(struct gate_job *job, const kv_client *client, kv_status status,
                   kv_result *result);

/* Submit the job's operation to this client, as kv_submit_read does. */
kv_status gate_job_send(const struct gate_job *job, kv_client *client, kv_done done, void *context);

#endif
