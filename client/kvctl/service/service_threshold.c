/* SPDX-License-Identifier: Apache-2.0 */
/* service_threshold: receipts with one Ed25519 signature. The operator deals the shares of the
 * receipt key, and a client combines the parts of f+1 replicas [bft.md, rules 37 to 40]. */
#include <sodium.h>

#include "client/kvctl/service/service_probe.h"
#include "partition/bft/bft_fact.h"

/* The replicas initially have this long for one round. */
#define ROUND_US 500000

/* ---- The operator ---- */

void service_deal(struct service *service, struct kv_buffer *script, uint32_t i)
{
    const struct bft_list *list = &service->list;
    const uint32_t threshold = bft_witnesses_of(list);
    struct bft_dealing dealing = {.list = bft_list_digest(bft_sodium(), list)};
    frost_scalar coefficients[FROST_SIGNERS_MAX] = {0};
    struct kv_buffer bytes = {0};
    for (uint32_t k = 0; k < threshold; k++) {
        coefficients[k] = frost_coefficient(&service->secret, dealing.list, k);
    }
    dealing.group = frost_public(coefficients[0]);
    for (uint32_t k = 0; k < list->count; k++) {
        dealing.keys[k] = frost_public(frost_evaluate(coefficients, threshold, k + 1));
    }
    dealing.signature =
        bft_sodium()->sign(&service->secret, bft_dealing_digest(bft_sodium(), &dealing));
    struct frost_share share = {list->epoch, i + 1, threshold, dealing.group,
                                frost_evaluate(coefficients, threshold, i + 1)};
    frost_code_share(CODER_TO(&bytes), &share);
    service_put(script, "given", kv_buffer_slice(&bytes));
    service_say(script, "rm -f counter/state.share-*\nhand counter/state.share-%u", list->epoch);
    service_put(script, "given", BFT_BYTES(dealing));
    service_say(script, "hand data/dealing");
    kv_buffer_close(&bytes);
}

/* The file is beside the client file, because it must outlive the service as its receipts do. */
static struct file_path receipt_key_path(const struct service *service)
{
    struct file_path path = service->client_file;
    memcpy(path.text + strlen(path.text) - strlen("kvs"), "pem", sizeof "pem");
    return path;
}

