/* SPDX-License-Identifier: Apache-2.0 */
/* node_kept: see the header. */
#include "multicast/node/storage/node_kept.h"

#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/grow.h"

void node_kept_reset(struct node_kept *kept, kv_index index, kv_term term)
{
    kept->floor = index;
    kept->floor_term = term;
    kept->last = index;
    kept->mark_count = 0;
    kept->term_count = 0;
}

static void remove_from(struct node_kept *kept, kv_index index)
{
    while (kept->mark_count > 0 && kept->marks[kept->mark_count - 1].index.value >= index.value) {
        kept->mark_count--;
    }
    while (kept->term_count > 0 && kept->terms[kept->term_count - 1].index.value >= index.value) {
        kept->term_count--;
    }
}

static bool needs_mark(const struct node_kept *kept, struct log_place place, uint64_t spacing)
{
    if (kept->mark_count == 0) {
        return true;
    }
    const struct log_place newest = kept->marks[kept->mark_count - 1].place;
    return newest.segment != place.segment || place.offset - newest.offset >= spacing;
}

void node_kept_add(struct node_kept *kept, const struct node_kept_entry *entry, uint64_t spacing)
{
    const kv_index index = entry->index;
    KV_ASSERT(index.value > 0);
    if (index.value <= kept->floor.value || index.value > kept->last.value + 1) {
        /* The term before the entry is not known, so the entry itself serves as the floor. */
        node_kept_reset(kept, index, entry->term);
    } else if (index.value <= kept->last.value) {
        remove_from(kept, index);
    }
    if (needs_mark(kept, entry->place, spacing)) {
        KV_GROW(kept->marks, kept->mark_count, kept->mark_capacity);
        kept->marks[kept->mark_count++] = (struct node_kept_mark){index, entry->place, kept->bytes};
    }
    if (kept->term_count == 0 ||
        kept->terms[kept->term_count - 1].term.value != entry->term.value) {
        KV_GROW(kept->terms, kept->term_count, kept->term_capacity);
        kept->terms[kept->term_count++] = (struct node_kept_term){index, entry->term};
    }
    kept->last = index;
    kept->bytes += entry->bytes;
}

void node_kept_anchor(struct node_kept *kept, kv_index index, kv_term term)
{
    if (kept->mark_count == 0 && index.value >= kept->last.value) {
        node_kept_reset(kept, index, term);
    } else if (kept->mark_count > 0 && kept->marks[0].index.value == index.value + 1) {
        kept->floor = index;
        kept->floor_term = term;
    }
}

kv_term node_kept_term(const struct node_kept *kept, kv_index index)
{
    KV_ASSERT(index.value >= kept->floor.value && index.value <= kept->last.value);
    if (index.value == kept->floor.value) {
        return kept->floor_term;
    }
    uint32_t after = kept->term_count;
    while (after > 0 && kept->terms[after - 1].index.value > index.value) {
        after--;
    }
    KV_ASSERT(after > 0); /* [KL2] every kept entry's term is known */
    return kept->terms[after - 1].term;
}

/* Return how many marks begin at or before an index. */
static uint32_t marks_up_to(const struct node_kept *kept, kv_index index)
{
    uint32_t low = 0;
    uint32_t high = kept->mark_count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (kept->marks[middle].index.value <= index.value) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

const struct node_kept_mark *node_kept_mark(const struct node_kept *kept, kv_index index)
{
    KV_ASSERT(index.value > kept->floor.value && index.value <= kept->last.value);
    const uint32_t count = marks_up_to(kept, index);
    KV_ASSERT(count > 0); /* [KL1] every kept entry has a mark */
    return &kept->marks[count - 1];
}

void node_kept_raise(struct node_kept *kept, kv_index floor)
{
    KV_ASSERT(floor.value <= kept->last.value);
    if (floor.value <= kept->floor.value) {
        return; /* [KL3] the floor never falls */
    }
    const kv_term term = node_kept_term(kept, floor);
    if (floor.value == kept->last.value) {
        node_kept_reset(kept, floor, term);
        return;
    }
    const uint32_t marks_gone = marks_up_to(kept, (kv_index){floor.value + 1}) - 1;
    uint32_t terms_gone = 0;
    while (terms_gone + 1 < kept->term_count &&
           kept->terms[terms_gone + 1].index.value <= floor.value + 1) {
        terms_gone++;
    }
    kept->floor = floor;
    kept->floor_term = term;
    kept->mark_count -= marks_gone;
    kept->term_count -= terms_gone;
    memmove(kept->marks, kept->marks + marks_gone, kept->mark_count * sizeof *kept->marks);
    memmove(kept->terms, kept->terms + terms_gone, kept->term_count * sizeof *kept->terms);
}

kv_index node_kept_floor_from(const struct node_kept *kept, uint64_t segment)
{
    for (uint32_t i = 0; i < kept->mark_count; i++) {
        if (kept->marks[i].place.segment >= segment) {
            return i == 0 ? kept->floor : (kv_index){kept->marks[i].index.value - 1};
        }
    }
    return kept->last;
}

uint64_t node_kept_bytes_to(const struct node_kept *kept, kv_index index)
{
    if (index.value >= kept->last.value || kept->mark_count == 0) {
        return kept->bytes;
    }
    const uint32_t count = marks_up_to(kept, index);
    if (count == 0) {
        return kept->marks[0].bytes_before;
    }
    /* The entries between two marks are taken to be of one size. */
    const struct node_kept_mark *mark = &kept->marks[count - 1];
    const bool is_newest = count == kept->mark_count;
    const uint64_t end = is_newest ? kept->last.value + 1 : mark[1].index.value;
    const uint64_t bytes = (is_newest ? kept->bytes : mark[1].bytes_before) - mark->bytes_before;
    return mark->bytes_before +
           bytes / (end - mark->index.value) * (index.value + 1 - mark->index.value);
}

void node_kept_close(struct node_kept *kept)
{
    kv_free(kept->marks);
    kv_free(kept->terms);
    *kept = (struct node_kept){0};
}
