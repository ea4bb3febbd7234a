/* SPDX-License-Identifier: Apache-2.0 */
/* kv_variant: forms of an operation that kv.h cannot express; private to libkv. */
#ifndef CLIENT_LIB_KV_VARIANT_H
#define CLIENT_LIB_KV_VARIANT_H

#include "client/core/client_aim.h"
#include "client/lib/kv.h"
#include "multicast/base/bytes.h"
#include "partition/command/forms.h"

/* The options of a command that its kv_op does not carry. */
struct kv_variant {
    bool shared, unrelated; /* as in kv_sharing */
    const bool *firsts;     /* as in kv_sharing */
    /* [kv_sequence.h, KO6] A read keeps its place for a second operation. */
    bool keeps_place, takes_place;
    bool apart, skips_count, leaves_early; /* as in client_submit */
    bool means_lifetime;    /* The caller has given the TXN's TTL or lease with each write. */
    bool is_uncounted;      /* as in kv_sending */
    uint32_t budget_ms_max; /* as in client_submit */
    enum wire_form form;
    struct client_paging paging; /* `is_one_moment` and `may_extend` follow from the operation */
    struct kv_moment *moment;    /* takes over a scan's views */
    bool lists_receipts;         /* a scan in reverse gets WIRE_SCAN_RECEIPTS */
    kv_slice receipt;            /* that field of a call (receipt.h) */
    int64_t locks_number;        /* the `number` of a LOCKS (forms.h) */
    const kv_op *locks_of;       /* a LOCKS needs only the locks that can be in the way of this */
};
kv_status kv_submit_variant(kv_client *client, const kv_op *op, struct kv_variant variant,
                            kv_done done, void *context);
kv_status kv_execute_variant(kv_client *client, const kv_op *op, struct kv_variant variant,
                             kv_result **ret);

/* Narrow client->command, which is a LOCKS. It then
 * borrows from `op`. Call this inside of kv_try. */
void kv_narrow_locks(kv_client *client, const kv_op *op);

#endif
