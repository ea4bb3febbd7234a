/* SPDX-License-Identifier: Apache-2.0 */
/* undo_cuts: one pass over the history collects the timestamps of the keys that are back, and a
 * second one looks for other keys with those timestamps. The spans tell of unseen keys. */
#include "client/kvctl/history/undo_cuts.h"

#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "client/collections/names.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/transfer/key_text.h"
#include "client/lib/admin/kv_directory.h"
#include "multicast/base/assert.h"

struct transaction {
    uint64_t clock;
    uint16_t group, span;
    uint8_t member; /* The members of a bundle share their timestamp. */
    bool is_cut;
};

static int compare_numbers(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left;
    const uint64_t b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

static int compare_transactions(const void *left, const void *right)
{
    const struct transaction *a = left;
    const struct transaction *b = right;
    if (a->clock != b->clock) {
        return compare_numbers(&a->clock, &b->clock);
    }
    return a->group != b->group ? a->group - b->group : a->member - b->member;
}

bool undo_is_internal(kv_slice key)
{
    return redis_is_own_key(key) && redis_database_of(key) == 0;
}

void undo_cuts_add_back(struct undo_cuts *cuts, kv_slice key)
{
    const uint64_t hash = XXH3_64bits(key.data, key.size);
    kv_buffer_append(&cuts->keys, &hash, sizeof hash);
}

static bool is_back(const struct undo_cuts *cuts, kv_slice key)
{
    const uint64_t hash = XXH3_64bits(key.data, key.size);
    return bsearch(&hash, cuts->keys.data, cuts->keys.size / sizeof hash, sizeof hash,
                   compare_numbers) != NULL;
}

static struct transaction transaction_of(const struct kv_visited *change)
{
    return (struct transaction){change->version.clock.value, change->version.group.value,
                                (uint16_t)change->span, change->member, .is_cut = false};
}

static struct transaction *find(const struct undo_cuts *cuts, const struct transaction *sought)
{
    return bsearch(sought, cuts->transactions.data, cuts->transactions.size / sizeof *sought,
                   sizeof *sought, compare_transactions);
}

static void collect_cb(void *context, const struct kv_visited *change)
{
    struct undo_cuts *cuts = context;
    struct kv_buffer *all = &cuts->transactions;
    const struct transaction next = transaction_of(change);
    if (change->is_single) {
        return;
    }
    if (!is_back(cuts, change->key)) {
        cuts->has_other_keys = true;
    } else if (all->size == 0 ||
               compare_transactions(all->data + all->size - sizeof next, &next) != 0) {
        kv_buffer_append(all, &next, sizeof next);
    }
}

/* Each partition adds its own entry for a transaction, but every search finds the same one. */
static void check_cb(void *context, const struct kv_visited *change)
{
    struct undo_cuts *cuts = context;
    const kv_slice key = change->key;
    const struct transaction sought = transaction_of(change);
    struct transaction *found = find(cuts, &sought);
    if (change->is_single || found == NULL || found->is_cut || undo_is_internal(key) ||
        is_back(cuts, key)) {
        return;
    }
    found->is_cut = true;
    cuts->count++;
    if (cuts->count <= cuts->named_max) {
        kvctl_warn(cuts->options, "undo: this cuts the transaction of %s, whose change of %s stays",
                   kv_time_text(found->clock).text, kvctl_key_text_of(key).text);
    }
}

/* The search has seen all changes under this prefix of the range. */
static void check_spans(struct undo_cuts *cuts, kv_slice seen)
{
    const struct transaction *all = (const void *)cuts->transactions.data;
    for (size_t i = 0; i < cuts->transactions.size / sizeof *all; i++) {
        struct transaction *found = find(cuts, &all[i]);
        if (all[i].span >= seen.size || found->is_cut) {
            continue;
        }
        found->is_cut = true;
        cuts->count++;
        if (cuts->count <= cuts->named_max) {
            kvctl_warn(
                cuts->options,
                "undo: this cuts the transaction of %s, which may also have written outside of %s",
                kv_time_text(found->clock).text, kvctl_key_text_of(seen).text);
        }
    }
}

/* A user may have only a part of the kept prefix, and cannot ask which. So this tries longer and
 * longer beginnings of the range. */
static kv_status check_kept(struct undo_cuts *cuts, kv_client *client, const struct kv_past *past,
                            struct wire_range range, kv_slice prefix)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    for (;; prefix = kv_slice_of(range.from.data, prefix.size + 1)) {
        const struct wire_range wide = wire_range_of_prefix(prefix, room);
        const kv_status status = wire_range_is_within(wide, range) && !cuts->has_other_keys
                                     ? KV_OK
                                     : kv_history_visit(client, wide, past, check_cb, cuts);
        if (status == KV_OK && wire_range_is_within(range, wide)) {
            cuts->seen_size = MIN(cuts->seen_size, prefix.size);
        }
        if (status != KV_REFUSED) {
            return status;
        }
        if (!wire_range_is_within(range, wide) || prefix.size >= range.from.size) {
            return KV_OK;
        }
    }
}

kv_status undo_cuts_find(struct undo_cuts *cuts, kv_client *client, const struct kv_past *past,
                         struct wire_range range)
{
    KV_ASSERT(cuts->keys.size > 0);
    qsort(cuts->keys.data, cuts->keys.size / sizeof(uint64_t), sizeof(uint64_t), compare_numbers);
    kv_status status = kv_history_visit(client, range, past, collect_cb, cuts);
    if (status != KV_OK) {
        return status;
    }
    kv_buffer_reserve(&cuts->transactions, sizeof(struct transaction)); /* qsort takes no NULL. */
    qsort(cuts->transactions.data, cuts->transactions.size / sizeof(struct transaction),
          sizeof(struct transaction), compare_transactions);
    struct wire_directory *map = kv_alloc_zero(1, sizeof *map);
    const struct wire_histories *kept = &map->wanted.histories;
    cuts->seen_size = range.from.size;
    status = kv_directory_get(client, map);
    for (uint32_t i = 0; status == KV_OK && i < kept->count; i++) {
        status = check_kept(cuts, client, past, range, wire_kept_slice(&kept->of[i].prefix));
    }
    kv_free(map);
    if (status == KV_OK) {
        check_spans(cuts, kv_slice_of(range.from.data, cuts->seen_size));
    }
    /* A visit passes over what a trim has taken meanwhile. */
    return status == KV_OK ? kv_history_seek(client, range, past->at_us, &(struct token){0})
                           : status;
}

void undo_cuts_close(struct undo_cuts *cuts)
{
    kv_buffer_close(&cuts->keys);
    kv_buffer_close(&cuts->transactions);
}
