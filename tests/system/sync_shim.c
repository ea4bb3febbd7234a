/* SPDX-License-Identifier: Apache-2.0 */
/* sync_shim: for LD_PRELOAD. Appends to the file $SYNC_SHIM what each sync has made durable:
 *
 *   data INODE BYTES                     of a file
 *   name DIRECTORY-INODE INODE NAME      of each entry of a directory
 *
 * With $SYNC_SHIM_ERRNO, each sync of a directory fails with that number instead. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static void note_names(int journal, int handle, uintmax_t inode)
{
    DIR *directory = fdopendir(openat(handle, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (directory == NULL) {
        return;
    }
    for (const struct dirent *entry = readdir(directory); entry != NULL;
         entry = readdir(directory)) {
        struct stat about;
        if (fstatat(handle, entry->d_name, &about, AT_SYMLINK_NOFOLLOW) == 0) {
            dprintf(journal, "name %ju %ju %s\n", inode, (uintmax_t)about.st_ino, entry->d_name);
        }
    }
    closedir(directory);
}

static void note(int handle)
{
    const char *path = getenv("SYNC_SHIM");
    struct stat about;
    if (path == NULL || fstat(handle, &about) != 0) {
        return;
    }
    const int journal = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (journal < 0) {
        return;
    }
    if (S_ISDIR(about.st_mode)) {
        note_names(journal, handle, about.st_ino);
    } else {
        dprintf(journal, "data %ju %jd\n", (uintmax_t)about.st_ino, (intmax_t)about.st_size);
    }
    close(journal);
}

int fsync(int fd)
{
    const char *failure = getenv("SYNC_SHIM_ERRNO");
    struct stat about;
    if (failure != NULL && fstat(fd, &about) == 0 && S_ISDIR(about.st_mode)) {
        errno = (int)strtol(failure, NULL, 10);
        return -1;
    }
    note(fd);
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
    note(fildes);
    return (int)syscall(SYS_fdatasync, fildes);
}