bool service_publish_receipt_key(struct service *service)
{
    /* [RFC 8410] A SubjectPublicKeyInfo of Ed25519. */
    const struct {
        uint8_t front[12];
        bft_public_key key;
    } der = {{0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00},
             frost_public(frost_coefficient(&service->secret, (bft_digest){{0}}, 0))};
    const struct file_path path = receipt_key_path(service);
    struct kv_buffer text = {0}, found = {0};
    struct file_error error;
    service_say(&text, "-----BEGIN PUBLIC KEY-----");
    const size_t first_line = text.size;
    format_encode(KVCTL_ENCODING_BASE64, kv_bytes_of(&der, sizeof der), &text);
    service_say(&text, "\n-----END PUBLIC KEY-----");
    const bool absent = file_load(NULL, path.text, text.size, &found, NULL) == STATUS_NOT_FOUND;
    bool good = true;
    if (!absent && (found.size != text.size || memcmp(found.data, text.data, first_line) != 0)) {
        good = service_fail(
            service, KVCTL_EXIT_CONDITION,
            "%s is not a receipt key, so it was not replaced with one; move it away", path.text);
    } else if (!kv_slice_equal(kv_buffer_slice(&text), kv_buffer_slice(&found)) &&
               file_publish(path.text, kv_buffer_slice(&text), &error) != STATUS_OK) {
        good = service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    kv_buffer_close(&text);
    kv_buffer_close(&found);
    return good;
}

/* ---- The client ---- */

struct signing {
    struct service_probe probe;
    struct bft_message ask;
    struct kv_buffer key, reply, text;
    struct bft_fact fact; /* borrows from those */
    struct bft_dealing dealing;
    struct frost_answer answers[BFT_REPLICAS_MAX];
    uint32_t excluded; /* a bit for each replica */
    uint64_t round_us;
    bft_signature signature;
};

static bool is_usable(const struct signing *signing, const struct bft_share *share, uint32_t i)
{
    const struct bft_verifier *verifier = &signing->probe.verifier;
    return share->answer.commitment.signer == i + 1 &&
           frost_is_commitment(&share->answer.commitment) &&
           bft_dealing_is_for(&verifier->trust, &share->dealing, &verifier->list);
}

/* Ask these replicas until f+1 have answered, and return those. An answer counts only for the
 * replica at whose address it came. */
static uint32_t run_round(struct signing *signing, uint32_t asked)
{
    struct service_probe *probe = &signing->probe;
    const struct bft_list *list = &probe->verifier.list;
    const struct bft_share *share = &probe->heard.share;
    const uint64_t until_us = kv_now_us() + signing->round_us;
    uint32_t answered = 0;
    randombytes_buf(&signing->ask.vouch.nonce, sizeof signing->ask.vouch.nonce);
    for (uint32_t left = asked; left != 0; left &= left - 1) {
        service_probe_send_to(probe, list->replicas[__builtin_ctz(left)].address, &signing->ask);
    }
    while (asked != 0 && (uint32_t)__builtin_popcount(answered) < bft_witnesses_of(list) &&
           service_probe_hear(probe, until_us)) {
        for (uint32_t i = 0; i < list->count; i++) {
            if ((asked >> i & 1) == 0 || !service_probe_is_from(probe, list->replicas[i].address) ||
                probe->heard.kind != BFT_SHARE ||
                !BFT_SAME(share->nonce, signing->ask.vouch.nonce)) {
                continue;
            }
            asked &= ~(1U << i);
            if (is_usable(signing, share, i)) {
                answered |= 1U << i;
                signing->dealing = share->dealing;
                signing->answers[i] = share->answer;
            }
        }
    }
    return answered;
}

enum attempt { ATTEMPT_SIGNED, ATTEMPT_EXCLUDED, ATTEMPT_TOO_FEW };

static enum attempt attempt(struct signing *signing)
{
    const struct bft_list *list = &signing->probe.verifier.list;
    struct frost_round *round = &signing->ask.vouch.round;
    bft_public_key keys[FROST_SIGNERS_MAX];
    frost_scalar parts[FROST_SIGNERS_MAX];
    round->count = 0;
    const uint32_t signers = run_round(signing, ((1U << list->count) - 1) & ~signing->excluded);
    if ((uint32_t)__builtin_popcount(signers) < bft_witnesses_of(list)) {
        return ATTEMPT_TOO_FEW;
    }
    for (uint32_t left = signers; left != 0; left &= left - 1) {
        round->at[round->count++] = signing->answers[__builtin_ctz(left)].commitment;
    }
    uint32_t failed = signers & ~run_round(signing, signers);
    for (uint32_t k = 0; k < round->count; k++) {
        keys[k] = signing->dealing.keys[round->at[k].signer - 1];
        parts[k] = signing->answers[round->at[k].signer - 1].part;
    }
    const uint32_t wrong =
        frost_combine(signing->dealing.group, keys, round, kv_buffer_slice(&signing->text), parts,
                      &signing->signature);
    for (uint32_t k = 0; k < round->count; k++) {
        failed |= (wrong >> k & 1) << (round->at[k].signer - 1);
    }
    signing->excluded |= failed;
    return failed == 0 ? ATTEMPT_SIGNED : ATTEMPT_EXCLUDED;
}

/* For the reply that the probe has heard last. */
static bool sign_reply(struct signing *signing)
{
    struct service_probe *probe = &signing->probe;
    enum attempt result = ATTEMPT_EXCLUDED;
    kv_buffer_clear(&signing->reply);
    kv_buffer_clear(&signing->text);
    kv_buffer_append(&signing->reply, probe->frame.data, probe->frame.size);
    signing->ask = (struct bft_message){.kind = BFT_VOUCH,
                                        .vouch = {.key = kv_buffer_slice(&signing->key),
                                                  .reply = kv_buffer_slice(&signing->reply)}};
    if (bft_fact_of(&probe->verifier, signing->ask.vouch.key, signing->ask.vouch.reply,
                    &signing->fact) != NULL) {
        return false;
    }
    bft_fact_text(&probe->verifier.trust.service, &signing->fact, &signing->text);
    for (uint32_t i = 0; i < probe->verifier.list.count; i++) {
        service_probe_add(probe, probe->verifier.list.replicas[i].address);
    }
    for (signing->excluded = 0; result == ATTEMPT_EXCLUDED;) { /* each turn excludes a replica */
        result = attempt(signing);
    }
    return result == ATTEMPT_SIGNED;
}

static bool write_file(struct service *service, const char *prefix, const char *ending,
                       kv_slice bytes)
{
    struct file_path path;
    struct file_error error;
    if (snprintf(path.text, sizeof path.text, "%s.%s", prefix, ending) >= FILE_PATH_BYTES) {
        return service_fail(service, KVCTL_EXIT_USAGE, "the name of the receipt is too long");
    }
    if (file_publish(path.text, bytes, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

bool service_sign_receipt(struct service *service, const char *word, const char *prefix)
{
    const uint64_t until_us = service_deadline(service, KVCTL_TIMEOUT_MS_DEFAULT);
    struct signing signing = {.round_us = ROUND_US};
    bool good = service_probe_as_client(service, &signing.probe, word, &signing.key);
    /* After a failure the key is read again, because the epoch may have changed. */
    while (good && !sign_reply(&signing)) {
        signing.round_us += ROUND_US;
        if (!service_wait(service, until_us, "", "") ||
            !service_probe_get(&signing.probe, &service->secret, kv_buffer_slice(&signing.key),
                               until_us)) {
            good = service_fail(
                service, KVCTL_EXIT_UNAVAILABLE,
                "too few replicas have signed with a share of the receipt key; 'kvctl service "
                "deploy' deals the shares");
        }
    }
    good = good && write_file(service, prefix, "txt", kv_buffer_slice(&signing.text)) &&
           write_file(service, prefix, "sig", BFT_BYTES(signing.signature));
    if (good) {
        service_print_fact(service->options, &signing.fact);
    }
    service_probe_close(&signing.probe);
    kv_buffer_close(&signing.key);
    kv_buffer_close(&signing.reply);
    kv_buffer_close(&signing.text);
    return good;
}
