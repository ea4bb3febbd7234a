/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_disk: the part of a scrub that reads past the page cache (Z14).
 *
 * A walk verifies a cached page without touching the disk, where it may have gone bad long ago.
 * So the scrub then reads those pages with O_DIRECT, where the file system allows that, and
 * compares them with the cache. A page that differs or cannot be read is written again from the
 * cache, which may hold the last good copy, and the node logs an ALARM. But the cached copy may
 * be the bad one, so the whole generation has to verify first. If that or the write fails, the
 * checkpoint is damaged. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "multicast/file/file_facts.h"
#include "multicast/file/file_mapped.h"
#include "multicast/file/file_pages.h"
#include "partition/store/store_lmdb_page.h"

/* Pages of one read. */
#define CHUNK_PAGES 64

/* O_DIRECT needs a buffer that is aligned to the disk's sectors. */
#define ALIGNMENT_BYTES 4096

struct comparison {
    const struct store_lmdb_view *view;
    struct file_path path;
    int file;
    uint8_t *buffer;
    uint64_t first, count; /* the pages in it */
    bool is_verified;      /* the cache was verified in this slice */
};

static bool is_wanted(const struct store_lmdb_view *view, uint64_t number)
{
    return (number < STORE_LMDB_META_PAGES || store_lmdb_page_is_used(view, number)) &&
           file_pages_missing(store_lmdb_page_at(view, number), view->page_bytes) == NULL;
}

static enum status compare_cached(void *context)
{
    const struct comparison *comparison = context;
    const struct store_lmdb_view *view = comparison->view;
    for (uint64_t i = 0; i < comparison->count; i++) {
        const uint64_t number = comparison->first + i;
        if (is_wanted(view, number) &&
            memcmp(comparison->buffer + i * view->page_bytes, store_lmdb_page_at(view, number),
                   view->page_bytes) != 0) {
            return STATUS_CORRUPT;
        }
    }
    return STATUS_OK;
}

/* An error that is no bad sector, such as a file system's refusal of O_DIRECT, proves nothing. */
static enum status compare(struct comparison *comparison, uint64_t first, uint64_t count)
{
    const uint64_t page_bytes = comparison->view->page_bytes;
    const ssize_t size = pread(comparison->file, comparison->buffer, count * page_bytes,
                               (off_t)(first * page_bytes));
    if (size < 0 && !file_is_unreadable(errno)) {
        return STATUS_OK;
    }
    comparison->first = first;
    comparison->count = count;
    return size != (ssize_t)(count * page_bytes)
               ? STATUS_CORRUPT
               : store_lmdb_read(comparison->view->lmdb, compare_cached, comparison);
}

static enum status copy_cached(void *context)
{
    const struct comparison *comparison = context;
    memcpy(comparison->buffer, store_lmdb_page_at(comparison->view, comparison->first),
           comparison->view->page_bytes);
    return STATUS_OK;
}

/* The scrub's own walk may have passed a page many slices ago, and before it was written. */
static enum status verify_cache(struct comparison *comparison)
{
    struct store_lmdb_view *view = NULL;
    struct store_lmdb_walk walk;
    if (comparison->is_verified) {
        return STATUS_OK;
    }
    enum status status = store_lmdb_view_new(comparison->view->lmdb, &view);
    if (status == STATUS_OK) {
        view->releases = true;
        status = store_lmdb_view_walk(view, &walk);
    }
    store_lmdb_view_destroy(&view);
    comparison->is_verified = status == STATUS_OK;
    return status;
}

/* A disk replaces a bad sector when it is written. CORRUPT: the page is still bad afterwards. */
static enum status rewrite(struct comparison *comparison, uint64_t number)
{
    const struct store_lmdb_view *view = comparison->view;
    const uint64_t offset = number * view->page_bytes;
    int file = -1;
    comparison->first = number;
    enum status status = verify_cache(comparison);
    status = status != STATUS_OK ? status : store_lmdb_read(view->lmdb, copy_cached, comparison);
    if (status != STATUS_OK) {
        return status;
    }
    const bool is_written =
        mdb_env_get_fd(mdb_txn_env(view->txn), &file) == 0 &&
        pwrite(file, comparison->buffer, view->page_bytes, (off_t)offset) == view->page_bytes &&
        fdatasync(file) == 0;
    status = is_written ? compare(comparison, number, 1) : STATUS_CORRUPT;
    if (!file_stderr_has_room(0)) {
        return status; /* Checkpoints must not wait for a reader of the log. */
    }
    fprintf(stderr,
            "kvd: ALARM: the disk has lost the page at byte %llu of %s; writing it again from "
            "memory has %s; check the disk\n",
            (unsigned long long)offset, comparison->path.text,
            status == STATUS_OK ? "repaired it" : "failed");
    return status;
}

/* A bad sector in a free page does no harm, so after a failure each page is tried alone. */
static enum status scrub_chunk(struct comparison *comparison, uint64_t first, uint64_t end,
                               int64_t *bytes)
{
    while (first < end && !is_wanted(comparison->view, first)) {
        first++;
    }
    *bytes -= (int64_t)((end - first) * comparison->view->page_bytes + 1);
    enum status status = first == end ? STATUS_OK : compare(comparison, first, end - first);
    if (status != STATUS_CORRUPT) {
        return status;
    }
    status = STATUS_OK;
    for (uint64_t number = first; number < end && status == STATUS_OK; number++) {
        status = is_wanted(comparison->view, number) ? compare(comparison, number, 1) : STATUS_OK;
        status = status == STATUS_CORRUPT ? rewrite(comparison, number) : status;
    }
    return status;
}

/* Returns -1 if the path no longer names the file that the view has mapped, or refuses O_DIRECT. */
static int open_direct(const struct store_lmdb_view *view, const char *path)
{
    struct stat own, found;
    int mapped = -1;
    const int file = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (file < 0 ||
        (mdb_env_get_fd(mdb_txn_env(view->txn), &mapped) == 0 && fstat(mapped, &own) == 0 &&
         fstat(file, &found) == 0 && own.st_ino == found.st_ino && own.st_dev == found.st_dev)) {
        return file;
    }
    (void)close(file);
    return -1;
}

enum status store_lmdb_scrub_disk(const struct store_lmdb_view *view, uint64_t *next, int64_t bytes)
{
    struct comparison comparison = {.view = view};
    void *buffer = NULL;
    enum status status = file_path_join(&comparison.path, view->lmdb->directory, "data.mdb", NULL);
    comparison.file = status == STATUS_OK ? open_direct(view, comparison.path.text) : -1;
    if (comparison.file < 0) {
        return STATUS_END;
    }
    const int failed =
        posix_memalign(&buffer, ALIGNMENT_BYTES, (size_t)CHUNK_PAGES * view->page_bytes);
    KV_ASSERT(failed == 0); /* as every allocation */
    comparison.buffer = buffer;
    for (; status == STATUS_OK && bytes > 0 && *next < view->pages; *next += CHUNK_PAGES) {
        status = scrub_chunk(&comparison, *next, MIN(*next + CHUNK_PAGES, view->pages), &bytes);
    }
    free(buffer);
    (void)close(comparison.file);
    return status == STATUS_OK && *next >= view->pages ? STATUS_END : status;
}
