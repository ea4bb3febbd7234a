/* SPDX-License-Identifier: Apache-2.0 */
/* kv_access.h: users, logins and the audit log (docs/operations/security.md). This is a part of
 * kv.h, which includes it; the rules for threads, ownership and errors are there. The functions are
 * for admins, and block for the client's timeout at most. */
#ifndef KV_ACCESS_H
#define KV_ACCESS_H

#include "kv.h"

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

typedef struct kv_user {
    const char *name;
    const char *role;         /* "reader", "writer", "admin" or "gateway" */
    const kv_bytes *prefixes; /* none: all keys; 16 at most */
    uint32_t prefix_count;
    bool has_password; /* in a list */
} kv_user;

/* Add a user, or replace its role and prefixes; remove it; end its certificates and password.
 * `password` is the new one, or NULL. They return when the nodes that answer obey. KV_NOT_FOUND;
 * KV_MISMATCH: no admin would be left; KV_TOO_LARGE: the table is full; KV_EXISTS: `user` has no
 * prefixes, but the existing user has. */
kv_status kv_user_set(kv_client *client, const kv_user *user, const char *password);
kv_status kv_user_remove(kv_client *client, const char *name);
kv_status kv_user_rotate(kv_client *client, const char *name, const char *password);

/* As kv_user_set without prefixes, but also for a user that has some, which it loses. */
kv_status kv_user_set_all_keys(kv_client *client, const char *name, const char *role,
                               const char *password);

/* A user may call these procedures on the tags within its prefixes, whatever its role. */
typedef struct kv_grants {
    const char *const *calls; /* "market.checkout" or "market.*"; 16 at most */
    const kv_bytes *borrows;  /* further prefixes, whose keys those calls may borrow; 16 at most */
    uint32_t call_count, borrow_count;
} kv_grants;

/* As kv_user_set, which takes all grants away unless it changes only a password. KV_INVALID: a
 * loaded program lacks a procedure. KV_REFUSED: the feature level is below 48. */
kv_status kv_user_set_with_grants(kv_client *client, const kv_user *user, const kv_grants *grants,
                                  const char *password);

/* Return the grants of a user that kv_user_list has given to its callback. They last as long. */
const kv_grants *kv_user_grants(const kv_user *listed);

/* Call `each` for every grant to call of this user, or of all users if `name` is NULL. `procedures`
 * has the names of those that it opens now, with spaces between them. It is "" if there is none,
 * and NULL if no node can tell. The texts last for the call, which must not use the client. */
typedef void (*kv_grant_cb)(void *context, const char *user, const char *grant,
                            const char *procedures);
kv_status kv_grant_list(kv_client *client, const char *name, kv_grant_cb each, void *context);

/* This gets each node that has not confirmed a change in time, as one that is down or out of space.
 * Such a node may go by the old users or programs until it recovers. */
typedef void (*kv_unconfirmed_cb)(void *context, uint32_t node);

/* Wait until the nodes that answer have the present users, and report each node that does not have
 * them on its disk. `unconfirmed` may be NULL. */
kv_status kv_user_await(kv_client *client, kv_unconfirmed_cb unconfirmed, void *context);

/* Add a user with the gateway role, or give a user that role. It may act as `anonymous` without a
 * password, unless that is NULL. KV_NOT_FOUND: there is no such user. KV_REFUSED: the feature level
 * is below 52. The second function returns that name for a listed user, or NULL. */
kv_status kv_user_set_gateway(kv_client *client, const char *name, const char *anonymous);
const char *kv_user_anonymous(const kv_user *listed);

/* Change only a user's password: its role, prefixes and certificates stay. A different password
 * ends its logins. KV_NOT_FOUND: there is no such user. */
kv_status kv_user_set_password(kv_client *client, const char *name, const char *password);

/* Call `each` for every user; and for what admins have asked of a node, oldest first (Unix time).
 * Its arguments last for the call. */
kv_status kv_user_list(kv_client *client, void (*each)(void *context, const kv_user *user),
                       void *context);
kv_status kv_audit(kv_client *client, uint32_t node,
                   void (*each)(void *context, uint64_t time_us, const char *user,
                                const char *what),
                   void *context);

/* For servers whose users have passwords: a gateway's or an admin's client becomes this user's for
 * good, and the nodes hold it to that. Checking the password takes 64 MiB and about 0.1 s of this
 * thread. NULL is not checked; a gateway may give it only for its anonymous user. KV_REFUSED: wrong
 * name or password; the client stays as it was. */
kv_status kv_client_login(kv_client *client, const char *name, const char *password);

/* For all users: whether the last word of the cluster was that this one is not let in; when its
 * certificate ends (Unix s; 0: it has none). */
bool kv_client_is_turned_away(const kv_client *client);
int64_t kv_client_key_ends(const kv_client *client);

#if defined(__GNUC__)
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
