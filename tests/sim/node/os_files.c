/* SPDX-License-Identifier: Apache-2.0 */
/* os_files: descriptors and the C library's calls on files, for simulated processes and for LMDB.
 * Descriptors below FD_FIRST are real: the standard streams, and pipes to forked children. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "tests/sim/node/disk.h"

#define FD_FIRST    1000
#define FDS_MAX     1024
#define WATCHED_MAX 4

enum kind { KIND_FILE, KIND_EVENT, KIND_SIGNAL, KIND_EPOLL, KIND_OBJECT };

static struct descriptor {
    const struct os_process *process; /* NULL: it is free */
    enum kind kind;
    int flags;
    struct disk_file *file;
    size_t offset;
    bool holds_lock;
    uint64_t count; /* an eventfd's value, or the number of descriptors that an epoll watches */
    int watched[WATCHED_MAX];
    void *object;
    void (*on_close)(void *object);
} descriptors[FDS_MAX];

static struct disk *own_disk(void)
{
    return os.self->machine->disk;
}

/* From 0 or a negative errno to the C library's convention. */
static int answer(int result)
{
    errno = result < 0 ? -result : errno;
    return result < 0 ? -1 : result;
}

static int new_descriptor(enum kind kind, int flags, struct disk_file *file)
{
    int place = 0;
    while (descriptors[place].process != NULL) {
        if (++place == FDS_MAX) {
            os_fail("descriptors", "%s has run out of descriptors: they leak", os.self->name);
        }
    }
    descriptors[place] =
        (struct descriptor){.process = os.self, .kind = kind, .flags = flags, .file = file};
    return FD_FIRST + place;
}

static struct descriptor *descriptor_of(int fd)
{
    if (fd < FD_FIRST || fd >= FD_FIRST + FDS_MAX ||
        descriptors[fd - FD_FIRST].process != os.self) {
        os_fail("descriptors", "%s uses descriptor %d, which it has not opened", os.self->name, fd);
    }
    return &descriptors[fd - FD_FIRST];
}

static struct disk_file *file_of(int fd)
{
    KV_ASSERT(descriptor_of(fd)->kind == KIND_FILE);
    return descriptor_of(fd)->file;
}

int os_open_object(void *object, void (*on_close)(void *object))
{
    const int fd = new_descriptor(KIND_OBJECT, 0, NULL);
    descriptor_of(fd)->object = object;
    descriptor_of(fd)->on_close = on_close;
    return fd;
}

void *os_object_of(int fd)
{
    KV_ASSERT(descriptor_of(fd)->kind == KIND_OBJECT);
    return descriptor_of(fd)->object;
}

static void release(struct descriptor *descriptor)
{
    if (descriptor->kind == KIND_OBJECT) {
        descriptor->on_close(descriptor->object);
    }
    if (descriptor->holds_lock) {
        descriptor->file->is_locked = false;
    }
    descriptor->process = NULL;
}

void os_close_files(const struct os_process *process)
{
    for (size_t i = 0; i < FDS_MAX; i++) {
        if (descriptors[i].process == process) {
            release(&descriptors[i]);
        }
    }
}

OS_WRAP(close, int, (int fd), (fd))
{
    if (fd < FD_FIRST) {
        return __real_close(fd);
    }
    release(descriptor_of(fd));
    return 0;
}

/* ---- Wakeups ---- */

bool os_is_readable(int fd)
{
    const struct descriptor *descriptor = descriptor_of(fd);
    bool any = false;
    for (size_t i = 0; descriptor->kind == KIND_EPOLL && i < descriptor->count; i++) {
        any = any || os_is_readable(descriptor->watched[i]);
    }
    return any || (descriptor->kind == KIND_EVENT && descriptor->count > 0) ||
           (descriptor->kind == KIND_SIGNAL && os.self->told_to_stop);
}

OS_WRAP(eventfd, int, (unsigned count, int flags), (count, flags))
{
    KV_ASSERT(count == 0);
    return new_descriptor(KIND_EVENT, flags, NULL);
}

