/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_fetch: a replica asks for the entries and certificates that it lacks: FETCH and GIVE [rules 9, 20]. The replica that answers keeps no state about it. */
#include "multicast/bft/sealed/sealed_internal.h"

static void send_fetch(struct sealed *sealed, uint32_t to, struct seal_mark wanted)
{
    const struct sealed_era *era = &sealed->era;
    /* Without a state of its epoch, a replica has no use for entries. */
    const uint64_t commit = era->blank ? UINT64_MAX : sealed->commit.index;
    sealed_send(sealed, to,
                &(struct sealed_message){
                    .kind = SEALED_FETCH,
                    .fetch = {era->list.era, commit, era->certified.at.index, wanted}});
}

void sealed_fetch_next(struct sealed *sealed, uint32_t from)
{
    send_fetch(sealed, from, (struct seal_mark){0});
}

void sealed_fetch_missing(struct sealed *sealed, uint32_t from)
{
    struct seal_mark missing[SEALED_ROOTS_MAX];
    const uint32_t count = sealed_missing(sealed, missing);
    for (uint32_t i = 0; i < count; i++) {
        send_fetch(sealed, from, missing[i]);
    }
}

/* The highest commit certificate in the asker's window and epoch, or the first one after enough bytes. The window has one, because our commit never rose by more than a window. */
static void find_proof(const struct sealed *sealed, const struct sealed_fetch *fetch,
                       struct sealed_quorum *ret)
{
    size_t bytes = 0;
    for (uint32_t i = 1;
         i <= sealed->settings.window && (bytes < SEALED_BYTES_WANTED || ret->count == 0); i++) {
        const struct sealed_entry *entry = sealed_entry_at(sealed, fetch->commit + i);
        if (entry == NULL) {
            return;
        }
        bytes += entry->block.body.size;
        if (entry->proof.count > 0 && seal_era(entry->proof.seals[0].mark.term) == fetch->era) {
            *ret = entry->proof;
        }
    }
}

static void find_blocks(const struct sealed *sealed, struct seal_mark mark, uint64_t above,
                        struct sealed_blocks *ret)
{
    for (size_t bytes = 0;
         mark.index > above && ret->count < SEALED_WINDOW_MAX && bytes < 2 * SEALED_BYTES_WANTED;
         mark.index--) {
        const struct sealed_entry *entry = mark.index > sealed->commit.index
                                               ? sealed_find(sealed, mark)
                                               : sealed_entry_at(sealed, mark.index);
        if (entry == NULL || !SEAL_SAME(entry->head, mark.head)) {
            return;
        }
        ret->at[ret->count++] = entry->block;
        bytes += entry->block.body.size;
        mark.head = entry->block.parent;
    }
}

void sealed_on_fetch(struct sealed *sealed, const struct sealed_message *message)
{
    const struct sealed_fetch *fetch = &message->fetch;
    const struct sealed_certificate *certificate = fetch->era == sealed->era.list.era
                                                       ? &sealed->era.certified
                                                       : sealed_link_of(sealed, fetch->era);
    struct sealed_message answer = {.kind = SEALED_GIVE, .give.proof.count = 0};
    struct seal_mark wanted = fetch->wanted;
    if (wanted.index == 0) {
        find_proof(sealed, fetch, &answer.give.proof);
        wanted = answer.give.proof.seals[0].mark;
    }
    find_blocks(sealed, wanted, fetch->commit, &answer.give.blocks);
    if (answer.give.blocks.count > 0) {
        sealed_send(sealed, SEALED_TO_SENDER, &answer);
    }
    if (certificate != NULL && certificate->at.index > fetch->certified) {
        sealed_send(
            sealed, SEALED_TO_SENDER,
            &(struct sealed_message){.kind = SEALED_CERTIFIED, .certificate = *certificate});
    }
}

void sealed_on_give(struct sealed *sealed, const struct sealed_message *message)
{
    const struct sealed_quorum *proof = &message->give.proof;
    const struct seal_mark proven = proof->seals[0].mark;
    const uint64_t commit = sealed->commit.index;
    struct sealed_era *era = &sealed->era;
    if (sealed_in_window(sealed, proven.index) && proven.index > era->proof.seals[0].mark.index &&
        sealed_is_quorum(&sealed->settings.trust, &era->list, proof, SEAL_ACCEPT, proven,
                         sealed_quorum_of(&era->list))) {
        era->proof = *proof;
    }
    /* A replica that had something useful is asked again at once. */
    if (sealed_take_blocks(sealed, &message->give.blocks)) {
        sealed_fetch_missing(sealed, SEALED_TO_SENDER);
        if (sealed->commit.index > commit) {
            sealed_fetch_next(sealed, SEALED_TO_SENDER);
        }
    }
}
