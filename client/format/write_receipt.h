/* SPDX-License-Identifier: Apache-2.0 */
/* write_receipt: the stored form of a write's receipt, for those who handle it without its request.
 * request_receipt.c describes the fields. Pure; inputs are borrowed until the call returns. */
#ifndef CLIENT_FORMAT_WRITE_RECEIPT_H
#define CLIENT_FORMAT_WRITE_RECEIPT_H

#include "client/format/reserved.h"

/* Return the name in a key for which format_is_receipt holds. The name borrows from the key. */
kv_slice format_receipt_user(kv_bytes key);

/* Append a receipt without its answer. Return false, and append nothing, if it has none. A receipt
 * reports its own version unless it names one, so pass that version to keep it; it may be empty. */
bool format_receipt_strip(kv_bytes value, kv_bytes version, struct kv_buffer *ret);

/* Return whether `value` is a later state of the receipt `old`: a higher number of its slot, or the
 * outcome of its claim. */
bool format_receipt_supersedes(kv_bytes value, kv_bytes old);

#endif
