/* SPDX-License-Identifier: Apache-2.0 */
/* tree: leaves and inner nodes are both arrays of slots, so they share splitting and encoding.
 *
 * The item of an inner slot is the lower bound of its child, which does not count for the first
 * slot. Its value is the id of the child's page, or empty if the child has changed. */
#include "client/collections/tree.h"

#include <endian.h>
#include <math.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "client/collections/names.h"
#include "multicast/base/assert.h"
#include "multicast/wire/packer.h"

/* Even with two children per node, more would need more items than a count can have. */
#define HEIGHT_MAX 48
#define COUNT_MAX  (UINT64_C(1) << 48)

/* The sizes of an encoded slot, without its name and value. */
enum { LEAF_SLOT_BYTES = 4, SCORE_BYTES = 10, INNER_SLOT_BYTES = 44 };

/* A lookup needs this many fetches. After them a miss also fetches its neighbours, four times as
 * many each time, so that a command on all of a collection starts over only a few times. */
#define EXACT_FETCHES        4
#define READ_AHEAD_SHIFT_MAX 22

/* A few lookups in a row also take many fetches. So a tree reads ahead only as many items as it has
 * used, times its used leaves over this number, and only so many bytes in each direction. */
#define READ_AHEAD_LEAVES    8
#define READ_AHEAD_BYTES_MAX ((size_t)32 * 1024 * 1024)

#define HASH_BITS            52

/* Names that are tried for one in the key's partition. With 63 equal partitions, all miss once in
 * 10^14 times. A retiring partition may have no names, and the last one is then as good as any. */
#define DRAWS_MAX 2048

struct slot {
    struct redis_item item;
    size_t count, weight; /* totals of the items at or under this slot */
    struct redis_node *child;
};

struct redis_node {
    struct slot *slots;
    size_t used, capacity;
    size_t count, weight;
    uint32_t height; /* 0: a leaf */
};

/* A slot's child points to this sentinel while its page still has to be fetched. */
static struct redis_node absent;

static bool is_loaded(const struct slot *slot)
{
    return slot->child != NULL && slot->child != &absent;
}

static struct redis_node *node_new(const struct redis_tree *tree, uint32_t height)
{
    struct redis_node *node = redis_pager_resize(tree->home->pager, NULL, sizeof *node);
    node->height = height;
    return node;
}

static void reserve(const struct redis_tree *tree, struct redis_node *node, size_t capacity)
{
    node->capacity = capacity;
    node->slots =
        redis_pager_resize(tree->home->pager, node->slots, capacity * sizeof(struct slot));
}

static void insert_slot(const struct redis_tree *tree, struct redis_node *node, size_t at,
                        struct slot slot)
{
    KV_ASSERT(at <= node->used);
    if (node->used == node->capacity) {
        reserve(tree, node, node->used + node->used / 4 + 4);
    }
    memmove(node->slots + at + 1, node->slots + at, (node->used - at) * sizeof slot);
    node->used++;
    node->slots[at] = slot;
    node->count += slot.count;
    node->weight += slot.weight;
}

static void remove_slots(struct redis_node *node, size_t at, size_t count)
{
    KV_ASSERT(at + count <= node->used);
    for (size_t i = at; i < at + count; i++) {
        node->count -= node->slots[i].count;
        node->weight -= node->slots[i].weight;
    }
    node->used -= count;
    memmove(node->slots + at, node->slots + at + count, (node->used - at) * sizeof(struct slot));
}

/* Update the counts of a slot and its node after the child has changed. */
static void recount(struct redis_node *node, struct slot *slot)
{
    KV_ASSERT(slot->item.value.size == 0); /* [PT1] a page never changes */
    KV_ASSERT(slot->child->used > 0);      /* [PT3] no node is empty */
    node->count += slot->child->count - slot->count;
    node->weight += slot->child->weight - slot->weight;
    slot->count = slot->child->count;
    slot->weight = slot->child->weight;
}

static struct slot slot_over(struct redis_node *child, struct redis_item bound)
{
    return (struct slot){{bound.name, {0}, bound.score}, child->count, child->weight, child};
}

