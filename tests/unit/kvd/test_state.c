/* SPDX-License-Identifier: Apache-2.0 */
/* Real checkpoints take any valid rows, whatever the size of a page. What LMDB refuses is written
 * into a copy, and no failure or death during that loses a row.
 *
 * Uniform sizes find nothing. LMDB fails on a page that has many long entries at one end, and many
 * short ones at the other. */
/* Tests Y6 of store.h. Tests Z5 to Z7 of store_lmdb.h. */
#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/base/failpoint.h"
#include "multicast/base/prng.h"
#include "multicast/file/file.h"
#include "oracle/kvd/replica/state.h"
#include "partition/kv/kv_machine.h"
#include "tests/support/cases.h"

#define SEEDS  80
#define ROUNDS 4

/* A node writes only today's format. These tests also make the files of earlier releases. */
static enum writer { WRITES_PLAIN, WRITES_PADDED, WRITES_TODAY } writer;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names.
void __real_store_lmdb_write_pad(struct store_lmdb_write *write);
void __real_store_lmdb_write_check(struct store_lmdb_write *write);
void __wrap_store_lmdb_write_pad(struct store_lmdb_write *write);
void __wrap_store_lmdb_write_check(struct store_lmdb_write *write);

void __wrap_store_lmdb_write_pad(struct store_lmdb_write *write)
{
    if (writer != WRITES_PLAIN) {
        __real_store_lmdb_write_pad(write);
    }
}

