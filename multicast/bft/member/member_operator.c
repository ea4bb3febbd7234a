/* SPDX-License-Identifier: Apache-2.0 */
/* member_operator: settings, a replica's standing, and its part in receipts: POLICY, QUERY and VOUCH
 * [rules 22, 37 to 40]. */
#include "multicast/bft/counter/counter_socket.h"
#include "multicast/bft/member/member_internal.h"

/* The operator writes this file after the counter's share. */
#define DEALING_FILE "dealing"

void member_on_policy(struct member *member, const struct sealed_message *message)
{
    const struct sealed_policy *policy = &message->policy;
    if (policy->serial > member->policy.serial &&
        policy->serial > member_shared(member)->policy.serial &&
        sealed_policy_is_signed(&member->trust, policy)) {
        member->policy = *policy;
        member->policy_came = member->now;
        member->policy_proposed = 0;
        member_send(member, SEALED_TO_ALL, message); /* the operator may not reach the leader */
    }
}

/* False: this replica has no dealing for its current membership list. */
static bool read_dealing(const struct member *member, struct sealed_dealing *ret)
{
    struct kv_buffer bytes = {0};
    (void)file_load(NULL, member_path(member, DEALING_FILE).text, sizeof *ret, &bytes, NULL);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    coder_raw(&coder, ret, sizeof *ret);
    kv_buffer_close(&bytes);
    return coder_is_done(&coder) && sealed_dealing_is_for(&member->trust, ret, &member->list);
}

void member_on_query(struct member *member, const struct sealed_message *message)
{
    const struct sealed_shared *shared = member_shared(member);
    struct sealed_dealing dealing;
    struct sealed_message answer = {
        .kind = SEALED_STANDING,
        .standing = {.nonce = message->nonce,
                     .key = member->key,
                     .version = member->named ? SEALED_VERSION : SEALED_VERSION - 1,
                     .hold = member->open.hold,
                     .executed = member->executed,
                     .suspended = shared->suspended,
                     .dealt = read_dealing(member, &dealing),
                     .policy = shared->policy}};
    snprintf(answer.standing.monitor, sizeof answer.standing.monitor, "%s", member->monitor);
    if (sealed_status(member->core).serves) {
        const struct seal_mark mark =
            sealed_standing_mark(member->trust.crypto, member->list.era, &answer.standing);
        (void)member_sign(member, (struct counter_request){SEAL_REPORT, mark},
                          &answer.standing.seal);
    }
    member_send(member, SEALED_TO_SENDER, &answer);
}

/* [rule 40] Even a commitment requires a valid reply, so that only clients can use up nonces. */
void member_on_vouch(struct member *member, const struct sealed_message *message)
{
    const struct sealed_vouch *asked = &message->vouch;
    struct sealed_belief belief = {member->trust, member->list};
    struct sealed_message answer = {.kind = SEALED_SHARE, .share.nonce = asked->nonce};
    struct kv_buffer text = {0};
    if (read_dealing(member, &answer.share.dealing) &&
        member->application.ops->vouch(&belief, asked, &text) &&
        belief.list.era == member->list.era) {
        /* If the counter is gone, the answer is a refusal, and the next attestation reports it. */
        (void)counter_socket_vouch(member->counter, asked->round, kv_buffer_slice(&text),
                                   &answer.share.answer);
    }
    kv_buffer_close(&text);
    member_send(member, SEALED_TO_SENDER, &answer);
}