size_t redis_tree_weigh(const struct redis_tree *tree, struct redis_item item)
{
    return item.name.size + item.value.size + LEAF_SLOT_BYTES + (tree->scored ? SCORE_BYTES : 0);
}

static struct slot slot_of(const struct redis_tree *tree, struct redis_item item)
{
    return (struct slot){item, 1, redis_tree_weigh(tree, item), NULL};
}

static bool exceeds_page(const struct redis_node *node)
{
    size_t bytes = node->height == 0 ? node->weight : 0;
    for (size_t i = 0; node->height > 0 && i < node->used; i++) {
        bytes += node->slots[i].item.name.size + INNER_SLOT_BYTES;
    }
    return bytes > REDIS_PAGE_BYTES;
}

size_t redis_tree_count(const struct redis_tree *tree)
{
    return tree->root == NULL ? 0 : tree->root->count;
}

size_t redis_tree_weight(const struct redis_tree *tree)
{
    return tree->root == NULL ? 0 : tree->root->weight;
}

bool redis_tree_is_leaf(const struct redis_tree *tree)
{
    return tree->root == NULL || tree->root->height == 0;
}

/* ---- Pages ---- */

void redis_score_write(struct kv_buffer *bytes, double score)
{
    uint64_t bits;
    memcpy(&bits, &score, sizeof bits);
    bits = htobe64(bits);
    wire_pack_bytes(bytes, kv_slice_of(&bits, sizeof bits));
}

double redis_score_read(struct wire_reader *reader)
{
    double score;
    const kv_slice bytes = wire_read_bytes(reader, sizeof score);
    const uint64_t bits = bytes.size == sizeof score ? redis_load_64(bytes.data) : 0;
    memcpy(&score, &bits, sizeof score);
    wire_reader_require(reader, bytes.size == sizeof bits && !isnan(score));
    return score;
}

static void encode(const struct redis_tree *tree, const struct redis_node *node,
                   struct kv_buffer *bytes)
{
    KV_ASSERT(node->used > 0); /* [PT3] no node is empty */
    wire_pack_uint(bytes, node->height);
    wire_pack_uint(bytes, node->used);
    for (const struct slot *slot = node->slots; slot < node->slots + node->used; slot++) {
        wire_pack_bytes(bytes, slot->item.name);
        wire_pack_bytes(bytes, slot->item.value);
        if (tree->scored || node->height > 0) {
            redis_score_write(bytes, slot->item.score);
        }
        if (node->height > 0) {
            wire_pack_uint(bytes, slot->count);
            wire_pack_uint(bytes, slot->weight);
        }
    }
}

static struct redis_node *decode(const struct redis_tree *tree, struct wire_reader *reader)
{
    struct redis_node *node = node_new(tree, (uint32_t)wire_read_uint(reader, HEIGHT_MAX));
    const size_t used = wire_read_uint(reader, wire_reader_rest(reader) / LEAF_SLOT_BYTES);
    reserve(tree, node, used + 1);
    while (node->used < used && reader->status == STATUS_OK) {
        struct redis_item item = {.name = wire_read_bytes(reader, KV_VALUE_BYTES_MAX)};
        item.value = wire_read_bytes(reader, KV_VALUE_BYTES_MAX);
        item.score = tree->scored || node->height > 0 ? redis_score_read(reader) : 0;
        struct slot slot = slot_of(tree, item);
        if (node->height > 0) {
            slot.count = wire_read_uint(reader, COUNT_MAX);
            slot.weight = wire_read_uint(reader, COUNT_MAX);
            wire_reader_require(reader, slot.count > 0 && item.value.size == REDIS_PAGE_ID_BYTES);
        }
        insert_slot(tree, node, node->used, slot);
    }
    wire_reader_require(reader, node->count <= COUNT_MAX);
    return node;
}

static kv_slice page_of(const struct redis_tree *tree, const struct slot *slot,
                        struct redis_name *room)
{
    return redis_page_name(tree->home->key, tree->home->generation, slot->item.value, room);
}

