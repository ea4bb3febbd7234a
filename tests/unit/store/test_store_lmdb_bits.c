/* SPDX-License-Identifier: Apache-2.0 */
/* Each bit of a small file is flipped in turn, beneath an open view. Then every get, scan and
 * checkpoint gives the right answer or an error (Z11, Z12), and nothing crashes (Z10).
 *
 * The file has branches, large records, and free pages with older versions of its rows. By default
 * the test flips every bit that is not in a row's record or a page's gap, and a sample of the
 * others. With the argument "all" it flips each bit of each page in use, which takes minutes. */
/* Tests Z11 and Z12 of store_lmdb.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "partition/store/store_internal.h"
#include "partition/store/store_lmdb_page.h"
#include "tests/support/lmdb_fixture.h"

#define MAP_BYTES   (UINT64_C(1) << 26)
#define KEYS        24
#define VALUE_BYTES 400
#define LARGE_BYTES 3000
#define SAMPLE_BITS 509

static bool flips_all;

struct bits {
    struct lmdb_fixture *fixture;
    struct store *changed; /* the first store after the checkpoint that follows a flip */
    struct store *layer;   /* has that checkpoint's changes frozen */
    struct store_layer frozen;
    struct kv_buffer file;
    int fd;
    uint64_t bit;
};

static void expect(const struct bits *bits, bool holds, const char *what)
{
    if (!holds) {
        fail_msg("page %llu, byte %llu, bit %llu: %s", (unsigned long long)bits->bit / 8 / 4096,
                 (unsigned long long)bits->bit / 8 % 4096, (unsigned long long)bits->bit % 8, what);
    }
}

/* Returns whether the answer was an error. */
static bool check_answer(const struct bits *bits, const struct store_base *base, enum status status,
                         struct kv_map_row *row, const struct kv_map_row *right)
{
    status = status == STATUS_OK ? store_base_read(base, row) : status;
    if (status == STATUS_CORRUPT) {
        return true;
    }
    expect(bits, status == STATUS_OK || status == STATUS_NOT_FOUND || status == STATUS_END,
           status_text(status));
    expect(bits, (status == STATUS_OK) == (right != NULL), "a row is hidden, or has come back");
    expect(bits,
           right == NULL || kv_map_row_hash(row->key, row->value, row->version) == right->hash,
           "a row is wrong");
    return false;
}

/* Returns whether any answer was an error. The keys with odd numbers are absent. */
static bool check_table(const struct bits *bits, struct store_lmdb_view *view, uint32_t table,
                        struct store *plain)
{
    const struct store_base base = store_lmdb_view_base(view, table);
    struct store_cursor cursor;
    struct kv_map_row row, right;
    char text[FIXTURE_KEY_BYTES];
    bool failed = false;
    for (uint64_t i = 0; i <= 2 * KEYS; i++) {
        const kv_slice key = lmdb_fixture_key(text, i);
        bool has = store_get(plain, key, &right);
        failed |= check_answer(bits, &base, base.ops->get(base.state, key, &row), &row,
                               has ? &right : NULL);
        store_seek(plain, key, &cursor);
        has = store_next(&cursor, &right);
        failed |= check_answer(bits, &base, base.ops->next(base.state, key, i % 2 == 1, &row), &row,
                               has ? &right : NULL);
        has = kv_map_before(plain->live, key, &right);
        failed |= check_answer(bits, &base, base.ops->before(base.state, key, &row), &row,
                               has ? &right : NULL);
    }
    store_seek(plain, (kv_slice){0}, &cursor);
    row.key = (kv_slice){0};
    for (bool has = true; has;) {
        has = store_next(&cursor, &right);
        if (check_answer(bits, &base, base.ops->next(base.state, row.key, true, &row), &row,
                         has ? &right : NULL)) {
            return true;
        }
    }
    return failed;
}

/* A walk must find whatever a read has found, or the replica would not be rebuilt. */
static void check_view(const struct bits *bits, struct store_lmdb_view *view, struct store *first)
{
    struct store_lmdb_walk walk;
    bool failed = check_table(bits, view, 0, first);
    failed |= check_table(bits, view, 1, bits->fixture->plain[1]);
    expect(bits, !failed || store_lmdb_view_walk(view, &walk) == STATUS_CORRUPT,
           "a walk finds nothing");
}

