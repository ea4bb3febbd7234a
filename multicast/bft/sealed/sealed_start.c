/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_start: where a term starts [rules 9, 14].
 *
 * The start must include everything that was committed. A replica knows that up to its own commit.
 * Above it, only the promises of the highest term count, and of those only the ones that extend the commit. */
#include "multicast/bft/sealed/sealed_internal.h"

struct lasts {
    uint32_t count;
    struct seal_mark at[SEALED_QUORUM_MAX];
    bool with_leader; /* the leader of the highest term is among those that promised */
};

/* False: entries are missing, or a promise does not extend the start of its term. */
static bool find_lasts(const struct sealed *sealed, const struct sealed_choice *choice,
                       struct lasts *ret)
{
    uint64_t highest = sealed->era.begin.term;
    for (uint32_t i = 0; i < choice->count; i++) {
        const uint64_t term = choice->promises[i].seal.mark.term;
        if (term > highest) {
            highest = term;
        }
    }
    for (uint32_t i = 0; i < choice->count; i++) {
        const struct sealed_promise *promise = &choice->promises[i];
        const struct seal_mark last = promise->seal.mark;
        ret->with_leader = ret->with_leader ||
                           promise->seal.member == sealed_leader_of(&sealed->era.list, highest);
        if (last.term != highest) {
            continue;
        }
        const enum sealed_reach reach = sealed_reach(sealed, last);
        if (reach == SEALED_REACH_LACKING || reach == SEALED_REACH_BEYOND ||
            !sealed_extends(sealed, last, promise->evidence.lead.mark)) {
            return false;
        }
        if (reach == SEALED_REACH_WHOLE) {
            ret->at[ret->count++] = last;
        }
    }
    return true;
}

/* The last entry that two whole marks share. */
static struct seal_mark common(const struct sealed *sealed, struct seal_mark a, struct seal_mark b)
{
    while (!sealed_extends(sealed, a, b)) {
        b = sealed_descend(sealed, b, b.index - 1);
    }
    return b;
}

bool sealed_start_of(const struct sealed *sealed, const struct sealed_choice *choice,
                     struct seal_mark *ret)
{
    struct seal_mark longest = sealed->commit, shared = sealed->commit;
    struct lasts lasts = {0};
    bool forked = false;
    if (choice->count == 0 || !find_lasts(sealed, choice, &lasts)) {
        return false;
    }
    for (uint32_t i = 0; i < lasts.count; i++) {
        if (lasts.at[i].index > longest.index) {
            longest = lasts.at[i];
        }
        for (uint32_t k = 0; k < i; k++) {
            const struct seal_mark both = common(sealed, lasts.at[i], lasts.at[k]);
            forked = forked || (both.index < lasts.at[i].index && both.index < lasts.at[k].index);
            if (both.index > shared.index) {
                shared = both;
            }
        }
    }
    /* [rule 14] A fork shows that the leader of that term is the Byzantine replica. The other three are correct, and two of them have what was committed. */
    *ret = forked ? shared : longest;
    ret->term = sealed->counter.promised;
    return !(forked && lasts.with_leader);
}

/* Tries each set of Q promises, which are at most 35. That of the correct replicas works eventually. */
bool sealed_choose(const struct sealed *sealed, struct sealed_choice *ret)
{
    const struct sealed_era *era = &sealed->era;
    uint32_t promised = 0;
    struct seal_mark start;
    for (uint32_t i = 0; i < era->list.count; i++) {
        if (era->promises[i].seal.promised == sealed->counter.promised) {
            promised |= 1U << i;
        }
    }
    for (uint32_t set = promised; set != 0; set = (set - 1) & promised) {
        if ((uint32_t)__builtin_popcount(set) != sealed_quorum_of(&era->list)) {
            continue;
        }
        struct sealed_choice choice = {0};
        for (uint32_t left = set; left != 0; left &= left - 1) {
            choice.promises[choice.count++] = era->promises[__builtin_ctz(left)];
        }
        if (sealed_start_of(sealed, &choice, &start)) {
            *ret = choice;
            return true;
        }
    }
    return false;
}
