/* SPDX-License-Identifier: Apache-2.0 */
/* client_target: see the header. */
#include "client/core/client_target.h"

#include <xxhash.h>

#include "multicast/base/assert.h"

/* Bytes beyond ASCII count as letters, because they are in UTF-8. */
static bool is_punctuation(uint8_t byte)
{
    const bool is_digit = byte >= '0' && byte <= '9';
    const bool is_letter = (byte >= 'a' && byte <= 'z') || (byte >= 'A' && byte <= 'Z');
    return byte < 0x80 && !is_digit && !is_letter;
}

/* [TI1] A command's family is the prefix that its keys share. */
static kv_slice family_of(const struct wire_command *command)
{
    kv_slice prefix = command->keys[0];
    for (uint32_t i = 1; i < command->key_count; i++) {
        const kv_slice key = command->keys[i];
        size_t size = 0;
        while (size < prefix.size && size < key.size && prefix.data[size] == key.data[size]) {
            size++;
        }
        prefix.size = size;
    }
    for (size_t size = prefix.size; size > 0; size--) {
        if (is_punctuation(prefix.data[size - 1])) {
            return kv_slice_of(prefix.data, size);
        }
    }
    return prefix;
}

/* [TI2] Count a tie, and return whether the family may break it. */
static bool count_tie(struct client_families *families, kv_slice name)
{
    const uint32_t hash = (uint32_t)XXH3_64bits(name.data, name.size);
    struct client_family *family = &families->of[hash % CLIENT_FAMILIES_MAX];
    if (family->hash != hash) {
        *family = (struct client_family){.hash = hash};
    }
    if (family->ties == CLIENT_FAMILY_TIES_MAX) {
        return false;
    }
    family->ties++;
    return true;
}

/* [TI1] A hash of the family breaks a tie, alike in every client. */
static kv_group_id first_for_family(kv_group_set tied, kv_slice family)
{
    kv_group_id best = {0};
    uint64_t best_rank = 0;
    for (kv_group_id group = {1}; group.value < KV_GROUPS_MAX; group.value++) {
        if (!kv_group_set_has(tied, group)) {
            continue;
        }
        const uint64_t rank = XXH3_64bits_withSeed(family.data, family.size, group.value);
        if (rank >= best_rank) {
            best = group;
            best_rank = rank;
        }
    }
    return best;
}

/* [TI3] Any other tie goes to the owner of the least key. */
static kv_group_id owner_of_least(kv_group_set tied, const struct wire_command *command,
                                  const uint8_t *owners)
{
    uint32_t least = command->key_count;
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (kv_group_set_has(tied, (kv_group_id){owners[i]}) &&
            (least == command->key_count ||
             kv_slice_compare(command->keys[i], command->keys[least]) < 0)) {
            least = i;
        }
    }
    KV_ASSERT(least < command->key_count);
    return (kv_group_id){owners[least]};
}

static kv_group_set fullest_of(const uint8_t *owners, uint32_t count)
{
    uint32_t keys[KV_GROUPS_MAX] = {0};
    uint32_t most = 0;
    kv_group_set fullest = {0};
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t here = ++keys[owners[i]];
        if (here > most) {
            most = here;
            fullest.bits = 0;
        }
        if (here == most) {
            fullest.bits |= kv_group_set_of((kv_group_id){owners[i]}).bits;
        }
    }
    return fullest;
}

kv_group_id client_target_choose(struct client_families *families,
                                 const struct wire_command *command, const uint8_t *owners)
{
    KV_ASSERT(command->key_count > 0);
    const kv_group_set tied = fullest_of(owners, command->key_count);
    if (command->policy == WIRE_POLICY_MOVE && kv_group_set_count(tied) > 1) {
        const kv_slice family = family_of(command);
        if (family.size > 0 && count_tie(families, family)) {
            return first_for_family(tied, family);
        }
    }
    return owner_of_least(tied, command, owners);
}