/* The child of a slot. NULL: its page is not cached, and is wanted now. */
static struct redis_node *load(struct redis_tree *tree, const struct redis_node *node,
                               struct slot *slot)
{
    struct redis_name room;
    kv_slice bytes;
    if (slot->child != NULL) {
        return slot->child == &absent ? NULL : slot->child;
    }
    const struct redis_wanted page = {page_of(tree, slot, &room),
                                      node->height == 1 ? slot->weight : REDIS_PAGE_BYTES};
    if (!redis_pager_find(tree->home->pager, page, &bytes)) {
        slot->child = &absent;
        return NULL;
    }
    struct wire_reader reader = wire_reader_of(bytes);
    struct redis_node *child = decode(tree, &reader);
    if (wire_reader_finish(&reader) != STATUS_OK || child->height + 1 != node->height ||
        child->count != slot->count || child->weight != slot->weight) {
        redis_pager_leave(tree->home->pager, REDIS_PAGES_BROKEN);
    }
    slot->child = child;
    return child;
}

/* Load or want the pages with the ranks from `low` to before `high`; `at`: the node's first
 * rank. */
static void read_ahead(struct redis_tree *tree, struct redis_node *node, size_t at, size_t low,
                       size_t high)
{
    for (size_t i = 0; node->height > 0 && i < node->used && at < high; i++) {
        struct redis_node *child =
            at + node->slots[i].count > low ? load(tree, node, &node->slots[i]) : NULL;
        if (child != NULL) {
            read_ahead(tree, child, at, low, high);
        }
        at += node->slots[i].count;
    }
}

/* Return how many items to read on each side of a missing page. */
static size_t reach_of(const struct redis_tree *tree)
{
    const uint32_t shift = 2 * (tree->home->pager->fetches - EXACT_FETCHES + 1);
    const size_t by_fetches = (size_t)1 << MIN(shift, READ_AHEAD_SHIFT_MAX);
    const size_t by_use = tree->used_items * tree->used_leaves / READ_AHEAD_LEAVES;
    const size_t by_bytes = READ_AHEAD_BYTES_MAX / (tree->root->weight / tree->root->count + 1);
    return MIN(by_fetches, MIN(by_use, by_bytes));
}

/* As load, but it leaves if the page is wanted. `at` is the child's first rank. */
static struct redis_node *child_of(struct redis_tree *tree, const struct redis_node *node,
                                   struct slot *slot, size_t at)
{
    struct redis_pager *pager = tree->home->pager;
    const bool known = slot->child == &absent;
    if (slot->child == NULL && node->height == 1) {
        tree->used_leaves++;
        tree->used_items += slot->count;
    }
    struct redis_node *child = load(tree, node, slot);
    if (child != NULL) {
        return child;
    }
    if (!known && pager->fetches >= EXACT_FETCHES) {
        const size_t reach = reach_of(tree);
        read_ahead(tree, tree->root, 0, at < reach ? 0 : at - reach, at + slot->count + reach);
    }
    redis_pager_leave(pager, /* error */ NULL);
}

static void add_row(const struct redis_tree *tree, struct redis_rows *rows, const struct slot *slot,
                    kv_slice bytes)
{
    struct redis_pager *pager = tree->home->pager;
    struct redis_name room;
    struct redis_row *row = redis_pager_resize(pager, NULL, sizeof *row);
    *row = (struct redis_row){rows->first, redis_pager_keep(pager, page_of(tree, slot, &room)),
                              redis_pager_keep(pager, bytes)};
    rows->first = row;
    rows->count++;
    rows->bytes += row->name.size + bytes.size;
}

static void drop_page(const struct redis_tree *tree, struct slot *slot)
{
    if (slot->item.value.size > 0) {
        add_row(tree, &tree->home->dropped, slot, (kv_slice){0});
        slot->item.value = (kv_slice){0};
    }
}

static void drop_subtree(const struct redis_tree *tree, struct slot *slot, uint32_t height)
{
    const bool loaded = is_loaded(slot);
    drop_page(tree, slot);
    tree->home->has_garbage = tree->home->has_garbage || (height > 0 && !loaded);
    for (size_t i = 0; height > 0 && loaded && i < slot->child->used; i++) {
        drop_subtree(tree, &slot->child->slots[i], height - 1);
    }
}

