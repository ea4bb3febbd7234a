/* SPDX-License-Identifier: Apache-2.0 */
/* kv_drive: a partition's leader moves its buckets to the homes that the cluster map asks for.
 * [docs/internals/protocol/elastic.md, B7, B8, F2, F4, W1]
 *
 * This state is only in memory, so a new leader starts over. The leader sends one maintenance
 * command at a time, and takes the first of these that applies:
 *
 * 1. BIRTH, if this group is the next partition to be created.
 * 2. A COPY without rows, to itself. It deletes the copies of a bucket that is no longer coming.
 * 3. For the next listed bucket, COPYs while there are enough rows to fill one, and then HANDOVER.
 *    A bucket that fails to move is tried again in the next round. One that moves in parts
 *    continues until its list is used up. */
#include <sys/param.h>

#include "multicast/wire/fields.h"
#include "partition/command/bundle.h"
#include "partition/kv/kv_internal.h"

/* A walk scans the partition's rows to list the keys of the buckets that must leave. It pauses for
 * this time between two steps while the partition serves clients. */
#define WALK_PAUSE_US 1000

/* The leader pauses for ROUND_PAUSE_US after a round in which no bucket could move. If the next
 * round needs a new walk, the pause is at least WALK_REST_TIMES the duration of the last walk, so
 * that a bucket that is too large to move does not keep the disk busy. */
#define ROUND_PAUSE_US  500000
#define WALK_REST_TIMES 10

/* The largest size of a timestamp in MessagePack. */
#define VERSION_BYTES_MAX 10

void kv_drive_clear(struct kv_drive *drive)
{
    kv_lists_destroy(&drive->lists);
    kv_buffer_close(&drive->body);
    placement_sampler_close(&drive->sampler);
    kv_reports_clear(&drive->reports);
    *drive = (struct kv_drive){0};
}

void kv_drive_receipt(void *state, uint64_t number, kv_instant rest)
{
    struct placement_pace *pace = &((struct kv_machine *)state)->drive.pace;
    if (rest.us != 0) {
        placement_pace_rest(pace, number, rest);
    } else {
        placement_pace_end(pace, number);
    }
}

/* [splits.md, SP9] Continue after one part of a split bucket has moved. If the edge now divides a
 * tag, that tag's procedure calls wait. So end the round, and let the next walk begin with that
 * tag. */
static void on_part_moved(struct kv_machine *machine, uint32_t bucket, kv_slice edge)
{
    struct kv_drive *drive = &machine->drive;
    drive->moved = true;
    if (kv_lists_advance(drive->lists, bucket, edge)) {
        drive->bucket = bucket;
    } else if (placement_divided_tag(&machine->homes, edge).size > 0) {
        drive->bucket = KV_BUCKETS;
    }
}

bool kv_drive_is_optional(const struct kv_machine *machine, uint32_t bucket)
{
    return wire_planning_has(&machine->drive.planning, bucket) &&
           machine->moves.splits.of[bucket] == NULL;
}

bool kv_drive_shrink(struct kv_machine *machine)
{
    struct kv_drive *drive = &machine->drive;
    const uint32_t bucket = wire_command_passage(&machine->command).bucket;
    if (!drive->lists->may_split && !drive->lists->of[bucket].parted) {
        return false;
    }
    kv_lists_part(drive->lists, bucket);
    /* Retry this bucket now. The next round might make new lists, which would not know that it
     * needs parts. */
    drive->bucket = bucket;
    return true;
}

