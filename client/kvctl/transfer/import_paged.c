/* SPDX-License-Identifier: Apache-2.0 */
/* import_paged: pages are found by their generation and id. A collection whose head was renamed in
 * the file is therefore stored under its new name. The key decides only among pages that share
 * both, as do those of collections that a gateway up to version 0.4 has created in one commit. */
#include "client/kvctl/transfer/import_paged.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <uthash.h>
#include <xxhash.h>

#include "client/format/reserved.h"
#include "client/collections/collection.h"
#include "client/collections/record.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/cli/target.h"
#include "client/collections/paged.h"
#include "client/kvctl/transfer/key_text.h"

/* These limit the pages of one TXN. One more page and the head must still fit into a command. */
#define TXN_PAGES_MAX 256
#define TXN_BYTES_MAX ((size_t)1024 * 1024)

/* The other steps of a TXN: the record, the head and its expiry. */
#define TXN_STEPS_MAX (TXN_PAGES_MAX + 3)

/* A sweeper revokes a generation whose writer has stalled for a minute. The import starts over. */
#define ATTEMPTS_MAX 3

struct spooled {
    uint64_t offset;
    uint32_t size;
};

/* A record has the id 0, which no page has. */
struct page {
    uint64_t generation;
    uint64_t owner; /* a hash of the database and key in its name */
    uint8_t id[REDIS_PAGE_ID_BYTES];
    bool used;
    struct spooled bytes;
};

struct paged_head {
    UT_hash_handle hh;
    uint64_t line, item;
    uint32_t ttl_ms;
    int64_t expires_at_ms;
    struct spooled bytes;
    size_t key_size;
    uint8_t key[];
};

static const uint8_t record_id[REDIS_PAGE_ID_BYTES];

/* ---- The temporary file ---- */

static FILE *open_spool(void)
{
    const char *directory = getenv("TMPDIR");
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/kvctl-import-XXXXXX",
                   directory == NULL || directory[0] == '\0' ? "/tmp" : directory);
    const int descriptor = mkostemp(path, O_CLOEXEC);
    if (descriptor < 0) {
        return NULL;
    }
    (void)unlink(path);
    return fdopen(descriptor, "w+");
}

static struct spooled spool(struct paged_import *import, kv_slice bytes)
{
    const struct spooled place = {import->spool_bytes, (uint32_t)bytes.size};
    if (import->error != 0 || bytes.size == 0) {
        return place;
    }
    if (import->spool == NULL) {
        import->spool = open_spool();
    }
    if (import->spool == NULL || fwrite(bytes.data, 1, bytes.size, import->spool) != bytes.size) {
        import->error = errno;
    }
    import->spool_bytes += bytes.size;
    return place;
}

/* Append spooled bytes. After a failure import->error is set, and they are zeros. */
static void unspool(struct paged_import *import, struct spooled place, struct kv_buffer *bytes)
{
    kv_buffer_reserve(bytes, place.size + 1);
    uint8_t *room = memset(bytes->data + bytes->size, 0, place.size);
    bytes->size += place.size;
    if (import->error != 0 || place.size == 0) {
        return;
    }
    errno = EIO; /* for a read that is cut short */
    if (fflush(import->spool) != 0 ||
        pread(fileno(import->spool), room, place.size, (off_t)place.offset) != place.size) {
        import->error = errno;
    }
}

/* ---- Taking rows ---- */

static void take_page(struct paged_import *import, const struct rows_row *row, const uint8_t *id)
{
    struct page page = {.generation = redis_load_64(row->key.data + REDIS_DATABASE_FRONT),
                        .bytes = spool(import, kv_buffer_slice(&row->value))};
    const size_t front = id == record_id ? REDIS_RECORD_FRONT : REDIS_PAGE_FRONT;
    page.owner = XXH3_64bits_withSeed(row->key.data + front, row->key.size - front,
                                      row->key.data[REDIS_DATABASE_FRONT - 1]);
    memcpy(page.id, id, sizeof page.id);
    kv_buffer_append(&import->pages, &page, sizeof page);
    import->unused++;
}