void __wrap_store_lmdb_write_check(struct store_lmdb_write *write)
{
    if (writer == WRITES_TODAY) {
        __real_store_lmdb_write_check(write);
    }
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static long page_bytes; /* that LMDB is told; 0: the system's */

/* LMDB asks this for the size of its pages, and uses at most 32 KiB. */
long sysconf(int name)
{
    if (name == _SC_PAGESIZE && page_bytes != 0) {
        return page_bytes;
    }
    long (*real)(int) = NULL;
    void *found = dlsym(RTLD_NEXT, "sysconf");
    memcpy(&real, &found, sizeof real);
    return real(name);
}

/* No test here cuts the power. */
int fdatasync(int fildes)
{
    (void)fildes;
    return 0;
}

int fsync(int fd)
{
    return fdatasync(fd);
}

struct replica {
    char parent[64], directory[80], file[96];
    struct engine *engine;
    struct state *state;
    struct store *rows;
    struct store *model; /* the expected rows, kept in memory only */
    uint64_t clock;
    uint32_t copies; /* checkpoints that have replaced the file */
};

static enum status try_open(struct replica *replica)
{
    const struct machine machine = kv_machine_new((kv_group_id){1}, 1);
    const struct state_settings settings = {.group = {1}, .node = {1}, .map_bytes = 1 << 28};
    struct machine_store stores[MACHINE_STORES_MAX];
    struct kv_buffer mark = {0};
    (void)machine.ops->stores(machine.state, stores);
    replica->rows = stores[0].store;
    replica->engine = engine_new(settings.group, machine, 0);
    replica->state = state_new(&settings, replica->engine, machine);
    const enum status status =
        state_open(replica->state, replica->directory, &mark, &(struct node_error){{0}});
    kv_buffer_close(&mark);
    return status;
}

static void close_state(struct replica *replica)
{
    engine_destroy(&replica->engine);
    state_close(&replica->state);
}

static void begin(struct replica *replica, enum writer first)
{
    writer = first;
    *replica = (struct replica){.parent = "/tmp/kv-test-state-XXXXXX"};
    assert_non_null(mkdtemp(replica->parent));
    (void)snprintf(replica->directory, sizeof replica->directory, "%s/1", replica->parent);
    (void)snprintf(replica->file, sizeof replica->file, "%s/data.mdb", replica->directory);
    replica->model = store_new();
    assert_int_equal(try_open(replica), STATUS_OK);
}

static void end(struct replica *replica)
{
    close_state(replica);
    store_destroy(&replica->model);
    file_remove_tree(replica->parent);
}

static ino_t file_of(const struct replica *replica)
{
    struct stat found = {0};
    (void)stat(replica->file, &found);
    return found.st_ino;
}

/* As a node does it: a checkpoint that has failed for the moment is part of the next one. */
static enum status checkpoint(struct replica *replica)
{
    const ino_t before = file_of(replica);
    state_freeze(replica->state, kv_slice_of_text("mark"));
    const enum status status = state_write(replica->state);
    replica->copies += file_of(replica) != before;
    if (status != STATUS_IO && status != STATUS_CORRUPT) {
        assert_int_equal(state_thaw(replica->state, status == STATUS_OK), STATUS_OK);
        state_sweep(replica->state);
    }
    return status;
}

static void reopen(struct replica *replica)
{
    close_state(replica);
    assert_int_equal(try_open(replica), STATUS_OK);
}

/* Row by row, and by lookups. */
static void check_rows(struct replica *replica)
{
    struct store_cursor wanted, found;
    struct kv_map_row row, other;
    store_seek(replica->model, (kv_slice){0}, &wanted);
    store_seek(replica->rows, (kv_slice){0}, &found);
    while (store_next(&wanted, &row)) {
        assert_true(store_next(&found, &other) && kv_slice_equal(row.key, other.key));
        assert_true(store_get(replica->rows, row.key, &other) && other.hash == row.hash);
    }
    assert_false(store_next(&found, &other));
    assert_int_equal(store_status(replica->rows), STATUS_OK);
}

/* The version in the head of the last checkpoint. */
static bool is_padded(struct replica *replica)
{
    const struct store_lmdb_options options = {.directory = replica->directory,
                                               .map_bytes = 1 << 28,
                                               .read_only = true,
                                               .group = {1},
                                               .node = {1},
                                               .table_count = 4,
                                               .tables = {"rows", "stubs", "bonds", "ends"}};
    struct store_lmdb *lmdb = NULL;
    struct store_lmdb_view *view = NULL;
    assert_int_equal(store_lmdb_open(&options, &lmdb), STATUS_OK);
    assert_int_equal(store_lmdb_view_new(lmdb, &view), STATUS_OK);
    const bool padded = store_lmdb_view_is_padded(view);
    store_lmdb_view_destroy(&view);
    store_lmdb_close(&lmdb);
    return padded;
}

/* The key is a number of two bytes, filled up with zeros: those must not be taken for padding. */
static void put(struct replica *replica, uint64_t number, size_t key_bytes, size_t value_bytes)
{
    static const uint8_t value[16384];
    const uint8_t key[KV_KEY_BYTES_MAX] = {(uint8_t)(number >> 8), (uint8_t)number};
    const kv_timestamp version = {{++replica->clock}, {1}};
    store_put(replica->rows, kv_slice_of(key, key_bytes), kv_slice_of(value, value_bytes), version);
    store_put(replica->model, kv_slice_of(key, key_bytes), kv_slice_of(value, value_bytes),
              version);
}

/* The first row from a number on. */
static void remove_near(struct replica *replica, uint64_t number)
{
    uint8_t key[KV_KEY_BYTES_MAX] = {(uint8_t)(number >> 8), (uint8_t)number};
    struct store_cursor cursor;
    struct kv_map_row row;
    store_seek(replica->model, kv_slice_of(key, 2), &cursor);
    if (store_next(&cursor, &row)) {
        const kv_slice copy = kv_slice_of(memcpy(key, row.key.data, row.key.size), row.key.size);
        assert_true(store_remove(replica->rows, copy));
        assert_true(store_remove(replica->model, copy));
    }
}

/* ---- Random rows ---- */

#define HALF 0x8000 /* Large entries use one half of the numbers, and small ones the other. */

/* Entries of a page, with 10 bytes of LMDB's own in each, and 18 of a record's in a leaf. */
struct shape {
    bool inner; /* the target is an inner page, with about one leaf per row; false: a leaf */
    size_t page, largest; /* LMDB splits by size for an entry that is larger */
    uint64_t large_at, small_at;
    uint64_t large_count, small_count;
};

static struct shape draw_shape(struct kv_prng *prng, bool inner)
{
    struct shape shape = {.inner = inner, .large_at = HALF * kv_prng_below(prng, 2)};
    shape.page = (page_bytes < 32768 ? (size_t)page_bytes : 32768) - 16;
    const size_t inner_most = shape.page > 4096 ? KV_KEY_BYTES_MAX + 10 : shape.page / 16 - 1;
    shape.largest = inner ? inner_most : shape.page / 16 - /* room for padding */ 5;
    shape.small_at = HALF - shape.large_at;
    shape.large_count = shape.page / shape.largest - kv_prng_below(prng, 2);
    shape.small_count = shape.large_count + kv_prng_between(prng, 4, 8);
    return shape;
}

static void put_entries(struct replica *replica, struct kv_prng *prng, const struct shape *shape,
                        uint64_t at, uint64_t count, size_t entry_bytes)
{
    const size_t payload = entry_bytes - (shape->inner ? 10 : 28);
    const size_t key_bytes = payload < KV_KEY_BYTES_MAX ? payload : KV_KEY_BYTES_MAX;
    for (uint64_t i = 0; i < count; i++) {
        put(replica, at + kv_prng_below(prng, HALF), key_bytes,
            shape->inner ? shape->page * 3 / 8 : payload - key_bytes);
    }
}

/* Small entries, and large ones that nearly fill their page; then the largest, and any. */
static void change(struct replica *replica, struct kv_prng *prng, const struct shape *shape,
                   uint32_t round)
{
    const size_t small = shape->inner ? 12 : 30;
    const size_t large = shape->largest - kv_prng_below(prng, 32);
    if (round == 0) {
        put_entries(replica, prng, shape, shape->small_at, shape->small_count, small);
        put_entries(replica, prng, shape, shape->large_at, shape->large_count, large);
        return;
    }
    put_entries(replica, prng, shape, shape->large_at, kv_prng_between(prng, 2, 6), shape->largest);
    for (uint32_t i = 1; i < round; i++) {
        put(replica, kv_prng_below(prng, 2 * HALF), kv_prng_between(prng, 1, 3),
            kv_prng_below(prng, 16384));
        remove_near(replica, kv_prng_below(prng, 2 * HALF));
    }
}

/* `first` writes the first checkpoint. Returns the number of copies. */
static uint32_t run(uint64_t seed, enum writer first)
{
    struct replica replica;
    struct kv_prng prng;
    kv_prng_init(&prng, seed);
    const struct shape shape = draw_shape(&prng, seed % 2 == 1);
    begin(&replica, first);
    assert_int_equal(checkpoint(&replica), STATUS_OK);
    writer = WRITES_TODAY;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        change(&replica, &prng, &shape, round);
        assert_int_equal(checkpoint(&replica), STATUS_OK);
    }
    check_rows(&replica);
    reopen(&replica);
    check_rows(&replica);
    assert_int_equal(is_padded(&replica), first != WRITES_PLAIN || replica.copies > 0);
    end(&replica);
    return replica.copies;
}