void kv_drive_handed(struct kv_machine *machine, enum wire_verdict verdict, kv_slice edge)
{
    struct kv_drive *drive = &machine->drive;
    const uint32_t bucket = wire_command_passage(&machine->command).bucket;
    placement_pace_end(&drive->pace, machine->context.id.sequence);
    if (drive->lists != NULL && verdict == WIRE_VERDICT_OK && edge.size > 0) {
        on_part_moved(machine, bucket, edge);
    } else if (drive->lists != NULL && verdict == WIRE_VERDICT_OK) {
        drive->moved = true;
        kv_lists_drop(drive->lists, bucket);
    } else if (drive->lists != NULL && drive->lists->of[bucket].overflows) {
        /* The next round counts the keys again, because some may have been deleted. */
        kv_lists_drop(drive->lists, bucket);
    } else if (drive->lists != NULL && verdict == WIRE_VERDICT_NOT_FOUND) {
        for (struct kv_listed *listed = drive->lists->of[bucket].keys; listed != NULL;
             listed = listed->hh.next) {
            listed->copied = (kv_timestamp){0};
        }
    }
}

/* Encode the command in machine->dispatch as the next maintenance command. */
static void begin_maintenance(struct kv_machine *machine, kv_instant now,
                              struct machine_maintenance *ret)
{
    struct kv_drive *drive = &machine->drive;
    kv_buffer_clear(&drive->body);
    wire_command_encode(&machine->dispatch, &drive->body);
    ret->body = kv_buffer_slice(&drive->body);
    ret->destinations = wire_command_destinations(&machine->dispatch, machine->partitions);
    (void)placement_pace_begin(&drive->pace, ret->number, now);
}

/* Fill the COPY in machine->dispatch with rows whose current version has not been sent ahead.
 * Return false if too few are left to fill one; the HANDOVER then carries them. */
static bool fill_copy(struct kv_machine *machine, struct kv_list *list, struct kv_buffer *versions)
{
    struct wire_command *copy = &machine->dispatch;
    struct kv_listed *taken[WIRE_COPY_ROWS_MAX];
    uint32_t count = 0;
    size_t bytes = 0;
    size_t new_bytes = 0;
    size_t number = 0;
    /* slices will point into it */
    kv_buffer_reserve(versions, (size_t)WIRE_COPY_ROWS_MAX * VERSION_BYTES_MAX);
    for (struct kv_listed *listed = list->behind == NULL ? list->keys : list->behind->hh.next;
         listed != NULL; listed = listed->hh.next) {
        struct kv_map_row row;
        kv_listed_await(machine, listed, number++);
        if (!store_get(machine->rows, kv_listed_key(listed), &row) ||
            kv_timestamp_compare(row.version, listed->copied) == 0) {
            continue;
        }
        const size_t at = versions->size;
        wire_pack_timestamp(versions, row.version);
        new_bytes += listed->copied.clock.value == 0 ? row.value.size : 0;
        listed->copied = row.version;
        taken[count++] = listed;
        copy->keys[copy->key_count++] = row.key;
        copy->values[copy->value_count++] = row.value;
        copy->values[copy->value_count++] = kv_slice_of(versions->data + at, versions->size - at);
        bytes += row.value.size;
        if (count == machine->copy_rows || bytes >= KV_COPY_BYTES_MAX) {
            list->behind = listed;
            list->copied_value_bytes += new_bytes;
            return true;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        taken[i]->copied = (kv_timestamp){0};
    }
    list->behind = NULL;
    return false;
}

/* [splits.md, SP5] Return the partition to which the bucket must go. A split that has begun keeps
 * its target, even if the cluster map now names another. */
static kv_group_id target_of(const struct kv_machine *machine,
                             const struct wire_directory *directory, uint32_t bucket)
{
    const struct placement_split *split = machine->moves.splits.of[bucket];
    return split != NULL ? split->passage.to : (kv_group_id){directory->wanted.homes.of[bucket]};
}

static bool is_to_leave(const struct kv_machine *machine, const struct wire_directory *directory,
                        uint32_t bucket)
{
    return machine->homes.of[bucket] == machine->group.value &&
           !kv_group_equal(target_of(machine, directory, bucket), machine->group);
}

/* [splits.md, SP7, SP9] Split buckets move before whole ones, and a divided tag first of all. */
enum urgency { URGENCY_WHOLE, URGENCY_SPLIT, URGENCY_DIVIDED_TAG };

static enum urgency urgency_of(const struct kv_machine *machine, uint32_t bucket)
{
    const struct placement_split *split = machine->moves.splits.of[bucket];
    if (split == NULL || !kv_group_equal(split->passage.from, machine->group)) {
        return URGENCY_WHOLE;
    }
    return placement_divided_tag(&machine->homes, split->edge).size > 0 ? URGENCY_DIVIDED_TAG
                                                                        : URGENCY_SPLIT;
}

/* Begin a walk for the most urgent buckets, or with `all` for every bucket that must leave. The
 * lists have limited room, so prefer the buckets from `first` on, which did not fit in the previous
 * walk. Buckets that cannot move therefore do not hold back the others. */
static void begin_walk(struct kv_machine *machine, const struct wire_directory *directory,
                       uint32_t first, bool all)
{
    struct kv_drive *drive = &machine->drive;
    struct kv_lists *lists =
        kv_lists_new(&machine->homes, &machine->moves.splits, machine->moves.limits);
    enum urgency urgency = URGENCY_WHOLE;
    uint32_t leaving = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS && !all; bucket++) {
        urgency = MAX(urgency, urgency_of(machine, bucket));
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const bool leaves = is_to_leave(machine, directory, bucket);
        leaving += leaves;
        if (leaves && urgency_of(machine, bucket) >= urgency) {
            kv_lists_keep(lists, bucket);
        }
    }
    lists->may_split = drive->splits == WIRE_SPLITS_ON;
    drive->is_narrow = lists->count < leaving;
    drive->leaving_max = MAX(drive->leaving_max, leaving);
    lists->count_min = (drive->leaving_max + KV_LISTS_WALKS_MAX - 1) / KV_LISTS_WALKS_MAX;
    lists->last = first;
    drive->lists = lists;
    drive->walked_us = 0;
}

