/* SPDX-License-Identifier: Apache-2.0 */
/* bft_policy: see the header. */
#include "multicast/bft/core/bft_policy.h"

#include <endian.h>

static void code_signed(struct coder *coder, struct bft_policy *policy)
{
    coder_u64(coder, &policy->serial);
    coder_u64(coder, &policy->issued_us);
    coder_u32(coder, &policy->delay_ms, BFT_DELAY_MS_MAX);
    coder_u32(coder, &policy->mode, BFT_MODE_AUTO);
    coder_u32(coder, &policy->threads, BFT_THREADS_MAX);
    coder_u32(coder, &policy->module_count, BFT_MODULES_MAX);
    coder_raw(coder, policy->modules, policy->module_count * sizeof *policy->modules);
}

void bft_code_policy(struct coder *coder, struct bft_policy *policy)
{
    if (coder->out == NULL) {
        *policy = (struct bft_policy){0};
    }
    code_signed(coder, policy);
    coder_raw(coder, &policy->signature, sizeof policy->signature);
}

void bft_code_shared(struct coder *coder, struct bft_shared *shared)
{
    struct bft_clock *clock = &shared->clock;
    bft_code_policy(coder, &shared->policy);
    coder_u64(coder, &clock->ticks);
    coder_u64(coder, &clock->unix_us);
    coder_u32(coder, &clock->epoch, UINT32_MAX);
    coder_u32(coder, &clock->voters, UINT8_MAX);
    for (uint32_t i = 0; i < BFT_REPLICAS_MAX; i++) {
        coder_u64(coder, &clock->readings_us[i]);
    }
    coder_bool(coder, &shared->suspended);
}

static bft_digest digest_of(const struct bft_crypto *crypto, struct bft_policy policy)
{
    struct kv_buffer bytes = {0};
    code_signed(CODER_TO(&bytes), &policy);
    const bft_digest digest =
        crypto->hash(BFT_HASH_OF_POLICY, kv_buffer_slice(&bytes), (kv_slice){0});
    kv_buffer_close(&bytes);
    return digest;
}

void bft_policy_sign(const struct bft_crypto *crypto, const bft_secret *secret,
                     struct bft_policy *policy)
{
    policy->signature = crypto->sign(secret, digest_of(crypto, *policy));
}

bool bft_policy_is_signed(const struct bft_trust *trust, const struct bft_policy *policy)
{
    return trust->crypto->verify(&trust->service, digest_of(trust->crypto, *policy),
                                 &policy->signature);
}

bool bft_policy_is_like(const struct bft_policy *a, const struct bft_policy *b)
{
    return a->delay_ms == b->delay_ms && a->mode == b->mode && a->threads == b->threads &&
           a->module_count == b->module_count && BFT_SAME(a->modules, b->modules);
}

bool bft_policy_of(const struct bft_trust *trust, kv_slice body, struct bft_policy *ret)
{
    if (body.size == 0 || body.data[0] != BFT_ENTRY_POLICY) {
        return false;
    }
    struct coder coder = {.rest = {body.data + 1, body.size - 1}};
    bft_code_policy(&coder, ret);
    return coder_is_done(&coder) && bft_policy_is_signed(trust, ret);
}

/* [bft.md, rule 22] Settings need the signature of the service key and a higher serial. */
bool bft_shared_configure(struct bft_shared *shared, const struct bft_trust *trust, kv_slice body)
{
    struct bft_policy policy;
    if (!bft_policy_of(trust, body, &policy) || policy.serial <= shared->policy.serial) {
        return false;
    }
    if (policy.issued_us == BFT_BEGINS_VERSION_3) {
        shared->has_version_3 = true;
    }
    const bool is_clock_idle = shared->policy.module_count == 0 || shared->awaits_tick;
    shared->awaits_tick = shared->has_version_3 && is_clock_idle && policy.module_count > 0;
    shared->policy = policy;
    shared->suspended = false;
    if (!shared->has_version_3 && policy.issued_us > shared->clock.unix_us) {
        shared->clock.unix_us = policy.issued_us;
    }
    return true;
}

uint64_t bft_vote_due_us(const struct bft_shared *shared, uint64_t previous_us, uint64_t now_us)
{
    if (!shared->has_version_3 || previous_us > now_us) {
        return now_us + BFT_TICK_US;
    }
    return previous_us + BFT_TICK_US > now_us ? previous_us + BFT_TICK_US : now_us;
}

bft_digest bft_vote_pack(struct bft_vote vote)
{
    const uint64_t numbers[] = {htole64(vote.epoch), htole64(vote.ticks), htole64(vote.unix_us)};
    bft_digest packed = {{0}};
    memcpy(&packed, numbers, sizeof numbers);
    return packed;
}

static struct bft_vote unpack(bft_digest packed)
{
    uint64_t numbers[3];
    memcpy(numbers, &packed, sizeof numbers);
    return (struct bft_vote){le64toh(numbers[0]), le64toh(numbers[1]), le64toh(numbers[2])};
}

struct bft_position bft_vote_mark(const struct bft_crypto *crypto, bft_digest packed)
{
    return (struct bft_position){bft_first_term((uint32_t)unpack(packed).epoch), 0,
                                 crypto->hash(BFT_HASH_OF_VOTE, BFT_BYTES(packed), (kv_slice){0})};
}

uint32_t bft_voter(const struct bft_trust *trust, const struct bft_list *list,
                   const bft_public_key *key, bft_digest packed, const bft_signature *signature)
{
    const struct attestation attestation = {.kind = ATTESTATION_REPORT,
                                            .replica = bft_list_find(list, key),
                                            .mark = bft_vote_mark(trust->crypto, packed),
                                            .signature = *signature};
    return bft_is_attested(trust, list, &attestation, ATTESTATION_REPORT) ? attestation.replica
                                                                          : BFT_NOBODY;
}

/* [bft.md, rule 29] A time that f+1 replicas have read is one that a correct clock has reached. */
static void follow_readings(struct bft_clock *clock, const struct bft_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        uint32_t reached = 0;
        for (uint32_t k = 0; k < list->count; k++) {
            if (clock->readings_us[k] >= clock->readings_us[i]) {
                reached++;
            }
        }
        if (reached > list->faults && clock->readings_us[i] > clock->unix_us) {
            clock->unix_us = clock->readings_us[i];
        }
    }
}

/* [bft.md, rule 28] The votes of f+1 members make a tick. */
bool bft_clock_count(struct bft_clock *clock, const struct bft_list *list, uint32_t voter,
                     bft_digest packed)
{
    const struct bft_vote vote = unpack(packed);
    if (clock->epoch != list->epoch) { /* other replicas may be the Byzantine ones now */
        *clock = (struct bft_clock){clock->ticks, clock->unix_us, list->epoch, 0, {0}};
    }
    if (vote.unix_us > clock->readings_us[voter]) {
        clock->readings_us[voter] = vote.unix_us;
        follow_readings(clock, list);
    }
    if (vote.ticks == clock->ticks) {
        clock->voters |= 1U << voter;
    }
    if ((uint32_t)__builtin_popcount(clock->voters) < bft_witnesses_of(list)) {
        return false;
    }
    clock->voters = 0;
    clock->ticks++;
    return true;
}
