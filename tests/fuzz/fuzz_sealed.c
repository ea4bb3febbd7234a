/* SPDX-License-Identifier: Apache-2.0 */
/* A frame of a sealed service has one form, and trips no assertion of a member or client, even if every signature in it is true. */
#include "multicast/base/assert.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/sealed/sealed.h"
#include "multicast/bft/sealed/sealed_packet.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool believe(const seal_key *key, seal_digest digest, const seal_signature *signature)
{
    (void)key, (void)digest;
    return signature->bytes[0] == 0;
}

static seal_signature sign(const seal_secret *secret, seal_digest digest)
{
    (void)secret, (void)digest;
    return (seal_signature){{0}};
}

static void flush(struct sealed *core, struct counter *counter, const struct seal_crypto *crypto)
{
    struct seal seal;
    while (counter_sign(
        counter, crypto,
        &sealed_step(core, &(struct sealed_event){.kind = SEALED_EVENT_FLUSH})->request, &seal)) {
        (void)sealed_step(core, &(struct sealed_event){.kind = SEALED_EVENT_SIGNED, .seal = &seal});
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct seal_crypto crypto = {seal_sodium()->hash, sign, believe};
    const struct sealed_settings settings = {
        .trust.crypto = &crypto, .window = 4, .cut_entries = 2};
    const struct sealed_list list = {.era = 1,
                                     .faults = 1,
                                     .count = 3,
                                     .members = {{.key = {{1}}}, {.key = {{2}}}, {.key = {{3}}}}};
    struct counter counter = {.view.key = {{2}}};
    struct sealed_message message;
    struct kv_buffer again = {0};
    if (!sealed_decode(kv_slice_of(data, size), &message)) {
        return 0;
    }
    sealed_encode(&message, &again);
    KV_ASSERT(kv_slice_equal(kv_buffer_slice(&again), kv_slice_of(data, size)));
    kv_buffer_close(&again);
    if (message.kind == SEALED_REPLY) {
        (void)sealed_doubt(&(struct sealed_belief){.trust = settings.trust}, &message.reply, 1);
        sealed_code_answer(&(struct coder){.rest = message.reply.answers},
                           &(struct sealed_answer){0});
    } else if (message.kind == SEALED_REQUEST) {
        struct sealed_packet packet;
        sealed_code_packet(&(struct coder){.rest = message.request.packet}, &packet);
        sealed_code_call(&(struct coder){.rest = packet.calls}, &(struct sealed_call){0});
    }
    struct sealed *core = sealed_new(&settings, &list, &counter.view, NULL, (kv_instant){0});
    flush(core, &counter, &crypto);
    (void)sealed_step(core,
                      &(struct sealed_event){.kind = SEALED_EVENT_MESSAGE, .message = &message});
    flush(core, &counter, &crypto);
    sealed_destroy(&core);
    return 0;
}
