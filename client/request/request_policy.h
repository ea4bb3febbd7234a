/* SPDX-License-Identifier: Apache-2.0 */
/* request_policy: what differs between the front ends, and the reason for a failure, which does
 * not. Released statuses are rows of one table here.
 *
 * Threads: a caller is used by one thread at a time. */
#ifndef CLIENT_REQUEST_REQUEST_POLICY_H
#define CLIENT_REQUEST_REQUEST_POLICY_H

#include "client/format/json.h"

enum request_front {
    REQUEST_KVCTL,
    REQUEST_KVCTL_PIPE,
    REQUEST_HTTP_KEY,  /* /v1/keys/KEY */
    REQUEST_GATE_JSON, /* the other HTTP routes, and ZeroMQ */
    REQUEST_REDIS      /* Redis batches retry by themselves [gate.md, GT19]. */
};

/* A write treats a locked key in one of these ways. A read always waits for it. */
enum request_wait {
    REQUEST_REFUSES, /* KV_LOCKED at once */
    REQUEST_RETRIES, /* the write is resent after the unlock; KV_LOCKED at its deadline */
    REQUEST_QUEUES   /* the write waits in the cluster, and is in doubt at its deadline */
};

struct request_policy {
    enum request_wait write;
    bool read_is_locked; /* a read that waited in vain is KV_LOCKED, and not KV_UNAVAILABLE */
};

struct request_policy request_policy_of(enum request_front front);

#define REQUEST_ERROR_BYTES 512
#define REQUEST_LOCK_BYTES  256

/* The explanation of a failed operation. Its texts are empty if nothing is known. */
struct request_reason {
    char error[REQUEST_ERROR_BYTES];   /* the text of kv_client_error */
    bool is_whole;                     /* `error` is the complete message */
    char held[REQUEST_LOCK_BYTES];     /* "'k' has been locked for 1.2 s (by 1732700000000.1)" */
    char reserved[REQUEST_LOCK_BYTES]; /* a clause to append, about a lock that still waits */
    kv_token holder;                   /* the token in `held` */
    bool is_denied;                    /* KV_REFUSED comes from a node  */
};

/* Return the text that follows the description of a held lock. */
const char *request_outcome_text(bool in_doubt);

/* The text of a failure as a JSON string, the same for every front end. */
json_t *request_reason_json(const struct request_reason *reason, kv_status status, bool in_doubt);

/* A front end's way to the cluster, for requests that block. */
struct request_caller {
    enum request_front front;
    uint64_t timeout_ms;
    uint64_t queues_until_us; /* With REQUEST_REFUSES, a TXN may wait this long; 0: not at all. */
    /* Submit an operation once with kv_submit_read, and wait. As kv_execute, and after a failure it
     * calls request_caller_note. */
    kv_status (*execute)(struct request_caller *caller, const kv_op *op, kv_result **ret);
    bool (*pause)(struct request_caller *caller, uint64_t ms); /* false: the caller has gone */
    kv_client *client;               /* the caller's own client, which snapshots need, or NULL */
    struct request_receipt *receipt; /* set within request_once; otherwise NULL */
    /* Set within request_call_once; `execute` then submits with kv_submit_once. */
    const struct wire_receipt *call_receipt;
    bool is_at_receipt; /* The operation only reads or stores the receipt of the request. */

    /* As of the last failure. */
    struct request_reason reason;
    uint64_t round_trip_us;
    bool is_welcome; /* some node has answered, and none refuses the user */
};

/* Take the reason for a failure from the client, which may be NULL. */
void request_caller_note(struct request_caller *caller, const kv_client *client);

#endif
