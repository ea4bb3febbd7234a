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

/* False: it is not 64 hex digits. */
bool seal_key_parse(kv_slice text, seal_key *ret);
bool seal_secret_parse(kv_slice text, seal_secret *ret);

#endif
