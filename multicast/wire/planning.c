/* SPDX-License-Identifier: Apache-2.0 */
/* planning: see the header. As msgpack, one after the other:
 *
 *   revision  plans  moved  reason  time  buckets  withdrawn  rows  the four numbers of the effect
 *   bucket, from and to of each named move  the bytes of `chosen` */
#include "multicast/wire/planning.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "multicast/wire/codec_internal.h"

void wire_pack_planning(struct kv_buffer *packer, const struct wire_planning *planning)
{
    const struct wire_plan_record *last = &planning->last;
    const uint64_t numbers[] = {planning->revision,  planning->plans,
                                planning->moved,     last->reason,
                                last->time_us,       last->buckets,
                                last->withdrawn,     last->rows,
                                last->effect.visits, last->effect.visits_after,
                                last->effect.peak,   last->effect.peak_after};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        wire_pack_uint(packer, numbers[i]);
    }
    for (uint32_t i = 0; i < WIRE_PLAN_MOVES_NAMED; i++) {
        wire_pack_uint(packer, last->moves[i].bucket);
        wire_pack_uint(packer, last->moves[i].from);
        wire_pack_uint(packer, last->moves[i].to);
    }
    wire_pack_bytes(packer, kv_slice_of(planning->chosen, sizeof planning->chosen));
}

void wire_read_planning(struct wire_reader *reader, struct wire_planning *ret)
{
    struct wire_plan_record *last = &ret->last;
    ret->present = true;
    ret->revision = wire_read_u64(reader);
    ret->plans = wire_read_u64(reader);
    ret->moved = wire_read_u64(reader);
    last->reason = wire_read_choice(reader, WIRE_PLAN_NONE, WIRE_PLAN_LOAD);
    last->time_us = wire_read_u64(reader);
    last->buckets = wire_read_u32(reader);
    last->withdrawn = wire_read_u32(reader);
    last->rows = wire_read_u64(reader);
    last->effect.visits = wire_read_u32(reader);
    last->effect.visits_after = wire_read_u32(reader);
    last->effect.peak = wire_read_u32(reader);
    last->effect.peak_after = wire_read_u32(reader);
    for (uint32_t i = 0; i < WIRE_PLAN_MOVES_NAMED; i++) {
        last->moves[i].bucket = (uint16_t)wire_read_uint(reader, KV_BUCKETS - 1);
        last->moves[i].from = (uint8_t)wire_read_uint(reader, KV_GROUPS_MAX - 1);
        last->moves[i].to = (uint8_t)wire_read_uint(reader, KV_GROUPS_MAX - 1);
    }
    const kv_slice chosen = wire_read_bytes(reader, sizeof ret->chosen);
    wire_reader_require(reader, chosen.size == sizeof ret->chosen);
    if (chosen.size == sizeof ret->chosen) {
        memcpy(ret->chosen, chosen.data, chosen.size);
    }
}

/* Write " (bucket 7 from partition 1 to 2, 9 from 1 to 3, ...)". */
static void name_moves(const struct wire_plan_record *last, char *ret, size_t size)
{
    size_t at = 0;
    uint32_t count = 0;
    ret[0] = '\0';
    for (; count < WIRE_PLAN_MOVES_NAMED && last->moves[count].to != 0; count++) {
        const struct wire_plan_move move = last->moves[count];
        at += (size_t)snprintf(ret + at, size - at, "%s %u from %s%u to %u",
                               count == 0 ? " (bucket" : ",", (unsigned)move.bucket,
                               count == 0 ? "partition " : "", (unsigned)move.from,
                               (unsigned)move.to);
    }
    if (count > 0) {
        (void)snprintf(ret + at, size - at, "%s)", count < last->buckets ? ", ..." : "");
    }
}

void wire_planning_describe(const struct wire_planning *planning, char ret[WIRE_PLAN_TEXT_BYTES])
{
    const struct wire_plan_record *last = &planning->last;
    const bool gathers = last->reason == WIRE_PLAN_VISITS;
    char moves[sizeof " (bucket partition , ...)" +
               WIRE_PLAN_MOVES_NAMED * sizeof ", 65535 from 255 to 255"];
    char withdrawn[sizeof "; 4294967295 of them could not move, and stay"] = "";
    ret[0] = '\0';
    if (last->reason == WIRE_PLAN_NONE) {
        return;
    }
    name_moves(last, moves, sizeof moves);
    if (last->withdrawn > 0) {
        (void)snprintf(withdrawn, sizeof withdrawn, "; %u of them could not move, and stay",
                       last->withdrawn);
    }
    (void)snprintf(
        ret, WIRE_PLAN_TEXT_BYTES,
        "plan %" PRIu64 " moves %u bucket%s with %" PRIu64 " keys%s, %s from %.2f to %.2f%s%s",
        planning->plans, last->buckets, last->buckets == 1 ? "" : "s", last->rows, moves,
        gathers ? "because their keys are used together: a multi-key command's partitions fall"
                : "to relieve a busy partition: the highest load goes",
        (double)(gathers ? last->effect.visits : last->effect.peak) / WIRE_PLAN_UNIT,
        (double)(gathers ? last->effect.visits_after : last->effect.peak_after) / WIRE_PLAN_UNIT,
        gathers ? "" : " times the mean", withdrawn);
}
