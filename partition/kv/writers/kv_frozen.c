/* SPDX-License-Identifier: Apache-2.0 */
/* kv_frozen: see the header. */
#include "partition/kv/writers/kv_frozen.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/wire/reader.h"
#include "partition/kv/kv_internal.h"

/* A FREEZE may be lost, so it is ordered again after this time. */
#define AGAIN_US 100000

static void pack_without_hold(const struct wire_freezes *list, struct kv_buffer *ret)
{
    struct wire_freezes *copy = kv_alloc(sizeof *copy);
    *copy = *list;
    copy->hold_ms = 0;
    wire_pack_freezes(ret, copy);
    kv_free(copy);
}

static void update_digest(struct kv_frozen *frozen)
{
    struct kv_buffer saved = {0};
    frozen->digest = 0;
    if (frozen->list.revision > 0 || frozen->list.count > 0) {
        pack_without_hold(&frozen->list, &saved);
        frozen->digest = XXH3_64bits(saved.data, saved.size) | 1;
    }
    kv_buffer_close(&saved);
}

void kv_frozen_execute(struct kv_machine *machine)
{
    KV_ASSERT(machine->command.op == WIRE_OP_FREEZE);
    struct wire_reader reader = wire_reader_of(machine->command.values[0]);
    struct wire_freezes *next = kv_alloc_zero(1, sizeof *next);
    wire_read_freezes(&reader, next);
    if (wire_reader_finish(&reader) == STATUS_OK &&
        next->revision > machine->frozen.list.revision) { /* [FL2] the revision only rises */
        machine->frozen.list = *next;
        machine->frozen.order_at = (kv_instant){0};
        update_digest(&machine->frozen);
    }
    kv_free(next);
}

static void plan_maintenance(struct kv_machine *machine, const struct wire_freezes *wanted,
                             struct machine_maintenance *ret)
{
    struct wire_command *command = &machine->dispatch;
    struct kv_buffer list = {0};
    KV_ASSERT(wanted->revision > machine->frozen.list.revision); /* [FL2] the revision only rises */
    wire_pack_freezes(&list, wanted);
    wire_command_begin(command, WIRE_OP_FREEZE);
    command->keys[command->key_count++] = kv_slice_of_text("frozen");
    command->values[command->value_count++] = kv_buffer_slice(&list);
    kv_buffer_clear(&machine->drive.body);
    wire_command_encode(command, &machine->drive.body);
    kv_buffer_close(&list);
    ret->body = kv_buffer_slice(&machine->drive.body);
    ret->destinations = kv_group_set_of(machine->group);
}

kv_instant kv_frozen_drive(void *state, const struct wire_directory *directory, kv_instant now,
                           struct machine_maintenance *ret)
{
    struct kv_machine *machine = state;
    struct kv_frozen *frozen = &machine->frozen;
    if (directory == NULL || directory->wanted.freezes.revision <= frozen->list.revision) {
        return history_drive(state, directory, now, ret);
    }
    /* All other work waits, so a new partition has the list before it asks for its birth. */
    if (kv_instant_reached(frozen->order_at, now)) {
        frozen->order_at = kv_instant_add(now, AGAIN_US);
        plan_maintenance(machine, &directory->wanted.freezes, ret);
    }
    return frozen->order_at;
}

static bool meets_tag(const struct wire_freezes *list, kv_slice tag)
{
    const uint32_t next = wire_freezes_up_to(list, tag);
    return wire_freezes_find(list, tag) != NULL ||
           (next < list->count && list->of[next].size > tag.size &&
            kv_slice_equal(kv_slice_of(list->of[next].bytes, tag.size), tag));
}

uint32_t kv_machine_frozen_calls(const struct machine *machine)
{
    const struct kv_machine *kv = machine->state;
    const struct wire_freezes *list = &kv->frozen.list;
    uint32_t count = 0;
    for (const struct calls_tag *tag = kv->calls.table.tags; tag != NULL && list->count > 0;
         tag = tag->hh.next) {
        count += !TAILQ_EMPTY(&tag->entries) && meets_tag(list, calls_tag_name(tag));
    }
    return count;
}

void kv_frozen_renew(struct kv_frozen *frozen)
{
    frozen->list.revision = 0;
    update_digest(frozen);
}

void kv_frozen_save(const struct kv_frozen *frozen, struct kv_buffer *ret)
{
    KV_ASSERT((frozen->digest != 0) == (frozen->list.revision > 0 || frozen->list.count > 0));
    if (frozen->digest != 0) {
        pack_without_hold(&frozen->list, ret);
    }
}

bool kv_frozen_load(struct kv_frozen *frozen, struct kv_le_reader *reader)
{
    struct wire_reader packed = wire_reader_of(reader->rest);
    wire_read_freezes(&packed, &frozen->list);
    if (packed.status != STATUS_OK) {
        return false;
    }
    (void)kv_le_read_bytes(reader, reader->rest.size - wire_reader_rest(&packed));
    update_digest(frozen);
    return true;
}
