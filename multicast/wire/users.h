/* SPDX-License-Identifier: Apache-2.0 */
/* users: whom a store lets in, and as what (docs/operations/security.md). The oracle keeps the
 * table, and every node a copy. Pure.
 *
 * A user keeps its number for ever, also when it is removed: so its old certificates stay dead if
 * it is added again.
 * Ownership. A user borrows from its table until that changes. Inputs are borrowed until the call
 *            returns. */
#ifndef KV_WIRE_USERS_H
#define KV_WIRE_USERS_H

#include "multicast/base/status.h"
#include "multicast/wire/message.h"

/* The clock in the id of a client's session leaves its user's number when it is divided by this. So
 * every node knows whose session it is, and nobody is given what was recorded for another. A
 * registration moves the oracle's clock by so many microseconds at most. */
#define WIRE_USER_NUMBERS 1024

/* Names that a store ever has; numbers begin with 1. The whole table is one value. */
#define WIRE_USERS_MAX       (WIRE_USER_NUMBERS - 1)
#define WIRE_USERS_BYTES_MAX KV_VALUE_BYTES_MAX

/* Every key of every command is compared with each of them. */
#define WIRE_USER_PREFIXES_MAX 16
#define WIRE_USER_GRANTS_MAX   16

/* The maximum length of libsodium's password hashes. */
#define WIRE_USER_HASH_BYTES_MAX 127

/* Gateways keep their data under this prefix and a letter. [gate.md, GT24] */
#define WIRE_GATE_PREFIX "\0kvgate\0"

/* Each may do all that those before it may. NONE: removed. NODE is never in a table: a node's
 * certificate says it. */
enum wire_user_role {
    WIRE_USER_NONE,
    WIRE_USER_READER,
    WIRE_USER_WRITER,
    WIRE_USER_ADMIN,
    WIRE_USER_NODE
};

/* A user may call these procedures on the tags that it reaches, whatever its role. Those calls may
 * also borrow the keys under these prefixes. */
struct wire_grants {
    uint32_t call_count, borrow_count;
    kv_slice calls[WIRE_USER_GRANTS_MAX]; /* a procedure's name, or PROGRAM.* */
    kv_slice borrows[WIRE_USER_GRANTS_MAX];
};

struct wire_user {
    kv_slice name;
    enum wire_user_role role;
    uint64_t since_us;     /* certificates that were made before have ended */
    uint64_t generation;   /* rises when logins end */
    kv_slice hash;         /* the password's hash; empty: no password */
    uint32_t prefix_count; /* 0: it reaches all keys */
    kv_slice prefixes[WIRE_USER_PREFIXES_MAX];
    struct wire_grants grants;
    /* A gateway is a writer whose prefixes are the gateways' own keys. It has no password and no
     * grants. It may act as a user whose password it proves, and as `anonymous` without a proof. */
    bool is_gateway;
    kv_slice anonymous; /* a user's name, or empty */
};

/* Zero-initialised it is the table of a new store, which has "admin" alone. */
struct wire_users {
    uint64_t version; /* counts changes */
    uint32_t count;
    struct wire_user *at;
    struct kv_buffer bytes;
    /* `bytes` ends with the grants and then the gateways, and is also a table without them. */
    size_t grant_bytes, gateway_bytes;
};

void wire_users_close(struct wire_users *users);

/* Become the table of these bytes (of another one's `bytes`). False: they are none, and nothing has
 * changed. */
bool wire_users_load(struct wire_users *users, kv_slice bytes);

/* The user of a number, or NULL; the number of a name, or 0. */
const struct wire_user *wire_users_at(const struct wire_users *users, uint32_t number);
uint32_t wire_users_find(const struct wire_users *users, kv_slice name);

enum wire_user_change {
    WIRE_USER_SET = 1,    /* role, prefixes and grants; the hash, if there is one */
    WIRE_USER_REMOVE = 2, /* since_us */
    WIRE_USER_ROTATE = 3  /* since_us, hash */
};

/* Append the value of a command USER. */
void wire_user_change_encode(enum wire_user_change change, const struct wire_user *user,
                             struct kv_buffer *ret);
bool wire_user_change_decode(kv_slice bytes, enum wire_user_change *ret_change,
                             struct wire_user *ret);

/* Carry it out. STATUS_CORRUPT, STATUS_NOT_FOUND, STATUS_FULL, STATUS_INVALID (no admin would be
 * left): nothing has changed. */
KV_MUST_CHECK enum status wire_users_change(struct wire_users *users, kv_slice change);

/* The `number` of a command USERS says how much of the table its reader understands. */
enum wire_users_form { WIRE_USERS_PLAIN, WIRE_USERS_WITH_GRANTS, WIRE_USERS_WITH_GATEWAYS };

/* Return the table's bytes in such a form. They borrow from the table. */
kv_slice wire_users_in_form(const struct wire_users *users, enum wire_users_form form);

/* Append the table as a gateway may see it: each hash ends after its salt. */
void wire_users_encode_salts(const struct wire_users *users, struct kv_buffer *ret);

/* Return how much of the table is used, by its names or its bytes, whichever is more. */
uint32_t wire_users_percent_full(const struct wire_users *users);

/* Letters, digits and ._@-, beginning with a letter or digit: it stands in file names and logs. */
bool wire_user_is_name(kv_slice name);

/* Return whether two users have the same role, prefixes, grants and anonymous user. */
bool wire_user_has_same_rights(const struct wire_user *a, const struct wire_user *b);

/* Return whether this may stand in `calls`; and whether one of those covers a procedure. No grant
 * covers a try. */
bool wire_grant_is_name(kv_slice name);
bool wire_grants_cover(const struct wire_grants *grants, kv_slice procedure);

const char *wire_user_role_name(enum wire_user_role role); /* "reader" */

/* Return the role as users name it, which may also be "gateway". */
const char *wire_user_shown_role(const struct wire_user *user);

/* Return whether a key begins with one of the prefixes, or there are none. */
bool wire_prefixes_reach(const kv_slice *prefixes, uint32_t count, kv_slice key);

static inline uint32_t wire_user_of_session(kv_session_id session)
{
    return (uint32_t)(session.registered.clock.value % WIRE_USER_NUMBERS);
}

/* The least role that may send this kind of message; what a REQUEST asks for is judged in
 * command/rights.h. */
enum wire_user_role wire_message_needs(enum wire_message_kind kind);

#endif
