/* SPDX-License-Identifier: Apache-2.0 */
/* bft_tree: the entries of a replica: a log up to the commit, a tree above it.
 *
 * 1. A new term truncates nothing. A branch stays while a position needs it, so a replica can
 *    always show what its counter has attested.
 * 2. An entry is taken only if it is the next missing one of an attested position in the window.
 *    That limits what a Byzantine replica can make us keep. */
#include "multicast/base/grow.h"
#include "multicast/bft/core/bft_internal.h"

static void shelve(struct bft_shelf *shelf, struct bft_entry *entry)
{
    KV_GROW(shelf->at, shelf->count, shelf->capacity);
    shelf->at[shelf->count++] = entry;
}

const struct bft_entry *bft_entry_at(const struct bft *bft, uint64_t index)
{
    const uint64_t base = bft->commit.index - bft->log.count;
    return index > base && index <= bft->commit.index ? bft->log.at[index - base - 1] : NULL;
}

static struct bft_entry **slot_of(const struct bft *bft, struct bft_position mark)
{
    for (size_t i = 0; i < bft->tree.count; i++) {
        struct bft_entry **slot = &bft->tree.at[i];
        if ((*slot)->block.index == mark.index && BFT_SAME((*slot)->head, mark.head)) {
            return slot;
        }
    }
    return NULL;
}

struct bft_entry *bft_find(const struct bft *bft, struct bft_position mark)
{
    struct bft_entry **slot = slot_of(bft, mark);
    return slot == NULL ? NULL : *slot;
}

struct bft_entry *bft_parent(const struct bft *bft, const struct bft_entry *entry)
{
    return bft_find(bft, (struct bft_position){0, entry->block.index - 1, entry->block.parent});
}

bool bft_config_of(kv_slice body, struct bft_list *ret)
{
    if (body.size == 0 || body.data[0] != BFT_ENTRY_CONFIG) {
        return false;
    }
    struct coder coder = {.rest = {body.data + 1, body.size - 1}};
    *ret = (struct bft_list){0};
    bft_code_list(&coder, ret);
    return coder_is_done(&coder);
}

bft_digest bft_body_digest(const struct bft *bft, kv_slice body)
{
    return bft->settings.trust.crypto->hash(BFT_HASH_OF_ENTRY, (kv_slice){0}, body);
}

bft_digest bft_head_of(const struct bft *bft, const struct bft_block *block)
{
    return bft_next_head(bft->settings.trust.crypto, block->parent,
                         bft_body_digest(bft, block->body));
}

struct bft_entry *bft_plant(struct bft *bft, const struct bft_block *block, bft_digest head)
{
    struct bft_entry *entry = bft_find(bft, (struct bft_position){0, block->index, head});
    struct bft_list next;
    KV_ASSERT(block->index > bft->commit.index);
    if (entry != NULL) {
        return entry;
    }
    entry = kv_alloc(sizeof *entry + block->body.size);
    *entry = (struct bft_entry){.block = *block, .head = head};
    entry->block.body.data = memcpy(entry + 1, block->body.data, block->body.size);
    entry->ends_epoch = bft_config_of(block->body, &next) &&
                        bft_list_follows(&bft->settings.trust, &bft->epoch.list, &next);
    shelve(&bft->tree, entry);
    return entry;
}

struct bft_position bft_descend(const struct bft *bft, struct bft_position mark, uint64_t index)
{
    const struct bft_entry *entry;
    while (mark.index > index && (entry = bft_find(bft, mark)) != NULL) {
        mark.index--;
        mark.head = entry->block.parent;
    }
    return mark;
}

bool bft_extends(const struct bft *bft, struct bft_position upper, struct bft_position lower)
{
    return lower.index <= bft->commit.index ||
           bft_same_place(bft_descend(bft, upper, lower.index), lower);
}

/* [bft.md, rule 18] No correct replica attests an entry after a CONFIG, so none is ever
 * committed. */
static bool is_behind_config(const struct bft *bft, struct bft_position mark)
{
    const struct bft_entry *entry = bft_find(bft, mark);
    bool behind = entry != NULL && bft->epoch.ended;
    while (entry != NULL && (entry = bft_parent(bft, entry)) != NULL) {
        behind = behind || entry->ends_epoch;
    }
    return behind;
}

enum bft_reach bft_reach(const struct bft *bft, struct bft_position mark)
{
    if (mark.index > bft->commit.index && !bft_in_window(bft, mark.index)) {
        return BFT_REACH_BEYOND;
    }
    const struct bft_position foot = bft_descend(bft, mark, bft->commit.index);
    if (foot.index > bft->commit.index) {
        return BFT_REACH_LACKING;
    }
    if (!bft_same_place(foot, bft->commit)) {
        return BFT_REACH_PAST;
    }
    return is_behind_config(bft, mark) ? BFT_REACH_BEYOND : BFT_REACH_WHOLE;
}

static uint32_t roots_of(const struct bft *bft, struct bft_position ret[BFT_ROOTS_MAX])
{
    uint32_t count = 0;
    ret[count++] = bft->counter.last.mark;
    ret[count++] = bft->epoch.led.tip.mark;
    ret[count++] = bft->epoch.proof.attestations[0].mark;
    if (bft_has_started(bft)) {
        return count;
    }
    for (uint32_t i = 0; i < bft->epoch.list.count; i++) {
        ret[count++] = bft->epoch.promises[i].attestation.mark;
    }
    for (uint32_t i = 0; i < bft->term.choice.count; i++) {
        ret[count++] = bft->term.choice.promises[i].attestation.mark;
    }
    return count;
}

