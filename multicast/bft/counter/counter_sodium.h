/* SPDX-License-Identifier: Apache-2.0 */
/* counter_sodium: BLAKE2b and Ed25519 of libsodium, and keys as text. For any thread. */
#ifndef KV_COUNTER_COUNTER_SODIUM_H
#define KV_COUNTER_COUNTER_SODIUM_H

#include "multicast/bft/counter/counter.h"

const struct seal_crypto *seal_sodium(void);

/* A random one. */
seal_secret seal_secret_new(void);

/* 32 bytes as 64 hex digits. */
struct seal_text {
    char text[65];
};
struct seal_text seal_text_of(const uint8_t bytes[32]);

/* [rule 24] The URI in a replica's certificate: its first configuration epoch, and its counter's
 * key. Parsing returns false for any other text. */
#define SEAL_URI_BYTES 96
void seal_uri_format(uint32_t era, const seal_key *key, char ret[SEAL_URI_BYTES]);
bool seal_uri_parse(const char *uri, uint32_t *ret_era, seal_key *ret_key);

/* False: it is not 64 hex digits. */
bool seal_key_parse(kv_slice text, seal_key *ret);
bool seal_secret_parse(kv_slice text, seal_secret *ret);

#endif
