/* SPDX-License-Identifier: Apache-2.0 */
/* counter_sodium: see the header. */
#include "multicast/bft/counter/counter_sodium.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "multicast/base/assert.h"

#define URI_SCHEME "kv-replica:"

static_assert(sizeof(bft_secret) == crypto_sign_SECRETKEYBYTES, "libsodium's form: seed, then key");

static bft_digest hash(enum bft_purpose purpose, kv_slice a, kv_slice b)
{
    const uint8_t first = (uint8_t)purpose;
    crypto_generichash_state state;
    bft_digest digest;
    crypto_generichash_init(&state, NULL, 0, sizeof digest);
    crypto_generichash_update(&state, &first, 1);
    crypto_generichash_update(&state, a.data, a.size);
    crypto_generichash_update(&state, b.data, b.size);
    crypto_generichash_final(&state, digest.bytes, sizeof digest);
    return digest;
}

static bft_signature sign(const bft_secret *secret, bft_digest digest)
{
    bft_signature signature;
    crypto_sign_detached(signature.bytes, NULL, digest.bytes, sizeof digest,
                         (const uint8_t *)secret);
    return signature;
}

static bool verify(const bft_public_key *key, bft_digest digest, const bft_signature *signature)
{
    return crypto_sign_verify_detached(signature->bytes, digest.bytes, sizeof digest, key->bytes) ==
           0;
}

const struct bft_crypto *bft_sodium(void)
{
    static const struct bft_crypto crypto = {hash, sign, verify};
    const int started = sodium_init();
    KV_ASSERT(started >= 0); /* only its own mutex can fail it */
    return &crypto;
}

bft_secret bft_secret_new(void)
{
    bft_secret secret;
    bft_public_key key;
    (void)bft_sodium();
    crypto_sign_keypair(key.bytes, (uint8_t *)&secret);
    return secret;
}

struct seal_text seal_text_of(const uint8_t bytes[32])
{
    struct seal_text text;
    sodium_bin2hex(text.text, sizeof text.text, bytes, sizeof(bft_public_key));
    return text;
}

bool bft_public_key_parse(kv_slice text, bft_public_key *ret)
{
    return text.size == 2 * sizeof *ret &&
           sodium_hex2bin(ret->bytes, sizeof *ret, (const char *)text.data, text.size, NULL, NULL,
                          NULL) == 0;
}

bool bft_secret_parse(kv_slice text, bft_secret *ret)
{
    bft_public_key seed, key;
    return bft_public_key_parse(text, &seed) &&
           crypto_sign_seed_keypair(key.bytes, (uint8_t *)ret, seed.bytes) == 0;
}

void bft_uri_format(uint32_t epoch, const bft_public_key *key, char ret[BFT_URI_BYTES])
{
    snprintf(ret, BFT_URI_BYTES, URI_SCHEME "%u:%s", epoch, seal_text_of(key->bytes).text);
}

bool bft_uri_parse(const char *uri, uint32_t *ret_epoch, bft_public_key *ret_key)
{
    char *end = NULL;
    if (strncmp(uri, URI_SCHEME, strlen(URI_SCHEME)) != 0) {
        return false;
    }
    *ret_epoch = (uint32_t)strtoul(uri + strlen(URI_SCHEME), &end, 10);
    return *end == ':' && bft_public_key_parse(kv_slice_of_text(end + 1), ret_key);
}
