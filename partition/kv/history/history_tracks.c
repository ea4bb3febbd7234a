/* SPDX-License-Identifier: Apache-2.0 */
/* history_tracks: the commands that start, stop and trim tracks, and the leader's part in ordering
 * them. [history.md]
 *
 * H5  The cluster map has the setting, but arrives by gossip, at another position in each replica.
 *     So each leader orders KEEP_HISTORY, which takes effect at its delivery for all later
 *     positions. The track is complete from that command's serial on. A new partition orders it
 *     before BIRTH, and so misses nothing.
 * H6  The leader orders TRIM_HISTORY by age and size, for at most HISTORY_STEP_ROWS rows or about
 *     HISTORY_OLD_BYTES_MAX. That command raises the track's *floor* at its delivery, and a command
 *     that executes later records nothing below the floor. The track is then complete from the
 *     highest serial that was deleted.
 * H7  History yields to data. A leader whose disk has less than 9/8 of its reserve free orders
 *     KEEP_HISTORY without prefixes, and trims the stopped tracks. With twice the reserve free, it
 *     starts new ones (node_space.c).
 * H17 A track that `--forget` has replaced serves mirrors for another HISTORY_HANDOVER_US. It ends
 *     at its successor's floor, so a watch with WIRE_WATCH_EXPIRIES and without previous values
 *     passes from one to the other. The leader trims it only afterwards. That time is each
 *     replica's own, and decides no result.
 *
 * Tests. tests/unit/kv/test_history.c, tests/system/history_slips.sh;
 * tests/system/undo_full_disk.sh for H7; tests/system/test_mirror.py for H17 */
#include <sys/param.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "partition/engine/old_logs.h"
#include "partition/kv/history/history_rows.h"

/* A leader checks its tracks this often, and then also repeats a maintenance command that has not
 * arrived. */
#define DRIVE_US 250000

/* [H18] A saved count of tracks has this bit if `marks_from` follows it. */
#define SAVED_SINGLES 0x40U
/* [H19] That count has this bit if `spans_from` follows then. */
#define SAVED_SPANS 0x80U
static_assert(HISTORY_TRACKS_MAX < SAVED_SINGLES, "no count has that bit");

/* A trim makes room for this part of a limit, so that trims are few. */
#define SLACK_PARTS 64

static bool is_recording(const struct history_track *track)
{
    return track->end == HISTORY_ENDLESS;
}

const struct history_track *history_find(const struct kv_tracks *history, struct wire_range range)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    for (uint32_t slot = 0; slot < history->count; slot++) {
        const struct history_track *track = &history->tracks[slot];
        const kv_slice prefix = wire_kept_slice(&track->setting.prefix);
        if (is_recording(track) &&
            wire_range_is_within(range, wire_range_of_prefix(prefix, room))) {
            return track;
        }
    }
    return NULL;
}

/* The difference wraps if the clock has gone back, which also ends the handover. So does a need
 * for disk space or for the slot. */
static bool is_in_handover(const struct kv_machine *machine, const struct history_track *track)
{
    return track->replaced_us != 0 && !machine->history.lacks_space &&
           machine->history.count < HISTORY_TRACKS_MAX &&
           kv_wall_us(machine) - track->replaced_us < HISTORY_HANDOVER_US;
}

const struct history_track *history_find_replaced(const struct kv_machine *machine,
                                                  struct wire_range range, uint64_t index)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    for (uint32_t slot = 0; slot < machine->history.count; slot++) {
        const struct history_track *track = &machine->history.tracks[slot];
        const kv_slice prefix = wire_kept_slice(&track->setting.prefix);
        if (index >= track->floor && index < track->end && is_in_handover(machine, track) &&
            wire_range_is_within(range, wire_range_of_prefix(prefix, room))) {
            KV_ASSERT(!is_recording(track));
            return track;
        }
    }
    return NULL;
}

