/* SPDX-License-Identifier: Apache-2.0 */
/* node_auth: decides who may talk to a node, and what they may ask (docs/operations/security.md).
 * Nothing reaches a core before it has passed here.
 *
 * 1. node_auth.c: the node's certificate, and whether it requires mutual TLS. Both follow their
 *    files while it runs.
 * 2. node_users.c: the node's copy of the table of users. It is kept on disk, so users are served
 *    while the oracle is down.
 * 3. node_guard.c: checks of each frame and message. A route carries the number of its user, or 0
 *    for a node and for anybody on a node without TLS.
 * 4. node_audit.c: what admins have asked of this node, and what came of it.
 * 5. node_leases.c: the owner of the lease that a key is bound to.
 * 6. node_programs.c: the node's copy of the table of Lua programs, which travels as the users do.
 *
 * Threads. The node's own. Inputs are borrowed until the call returns. */
#ifndef KV_NODE_NODE_AUTH_H
#define KV_NODE_NODE_AUTH_H

#include "multicast/node/base/node_observer.h"
#include "multicast/node/base/node_settings.h"
#include "multicast/wire/users.h"

/* ---- Opening and closing ---- */

void node_auth_open(struct node *node);
void node_auth_close(struct node *node);

/* Choose the mode, after recovery and before the links are opened, because libzmq can abort when it
 * meets a node that requires TLS. After STATUS_UNSAFE the node must not serve. */
KV_MUST_CHECK enum status node_auth_decide(struct node *node, struct node_error *error);

/* Load the certificate for the open links, and write no file. It fails like node_auth_start. */
KV_MUST_CHECK enum status node_auth_secure(struct node *node, struct node_error *error);

/* Load the certificate, the users and the audit log, with the links open and before the first
 * iteration. After STATUS_UNSAFE the node must not serve. */
KV_MUST_CHECK enum status node_auth_start(struct node *node, struct node_error *error);

/* Record in a restored table of users that a node's certificates from before that Unix time are
 * revoked. Return false if the table has no room for that. */
bool node_auth_revoke_node(struct wire_users *users, kv_node_id id, uint64_t before_us);

/* Return that time, or 0 if none of the node's certificates is revoked. */
uint64_t node_auth_revoked_before_us(const struct wire_users *users, kv_node_id id);

/* A restore creates a cluster too. These functions read only config, self, directory, key_path and
 * security. The first returns STATUS_UNSAFE if the cluster must not be created. The second notes in
 * the new directory whether the node requires certificates, and the third predicts that. */
KV_MUST_CHECK enum status node_auth_before_restore(const struct node_settings *settings,
                                                   struct node_error *error);
KV_MUST_CHECK enum status node_auth_after_restore(const struct node_settings *settings,
                                                  struct node_error *error);
bool node_auth_restores_closed(const struct node_settings *settings);

/* ---- Certificates and users ---- */

/* The table of users has changed. The caller has the waiting requests of the changed users sent
 * again, so that they are checked again. The struct is valid until the next change. */
struct node_users_change {
    struct wire_users before;
    const struct wire_users *now;
    bool changed[WIRE_USER_NUMBERS];
};

/* Follow the identity file, the mode in the cluster file, and the oracle's users. Return NULL
 * unless the users have changed. */
const struct node_users_change *node_auth_tick(struct node *node, enum node_security in_file);

/* Handle an ACCESS_REQUEST or ACCESS_REPLY of a peer. Return NULL unless the users have changed. */
const struct node_users_change *node_users_on_peer(struct node *node,
                                                   const struct wire_message *message);
void node_users_on_greeting(struct node *node, kv_node_id from);

/* Handle a peer's message if it is about the table of Lua programs, and return whether it is. */
bool node_programs_on_peer(struct node *node, const struct wire_message *message);
void node_programs_on_greeting(struct node *node, kv_node_id from);

/* Answer a client's ACCESS_REQUEST of the kind CHECK. */
void node_programs_on_check(struct node *node, const struct net_route *route,
                            const struct wire_access_request *request);

/* ---- Checks of frames and messages ---- */

enum node_guard_verdict {
    NODE_GUARD_ADMITTED,
    NODE_GUARD_REFUSED, /* The sender has been told, if it has to be. */
    NODE_GUARD_STRANGER /* The sender is a node outside of the cluster. The caller dismisses it. */
};

/* Check the sender of a frame, and set route->user. */
enum node_guard_verdict node_guard_frame(struct node *node, struct net_route *route,
                                         kv_node_id from);
void node_guard_dismiss_stranger(struct node *node, const struct net_route *route);

/* Return the `user` of the order_submit that registers a session for this sender. */
uint16_t node_guard_session_user(const struct node *node, const struct net_route *route);

/* Return whether a client may send this message, and tell it if not. This may change route->user
 * and the body of a request. */
bool node_guard_message(struct node *node, struct net_route *route, struct wire_message *message);

/* Return the cluster map as the route's user may see it and its version can read it. That is either
 * `whole`, the encoded map, or a copy in *room. `adds_settings` gives it the founding settings. */
kv_slice node_guard_map(const struct node *node, const struct net_route *route, kv_slice whole,
                        bool adds_settings, struct kv_buffer *room);

/* Return whether the route's user may read all keys. */
bool node_guard_sees_all(const struct node *node, const struct net_route *route);

/* A node, and any client of a cluster without TLS that has not logged in, counts as an admin. */
bool node_guard_is_admin(const struct node *node, const struct net_route *route);

/* Return the route's user if that has prefixes, else NULL. */
const struct wire_user *node_guard_restricted(const struct node *node,
                                              const struct net_route *route);

/* Remove the changes of the keys that the route's user may not read. */
void node_guard_changes(const struct node *node, const struct net_route *route,
                        struct kv_buffer *changes);

/* This function serves as net_settings.refusal, with the node as its context. */
kv_slice node_guard_refusal(const char *why, void *context);

/* ---- The audit log and the status ---- */

/* Record what the route's user has done, if the node has a certificate. */
void node_guard_audit(struct node *node, const struct net_route *route, const char *action);

/* Record what the planner has done. A node without a certificate only logs it. */
void node_audit_plan(struct node *node, const char *action);

/* A command has been answered. If it has an audit entry, that gets the outcome. */
void node_audit_end(struct node *node, const struct node_member *member, kv_message_id id,
                    kv_slice answer);

/* Send the audit log to a client. */
void node_audit_answer(struct node *node, const struct net_route *route);

void node_auth_notes(const struct node *node, struct kv_buffer *ret);

/* Set the fields `security` and `key_ends_s`. */
void node_auth_facts(const struct node *node, struct node_facts *ret);

#endif