uint32_t bft_missing(const struct bft *bft, struct bft_position ret[BFT_ROOTS_MAX])
{
    const uint32_t roots = roots_of(bft, ret);
    uint32_t count = 0;
    for (uint32_t i = 0; i < roots; i++) {
        if (bft_epoch_of(ret[i].term) == bft->epoch.list.epoch &&
            bft_in_window(bft, ret[i].index)) {
            ret[count] = bft_descend(bft, ret[i], bft->commit.index);
            bool wanted = ret[count].index > bft->commit.index;
            for (uint32_t k = 0; k < count; k++) {
                wanted = wanted && !bft_same_place(ret[k], ret[count]);
            }
            if (wanted) {
                count++;
            }
        }
    }
    return count;
}

static bool take_block(struct bft *bft, const struct bft_block *block)
{
    struct bft_position missing[BFT_ROOTS_MAX];
    const uint32_t count = bft_missing(bft, missing);
    for (uint32_t i = 0; i < count; i++) {
        if (missing[i].index == block->index &&
            bft_same_place(missing[i],
                           (struct bft_position){0, block->index, bft_head_of(bft, block)})) {
            (void)bft_plant(bft, block, missing[i].head);
            return true;
        }
    }
    return false;
}

bool bft_take_blocks(struct bft *bft, const struct bft_blocks *blocks)
{
    bool taken = false;
    if (bft->tree.count > (size_t)BFT_ROOTS_MAX * bft->settings.window) {
        bft_sweep(bft, /* thorough */ true);
    }
    for (uint32_t i = 0; i < blocks->count; i++) {
        if (take_block(bft, &blocks->at[i])) {
            taken = true;
        }
    }
    bft_maybe_commit(bft);
    return taken;
}

void bft_sweep(struct bft *bft, bool thorough)
{
    struct bft_position roots[BFT_ROOTS_MAX];
    const uint32_t count = thorough ? roots_of(bft, roots) : 0;
    size_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        for (struct bft_entry *entry = bft_find(bft, roots[i]); entry != NULL;
             entry = bft_parent(bft, entry)) {
            entry->needed = true;
        }
    }
    for (size_t i = 0; i < bft->tree.count; i++) {
        struct bft_entry *entry = bft->tree.at[i];
        if (entry->block.index > bft->commit.index && (entry->needed || !thorough)) {
            entry->needed = false;
            bft->tree.at[kept++] = entry;
        } else {
            kv_free(entry);
        }
    }
    bft->tree.count = kept;
}

/* [bft.md, rule 12] A new replica can verify only checkpoints of the epoch whose list it was given,
 * so each epoch has one at its first entry. */
static enum bft_cut cut_at(struct bft *bft, const struct bft_entry *entry)
{
    struct bft_policy policy; /* [bft.md, rule 23] settings cause a checkpoint */
    const bool needed = entry->ends_epoch || entry->block.index == bft->epoch.begin.index + 1 ||
                        bft_policy_of(&bft->settings.trust, entry->block.body, &policy);
    bft->uncut_entries++;
    bft->uncut_bytes += entry->block.body.size;
    if (!needed && bft->uncut_entries < bft->settings.cut_entries &&
        bft->uncut_bytes < BFT_CUT_BYTES) {
        return BFT_CUT_NONE;
    }
    bft->uncut_bytes = bft->uncut_entries = 0;
    return needed ? BFT_CUT_NEEDED : BFT_CUT_WANTED;
}

/* [bft.md, rules 5, 6] A certificate commits its entry and all earlier ones, in order. */
void bft_maybe_commit(struct bft *bft)
{
    const struct bft_position proven = bft->epoch.proof.attestations[0].mark;
    if (proven.index <= bft->commit.index || bft_reach(bft, proven) != BFT_REACH_WHOLE) {
        return;
    }
    bft_write_chain(bft, proven);
    bft_write_proof(bft);
    while (bft->commit.index < proven.index) {
        bft->commit = bft_descend(bft, proven, bft->commit.index + 1);
        struct bft_entry **slot = slot_of(bft, bft->commit);
        KV_ASSERT(slot != NULL);
        struct bft_entry *entry = *slot;
        *slot = bft->tree.at[--bft->tree.count];
        shelve(&bft->log, entry);
        entry->cut = cut_at(bft, entry);
        bft->log_bytes += entry->block.body.size;
        bft->epoch.ended = entry->ends_epoch;
    }
    bft->log.at[bft->log.count - 1]->proof = bft->epoch.proof;
    bft->moved_at = bft->now;
    bft->idle_terms = 0;
    bft_sweep(bft, /* thorough */ false);
}

void bft_drop_log(struct bft *bft, uint64_t up_to)
{
    size_t kept = 0;
    for (size_t i = 0; i < bft->log.count; i++) {
        struct bft_entry *entry = bft->log.at[i];
        if (entry->block.index > up_to) {
            bft->log.at[kept++] = entry;
        } else {
            bft->log_bytes -= entry->block.body.size;
            kv_free(entry);
        }
    }
    bft->log.count = kept;
}
