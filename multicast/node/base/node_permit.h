/* SPDX-License-Identifier: Apache-2.0 */
/* node_permit: what a node asks its application about the request of a user. A part of node.h. */
#ifndef KV_NODE_NODE_PERMIT_H
#define KV_NODE_NODE_PERMIT_H

#include "multicast/wire/users.h"

/* A few words, and a name. */
#define NODE_AUDIT_ENTRY_BYTES 128

struct node_permit {
    const struct wire_user *user;
    uint32_t number;    /* of the user */
    kv_slice body;      /* may be replaced by one that shows less, valid until the next question */
    kv_timestamp lease; /* set to the lease that it binds keys to, which must be the user's */
    const char *forbidden; /* set to why not, as a fixed text */
    char audit_entry
        [NODE_AUDIT_ENTRY_BYTES]; /* set to what the audit is to say of it: no key, value or password */
};

#endif
