/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_policy: see the header. */
#include "multicast/bft/sealed/sealed_policy.h"

#include <endian.h>

static void code_signed(struct coder *coder, struct sealed_policy *policy)
{
    coder_u64(coder, &policy->serial);
    coder_u64(coder, &policy->issued_us);
    coder_u32(coder, &policy->delay_ms, SEALED_DELAY_MS_MAX);
    coder_u32(coder, &policy->mode, SEALED_MODE_AUTO);
    coder_u32(coder, &policy->threads, SEALED_THREADS_MAX);
    coder_u32(coder, &policy->module_count, SEALED_MODULES_MAX);
    coder_raw(coder, policy->modules, policy->module_count * sizeof *policy->modules);
}

void sealed_code_policy(struct coder *coder, struct sealed_policy *policy)
{
    if (coder->out == NULL) {
        *policy = (struct sealed_policy){0};
    }
    code_signed(coder, policy);
    coder_raw(coder, &policy->signature, sizeof policy->signature);
}

void sealed_code_shared(struct coder *coder, struct sealed_shared *shared)
{
    struct sealed_clock *clock = &shared->clock;
    sealed_code_policy(coder, &shared->policy);
    coder_u64(coder, &clock->ticks);
    coder_u64(coder, &clock->unix_us);
    coder_u32(coder, &clock->era, UINT32_MAX);
    coder_u32(coder, &clock->voters, UINT8_MAX);
    for (uint32_t i = 0; i < SEALED_MEMBERS_MAX; i++) {
        coder_u64(coder, &clock->readings_us[i]);
    }
    coder_bool(coder, &shared->suspended);
}

static seal_digest digest_of(const struct seal_crypto *crypto, struct sealed_policy policy)
{
    struct kv_buffer bytes = {0};
    code_signed(CODER_TO(&bytes), &policy);
    const seal_digest digest = crypto->hash(SEAL_OF_POLICY, kv_buffer_slice(&bytes), (kv_slice){0});
    kv_buffer_close(&bytes);
    return digest;
}

void sealed_policy_sign(const struct seal_crypto *crypto, const seal_secret *secret,
                        struct sealed_policy *policy)
{
    policy->signature = crypto->sign(secret, digest_of(crypto, *policy));
}

bool sealed_policy_is_signed(const struct sealed_trust *trust, const struct sealed_policy *policy)
{
    return trust->crypto->verify(&trust->service, digest_of(trust->crypto, *policy),
                                 &policy->signature);
}

bool sealed_policy_is_like(const struct sealed_policy *a, const struct sealed_policy *b)
{
    return a->delay_ms == b->delay_ms && a->mode == b->mode && a->threads == b->threads &&
           a->module_count == b->module_count && SEAL_SAME(a->modules, b->modules);
}

bool sealed_policy_of(const struct sealed_trust *trust, kv_slice body, struct sealed_policy *ret)
{
    if (body.size == 0 || body.data[0] != SEALED_ENTRY_POLICY) {
        return false;
    }
    struct coder coder = {.rest = {body.data + 1, body.size - 1}};
    sealed_code_policy(&coder, ret);
    return coder_is_done(&coder) && sealed_policy_is_signed(trust, ret);
}

/* [rule 22] */
bool sealed_shared_configure(struct sealed_shared *shared, const struct sealed_trust *trust,
                             kv_slice body)
{
    struct sealed_policy policy;
    if (!sealed_policy_of(trust, body, &policy) || policy.serial <= shared->policy.serial) {
        return false;
    }
    shared->policy = policy;
    shared->suspended = false;
    if (policy.issued_us > shared->clock.unix_us) {
        shared->clock.unix_us = policy.issued_us;
    }
    return true;
}

seal_digest sealed_vote_pack(struct sealed_vote vote)
{
    const uint64_t numbers[] = {htole64(vote.era), htole64(vote.ticks), htole64(vote.unix_us)};
    seal_digest packed = {{0}};
    memcpy(&packed, numbers, sizeof numbers);
    return packed;
}

static struct sealed_vote unpack(seal_digest packed)
{
    uint64_t numbers[3];
    memcpy(numbers, &packed, sizeof numbers);
    return (struct sealed_vote){le64toh(numbers[0]), le64toh(numbers[1]), le64toh(numbers[2])};
}

struct seal_mark sealed_vote_mark(const struct seal_crypto *crypto, seal_digest packed)
{
    return (struct seal_mark){seal_first_term((uint32_t)unpack(packed).era), 0,
                              crypto->hash(SEAL_OF_VOTE, SEAL_BYTES(packed), (kv_slice){0})};
}

uint32_t sealed_voter(const struct sealed_trust *trust, const struct sealed_list *list,
                      const seal_key *key, seal_digest packed, const seal_signature *signature)
{
    const struct seal seal = {.kind = SEAL_REPORT,
                              .member = sealed_list_find(list, key),
                              .mark = sealed_vote_mark(trust->crypto, packed),
                              .signature = *signature};
    return sealed_is_sealed(trust, list, &seal, SEAL_REPORT) ? seal.member : SEALED_NOBODY;
}

/* [rule 29] A time that f+1 members have read is one that a correct clock has reached. */
static void follow_readings(struct sealed_clock *clock, const struct sealed_list *list)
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

/* [rule 28] */
bool sealed_clock_count(struct sealed_clock *clock, const struct sealed_list *list, uint32_t voter,
                        seal_digest packed)
{
    const struct sealed_vote vote = unpack(packed);
    if (clock->era != list->era) { /* other members may be the Byzantine ones now */
        *clock = (struct sealed_clock){clock->ticks, clock->unix_us, list->era, 0, {0}};
    }
    if (vote.unix_us > clock->readings_us[voter]) {
        clock->readings_us[voter] = vote.unix_us;
        follow_readings(clock, list);
    }
    if (vote.ticks == clock->ticks) {
        clock->voters |= 1U << voter;
    }
    if ((uint32_t)__builtin_popcount(clock->voters) < sealed_witnesses_of(list)) {
        return false;
    }
    clock->voters = 0;
    clock->ticks++;
    return true;
}