OS_WRAP(eventfd_write, int, (int fd, eventfd_t count), (fd, count))
{
    descriptor_of(fd)->count += count;
    os_wake(os_events_of(os.self), os.now);
    return 0;
}

OS_WRAP(eventfd_read, int, (int fd, eventfd_t *ret), (fd, ret))
{
    struct descriptor *descriptor = descriptor_of(fd);
    while (descriptor->count == 0 && (descriptor->flags & EFD_NONBLOCK) == 0) {
        (void)os_wait(os_events_of(os.self), OS_NEVER);
    }
    *ret = descriptor->count;
    descriptor->count = 0;
    return answer(*ret == 0 ? -EAGAIN : 0);
}

OS_WRAP(signalfd, int, (int fd, const sigset_t *signals, int flags), (fd, signals, flags))
{
    (void)fd, (void)signals;
    return new_descriptor(KIND_SIGNAL, flags, NULL);
}

OS_WRAP(epoll_create1, int, (int flags), (flags))
{
    return new_descriptor(KIND_EPOLL, flags, NULL);
}

OS_WRAP(epoll_ctl, int, (int epoll, int change, int fd, struct epoll_event *event),
        (epoll, change, fd, event))
{
    struct descriptor *descriptor = descriptor_of(epoll);
    if (change == EPOLL_CTL_DEL) {
        for (uint32_t i = 0; i < descriptor->count; i++) {
            if (descriptor->watched[i] == fd) {
                descriptor->watched[i] = descriptor->watched[--descriptor->count];
                return 0;
            }
        }
        errno = ENOENT;
        return -1;
    }
    KV_ASSERT(change == EPOLL_CTL_ADD && event->events == EPOLLIN);
    KV_ASSERT(descriptor->count < WATCHED_MAX);
    descriptor->watched[descriptor->count++] = fd;
    return 0;
}

/* The product only sleeps by it, or looks at one descriptor. */
uint64_t (*os_due_of_foreign)(int fd);

/* Sets the events. Returns when a descriptor becomes readable, unless something else happens. */
static uint64_t look_at(struct pollfd *fds, nfds_t count, int *ret_readable)
{
    uint64_t first = OS_NEVER;
    *ret_readable = 0;
    for (struct pollfd *fd = fds; fd < fds + count; fd++) {
        uint64_t due = OS_NEVER;
        if (fd->fd >= FD_FIRST + FDS_MAX && os_due_of_foreign != NULL) {
            due = os_due_of_foreign(fd->fd);
        } else if (os_is_readable(fd->fd)) {
            due = os.now;
        }
        fd->revents = due <= os.now ? POLLIN : 0;
        *ret_readable += due <= os.now;
        first = due < first ? due : first;
    }
    return first;
}

OS_WRAP(poll, int, (struct pollfd * fds, nfds_t count, int timeout_ms), (fds, count, timeout_ms))
{
    const uint64_t until = timeout_ms < 0 ? OS_NEVER : os_after((uint64_t)timeout_ms * OS_MS);
    int readable = 0;
    if (count == 0) {
        (void)os_wait(NULL, until);
        return 0;
    }
    const uint64_t due = look_at(fds, count, &readable);
    if (timeout_ms != 0 && readable == 0) {
        (void)os_wait(os_events_of(os.self), due < until ? due : until);
        (void)look_at(fds, count, &readable);
    }
    return readable;
}

/* ---- Bytes ---- */

OS_WRAP(open, int, (const char *path, int flags, mode_t mode), (path, flags, mode))
{
    struct disk_file *file = disk_find(own_disk(), path);
    int result = 0;
    (void)mode;
    if ((flags & O_CREAT) != 0 && (file == NULL || (flags & O_EXCL) != 0)) {
        result = disk_create(own_disk(), path, false, &file);
    } else if (file == NULL) {
        result = -ENOENT;
    } else if ((flags & O_TRUNC) != 0) {
        result = disk_resize(file, 0);
    }
    return result != 0 ? answer(result) : new_descriptor(KIND_FILE, flags, file);
}

