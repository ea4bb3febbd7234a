/* SPDX-License-Identifier: Apache-2.0 */
/* merge: see the header. */
#include "client/lib/watch/merge.h"

#include <sys/param.h>

#include "multicast/base/assert.h"

/* The encoding of a change has at most so much beside its key and values. */
#define CHANGE_OVERHEAD_BYTES 64

static struct merge_source *source_of(struct merge *merge, uint32_t group)
{
    KV_ASSERT(group >= 1 && group <= merge->count);
    return &merge->sources[group - 1];
}

static size_t bytes_of(const struct merge_part *part)
{
    return sizeof *part + part->changes.capacity;
}

static void free_parts(struct merge_parts *parts)
{
    for (struct merge_part *next = TAILQ_FIRST(parts); next != NULL;) {
        struct merge_part *part = next;
        next = TAILQ_NEXT(part, by_position);
        kv_buffer_close(&part->changes);
        kv_free(part);
    }
    TAILQ_INIT(parts);
}

void merge_init(struct merge *merge, const struct token *start)
{
    *merge = (struct merge){.phase = MERGE_OPEN, .count = start->count};
    TAILQ_INIT(&merge->taken);
    for (uint32_t i = 0; i < KV_GROUPS_MAX; i++) {
        TAILQ_INIT(&merge->sources[i].by_position);
        TAILQ_INIT(&merge->sources[i].by_version);
    }
    for (uint32_t i = 0; i < start->count; i++) {
        merge->sources[i].read = start->of[i].first;
        merge->sources[i].given_end = start->of[i].given_end;
        merge->sources[i].given = start->of[i].given;
        merge->sources[i].given_member = start->of[i].given_member;
    }
}

void merge_begin_now(struct merge *merge)
{
    KV_ASSERT(merge->begun == 0 || merge->phase == MERGE_OPEN);
    merge->phase = MERGE_FIRST_ROUND;
    merge->first_round = merge->begun + 1;
}

void merge_close(struct merge *merge)
{
    free_parts(&merge->taken);
    for (uint32_t i = 0; i < merge->count; i++) {
        free_parts(&merge->sources[i].by_position);
    }
}

/* ---- Events ---- */

/* [OW1, OW16] Compare a part with the transaction of this version and member. */
static int compare(const struct merge_part *part, kv_timestamp version, uint8_t member)
{
    const int order = kv_timestamp_compare(part->version, version);
    return order != 0 ? order : part->member - member;
}

/* Return the last part that does not come after the change's, or NULL. A command comes after those
 * that have passed it, and so mostly belongs at the end. */
static struct merge_part *last_up_to(struct merge_source *source, const struct wire_change *change)
{
    struct merge_part *before = TAILQ_LAST(&source->by_version, merge_parts);
    while (before != NULL && compare(before, change->version, change->member) > 0) {
        before = TAILQ_PREV(before, merge_parts, by_version);
    }
    return before;
}

static void insert(struct merge_source *source, struct merge_part *before, struct merge_part *part)
{
    if (before == NULL) {
        TAILQ_INSERT_HEAD(&source->by_version, part, by_version);
    } else {
        TAILQ_INSERT_AFTER(&source->by_version, before, part, by_version);
    }
    TAILQ_INSERT_TAIL(&source->by_position, part, by_position);
}

