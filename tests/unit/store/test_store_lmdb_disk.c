/* SPDX-License-Identifier: Apache-2.0 */
/* A scrub finds what the disk has lost beneath the cache (Z14), and a crash is not blamed on an
 * intact file (Z13). This program replaces pread and pwrite, to play a disk with a bad page. */
/* Tests Z13 and Z14 of store_lmdb.h. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "multicast/file/file_mapped.h"
#include "multicast/file/file_pages.h"
#include "partition/store/store_lmdb_page.h"
#include "tests/support/cases.h"
#include "tests/support/lmdb_fixture.h"

#define MAP_BYTES   (UINT64_C(1) << 30)
#define KEYS        4000
#define SLICE_BYTES 500000

static struct {
    off_t at;          /* the bad byte's offset; 0: there is none */
    bool is_silent;    /* a read gives wrong bytes instead of failing */
    bool is_permanent; /* a write does not replace it */
    bool is_cached;    /* only O_DIRECT meets it */
} bad;

static bool covers_bad(off_t offset, size_t size)
{
    return bad.at != 0 && bad.at >= offset && bad.at < offset + (off_t)size;
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    const ssize_t done = syscall(SYS_pread64, fd, buf, nbytes, offset);
    if (!covers_bad(offset, nbytes) || (bad.is_cached && (fcntl(fd, F_GETFL) & O_DIRECT) == 0)) {
        return done;
    }
    ((uint8_t *)buf)[bad.at - offset] ^= 1;
    errno = EIO;
    return bad.is_silent ? done : -1;
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    bad.at = covers_bad(offset, n) && !bad.is_permanent ? 0 : bad.at;
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}

static int setup(void **state)
{
    struct lmdb_fixture *fixture = lmdb_fixture_new(1, MAP_BYTES);
    for (int round = 0; round < 2; round++) {
        lmdb_fixture_change(fixture, KEYS, 2 * KEYS);
        lmdb_fixture_checkpoint(fixture);
    }
    memset(&bad, 0, sizeof bad);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    bad.at = 0;
    lmdb_fixture_destroy((struct lmdb_fixture **)state);
    return 0;
}

static int open_file(const struct lmdb_fixture *fixture, int flags)
{
    char path[96];
    (void)snprintf(path, sizeof path, "%s/data.mdb", fixture->path);
    return open(path, flags | O_CLOEXEC);
}

static enum status scrub(const struct lmdb_fixture *fixture)
{
    struct store_lmdb_scrub found = {0};
    enum status status = STATUS_OK;
    while (status == STATUS_OK && !found.finished) {
        status = store_lmdb_scrub(fixture->lmdb, SLICE_BYTES, &found);
    }
    return status;
}

/* Return the offset of the last page that is in use, or of the last free one. */
static off_t last_page(const struct store_lmdb_view *view, bool used)
{
    uint64_t number = view->pages - 1;
    while (store_lmdb_page_is_used(view, number) != used) {
        number--;
    }
    return (off_t)(number * view->page_bytes);
}

CASE(a_scrub_rewrites_a_cached_page_that_the_disk_has_lost)
{
    struct lmdb_fixture *fixture = *state;
    const int direct = open_file(fixture, O_RDONLY | O_DIRECT);
    if (direct < 0) {
        print_message("skipped: the file system has no O_DIRECT\n");
        skip();
    }
    close(direct);
    bad.is_cached = true;
    for (int silent = 0; silent < 2; silent++) {
        bad.at = last_page(fixture->view, /* used */ true);
        bad.is_silent = silent == 1;
        assert_int_equal(scrub(fixture), STATUS_OK);
        assert_int_equal(bad.at, 0);
    }
    lmdb_fixture_check(fixture);
    bad.is_permanent = true;
    bad.is_silent = false;
    bad.at = last_page(fixture->view, /* used */ false);
    assert_int_equal(scrub(fixture), STATUS_OK);
    bad.at = last_page(fixture->view, /* used */ true);
    assert_int_equal(scrub(fixture), STATUS_CORRUPT);
}