OS_WRAP(pread, ssize_t, (int fd, void *ret, size_t size, off_t offset), (fd, ret, size, offset))
{
    const struct disk_file *file = file_of(fd);
    if ((size_t)offset >= file->size) {
        return answer(file->is_directory ? -EISDIR : 0);
    }
    size = size < file->size - (size_t)offset ? size : file->size - (size_t)offset;
    memcpy(ret, file->data + offset, size);
    return (ssize_t)size;
}

OS_WRAP(pwrite, ssize_t, (int fd, const void *data, size_t size, off_t offset),
        (fd, data, size, offset))
{
    const int flags = descriptor_of(fd)->flags;
    int result = (flags & O_ACCMODE) == O_RDONLY
                     ? -EBADF
                     : disk_write(file_of(fd), data, size, (size_t)offset);
    if (result == 0 && (flags & O_DSYNC) != 0) {
        result = disk_sync(file_of(fd), (size_t)offset, (size_t)offset + size);
    }
    return result != 0 ? answer(result) : (ssize_t)size;
}

OS_WRAP(read, ssize_t, (int fd, void *ret, size_t size), (fd, ret, size))
{
    if (fd < FD_FIRST) {
        return __real_read(fd, ret, size);
    }
    if (descriptor_of(fd)->kind == KIND_EVENT) {
        return eventfd_read(fd, ret) == 0 ? (ssize_t)size : -1;
    }
    const ssize_t done = pread(fd, ret, size, (off_t)descriptor_of(fd)->offset);
    descriptor_of(fd)->offset += done > 0 ? (size_t)done : 0;
    return done;
}

OS_WRAP(write, ssize_t, (int fd, const void *data, size_t size), (fd, data, size))
{
    if (fd < FD_FIRST) {
        return __real_write(fd, data, size);
    }
    if (descriptor_of(fd)->kind == KIND_EVENT) {
        return eventfd_write(fd, *(const eventfd_t *)data) == 0 ? (ssize_t)size : -1;
    }
    const ssize_t done = pwrite(fd, data, size, (off_t)descriptor_of(fd)->offset);
    descriptor_of(fd)->offset += done > 0 ? (size_t)done : 0;
    return done;
}

OS_WRAP(writev, ssize_t, (int fd, const struct iovec *parts, int count), (fd, parts, count))
{
    ssize_t total = 0;
    for (int i = 0; i < count; i++) {
        const ssize_t done = write(fd, parts[i].iov_base, parts[i].iov_len);
        if (done < 0) {
            return total > 0 ? total : done;
        }
        total += done;
    }
    return total;
}

OS_WRAP(lseek, off_t, (int fd, off_t offset, int whence), (fd, offset, whence))
{
    struct descriptor *descriptor = descriptor_of(fd);
    const size_t base = whence == SEEK_SET   ? 0
                        : whence == SEEK_CUR ? descriptor->offset
                                             : descriptor->file->size;
    descriptor->offset = base + (size_t)offset;
    return (off_t)descriptor->offset;
}

OS_WRAP(ftruncate, int, (int fd, off_t size), (fd, size))
{
    return answer(disk_resize(file_of(fd), (size_t)size));
}

/* A hole reads as zeros, but gives no room back. */
OS_WRAP(fallocate, int, (int fd, int mode, off_t offset, off_t size), (fd, mode, offset, size))
{
    struct disk_file *file = file_of(fd);
    const size_t from = (size_t)offset;
    const size_t end = from + (size_t)size;
    if ((mode & FALLOC_FL_PUNCH_HOLE) != 0) {
        const size_t to = end < file->size ? end : file->size;
        return from < to ? answer(disk_write(file, NULL, to - from, from)) : 0;
    }
    return answer((mode & FALLOC_FL_KEEP_SIZE) != 0 || end <= file->size ? disk_allocate(file, end)
                                                                         : disk_resize(file, end));
}

OS_WRAP(fsync, int, (int fd), (fd))
{
    return answer(disk_sync(file_of(fd), 0, SIZE_MAX));
}

