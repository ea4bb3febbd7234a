/* SPDX-License-Identifier: Apache-2.0 */
/* A proof fits the hashes that libsodium makes, and nothing else passes for one. */
#include <sodium.h>
#include <string.h>

#include "multicast/net/password.h"
#include "tests/support/cases.h"

static kv_slice hash_of(const char *password, char room[crypto_pwhash_STRBYTES])
{
    assert_true(sodium_init() >= 0);
    assert_int_equal(
        crypto_pwhash_str_alg(room, password, strlen(password), crypto_pwhash_OPSLIMIT_INTERACTIVE,
                              crypto_pwhash_MEMLIMIT_INTERACTIVE, crypto_pwhash_ALG_ARGON2ID13),
        0);
    return kv_slice_of_text(room);
}

static kv_slice salt_of(kv_slice hash)
{
    return kv_slice_of(
        hash.data, (size_t)(strrchr((const char *)hash.data, '$') + 1 - (const char *)hash.data));
}

static bool passes(kv_slice hash, kv_slice given, const char *password)
{
    struct password_proof proof;
    assert_true(password_prove(given, password, &proof));
    return password_is_proven(hash, kv_slice_of(proof.bytes, sizeof proof.bytes));
}

CASE(only_the_password_and_its_salt_make_the_proof)
{
    char room[crypto_pwhash_STRBYTES], password[300] = "";
    memset(password, 0xe4, sizeof password - 1); /* longer than a block of BLAKE2b */
    const kv_slice hash = hash_of(password, room);
    assert_true(passes(hash, salt_of(hash), password));
    assert_false(passes(hash, salt_of(hash), password + 1));
    assert_false(passes(hash, (kv_slice){0}, password));
}

/* [PW1] A stored hash is no login. */
CASE(a_stored_hash_is_no_proof_and_a_salt_checks_none)
{
    char room[crypto_pwhash_STRBYTES];
    struct password_proof proof = {0};
    const kv_slice hash = hash_of("secret", room), salt = salt_of(hash);
    size_t size = 0;
    assert_int_equal(sodium_base642bin(proof.bytes, sizeof proof.bytes, room + salt.size,
                                       hash.size - salt.size, NULL, &size, NULL,
                                       sodium_base64_VARIANT_ORIGINAL_NO_PADDING),
                     0);
    assert_false(password_is_proven(hash, kv_slice_of(proof.bytes, size)));
    assert_false(password_is_proven(hash, kv_slice_of(proof.bytes, sizeof proof.bytes)));
    assert_true(password_prove(hash, "secret", &proof));
    for (size_t cut = 0; cut <= hash.size; cut++) {
        assert_int_equal(password_is_proven(kv_slice_of(hash.data, cut),
                                            kv_slice_of(proof.bytes, sizeof proof.bytes)),
                         cut == hash.size);
    }
}

CASES_MAIN(NULL, NULL)