static void take_head(struct paged_import *import, const struct rows_row *row)
{
    struct paged_head *head = kv_alloc(sizeof *head + row->key.size);
    *head = (struct paged_head){.line = row->line,
                                .item = row->item,
                                .ttl_ms = row->ttl_ms,
                                .expires_at_ms = row->expires_at_ms,
                                .bytes = spool(import, kv_buffer_slice(&row->value)),
                                .key_size = row->key.size};
    memcpy(head->key, row->key.data, row->key.size);
    HASH_ADD_KEYPTR(hh, import->heads, head->key, (unsigned)head->key_size, head);
}

static void forget_head(struct paged_import *import, struct paged_head *head)
{
    HASH_DELETE(hh, import->heads, head);
    kv_free(head);
}

bool paged_import_take(struct paged_import *import, const struct rows_row *row)
{
    struct paged_head *earlier = NULL;
    HASH_FIND(hh, import->heads, row->key.data, (unsigned)row->key.size, earlier);
    if (earlier != NULL) {
        import->replaced++;
        if (import->if_absent) {
            return true;
        }
        forget_head(import, earlier);
    }
    switch (redis_row_kind_of(kv_buffer_slice(&row->key), kv_buffer_slice(&row->value))) {
    case REDIS_ROW_PLAIN:
        return false;
    case REDIS_ROW_HEAD:
        take_head(import, row);
        break;
    case REDIS_ROW_RECORD:
        take_page(import, row, record_id);
        break;
    case REDIS_ROW_PAGE:
        take_page(import, row, row->key.data + REDIS_RECORD_FRONT);
        break;
    case REDIS_ROW_TRANSIENT:
        import->unused++;
        break;
    }
    return true;
}

/* ---- Finding pages ---- */

struct collection {
    struct paged_import *import;
    const struct paged_head *head;
    kv_slice key;
    struct kv_buffer head_bytes;
    struct kv_buffer page_bytes; /* holds the last inner page, or the pages of a TXN */
    struct redis_paged paged;    /* as the file has it */
};

static int compare_ids(const void *left, const void *right)
{
    const struct page *a = left, *b = right;
    if (a->generation != b->generation) {
        return a->generation < b->generation ? -1 : 1;
    }
    return memcmp(a->id, b->id, sizeof a->id);
}

static int compare_pages(const void *left, const void *right)
{
    const struct page *a = left, *b = right;
    const int order = compare_ids(a, b);
    return order != 0 ? order : (a->owner > b->owner) - (a->owner < b->owner);
}

/* Return true if another key has a page with the same generation and id. `pages` is sorted. */
static bool is_ambiguous(const struct page *pages, size_t count, const struct page *page)
{
    const struct page *first = page, *last = page;
    while (first > pages && compare_ids(first - 1, page) == 0) {
        first--;
    }
    while (last + 1 < pages + count && compare_ids(last + 1, page) == 0) {
        last++;
    }
    return first->owner != last->owner;
}

/* NULL: the file does not have it. */
static struct page *find_page(const struct collection *collection, uint64_t generation,
                              const uint8_t *id)
{
    struct paged_import *import = collection->import;
    struct page *pages = (struct page *)import->pages.data;
    const kv_slice key = redis_user_key(collection->key);
    const size_t count = import->pages.size / sizeof(struct page);
    struct page wanted = {
        .generation = generation,
        .owner = XXH3_64bits_withSeed(key.data, key.size, redis_database_of(collection->key))};
    if (count == 0) {
        return NULL;
    }
    if (!import->sorted) {
        qsort(import->pages.data, count, sizeof wanted, compare_pages);
        import->sorted = true;
    }
    memcpy(wanted.id, id, sizeof wanted.id);
    struct page *page = bsearch(&wanted, pages, count, sizeof wanted, compare_pages);
    if (page != NULL) {
        return page;
    }
    page = bsearch(&wanted, pages, count, sizeof wanted, compare_ids);
    return page == NULL || is_ambiguous(pages, count, page) ? NULL : page;
}

static struct page *page_at(const struct collection *collection, size_t index)
{
    return find_page(collection, collection->paged.generation,
                     collection->paged.ids.data + index * REDIS_PAGE_ID_BYTES);
}

