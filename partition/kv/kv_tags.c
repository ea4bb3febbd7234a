/* SPDX-License-Identifier: Apache-2.0 */
/* kv_tags: a partition's part in TAGS. [Q1]
 *
 * No row moves by it: each must be where its tag is at home. Then it is away from home before, and
 * at home behind. */
#include "partition/kv/kv_internal.h"

/* Enabling tags adds this to the digest of the homes. Any number but 0 would do. */
#define TAGS_DIGEST UINT64_C(0x7b746167737d)

enum wire_verdict kv_tags_vote(const struct kv_machine *machine)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    store_seek(machine->rows, kv_slice_of_text("{"), &cursor);
    while (!machine->homes.tags && placement_next_tagged(&cursor, &row)) {
        if (!kv_group_equal(kv_home_of(machine, wire_tag_of(row.key)), machine->group)) {
            return WIRE_VERDICT_EXISTS;
        }
    }
    return WIRE_VERDICT_OK;
}

void kv_tags_begin(struct kv_machine *machine)
{
    struct kv_buffer key = {0};
    struct kv_map_row row;
    while (placement_tagged_behind(machine->stubs, &key, &row)) {
        kv_drop_stub(machine, kv_buffer_slice(&key));
    }
    machine->homes_digest += machine->homes.tags ? 0 : TAGS_DIGEST;
    machine->homes.tags = true;
    kv_moved_clear(&machine->moved);
    kv_lists_destroy(&machine->drive.lists); /* the lists use the old buckets */
    machine->drive.rests = false;
}

kv_group_id kv_home_of_range(const struct kv_machine *machine)
{
    const kv_slice tag = wire_tag_of_range(&machine->homes, wire_command_range(&machine->command));
    if (tag.size == 0) {
        return (kv_group_id){0};
    }
    const struct placement_split *split =
        placement_split_of(&machine->moves.splits, &machine->homes, tag);
    const bool is_divided =
        split != NULL && kv_slice_equal(placement_divided_tag(&machine->homes, split->edge), tag);
    return is_divided ? (kv_group_id){0} : kv_home_of(machine, tag);
}
