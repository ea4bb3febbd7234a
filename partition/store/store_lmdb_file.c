/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_file: the file below LMDB.
 *
 * 1. LMDB maps it, so a page that is missing at its end kills whoever reads it (SIGBUS). A file may
 *    be shorter than its last page says: pages that were free when they were new are never written.
 *    So when one is short, it is looked at by a child process, which may be killed.
 * 2. A disk that takes a part of a write is full, but LMDB calls it an input/output error. The disk
 *    is asked.
 * 3. The file never shrinks. What is free in it for good is given back as holes, which LMDB fills
 *    when it needs them.
 * 4. After a read has crashed, a child process tells whether the file is to blame. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "multicast/file/file_mapped.h"
#include "partition/store/store_lmdb_page.h"

/* Room that a disk must have so that it was not full a moment ago: more than LMDB writes at
 * once. */
#define FILE_ROOM_BYTES (INT64_C(4) * 1024 * 1024)

/* Another process may have freed this much between a short write and the check of free space. */
#define FILE_FREED_BYTES (UINT64_C(32) * 1024 * 1024)

/* The releases of 0.9 share one format of free pages. LMDB's development branches call themselves
 * 0.9.70 and above, and change it. CMakeLists.txt has the same bounds. */
#define LMDB_KNOWN_FROM MDB_VERINT(0, 9, 24)
#define LMDB_KNOWN_TO   MDB_VERINT(0, 9, 69)

const char *store_lmdb_unknown_library(void)
{
    int major = 0, minor = 0, patch = 0;
    const char *name = mdb_version(&major, &minor, &patch);
    const int version = MDB_VERINT(major, minor, patch);
    return version >= LMDB_KNOWN_FROM && version <= LMDB_KNOWN_TO ? NULL : name;
}

