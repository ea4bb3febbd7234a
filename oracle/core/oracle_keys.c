/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_keys: the entries of the keys that leases and waiters name (LN2). A hash table finds one
 * key, and a red-black tree the keys under a prefix. */
#include <stdlib.h>
#include <string.h>

#include "multicast/wire/users.h"
#include "oracle/core/oracle_internal.h"

static int compare_keys(const struct oracle_key *a, const struct oracle_key *b)
{
    return kv_slice_compare(a->name, b->name);
}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wsign-conversion"
#pragma GCC diagnostic ignored "-Wunused-function"
RB_PROTOTYPE_INTERNAL(oracle_key_tree, oracle_key, in_order, compare_keys, static)
RB_GENERATE_INTERNAL(oracle_key_tree, oracle_key, in_order, compare_keys, static)
#pragma GCC diagnostic pop

struct oracle_key *oracle_keys_find(const struct oracle_wait_queue *queue, kv_slice name)
{
    struct oracle_key *key = NULL;
    HASH_FIND(hh, queue->keys, name.data, name.size, key);
    return key;
}

struct oracle_key *oracle_keys_ensure(struct oracle_wait_queue *queue, kv_slice name)
{
    struct oracle_key *key = oracle_keys_find(queue, name);
    if (key == NULL) {
        key = kv_alloc_zero(1, sizeof *key + name.size);
        memcpy(key->bytes, name.data, name.size);
        key->name = kv_slice_of(key->bytes, name.size);
        for (unsigned kind = 0; kind < ORACLE_CLAIMS; kind++) {
            TAILQ_INIT(&key->claims[kind]);
        }
        HASH_ADD_KEYPTR(hh, queue->keys, key->bytes, (unsigned)name.size, key);
        (void)RB_INSERT(oracle_key_tree, &queue->keys_in_order, key);
    }
    return key;
}

void oracle_keys_remove(struct oracle_wait_queue *queue, struct oracle_key *key)
{
    /* [LN2] An entry exists while a lease or waiter names its key. */
    KV_ASSERT(LIST_EMPTY(&key->holds));
    HASH_DELETE(hh, queue->keys, key);
    (void)RB_REMOVE(oracle_key_tree, &queue->keys_in_order, key);
    kv_free(key);
}

/* ---- Searching ---- */

struct search {
    struct kv_buffer *found;
    uint32_t steps;
};

static bool take_step(struct search *search)
{
    search->steps++;
    return search->steps <= ORACLE_SEARCH_STEPS_MAX;
}

static void add_lockers(struct search *search, const struct oracle_key *key)
{
    for (const struct oracle_hold *hold = LIST_FIRST(&key->holds);
         hold != NULL && take_step(search); hold = LIST_NEXT(hold, link)) {
        const struct oracle_locker locker = {.lease = hold->lease};
        kv_buffer_append(search->found, &locker, sizeof locker);
    }
    for (unsigned kind = ORACLE_CLAIM_LOCKS; kind < ORACLE_CLAIMS; kind++) {
        for (const struct oracle_claim *claim = TAILQ_FIRST(&key->claims[kind]);
             claim != NULL && take_step(search); claim = TAILQ_NEXT(claim, link)) {
            const struct oracle_locker locker = {.waiter = claim->waiter};
            kv_buffer_append(search->found, &locker, sizeof locker);
        }
    }
}

static int compare_lockers(const void *left, const void *right)
{
    const struct oracle_locker *a = left;
    const struct oracle_locker *b = right;
    if (a->lease != NULL && b->lease != NULL) {
        return (a->lease->serial > b->lease->serial) - (a->lease->serial < b->lease->serial);
    }
    if (a->lease != NULL || b->lease != NULL) {
        return a->lease != NULL ? -1 : 1;
    }
    return kv_timestamp_compare(a->waiter->ticket, b->waiter->ticket);
}

static void sort_without_repeats(struct kv_buffer *found)
{
    struct oracle_locker *lockers = (void *)found->data;
    const size_t count = found->size / sizeof *lockers;
    if (count < 2) {
        return;
    }
    qsort(lockers, count, sizeof *lockers, compare_lockers);
    size_t kept = 1;
    for (size_t i = 1; i < count; i++) {
        if (compare_lockers(&lockers[i], &lockers[kept - 1]) != 0) {
            lockers[kept++] = lockers[i];
        }
    }
    found->size = kept * sizeof *lockers;
}

bool oracle_keys_find_lockers(struct oracle_wait_queue *queue, const kv_slice *prefixes,
                              uint32_t count, struct kv_buffer *ret)
{
    struct search search = {.found = ret};
    for (uint32_t i = 0; i < count; i++) {
        struct oracle_key first = {.name = prefixes[i]};
        for (struct oracle_key *key = RB_NFIND(oracle_key_tree, &queue->keys_in_order, &first);
             key != NULL && wire_prefixes_reach(&prefixes[i], 1, key->name) && take_step(&search);
             key = RB_NEXT(oracle_key_tree, &queue->keys_in_order, key)) {
            add_lockers(&search, key);
        }
    }
    if (search.steps > ORACLE_SEARCH_STEPS_MAX) {
        return false;
    }
    sort_without_repeats(ret);
    return true;
}
