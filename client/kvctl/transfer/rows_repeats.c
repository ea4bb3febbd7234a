/* SPDX-License-Identifier: Apache-2.0 */
/* rows_repeats: finds two rows of one key that an unused column tells apart, such as a tenant or a
 * namespace. They are two things, so the second must not replace the first in silence.
 *
 * Each key takes one slot of hashes in a table with linear probing. */
#include "client/kvctl/transfer/rows.h"

#include <xxhash.h>

/* The table doubles from the first size to the second, which takes 32 MiB. */
#define SLOTS_MIN 1024U
#define SLOTS_MAX (2U * 1024 * 1024)

/* Later keys are compared with the remembered ones, but not with each other. */
#define KEYS_MAX 1500000

/* This is the identity of a key that several have with one value, so none may change it. */
#define SHARED UINT32_MAX

struct rows_seen {
    uint64_t key; /* 0: the slot is free */
    uint32_t value, identity;
};

static struct rows_seen *find_slot(const struct rows_repeats *repeats, uint64_t key)
{
    size_t at = key % repeats->slot_count;
    while (repeats->slots[at].key != 0 && repeats->slots[at].key != key) {
        at = (at + 1) % repeats->slot_count;
    }
    return &repeats->slots[at];
}

static void maybe_grow(struct rows_repeats *repeats)
{
    static_assert(KEYS_MAX < SLOTS_MAX, "a search must end at a free slot");
    if (repeats->key_count < repeats->slot_count / 2 || repeats->slot_count == SLOTS_MAX) {
        return;
    }
    struct rows_seen *old = repeats->slots;
    const uint32_t old_count = repeats->slot_count;
    repeats->slot_count = old_count == 0 ? SLOTS_MIN : 2 * old_count;
    repeats->slots = kv_alloc_zero(repeats->slot_count, sizeof *old);
    for (uint32_t i = 0; i < old_count; i++) {
        if (old[i].key != 0) {
            *find_slot(repeats, old[i].key) = old[i];
        }
    }
    kv_free(old);
}

void rows_note_identity(struct rows *rows, kv_slice name, kv_slice value)
{
    struct rows_repeats *repeats = &rows->repeats;
    const size_t size = strlen(repeats->names);
    const uint64_t seed = XXH3_64bits(name.data, name.size);
    repeats->identity += (uint32_t)XXH3_64bits_withSeed(value.data, value.size, seed);
    repeats->has_identities = true;
    if (size + strlen(", ") + name.size < sizeof repeats->names) {
        char *end = stpcpy(repeats->names + size, size > 0 ? ", " : "");
        *(char *)mempcpy(end, name.data, name.size) = '\0';
    }
}

static void doubt_repeat(struct rows *rows)
{
    char *names = rows->repeats.names;
    kv_text_tame(names);
    rows_doubt(rows,
               "it would replace an earlier row of its key, which differs in an unused "
               "column%s%s%s; to keep both, make that column a part of the key, or else remove it",
               names[0] != '\0' ? " (" : "", names, names[0] != '\0' ? ")" : "");
}

void rows_check_repeat(struct rows *rows)
{
    struct rows_repeats *repeats = &rows->repeats;
    const struct rows_row *row = &rows->row;
    if (rows->anyway || rows->doubt[0] != '\0') {
        return;
    }
    const uint64_t life = row->ttl_ms + (uint64_t)row->expires_at_ms;
    const struct rows_seen seen = {
        .key = XXH3_64bits(row->key.data, row->key.size) | 1ULL << 63,
        .value = (uint32_t)XXH3_64bits_withSeed(row->value.data, row->value.size, life),
        .identity = repeats->identity};
    maybe_grow(repeats);
    struct rows_seen *slot = find_slot(repeats, seen.key);
    const bool is_array = row->value.size > 0 && row->value.data[0] == '[';
    if (repeats->objection != NULL && (slot->key != 0 || (repeats->is_of_list && is_array))) {
        rows_doubt(rows, "%s", repeats->objection);
    } else if (slot->key == 0 && repeats->key_count < KEYS_MAX) {
        *slot = seen;
        repeats->key_count++;
    } else if (slot->key == 0 && repeats->has_identities) {
        rows_warn_once(rows, ROWS_GUESS_DISTINCT_KEYS,
                       "only its first %d keys are checked for rows that an unused column tells "
                       "apart; of any other key, the last row wins",
                       KEYS_MAX);
    } else if (slot->key != 0 && slot->identity == seen.identity) {
        slot->value = seen.value;
    } else if (slot->key != 0 && slot->value != seen.value) {
        doubt_repeat(rows);
    } else if (slot->key != 0) {
        slot->identity = SHARED;
    }
}