static bool is_intact(struct store_lmdb *lmdb, uint64_t generation)
{
    struct store_lmdb_view *view = NULL;
    struct store_lmdb_walk walk;
    const bool intact = store_lmdb_view_new(lmdb, &view) == STATUS_OK &&
                        store_lmdb_view_generation(view) == generation &&
                        store_lmdb_view_walk(view, &walk) == STATUS_OK;
    store_lmdb_view_destroy(&view);
    return intact;
}

static void check_checkpoint(const struct bits *bits, struct store_lmdb *lmdb, uint64_t generation)
{
    struct store_lmdb_write *write = NULL;
    struct store_lmdb_view *view = NULL;
    const bool looked_intact = is_intact(lmdb, generation);
    enum status status = store_lmdb_write_new(lmdb, &write);
    if (status == STATUS_OK) {
        store_lmdb_write_layer(write, 0, &bits->frozen);
        store_lmdb_write_blob(write, "engine", kv_slice_of_text("next"));
        status = store_lmdb_write_commit(&write, &generation);
    }
    status = status == STATUS_OK ? store_lmdb_view_new(lmdb, &view) : status;
    if (status == STATUS_OK) {
        check_view(bits, view, bits->changed);
    }
    store_lmdb_view_destroy(&view);
    /* After UNAVAILABLE the node writes a copy. */
    expect(bits,
           status == STATUS_OK || status == STATUS_UNAVAILABLE ||
               (status == STATUS_CORRUPT && !looked_intact),
           "a checkpoint fails for a reason that no check finds");
}

struct rescued {
    const struct bits *bits;
    uint64_t rows, gaps;
};

static void count_rescued(void *context, const struct kv_map_row *row)
{
    struct rescued *rescued = context;
    struct kv_map_row right;
    rescued->rows += row != NULL;
    rescued->gaps += row == NULL;
    expect(rescued->bits,
           row == NULL || (store_get(rescued->bits->fixture->plain[0], row->key, &right) &&
                           right.hash == row->hash),
           "a rescued row is wrong");
}

/* A bit in a leaf or a large record costs that page's rows at most. */
static void check_rescue(const struct bits *bits, struct store_lmdb_view *view)
{
    const uint64_t number = bits->bit / 8 / view->page_bytes;
    const uint8_t *page = bits->file.data + number * view->page_bytes;
    struct rescued rescued = {.bits = bits};
    (void)store_lmdb_rescue(view, 0, count_rescued, &rescued);
    expect(bits, rescued.rows == KEYS || rescued.gaps > 0, "a gap is not named");
    expect(bits,
           store_lmdb_page_header(page).flags == STORE_LMDB_BRANCH ||
               rescued.rows + view->page_bytes / VALUE_BYTES >= KEYS,
           "rows of intact pages are not rescued");
}

static void flip(struct bits *bits)
{
    const struct store_lmdb_options *options = &bits->fixture->options;
    const uint8_t byte = bits->file.data[bits->bit / 8] ^ (uint8_t)(1U << bits->bit % 8);
    struct store_lmdb *lmdb = NULL, *restarted = NULL;
    struct store_lmdb_view *view = NULL;
    assert_int_equal(pwrite(bits->fd, bits->file.data, bits->file.size, 0), bits->file.size);
    assert_int_equal(ftruncate(bits->fd, (off_t)bits->file.size), 0);
    assert_int_equal(store_lmdb_open(options, &lmdb), STATUS_OK);
    assert_int_equal(store_lmdb_view_new(lmdb, &view), STATUS_OK);
    assert_int_equal(pwrite(bits->fd, &byte, 1, (off_t)(bits->bit / 8)), 1);
    check_view(bits, view, bits->fixture->plain[0]);
    check_rescue(bits, view);

    struct store_lmdb_options reading = *options;
    reading.read_only = true;
    const enum status status = store_lmdb_open(&reading, &restarted);
    expect(bits, status == STATUS_OK || status == STATUS_CORRUPT, status_text(status));
    store_lmdb_close(&restarted);

    check_checkpoint(bits, lmdb, store_lmdb_view_generation(view));
    store_lmdb_view_destroy(&view);
    store_lmdb_close(&lmdb);
}

