/* SPDX-License-Identifier: Apache-2.0 */
/* auth_internal: the state of the auth layer. Only its own files may include this header. */
#ifndef KV_NODE_AUTH_INTERNAL_H
#define KV_NODE_AUTH_INTERNAL_H

#include "multicast/node/auth/node_auth.h"
#include "multicast/node/base/node_internal.h"

/* Leases whose owners a node without a replica of the oracle remembers; others are asked for
 * again. */
#define NODE_LEASES_MAX 1024

struct node_lease {
    uint64_t number; /* its token */
    enum { NODE_LEASE_ASKED, NODE_LEASE_ABSENT, NODE_LEASE_OWNED } state;
    uint32_t user; /* OWNED */
    kv_instant until;
};

/* Ordered commands of admins whose audit lines can still get their outcome. */
#define NODE_AUDIT_ENTRIES_MAX 32

struct node_audit_entry {
    kv_group_id group;
    kv_message_id id;
    uint64_t time_us; /* of its line */
    bool open;
};

struct node_auth {
    enum node_security security; /* in force */
    enum node_security wanted;   /* when it was tried last */
    struct keys *keys;           /* NULL while it is NONE */
    uint64_t key_stamp;
    kv_instant retry_at;       /* of a key file that was not taken */
    uint64_t authority;        /* of its certificate */
    struct keys_error trouble; /* why that has failed; "": it has not */
    bool marked;               /* the directory says that it is closed */

    bool may_not_bootstrap; /* it is new and exposed: it joins a store, but founds none */
    kv_instant leave_at;

    struct wire_users users;
    struct node_users_change change; /* This describes the last change of `users`. */
    bool known;                      /* they are not merely those of a new store */
    bool unsaved;
    kv_instant fresh_until; /* the oracle's leader has confirmed them */
    uint64_t swept_map;     /* version of the cluster map at the last sweep */
    struct node_lease leases[NODE_LEASES_MAX];
    uint64_t lease_count;

    struct kv_buffer audit;
    struct node_audit_entry entries[NODE_AUDIT_ENTRIES_MAX];
    uint64_t entry_count;
    uint64_t line_us; /* of the last line */
    uint32_t entries_open;
    uint64_t last_entry;     /* digest */
    kv_instant resend_until; /* until then the same again is a resend */
    struct wire_frame_writer farewell;
};

/* ---- node_auth_files.c ---- */

/* Append a small file of the node's directory to *ret. Return false if it is missing or damaged. */
bool node_auth_load(const struct node *node, const char *name, struct kv_buffer *ret);

/* Replace such a file. Return false if that fails. */
bool node_auth_save(const struct node *node, const char *name, kv_slice bytes);

/* ---- node_users.c ---- */

void node_users_open(struct node *node);
const struct node_users_change *node_users_tick(struct node *node);

/* ---- node_leases.c ---- */

/* The state of the result is ASKED while the owner is not known yet. */
struct node_lease node_leases_owner(struct node *node, kv_timestamp token);
void node_leases_on_request(struct node *node, kv_node_id from, uint64_t number);
void node_leases_on_reply(struct node *node, const struct wire_access_reply *reply);

/* ---- node_guard.c ---- */

/* Close the connections of those who are no longer admitted. */
void node_guard_sweep(struct node *node);

/* ---- node_audit.c ---- */

void node_audit_open(struct node *node);
void node_audit_add(struct node *node, kv_slice user, const char *action);

/* Add the entry of an ordered command. It says that the outcome is not known, until the command is
 * answered. */
void node_audit_begin(struct node *node, kv_slice user, const char *action, kv_group_id group,
                      kv_message_id id);

#endif
