/* SPDX-License-Identifier: Apache-2.0 */
/* undo_cuts: finds the transactions of which an undo takes back only a part.
 * [docs/internals/protocol/history.md]
 *
 * H14 A key is *back* if it has its old value after an undo. A transaction is *partly undone*
 *     (`cut` in the code) if it has changed a key that is back and one that is not. Two more passes
 *     over the history find those, in all kept prefixes that the user may read. A key that is back
 *     without a write counts, and so do transactions after `--until`, because money may have passed
 *     through that key. Single writes [H18] are no transaction. One whose span [H19] reaches
 *     beyond what those passes see counts as cut.
 *
 * The search holds 8 bytes for each key that is back, and 16 for each of their transactions.
 *
 * Tests. tests/system/undo_safety.sh, tests/system/history_slips.sh */
#ifndef CLIENT_KVCTL_HISTORY_UNDO_CUTS_H
#define CLIENT_KVCTL_HISTORY_UNDO_CUTS_H

#include "client/kvctl/cli/options.h"
#include "client/lib/history/kv_past.h"

/* The caller sets the first two fields, and the rest begins as zero. */
struct undo_cuts {
    const struct kvctl_options *options;
    uint64_t named_max; /* This many transactions get a warning each. */
    uint64_t count;

    /* Private. */
    struct kv_buffer keys, transactions;
    size_t seen_size; /* The search has seen all changes under this much of the range's prefix. */
    bool has_other_keys; /* A changed key of the range is not back. */
};

void undo_cuts_add_back(struct undo_cuts *cuts, kv_slice key);

/* Count and name the cut transactions, once all keys are added. `range` is that of `past`. */
kv_status undo_cuts_find(struct undo_cuts *cuts, kv_client *client, const struct kv_past *past,
                         struct wire_range range);
void undo_cuts_close(struct undo_cuts *cuts);

/* Return whether undo ignores the key, as it does the gateway's receipts and pages. */
bool undo_is_internal(kv_slice key);

#endif
