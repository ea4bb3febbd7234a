/* SPDX-License-Identifier: Apache-2.0 */
/* budget: the gateway's limits, and the threads that wait for them; the driver of admission.h.
 * [gate.md]
 *
 * A request reserves its worst case before it parses or executes anything, and gives back the rest
 * once the size of its answer is known. So a request without room has not been executed. Part of
 * the budget of HTTP and ZeroMQ is reserved for small requests, and a pipe runs fewer lines at once
 * when memory is short.
 *
 * Threads: any, one at a time for each share.
 *
 * GT23 An HTTP or ZeroMQ request claims its place, its client and its worst-case memory before it
 *      executes (GA1 to GA5 of admission.h). It stops waiting for them when its caller has gone or
 *      its `timeout_ms` has passed. HTTP answers are serialized only as fast as the client reads
 *      them.
 * GT58 A cgroup charges the kernel's socket buffers to the process. So under a memory limit, each
 *      Redis and HTTP connection gets an equal share of an eighth of the limit (LIMIT_PARTS in
 *      socket_buffer.c), rounded down to a power of two, and at least SHARE_BYTES_MIN. That share
 *      bounds its receive buffer and its unsent bytes from its next use on. From SHARE_BYTES_MAX
 *      on, the kernel tunes them. Below that, a kernel without SO_BUF_LOCK grants at most twice
 *      net.core.rmem_max. A node does the same with its clients' receive buffers
 *      (multicast/net/link_accept.c).
 *
 * Tests. tests/gate/test_memory.py (HTTP only), tests/gate/test_memory_limit.py,
 * tests/unit/net/test_socket_buffer.c */
#ifndef CLIENT_GATE_BUDGET_H
#define CLIENT_GATE_BUDGET_H

#include <pthread.h>

#include "client/format/operation.h"
#include "client/gate/access/gate.h"
#include "client/gate/admission/admission.h"

#define GATE_MIB         ((size_t)1024 * 1024)

#define HTTP_WATCHES_MAX 16384

/* The parts of the descriptors that may be filled by what waits for other requests, and by the
 * clients of other requests. The rest is for connections, so that an unlock gets in. */
#define GATE_WAITING_PART 250
#define GATE_WORKING_PART 280

/* Set gate->budget, by gate->memory_bytes. Close it when all shares have been given back. */
void gate_budget_open(struct gate *gate);
void gate_budget_close(struct gate *gate);

/* Read the limit on open files again, which may be changed from outside. Returns it. */
uint64_t gate_budget_follow_files(const struct gate *gate);

/* Return the amount of a pool that all shares hold, and the limit at which claims wait. */
uint64_t gate_budget_used(const struct gate *gate, enum admission_pool pool);
uint64_t gate_budget_limit(const struct gate *gate, enum admission_pool pool);

/* Log that a limit has been met, unless *logged_us says that this was done within a minute. */
void gate_log_limit(_Atomic uint64_t *logged_us, const char *text);

/* Log a warning in the same way. */
void gate_log_warning(_Atomic uint64_t *logged_us, const char *text);

/* Scale a cache, or a budget at which work waits, to the memory limit. Return `full` if there is no
 * limit. */
size_t gate_scaled(const struct gate *gate, size_t full);

/* Scale a budget beyond which callers are dropped. It is lowered only as far as the process would
 * otherwise be killed. */
size_t gate_capped(const struct gate *gate, size_t full);

/* [GT58] Fit the kernel's buffers of a client's connection to the memory limit. *present begins as
 * 0. Buffers grow only while they are used, so it is enough to call this before each use. */
void gate_fit_socket(const struct gate *gate, int socket, uint32_t *present);