/* Return the track that records for this setting, or else a free slot, or else NULL. */
static struct history_track *slot_for(struct kv_tracks *history, const struct wire_history *setting)
{
    struct history_track *unused = NULL;
    for (uint32_t i = HISTORY_TRACKS_MAX; i-- > 0;) {
        struct history_track *track = &history->tracks[i];
        if (track->setting.id == setting->id && is_recording(track)) {
            return track;
        }
        unused = track->setting.id == 0 ? track : unused;
    }
    return unused;
}

static bool must_stop(const struct history_track *track, const struct wire_histories *wanted)
{
    bool stops = is_recording(track);
    for (uint32_t i = 0; i < wanted->count; i++) {
        stops = stops && wanted->of[i].id != track->setting.id;
    }
    return stops;
}

/* [H18] Single records are marked from a position on. */
static bool can_begin_singles(const struct kv_machine *machine)
{
    return machine->history.marks_from == 0 && machine->history.count > 0 &&
           machine->context.level >= REPLAY_LEVEL_SINGLES;
}

/* [H19] Spans are recorded from a position on. */
static bool can_begin_spans(const struct kv_machine *machine)
{
    return machine->history.spans_from == 0 && machine->history.count > 0 &&
           machine->context.level >= WIRE_LEVEL_SPANS;
}

/* ---- At delivery ---- */

/* [H5] A partition has no keys before its birth, so a track that begins by then misses nothing. */
static void follow(struct kv_machine *machine, const struct wire_histories *wanted)
{
    struct kv_tracks *history = &machine->history;
    const struct machine_context *context = &machine->context;
    const uint64_t next = (context->own_position + 1) * WIRE_WATCH_WHOLE_PLACES;
    const bool is_unborn = machine->group.value > machine->partitions && !context->after_birth;
    history->revision = wanted->revision;
    for (uint32_t slot = 0; slot < history->count; slot++) {
        struct history_track *track = &history->tracks[slot];
        if (must_stop(track, wanted)) {
            const kv_slice prefix = wire_kept_slice(&track->setting.prefix);
            track->end = next;
            track->replaced_us =
                wire_history_find(wanted, prefix) != NULL ? kv_wall_us(machine) : 0;
        }
    }
    for (uint32_t i = 0; i < wanted->count; i++) {
        struct history_track *track = slot_for(history, &wanted->of[i]);
        if (track == NULL) {
            continue;
        }
        if (!is_recording(track)) {
            track->setting = wanted->of[i];
            track->end = HISTORY_ENDLESS;
            track->floor = is_unborn ? 0 : next;
            /* [HI2] Changes after `since_us` are recorded. */
            track->since_us = is_unborn ? 0 : context->serial.clock.value;
        }
        track->setting.age_ms = wanted->of[i].age_ms;
        track->setting.bytes_max = wanted->of[i].bytes_max;
        history->count = MAX(history->count, (uint32_t)(track - history->tracks) + 1);
    }
    if (can_begin_singles(machine)) {
        history->marks_from = context->own_position + 1;
    }
    if (can_begin_spans(machine)) {
        history->spans_from = context->own_position + 1;
    }
}

/* [H6] A trim holds only for the settings and the floor by which its leader has judged. */
static void trim(struct kv_machine *machine, struct wire_reader *reader)
{
    struct kv_tracks *history = &machine->history;
    struct history_track *track = &history->tracks[wire_read_uint(reader, HISTORY_TRACKS_MAX - 1)];
    wire_reader_require(reader, wire_read_u64(reader) == history->revision);
    wire_reader_require(reader, wire_read_u64(reader) == track->floor);
    const uint64_t floor = wire_read_u64(reader);
    const uint64_t since_us = wire_read_u64(reader);
    if (reader->status != STATUS_OK || track->setting.id == 0 || floor <= track->floor) {
        return;
    }
    history_raise_floor(machine, track, floor);
    track->since_us = MAX(track->since_us, since_us);
    if (floor == HISTORY_ENDLESS) {
        *track = (struct history_track){0};
    }
    while (history->count > 0 && history->tracks[history->count - 1].setting.id == 0) {
        history->count--;
    }
}

