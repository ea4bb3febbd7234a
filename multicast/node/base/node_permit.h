/* SPDX-License-Identifier: Apache-2.0 */
/* node_permit: what a node asks its application about the request of a user. It is a part of
 * node_application.h. */
#ifndef KV_NODE_NODE_PERMIT_H
#define KV_NODE_NODE_PERMIT_H

#include "multicast/base/limits.h"
#include "multicast/wire/users.h"

/* An audit entry has a few words and names. */
#define NODE_AUDIT_ENTRY_BYTES 384

struct node_permit {
    const struct wire_user *user;
    uint32_t number; /* the user's number */
    bool is_direct;  /* The sender has the user's own certificate, and so is no gateway. */
    /* The application may replace the body by one that shows less, valid until the next call. */
    kv_slice body;
    /* result: the leases that keys are bound to, which must be the user's */
    uint32_t lease_count;
    kv_timestamp leases[KV_TXN_LEASES_MAX];
    const char *forbidden; /* result: the reason for a refusal, as a fixed text */
    /* The application sets this text for the audit log. It has no key, value or password. */
    char audit_entry[NODE_AUDIT_ENTRY_BYTES];
};

#endif
