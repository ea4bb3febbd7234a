/* SPDX-License-Identifier: Apache-2.0 */
/* request_receipt: a write that takes effect at most once, however often its request is repeated.
 * [gate.md, R54]
 *
 * A receipt is a reserved key that says which request has used an idempotency key, and what came
 * of it. Only one request can create it, and it is created with or before the write.
 *
 * The functions block, and borrow their arguments. Threads: that of the caller. */
#ifndef CLIENT_REQUEST_REQUEST_RECEIPT_H
#define CLIENT_REQUEST_REQUEST_RECEIPT_H

#include "client/request/request_key.h"

#define REQUEST_RECEIPT_MS (INT64_C(24) * 60 * 60 * 1000)
#define REQUEST_HASH_BYTES 16

/* A larger answer is not kept. */
#define REQUEST_ANSWER_BYTES_MAX ((size_t)64 * 1024)

struct request_outcome {
    kv_status status;
    struct request_key_state state; /* of a transaction only `met`: its guards held */
    json_t *answer;                 /* may be NULL; whoever gets the outcome frees it */
};

/* Executes the request, with request_write for its one write. It may be called again if that write
 * was not executed. `ret` begins as zero. */
typedef void (*request_action)(void *context, struct request_outcome *ret);

struct request_receipt {
    const char *user;
    uint8_t key_hash[REQUEST_HASH_BYTES], request_hash[REQUEST_HASH_BYTES];
    uint8_t nonce[REQUEST_HASH_BYTES]; /* random */
    int64_t now_ms;                    /* Unix time */
    bool removes; /* The request only removes data. request_write finds that out too. */

    /* Private. */
    struct kv_buffer key;
    bool written; /* by the request's own transaction */
};

enum request_repeat {
    REQUEST_FIRST,       /* the outcome is that of this request */
    REQUEST_REPEATED,    /* it is that of an earlier one; without its answer if that is not known */
    REQUEST_IN_PROGRESS, /* this and the next have no outcome, and nothing was executed */
    REQUEST_IS_ANOTHER   /* the key was used for another request */
};

/* A failure that may pass, such as KV_LOCKED, leaves no receipt. If the nodes refuse the user a
 * receipt, the action runs without one. */
enum request_repeat request_once(struct request_caller *caller, struct request_receipt *receipt,
                                 request_action action, void *context, struct request_outcome *ret);

/* What a repeat learns if a branch has run. */
struct request_branches {
    struct request_key_state then, otherwise; /* `met`, `existed`; `end_ms` counts from now */
};

/* request_execute. Within request_once it takes a TXN, whose branch also writes the receipt; then
 * its result has REQUEST_RECEIPT_STEPS more rows. An empty `otherwise` writes none. */
enum { REQUEST_RECEIPT_STEPS = 2 };
kv_status request_write(struct request_caller *caller, const kv_op *op,
                        const struct request_branches *branches, kv_result **ret);

#endif