/* Begin a round over all buckets. If one that must leave has no list of its keys, discard all
 * lists, begin a walk, and return true. */
static bool begin_round(struct kv_machine *machine, const struct wire_directory *directory)
{
    struct kv_drive *drive = &machine->drive;
    const uint32_t first = drive->lists == NULL ? 0 : drive->lists->last;
    const bool in_vain = drive->lists != NULL && !drive->moved;
    bool lacks = false;
    drive->rests = true;
    drive->is_narrow = false;
    drive->bucket = 0;
    drive->moved = false;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (is_to_leave(machine, directory, bucket)) {
            drive->rests = false;
            lacks = lacks || drive->lists == NULL || !drive->lists->of[bucket].kept;
        }
    }
    if (lacks || drive->rests) {
        kv_lists_destroy(&drive->lists);
    }
    drive->leaving_max = drive->rests ? 0 : drive->leaving_max;
    if (lacks) {
        begin_walk(machine, directory, first, /* all */ in_vain);
    }
    return lacks;
}

static void end_round(struct kv_machine *machine, const struct wire_directory *directory,
                      kv_instant now)
{
    struct kv_drive *drive = &machine->drive;
    const uint64_t rest_us = WALK_REST_TIMES * drive->walked_us;
    const bool in_vain = !drive->moved && !drive->is_narrow;
    drive->pace.until = kv_instant_add(now, in_vain ? ROUND_PAUSE_US : 0);
    if (begin_round(machine, directory) && in_vain && rest_us > ROUND_PAUSE_US) {
        drive->pace.until = kv_instant_add(now, rest_us);
        drive->spares_disk = true;
    }
}

static void walk(struct kv_machine *machine, kv_instant now)
{
    struct kv_drive *drive = &machine->drive;
    if (drive->lists->stage == KV_LISTS_ROWS && drive->lists->next.size == 0) {
        drive->walk_began = now;
    }
    machine->moves.work.visited += kv_lists_walk(drive->lists, machine->rows, machine->stubs);
    drive->walked_us = now.us - drive->walk_began.us;
    drive->pace.until = kv_instant_add(now, drive->in_use ? WALK_PAUSE_US : 1);
}