CASE(any_rows_are_written_and_a_padded_file_needs_no_copy)
{
    static const long sizes[] = {4096, 16384, 65536};
    (void)state;
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        uint32_t refusing = 0;
        page_bytes = sizes[i];
        for (uint64_t seed = 1; seed <= SEEDS; seed++) {
            assert_int_equal(run(seed, WRITES_TODAY), 0);
            const uint32_t copies = run(seed, WRITES_PLAIN);
            assert_in_range(copies, 0, 1);
            refusing += copies;
        }
        print_message("pages of %ld bytes: LMDB refused %u of %d runs\n", page_bytes, refusing,
                      SEEDS);
        assert_true(refusing > 0 || page_bytes > 4096); /* later releases of LMDB refuse less */
    }
}

/* ---- One write that LMDB refuses ---- */

/* A file of format 1, and changes that it cannot take. Returns the file's digest. */
static uint64_t begin_refusal(struct replica *replica)
{
    page_bytes = 4096;
    begin(replica, WRITES_PLAIN);
    assert_int_equal(checkpoint(replica), STATUS_OK);
    for (uint64_t i = 0; i < 17; i++) {
        put(replica, 10 * i, 230, 1500);
    }
    for (uint64_t i = 0; i < 24; i++) {
        put(replica, HALF + i, 2, 1500);
    }
    assert_int_equal(checkpoint(replica), STATUS_OK);
    const uint64_t digest = store_digest(replica->model);
    for (uint64_t i = 0; i < 3; i++) {
        put(replica, 51 + i, 240, 1500);
    }
    remove_near(replica, HALF + 23);
    writer = WRITES_TODAY;
    return digest;
}

CASE(a_copy_waits_for_room)
{
    struct replica replica;
    (void)state;
    (void)begin_refusal(&replica);
    state_limit_copies(replica.state, /* less than its values */ 41 * UINT64_C(1500));
    assert_int_equal(checkpoint(&replica), STATUS_TOO_LARGE);
    check_rows(&replica);
    state_limit_copies(replica.state, 1 << 20);
    assert_int_equal(checkpoint(&replica), STATUS_OK);
    assert_int_equal(replica.copies, 1);
    reopen(&replica);
    check_rows(&replica);
    end(&replica);
}