static bool read_page(void *context, kv_slice name, kv_slice *ret)
{
    struct collection *collection = context;
    const struct page *page = find_page(collection, redis_load_64(name.data + REDIS_DATABASE_FRONT),
                                        name.data + REDIS_RECORD_FRONT);
    if (page == NULL) {
        return false;
    }
    kv_buffer_clear(&collection->page_bytes);
    unspool(collection->import, page->bytes, &collection->page_bytes);
    *ret = kv_buffer_slice(&collection->page_bytes);
    return true;
}

static bool is_whole(struct collection *collection)
{
    bool whole = redis_paged_list(collection->key, kv_buffer_slice(&collection->head_bytes),
                                  read_page, collection, &collection->paged);
    for (size_t i = 0; whole && i < redis_paged_count(&collection->paged); i++) {
        whole = page_at(collection, i) != NULL;
    }
    return whole;
}

/* Returns 1 if this is the row's first use. */
static uint64_t use(struct paged_import *import, struct page *page)
{
    if (page == NULL || page->used) {
        return 0;
    }
    page->used = true;
    import->unused--;
    return 1;
}

/* Returns how many rows of the file belong to the head. */
static uint64_t use_pages(const struct collection *collection)
{
    struct paged_import *import = collection->import;
    uint64_t rows = use(import, find_page(collection, collection->paged.generation, record_id));
    for (size_t i = 0; i < redis_paged_count(&collection->paged); i++) {
        rows += use(import, page_at(collection, i));
    }
    return rows;
}

/* ---- Writing ---- */

/* One attempt at a collection. */
struct writing {
    struct collection *collection;
    uint64_t generation, epoch;
    struct redis_pager pager;
    kv_slice head;
    const struct redis_row
        *renamed;   /* the next page; NULL: pages are written as the file has them */
    size_t written; /* pages */
    bool staged;    /* the record exists, with the value `before` */
    struct redis_name record_name;
    struct gate_record before, after;
    struct redis_name page_names[TXN_PAGES_MAX];
    kv_step steps[TXN_STEPS_MAX];
    uint32_t step_count;
};

static void add_step(struct writing *writing, kv_step step)
{
    writing->steps[writing->step_count++] = step;
}

static uint32_t partition_of(const void *client, kv_slice key)
{
    return kv_client_partition_of(client, format_bytes(key));
}

/* [GT45] Give the pages of a small collection ids that put them into its key's partition. */
static void rename_pages(void *context)
{
    struct writing *writing = context;
    struct collection *collection = writing->collection;
    struct redis_pager *pager = &writing->pager;
    struct redis_collection *items = redis_collection_open(pager, collection->key, writing->head);
    if (items == NULL || redis_weight(items) > REDIS_TOGETHER_BYTES_MAX) {
        return;
    }
    for (size_t i = 0; i < redis_paged_count(&collection->paged); i++) {
        const struct page *page = page_at(collection, i);
        struct redis_name room;
        const kv_slice name = redis_page_name(collection->key, writing->generation,
                                              kv_slice_of(page->id, sizeof page->id), &room);
        kv_buffer_clear(&collection->page_bytes);
        unspool(collection->import, page->bytes, &collection->page_bytes);
        (void)redis_cache_add(pager->cache, name, kv_buffer_slice(&collection->page_bytes),
                              &pager->pins);
    }
    for (int i = 0; i < REDIS_TREES; i++) {
        redis_tree_touch(&items->trees[i]);
    }
    const kv_slice head = redis_collection_seal(items, /* nonce */ writing->generation);
    /* Only a head that no gateway has written can change its shape here. */
    if (!items->born && items->home.written.count == redis_paged_count(&collection->paged)) {
        writing->head = head;
        writing->epoch = items->home.epoch;
        writing->renamed = items->home.written.first;
    }
}

static void prepare(struct writing *writing)
{
    const struct collection *collection = writing->collection;
    redis_head_set_generation(collection->head_bytes.data, writing->generation);
    writing->head = kv_buffer_slice(&collection->head_bytes);
    writing->epoch = collection->paged.epoch;
    (void)redis_pager_try(&writing->pager, rename_pages, writing);
}

