/* SPDX-License-Identifier: Apache-2.0 */
/* node_door: who may talk to a node, and what they may ask (docs/security.md). Nothing reaches a core before it has passed here.
 *
 * 1. node_door.c: the node's key, and whether it is open or closed. Both follow their files while it runs.
 * 2. node_users.c: its copy of the table of users. It is kept on disk, so users are served while the oracle is away.
 * 3. node_guard.c: each frame and message. A route carries the number of its user; 0: a node, or anybody on an open node.
 * 4. node_audit.c: what admins have asked of this node.
 *
 * Threads. The node's own. Inputs are borrowed until the call returns. */
#ifndef KV_NODE_NODE_DOOR_H
#define KV_NODE_NODE_DOOR_H

#include "multicast/file/file.h"
#include "multicast/node/node.h"
#include "multicast/wire/codec.h"

struct node_door {
    enum node_security security; /* in force */
    enum node_security wanted;   /* when it was tried last */
    struct keys *keys;           /* NULL while it is NONE */
    uint64_t key_stamp;
    kv_instant retry_at;       /* of a key file that was not taken */
    uint64_t authority;        /* of its certificate */
    struct keys_error trouble; /* why that has failed; "": it has not */
    bool marked;               /* the directory says that it is closed */

    bool shy; /* it is new and exposed: it joins a store, but founds none */
    kv_instant leave_at;

    struct wire_users users;
    bool known; /* they are not merely those of a new store */
    bool unsaved;
    kv_instant fresh_until; /* the oracle's leader has confirmed them */

    struct kv_buffer audit;
    uint64_t last_deed;    /* digest */
    kv_instant deed_until; /* until then the same again is a resend */
    struct wire_frame_writer farewell;
};

/* Behind recovery, with the links open and before the first turn. STATUS_UNSAFE: the node must not serve. */
KV_MUST_CHECK enum status node_door_open(struct node *node, struct node_error *error);
void node_door_close(struct node_door *door);

/* A restored store is a new one, too. Of the settings only config, self, directory, key_path and security count. Before its directory is
 * made: STATUS_UNSAFE if it must not be founded. Behind that: note that it is closed, if it is. */
KV_MUST_CHECK enum status node_door_before_restore(const struct node_settings *settings,
                                                   struct node_error *error);
KV_MUST_CHECK enum status node_door_behind_restore(const struct node_settings *settings,
                                                   struct node_error *error);

/* Several times a second. */
void node_door_look(struct node *node);

/* A message of another node; true: it goes no further. */
bool node_door_on_peer(struct node *node, const struct wire_message *message);

/* Append its notes for a status. */
void node_door_notes(const struct node *node, struct kv_buffer *ret);

/* A small file of the node's directory: append it to *ret, or replace it. False: there is none that is whole, or no room. */
bool node_door_load(const struct node *node, const char *name, struct kv_buffer *ret);
bool node_door_save(const struct node *node, const char *name, kv_slice bytes);

/* node_users.c */
void node_users_open(struct node *node);
void node_users_look(struct node *node);
void node_users_on_peer(struct node *node, const struct wire_message *message);

/* node_guard.c: whether the sender may send this frame, and this message of it; who may not has been told. The first sets route->user,
 * the second may change that, and the body of a request. */
bool node_guard_frame(struct node *node, struct net_route *route, kv_node_id from);
bool node_guard_message(struct node *node, struct net_route *route, struct wire_message *message);

/* Note in the audit what the user of a route has done, if the node has keys. */
void node_guard_audit(struct node *node, const struct net_route *route, const char *deed);

/* End the connections of those who are no longer let in. */
void node_guard_sweep(struct node *node);

/* Whether the user of a route reaches all keys; take what it does not reach out of a list of changes. */
bool node_guard_sees_all(const struct node *node, const struct net_route *route);
void node_guard_changes(const struct node *node, const struct net_route *route,
                        struct kv_buffer *changes);

/* net_settings.refusal; the context is the node. */
kv_slice node_guard_refusal(const char *why, void *context);

/* node_audit.c */
void node_audit_open(struct node *node);
void node_audit_add(struct node *node, kv_slice user, const char *deed);
void node_audit_answer(struct node *node, const struct net_route *route);

#endif
