/* SPDX-License-Identifier: Apache-2.0 */
/* file_stamp: whether a file that people edit or replace has to be read again. Any thread. */
#ifndef KV_FILE_FILE_STAMP_H
#define KV_FILE_FILE_STAMP_H

#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

/* Return whether the file differs from *stamp, and update *stamp. A stamp of 0 and a NULL path both
 * mean no file. */
static inline bool file_has_changed(const char *path, uint64_t *stamp)
{
    struct stat file;
    const uint64_t before = *stamp;
    *stamp = 0;
    if (path != NULL && stat(path, &file) == 0) {
        const uint64_t changed_ns =
            (uint64_t)file.st_ctim.tv_sec * 1000000000 + (uint64_t)file.st_ctim.tv_nsec;
        *stamp = changed_ns ^ ((uint64_t)file.st_ino << 32) ^ (uint64_t)file.st_size;
    }
    return *stamp != before;
}

#endif