static void touch(struct redis_tree *tree, struct redis_node *node)
{
    for (size_t i = 0; node != NULL && node->height > 0 && i < node->used; i++) {
        touch(tree, child_of(tree, node, &node->slots[i], 0));
        drop_page(tree, &node->slots[i]);
    }
}

void redis_tree_touch(struct redis_tree *tree)
{
    touch(tree, tree->root);
}

static bool is_beside(struct redis_placement placement, kv_slice key, kv_slice name)
{
    return placement.partition_of == NULL || placement.partition_of(placement.map, name) ==
                                                 placement.partition_of(placement.map, key);
}

uint64_t redis_draw_generation(struct redis_placement placement, kv_slice key, uint64_t random)
{
    struct redis_name room;
    for (int i = 0;
         i < DRAWS_MAX && !is_beside(placement, key, redis_record_name(key, random, &room)); i++) {
        random += 2; /* An odd number stays odd, so it never becomes 0. */
    }
    return random;
}

/* [GT45] Change the nonce of an id until its page is in the key's partition. */
static void draw_id(const struct redis_home *home, uint8_t id[REDIS_PAGE_ID_BYTES])
{
    uint8_t *nonce = id + sizeof home->epoch;
    struct redis_name room;
    for (int i = 0; i < DRAWS_MAX && home->together; i++) {
        const kv_slice name = redis_page_name(home->key, home->generation,
                                              kv_slice_of(id, REDIS_PAGE_ID_BYTES), &room);
        if (is_beside(home->pager->placement, home->key, name)) {
            return;
        }
        redis_store_64(nonce, redis_load_64(nonce) + 1);
    }
}

static bool write_children(struct redis_tree *tree, struct redis_node *node, struct kv_buffer *room)
{
    struct redis_home *home = tree->home;
    for (size_t i = 0; node->height > 0 && i < node->used; i++) {
        struct slot *slot = &node->slots[i];
        uint8_t id[REDIS_PAGE_ID_BYTES];
        if (slot->item.value.size > 0) {
            continue;
        }
        KV_ASSERT(is_loaded(slot)); /* PT1: only a changed node lacks an id */
        if (!write_children(tree, slot->child, room)) {
            return false;
        }
        kv_buffer_clear(room);
        encode(tree, slot->child, room);
        if (room->size > KV_VALUE_BYTES_MAX) {
            return false;
        }
        const uint32_t index = htobe32((uint32_t)home->written.count);
        redis_store_64(id, home->epoch);
        redis_store_64(id + sizeof home->epoch, home->nonce);
        memcpy(id + sizeof id - sizeof index, &index, sizeof index);
        draw_id(home, id);
        slot->item.value = redis_pager_keep(home->pager, kv_slice_of(id, sizeof id));
        add_row(tree, &home->written, slot, kv_buffer_slice(room));
    }
    return true;
}

bool redis_tree_write(struct redis_tree *tree, struct kv_buffer *head)
{
    struct kv_buffer room = {0};
    if (tree->root == NULL) {
        wire_pack_nil(head);
        return true;
    }
    const bool fits = write_children(tree, tree->root, &room);
    kv_buffer_close(&room);
    encode(tree, tree->root, head);
    return fits;
}

void redis_tree_read(struct redis_tree *tree, struct wire_reader *head)
{
    tree->root = wire_read_nil(head) ? NULL : decode(tree, head);
    wire_reader_require(head, tree->root == NULL || tree->root->used > 0);
}

static void list_pages(struct redis_tree *tree, struct redis_node *node, struct kv_buffer *ids)
{
    for (size_t i = 0; node != NULL && node->height > 0 && i < node->used; i++) {
        kv_buffer_append(ids, node->slots[i].item.value.data, REDIS_PAGE_ID_BYTES);
        if (node->height > 1) {
            list_pages(tree, load(tree, node, &node->slots[i]), ids);
        }
    }
}

void redis_tree_list_pages(struct redis_tree *tree, struct kv_buffer *ids)
{
    list_pages(tree, tree->root, ids);
}

/* ---- Searching ---- */

double redis_tree_hash(kv_slice name)
{
    return (double)((XXH3_64bits(name.data, name.size) >> (64 - HASH_BITS)) + 1);
}

