/* SPDX-License-Identifier: Apache-2.0 */
/* After its rounds, a command finds every page that it reads in memory; and the rounds themselves
 * read only pages that are. The page cache is modelled: a page that is not in it cannot be read. */
/* Tests Z8 of store_lmdb.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "multicast/file/file_pages.h"
#include "oracle/kvd/replica/fetcher.h"
#include "partition/kv/kv_internal.h"
#include "partition/store/store_lmdb_internal.h"
#include "tests/support/lmdb_fixture.h"
#include "tests/unit/kv/script.h"

#define KEYS      30000 /* The keys have even numbers, so that the odd ones are absent. */
#define PAGES_MAX 65536
#define KEY_BYTES 64

/* Levels of the trees, and a second tree that the first one's row names. */
#define ROUNDS_MAX 10

static struct lmdb_fixture *files;
static struct script *script;
static struct machine_store stores[MACHINE_STORES_MAX];
static struct fetcher fetcher;
static struct wire_command scratch;
static struct kv_prng prng;

/* ---- The page cache ---- */

static enum { ABSENT, REQUESTED, CACHED } pages[PAGES_MAX];
static bool is_modelled;
static uint32_t requests, questions;

static size_t page_of(const void *at)
{
    const size_t page = (size_t)((const uint8_t *)at - files->view->map) / files->view->page_bytes;
    assert_in_range(page, 1, files->view->pages - 1); /* [Z8] no read outside the file */
    return page;
}

const void *file_pages_missing(const void *at, size_t bytes)
{
    questions++;
    for (size_t i = 0; is_modelled && i < bytes; i += files->view->page_bytes) {
        if (pages[page_of((const uint8_t *)at + i)] != CACHED) {
            return at;
        }
    }
    return NULL;
}

void file_pages_request(const void *at, size_t bytes)
{
    for (size_t i = 0; is_modelled && i < bytes; i += files->view->page_bytes) {
        const size_t page = page_of((const uint8_t *)at + i);
        requests += pages[page] == ABSENT;
        pages[page] = pages[page] == ABSENT ? REQUESTED : pages[page];
    }
}

static void protect(size_t first, size_t count, int rights)
{
    const struct store_lmdb_view *view = files->view;
    assert_return_code(
        mprotect((void *)(view->map + first * view->page_bytes), count * view->page_bytes, rights),
        0);
}

void file_pages_release(const void *at, size_t bytes)
{
    (void)at, (void)bytes; /* only a scrub calls it */
}

void file_page_wait(const void *at)
{
    (void)at;
    for (size_t page = 0; page < files->view->pages; page++) {
        if (pages[page] == REQUESTED) {
            pages[page] = CACHED;
            protect(page, 1, PROT_READ);
        }
    }
}

static void cache_all(void)
{
    is_modelled = false;
    protect(0, files->view->pages, PROT_READ);
}

/* With a new view, whose cursors stand on no page. */
static void cache_nothing(void)
{
    struct store_lmdb_view *before = files->view;
    cache_all();
    assert_int_equal(store_lmdb_view_new(files->lmdb, &files->view), STATUS_OK);
    for (uint32_t i = 0; i < MACHINE_STORES_MAX; i++) {
        const struct store_base base = store_lmdb_view_base(files->view, i);
        store_clear(stores[i].store, &base);
    }
    store_lmdb_view_destroy(&before);
    memset(pages, 0, sizeof pages);
    protect(0, files->view->pages, PROT_NONE);
    is_modelled = true;
    requests = 0;
}

/* ---- A partition ---- */

static kv_slice key_of(uint32_t slot, uint64_t number)
{
    static char keys[KV_BATCH_KEYS_MAX][KEY_BYTES + 1];
    (void)snprintf(keys[slot], sizeof keys[slot], "%0*llu", KEY_BYTES, (unsigned long long)number);
    return kv_slice_of(keys[slot], KEY_BYTES);
}

static void write_checkpoint(bool padded)
{
    struct store_lmdb_write *write = NULL;
    uint64_t generation = 0;
    assert_int_equal(store_lmdb_open(&files->options, &files->lmdb), STATUS_OK);
    assert_int_equal(store_lmdb_write_new(files->lmdb, &write), STATUS_OK);
    if (padded) {
        store_lmdb_write_pad(write);
        store_lmdb_write_check(write);
    }
    for (uint32_t i = 0; i < MACHINE_STORES_MAX; i++) {
        struct store_layer layer;
        store_freeze(stores[i].store, &layer);
        store_lmdb_write_layer(write, i, &layer);
    }
    assert_int_equal(store_lmdb_write_commit(&write, &generation), STATUS_OK);
    assert_int_equal(store_lmdb_view_new(files->lmdb, &files->view), STATUS_OK);
    assert_non_null(files->view->map); /* this LMDB has the layout that is assumed */
    assert_in_range(files->view->pages, 1, PAGES_MAX);
}

