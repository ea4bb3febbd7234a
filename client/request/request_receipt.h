/* SPDX-License-Identifier: Apache-2.0 */
/* request_receipt: a write that takes effect at most once, however often its request is repeated.
 * [gate.md]
 *
 * A receipt is a reserved key that says which request has used an idempotency key, and what came
 * of it. Only one request can create it, and it is created with or before the write.
 *
 * A slot is an idempotency key for many numbered requests, one at a time. The receipt of a higher
 * number replaces that of a lower one in the same bucket. [GT63, GT64]
 *
 * The functions block, and borrow their arguments. Threads: that of the caller.
 *
 * GT54 A request with an idempotency key creates the receipt `~I user hash` in its own TXN, which
 *      fails if that exists. That TXN also records its rows in the receipt [placement.md, V5].
 *      - Where the TXN cannot hold the receipt, the receipt is first created as a *claim*. No claim
 *        follows a TXN that a node has forbidden. A write goes without a receipt only if even the
 *        read of the receipt was refused, which no frozen prefix causes.
 *      - A claim is withdrawn only if its write is known not to be executed. The gateway repeats a
 *        withdrawal or completion until the cluster answers (client/gate/access/claims.h).
 *      - A receipt may hold results that its user can no longer read. So a repeat is answered only
 *        if the user's prefixes now cover its keys, and the nodes let a user with prefixes reach
 *        its receipts only through a gateway.
 *      - A failed guard or step counts only once the request has the receipt, because an earlier
 *        copy of the request may have caused it.
 * GT64 The step ADVANCE replaces a slot's receipt (GT63) only if the stored number is lower, and
 *      otherwise fails the TXN. A success is therefore one command. The receipt is read only after
 *      a failure, which may hide an earlier success, and before a claim. Without that read, a claim
 *      that was sent during an outage could be stored after it, and leave the repeats in doubt. The
 *      receipt is never deleted before REQUEST_RECEIPT_MS have passed, because a late copy would
 *      execute again. So withdrawing the claim of number N stores N - 1.
 * GT65 A receipt lasts for REQUEST_RECEIPT_MS, whatever TTL or lease its TXN has. A RECORD step
 *      would give it that TTL or lease, so such a TXN records with RECORD_KEPT.
 *
 * Tests. tests/gate/test_once.py, tests/gate/test_slots.py, tests/unit/gate/test_receipt.c, the
 * simulator in tests/sim/gate/run.h */
#ifndef CLIENT_REQUEST_REQUEST_RECEIPT_H
#define CLIENT_REQUEST_REQUEST_RECEIPT_H

#include "client/request/request_key.h"
#include "client/request/request_slot.h"
#include "partition/command/receipt.h"

#define REQUEST_RECEIPT_MS       WIRE_RECEIPT_MS
#define REQUEST_ANSWER_BYTES_MAX WIRE_RECEIPT_ANSWER_BYTES
#define REQUEST_HASH_BYTES       WIRE_RECEIPT_SLOT_BYTES

struct request_outcome {
    kv_status status;
    struct request_key_state state; /* a transaction sets only `met`: its guards held */
    uint64_t timestamp; /* A repeat has that of the first request's transaction, or 0. */
    json_t *answer;     /* may be NULL; whoever gets the outcome frees it */
};

/* A settlement ends a claim by storing its outcome or, if there is none, by withdrawing it. */
struct request_settlement {
    kv_bytes key, claim, outcome;
    bool removes;
    int64_t arrives_by_ms; /* Unix time until which the claim may still arrive; 0: it is stored */
};

/* The TXN borrows from the settlement and from `room`. */
enum { REQUEST_SETTLEMENT_STEPS = 4 };
kv_op request_settlement_op(const struct request_settlement *settlement,
                            kv_step room[REQUEST_SETTLEMENT_STEPS]);

/* Return true if this answer to the settlement's TXN, sent at Unix time `sent_ms`, makes a retry
 * unnecessary. */
bool request_is_settled(const struct request_settlement *settlement, kv_status status,
                        const kv_result *result, int64_t sent_ms);

/* Copies a settlement, to send it until it is settled. False: there is no room for it. */
typedef bool (*request_defer)(void *context, const struct request_settlement *settlement);

/* Executes the request, with request_write for its one write. It may be called again if that write
 * was not executed. `ret` begins as zero. */
typedef void (*request_action)(void *context, struct request_outcome *ret);

struct request_receipt {
    const char *user;
    uint8_t key_hash[REQUEST_HASH_BYTES], request_hash[REQUEST_HASH_BYTES];
    uint8_t nonce[REQUEST_HASH_BYTES]; /* random */
    int64_t now_ms;                    /* Unix time */
    bool removes;        /* The request only removes data. request_write finds that out too. */
    request_defer defer; /* may be NULL */
    void *defer_context;

    /* Makes the answer of a repeat from the rows that the write has recorded, of which request_row
     * takes one. Its context is the action's. NULL: the rows do not matter. */
    json_t *(*replay)(void *context, bool held, kv_slice rows);

    struct {
        uint64_t number; /* the request's number; 0: key_hash names no slot */
        kv_slice key;    /* The receipt lies in this key's bucket. */
        struct request_slots *names;
    } slot;

    /* Private. */
    void *context;
    struct kv_buffer key;
    /* A slot's receipts of this number and of the next begin so; earlier ones sort before. */
    struct kv_buffer front, next_front;
    kv_step_code recording; /* the step that ends the receipt's value  */
    bool written;           /* by the request's own transaction */
};

enum request_repeat {
    REQUEST_FIRST,       /* the outcome is that of this request */
    REQUEST_REPEATED,    /* the outcome is an earlier request's; its answer may be unknown */
    REQUEST_IN_PROGRESS, /* this and the next have no outcome, and nothing was executed */
    REQUEST_IS_ANOTHER   /* the key was used for another request */
};

/* A failure that may pass, such as KV_LOCKED, leaves no receipt. */
enum request_repeat request_once(struct request_caller *caller, struct request_receipt *receipt,
                                 request_action action, void *context, struct request_outcome *ret);

/* The state that a repeated request reports, for each branch that may have run. */
struct request_branches {
    struct request_key_state then, otherwise; /* `met`, `existed`; `end_ms` counts from now */
};

/* Take the next recorded row, and append its bytes to *ret. False: it is absent or missing. */
bool request_row(kv_slice *rows, struct kv_buffer *ret);

/* A replay for request_key_write of a value without a ttl: {"end": the key's}. */
json_t *request_key_replay(void *context, bool held, kv_slice rows);

/* Return the number of rows at the end of request_write's result that belong to the receipt. */
uint32_t request_receipt_rows(const struct request_caller *caller);

/* request_execute. Within request_once the branch of a TXN also writes the receipt. An
 * empty `otherwise` writes none. Any other operation runs after a claim. */
kv_status request_write(struct request_caller *caller, const kv_op *op,
                        const struct request_branches *branches, kv_result **ret);

#endif
