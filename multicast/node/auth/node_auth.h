/* SPDX-License-Identifier: Apache-2.0 */
/* node_auth: who may talk to a node, and what they may ask (docs/operations/security.md). Nothing
 * reaches a core before it has passed here.
 *
 * 1. node_auth.c: the node's key, and whether it is open or closed. Both follow their files while
 *    it runs.
 * 2. node_users.c: its copy of the table of users. It is kept on disk, so users are served while
 *    the oracle is away.
 * 3. node_guard.c: each frame and message. A route carries the number of its user; 0: a node, or
 *    anybody on an open node.
 * 4. node_audit.c: what admins have asked of this node, and what came of it.
 * 5. node_leases.c: whose lease a key is bound to.
 *
 * Threads. The node's own. Inputs are borrowed until the call returns. */
#ifndef KV_NODE_NODE_AUTH_H
#define KV_NODE_NODE_AUTH_H

#include "multicast/file/file.h"
#include "multicast/node/node.h"
#include "multicast/wire/codec.h"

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

struct node_member;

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
    bool known; /* they are not merely those of a new store */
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

/* After recovery and before the links are opened, because libzmq can abort when it meets a node
 * that requires TLS. STATUS_UNSAFE: the node must not serve. */
KV_MUST_CHECK enum status node_auth_decide(struct node *node, struct node_error *error);

/* Behind recovery, with the links open and before the first turn. STATUS_UNSAFE: the node must not
 * serve. */
KV_MUST_CHECK enum status node_auth_open(struct node *node, struct node_error *error);
void node_auth_close(struct node_auth *auth);

/* A restored store is a new one, too. Of the settings only config, self, directory, key_path and
 * security count. Before its directory is made: STATUS_UNSAFE if it must not be founded. Behind
 * that: note that it is closed, if it is. */
KV_MUST_CHECK enum status node_auth_before_restore(const struct node_settings *settings,
                                                   struct node_error *error);
KV_MUST_CHECK enum status node_auth_after_restore(const struct node_settings *settings,
                                                  struct node_error *error);

/* Whether a node that is restored with these settings will require certificates. */
bool node_auth_restores_closed(const struct node_settings *settings);

/* Several times a second. */
void node_auth_tick(struct node *node);

/* A message of another node; true: it goes no further. */
bool node_auth_on_peer(struct node *node, const struct wire_message *message);

/* Append its notes for a status. */
void node_auth_notes(const struct node *node, struct kv_buffer *ret);

/* node_auth_files.c: append a small file of the node's directory to *ret, or replace it. False:
 * there is none that is whole, or no room. */
bool node_auth_load(const struct node *node, const char *name, struct kv_buffer *ret);
bool node_auth_save(const struct node *node, const char *name, kv_slice bytes);

/* node_users.c */
void node_users_open(struct node *node);
void node_users_tick(struct node *node);
void node_users_on_peer(struct node *node, const struct wire_message *message);
void node_users_on_greeting(struct node *node, kv_node_id from);

/* node_leases.c. ASKED: it is not known yet. */
struct node_lease node_leases_owner(struct node *node, kv_timestamp token);
void node_leases_on_request(struct node *node, kv_node_id from, uint64_t number);
void node_leases_on_reply(struct node *node, const struct wire_access_reply *reply);

/* node_guard.c: whether the sender may send this frame, and this message of it; who may not has
 * been told. The first sets route->user, the second may change that, and the body of a request. */
bool node_guard_frame(struct node *node, struct net_route *route, kv_node_id from);
bool node_guard_message(struct node *node, struct net_route *route, struct wire_message *message);

/* Note in the audit what the user of a route has done, if the node has keys. */
void node_guard_audit(struct node *node, const struct net_route *route, const char *action);

/* End the connections of those who are no longer let in. */
void node_guard_sweep(struct node *node);

/* Have the waiting requests of users who differ from `before` sent again, and so checked again. */
void node_guard_recall(struct node *node, const struct wire_users *before);

/* The cluster map as the user of a route may see it and its version can read it; *room may hold
 * it. */
kv_slice node_guard_map(const struct node *node, const struct net_route *route,
                        struct kv_buffer *room);

/* Whether the user of a route reaches all keys; take what it does not reach out of a list of
 * changes. */
bool node_guard_sees_all(const struct node *node, const struct net_route *route);
void node_guard_changes(const struct node *node, const struct net_route *route,
                        struct kv_buffer *changes);

/* net_settings.refusal; the context is the node. */
kv_slice node_guard_refusal(const char *why, void *context);

/* node_audit.c */
void node_audit_open(struct node *node);
void node_audit_add(struct node *node, kv_slice user, const char *action);
/* The same for an ordered command. Its line says that the outcome is not known, until it is
 * answered. */
void node_audit_begin(struct node *node, kv_slice user, const char *action, kv_group_id group,
                      kv_message_id id);
void node_audit_end(struct node *node, const struct node_member *member, kv_message_id id,
                    kv_slice answer);
void node_audit_answer(struct node *node, const struct net_route *route);

#endif
