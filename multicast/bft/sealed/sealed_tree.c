/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_tree: the entries of a member: a log up to the commit, a tree above it.
 *
 * 1. A new term truncates nothing. A branch stays while a position needs it, so a replica can always show what its counter has attested.
 * 2. An entry is taken only if it is the next missing one of an attested position in the window. That limits what a Byzantine replica can make us keep. */
#include "multicast/bft/sealed/sealed_internal.h"

static void shelve(struct sealed_shelf *shelf, struct sealed_entry *entry)
{
    if (shelf->count == shelf->capacity) {
        shelf->capacity = 2 * shelf->capacity + SEALED_WINDOW_MAX;
        shelf->at = kv_realloc(shelf->at, shelf->capacity * sizeof(struct sealed_entry *));
    }
    shelf->at[shelf->count++] = entry;
}

const struct sealed_entry *sealed_entry_at(const struct sealed *sealed, uint64_t index)
{
    const uint64_t base = sealed->commit.index - sealed->log.count;
    return index > base && index <= sealed->commit.index ? sealed->log.at[index - base - 1] : NULL;
}

static struct sealed_entry **slot_of(const struct sealed *sealed, struct seal_mark mark)
{
    for (size_t i = 0; i < sealed->tree.count; i++) {
        struct sealed_entry **slot = &sealed->tree.at[i];
        if ((*slot)->block.index == mark.index && SEAL_SAME((*slot)->head, mark.head)) {
            return slot;
        }
    }
    return NULL;
}

struct sealed_entry *sealed_find(const struct sealed *sealed, struct seal_mark mark)
{
    struct sealed_entry **slot = slot_of(sealed, mark);
    return slot == NULL ? NULL : *slot;
}

struct sealed_entry *sealed_parent(const struct sealed *sealed, const struct sealed_entry *entry)
{
    return sealed_find(sealed, (struct seal_mark){0, entry->block.index - 1, entry->block.parent});
}

bool sealed_config_of(kv_slice body, struct sealed_list *ret)
{
    if (body.size == 0 || body.data[0] != SEALED_ENTRY_CONFIG) {
        return false;
    }
    struct coder coder = {.rest = {body.data + 1, body.size - 1}};
    *ret = (struct sealed_list){0};
    sealed_code_list(&coder, ret);
    return coder_is_done(&coder);
}

seal_digest sealed_body_digest(const struct sealed *sealed, kv_slice body)
{
    return sealed->settings.trust.crypto->hash(SEAL_OF_ENTRY, (kv_slice){0}, body);
}

seal_digest sealed_head_of(const struct sealed *sealed, const struct sealed_block *block)
{
    return seal_next_head(sealed->settings.trust.crypto, block->parent,
                          sealed_body_digest(sealed, block->body));
}

struct sealed_entry *sealed_plant(struct sealed *sealed, const struct sealed_block *block,
                                  seal_digest head)
{
    struct sealed_entry *entry = sealed_find(sealed, (struct seal_mark){0, block->index, head});
    struct sealed_list next;
    KV_ASSERT(block->index > sealed->commit.index);
    if (entry != NULL) {
        return entry;
    }
    entry = kv_alloc(sizeof *entry + block->body.size);
    *entry = (struct sealed_entry){.block = *block, .head = head};
    entry->block.body.data = memcpy(entry + 1, block->body.data, block->body.size);
    entry->ends_era = sealed_config_of(block->body, &next) &&
                      sealed_list_follows(&sealed->settings.trust, &sealed->era.list, &next);
    shelve(&sealed->tree, entry);
    return entry;
}

struct seal_mark sealed_descend(const struct sealed *sealed, struct seal_mark mark, uint64_t index)
{
    const struct sealed_entry *entry;
    while (mark.index > index && (entry = sealed_find(sealed, mark)) != NULL) {
        mark.index--;
        mark.head = entry->block.parent;
    }
    return mark;
}

bool sealed_extends(const struct sealed *sealed, struct seal_mark upper, struct seal_mark lower)
{
    return lower.index <= sealed->commit.index ||
           sealed_same_place(sealed_descend(sealed, upper, lower.index), lower);
}

/* [rule 18] No correct replica attests an entry after a CONFIG, so none is ever committed. */
static bool is_behind_config(const struct sealed *sealed, struct seal_mark mark)
{
    const struct sealed_entry *entry = sealed_find(sealed, mark);
    bool behind = entry != NULL && sealed->era.ended;
    while (entry != NULL && (entry = sealed_parent(sealed, entry)) != NULL) {
        behind = behind || entry->ends_era;
    }
    return behind;
}

enum sealed_reach sealed_reach(const struct sealed *sealed, struct seal_mark mark)
{
    if (mark.index > sealed->commit.index && !sealed_in_window(sealed, mark.index)) {
        return SEALED_REACH_BEYOND;
    }
    const struct seal_mark foot = sealed_descend(sealed, mark, sealed->commit.index);
    if (foot.index > sealed->commit.index) {
        return SEALED_REACH_LACKING;
    }
    if (!sealed_same_place(foot, sealed->commit)) {
        return SEALED_REACH_PAST;
    }
    return is_behind_config(sealed, mark) ? SEALED_REACH_BEYOND : SEALED_REACH_WHOLE;
}