CASE(a_compaction_converts_a_file_of_format_1)
{
    struct replica replica;
    (void)state;
    begin(&replica, WRITES_PLAIN);
    put(&replica, 1, 2, 10);
    assert_int_equal(checkpoint(&replica), STATUS_OK);
    writer = WRITES_TODAY;
    reopen(&replica);
    assert_false(is_padded(&replica));
    assert_int_equal(state_pack(replica.state), STATUS_OK);
    state_use_packed(replica.state);
    check_rows(&replica);
    assert_true(is_padded(&replica));
    end(&replica);
}

CASE(the_copy_finds_damage)
{
    struct replica replica;
    struct kv_buffer bytes = {0};
    (void)state;
    (void)begin_refusal(&replica);
    assert_int_equal(file_load(NULL, replica.file, 1 << 20, &bytes, NULL), STATUS_OK);
    const uint64_t hash =
        kv_map_row_hash(kv_slice_of("\x80\x01", 2), kv_slice_of((uint8_t[1500]){0}, 1500),
                        (kv_timestamp){{19}, {1}});
    const int file = open(replica.file, O_WRONLY | O_CLOEXEC);
    for (size_t at = 0; at + sizeof hash <= bytes.size; at++) { /* free space may have it, too */
        if (memcmp(bytes.data + at, &hash, sizeof hash) == 0) {
            assert_int_equal(pwrite(file, "x", 1, (off_t)at + 100), 1);
        }
    }
    assert_int_equal(close(file), 0);
    assert_int_equal(checkpoint(&replica), STATUS_CORRUPT);
    assert_int_equal(replica.copies, 0);
    kv_buffer_close(&bytes);
    end(&replica);
}

enum { CHILD_WROTE, CHILD_UNTOUCHED, CHILD_GAVE_UP, CHILD_WRONG };

/* Like a node, it tries again after a failure that allows that. */
static int write_in_child(struct replica *replica, const char *points)
{
    char error[FAILPOINT_ERROR_BYTES];
    if (freopen("/dev/null", "w", stderr) == NULL || failpoint_arm(points, error) != STATUS_OK) {
        return CHILD_WRONG;
    }
    const enum status status = checkpoint(replica);
    if (status == STATUS_OK) {
        return failpoint_taken() == 0 ? CHILD_UNTOUCHED : CHILD_WROTE;
    }
    if (status == STATUS_IO) {
        return CHILD_GAVE_UP;
    }
    return status != STATUS_CORRUPT && checkpoint(replica) == STATUS_OK ? CHILD_WROTE : CHILD_WRONG;
}

/* Returns whether the failpoint was reached. */
static bool interrupt(const char *points)
{
    struct replica replica;
    int ended = 0;
    const uint64_t before = begin_refusal(&replica);
    (void)fflush(NULL);
    const pid_t child = fork();
    if (child == 0) {
        _exit(write_in_child(&replica, points));
    }
    assert_int_equal(waitpid(child, &ended, 0), child);
    assert_true(WIFSIGNALED(ended) ? WTERMSIG(ended) == SIGKILL
                                   : WEXITSTATUS(ended) != CHILD_WRONG);
    const int outcome = WIFSIGNALED(ended) ? CHILD_GAVE_UP : WEXITSTATUS(ended);

    /* The next start may fail, too. */
    char error[FAILPOINT_ERROR_BYTES];
    close_state(&replica);
    assert_int_equal(failpoint_arm("file.rename=error", error), STATUS_OK);
    assert_int_not_equal(try_open(&replica), STATUS_CORRUPT);
    failpoint_disarm();

    reopen(&replica);
    if (outcome != CHILD_GAVE_UP || store_digest(replica.rows) != before) {
        check_rows(&replica);
    }
    end(&replica);
    return outcome != CHILD_UNTOUCHED;
}

CASE(a_copy_that_fails_or_is_killed_at_any_point_loses_nothing)
{
    static const char *const names[] = {
#define X(name, text, where) text,
        FAILPOINT_MAP(X)
#undef X
    };
    static const char *const actions[] = {"kill", "error", "nospace"};
    uint32_t reached = 0;
    (void)state;
    for (size_t n = 0; n < FAILPOINT_COUNT; n++) {
        for (size_t a = 0; a < sizeof actions / sizeof actions[0]; a++) {
            char points[80];
            uint32_t passing = 0;
            do {
                (void)snprintf(points, sizeof points, "%s=%s@%u", names[n], actions[a], ++passing);
            } while (interrupt(points));
            reached += passing - 1;
        }
    }
    assert_true(reached >= 60);
}