/* The file has the flipped bit, and O_DIRECT flips it back. */
CASE(a_scrub_never_writes_a_bad_cached_page)
{
    struct lmdb_fixture *fixture = *state;
    const struct store_lmdb_view *view = fixture->view;
    const int direct = open_file(fixture, O_RDONLY | O_DIRECT);
    if (direct < 0) {
        print_message("skipped: the file system has no O_DIRECT\n");
        skip();
    }
    close(direct);
    const off_t at = (off_t)(view->tables[1].root * view->page_bytes);
    const uint8_t flipped = view->map[at] ^ 1;
    const int file = open_file(fixture, O_WRONLY);
    assert_int_equal(pwrite(file, &flipped, 1, at), 1);
    close(file);
    bad.at = at;
    bad.is_cached = bad.is_silent = true;
    assert_int_equal(store_lmdb_scrub_disk(view, &(uint64_t){0}, INT64_MAX), STATUS_CORRUPT);
    assert_int_equal(bad.at, at);
}

static uint64_t cached_pages(const struct store_lmdb_view *view)
{
    uint64_t count = 0;
    for (uint64_t number = 0; number < view->pages; number++) {
        count += file_pages_missing(store_lmdb_page_at(view, number), view->page_bytes) == NULL;
    }
    return count;
}

CASE(a_scrub_leaves_the_cache_as_it_was)
{
    struct lmdb_fixture *fixture = *state;
    const uint64_t all = cached_pages(fixture->view);
    assert_int_equal(scrub(fixture), STATUS_OK);
    assert_true(cached_pages(fixture->view) > all / 4 * 3);
    lmdb_fixture_close(fixture);
    const int file = open_file(fixture, O_RDONLY);
    assert_int_equal(posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED), 0);
    close(file);
    lmdb_fixture_open(fixture);
    const uint64_t before = cached_pages(fixture->view);
    file_pages_release(fixture->view->map, fixture->view->page_bytes);
    if (before > all / 4 || cached_pages(fixture->view) >= before) {
        print_message("skipped: the file system is in memory, or the kernel ignores advice\n");
        skip();
    }
    assert_int_equal(scrub(fixture), STATUS_OK);
    print_message("%llu of %llu pages stay\n", (unsigned long long)cached_pages(fixture->view),
                  (unsigned long long)all);
    assert_true(cached_pages(fixture->view) < before + all / 4);
}

static enum status meet_bus_error(void *address)
{
    file_mapped_on_signal(
        &(siginfo_t){.si_signo = SIGBUS, .si_code = BUS_ADRERR, .si_addr = address});
    return STATUS_OK;
}

CASE(a_sector_that_stays_unreadable_is_damage)
{
    struct lmdb_fixture *fixture = *state;
    struct store_lmdb *again = NULL;
    bad.is_permanent = true;
    bad.at = last_page(fixture->view, /* used */ true);
    assert_int_equal(file_mapped_read(meet_bus_error, (void *)(fixture->view->map + bad.at)),
                     STATUS_CORRUPT);
    bad.at = fixture->view->page_bytes;
    assert_int_equal(store_lmdb_open(&fixture->options, &again), STATUS_CORRUPT);
}

/* A key at an unmapped address stands for a bug in a lookup. */
static enum status crash_in_lookup(const struct lmdb_fixture *fixture)
{
    const struct store_base base = store_lmdb_view_base(fixture->view, 0);
    file_mapped_watch(); /* cmocka has replaced the handlers */
    return base.ops->get(base.state, kv_slice_of((const void *)16, 8), &(struct kv_map_row){0});
}

CASE(a_crash_is_blamed_only_on_a_file_that_fails_a_check)
{
    struct lmdb_fixture *fixture = *state;
    const struct store_lmdb_view *view = fixture->view;
    assert_int_equal(crash_in_lookup(fixture), STATUS_INVALID);
    const int file = open_file(fixture, O_WRONLY);
    assert_int_equal(pwrite(file, "damage", 6, (off_t)(view->tables[1].root * view->page_bytes)),
                     6);
    close(file);
    assert_int_equal(crash_in_lookup(fixture), STATUS_CORRUPT);
}

CASES_MAIN(setup, teardown)