OS_WRAP(fdatasync, int, (int fd), (fd))
{
    return fsync(fd);
}

OS_WRAP(posix_fadvise, int, (int fd, off_t offset, off_t size, int advice),
        (fd, offset, size, advice))
{
    KV_ASSERT(offset == 0 && size == 0 && advice == POSIX_FADV_DONTNEED);
    disk_drop_cache(file_of(fd));
    return 0;
}

OS_WRAP(flock, int, (int fd, int how), (fd, how))
{
    (void)how;
    if (file_of(fd)->is_locked) {
        return answer(-EWOULDBLOCK);
    }
    file_of(fd)->is_locked = descriptor_of(fd)->holds_lock = true;
    return 0;
}

/* LMDB's map is read-only, so all its changes pass the functions above. */
OS_WRAP(mmap, void *, (void *at, size_t size, int protection, int flags, int fd, off_t offset),
        (at, size, protection, flags, fd, offset))
{
    (void)at;
    if ((flags & MAP_ANONYMOUS) != 0) { /* No simulated process forks, so nothing is shared. */
        return kv_alloc_zero(1, size);
    }
    KV_ASSERT(protection == PROT_READ && offset == 0);
    return disk_map(file_of(fd));
}

OS_IGNORE(munmap, int, (void *at, size_t size), (at, size))

/* kv_clear_sparse zeroes the heap by MADV_DONTNEED. All other advice is about files. */
OS_WRAP(madvise, int, (void *at, size_t size, int advice), (at, size, advice))
{
    return advice == MADV_DONTNEED ? __real_madvise(at, size, advice) : 0;
}

OS_IGNORE(fcntl, int, (int fd, int command, void *argument), (fd, command, argument))
OS_IGNORE(chmod, int, (const char *path, mode_t mode), (path, mode))

/* The product reads by streams, and writes by descriptors. */
OS_WRAP(fopen, FILE *, (const char *path, const char *mode), (path, mode))
{
    const struct disk_file *file = disk_find(own_disk(), path);
    KV_ASSERT(mode[0] == 'r');
    if (file == NULL || file->is_directory) {
        errno = file == NULL ? ENOENT : EISDIR;
        return NULL;
    }
    FILE *stream = fmemopen(NULL, file->size + 1, "w+");
    KV_ASSERT(stream != NULL);
    (void)fwrite(file->size > 0 ? (const void *)file->data : "", 1, file->size, stream);
    (void)fseek(stream, 0, SEEK_SET);
    return stream;
}

/* ---- Metadata ---- */

static int describe(const struct disk_file *file, struct stat *ret)
{
    if (file == NULL) {
        return answer(-ENOENT);
    }
    memset(ret, 0, sizeof *ret);
    ret->st_mode = file->is_directory ? S_IFDIR | 0700 : S_IFREG | 0600;
    ret->st_ino = file->number;
    ret->st_size = (off_t)file->size;
    ret->st_blocks = (blkcnt_t)(file->allocated / 512);
    ret->st_ctim = ret->st_mtim = (struct timespec){(time_t)(file->changed_us / OS_SECOND),
                                                    (long)(file->changed_us % OS_SECOND * 1000)};
    return 0;
}

OS_WRAP(stat, int, (const char *path, struct stat *ret), (path, ret))
{
    return describe(disk_find(own_disk(), path), ret);
}

OS_WRAP(fstat, int, (int fd, struct stat *ret), (fd, ret))
{
    return describe(file_of(fd), ret);
}

OS_WRAP(access, int, (const char *path, int how), (path, how))
{
    (void)how;
    return answer(disk_find(own_disk(), path) == NULL ? -ENOENT : 0);
}

OS_WRAP(statfs, int, (const char *path, struct statfs *ret), (path, ret))
{
    (void)path;
    *ret = (struct statfs){.f_frsize = 1, .f_bsize = 1, .f_bavail = own_disk()->free_bytes};
    return 0;
}