/* Return the item's sort key in this tree. */
static struct redis_item key_of(const struct redis_tree *tree, struct redis_item item)
{
    if (tree->order == REDIS_BY_HASH) {
        item.score = redis_tree_hash(item.name);
    } else if (tree->order != REDIS_BY_SCORE) {
        item.score = 0;
    }
    return item;
}

static int compare(struct redis_item a, struct redis_item b)
{
    if (a.score != b.score) {
        return a.score < b.score ? -1 : 1;
    }
    return kv_slice_compare(a.name, b.name);
}

/* In a leaf, the first slot that is not below the key. Otherwise the slot whose child it belongs
 * in. */
static size_t slot_for(const struct redis_tree *tree, const struct redis_node *node,
                       struct redis_item key)
{
    const bool inner = node->height > 0;
    size_t low = inner ? 1 : 0, high = node->used;
    while (low < high) {
        const size_t middle = (low + high) / 2;
        const struct redis_item item = node->slots[middle].item;
        if (inner ? compare(item, key) <= 0 : compare(key_of(tree, item), key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return inner ? low - 1 : low;
}

/* The slot of an inner node that has the rank `at`, or the last one. *first: the node's first rank,
 * then the slot's. */
static size_t slot_at(const struct redis_node *node, size_t at, size_t *first)
{
    size_t i = 0;
    for (; i + 1 < node->used && at >= *first + node->slots[i].count; i++) {
        *first += node->slots[i].count;
    }
    return i;
}

static size_t count_before(const struct redis_node *node, size_t slot)
{
    size_t count = 0;
    for (size_t i = 0; i < slot; i++) {
        count += node->slots[i].count;
    }
    return count;
}

struct redis_item redis_tree_at(struct redis_tree *tree, size_t at)
{
    if (at >= redis_tree_count(tree)) { /* the trees of a sorted set disagree */
        redis_pager_leave(tree->home->pager, REDIS_PAGES_BROKEN);
    }
    if (tree->leaf == NULL || at < tree->leaf_at || at >= tree->leaf_at + tree->leaf->used) {
        struct redis_node *node = tree->root;
        size_t first = 0;
        while (node->height > 0) {
            struct slot *slot = &node->slots[slot_at(node, at, &first)];
            node = child_of(tree, node, slot, first);
        }
        tree->leaf = node;
        tree->leaf_at = first;
    }
    return tree->leaf->slots[at - tree->leaf_at].item;
}

size_t redis_tree_rank(struct redis_tree *tree, double score, kv_slice name)
{
    const struct redis_item key = {.name = name, .score = score};
    struct redis_node *node = tree->root;
    size_t first = 0;
    if (node == NULL) {
        return 0;
    }
    while (node->height > 0) {
        const size_t i = slot_for(tree, node, key);
        first += count_before(node, i);
        node = child_of(tree, node, &node->slots[i], first);
    }
    tree->leaf = node;
    tree->leaf_at = first;
    return first + slot_for(tree, node, key);
}

bool redis_tree_find(struct redis_tree *tree, struct redis_item *item, size_t *ret_at)
{
    const size_t at = redis_tree_rank(tree, key_of(tree, *item).score, item->name);
    if (tree->root == NULL || at == tree->leaf_at + tree->leaf->used ||
        !kv_slice_equal(redis_tree_at(tree, at).name, item->name)) {
        return false;
    }
    *item = redis_tree_at(tree, at);
    *ret_at = at;
    return true;
}

/* ---- Changing ---- */

/* The shortest key that is above `left` and not above `right`. */
static struct redis_item bound_between(const struct redis_tree *tree, struct redis_item left,
                                       struct redis_item right)
{
    size_t size = 0;
    left = key_of(tree, left);
    right = key_of(tree, right);
    if (tree->order != REDIS_BY_POSITION && left.score == right.score) {
        while (size < left.name.size && size < right.name.size &&
               left.name.data[size] == right.name.data[size]) {
            size++;
        }
        if (size < right.name.size) {
            size++;
        }
    }
    right.name.size = size;
    return right;
}

/* Halve a changed child until its parts fit into pages, or cannot be halved. */
static void split(struct redis_tree *tree, struct redis_node *node, size_t i)
{
    struct redis_node *left = node->slots[i].child;
    if (left->used < (left->height == 0 ? 2 : 4) || !exceeds_page(left)) {
        return;
    }
    const size_t half = left->used / 2;
    struct redis_node *right = node_new(tree, left->height);
    const struct redis_item bound =
        left->height > 0 ? left->slots[half].item
                         : bound_between(tree, left->slots[half - 1].item, left->slots[half].item);
    reserve(tree, right, left->used - half + 1);
    for (size_t from = half; from < left->used; from++) {
        insert_slot(tree, right, right->used, left->slots[from]);
    }
    remove_slots(left, half, right->used);
    reserve(tree, left, half + 1);
    recount(node, &node->slots[i]);
    insert_slot(tree, node, i + 1, slot_over(right, bound));
    split(tree, node, i + 1);
    split(tree, node, i);
}

static void grow(struct redis_tree *tree)
{
    while (exceeds_page(tree->root)) {
        struct redis_node *root = node_new(tree, tree->root->height + 1);
        insert_slot(tree, root, 0, slot_over(tree->root, (struct redis_item){0}));
        split(tree, root, 0);
        tree->root = root;
    }
    tree->leaf = NULL;
}

static void put(struct redis_tree *tree, struct redis_node *node, size_t first, size_t at,
                struct redis_item item)
{
    const bool ordered = tree->order != REDIS_BY_POSITION;
    size_t i = ordered ? slot_for(tree, node, key_of(tree, item)) : at - first;
    if (node->height == 0) {
        if (ordered && i < node->used && kv_slice_equal(node->slots[i].item.name, item.name)) {
            remove_slots(node, i, 1);
        }
        insert_slot(tree, node, i, slot_of(tree, item));
        return;
    }
    if (ordered) {
        first += count_before(node, i);
    } else {
        i = slot_at(node, at, &first);
    }
    put(tree, child_of(tree, node, &node->slots[i], first), first, at, item);
    drop_page(tree, &node->slots[i]);
    recount(node, &node->slots[i]);
    split(tree, node, i);
}

void redis_tree_put(struct redis_tree *tree, size_t at, struct redis_item item)
{
    redis_pager_check(tree->home->pager);
    if (tree->root == NULL) {
        tree->root = node_new(tree, 0);
    }
    put(tree, tree->root, 0, at, item);
    grow(tree);
}

void redis_tree_fill(struct redis_tree *tree, const struct redis_item *items, size_t count)
{
    KV_ASSERT(tree->root == NULL);
    if (count == 0) {
        return;
    }
    tree->root = node_new(tree, 0);
    reserve(tree, tree->root, count + 1);
    for (size_t i = 0; i < count; i++) {
        insert_slot(tree, tree->root, i, slot_of(tree, items[i]));
    }
    grow(tree);
}

static void cut(struct redis_tree *tree, struct redis_node *node, size_t at, size_t count)
{
    size_t first = 0;
    if (node->height == 0) {
        remove_slots(node, at, count);
        return;
    }
    size_t i = slot_at(node, at, &first);
    for (at -= first; count > 0; at = 0) {
        struct slot *slot = &node->slots[i];
        const size_t part = count < slot->count - at ? count : slot->count - at;
        count -= part;
        if (part == slot->count) {
            drop_subtree(tree, slot, node->height - 1);
            remove_slots(node, i, 1);
        } else {
            KV_ASSERT(is_loaded(slot)); /* PT2: it must not leave now */
            cut(tree, slot->child, at, part);
            drop_page(tree, slot);
            recount(node, slot);
            i++;
        }
    }
}

void redis_tree_remove(struct redis_tree *tree, size_t at, size_t count)
{
    if (count == 0) {
        return;
    }
    (void)redis_tree_at(tree, at);
    (void)redis_tree_at(tree, at + count - 1);
    struct redis_node *root = tree->root;
    cut(tree, root, at, count);
    while (root->height > 0 && root->used == 1 && is_loaded(&root->slots[0]) &&
           !exceeds_page(root->slots[0].child)) {
        drop_page(tree, &root->slots[0]);
        root = root->slots[0].child;
    }
    tree->root = root->used == 0 ? NULL : root;
    tree->leaf = NULL;
}