/* Memory or the disk is short for a moment. The deleted key could not be deleted again. */
CASE(a_committed_layer_is_not_written_again)
{
    struct replica replica;
    char error[FAILPOINT_ERROR_BYTES];
    (void)state;
    begin(&replica, WRITES_TODAY);
    put(&replica, 1, 2, 10);
    put(&replica, 2, 2, 10);
    assert_int_equal(checkpoint(&replica), STATUS_OK);
    remove_near(&replica, 1);
    assert_int_equal(failpoint_arm("state.after_commit=nospace", error), STATUS_OK);
    assert_int_equal(checkpoint(&replica), STATUS_IO);
    failpoint_disarm();
    reopen(&replica);
    check_rows(&replica);
    end(&replica);
}

/* ---- Values that are not read (Y6) ---- */

#define LARGE_BYTES 16000

static kv_slice key_of(uint8_t number)
{
    static uint8_t keys[4][2];
    keys[number][1] = number;
    return kv_slice_of(keys[number], 2);
}

/* Key 1 is written in format 2, and keys 2 and 3 in format 4. */
static void begin_with_both_records(struct replica *replica)
{
    page_bytes = 0;
    begin(replica, WRITES_PADDED);
    put(replica, 1, 2, LARGE_BYTES);
    assert_int_equal(checkpoint(replica), STATUS_OK);
    writer = WRITES_TODAY;
    put(replica, 2, 2, LARGE_BYTES);
    put(replica, 3, 2, LARGE_BYTES);
    assert_int_equal(checkpoint(replica), STATUS_OK);
}

static bool is_unread(struct replica *replica, uint8_t number)
{
    struct kv_map_row row;
    assert_true(store_stat(replica->rows, key_of(number), &row));
    assert_int_equal(row.value.size, LARGE_BYTES);
    return row.unread != NULL;
}

CASE(old_records_stay_readable_and_a_compaction_converts_them)
{
    struct replica replica;
    (void)state;
    begin_with_both_records(&replica);
    reopen(&replica);
    check_rows(&replica);
    assert_false(is_unread(&replica, 1));
    assert_true(is_unread(&replica, 2));
    assert_int_equal(state_pack(replica.state), STATUS_OK);
    state_use_packed(replica.state);
    state_sweep(replica.state);
    check_rows(&replica);
    assert_true(is_unread(&replica, 1));
    end(&replica);
}

/* Invert a byte of key 2's record, under the open replica. */
static void damage_record(struct replica *replica, size_t offset)
{
    struct kv_buffer bytes = {0};
    struct kv_map_row row;
    assert_true(store_get(replica->model, key_of(2), &row));
    assert_int_equal(file_load(NULL, replica->file, 1 << 20, &bytes, NULL), STATUS_OK);
    const uint8_t *record = memmem(bytes.data, bytes.size, &row.hash, sizeof row.hash);
    assert_non_null(record);
    const int file = open(replica->file, O_WRONLY | O_CLOEXEC);
    const uint8_t byte = (uint8_t)~record[offset];
    assert_int_equal(pwrite(file, &byte, 1, record + offset - bytes.data), 1);
    assert_int_equal(close(file), 0);
    kv_buffer_close(&bytes);
}

CASE(a_damaged_value_is_met_only_by_whoever_reads_it)
{
    struct replica replica;
    struct kv_map_row row;
    (void)state;
    begin_with_both_records(&replica);
    damage_record(&replica, LARGE_BYTES / 2);
    assert_true(is_unread(&replica, 2));
    /* This key is next to the damaged record. */
    assert_false(store_stat(replica.rows, kv_slice_of("\0\2x", 3), &row));
    assert_int_equal(store_status(replica.rows), STATUS_OK);
    assert_int_equal(state_scrub(replica.state, 1 << 20), STATUS_CORRUPT);
    assert_false(store_get(replica.rows, key_of(2), &row));
    assert_int_equal(store_status(replica.rows), STATUS_CORRUPT);
    end(&replica);
}

CASE(every_damaged_byte_of_a_header_is_met_by_a_lookup)
{
    enum { HEADER_BYTES = 26 };
    (void)state;
    for (size_t offset = 0; offset < HEADER_BYTES; offset++) {
        struct replica replica;
        begin_with_both_records(&replica);
        damage_record(&replica, offset);
        assert_false(store_stat(replica.rows, key_of(2), &(struct kv_map_row){0}));
        assert_int_equal(store_status(replica.rows), STATUS_CORRUPT);
        end(&replica);
    }
}

CASES_MAIN(NULL, NULL)
