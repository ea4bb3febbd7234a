/* SPDX-License-Identifier: Apache-2.0 */
/* A frame of a BFT service has one form, and trips no assertion of a replica or client, even if
 * every signature in it is true. */
#include "multicast/base/assert.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/core/bft.h"
#include "multicast/bft/core/bft_check.h"
#include "multicast/bft/core/bft_packet.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool believe(const bft_public_key *key, bft_digest digest, const bft_signature *signature)
{
    (void)key, (void)digest;
    return signature->bytes[0] == 0;
}

static bft_signature sign(const bft_secret *secret, bft_digest digest)
{
    (void)secret, (void)digest;
    return (bft_signature){{0}};
}

static void flush(struct bft *core, struct counter *counter, const struct bft_crypto *crypto)
{
    struct attestation attestation;
    while (counter_sign(counter, crypto,
                        &bft_step(core, &(struct bft_event){.kind = BFT_EVENT_FLUSH})->request,
                        &attestation)) {
        (void)bft_step(core,
                       &(struct bft_event){.kind = BFT_EVENT_SIGNED, .attestation = &attestation});
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bft_crypto crypto = {bft_sodium()->hash, sign, believe};
    const struct bft_settings settings = {.trust.crypto = &crypto, .window = 4, .cut_entries = 2};
    const struct bft_list list = {.epoch = 1,
                                  .faults = 1,
                                  .count = 3,
                                  .replicas = {{.key = {{1}}}, {.key = {{2}}}, {.key = {{3}}}}};
    struct counter counter = {.view.key = {{2}}};
    struct bft_message message;
    struct kv_buffer again = {0};
    if (!bft_decode(kv_slice_of(data, size), &message)) {
        return 0;
    }
    bft_encode(&message, &again);
    KV_ASSERT(kv_slice_equal(kv_buffer_slice(&again), kv_slice_of(data, size)));
    kv_buffer_close(&again);
    if (message.kind == BFT_REPLY) {
        (void)bft_doubt(&(struct bft_verifier){.trust = settings.trust}, &message.reply, 1);
        bft_code_answer(&(struct coder){.rest = message.reply.answers}, &(struct bft_answer){0});
    } else if (message.kind == BFT_REQUEST) {
        struct bft_packet packet;
        bft_code_packet(&(struct coder){.rest = message.request.packet}, &packet);
        bft_code_call(&(struct coder){.rest = packet.calls}, &(struct bft_call){0});
    }
    struct bft *core = bft_new(&settings, &list, &counter.view, NULL, (kv_instant){0});
    flush(core, &counter, &crypto);
    (void)bft_step(core, &(struct bft_event){.kind = BFT_EVENT_MESSAGE, .message = &message});
    flush(core, &counter, &crypto);
    bft_check(core);
    bft_destroy(&core);
    return 0;
}
