/* SPDX-License-Identifier: Apache-2.0 */
/* placement_ranges: what the oracle and the partitions do alike for the ranges of a TXN.
 * [snapshots.md, SN14, SN17] */
#include "partition/placement/placement.h"

#include <stdlib.h>
#include <string.h>

#include "partition/command/receipt.h"

bool placement_ranges_hold(const struct placement_tally *tally)
{
    const struct wire_ranges *ranges = &tally->command->ranges;
    for (uint32_t i = 0; i < ranges->count; i++) {
        if (ranges->of[i].use == WIRE_RANGE_GUARD &&
            !wire_digest_equal(ranges->of[i].digest, tally->ranges[i])) {
            return false;
        }
    }
    return true;
}

static int compare_keys(const void *left, const void *right)
{
    return kv_slice_compare(*(const kv_slice *)left, *(const kv_slice *)right);
}

/* The first row of the range from `from` on, with its key copied. Empty: there is none. */
static kv_slice first_key(struct store *store, struct wire_range range,
                          uint8_t room[KV_KEY_BYTES_MAX])
{
    struct store_cursor cursor;
    struct kv_map_row row;
    store_seek(store, range.from, &cursor);
    while (store_next_stat(&cursor, &row) && wire_range_has(range, row.key)) {
        if (!wire_is_receipt(row.key)) {
            return kv_slice_of(memcpy(room, row.key.data, row.key.size), row.key.size);
        }
        /* [call-receipts.md, RC5] One seek passes a tag's receipts. */
        store_seek(store, wire_receipts_to(row.key, room), &cursor);
    }
    return (kv_slice){0};
}

void placement_delete_ranges(const struct placement_tally *tally, struct store *store,
                             void (*remove)(void *context, kv_slice key), void *context)
{
    const struct wire_command *command = tally->command;
    const enum wire_branch branch = placement_branch_of(tally);
    bool written[KV_COMMAND_KEYS_MAX];
    memset(written, 0, command->key_count * sizeof *written);
    for (uint32_t s = 0; s < wire_command_steps(command, branch); s++) {
        written[wire_command_step(command, branch, s).key] = true;
    }
    for (uint32_t i = 0; i < command->ranges.count; i++) {
        struct wire_range rest = command->ranges.of[i].range;
        uint8_t room[KV_KEY_BYTES_MAX], next[KV_KEY_BYTES_MAX];
        bool goes_on = command->ranges.of[i].use == (enum wire_range_use)branch;
        for (kv_slice key; goes_on && (key = first_key(store, rest, room)).size > 0;) {
            const kv_slice *named =
                bsearch(&key, command->keys, command->key_count, sizeof key, compare_keys);
            if (named == NULL || !written[named - command->keys]) {
                remove(context, key);
            }
            rest.from = wire_key_after(key, next);
            goes_on = rest.from.size > 0;
        }
    }
}
