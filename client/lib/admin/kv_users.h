/* SPDX-License-Identifier: Apache-2.0 */
/* kv_users: what a gateway and a mirror need of users beyond kv.h. Threads: the client's. */
#ifndef CLIENT_LIB_ADMIN_KV_USERS_H
#define CLIENT_LIB_ADMIN_KV_USERS_H

#include "client/lib/kv.h"
#include "multicast/wire/users.h"

/* The current table of users, for an admin's client. A gateway's gets the salts instead of the
 * hashes. Blocks. The caller closes *ret in any case. */
kv_status kv_users_fetch(kv_client *client, struct wire_users *ret);

/* Return whether any user has a password. A gateway then serves nobody without a login. */
bool kv_users_have_password(const struct wire_users *users);

enum kv_former_grants { KV_GRANTS_NONE, KV_GRANTS_REPLACED, KV_GRANTS_KEPT };

/* As kv_user_set_with_grants. With `may_widen`, an existing user may lose all its prefixes.
 * `ret_former` may be NULL. */
kv_status kv_user_set_rights(kv_client *client, const kv_user *user, const kv_grants *grants,
                             const char *password, bool may_widen,
                             enum kv_former_grants *ret_former);

/* Return whether the cluster's feature level, as the client last heard it, allows the gateway
 * role. */
bool kv_knows_gateways(const kv_client *client);

/* Repeat another cluster's change of a user. With the time of its removal or rotation, certificates
 * that were issued since stay valid. Blocks. */
kv_status kv_user_repeat(kv_client *client, enum wire_user_change kind, struct wire_user user);

/* Return whether the client uses mutual TLS. */
bool kv_has_identity(const kv_client *client);

/* Return the user of the client's certificate, or "" if it has no user's certificate. */
const char *kv_certified_user(const kv_client *client);

/* Return the row of the client's certificate if that has the gateway role, and otherwise NULL. */
const struct wire_user *kv_gateway_in(const kv_client *client, const struct wire_users *users);

/* Have the nodes check the password of the user with this number, which may be 0, and keep its
 * proof in a gateway's client. Blocks. KV_REFUSED: it is wrong; no error text is set. */
kv_status kv_prove_password(kv_client *client, const struct wire_users *users, uint32_t number,
                            const char *password);

/* The user's generation when kv_client_login succeeded. The login is valid while it stays the
 * same. */
uint64_t kv_login_generation(const kv_client *client);

#endif
