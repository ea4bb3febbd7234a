/* SPDX-License-Identifier: Apache-2.0 */
/* A write hands its pages to the disk while it goes on, and leaves nothing behind. */
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "tests/support/cases.h"
#include "tests/support/lmdb_fixture.h"

#define MAP_BYTES  (UINT64_C(1) << 30)
#define BLOB_BYTES ((size_t)64 << 20)

static atomic_int portions, portion_fd;
static _Atomic(off_t) seen_bytes;

/* In place of libc's: counts the calls before which the file has grown. */
int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
    struct stat file;
    if (offset == 0 && count == 0 && (flags & SYNC_FILE_RANGE_WAIT_AFTER) != 0 &&
        fstat(fd, &file) == 0) {
        portions += atomic_exchange(&seen_bytes, file.st_size) != file.st_size;
        portion_fd = fd;
    }
    return 0;
}

CASE(a_large_commit_goes_to_the_disk_in_portions)
{
    struct lmdb_fixture *fixture = lmdb_fixture_new(1, MAP_BYTES);
    uint8_t *blob = kv_alloc_zero(1, BLOB_BYTES);
    lmdb_fixture_freeze(fixture);
    struct store_lmdb_write *write = lmdb_fixture_write(fixture);
    store_lmdb_write_blob(write, "large", kv_slice_of(blob, BLOB_BYTES));
    portions = 0;
    assert_int_equal(lmdb_fixture_commit(fixture, write), STATUS_OK);
    assert_true(portions >= 3); /* one a millisecond, and no machine writes 20 GB/s */
    assert_int_equal(fcntl(portion_fd, F_GETFD), -1);
    lmdb_fixture_thaw(fixture);

    kv_free(blob);
    lmdb_fixture_destroy(&fixture);
}

CASES_MAIN(NULL, NULL)
