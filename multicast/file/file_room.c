/* SPDX-License-Identifier: Apache-2.0 */
/* file_room: how much can still be written below a directory.
 *
 * The file system knows, but for btrfs: its quotas are not in what it says of itself, and what it
 * says of them is half a minute old. So where there are quotas, the room is taken for a moment, in
 * a file without a name. */
#include <errno.h>
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "multicast/file/file.h"

/* More is not asked for: nobody wants to know, and it takes longer. */
#define ROOM_ASKED_MAX (UINT64_C(1) << 30)

/* Less is as good as nothing. */
#define ROOM_ASKED_MIN (UINT64_C(1) << 20)

static bool has_quotas(int directory)
{
    struct btrfs_ioctl_fs_info_args info = {0};
    char path[128] = "/sys/fs/btrfs/";
    size_t size = 14;
    if (ioctl(directory, BTRFS_IOC_FS_INFO, &info) != 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof info.fsid; i++) {
        const bool dash = i == 4 || i == 6 || i == 8 || i == 10;
        size += (size_t)snprintf(path + size, sizeof path - size, "%s%02x", dash ? "-" : "",
                                 info.fsid[i]);
    }
    snprintf(path + size, sizeof path - size, "/qgroups");
    return access(path, F_OK) == 0;
}

static bool fits(int directory, uint64_t bytes)
{
    const int file = openat(directory, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    const bool fit = file < 0 || fallocate(file, FALLOC_FL_KEEP_SIZE, 0, (off_t)bytes) == 0 ||
                     file_status(errno) != STATUS_NO_SPACE;
    if (file >= 0) {
        (void)close(file);
    }
    return fit;
}

int file_free_bytes(const char *path, uint64_t *ret)
{
    struct statfs disk;
    const int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0 || fstatfs(directory, &disk) != 0) {
        const int result = -errno;
        if (directory >= 0) {
            (void)close(directory);
        }
        return result;
    }
    *ret = (uint64_t)disk.f_bavail * (uint64_t)disk.f_frsize;
    if (disk.f_type == BTRFS_SUPER_MAGIC && has_quotas(directory)) {
        uint64_t asked = *ret < ROOM_ASKED_MAX ? *ret : ROOM_ASKED_MAX;
        const uint64_t first = asked;
        while (asked >= ROOM_ASKED_MIN && !fits(directory, asked)) {
            asked -= asked / 4;
        }
        *ret = asked == first ? *ret : asked < ROOM_ASKED_MIN ? 0 : asked;
    }
    (void)close(directory);
    return 0;
}
