/* SPDX-License-Identifier: Apache-2.0 */
/* service_probe: see the header. */
#include "client/kvctl/service/service_probe.h"

#include <sodium.h>

#include "multicast/base/address.h"
#include "partition/bft/bft_fact.h"

#define RESEND_US 200000

bool service_probe_open(struct service *service, struct service_probe *probe, bft_public_key key,
                        const char *identity)
{
    struct keys *keys = NULL;
    struct keys_error error;
    *probe = (struct service_probe){.verifier.trust = {bft_sodium(), key}};
    if (net_client_open(NET_TRANSPORT_DIRECT, &probe->net) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_UNAVAILABLE, "cannot create a socket: %m");
    }
    if (identity == NULL) {
        return true;
    }
    if (keys_load(identity, &keys, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_AUTH, "%s", error.text);
    }
    (void)net_client_secure(probe->net, keys);
    keys_drop(&keys);
    return true;
}

void service_probe_close(struct service_probe *probe)
{
    net_client_close(&probe->net);
}

static uint32_t slot_of(const struct service_probe *probe, kv_slice address)
{
    uint32_t slot = 0;
    while (slot < probe->count &&
           !kv_slice_equal(address, kv_slice_of_text(net_client_endpoint(probe->net, slot) +
                                                     strlen("tcp://")))) {
        slot++;
    }
    return slot;
}

void service_probe_add(struct service_probe *probe, const char *addresses)
{
    for (const char *at = addresses; *at != '\0' && probe->count < NET_CLIENT_SLOTS_MAX;
         at += *at == ',') {
        const size_t size = strcspn(at, ",");
        char endpoint[NAMES_ENDPOINT_BYTES];
        (void)kv_address_with_scheme(kv_slice_of(at, size), endpoint, sizeof endpoint);
        const bool is_new = slot_of(probe, kv_slice_of(at, size)) == probe->count;
        if (is_new && net_client_connect(probe->net, probe->count, endpoint) == STATUS_OK) {
            probe->count++;
        }
        at += size;
    }
}

bool service_probe_misses(const struct service_probe *probe, const char *address)
{
    const uint32_t slot = slot_of(probe, kv_slice_of_text(address));
    return slot == probe->count || net_client_has_failed(probe->net, slot);
}

void service_probe_send(struct service_probe *probe, const struct bft_message *message)
{
    struct kv_buffer frame = {0};
    bft_encode(message, &frame);
    for (uint32_t slot = 0; slot < probe->count; slot++) {
        (void)!net_client_send(probe->net, slot, kv_buffer_slice(&frame));
    }
    kv_buffer_close(&frame);
}

void service_probe_send_to(struct service_probe *probe, const char *address,
                           const struct bft_message *message)
{
    const uint32_t slot = slot_of(probe, kv_slice_of_text(address));
    struct kv_buffer frame = {0};
    bft_encode(message, &frame);
    if (slot < probe->count) {
        (void)!net_client_send(probe->net, slot, kv_buffer_slice(&frame));
    }
    kv_buffer_close(&frame);
}

bool service_probe_is_from(const struct service_probe *probe, const char *address)
{
    return probe->slot == slot_of(probe, kv_slice_of_text(address));
}

bool service_probe_hear(struct service_probe *probe, uint64_t until_us)
{
    for (uint64_t now_us = kv_now_us(); now_us < until_us && !kvctl_interrupted();
         now_us = kv_now_us()) {
        if (net_client_receive(probe->net, &probe->slot, &probe->frame) != STATUS_OK) {
            net_client_wait(probe->net, until_us - now_us);
        } else if (bft_decode(probe->frame, &probe->heard)) {
            return true;
        }
    }
    return false;
}

static bool is_answer(struct service_probe *probe, bft_digest self)
{
    const struct bft_reply *reply = &probe->heard.reply;
    struct bft_answer answer;
    if (probe->heard.kind == BFT_REPORT) {
        probe->doubt = "a replica rejected the request; check the service's key and this "
                       "client's key";
    }
    if (probe->heard.kind != BFT_REPLY || !BFT_SAME(self, reply->client)) {
        return false;
    }
    probe->doubt = bft_doubt(&probe->verifier, reply, probe->now_s);
    bft_code_answer(&(struct coder){.rest = reply->answers}, &answer);
    return probe->doubt == NULL && answer.body.size > 0;
}

bool service_probe_get(struct service_probe *probe, const bft_secret *secret, kv_slice key,
                       uint64_t until_us)
{
    const struct bft_trust *trust = &probe->verifier.trust;
    struct kv_buffer body = {0}, calls = {0}, bytes = {0};
    bool answered = false;
    bft_encode_get(key, &body);
    bft_code_call(CODER_TO(&calls),
                  &(struct bft_call){.reads = true, .body = kv_buffer_slice(&body)});
    struct bft_packet packet = {.key = secret->key, .calls = kv_buffer_slice(&calls)};
    randombytes_buf(&packet.instance, sizeof packet.instance);
    packet.signature = trust->crypto->sign(secret, bft_packet_digest(trust, &packet));
    bft_code_packet(CODER_TO(&bytes), &packet);
    while (!answered && kv_now_us() < until_us && !kvctl_interrupted()) {
        const uint64_t again_us = kv_now_us() + RESEND_US;
        service_probe_send(
            probe,
            &(struct bft_message){.kind = BFT_REQUEST,
                                  .request = {.to_all = true, .packet = kv_buffer_slice(&bytes)}});
        while (!answered && service_probe_hear(probe, again_us)) {
            answered = is_answer(probe, bft_packet_client(trust, &packet));
        }
    }
    kv_buffer_close(&body);
    kv_buffer_close(&calls);
    kv_buffer_close(&bytes);
    return answered;
}