static void send_next(struct kv_machine *machine, const struct wire_directory *directory,
                      kv_instant now, struct machine_maintenance *ret)
{
    struct kv_drive *drive = &machine->drive;
    for (; drive->bucket < KV_BUCKETS; drive->bucket++) {
        const struct wire_passage passage = {drive->bucket, machine->group,
                                             target_of(machine, directory, drive->bucket)};
        struct kv_list *list = &drive->lists->of[passage.bucket];
        struct kv_buffer versions = {0};
        if (!list->kept || !is_to_leave(machine, directory, passage.bucket) ||
            passage.to.value > directory->partitions) {
            continue;
        }
        if (drive->lists->may_split && !list->parted &&
            list->copied_value_bytes > KV_WHOLE_VALUE_BYTES) {
            /* [splits.md, SP6] The bucket has grown since the walk. */
            kv_lists_part(drive->lists, passage.bucket);
        }
        drive->is_optional = kv_drive_is_optional(machine, passage.bucket);
        if (drive->is_optional && (list->parted || list->overflows)) {
            continue; /* [planner.md, PB5] The planner begins no split. */
        }
        wire_command_begin_passage(&machine->dispatch, WIRE_OP_COPY, passage);
        if (list->overflows ||
            !fill_copy(machine, kv_lists_open(drive->lists, passage.bucket, machine), &versions)) {
            wire_command_begin_passage(&machine->dispatch, WIRE_OP_HANDOVER, passage);
            drive->bucket++;
        }
        begin_maintenance(machine, now, ret);
        kv_buffer_close(&versions);
        return;
    }
    end_round(machine, directory, now);
}

static uint32_t stray_copies(const struct kv_machine *machine,
                             const struct wire_directory *directory)
{
    uint32_t bucket = kv_handover_next_copied(machine, 0);
    while (bucket < KV_BUCKETS &&
           kv_group_equal(target_of(machine, directory, bucket), machine->group)) {
        bucket = kv_handover_next_copied(machine, bucket + 1);
    }
    return bucket;
}

static void go_on(struct kv_machine *machine, const struct wire_directory *directory,
                  kv_instant now, struct machine_maintenance *ret)
{
    struct kv_drive *drive = &machine->drive;
    const uint32_t stray = drive->lists == NULL ? stray_copies(machine, directory) : KV_BUCKETS;
    drive->pace = (struct placement_pace){.until = now};
    drive->spares_disk = false;
    if (machine->group.value == directory->partitions + 1 &&
        machine->group.value < directory->wanted.group_count) {
        wire_command_begin_passage(&machine->dispatch, WIRE_OP_BIRTH,
                                   (struct wire_passage){.to = machine->group});
        begin_maintenance(machine, now, ret);
    } else if (stray < KV_BUCKETS) {
        wire_command_begin_passage(&machine->dispatch, WIRE_OP_COPY,
                                   (struct wire_passage){.bucket = stray, .to = machine->group});
        begin_maintenance(machine, now, ret);
    } else if (drive->lists == NULL) {
        (void)begin_round(machine, directory);
    } else if (drive->lists->stage != KV_LISTS_WHOLE) {
        walk(machine, now);
    } else {
        send_next(machine, directory, now, ret);
        drive->rests = false; /* Stay active until stray copies have been looked for. */
    }
    drive->in_use = false;
}

/* ---- Hints ---- */

/* An MGET with a form names only this partition's part of its keys. The others are counted as
 * rarely as those that span partitions. Their number is hashed, because workloads have periods. */
static bool is_sampled_read(struct kv_machine *machine)
{
    const uint64_t hash = ++machine->drive.reads * UINT64_C(0x9e3779b97f4a7c15);
    return machine->command.form == WIRE_FORM_PLAIN &&
           hash < UINT64_MAX / PLACEMENT_MGETS_PER_SAMPLE;
}

