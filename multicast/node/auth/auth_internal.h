/* SPDX-License-Identifier: Apache-2.0 */
/* auth_internal: the state of the auth layer. Only its own files may include this header. */
#ifndef KV_NODE_AUTH_INTERNAL_H
#define KV_NODE_AUTH_INTERNAL_H

#include "multicast/node/auth/node_auth.h"
#include "multicast/node/base/node_internal.h"
#include "multicast/wire/programs.h"

/* A node without a replica of the oracle caches the owners of this many leases, and asks again for
 * the others. */
#define NODE_LEASES_MAX 1024

struct node_lease {
    uint64_t number; /* the lease's token */
    enum { NODE_LEASE_ASKED, NODE_LEASE_ABSENT, NODE_LEASE_OWNED } state;
    uint32_t user; /* the owner, in state OWNED */
    kv_instant until;
};

/* This many ordered commands of admins can wait for the outcome in their audit entries. */
#define NODE_AUDIT_ENTRIES_MAX 32

struct node_audit_entry {
    kv_group_id group;
    kv_message_id id;
    uint64_t time_us; /* time of the entry's line */
    bool open;
};

struct node_auth {
    enum node_security security; /* the mode in force */
    enum node_security wanted;   /* the mode that was tried last */
    struct keys *keys;           /* NULL while `security` is NONE */
    uint64_t key_stamp;
    kv_instant retry_at;       /* next try of an identity file that was rejected */
    uint64_t authority;        /* digest of the issuer of the node's certificate */
    struct keys_error trouble; /* reason why the last try failed, or "" */
    bool marked;               /* the data directory says that mutual TLS is required */

    struct wire_users users;
    struct node_users_change change; /* This describes the last change of `users`. */
    bool known;                      /* `users` is not merely the table of a new cluster */
    bool unsaved;
    kv_instant fresh_until; /* end of the last confirmation of `users` by the oracle's leader */
    uint64_t swept_map;     /* version of the cluster map at the last sweep */
    struct node_revocation {
        uint64_t version;   /* `users` had this version at the last search. */
        uint64_t before_us; /* The node's certificates from before this time are revoked. */
    } revocations[KV_NODES_MAX + 1];
    kv_instant wrong_proofs_until[WIRE_USER_NUMBERS]; /* Each wrong proof moves this ahead. */
    struct node_lease leases[NODE_LEASES_MAX];
    uint64_t lease_count;

    struct node_programs {
        struct wire_programs table;
        uint64_t hashes[WIRE_PROGRAMS_MAX]; /* one for each source */
        uint64_t saved_version;
        kv_instant ask_at; /* The node does not ask for a newer table before this time. */
    } programs;

    struct kv_buffer audit;
    struct node_audit_entry entries[NODE_AUDIT_ENTRIES_MAX];
    uint64_t entry_count;
    uint64_t line_us; /* time of the last audit line */
    uint32_t entries_open;
    uint64_t last_entry;     /* digest of the last audit entry */
    kv_instant resend_until; /* until then, an equal entry counts as a resend */
    struct wire_frame_writer farewell;
};

/* ---- node_auth_files.c ---- */

/* Append a small file of the data directory to *ret. Return false if it is missing or damaged. */
bool node_auth_load(const struct node *node, const char *name, struct kv_buffer *ret);

/* Replace such a file. Return false if that fails. */
bool node_auth_save(const struct node *node, const char *name, kv_slice bytes);

/* ---- node_users.c ---- */

void node_users_open(struct node *node);
const struct node_users_change *node_users_tick(struct node *node);

/* ---- node_programs.c ---- */

void node_programs_open(struct node *node);
void node_programs_tick(struct node *node);
void node_programs_notes(const struct node *node, struct kv_buffer *ret);

/* ---- node_leases.c ---- */

/* The state of the result is ASKED while the owner is not known yet. */
struct node_lease node_leases_owner(struct node *node, kv_timestamp token);
void node_leases_on_request(struct node *node, kv_node_id from, uint64_t number);
void node_leases_on_reply(struct node *node, const struct wire_access_reply *reply);

/* ---- node_gateways.c ---- */

/* Answer an ACCESS_REQUEST of the kind PROOF. */
void node_gateways_on_proof(struct node *node, const struct net_route *route,
                            const struct wire_access_request *request);

/* Return whether the gateway may act as the route's user, which exists, and tell it if not. */
bool node_gateways_may_act(struct node *node, const struct net_route *route,
                           const struct wire_user *gateway);

/* Return whether a connection of this user has acted for an anonymous user that it has lost. */
bool node_gateways_has_lost_anonymous(struct node *node, const struct net_route *route,
                                      const struct wire_user *gateway);

/* ---- node_guard.c ---- */

/* Close the connections of users and nodes that are no longer admitted. */
void node_guard_sweep(struct node *node);

/* ---- node_audit.c ---- */

void node_audit_open(struct node *node);
void node_audit_add(struct node *node, kv_slice user, const char *action);

/* Add the entry of an ordered command. It says that the outcome is not known, until the command is
 * answered. */
void node_audit_begin(struct node *node, kv_slice user, const char *action, kv_group_id group,
                      kv_message_id id);

#endif