/* Set `ret` to true for the bytes of a page that are not in a row's record or in its gap. */
static void mark_structure(const struct store_lmdb_view *view, uint64_t number, bool *ret)
{
    const uint8_t *page = store_lmdb_page_at(view, number);
    const struct store_lmdb_page header = store_lmdb_page_header(page);
    const bool has_nodes = header.flags == STORE_LMDB_BRANCH || header.flags == STORE_LMDB_LEAF;
    if (number < STORE_LMDB_META_PAGES) {
        memset(ret, true, sizeof(struct store_lmdb_meta));
    }
    if (flips_all && (number < STORE_LMDB_META_PAGES || store_lmdb_page_is_used(view, number))) {
        memset(ret, true, view->page_bytes);
    }
    if (!store_lmdb_page_is_used(view, number) || header.number != number) {
        return;
    }
    memset(ret, true, has_nodes ? header.gap_from : sizeof header);
    for (uint32_t i = 0; has_nodes && sizeof header + 2 * i < header.gap_from; i++) {
        const uint32_t at = store_lmdb_node_offset(page, i);
        struct store_lmdb_node node;
        memcpy(&node, page + at, sizeof node);
        const bool is_row = header.flags == STORE_LMDB_LEAF && node.low >= VALUE_BYTES;
        const size_t record = header.flags == STORE_LMDB_BRANCH     ? 0
                              : node.flags == STORE_LMDB_NODE_LARGE ? sizeof(size_t)
                                                                    : node.low;
        memset(ret + at, true,
               sizeof node + node.key_bytes + (is_row && node.flags == 0 ? 0 : record));
    }
}

static void put(struct store *store, uint64_t i, uint64_t round)
{
    static const uint8_t value[LARGE_BYTES];
    char text[FIXTURE_KEY_BYTES];
    store_put(store, lmdb_fixture_key(text, 2 * i),
              kv_slice_of(value, i == KEYS / 2 ? LARGE_BYTES : VALUE_BYTES),
              (kv_timestamp){{round * KEYS + i + 1}, {3}});
}

/* These changes split one leaf, empty another, and free a large record. */
static void change(struct store *store)
{
    char text[FIXTURE_KEY_BYTES];
    for (uint64_t i = 0; i < KEYS / 3; i++) {
        (void)store_remove(store, lmdb_fixture_key(text, 2 * i));
        put(store, KEYS + i, 9);
    }
    put(store, KEYS / 2, 9);
}

/* Older generations have fewer keys and older versions. */
static void fill(struct bits *bits)
{
    struct lmdb_fixture *fixture = bits->fixture;
    for (uint64_t round = 0; round < 4; round++) {
        for (uint64_t i = 0; i < KEYS; i += round < 3 ? 2 : 1) {
            put(fixture->stores[0], i, round);
            put(fixture->plain[0], i, round);
            put(bits->changed, i, round);
        }
        put(fixture->stores[1], round, 5);
        put(fixture->plain[1], round, 5);
        lmdb_fixture_checkpoint(fixture);
    }
    const struct store_base base = store_lmdb_view_base(fixture->view, 0);
    store_clear(bits->layer, &base);
    change(bits->layer);
    change(bits->changed);
    store_freeze(bits->layer, &bits->frozen);
}

static void after_any_flipped_bit_each_answer_is_right_or_an_error(void **state)
{
    struct bits bits = {
        .fixture = lmdb_fixture_new(1, MAP_BYTES), .changed = store_new(), .layer = store_new()};
    char directory[] = "/dev/shm/kv-test-bits-XXXXXX"; /* on a disk, syncs take all the time */
    char path[96];
    uint64_t flips = 0;
    (void)state;
    fill(&bits);
    const struct store_lmdb_view *view = bits.fixture->view;
    kv_buffer_append(&bits.file, view->map, view->pages * view->page_bytes);
    bool *is_structure = kv_alloc_zero(bits.file.size, sizeof(bool));
    for (uint64_t number = 0; number < view->pages; number++) {
        mark_structure(view, number, is_structure + number * view->page_bytes);
    }
    lmdb_fixture_close(bits.fixture);
    bits.fixture->options.directory = mkdtemp(directory) != NULL ? directory : bits.fixture->path;
    (void)snprintf(path, sizeof path, "%s/data.mdb", bits.fixture->options.directory);
    bits.fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    for (bits.bit = 0; bits.bit < 8 * bits.file.size; bits.bit++) {
        if (is_structure[bits.bit / 8] || bits.bit % SAMPLE_BITS == 0) {
            flip(&bits);
            flips++;
        }
    }
    print_message("%llu of %zu bits\n", (unsigned long long)flips, 8 * bits.file.size);
    close(bits.fd);
    file_remove_tree(directory);
    kv_free(is_structure);
    kv_buffer_close(&bits.file);
    store_destroy(&bits.changed);
    store_destroy(&bits.layer);
    lmdb_fixture_destroy(&bits.fixture);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(after_any_flipped_bit_each_answer_is_right_or_an_error),
    };
    flips_all = argc > 1 && strcmp(argv[1], "all") == 0;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
