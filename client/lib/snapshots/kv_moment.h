/* SPDX-License-Identifier: Apache-2.0 */
/* kv_moment: makes all reads of one listing show one moment. For the programs of this tree; no part
 * of libkv's interface. [placement.md, RD14; snapshots.md, SN28]
 *
 * The first read must name the listing's whole range. If its page leaves the listing short of rows,
 * that same operation opens a snapshot and reads the page from it. So the listing has one place in
 * its client's order, and pauses writers at most once. Later reads use that snapshot, and their
 * results have the same form. A stale or loose listing, and one of a BFT service, takes none.
 *
 * Threads: the client's. A moment must stay in place while a read is in flight.
 *
 * Tests. tests/packages/promises/listings.py, tests/sim/node/pages.c */
#ifndef CLIENT_LIB_SNAPSHOTS_KV_MOMENT_H
#define CLIENT_LIB_SNAPSHOTS_KV_MOMENT_H

#include "client/lib/kv_cursor.h"

#define KV_MOMENT_ALL_ROWS UINT32_MAX

struct kv_moment {
    /* The owner sets these, and zeroes the rest. */
    kv_client *client;
    uint32_t rows_wanted;
    bool is_loose;      /* The `number` of the reads does not decide that. */
    bool skips_count;   /* A read of keys within a tag then asks only that tag's partition. */
    const char *advice; /* ends the error about a lost snapshot */

    kv_snapshot *snapshot; /* NULL: none has been needed so far */
    bool insists, has_begun;
    kv_bytes from, to; /* borrowed from the first read, until it has ended */
};

/* As kv_submit, for a read of a range. Give its status to kv_moment_explain. */
kv_status kv_moment_submit(struct kv_moment *moment, const kv_op *op, kv_done done, void *context);

/* Returns the status, or KV_SNAPSHOT_TOO_OLD with its error if the snapshot is lost. */
kv_status kv_moment_explain(const struct kv_moment *moment, kv_status status);

/* This does both, and waits. Its source is a kv_moment. */
kv_reader kv_read_moment;

/* The listing needs another read, although its first page was the last. True: discard that page
 * and repeat the first read, which will then open a snapshot. */
bool kv_moment_insist(struct kv_moment *moment);

/* Close any snapshot, without waiting. This may be called in a callback, and after the client has
 * been closed. */
void kv_moment_close(struct kv_moment *moment);

/* As kv_submit, for the only page that a listing reads without a snapshot of its own. A page that
 * has more, and fewer than `rows_wanted` rows, need not be of one moment. KV_TOO_LARGE: the
 * partitions' answers exceed `bytes_max`, unless that is 0. */
kv_status kv_submit_page(kv_client *client, const kv_op *op, uint32_t rows_wanted, size_t bytes_max,
                         kv_done done, void *context);

/* Renew a snapshot from now on, whenever its client runs. */
void kv_snapshot_renew(kv_snapshot *snapshot);

/* Close such a snapshot as kv_moment_close does. NULL inside is fine. */
void kv_snapshot_release(kv_snapshot **snapshot);

#endif