OS_WRAP(fstatfs, int, (int fd, struct statfs *ret), (fd, ret))
{
    (void)descriptor_of(fd);
    return statfs("/", ret);
}

/* ---- Names ---- */

/* A simulated process has no directory to leave, so its paths stay as they were given. */
OS_IGNORE(getcwd, char *, (char *ret, size_t size), (ret, size))

OS_WRAP(realpath, char *, (const char *path, char *ret), (path, ret))
{
    if (access(path, F_OK) != 0) {
        return NULL;
    }
    ret = ret != NULL ? ret : kv_alloc(PATH_MAX);
    (void)snprintf(ret, PATH_MAX, "%s%s", path[0] == '/' ? "" : "/", path);
    return ret;
}

/* A fortified realpath has this name. */
OS_WRAP(__realpath_chk, char *, (const char *path, char *ret, size_t size), (path, ret, size))
{
    (void)size;
    return simulated_realpath(path, ret);
}

OS_WRAP(mkdir, int, (const char *path, mode_t mode), (path, mode))
{
    (void)mode;
    return answer(disk_create(own_disk(), path, true, &(struct disk_file *){NULL}));
}

OS_WRAP(mkdtemp, char *, (char *path), (path))
{
    const size_t letters = strlen("XXXXXX");
    (void)snprintf(path + strlen(path) - letters, letters + 1, "%06u",
                   (unsigned)os_jitter(0, 999999) % 1000000);
    return mkdir(path, 0700) == 0 ? path : NULL;
}

OS_WRAP(unlink, int, (const char *path), (path))
{
    return answer(disk_remove(own_disk(), path, false));
}

OS_WRAP(rmdir, int, (const char *path), (path))
{
    return answer(disk_remove(own_disk(), path, true));
}

OS_WRAP(remove, int, (const char *path), (path))
{
    return unlink(path) == 0 ? 0 : rmdir(path);
}

OS_WRAP(rename, int, (const char *from, const char *to), (from, to))
{
    return answer(disk_rename(own_disk(), from, to));
}

/* The names of one moment, which are told in a drawn order. */
struct listing {
    struct dirent entry;
    size_t count;
    struct disk_name names[];
};

OS_WRAP(opendir, DIR *, (const char *path), (path))
{
    const struct disk_file *directory = disk_find(own_disk(), path);
    if (directory == NULL || !directory->is_directory) {
        errno = directory == NULL ? ENOENT : ENOTDIR;
        return NULL;
    }
    struct listing *listing = kv_alloc_zero(1, sizeof *listing + directory->names.size);
    for (; listing->count < disk_name_count(directory); listing->count++) {
        listing->names[listing->count] = *disk_name_at(directory, listing->count);
    }
    return (DIR *)listing;
}

OS_WRAP(readdir, struct dirent *, (DIR * directory), (directory))
{
    struct listing *listing = (struct listing *)directory;
    if (listing->count == 0) {
        return NULL;
    }
    struct disk_name *name = &listing->names[os_jitter(0, --listing->count)];
    memcpy(listing->entry.d_name, name->text, sizeof name->text);
    *name = listing->names[listing->count];
    return &listing->entry;
}

OS_WRAP(closedir, int, (DIR * directory), (directory))
{
    kv_free(directory);
    return 0;
}

typedef int visitor(const char *path, const struct stat *about, int kind, struct FTW *place);

/* Only for removing a tree: depth first, and the visitor gets nothing but the path. */
OS_WRAP(nftw, int, (const char *path, visitor *visit, int fds, int flags),
        (path, visit, fds, flags))
{
    DIR *directory = opendir(path);
    KV_ASSERT((flags & FTW_DEPTH) != 0);
    for (const struct dirent *entry; directory != NULL && (entry = readdir(directory)) != NULL;) {
        char inner[PATH_MAX];
        (void)snprintf(inner, sizeof inner, "%s/%s", path, entry->d_name);
        (void)nftw(inner, visit, fds, flags);
    }
    if (directory != NULL) {
        (void)closedir(directory);
    }
    return visit(path, NULL, 0, NULL);
}