static void check_tracks(const struct kv_tracks *history)
{
    KV_ASSERT(history->count <= HISTORY_TRACKS_MAX);
    for (uint32_t slot = 0; slot < HISTORY_TRACKS_MAX; slot++) {
        const struct history_track *track = &history->tracks[slot];
        const bool is_free = track->setting.id == 0;
        KV_ASSERT(is_free || slot < history->count);
        /* [HI1, HI3] A free track has no records. */
        KV_ASSERT(!is_free || (track->end == 0 && track->bytes == 0));
        for (uint32_t other = 0; other < slot && is_recording(track); other++) {
            /* [HI4] One track for each setting. */
            KV_ASSERT(!is_recording(&history->tracks[other]) ||
                      history->tracks[other].setting.id != track->setting.id);
        }
    }
}

void history_execute(struct kv_machine *machine)
{
    struct wire_reader reader = wire_reader_of(machine->command.values[0]);
    struct wire_histories wanted;
    machine->history.drive_at = (kv_instant){0};
    if (machine->command.op == WIRE_OP_TRIM_HISTORY) {
        trim(machine, &reader);
        check_tracks(&machine->history);
        return;
    }
    wire_read_histories(&reader, &wanted);
    if (reader.status == STATUS_OK && wanted.revision >= machine->history.revision) {
        follow(machine, &wanted);
        check_tracks(&machine->history);
    }
}

/* ---- The leader ---- */

/* [H5, H7] The map comes by gossip, so a new leader's copy may be older than what was ordered. */
static bool plan_settings(struct kv_machine *machine, struct wire_histories wanted)
{
    struct kv_tracks *history = &machine->history;
    if (wanted.revision == 0 || wanted.revision < history->revision) {
        return false;
    }
    bool differs = wanted.revision != history->revision || can_begin_singles(machine) ||
                   can_begin_spans(machine);
    wanted.count = history->lacks_space ? 0 : wanted.count;
    for (uint32_t slot = 0; slot < history->count; slot++) {
        const struct history_track *track = &history->tracks[slot];
        differs = differs || must_stop(track, &wanted);
    }
    for (uint32_t i = 0; i < wanted.count; i++) {
        const struct history_track *track = slot_for(history, &wanted.of[i]);
        differs = differs || (track != NULL && !is_recording(track));
    }
    if (differs) {
        wire_pack_histories(&history->scratch, &wanted);
    }
    return differs;
}

static bool is_older(const struct kv_machine *machine, uint64_t time_us, uint64_t age_ms)
{
    return time_us / 1000 + age_ms < kv_wall_us(machine) / 1000;
}

static bool plan_trim(struct kv_machine *machine, const struct history_track *track)
{
    const struct wire_history *limits = &track->setting;
    const bool is_full = track->bytes > limits->bytes_max;
    const uint64_t excess =
        is_full ? track->bytes - limits->bytes_max + limits->bytes_max / SLACK_PARTS : 0;
    struct history_walk walk;
    struct history_record record;
    history_walk_begin(machine, track, track->floor, HISTORY_ENDLESS, &walk);
    bool has_more = history_walk_next(&walk, &record);
    const bool is_due =
        has_more && (is_full || is_older(machine, record.serial_us,
                                         limits->age_ms + limits->age_ms / SLACK_PARTS));
    if (is_recording(track) && !is_due) {
        return false;
    }
    uint64_t floor = track->floor;
    uint64_t since_us = 0;
    uint64_t freed = 0;
    history_walk_await(&walk);
    for (uint32_t rows = 0; has_more && rows < HISTORY_STEP_ROWS && freed < HISTORY_OLD_BYTES_MAX &&
                            (!is_recording(track) || freed < excess ||
                             is_older(machine, record.serial_us, limits->age_ms));
         has_more = history_walk_next(&walk, &record)) {
        /* [HI1] Records lie between floor and end. */
        KV_ASSERT(record.index >= floor && record.index < track->end);
        rows += record.is_large ? 3 : 1;
        freed += record.bytes;
        floor = record.index + 1;
        since_us = record.serial_us; /* HI2: serials ascend, and no timestamp exceeds its serial. */
    }
    const uint64_t fields[] = {(uint64_t)(track - machine->history.tracks),
                               machine->history.revision, track->floor,
                               has_more || is_recording(track) ? floor : HISTORY_ENDLESS, since_us};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        wire_pack_uint(&machine->history.scratch, fields[i]);
    }
    return true;
}