void merge_on_change(struct merge *merge, uint32_t group, const struct wire_change *change)
{
    struct merge_source *source = source_of(merge, group);
    const uint64_t position = change->index / WIRE_WATCH_WHOLE_PLACES;
    if (change->in_order) {
        source->whole = change->version;
    }
    const int order = kv_timestamp_compare(change->version, source->given);
    const bool is_divided = order == 0 && source->given_member != 0;
    if (is_divided ? change->member <= source->given_member : order <= 0) {
        /* [OW4] The token covers it. A partition's transactions are given in timestamp order.
         * [OW16] Without its member, the change may be one that the token does not cover. */
        const bool is_covered =
            position < source->given_end && !(is_divided && change->member == 0);
        merge->phase = is_covered ? merge->phase : MERGE_DISORDERED;
        return;
    }
    struct merge_part *before = last_up_to(source, change);
    struct merge_part *part = before;
    if (part == NULL || part->position != position || part->member != change->member) {
        part = kv_alloc(sizeof *part);
        *part = (struct merge_part){group, position, change->version, change->member,
                                    .round = merge->begun};
        insert(source, before, part);
        /* Most commands have one change, for which a buffer would begin too large. */
        const size_t bytes = CHANGE_OVERHEAD_BYTES + change->key.size + change->value.size +
                             change->previous.value.size;
        part->changes = (struct kv_buffer){.data = kv_alloc(bytes), .capacity = bytes};
    } else {
        merge->held_bytes -= bytes_of(part);
    }
    wire_changes_append(&part->changes, change);
    merge->held_bytes += bytes_of(part);
    if (merge->held_bytes > MERGE_HELD_BYTES_MAX) {
        merge->phase = MERGE_OVERFULL; /* [OW8] too many held changes end the watch */
    }
}

void merge_on_read(struct merge *merge, uint32_t group, uint64_t position)
{
    KV_ASSERT(group <= merge->count + 1 && group < KV_GROUPS_MAX);
    merge->count = MAX(merge->count, group);
    source_of(merge, group)->read = position;
}

void merge_on_answer(struct merge *merge, uint32_t group, struct merge_answer answer)
{
    KV_ASSERT(merge->begun > merge->ended); /* [OW3] A round ends only with all its answers. */
    source_of(merge, group)->answered = merge->begun;
    source_of(merge, group)->answer = answer;
    merge->span = MAX(merge->span, answer.span);
}

/* ---- Rounds ---- */

void merge_begin_round(struct merge *merge)
{
    KV_ASSERT(merge->begun == merge->ended);
    merge->begun++;
}

bool merge_has_answer(const struct merge *merge, uint32_t group)
{
    return merge->sources[group - 1].answered == merge->begun;
}

uint64_t merge_known_end(const struct merge *merge, uint32_t group)
{
    return merge->sources[group - 1].answer.end;
}

kv_timestamp merge_highest_cursor(const struct merge *merge)
{
    kv_timestamp highest = {{0}, {0}};
    for (const struct merge_source *source = merge->sources; source < merge->sources + merge->count;
         source++) {
        if (kv_timestamp_compare(source->ended.cursor, highest) > 0) {
            highest = source->ended.cursor;
        }
    }
    return highest;
}

static void maybe_end_round(struct merge *merge)
{
    /* [OW5] A round includes every partition named. */
    bool is_complete = merge->span <= merge->count;
    for (uint32_t group = 1; group <= merge->count && is_complete; group++) {
        is_complete = merge_has_answer(merge, group);
    }
    if (!is_complete) {
        return;
    }
    merge->ended = merge->begun;
    const bool is_first = merge->phase == MERGE_FIRST_ROUND && merge->ended == merge->first_round;
    for (struct merge_source *source = merge->sources; source < merge->sources + merge->count;
         source++) {
        source->ended = source->answer;
        if (is_first) {
            source->dropped_end = source->answer.end;
        }
    }
    merge->phase = is_first ? MERGE_DROPPING : merge->phase;
}

static uint64_t first_of(const struct merge_source *source)
{
    const struct merge_part *held = TAILQ_FIRST(&source->by_position);
    return held != NULL ? held->position : source->read;
}

/* [OW6] The rest of every transaction that "now" has divided lies within the first round. */
static void maybe_open(struct merge *merge)
{
    bool holds_any = false;
    for (const struct merge_source *source = merge->sources; source < merge->sources + merge->count;
         source++) {
        holds_any = holds_any || first_of(source) < source->dropped_end;
    }
    merge->phase = holds_any ? MERGE_DROPPING : MERGE_OPEN;
}

/* ---- Transactions ---- */

static const struct merge_part *lowest_of(const struct merge *merge)
{
    const struct merge_part *lowest = NULL;
    for (uint32_t i = 0; i < merge->count; i++) {
        const struct merge_part *first = TAILQ_FIRST(&merge->sources[i].by_version);
        if (first != NULL &&
            (lowest == NULL || compare(first, lowest->version, lowest->member) < 0)) {
            lowest = first;
        }
    }
    return lowest;
}