static int setup(void **state)
{
    static const uint8_t value[40000];
    files = lmdb_fixture_new(1, UINT64_C(1) << 30);
    lmdb_fixture_close(files);
    lmdb_fixture_remove(files);
    script = script_new(1, 1);
    kv_prng_init(&prng, 1);
    files->options.table_count = script->machine.ops->stores(script->machine.state, stores);
    for (uint32_t i = 0; i < MACHINE_STORES_MAX; i++) {
        files->options.tables[i] = stores[i].name;
    }
    for (uint64_t i = 0; i < KEYS; i += 2) {
        script_command(script, WIRE_OP_PUT);
        script_key(script, key_of(0, i));
        script_value(script, kv_slice_of(value, i % 202 == 0 ? i : i % 200));
        script->command.ttl_ms = i % 3 == 0 ? 1000000 : 0;
        assert_int_equal(script_execute(script), WIRE_VERDICT_OK);
    }
    write_checkpoint(*(const bool *)*state);
    fetcher = (struct fetcher){.machine = script->machine, .group = {1}, .command = &scratch};
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    cache_all();
    script_destroy(&script);
    lmdb_fixture_destroy(&files);
    return 0;
}

static kv_slice body_of_script(void)
{
    kv_buffer_clear(&script->body);
    wire_command_encode(&script->command, &script->body);
    return kv_buffer_slice(&script->body);
}

static void fetch_command(void)
{
    const kv_slice body = body_of_script();
    struct kv_fetch_progress progress = {0};
    for (uint32_t round = 0; progress.done != KV_FETCH_DONE; round++) {
        struct kv_fetch fetch = {.pages_max = PAGES_MAX};
        assert_in_range(round, 0, ROUNDS_MAX);
        fetcher_round(&fetcher, body, &progress, &fetch);
        (void)kv_fetch_wait(&fetch);
    }
}

static void draw_keys(enum wire_op op, uint32_t count)
{
    script_command(script, op);
    for (uint32_t i = 0; i < count; i++) {
        script_key(script,
                   key_of(i, (uint64_t)i * (KEYS / count) + kv_prng_below(&prng, KEYS / count)));
        if (wire_op_sets(op)) {
            script_value(script, kv_slice_of_text("value"));
        }
    }
}

static void draw_scan(int64_t kind)
{
    const uint64_t from = kv_prng_below(&prng, KEYS);
    script_command(script, WIRE_OP_SCAN);
    script_key(script, kv_prng_chance(&prng, 1, 8) ? (kv_slice){0} : key_of(0, from));
    script_key(script, kv_prng_chance(&prng, 1, 4) ? (kv_slice){0}
                                                   : key_of(1, from + kv_prng_below(&prng, 3000)));
    script->command.number = kind;
    script->command.limit = 1 + (uint32_t)kv_prng_below(&prng, KV_SCAN_ROWS_MAX);
}

/* ---- Properties ---- */

static void commands_on_keys_meet_no_missing_page(void **state)
{
    static const enum wire_op ops[] = {WIRE_OP_GET, WIRE_OP_PUT, WIRE_OP_MGET, WIRE_OP_MPUT,
                                       WIRE_OP_DELETE};
    (void)state;
    for (uint32_t i = 0; i < 300; i++) {
        const enum wire_op op = ops[i % (sizeof ops / sizeof ops[0])];
        const uint32_t count = wire_op_row(op)->keys_max == 1 ? 1 : 200;
        cache_nothing();
        draw_keys(op, count);
        fetch_command();
        assert_in_range(requests, 1, 32 * count);
        const enum wire_verdict verdict =
            wire_op_is_read_only(op) ? script_read(script) : script_execute(script);
        assert_in_range(verdict, WIRE_VERDICT_OK, WIRE_VERDICT_NOT_FOUND);
    }
}

/* [Y6] Returns the pages that a command on a value of five pages has had fetched. */
static uint32_t pages_for(enum wire_op op)
{
    cache_nothing();
    script_command(script, op);
    script_key(script, key_of(0, UINT64_C(202) * 100));
    fetch_command();
    return requests;
}

static void a_delete_fetches_only_the_header_of_a_checked_value(void **state)
{
    (void)state;
    const uint32_t saved = pages_for(WIRE_OP_GET) - pages_for(WIRE_OP_DELETE);
    assert_int_equal(saved > 0, files->view->head.checked && files->view->page_bytes <= 16384);
    assert_int_equal(script_execute(script), WIRE_VERDICT_OK);
}

static void scans_meet_no_missing_page(void **state)
{
    static const int64_t kinds[] = {0, WIRE_SCAN_KEYS, WIRE_SCAN_VERSIONS,
                                    WIRE_SCAN_VERSIONS | WIRE_SCAN_REVERSE,
                                    WIRE_SCAN_VERSIONS | WIRE_SCAN_COUNT};
    (void)state;
    for (uint32_t i = 0; i < 300; i++) {
        cache_nothing();
        draw_scan(kinds[i % (sizeof kinds / sizeof kinds[0])]);
        fetch_command();
        assert_int_equal(script_read(script), WIRE_VERDICT_OK);
    }
}

