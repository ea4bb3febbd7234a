/* SPDX-License-Identifier: Apache-2.0 */
/* bft_fetch: a replica asks for the entries and certificates that it lacks: FETCH and GIVE
 * [bft.md, rules 9, 20]. The replica that answers keeps no state about it. */
#include "multicast/bft/core/bft_internal.h"

static void send_fetch(struct bft *bft, uint32_t to, struct bft_position wanted)
{
    const struct bft_epoch *epoch = &bft->epoch;
    /* Without a state of its epoch, a replica has no use for entries. */
    const uint64_t commit = epoch->blank ? UINT64_MAX : bft->commit.index;
    bft_send(bft, to,
             &(struct bft_message){
                 .kind = BFT_FETCH,
                 .fetch = {epoch->list.epoch, commit, epoch->certified.at.index, wanted}});
}

void bft_fetch_next(struct bft *bft, uint32_t from)
{
    send_fetch(bft, from, (struct bft_position){0});
}

void bft_fetch_missing(struct bft *bft, uint32_t from)
{
    struct bft_position missing[BFT_ROOTS_MAX];
    const uint32_t count = bft_missing(bft, missing);
    for (uint32_t i = 0; i < count; i++) {
        send_fetch(bft, from, missing[i]);
    }
}

/* The highest commit certificate in the asker's window and epoch, or the first one after enough
 * bytes. The window has one, because our commit never rose by more than a window. */
static void find_proof(const struct bft *bft, const struct bft_fetch *fetch, struct bft_quorum *ret)
{
    size_t bytes = 0;
    for (uint32_t i = 1; i <= bft->settings.window && (bytes < BFT_BYTES_WANTED || ret->count == 0);
         i++) {
        const struct bft_entry *entry = bft_entry_at(bft, fetch->commit + i);
        if (entry == NULL) {
            return;
        }
        bytes += entry->block.body.size;
        if (entry->proof.count > 0 &&
            bft_epoch_of(entry->proof.attestations[0].mark.term) == fetch->epoch) {
            *ret = entry->proof;
        }
    }
}

static void find_blocks(const struct bft *bft, struct bft_position mark, uint64_t above,
                        struct bft_blocks *ret)
{
    for (size_t bytes = 0;
         mark.index > above && ret->count < BFT_WINDOW_MAX && bytes < 2 * BFT_BYTES_WANTED;
         mark.index--) {
        const struct bft_entry *entry =
            mark.index > bft->commit.index ? bft_find(bft, mark) : bft_entry_at(bft, mark.index);
        if (entry == NULL || !BFT_SAME(entry->head, mark.head)) {
            return;
        }
        ret->at[ret->count++] = entry->block;
        bytes += entry->block.body.size;
        mark.head = entry->block.parent;
    }
}

void bft_on_fetch(struct bft *bft, const struct bft_message *message)
{
    const struct bft_fetch *fetch = &message->fetch;
    const struct bft_certificate *certificate = fetch->epoch == bft->epoch.list.epoch
                                                    ? &bft->epoch.certified
                                                    : bft_link_of(bft, fetch->epoch);
    struct bft_message answer = {.kind = BFT_GIVE, .give.proof.count = 0};
    struct bft_position wanted = fetch->wanted;
    if (wanted.index == 0) {
        find_proof(bft, fetch, &answer.give.proof);
        wanted = answer.give.proof.attestations[0].mark;
    }
    find_blocks(bft, wanted, fetch->commit, &answer.give.blocks);
    if (answer.give.blocks.count > 0) {
        bft_send(bft, BFT_TO_SENDER, &answer);
    }
    if (certificate != NULL && certificate->at.index > fetch->certified) {
        bft_send(bft, BFT_TO_SENDER,
                 &(struct bft_message){.kind = BFT_CERTIFIED, .certificate = *certificate});
    }
}

void bft_on_give(struct bft *bft, const struct bft_message *message)
{
    const struct bft_quorum *proof = &message->give.proof;
    const struct bft_position proven = proof->attestations[0].mark;
    const uint64_t commit = bft->commit.index;
    struct bft_epoch *epoch = &bft->epoch;
    if (bft_in_window(bft, proven.index) &&
        proven.index > epoch->proof.attestations[0].mark.index &&
        bft_is_quorum(&bft->settings.trust, &epoch->list, proof, ATTESTATION_ACCEPT, proven,
                      bft_quorum_of(&epoch->list))) {
        epoch->proof = *proof;
    }
    /* A replica that had something useful is asked again at once. */
    if (bft_take_blocks(bft, &message->give.blocks)) {
        bft_fetch_missing(bft, BFT_TO_SENDER);
        if (bft->commit.index > commit) {
            bft_fetch_next(bft, BFT_TO_SENDER);
        }
    }
}
