/* SPDX-License-Identifier: Apache-2.0 */
/* password: how a gateway proves to a node that it knows a user's password.
 *
 * The table of users has an Argon2id hash of each password. Argon2 fills 64 MiB, and its result is
 * a plain BLAKE2b digest of the last block (RFC 9106, section 3.2). That block is the proof:
 *
 *     password, salt --(0.1 s at the gateway)--> proof --(1 us at a node)--> stored hash
 *
 * PW1 No proof can be made from a stored hash, because that would invert BLAKE2b. So no backup or
 *     disk of any release is a login, and no stored hash has to change.
 * PW2 A node never sees a password, and does no slow work for a wrong one.
 *
 * Any thread. Inputs are borrowed until the call returns.
 *
 * Tests. tests/unit/net/test_password.c */
#ifndef KV_NET_PASSWORD_H
#define KV_NET_PASSWORD_H

#include "multicast/base/bytes.h"

#define PASSWORD_PROOF_BYTES 1024

struct password_proof {
    uint8_t bytes[PASSWORD_PROOF_BYTES];
};

/* Compute the proof for a stored hash, which may end after its salt. For anything else, such as no
 * hash, this takes as long and gives a proof that matches nothing. False: there is no memory. */
bool password_prove(kv_slice hash, const char *password, struct password_proof *ret);

/* Return whether the proof is that of the hash's password. */
bool password_is_proven(kv_slice hash, kv_slice proof);

#endif
