/* SPDX-License-Identifier: Apache-2.0 */
/* request_key: one key with its version and expiry, read or written under a condition. [gate.md]
 *
 * The functions block, and borrow their arguments. Threads: that of the caller.
 *
 * GT55 Not every condition can be a guard of a TXN. Any other is checked against the key's version,
 *      which then guards the write.
 *
 * Tests. tests/gate/test_http.py, the simulator in tests/sim/gate/run.h */
#ifndef CLIENT_REQUEST_REQUEST_KEY_H
#define CLIENT_REQUEST_REQUEST_KEY_H

#include "client/request/request_policy.h"
#include "partition/command/range.h"

/* A version of a key that does not exist has size 0. */
struct request_version {
    uint8_t size;
    uint8_t bytes[KV_VERSION_BYTES];
};

/* Zero is none. The first four are guards of the write. Any other is checked against the key's
 * version, which then guards the write. */
struct request_condition {
    enum {
        REQUEST_ALWAYS,
        REQUEST_IF_EXISTS,
        REQUEST_IF_ABSENT,
        REQUEST_IF_VERSION,
        REQUEST_IF_OTHER
    } kind;
    struct request_version version;
    bool (*holds)(const void *context, const struct request_version *version);
    const void *context;
};

struct request_key {
    kv_bytes key;
    kv_token token;

    /* These fields apply to reads. A snapshot needs a client of the caller's own. */
    bool stale;
    const char *snapshot;
    uint64_t at_us; /* not 0: a snapshot of this Unix time is opened for the read */

    bool tells_ttl; /* A read of the present also asks for the ttl, which takes a second read. */

    /* These fields apply to writes. */
    bool deletes;
    kv_bytes value;
    uint64_t ttl_ms;
    bool keeps_ttl; /* or its lease */
    kv_token lease;
    struct request_condition condition;
};

struct request_key_state {
    bool met, existed; /* a write's condition held; the key was there before */
    struct request_version version;
    int64_t end_ms; /* Unix time; 0: none */
    int64_t ttl_ms; /* A read with `tells_ttl` sets this, as KV_OP_TTL would. */
};

/* KV_OK, also for a key that does not exist. Its value is row 0 of *ret_row; free that. */
kv_status request_key_read(struct request_caller *caller, const struct request_key *key,
                           struct request_key_state *ret, kv_result **ret_row);

/* KV_OK, also if the condition does not hold. KV_BUSY: others kept changing the key. */
kv_status request_key_write(struct request_caller *caller, const struct request_key *key,
                            struct request_key_state *ret);

/* Return the least range that has all keys of a GET or MGET. It borrows from both arguments. */
struct wire_range request_key_span(const kv_op *op, uint8_t room[KV_KEY_BYTES_MAX]);

/* Run a GET or MGET as of this Unix time, or if that is 0, in the named snapshot. Blocks. */
kv_status request_read_at(kv_client *client, const char *name, uint64_t at_us, const kv_op *op,
                          kv_result **ret);

#endif
