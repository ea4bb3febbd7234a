/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a stored Redis collection and its pages, which are then read, changed and sealed.
 *
 * The input is a sequence of pieces, each after its size in two bytes. The first piece is the value
 * of the key. The others are its pages, in the order in which they are wanted. */
#include "client/collections/collection.h"

/* The cache must take all pages of an input. */
#define CACHE_BYTES ((size_t)16 * 1024 * 1024)

/* Items that are read by rank. A head may claim any number. */
#define ITEMS_MAX 2000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct trial {
    struct redis_pager pager;
    kv_slice value;
    struct kv_buffer ids;
};

static kv_slice take_piece(kv_slice *input)
{
    if (input->size < 2) {
        input->size = 0;
        return kv_slice_of("", 0);
    }
    const size_t claimed = (size_t)input->data[0] << 8 | input->data[1];
    const size_t size = claimed < input->size - 2 ? claimed : input->size - 2;
    const kv_slice piece = kv_slice_of(input->data + 2, size);
    *input = kv_slice_of(piece.data + size, input->size - 2 - size);
    return piece;
}

static void change(struct redis_collection *collection)
{
    const size_t count = redis_count(collection);
    const struct redis_item item = {kv_slice_of_text("0123456789abcdef"), kv_slice_of_text("v"), 1};
    if (collection->kind == REDIS_STREAM) {
        (void)redis_stream_rank(collection, item.name);
    }
    if (redis_is_sequence(collection)) {
        redis_item_insert(collection, collection->kind == REDIS_LIST ? count / 2 : count, item);
    } else {
        (void)redis_item_find(collection, item.name, NULL);
        redis_item_put(collection, item);
    }
    const size_t now = redis_count(collection);
    redis_items_remove(collection, now / 3, now / 3 < ITEMS_MAX ? now / 3 : ITEMS_MAX);
}

static void use_collection(void *context)
{
    struct trial *trial = context;
    struct redis_collection *collection =
        redis_collection_open(&trial->pager, kv_slice_of_text("key"), trial->value);
    if (collection == NULL) {
        return;
    }
    for (size_t at = 0; at < redis_count(collection) && at < ITEMS_MAX; at++) {
        (void)redis_item_at(collection, at);
    }
    kv_buffer_clear(&trial->ids);
    for (int i = 0; i < REDIS_TREES && collection->paged; i++) {
        redis_tree_list_pages(&collection->trees[i], &trial->ids);
    }
    change(collection);
    (void)redis_collection_seal(collection, /* nonce */ 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    kv_slice input = kv_slice_of(data, size);
    struct trial trial = {.pager = {.cache = redis_cache_new(CACHE_BYTES), .converts = true},
                          .value = take_piece(&input)};
    struct redis_pager *pager = &trial.pager;
    bool again = redis_kind_of(trial.value) != REDIS_STRING;
    while (again) {
        (void)redis_pager_try(pager, use_collection, &trial);
        again = pager->wanted.size > 0 && input.size > 0;
        if (again) {
            const struct redis_wanted *wanted = (const void *)pager->wanted.data;
            (void)redis_cache_add(pager->cache, wanted->name, take_piece(&input), &pager->pins);
        }
        redis_pager_clear(pager);
    }
    redis_pager_close(pager);
    redis_cache_destroy(&pager->cache);
    kv_buffer_close(&trial.ids);
    return 0;
}
