/* SPDX-License-Identifier: Apache-2.0 */
/* collection: operations on items, over the trees of each kind. */
#include "client/collections/collection.h"

#include "client/collections/names.h"

/* The weight of the front or back in a head. An end that overflows keeps a quarter, and one that
 * runs dry gets three quarters, so that many pushes or pops follow before pages change again. */
#define END_BYTES_MAX REDIS_PAGE_BYTES

static enum redis_order order_of(enum redis_kind kind, int tree)
{
    if (kind == REDIS_LIST) {
        return REDIS_BY_POSITION;
    }
    return kind == REDIS_SORTED && tree == REDIS_SCORES ? REDIS_BY_SCORE : REDIS_BY_NAME;
}

struct redis_collection *redis_collection_new(struct redis_pager *pager, kv_slice key,
                                              enum redis_kind kind)
{
    struct redis_collection *collection = redis_pager_resize(pager, NULL, sizeof *collection);
    collection->kind = kind;
    collection->home = (struct redis_home){.pager = pager, .key = key};
    for (int i = 0; i < REDIS_TREES; i++) {
        collection->trees[i] = (struct redis_tree){
            .home = &collection->home, .scored = kind == REDIS_SORTED, .order = order_of(kind, i)};
    }
    return collection;
}

static size_t sum(const struct redis_collection *collection,
                  size_t (*of)(const struct redis_tree *tree))
{
    const struct redis_tree *trees = collection->trees;
    return redis_is_sequence(collection)
               ? of(&trees[REDIS_FRONT]) + of(&trees[REDIS_BODY]) + of(&trees[REDIS_BACK])
               : of(&trees[REDIS_NAMES]);
}

size_t redis_count(const struct redis_collection *collection)
{
    return sum(collection, redis_tree_count);
}

size_t redis_weight(const struct redis_collection *collection)
{
    return sum(collection, redis_tree_weight) + redis_tree_weight(&collection->trees[REDIS_GROUPS]);
}

/* The tree that has a rank; *at becomes the rank in that tree. */
static struct redis_tree *tree_at(struct redis_collection *collection, size_t *at)
{
    struct redis_tree *tree =
        &collection->trees[collection->kind == REDIS_SORTED ? REDIS_SCORES : REDIS_NAMES];
    while (redis_is_sequence(collection) && tree < &collection->trees[REDIS_BACK] &&
           *at >= redis_tree_count(tree)) {
        *at -= redis_tree_count(tree++);
    }
    return tree;
}

struct redis_item redis_item_at(struct redis_collection *collection, size_t at)
{
    struct redis_tree *tree = tree_at(collection, &at);
    return redis_tree_at(tree, at);
}

static bool remove_item(struct redis_tree *tree, struct redis_item *item)
{
    size_t at;
    const bool found = redis_tree_find(tree, item, &at);
    if (found) {
        redis_tree_remove(tree, at, 1);
    }
    return found;
}

void redis_items_remove(struct redis_collection *collection, size_t at, size_t count)
{
    struct redis_tree *trees = collection->trees;
    if (collection->kind == REDIS_SORTED && count > 0 && count == redis_count(collection)) {
        redis_tree_remove(&trees[REDIS_NAMES], 0, count);
    } else if (collection->kind == REDIS_SORTED) {
        for (size_t i = at; i < at + count; i++) {
            struct redis_item item = redis_tree_at(&trees[REDIS_SCORES], i);
            (void)remove_item(&trees[REDIS_NAMES], &item);
        }
    }
    while (count > 0) {
        size_t from = at;
        struct redis_tree *tree = tree_at(collection, &from);
        const size_t size = redis_tree_count(tree);
        const size_t part = from < size && size - from < count ? size - from : count;
        if (tree == &trees[REDIS_BODY]) {
            collection->drained[REDIS_FRONT] |= from == 0;
            collection->drained[REDIS_BACK] |= from + part == size;
        }
        redis_tree_remove(tree, from, part);
        count -= part;
    }
}

void redis_item_insert(struct redis_collection *collection, size_t at, struct redis_item item)
{
    struct redis_tree *front = &collection->trees[REDIS_FRONT];
    const bool in_front = at <= redis_tree_count(front) && at < redis_count(collection);
    struct redis_tree *tree = in_front ? front : tree_at(collection, &at);
    redis_tree_put(tree, at, item);
}

/* The search begins at the back, where readers mostly look, so that the body's pages are seldom
 * needed. */
size_t redis_stream_rank(struct redis_collection *stream, kv_slice id)
{
    size_t before = redis_count(stream);
    const size_t in_front = redis_tree_rank(&stream->trees[REDIS_FRONT], 0, id);
    if (in_front < redis_tree_count(&stream->trees[REDIS_FRONT])) {
        return in_front;
    }
    for (int i = REDIS_BACK; i > REDIS_FRONT; i--) {
        const size_t rank = redis_tree_rank(&stream->trees[i], 0, id);
        before -= redis_tree_count(&stream->trees[i]);
        if (rank > 0) {
            return before + rank;
        }
    }
    return in_front;
}