static uint32_t roots_of(const struct sealed *sealed, struct seal_mark ret[SEALED_ROOTS_MAX])
{
    uint32_t count = 0;
    ret[count++] = sealed->counter.last.mark;
    ret[count++] = sealed->era.led.tip.mark;
    ret[count++] = sealed->era.proof.seals[0].mark;
    if (sealed_has_started(sealed)) {
        return count;
    }
    for (uint32_t i = 0; i < sealed->era.list.count; i++) {
        ret[count++] = sealed->era.promises[i].seal.mark;
    }
    for (uint32_t i = 0; i < sealed->term.choice.count; i++) {
        ret[count++] = sealed->term.choice.promises[i].seal.mark;
    }
    return count;
}

uint32_t sealed_missing(const struct sealed *sealed, struct seal_mark ret[SEALED_ROOTS_MAX])
{
    const uint32_t roots = roots_of(sealed, ret);
    uint32_t count = 0;
    for (uint32_t i = 0; i < roots; i++) {
        if (seal_era(ret[i].term) == sealed->era.list.era &&
            sealed_in_window(sealed, ret[i].index)) {
            ret[count] = sealed_descend(sealed, ret[i], sealed->commit.index);
            bool wanted = ret[count].index > sealed->commit.index;
            for (uint32_t k = 0; k < count; k++) {
                wanted = wanted && !sealed_same_place(ret[k], ret[count]);
            }
            if (wanted) {
                count++;
            }
        }
    }
    return count;
}

static bool take_block(struct sealed *sealed, const struct sealed_block *block)
{
    struct seal_mark missing[SEALED_ROOTS_MAX];
    const uint32_t count = sealed_missing(sealed, missing);
    for (uint32_t i = 0; i < count; i++) {
        if (missing[i].index == block->index &&
            sealed_same_place(missing[i],
                              (struct seal_mark){0, block->index, sealed_head_of(sealed, block)})) {
            (void)sealed_plant(sealed, block, missing[i].head);
            return true;
        }
    }
    return false;
}

bool sealed_take_blocks(struct sealed *sealed, const struct sealed_blocks *blocks)
{
    bool taken = false;
    if (sealed->tree.count > (size_t)SEALED_ROOTS_MAX * sealed->settings.window) {
        sealed_sweep(sealed, /* thorough */ true);
    }
    for (uint32_t i = 0; i < blocks->count; i++) {
        if (take_block(sealed, &blocks->at[i])) {
            taken = true;
        }
    }
    sealed_maybe_commit(sealed);
    return taken;
}

void sealed_sweep(struct sealed *sealed, bool thorough)
{
    struct seal_mark roots[SEALED_ROOTS_MAX];
    const uint32_t count = thorough ? roots_of(sealed, roots) : 0;
    size_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        for (struct sealed_entry *entry = sealed_find(sealed, roots[i]); entry != NULL;
             entry = sealed_parent(sealed, entry)) {
            entry->needed = true;
        }
    }
    for (size_t i = 0; i < sealed->tree.count; i++) {
        struct sealed_entry *entry = sealed->tree.at[i];
        if (entry->block.index > sealed->commit.index && (entry->needed || !thorough)) {
            entry->needed = false;
            sealed->tree.at[kept++] = entry;
        } else {
            kv_free(entry);
        }
    }
    sealed->tree.count = kept;
}

/* [rule 12] A new replica can verify only checkpoints of the epoch whose list it was given, so each epoch has one at its first entry. */
static enum sealed_cut cut_at(struct sealed *sealed, const struct sealed_entry *entry)
{
    struct sealed_policy policy; /* [rule 23] */
    const bool needed = entry->ends_era || entry->block.index == sealed->era.begin.index + 1 ||
                        sealed_policy_of(&sealed->settings.trust, entry->block.body, &policy);
    sealed->uncut_entries++;
    sealed->uncut_bytes += entry->block.body.size;
    if (!needed && sealed->uncut_entries < sealed->settings.cut_entries &&
        sealed->uncut_bytes < SEALED_CUT_BYTES) {
        return SEALED_CUT_NONE;
    }
    sealed->uncut_bytes = sealed->uncut_entries = 0;
    return needed ? SEALED_CUT_NEEDED : SEALED_CUT_WANTED;
}

/* [rules 5, 6] */
void sealed_maybe_commit(struct sealed *sealed)
{
    const struct seal_mark proven = sealed->era.proof.seals[0].mark;
    if (proven.index <= sealed->commit.index ||
        sealed_reach(sealed, proven) != SEALED_REACH_WHOLE) {
        return;
    }
    sealed_write_chain(sealed, proven);
    sealed_write_proof(sealed);
    while (sealed->commit.index < proven.index) {
        sealed->commit = sealed_descend(sealed, proven, sealed->commit.index + 1);
        struct sealed_entry **slot = slot_of(sealed, sealed->commit);
        KV_ASSERT(slot != NULL);
        struct sealed_entry *entry = *slot;
        *slot = sealed->tree.at[--sealed->tree.count];
        shelve(&sealed->log, entry);
        entry->cut = cut_at(sealed, entry);
        sealed->log_bytes += entry->block.body.size;
        sealed->era.ended = entry->ends_era;
    }
    sealed->log.at[sealed->log.count - 1]->proof = sealed->era.proof;
    sealed->moved_at = sealed->now;
    sealed->idle_terms = 0;
    sealed_sweep(sealed, /* thorough */ false);
}

void sealed_drop_log(struct sealed *sealed, uint64_t up_to)
{
    size_t kept = 0;
    for (size_t i = 0; i < sealed->log.count; i++) {
        struct sealed_entry *entry = sealed->log.at[i];
        if (entry->block.index > up_to) {
            sealed->log.at[kept++] = entry;
        } else {
            sealed->log_bytes -= entry->block.body.size;
            kv_free(entry);
        }
    }
    sealed->log.count = kept;
}
