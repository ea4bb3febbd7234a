/* SPDX-License-Identifier: Apache-2.0 */
/* calls_result: the *result* of a call's first run, which the leader logs with the call. Pure;
 * slices borrow. [docs/internals/protocol/first-runs.md]
 *
 * A result is msgpack: the outcome of a batch of this one call, its time, whether it has used that
 * time, and a secret. A `true` precedes those if it may overtake open calls. Then comes each of its
 * *reads*:
 *
 *     key, fingerprint        a row that it has read; the fingerprint of an absent row is 0
 *     true, from, to, digest  the part of a range that a listing has covered
 *     false, key, amount      a row that it has only added to; these ascend
 *
 * A fingerprint is SipHash under the secret, which only nodes see. So users cannot choose two
 * values with one fingerprint, and a digest may be a plain sum. */
#ifndef PARTITION_CALLS_CALLS_RESULT_H
#define PARTITION_CALLS_CALLS_RESULT_H

#include "partition/calls/calls_batch.h"

#define CALLS_SECRET_BYTES 16

/* Every replica checks a result on its event loop. So the rows that one call reads may cost at most
 * this much: their values, and CALLS_READ_COST for each. */
#define CALLS_READS_COST_MAX ((size_t)3 * 1024 * 1024)
#define CALLS_READ_COST      1024

/* A result leaves this much of a value for the plan of a borrowing call. */
#define CALLS_RESULT_BYTES_MAX (KV_VALUE_BYTES_MAX - 2048)

struct calls_result {
    kv_slice outcome;
    kv_clock time;
    bool uses_time;
    kv_slice secret;
    struct wire_reader reads;
    bool may_overtake; /* [FR1] Leaders set this from WIRE_LEVEL_FINDING on. */
};

struct calls_read {
    enum { CALLS_READ_ROW, CALLS_READ_RANGE, CALLS_READ_SUM } kind;
    kv_slice key, to;     /* A range begins at `key`. */
    uint64_t fingerprint; /* a row's fingerprint, or a range's digest */
    int64_t amount;
};

/* Append all but the reads, and then each of those. */
void calls_result_begin(struct kv_buffer *ret, const struct calls_result *result);
void calls_result_add(struct kv_buffer *ret, struct calls_read read);

/* False: the bytes are no result. */
bool calls_result_open(kv_slice bytes, struct calls_result *ret);
/* False: none is left, or the reader's status says that the next is malformed. */
bool calls_result_next(struct wire_reader *reads, struct calls_read *ret);

/* Return the fingerprint of a row that exists; and its share in the digest of a range. */
uint64_t calls_result_fingerprint(const uint8_t secret[CALLS_SECRET_BYTES], kv_slice value);
uint64_t calls_result_share(const uint8_t secret[CALLS_SECRET_BYTES], kv_slice key, kv_slice value);

struct calls_row;

/* This belongs to a batch whose calls are not ordered yet. Each of them gets a result. */
struct calls_first {
    void *owner;
    uint8_t secret[CALLS_SECRET_BYTES];
    /* [FR5] The writes of earlier calls, which the batch reads through, and adds to. Those of calls
     * with a number below `kept_from` are dropped first. */
    struct calls_row **rows;
    uint64_t kept_from;

    /* The thread that runs the batch fills in the rest, except for each `number`. */
    bool has_seen_later; /* [FR4] a row that was read is newer than the call's time */
    struct kv_buffer results;
    struct calls_first_end {
        uint64_t number;
        enum {
            CALLS_FIRST_AGAIN, /* The batch has ended before this call. */
            CALLS_FIRST_UNFIT, /* The call must run from the log. */
            CALLS_FIRST_DONE
        } kind;
        size_t at, size; /* the result's place in `results` */
        size_t answer_bytes, read_cost;
        bool only_removes, has_offended, uses_time, has_needs;
    } ends[TURNS_CALLS_MAX];
};

#endif