/* Call `visit` with the free pages of each transaction up to `last`. */
static int visit_free_pages(MDB_txn *txn, uint64_t last,
                            void (*visit)(void *context, const size_t *pages, size_t count),
                            void *context)
{
    MDB_cursor *cursor;
    MDB_val key, value;
    int code = mdb_cursor_open(txn, STORE_LMDB_FREE_PAGES, &cursor);
    if (code != 0) {
        return code;
    }
    while ((code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == 0) {
        size_t freed_by = 0, count = 0;
        if (key.mv_size != sizeof freed_by || value.mv_size < sizeof count) {
            code = MDB_CORRUPTED;
            break;
        }
        memcpy(&freed_by, key.mv_data, sizeof freed_by);
        memcpy(&count, value.mv_data, sizeof count);
        if (freed_by > last) {
            continue;
        }
        if (count > value.mv_size / sizeof count - 1) {
            code = MDB_CORRUPTED;
            break;
        }
        visit(context, (const size_t *)value.mv_data + 1, count); /* LMDB aligns them for itself */
    }
    mdb_cursor_close(cursor);
    return code == MDB_NOTFOUND ? 0 : code;
}

/* ---- Is it whole? ---- */

int store_lmdb_file_check_metas(const char *directory)
{
    struct store_lmdb_meta metas[STORE_LMDB_META_PAGES] = {0};
    struct file_path path;
    struct stat about = {0};
    const int file = file_path_join(&path, directory, "data.mdb", NULL) == STATUS_OK
                         ? open(path.text, O_RDONLY | O_CLOEXEC)
                         : -1;
    if (file < 0) {
        return 0; /* LMDB reports what is wrong */
    }
    const bool is_read =
        fstat(file, &about) == 0 && pread(file, &metas[0], sizeof metas[0], 0) >= 0 &&
        pread(file, &metas[1], sizeof metas[1], metas[0].free_pages.page_bytes) >= 0;
    const int error = is_read ? 0 : errno;
    (void)close(file);
    if (error != 0) {
        return file_is_unreadable(error) ? MDB_CORRUPTED : error;
    }
    return about.st_size == 0 || store_lmdb_metas_agree(metas, (uint64_t)about.st_size)
               ? 0
               : MDB_CORRUPTED;
}

struct missing {
    size_t from;    /* the first page that the file does not have */
    uint64_t pages; /* missing pages that were found to be free */
};

static void count_missing(void *context, const size_t *pages, size_t count)
{
    struct missing *missing = context;
    for (size_t i = 0; i < count; i++) {
        missing->pages += pages[i] >= missing->from;
    }
}

/* The child's exit codes. */
enum { LOOK_WHOLE, LOOK_DAMAGED, LOOK_FAILED };

/* In a child, which reads what may not be there. */
static int look_at_free_pages(const struct store_lmdb *lmdb, size_t has, size_t wants)
{
    struct store_lmdb_options options = lmdb->options;
    struct missing missing = {.from = has};
    MDB_env *env;
    MDB_txn *txn;
    options.read_only = true;
    if (store_lmdb_env_open(&options, lmdb->directory, &env) != STATUS_OK ||
        mdb_txn_begin(env, NULL, MDB_RDONLY, &txn) != 0) {
        return LOOK_FAILED;
    }
    const int code = visit_free_pages(txn, UINT64_MAX, count_missing, &missing);
    if (code != 0 && store_lmdb_status(code) != STATUS_CORRUPT) {
        return LOOK_FAILED;
    }
    return code == 0 && missing.pages == wants - has ? LOOK_WHOLE : LOOK_DAMAGED;
}

/* These signals end a process that reads a missing or wrong page. */
static const int deadly[] = {SIGBUS, SIGSEGV, SIGABRT, SIGFPE};

/* [Z6] A child that lacked memory or files, or was killed from outside, has found nothing. */
static enum status finding_of(int ended)
{
    for (size_t i = 0; i < sizeof deadly / sizeof deadly[0]; i++) {
        if (WIFSIGNALED(ended) && WTERMSIG(ended) == deadly[i]) {
            return STATUS_CORRUPT;
        }
    }
    if (WIFEXITED(ended) && WEXITSTATUS(ended) == LOOK_DAMAGED) {
        return STATUS_CORRUPT;
    }
    return ended == LOOK_WHOLE ? STATUS_OK : STATUS_IO;
}

[[noreturn]] static void look(const struct store_lmdb *lmdb, size_t has, size_t wants)
{
    const struct rlimit none = {0, 0};
    (void)setrlimit(RLIMIT_CORE, &none);
    for (size_t i = 0; i < sizeof deadly / sizeof deadly[0]; i++) {
        (void)signal(deadly[i], SIG_DFL);
    }
    _exit(look_at_free_pages(lmdb, has, wants));
}

enum status store_lmdb_file_check(const struct store_lmdb *lmdb)
{
    MDB_envinfo info;
    MDB_stat stat;
    struct stat found;
    int file, ended = 0;
    int code = mdb_env_info(lmdb->env, &info);
    code = code != 0 ? code : mdb_env_stat(lmdb->env, &stat);
    code = code != 0 ? code : mdb_env_get_fd(lmdb->env, &file);
    if (code != 0 || fstat(file, &found) != 0) {
        return store_lmdb_status(code != 0 ? code : errno);
    }
    const size_t has = (size_t)found.st_size / stat.ms_psize;
    const size_t wants = info.me_last_pgno + 1;
    if (info.me_last_txnid == 0 || has >= wants) {
        return STATUS_OK;
    }
    const pid_t child = fork();
    if (child == 0) {
        look(lmdb, has, wants);
    }
    while (child > 0 && waitpid(child, &ended, 0) < 0 && errno == EINTR) {
    }
    return child < 0 ? STATUS_IO : finding_of(ended);
}

/* ---- Is it to blame for a crash? ---- */

/* The node serves nothing meanwhile. The scrub after its restart reads the rest. */
#define JUDGE_SECONDS_MAX 10

static bool is_judge; /* this process is the child */

[[noreturn]] static void judge(const struct store_lmdb *crashed)
{
    struct store_lmdb_options options = crashed->options;
    struct store_lmdb *lmdb = NULL;
    struct store_lmdb_view *view = NULL;
    struct store_lmdb_walk walk;
    is_judge = true;
    options.directory = crashed->directory;
    options.read_only = true;
    (void)signal(SIGALRM, SIG_DFL);
    (void)alarm(JUDGE_SECONDS_MAX);
    enum status status = store_lmdb_open(&options, &lmdb);
    status = status != STATUS_OK ? status : store_lmdb_view_new(lmdb, &view);
    status = status != STATUS_OK ? status : store_lmdb_view_walk(view, &walk);
    _exit(status == STATUS_CORRUPT ? LOOK_DAMAGED : LOOK_WHOLE);
}

/* A bug may have overwritten this process's memory, and may crash the child as well. So only the
 * child's failed check counts. */
enum status store_lmdb_file_judge(const struct store_lmdb *lmdb)
{
    int ended = 0;
    const pid_t child = is_judge ? -1 : fork();
    if (child == 0) {
        judge(lmdb);
    }
    while (child > 0 && waitpid(child, &ended, 0) < 0 && errno == EINTR) {
    }
    return WIFEXITED(ended) && WEXITSTATUS(ended) == LOOK_DAMAGED ? STATUS_CORRUPT : STATUS_INVALID;
}

/* ---- Is there room? ---- */

static bool is_almost_full(const char *directory)
{
    uint64_t bytes = 0;
    return file_free_bytes(directory, &bytes) == 0 && bytes < FILE_FREED_BYTES;
}

enum status store_lmdb_file_status(const struct store_lmdb *lmdb, MDB_env *env, int code)
{
    struct stat found;
    int file;
    if (code != EIO || mdb_env_get_fd(env, &file) != 0 || fstat(file, &found) != 0) {
        return store_lmdb_status(code);
    }
    if (is_almost_full(lmdb->directory)) {
        return STATUS_NO_SPACE;
    }
    /* Room at the end of the file is room for the next generation, so it may stay. */
    const int result = fallocate(file, 0, found.st_size, FILE_ROOM_BYTES) == 0 ? 0 : errno;
    return file_status(result) == STATUS_NO_SPACE ? STATUS_NO_SPACE : STATUS_IO;
}

/* ---- Giving back ---- */

struct holes {
    int file;
    size_t page_bytes;
    int error; /* the first */
};

/* Lists are in descending order: pages in a row go together. */
static void punch(void *context, const size_t *pages, size_t count)
{
    struct holes *holes = context;
    for (size_t i = 0; i < count && holes->error == 0;) {
        size_t row = 1;
        while (i + row < count && pages[i + row] + row == pages[i]) {
            row++;
        }
        if (fallocate(holes->file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                      (off_t)((pages[i] - row + 1) * holes->page_bytes),
                      (off_t)(row * holes->page_bytes)) != 0) {
            holes->error = errno;
        }
        i += row;
    }
}

/* A generation that is the last one again: what that one has freed is now as free as the rest. Not
 * if the next write would then find a view in its way. */
static enum status write_again(struct store_lmdb *lmdb)
{
    struct store_lmdb_write *write = NULL;
    MDB_envinfo info;
    const int code = mdb_env_info(lmdb->env, &info);
    if (code != 0 || store_lmdb_is_in_the_way(lmdb, info.me_last_txnid + 2)) {
        return store_lmdb_status(code);
    }
    const enum status status = store_lmdb_write_new(lmdb, &write);
    return status != STATUS_OK ? status : store_lmdb_write_repeat(&write);
}

enum status store_lmdb_trim(struct store_lmdb *lmdb)
{
    MDB_stat stat;
    MDB_txn *txn;
    struct holes holes = {.error = 0};
    const enum status status = write_again(lmdb);
    if (status != STATUS_OK) {
        return status;
    }
    int code = mdb_env_stat(lmdb->env, &stat);
    code = code != 0 ? code : mdb_env_get_fd(lmdb->env, &holes.file);
    code = code != 0 ? code : store_lmdb_begin_read(lmdb, &txn);
    if (code != 0) {
        return store_lmdb_status(code);
    }
    holes.page_bytes = stat.ms_psize;
    code = visit_free_pages(txn, (uint64_t)mdb_txn_id(txn) - 1, punch, &holes);
    mdb_txn_abort(txn);
    if (code != 0) {
        return store_lmdb_status(code);
    }
    return holes.error == EOPNOTSUPP || holes.error == ENOSYS ? STATUS_OK
                                                              : file_status(holes.error);
}
