/* SPDX-License-Identifier: Apache-2.0 */
/* replica_operator: settings, a replica's standing, and its part in receipts: POLICY, QUERY and
 * VOUCH [bft.md, rules 22, 37 to 40]. */
#include "multicast/bft/counter/counter_socket.h"
#include "multicast/bft/replica/replica_internal.h"

/* The operator writes this file after the counter's share. */
#define DEALING_FILE "dealing"

void replica_on_policy(struct replica *replica, const struct bft_message *message)
{
    const struct bft_policy *policy = &message->policy;
    if (policy->serial > replica->policy.serial &&
        policy->serial > replica_shared(replica)->policy.serial &&
        bft_policy_is_signed(&replica->trust, policy)) {
        replica->policy = *policy;
        replica->policy_came = replica->now;
        replica->policy_proposed = 0;
        replica_send(replica, BFT_TO_ALL, message); /* the operator may not reach the leader */
    }
}

/* False: this replica has no dealing for its current membership list. */
static bool read_dealing(const struct replica *replica, struct bft_dealing *ret)
{
    struct kv_buffer bytes = {0};
    (void)file_load(NULL, replica_path(replica, DEALING_FILE).text, sizeof *ret, &bytes, NULL);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    coder_raw(&coder, ret, sizeof *ret);
    kv_buffer_close(&bytes);
    return coder_is_done(&coder) && bft_dealing_is_for(&replica->trust, ret, &replica->list);
}

void replica_on_query(struct replica *replica, const struct bft_message *message)
{
    const struct bft_shared *shared = replica_shared(replica);
    struct bft_dealing dealing;
    struct bft_message answer = {
        .kind = BFT_STANDING,
        .standing = {.nonce = message->nonce,
                     .key = replica->key,
                     .version = replica->named ? BFT_VERSION : BFT_VERSION_UNNAMED,
                     .hold = replica->open.hold,
                     .executed = replica->executed,
                     .suspended = shared->suspended,
                     .dealt = read_dealing(replica, &dealing),
                     .policy = shared->policy}};
    snprintf(answer.standing.monitor, sizeof answer.standing.monitor, "%s", replica->monitor);
    if (bft_status(replica->core).serves) {
        const struct bft_position mark =
            bft_standing_mark(replica->trust.crypto, replica->list.epoch, &answer.standing);
        (void)replica_sign(replica, (struct counter_request){ATTESTATION_REPORT, mark},
                           &answer.standing.attestation);
    }
    replica_send(replica, BFT_TO_SENDER, &answer);
}

/* [bft.md, rule 40] Even a commitment requires a valid reply, so that only clients can use up
 * nonces. */
void replica_on_vouch(struct replica *replica, const struct bft_message *message)
{
    const struct bft_vouch *asked = &message->vouch;
    struct bft_verifier verifier = {replica->trust, replica->list};
    struct bft_message answer = {.kind = BFT_SHARE, .share.nonce = asked->nonce};
    struct kv_buffer text = {0};
    if (read_dealing(replica, &answer.share.dealing) &&
        replica->application.ops->vouch(&verifier, asked, &text) &&
        verifier.list.epoch == replica->list.epoch) {
        /* If the counter is gone, the answer is a refusal, and the next attestation reports it. */
        (void)counter_socket_vouch(replica->counter, asked->round, kv_buffer_slice(&text),
                                   &answer.share.answer);
    }
    kv_buffer_close(&text);
    replica_send(replica, BFT_TO_SENDER, &answer);
}
