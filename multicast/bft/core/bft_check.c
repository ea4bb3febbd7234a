/* SPDX-License-Identifier: Apache-2.0 */
/* bft_check: see the header. */
#include "multicast/bft/core/bft_check.h"

#include "multicast/bft/core/bft_internal.h"

/* [bft.md, rule 5] A commit certificate has Q attestations of one position, from different
 * replicas. A new list only replaces a replica, so Q is the same in all epochs. */
static void check_proof(const struct bft *bft, const struct bft_quorum *proof)
{
    const struct attestation *votes = proof->attestations;
    KV_ASSERT(proof->count == 0 || proof->count == bft_quorum_of(&bft->epoch.list));
    for (uint32_t i = 1; i < proof->count; i++) {
        KV_ASSERT(votes[i].replica > votes[i - 1].replica);
        KV_ASSERT(BFT_SAME(votes[i].mark, votes[0].mark));
    }
}

static void check_head(const struct bft *bft, const struct bft_entry *entry)
{
    const bft_digest head = bft_head_of(bft, &entry->block);
    KV_ASSERT(BFT_SAME(entry->head, head));
}

/* The log is one chain, without a gap, that ends at the commit. */
static void check_log(const struct bft *bft)
{
    struct bft_position expected = bft->commit;
    uint64_t bytes = 0;
    for (size_t i = bft->log.count; i-- > 0;) {
        const struct bft_entry *entry = bft->log.at[i];
        KV_ASSERT(entry->block.index == expected.index);
        KV_ASSERT(BFT_SAME(entry->head, expected.head));
        check_head(bft, entry);
        check_proof(bft, &entry->proof);
        /* [bft.md, rule 5] An entry's own certificate has committed it, or that of a later one. */
        KV_ASSERT(entry->proof.count == 0
                      ? expected.index < bft->commit.index
                      : bft_same_place(entry->proof.attestations[0].mark, expected));
        expected = (struct bft_position){0, expected.index - 1, entry->block.parent};
        bytes += entry->block.body.size;
    }
    KV_ASSERT(bft->log_bytes == bytes);
    /* [bft.md, rules 12, 19] Only entries up to a certified checkpoint are dropped. An epoch begins
     * at one. */
    KV_ASSERT(expected.index <= bft->epoch.certified.at.index ||
              expected.index <= bft->epoch.begin.index);
}

void bft_check(const struct bft *bft)
{
    check_log(bft);
    check_proof(bft, &bft->epoch.proof);
    for (size_t i = 0; i < bft->tree.count; i++) {
        /* [bft.md, rule 2] No branch has more than a window of uncommitted entries. */
        KV_ASSERT(bft_in_window(bft, bft->tree.at[i]->block.index));
        check_head(bft, bft->tree.at[i]);
    }
    /* The counter has attested its last position in a promised term, and that never falls. */
    KV_ASSERT(bft->counter.last.mark.term <= bft->counter.promised);
}