/* Begin a TXN with the next pages. */
static void add_pages(struct writing *writing)
{
    struct collection *collection = writing->collection;
    struct kv_buffer *bytes = &collection->page_bytes;
    kv_buffer_clear(bytes);
    /* The steps point into the buffer, so it must not move while it fills. */
    kv_buffer_reserve(bytes, TXN_BYTES_MAX + KV_VALUE_BYTES_MAX + 1);
    writing->step_count = 0;
    while (writing->written < redis_paged_count(&collection->paged) &&
           writing->step_count < TXN_PAGES_MAX && bytes->size < TXN_BYTES_MAX) {
        const struct page *page = page_at(collection, writing->written++);
        const struct redis_row *row = writing->renamed;
        if (row != NULL) {
            kv_buffer_append(bytes, row->bytes.data, row->bytes.size); /* for the TXN's size */
            add_step(writing,
                     kv_step_of(KV_STEP_PUT, format_bytes(row->name), format_bytes(row->bytes)));
            writing->renamed = row->next;
            continue;
        }
        const kv_slice name = redis_page_name(collection->key, writing->generation,
                                              kv_slice_of(page->id, sizeof page->id),
                                              &writing->page_names[writing->step_count]);
        const kv_bytes value = kv_bytes_of(bytes->data + bytes->size, page->bytes.size);
        unspool(collection->import, page->bytes, bytes);
        add_step(writing, kv_step_of(KV_STEP_PUT, format_bytes(name), value));
    }
}

static void add_head(struct writing *writing)
{
    const struct collection *collection = writing->collection;
    const kv_bytes key = format_bytes(collection->key);
    const kv_step_code put = collection->import->if_absent ? KV_STEP_PUT_IF_ABSENT : KV_STEP_PUT;
    add_step(writing, kv_step_of(put, key, format_bytes(writing->head)));
    if (collection->head->expires_at_ms != 0) {
        add_step(writing, kv_step_number(KV_STEP_END, key, collection->head->expires_at_ms));
    } else if (collection->head->ttl_ms != 0) {
        add_step(writing, kv_step_number(KV_STEP_LAST, key, collection->head->ttl_ms));
    }
}

static uint64_t unix_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Add the record, and execute the TXN. KV_CONFLICT: a sweeper has revoked the generation. */
static kv_status commit(struct writing *writing, enum gate_record_state state, uint64_t number)
{
    const struct collection *collection = writing->collection;
    const kv_bytes name = format_bytes(
        redis_record_name(collection->key, writing->generation, &writing->record_name));
    const kv_step guard =
        kv_step_of(KV_GUARD_EQ, name, kv_bytes_of(&writing->before, sizeof writing->before));
    add_step(writing,
             kv_step_of(KV_STEP_PUT, name, gate_record_of(state, number, &writing->after)));
    const kv_op op = {.code = KV_OP_TXN,
                      .guards = &guard,
                      .guard_count = writing->staged ? 1 : 0,
                      .steps = writing->steps,
                      .step_count = writing->step_count,
                      .policy = KV_POLICY_EXCHANGE};
    kv_result *result = NULL;
    kv_status status = kvctl_execute(collection->import->client, &op, &result);
    if (status == KV_OK && kv_result_number(result) != 1) {
        status = KV_CONFLICT;
    }
    kv_result_free(result);
    writing->before = writing->after;
    writing->staged = true;
    return status;
}

/* Each TXN renews the record, so a collection of any size stays within the sweepers' minute. They
 * delete what an attempt leaves behind. */
static kv_status write_generation(struct writing *writing)
{
    const struct collection *collection = writing->collection;
    kv_status status = KV_OK;
    while (status == KV_OK) {
        add_pages(writing);
        if (collection->import->error != 0 || kvctl_interrupted()) {
            return KV_CLOSED;
        }
        if (writing->written == redis_paged_count(&collection->paged)) {
            add_head(writing);
            return commit(writing, GATE_RECORD_LIVE, writing->epoch);
        }
        status = commit(writing, GATE_RECORD_STAGING, unix_ms());
    }
    return status;
}

/* The generation of the file is never used. The cluster may have it too, in another state or while
 * a sweeper deletes it. */
