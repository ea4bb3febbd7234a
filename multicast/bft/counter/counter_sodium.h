/* SPDX-License-Identifier: Apache-2.0 */
/* counter_sodium: BLAKE2b and Ed25519 of libsodium, and keys as text. For any thread. */
#ifndef KV_COUNTER_COUNTER_SODIUM_H
#define KV_COUNTER_COUNTER_SODIUM_H

#include "multicast/bft/counter/counter.h"

const struct bft_crypto *bft_sodium(void);

/* A random one. */
bft_secret bft_secret_new(void);

/* 32 bytes as 64 hex digits. */
struct seal_text {
    char text[65];
};
struct seal_text seal_text_of(const uint8_t bytes[32]);

/* [bft.md, rule 24] The URI in a replica's certificate: its first configuration epoch, and its
 * counter's key. Parsing returns false for any other text. */
#define BFT_URI_BYTES 96
void bft_uri_format(uint32_t epoch, const bft_public_key *key, char ret[BFT_URI_BYTES]);
bool bft_uri_parse(const char *uri, uint32_t *ret_epoch, bft_public_key *ret_key);

/* False: it is not 64 hex digits. */
bool bft_public_key_parse(kv_slice text, bft_public_key *ret);
bool bft_secret_parse(kv_slice text, bft_secret *ret);

#endif
