/* SPDX-License-Identifier: Apache-2.0 */
/* kv_variant: forms of an operation that kv.h cannot express; private to libkv. */
#ifndef CLIENT_LIB_KV_VARIANT_H
#define CLIENT_LIB_KV_VARIANT_H

#include "client/lib/kv.h"

/* What a command has beside its kv_op. The prefixes are those of rights.h. */
struct kv_variant {
    bool shared;
    bool apart, checks_ends; /* as in client_submit */
    int64_t number;
    const kv_bytes *prefixes;
    uint32_t prefix_count;
};
kv_status kv_submit_variant(kv_client *client, const kv_op *op, struct kv_variant variant,
                            kv_done done, void *context);

#endif