void kv_drive_sample(struct kv_machine *machine, enum wire_verdict verdict)
{
    const struct wire_command *command = &machine->command;
    struct placement_sampler *sampler = &machine->drive.sampler;
    if (!sampler->is_on || command->key_count < 2 || !wire_op_is_access(command->op) ||
        wire_command_is_bundle(command) || command->form == WIRE_TXN_UNRELATED ||
        !kv_group_equal(wire_command_owner(command, 0, machine->context.destinations),
                        machine->group)) {
        return;
    }
    if (verdict == WIRE_VERDICT_STALE) {
        sampler->retries += !machine->context.read;
    } else if (!machine->context.read || is_sampled_read(machine)) {
        placement_sampler_see(sampler, command->keys, command->key_count);
    }
}

static void send_hint(struct kv_drive *drive, kv_instant now, struct machine_maintenance *ret)
{
    placement_sampler_take(&drive->sampler, &drive->body);
    drive->hint_at = kv_instant_add(now, PLACEMENT_HINT_US);
    ret->body = kv_buffer_slice(&drive->body);
}

static void learn(struct kv_drive *drive, const struct wire_directory *directory)
{
    if (drive->moves != directory->moves) {
        for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
            const bool stays = drive->homes.of[bucket] == directory->homes.of[bucket];
            drive->hinted[bucket] = stays ? drive->hinted[bucket] : 0;
        }
        drive->moves = directory->moves;
        drive->homes = directory->homes;
    }
    if (drive->sampler.is_on && !wire_rebalance_is_of_keys(directory->wanted.rebalance)) {
        placement_sampler_close(&drive->sampler);
    }
    if (drive->splits != directory->wanted.splits) {
        drive->splits = directory->wanted.splits;
        kv_lists_destroy(&drive->lists); /* the lists were made for the other setting */
    }
}

static enum placement_pause pause_of(const struct kv_drive *drive)
{
    if (!drive->in_use) {
        return PLACEMENT_PAUSE_NONE;
    }
    return drive->is_optional ? PLACEMENT_PAUSE_PLANNED : PLACEMENT_PAUSE_USUAL;
}

kv_instant kv_drive(void *state, const struct wire_directory *directory, kv_instant now,
                    struct machine_maintenance *ret)
{
    struct kv_machine *machine = state;
    struct kv_drive *drive = &machine->drive;
    if (directory == NULL) {
        kv_drive_clear(drive);
        return KV_INSTANT_NEVER;
    }
    /* [tags.md, TG7] The lists of a bucket would include outdated entries. */
    struct kv_map_row outdated;
    if (placement_prune_find(&machine->prune, &machine->homes, machine->stubs, &outdated)) {
        KV_ASSERT(drive->lists == NULL);
        return placement_prune_drive(&machine->prune, machine->group, now, &machine->dispatch, ret);
    }
    const uint64_t version = directory->wanted.version + directory->partitions;
    drive->rests = drive->rests && drive->version == version;
    if (drive->spares_disk && drive->version != version) {
        drive->pace.until = now; /* the operator may have removed the obstacle */
    }
    if (drive->version != version) {
        drive->planning = directory->wanted.planning;
    }
    drive->version = version;
    learn(drive, directory);
    if (!drive->rests && !placement_pace_waits(&drive->pace, now, pause_of(drive))) {
        go_on(machine, directory, now, ret);
    } else if (wire_rebalance_is_of_keys(directory->wanted.rebalance) &&
               kv_instant_reached(drive->hint_at, now)) {
        send_hint(drive, now, ret);
    }
    const kv_instant reports_at = kv_reports_drive(machine, directory, now, ret);
    return drive->rests ? reports_at : kv_instant_min(reports_at, drive->pace.until);
}