bool redis_item_find(struct redis_collection *collection, kv_slice name, struct redis_item *ret)
{
    struct redis_item item = {.name = name};
    size_t at;
    const bool found = redis_tree_find(&collection->trees[REDIS_NAMES], &item, &at);
    if (found && ret != NULL) {
        *ret = item;
    }
    return found;
}

void redis_item_put(struct redis_collection *collection, struct redis_item item)
{
    struct redis_item old;
    if (collection->kind == REDIS_SORTED) {
        if (redis_item_find(collection, item.name, &old)) {
            (void)remove_item(&collection->trees[REDIS_SCORES], &old);
        }
        redis_tree_put(&collection->trees[REDIS_SCORES], 0, item);
    }
    redis_tree_put(&collection->trees[REDIS_NAMES], 0, item);
}

bool redis_item_remove(struct redis_collection *collection, kv_slice name)
{
    struct redis_item item = {.name = name};
    const bool found = remove_item(&collection->trees[REDIS_NAMES], &item);
    if (found && collection->kind == REDIS_SORTED) {
        (void)remove_item(&collection->trees[REDIS_SCORES], &item);
    }
    return found;
}

/* ---- Shapes ---- */

bool redis_collection_can_page(const struct redis_collection *collection)
{
    return redis_user_key(collection->home.key).size + REDIS_PAGE_FRONT <= KV_KEY_BYTES_MAX;
}

/* Paged names are ordered by their hashes, which are the cursors of HSCAN. */
void redis_collection_page(struct redis_collection *collection)
{
    struct redis_tree *names = &collection->trees[REDIS_NAMES], flat = *names;
    collection->paged = true;
    if (redis_is_sequence(collection)) {
        return;
    }
    *names = (struct redis_tree){.home = flat.home, .order = REDIS_BY_HASH, .scored = flat.scored};
    for (size_t i = 0; i < redis_tree_count(&flat); i++) {
        redis_tree_put(names, 0, redis_tree_at(&flat, i));
    }
}

struct redis_collection *redis_collection_copy(struct redis_collection *from, kv_slice key)
{
    struct redis_collection *to = redis_collection_new(from->home.pager, key, from->kind);
    if (from->paged && redis_collection_can_page(to)) {
        redis_collection_page(to);
    }
    to->last = from->last;
    to->deleted = from->deleted;
    to->added = from->added;
    for (size_t i = 0; i < redis_count(from); i++) {
        if (redis_is_sequence(from)) {
            redis_item_insert(to, i, redis_item_at(from, i));
        } else {
            redis_item_put(to, redis_item_at(from, i));
        }
    }
    for (size_t i = 0; i < redis_tree_count(&from->trees[REDIS_GROUPS]); i++) {
        redis_tree_put(&to->trees[REDIS_GROUPS], 0, redis_tree_at(&from->trees[REDIS_GROUPS], i));
    }
    return to;
}

/* Item i, counted from one end. */
static struct redis_item from_end(struct redis_tree *tree, int end, size_t i)
{
    return redis_tree_at(tree, end == REDIS_FRONT ? i : redis_tree_count(tree) - 1 - i);
}

static void push(struct redis_tree *tree, int end, struct redis_item item)
{
    redis_tree_put(tree, end == REDIS_FRONT ? 0 : redis_tree_count(tree), item);
}

/* Give the empty tree of an end the outermost items of another, up to a weight. Returns how
 * many. */
static size_t fill_end(struct redis_tree *tree, int end, struct redis_tree *from, size_t weight)
{
    size_t count = 0;
    for (; count < redis_tree_count(from); count++) {
        const struct redis_item item = from_end(from, end, count);
        if (redis_tree_weight(tree) + redis_tree_weigh(tree, item) > weight) {
            break;
        }
        push(tree, REDIS_BACK - end, item);
    }
    return count;
}

void redis_collection_balance(struct redis_collection *collection)
{
    struct redis_tree *body = &collection->trees[REDIS_BODY];
    for (int end = REDIS_FRONT; end <= REDIS_BACK; end += REDIS_BACK - REDIS_FRONT) {
        struct redis_tree *tree = &collection->trees[end], full = *tree;
        if (redis_tree_weight(tree) > END_BYTES_MAX || !redis_tree_is_leaf(tree)) {
            *tree = (struct redis_tree){.home = full.home, .order = full.order};
            const size_t kept = fill_end(tree, end, &full, END_BYTES_MAX / 4);
            for (size_t i = redis_tree_count(&full); i > kept; i--) {
                push(body, end, from_end(&full, end, i - 1));
            }
        } else if (redis_tree_count(tree) == 0 && collection->drained[end]) {
            const size_t count = fill_end(tree, end, body, END_BYTES_MAX / 4 * 3);
            redis_tree_remove(body, end == REDIS_FRONT ? 0 : redis_tree_count(body) - count, count);
        }
    }
}
