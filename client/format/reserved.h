/* SPDX-License-Identifier: Apache-2.0 */
/* reserved: ranges that leave the gateway's reserved keys alone. [gate.md, GT4]
 *
 * The gateway keeps databases 1 to 15 and the pages of collections under one prefix. That prefix
 * sorts before all text, but after some binary keys. A range that begins below it therefore has
 * three parts: the keys below, the reserved keys, and the keys above. kvctl and kvgate list, count
 * and delete only the outer two. Pure; ranges borrow their bounds. */
#ifndef CLIENT_FORMAT_RESERVED_H
#define CLIENT_FORMAT_RESERVED_H

#include "client/format/encoding.h"
#include "partition/command/range.h"

/* libkv and the cores each have their own type for borrowed bytes. */
static inline kv_slice format_slice(kv_bytes bytes)
{
    return kv_slice_of(bytes.data, bytes.size);
}

static inline kv_bytes format_bytes(kv_slice slice)
{
    return kv_bytes_of(slice.data, slice.size);
}

/* The range of the reserved keys. Its bounds are static. */
struct wire_range format_reserved_range(void);

/* Return the smallest range that contains this one and the reserved keys. */
struct wire_range format_with_reserved(struct wire_range range);

/* Return the range that a reader leaves out: the reserved keys, or if it asks for `all`, only the
 * receipts of requests among them (request_receipt.h). Its bounds are static. */
struct wire_range format_hidden_range(bool all);

/* Test whether a key belongs to a receipt, or whether an operation names such a key. */
bool format_is_receipt(kv_bytes key);
bool format_names_receipt(const kv_op *op);

/* Return true if a watch omits this change. A gap has no key. */
bool format_hides_change(const kv_change *change, bool all);
bool format_hides_commit_change(const kv_commit_change *change, bool all);

/* The parts of a range on each side of a hidden one, which may be empty. */
struct wire_range format_below(struct wire_range hidden, struct wire_range range);
struct wire_range format_above(struct wire_range hidden, struct wire_range range);

/* Return true if a range with this lower bound omits the reserved keys. That is so without a bound,
 * and if the range begins at a binary key below them, as its later pages may. A bound that is a
 * beginning of the reserved prefix asks for those keys. */
bool format_skips_reserved(kv_bytes from);

/* Split a KV_STEP_DELETE_RANGE into steps that spare the reserved keys, and return their number.
 * A step without any bound asks for everything, and spares only the receipts. */
uint32_t format_split_range_delete(const kv_step *step, kv_step ret[2]);

#endif