/* The tracks take turns, so that a busy one does not keep the others from being trimmed. */
static bool plan_maintenance(struct kv_machine *machine, const struct wire_directory *directory,
                             struct machine_maintenance *ret)
{
    struct kv_tracks *history = &machine->history;
    struct wire_command *command = &machine->dispatch;
    kv_buffer_clear(&history->scratch);
    const bool sets = plan_settings(machine, directory->wanted.histories);
    bool is_planned = sets;
    for (uint32_t i = 0; i < history->count && !is_planned; i++) {
        history->trimmed = (history->trimmed + 1) % history->count;
        const struct history_track *track = &history->tracks[history->trimmed];
        is_planned =
            track->setting.id != 0 && !is_in_handover(machine, track) && plan_trim(machine, track);
    }
    if (is_planned) {
        wire_command_begin(command, sets ? WIRE_OP_KEEP_HISTORY : WIRE_OP_TRIM_HISTORY);
        command->keys[command->key_count++] = kv_slice_of_text("history");
        command->values[command->value_count++] = kv_buffer_slice(&history->scratch);
        kv_buffer_clear(&machine->drive.body);
        wire_command_encode(command, &machine->drive.body);
        ret->body = kv_buffer_slice(&machine->drive.body);
        ret->destinations = kv_group_set_of(machine->group);
    }
    return is_planned;
}

kv_instant history_drive(void *state, const struct wire_directory *directory, kv_instant now,
                         struct machine_maintenance *ret)
{
    struct kv_machine *machine = state;
    struct kv_tracks *history = &machine->history;
    const bool is_behind =
        directory != NULL && directory->wanted.histories.revision > history->revision;
    if (directory == NULL ||
        (!is_behind && directory->wanted.histories.count + history->count == 0)) {
        return kv_drive(state, directory, now, ret);
    }
    if (kv_instant_reached(history->drive_at, now)) {
        history->drive_at = kv_instant_add(now, DRIVE_US);
        if (plan_maintenance(machine, directory, ret)) {
            return now;
        }
    }
    /* [H5] A new partition gets the settings before it asks for its birth. */
    return is_behind ? history->drive_at
                     : kv_instant_min(history->drive_at, kv_drive(state, directory, now, ret));
}

/* ---- The driver ---- */

void kv_machine_set_lacks_space(const struct machine *machine, bool lacks)
{
    ((struct kv_machine *)machine->state)->history.lacks_space = lacks;
}

bool kv_machine_has_dropped_history(const struct machine *machine)
{
    const struct kv_tracks *history = &((const struct kv_machine *)machine->state)->history;
    bool has_dropped = history->lacks_space;
    for (uint32_t slot = 0; slot < history->count; slot++) {
        has_dropped = has_dropped && !is_recording(&history->tracks[slot]);
    }
    return has_dropped;
}

bool kv_machine_has_stopped_history(const struct machine *machine)
{
    const struct kv_tracks *history = &((const struct kv_machine *)machine->state)->history;
    bool has = false;
    for (uint32_t slot = 0; slot < history->count; slot++) {
        has = has || (!is_recording(&history->tracks[slot]) && history->tracks[slot].bytes > 0);
    }
    return has;
}