/* The resources that one request holds. */
struct gate_share {
    struct admission_ticket ticket; /* first: the driver finds the share by it */
    struct gate *gate;
    uint64_t until_us; /* no wait lasts beyond this, nor beyond the gateway's timeout; 0: none */
    /* Called now and then during a wait, and at its end. False: give up. May be NULL. */
    bool (*is_wanted)(void *context);
    void *context;
    bool runs_client;    /* is_wanted does */
    const char *refusal; /* a static text that says why its last claim has failed */
    pthread_cond_t *decided;
};

/* The account may be NULL. */
struct gate_share gate_share_of(struct gate *gate, struct gate_account *account);

static inline size_t gate_share_bytes(const struct gate_share *share)
{
    return share->ticket.held[ADMISSION_MEMORY];
}

/* Hold `amount` more, if the pool is then filled to at most `part`. False: nothing has changed.
 * Only the first waits. After the first two the request is refused, so they log the limit. */
bool gate_share_await(struct gate_share *share, enum admission_pool pool, uint64_t amount,
                      uint32_t part);
bool gate_share_insist(struct gate_share *share, enum admission_pool pool, uint64_t amount,
                       uint32_t part);
bool gate_share_try(struct gate_share *share, enum admission_pool pool, uint64_t amount,
                    uint32_t part);

/* Never fails: for giving back, and for what is in use already. */
void gate_share_hold(struct gate_share *share, enum admission_pool pool, uint64_t amount);

/* Give back everything, after its memory has been freed. The share can be used again. */
void gate_share_close(struct gate_share *share);

/* ---- Memory. Large reservations leave a part of it to small ones. ---- */

/* Reserve more, and wait for room; or only if there is room now. */
bool gate_share_add(struct gate_share *share, size_t bytes);
bool gate_share_try_add(struct gate_share *share, size_t bytes);

/* Reserve memory for the event of a watch. One change reaches all watches at once, so they leave as
 * much to others as a large reservation does. */
bool gate_share_add_event(struct gate_share *share, size_t bytes);

/* gate_share_hold of memory; and the same after it has been freed, which returns much of it to the
 * system. */
void gate_share_set(struct gate_share *share, size_t bytes);
void gate_share_release(struct gate_share *share, size_t kept_bytes);

/* The most that the answer to a scan takes as JSON values. Lowers its limit to the rows that one
 * answer may have; 0 is one page. */
size_t gate_scan_bytes(uint32_t *limit);

/* Return the memory of a page with these rows and bytes, as a result and as JSON values. */
size_t gate_page_bytes(uint32_t rows, size_t bytes);

/* Return true while at most a quarter of the memory is reserved. */
bool gate_has_spare_memory(const struct gate *gate);

/* About what these JSON values take. */
size_t gate_json_bytes(const json_t *json);

enum gate_line {
    GATE_LINE_READY,
    GATE_LINE_INVALID,   /* see request_refusal_json */
    GATE_LINE_TOO_LARGE, /* see request_refusal_json */
    GATE_LINE_BUSY       /* see gate_busy_json */
};

/* The nodes let a user reach the receipts of its name, because the gateway acts as that user. But
 * they may hold results that the user can no longer read. [gate.md, GT54] */
#define GATE_RECEIPT_TEXT "a receipt is outside the user's prefixes; not executed"

struct gate_line_options {
    bool hides_receipts;
    const char *op;      /* the default operation; may be NULL */
    uint64_t arrived_us; /* from when its "timeout_ms" counts */
    bool waits;          /* for room; otherwise it leaves more of it to others */
    bool sends_at_once;  /* answers are not held, so only a scan's pages need room */
};

/* Parse a JSON request, and add to the share what it needs until it is answered. Close *ret, which
 * begins as zero, in any case. */
enum gate_line gate_line_parse(struct gate_share *share, kv_slice line,
                               struct gate_line_options options, struct kvctl_operation *ret);

/* The answer for GATE_LINE_BUSY. The operation has its id, if the line could be parsed. */
json_t *gate_busy_json(const struct gate_share *share, const struct kvctl_operation *operation);

#endif