/* Return the source's first part of the lowest transaction, or NULL. The member 0 stands for all of
 * a command [OW16]. */
static struct merge_part *part_of(const struct merge_source *source, kv_timestamp version,
                                  uint8_t member)
{
    struct merge_part *first = TAILQ_FIRST(&source->by_version);
    const bool belongs = first != NULL && kv_timestamp_compare(first->version, version) == 0 &&
                         (member == 0 || first->member == member);
    return belongs ? first : NULL;
}

/* [OW3] Return whether the source can bring nothing more that belongs to this part or before it. */
static bool is_past(const struct merge_source *source, const struct merge_part *part)
{
    return kv_timestamp_compare(source->whole, part->version) > 0;
}

bool merge_wants_changes(const struct merge *merge, uint32_t group)
{
    return merge->held_bytes < MERGE_AHEAD_BYTES_MAX ||
           !is_past(&merge->sources[group - 1], lowest_of(merge));
}

static enum merge_need need_of_lowest(const struct merge *merge)
{
    const struct merge_part *lowest = lowest_of(merge);
    if (lowest == NULL) {
        return merge->phase == MERGE_FIRST_ROUND ? MERGE_NEEDS_ROUND : MERGE_NEEDS_CHANGES;
    }
    bool has_round = false;
    bool is_read = true;
    bool is_settled = true;
    for (const struct merge_source *source = merge->sources; source < merge->sources + merge->count;
         source++) {
        const struct merge_part *part = part_of(source, lowest->version, lowest->member);
        /* [OW3] A round must have begun after the change. */
        has_round = has_round || (part != NULL && part->round < merge->ended);
        if (!is_past(source, lowest)) {
            is_read = is_read && source->read >= source->ended.end;
            is_settled = is_settled && (part == NULL || kv_timestamp_compare(source->ended.cursor,
                                                                             part->version) >= 0);
        }
    }
    if (!has_round || !is_read) {
        return has_round ? MERGE_NEEDS_CHANGES : MERGE_NEEDS_ROUND;
    }
    /* [OW4] The cursors must have reached it. */
    return is_settled ? MERGE_NEEDS_TAKING : MERGE_NEEDS_LATER_ROUND;
}

enum merge_need merge_step(struct merge *merge)
{
    if (merge->begun > merge->ended) {
        maybe_end_round(merge);
    }
    if (merge->phase == MERGE_DROPPING) {
        maybe_open(merge);
    }
    const enum merge_need need = need_of_lowest(merge);
    if (need == MERGE_NEEDS_TAKING || merge->begun == merge->ended) {
        return need;
    }
    return merge->span > merge->count ? MERGE_NEEDS_PARTITIONS : MERGE_NEEDS_ANSWERS;
}

void merge_take(struct merge *merge)
{
    const struct merge_part *lowest = lowest_of(merge);
    KV_ASSERT(lowest != NULL);
    const kv_timestamp version = lowest->version;
    const uint8_t member = lowest->member;
    free_parts(&merge->taken);
    for (struct merge_source *source = merge->sources; source < merge->sources + merge->count;
         source++) {
        for (struct merge_part *part; (part = part_of(source, version, member)) != NULL;) {
            TAILQ_REMOVE(&source->by_version, part, by_version);
            TAILQ_REMOVE(&source->by_position, part, by_position);
            TAILQ_INSERT_TAIL(&merge->taken, part, by_position);
            merge->held_bytes -= bytes_of(part);
            source->given = version;
            source->given_member = member;
            source->given_end = MAX(source->given_end, part->position + 1);
        }
    }
}

void merge_token(const struct merge *merge, struct token *ret)
{
    ret->count = merge->count;
    for (uint32_t i = 0; i < merge->count; i++) {
        const struct merge_source *source = &merge->sources[i];
        ret->of[i] = (struct token_place){.first = first_of(source)};
        if (source->given_end > ret->of[i].first) {
            ret->of[i].given_end = source->given_end;
            ret->of[i].given = source->given;
            ret->of[i].given_member = source->given_member;
        }
    }
}