static void a_bucket_leaves_without_meeting_a_missing_page(void **state)
{
    struct kv_machine *machine = script->machine.state;
    const struct machine_ops *ops = script->machine.ops;
    const struct wire_passage passage = {wire_bucket_of(key_of(0, 0)), {1}, {2}};
    struct kv_lists *lists = machine->drive.lists =
        kv_lists_new(&machine->homes, &machine->moves.splits, machine->moves.limits);
    struct kv_buffer decision = {0};
    (void)state;
    kv_lists_keep(lists, passage.bucket);
    while (lists->stage != KV_LISTS_WHOLE) {
        cache_nothing();
        (void)kv_lists_walk(lists, machine->rows, machine->stubs);
    }
    kv_lists_open(lists, passage.bucket, machine);
    kv_lists_part(lists, passage.bucket);
    cache_nothing();
    kv_lists_open(lists, passage.bucket, machine);

    wire_command_begin_passage(&script->command, WIRE_OP_HANDOVER, passage);
    const struct machine_context context = {
        .group = script->group,
        .destinations = wire_command_destinations(&script->command, 1),
        .timestamp = {{++script->clock}, script->group},
        .id = {.session = {{{1}, {0}}}, .sequence = 1, .attempt = KV_ATTEMPT_OWN}};
    assert_true(ops->open(machine, &context, body_of_script(), &script->footprint));
    cache_nothing();
    struct machine_vote vote = {.group = script->group, .verdict = ops->decide(machine, &decision)};
    vote.payload = kv_buffer_slice(&decision);
    cache_nothing();
    (void)ops->execute(machine, &vote, 1, &script->answer);
    assert_in_range(machine->moves.work.given, 1, KEYS);
    kv_buffer_close(&decision);
}

/* Returns whether the kernel was asked. */
static bool offer_get(void)
{
    const uint32_t before = questions;
    draw_keys(WIRE_OP_GET, 1);
    memset(files->view->seen, 0, sizeof files->view->seen);
    if (fetcher_is_due(&fetcher, body_of_script())) {
        fetch_command();
    }
    return questions > before;
}

static void only_a_sample_is_looked_for_until_a_page_is_missing(void **state)
{
    uint32_t asked = 0;
    (void)state;
    cache_nothing();
    cache_all();
    for (uint32_t i = 0; i < 100 * STORE_SAMPLE_KEYS; i++) {
        asked += offer_get();
    }
    assert_int_equal(asked, 100);
    cache_nothing();
    for (uint32_t i = 0; i < 2 * STORE_SAMPLE_KEYS; i++) {
        assert_true(offer_get() || i < STORE_SAMPLE_KEYS);
    }
}

/* Each number in a page's head and its first nodes is a way out of the file, or into a loop. */
static void damage_only_ends_the_rounds(void **state)
{
    char path[sizeof files->path + sizeof "/data.mdb"];
    (void)state;
    (void)snprintf(path, sizeof path, "%s/data.mdb", files->path);
    const int file = open(path, O_WRONLY | O_CLOEXEC);
    const uint32_t page_bytes = files->view->page_bytes;
    cache_nothing();
    for (uint32_t i = 0; i < 1000; i++) {
        for (uint32_t j = 0; j < 50; j++) {
            const uint64_t page = j == 0 && i > 900
                                      ? files->view->tables[0].root
                                      : 2 + kv_prng_below(&prng, files->view->pages - 2);
            const uint64_t at = kv_prng_below(&prng, j % 16 == 1 ? 32 : page_bytes);
            const uint8_t byte = (uint8_t)kv_prng_next(&prng);
            assert_int_equal(pwrite(file, &byte, 1, (off_t)(page * page_bytes + at)), 1);
        }
        draw_keys(WIRE_OP_MGET, 20);
        fetch_command();
        draw_scan(WIRE_SCAN_VERSIONS | (i % 2 == 0 ? WIRE_SCAN_REVERSE : 0));
        fetch_command();
    }
    (void)close(file);
}

#define TEST(name, padded) cmocka_unit_test_prestate_setup_teardown(name, setup, teardown, padded)

int main(void)
{
    static bool padded = true, plain = false;
    const struct CMUnitTest tests[] = {
        TEST(commands_on_keys_meet_no_missing_page, &padded),
        TEST(commands_on_keys_meet_no_missing_page, &plain),
        TEST(a_delete_fetches_only_the_header_of_a_checked_value, &padded),
        TEST(a_delete_fetches_only_the_header_of_a_checked_value, &plain),
        TEST(scans_meet_no_missing_page, &padded),
        TEST(scans_meet_no_missing_page, &plain),
        TEST(a_bucket_leaves_without_meeting_a_missing_page, &padded),
        TEST(only_a_sample_is_looked_for_until_a_page_is_missing, &padded),
        TEST(damage_only_ends_the_rounds, &padded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
