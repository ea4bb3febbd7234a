/* SPDX-License-Identifier: Apache-2.0 */
/* kv_cursor: the inside of a cursor, for programs of this tree that embed one, read through a
 * function of their own, or read asynchronously. A cursor must not be copied. Threads: one at a
 * time. */
#ifndef CLIENT_LIB_KV_CURSOR_H
#define CLIENT_LIB_KV_CURSOR_H

#include "client/lib/kv.h"
#include "multicast/base/limits.h"

/* Executes a read, with the results of kv_execute. */
typedef kv_status kv_reader(void *source, const kv_op *op, kv_result **ret);

/* These readers take a kv_client, a kv_snapshot and a kv_tx as their source. */
kv_reader kv_read_client, kv_read_snapshot, kv_read_tx;

/* This takes an admin's kv_client, for a scan in reverse with WIRE_SCAN_RECEIPTS. */
kv_reader kv_read_with_receipts;

/* Zero-initialised, it has no pages. */
struct kv_cursor {
    kv_reader *read;
    void *source;
    void (*close)(void *source); /* for kv_cursor_close; may be NULL */
    kv_op op;                    /* reads the next page */
    bool more;                   /* there may be one */
    kv_status status;
    kv_result *page;
    uint8_t from[KV_KEY_BYTES_MAX], to[KV_KEY_BYTES_MAX]; /* room for the bounds of `op` */
};

/* The bounds of `op` are borrowed for the life of the cursor. A prefix is copied, and its
 * pages are KV_SCAN_LOOSE, unless the reader has a moment of its own. */
void kv_cursor_init(kv_cursor *cursor, kv_reader *read, void *source, const kv_op *op);
void kv_cursor_init_prefix(kv_cursor *cursor, kv_reader *read, void *source, kv_op_code code,
                           kv_bytes prefix);

/* Moves past a page that the caller has read with `op`. */
void kv_cursor_pass(kv_cursor *cursor, const kv_result *page);

/* Moves a forward cursor on to `key`, unless it is past it, or no key can be that long. */
void kv_cursor_skip_to(kv_cursor *cursor, kv_bytes key);

/* Frees the last page, and returns the status. */
kv_status kv_cursor_finish(kv_cursor *cursor);

/* Allocate a cursor that has a copy of the bounds. The statuses are those of kv_cursor_open. */
kv_status kv_cursor_new(kv_reader *read, void *source, const kv_op *op, kv_cursor **ret);

#endif