bool kv_machine_has_short_history(const struct machine *machine)
{
    const struct kv_machine *kv = machine->state;
    bool is_short = false;
    for (uint32_t slot = 0; slot < kv->history.count; slot++) {
        const struct history_track *track = &kv->history.tracks[slot];
        const bool was_trimmed = track->floor % WIRE_WATCH_WHOLE_PLACES != 0;
        is_short = is_short || (is_recording(track) && was_trimmed &&
                                track->bytes > track->setting.bytes_max / 2 &&
                                !is_older(kv, track->since_us, track->setting.age_ms));
    }
    return is_short;
}

/* Settings take effect at their delivery, so a backup may have later ones than its oracle. */
void kv_machine_restore_history(const struct machine *machine, uint64_t position, kv_timestamp anew)
{
    struct kv_machine *kv = machine->state;
    kv->history.revision = 0;
    for (uint32_t slot = 0; slot < kv->history.count; slot++) {
        struct history_track *track = &kv->history.tracks[slot];
        if (is_recording(track)) {
            history_put(kv, track,
                        &(struct history_record){.index = position * WIRE_WATCH_WHOLE_PLACES,
                                                 .serial_us = anew.clock.value,
                                                 .kind = HISTORY_RESTORED,
                                                 .version = anew});
        }
    }
}

/* ---- Saving ---- */

void history_save(const struct kv_tracks *history, struct kv_buffer *ret)
{
    if (!history_is_used(history)) {
        return;
    }
    wire_pack_uint(ret, history->revision);
    wire_pack_uint(ret, history->count | (history->marks_from != 0 ? SAVED_SINGLES : 0) |
                            (history->spans_from != 0 ? SAVED_SPANS : 0));
    if (history->marks_from != 0) {
        wire_pack_uint(ret, history->marks_from);
    }
    if (history->spans_from != 0) {
        wire_pack_uint(ret, history->spans_from);
    }
    for (uint32_t slot = 0; slot < history->count; slot++) {
        const struct history_track *track = &history->tracks[slot];
        wire_pack_history(ret, &track->setting);
        wire_pack_uint(ret, track->floor);
        wire_pack_uint(ret, track->end);
        wire_pack_uint(ret, track->since_us);
        wire_pack_uint(ret, track->bytes);
    }
}

bool history_load(struct kv_tracks *history, struct kv_le_reader *reader)
{
    struct wire_reader packed = wire_reader_of(reader->rest);
    history->revision = wire_read_u64(&packed);
    const uint32_t bits = SAVED_SINGLES | SAVED_SPANS;
    const uint32_t count = (uint32_t)wire_read_uint(&packed, bits | HISTORY_TRACKS_MAX);
    wire_reader_require(&packed, (count & ~bits) <= HISTORY_TRACKS_MAX);
    history->marks_from = (count & SAVED_SINGLES) != 0 ? wire_read_u64(&packed) : 0;
    history->spans_from = (count & SAVED_SPANS) != 0 ? wire_read_u64(&packed) : 0;
    history->count = packed.status == STATUS_OK ? count & ~bits : 0;
    for (uint32_t slot = 0; slot < history->count; slot++) {
        struct history_track *track = &history->tracks[slot];
        wire_read_history(&packed, &track->setting);
        track->floor = wire_read_u64(&packed);
        track->end = wire_read_u64(&packed);
        track->since_us = wire_read_u64(&packed);
        track->bytes = wire_read_u64(&packed);
    }
    (void)kv_le_read_bytes(reader, reader->rest.size - wire_reader_rest(&packed));
    return packed.status == STATUS_OK;
}

uint64_t history_digest(const struct kv_tracks *history)
{
    struct kv_buffer saved = {0};
    history_save(history, &saved);
    const uint64_t digest = saved.size == 0 ? 0 : XXH3_64bits(saved.data, saved.size);
    kv_buffer_close(&saved);
    return digest;
}

void history_clear(struct kv_tracks *history)
{
    kv_buffer_close(&history->scratch);
    *history = (struct kv_tracks){.lacks_space = history->lacks_space};
}
