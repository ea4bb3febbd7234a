/* SPDX-License-Identifier: Apache-2.0 */
/* bft_fact: what a signed reply proves about one key, and the text of a threshold receipt for it
 * [rule 40 of docs/internals/protocol/bft.md]. Slices borrow from the inputs. Any thread. */
#ifndef KV_BFT_BFT_FACT_H
#define KV_BFT_BFT_FACT_H

#include "multicast/bft/core/bft_packet.h"

struct bft_fact {
    kv_slice key, value;
    bool present;
    uint32_t epoch;
    uint64_t index;
};

/* Append the body of a GET. */
void bft_encode_get(kv_slice key, struct kv_buffer *ret);

/* From the frame of a REPLY. NULL, or a fixed text that says why it proves nothing about the key.
 * The verifier changes as in bft_doubt; its list may have expired. */
const char *bft_fact_of(struct bft_verifier *verifier, kv_slice key, kv_slice frame,
                        struct bft_fact *ret);

/* Append the text that is signed, of less than FROST_MESSAGE_BYTES_MAX bytes. */
void bft_fact_text(const bft_public_key *service, const struct bft_fact *fact,
                   struct kv_buffer *ret);

#endif