static kv_status write_collection(struct collection *collection)
{
    struct writing *writing = kv_alloc(sizeof *writing);
    kv_client *client = collection->import->client;
    const struct redis_placement placement = {partition_of, client};
    kv_status status = KV_CONFLICT;
    if (partition_of(client, collection->key) == 0) { /* any request fetches the cluster map */
        (void)kv_execute(client,
                         &(kv_op){.code = KV_OP_WHERE, .key = format_bytes(collection->key)}, NULL);
    }
    for (int attempt = 0; attempt < ATTEMPTS_MAX && status == KV_CONFLICT; attempt++) {
        *writing = (struct writing){
            .collection = collection,
            .pager = {.cache = redis_cache_new(REDIS_PAGER_BYTES_MAX), .placement = placement}};
        randombytes_buf(&writing->generation, sizeof writing->generation);
        writing->generation |= 1;
        writing->generation =
            redis_draw_generation(placement, collection->key, writing->generation);
        prepare(writing);
        status = write_generation(writing);
        redis_pager_close(&writing->pager);
        redis_cache_destroy(&writing->pager.cache);
    }
    kv_free(writing);
    return status;
}

/* Return true if the cluster has this very head, as when a file goes back to where it came from. */
static bool is_stored(const struct collection *collection)
{
    const kv_op get = {.code = KV_OP_GET, .key = format_bytes(collection->key)};
    kv_client *client = collection->import->client;
    kv_result *result = NULL;
    bool stored = client != NULL && kvctl_execute(client, &get, &result) == KV_OK;
    if (stored && !collection->import->if_absent) {
        const kv_bytes value = kv_result_value(result, 0);
        stored = kv_slice_equal(kv_slice_of(value.data, value.size),
                                kv_buffer_slice(&collection->head_bytes));
    }
    kv_result_free(result);
    return stored;
}

static void refuse(const struct collection *collection, const char *why, struct paged_outcome *ret)
{
    ret->status = KV_INVALID;
    (void)snprintf(ret->why, sizeof ret->why, "key %s is a large Redis collection, but %s",
                   kvctl_key_text_of(collection->key).text, why);
}

static void store(struct collection *collection, struct paged_outcome *ret)
{
    struct paged_import *import = collection->import;
    unspool(import, collection->head->bytes, &collection->head_bytes);
    const bool whole = is_whole(collection);
    ret->rows += use_pages(collection);
    if (whole && import->client != NULL) {
        ret->status = write_collection(collection);
    }
    if (import->error != 0) {
        char why[160];
        (void)snprintf(why, sizeof why,
                       "its temporary file failed: %s; set TMPDIR to a directory with room",
                       strerror(import->error));
        refuse(collection, why, ret);
    } else if (ret->status == KV_CONFLICT) {
        refuse(collection,
               "a gateway kept deleting its pages; check that this machine's clock is right", ret);
    } else if (!whole && is_stored(collection)) {
        ret->status = import->if_absent ? KV_EXISTS : KV_OK;
    } else if (!whole) {
        refuse(collection,
               "the file lacks some of its pages; export it again with this version of kvctl", ret);
    }
}

bool paged_import_store_next(struct paged_import *import, struct paged_outcome *ret)
{
    struct paged_head *head = import->heads;
    if (head == NULL) {
        return false;
    }
    struct collection collection = {
        .import = import, .head = head, .key = kv_slice_of(head->key, head->key_size)};
    *ret = (struct paged_outcome){.line = head->line, .item = head->item, .rows = 1};
    store(&collection, ret);
    kv_buffer_close(&collection.head_bytes);
    kv_buffer_close(&collection.page_bytes);
    kv_buffer_close(&collection.paged.ids);
    forget_head(import, head);
    return true;
}

void paged_import_close(struct paged_import *import)
{
    struct paged_head *head = import->heads;
    HASH_CLEAR(hh, import->heads);
    while (head != NULL) {
        struct paged_head *next = head->hh.next;
        kv_free(head);
        head = next;
    }
    if (import->spool != NULL) {
        (void)fclose(import->spool);
    }
    kv_buffer_close(&import->pages);
}
