/* SPDX-License-Identifier: Apache-2.0 */
/* bft_start: where a term starts [bft.md, rules 9, 14].
 *
 * The start must include everything that was committed. A replica knows that up to its own commit.
 * Above it, only the promises of the highest term count, and of those only the ones that extend the
 * commit. */
#include "multicast/bft/core/bft_internal.h"

struct lasts {
    uint32_t count;
    struct bft_position at[BFT_QUORUM_MAX];
    bool with_leader; /* the leader of the highest term is among those that promised */
};

/* False: entries are missing, or a promise does not extend the start of its term. */
static bool find_lasts(const struct bft *bft, const struct bft_choice *choice, struct lasts *ret)
{
    uint64_t highest = bft->epoch.begin.term;
    for (uint32_t i = 0; i < choice->count; i++) {
        const uint64_t term = choice->promises[i].attestation.mark.term;
        if (term > highest) {
            highest = term;
        }
    }
    for (uint32_t i = 0; i < choice->count; i++) {
        const struct bft_promise *promise = &choice->promises[i];
        const struct bft_position last = promise->attestation.mark;
        ret->with_leader = ret->with_leader ||
                           promise->attestation.replica == bft_leader_of(&bft->epoch.list, highest);
        if (last.term != highest) {
            continue;
        }
        const enum bft_reach reach = bft_reach(bft, last);
        if (reach == BFT_REACH_LACKING || reach == BFT_REACH_BEYOND ||
            !bft_extends(bft, last, promise->evidence.lead.mark)) {
            return false;
        }
        if (reach == BFT_REACH_WHOLE) {
            ret->at[ret->count++] = last;
        }
    }
    return true;
}

/* The last entry that two whole marks share. */
static struct bft_position common(const struct bft *bft, struct bft_position a,
                                  struct bft_position b)
{
    while (!bft_extends(bft, a, b)) {
        b = bft_descend(bft, b, b.index - 1);
    }
    return b;
}

bool bft_start_of(const struct bft *bft, const struct bft_choice *choice, struct bft_position *ret)
{
    struct bft_position longest = bft->commit, shared = bft->commit;
    struct lasts lasts = {0};
    bool forked = false;
    if (choice->count == 0 || !find_lasts(bft, choice, &lasts)) {
        return false;
    }
    for (uint32_t i = 0; i < lasts.count; i++) {
        if (lasts.at[i].index > longest.index) {
            longest = lasts.at[i];
        }
        for (uint32_t k = 0; k < i; k++) {
            const struct bft_position both = common(bft, lasts.at[i], lasts.at[k]);
            forked = forked || (both.index < lasts.at[i].index && both.index < lasts.at[k].index);
            if (both.index > shared.index) {
                shared = both;
            }
        }
    }
    /* [bft.md, rule 14] A fork shows that the leader of that term is the Byzantine replica. The
     * other three are correct, and two of them have what was committed. */
    *ret = forked ? shared : longest;
    ret->term = bft->counter.promised;
    return !(forked && lasts.with_leader);
}

/* Tries each set of Q promises, which are at most 35. That of the correct replicas works
 * eventually. */
bool bft_choose(const struct bft *bft, struct bft_choice *ret)
{
    const struct bft_epoch *epoch = &bft->epoch;
    uint32_t promised = 0;
    struct bft_position start;
    for (uint32_t i = 0; i < epoch->list.count; i++) {
        if (epoch->promises[i].attestation.promised == bft->counter.promised) {
            promised |= 1U << i;
        }
    }
    for (uint32_t set = promised; set != 0; set = (set - 1) & promised) {
        if ((uint32_t)__builtin_popcount(set) != bft_quorum_of(&epoch->list)) {
            continue;
        }
        struct bft_choice choice = {0};
        for (uint32_t left = set; left != 0; left &= left - 1) {
            choice.promises[choice.count++] = epoch->promises[__builtin_ctz(left)];
        }
        if (bft_start_of(bft, &choice, &start)) {
            *ret = choice;
            return true;
        }
    }
    return false;
}
