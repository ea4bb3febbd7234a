/* SPDX-License-Identifier: Apache-2.0 */
/* file_facts: see the header. */
#include "multicast/file/file_facts.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAGIC_BYTES_MAX 4

/* A data directory is not deeper, and a loop of links ends here. */
#define DEPTH_MAX 4

bool file_is_same(const char *a, const char *b)
{
    struct stat of_a, of_b;
    return stat(a, &of_a) == 0 && stat(b, &of_b) == 0 && of_a.st_dev == of_b.st_dev &&
           of_a.st_ino == of_b.st_ino;
}

const char *file_compressor(const char *path)
{
    static const struct {
        const char *magic, *program;
    } formats[] = {{"\x1f\x8b", "gzip"},
                   {"\x28\xb5\x2f\xfd", "zstd"},
                   {"\xfd\x37zX", "xz"},
                   {"BZh", "bzip2"},
                   {"\x04\x22\x4d\x18", "lz4"}};
    char head[MAGIC_BYTES_MAX];
    struct stat about;
    FILE *file = stat(path, &about) == 0 && S_ISREG(about.st_mode) ? fopen(path, "re") : NULL;
    if (file == NULL) {
        return NULL;
    }
    const bool has_head = fread(head, sizeof head, 1, file) == 1;
    (void)fclose(file);
    for (size_t i = 0; has_head && i < sizeof formats / sizeof formats[0]; i++) {
        if (memcmp(head, formats[i].magic, strlen(formats[i].magic)) == 0) {
            return formats[i].program;
        }
    }
    return NULL;
}

bool file_needs_unpacking(const char *path, char *text, size_t size)
{
    const char *program = file_compressor(path);
    if (program != NULL) {
        (void)snprintf(text, size, "%s is compressed; unpack it first with '%s -d'", path, program);
    }
    return program != NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it. */
static bool find_denied(const char *path, int mode, uint32_t depth, struct file_path *ret)
{
    if (access(path, mode) != 0 && errno == EACCES) {
        (void)snprintf(ret->text, sizeof ret->text, "%s", path);
        return true;
    }
    DIR *directory = depth < DEPTH_MAX ? opendir(path) : NULL;
    if (directory == NULL) {
        return false;
    }
    bool found = false;
    for (const struct dirent *entry; !found && (entry = readdir(directory)) != NULL;) {
        struct file_path below;
        found = entry->d_name[0] != '.' && strcmp(entry->d_name, "lost+found") != 0 &&
                file_path_join(&below, path, entry->d_name, NULL) == STATUS_OK &&
                find_denied(below.text, mode, depth + 1, ret);
    }
    (void)closedir(directory);
    return found;
}

bool file_find_denied(const char *directory, int mode, struct file_error *error)
{
    struct file_path path;
    struct stat about;
    if (!find_denied(directory, mode, /* depth */ 0, &path)) {
        return false;
    }
    if (stat(path.text, &about) == 0 && about.st_uid != geteuid()) {
        (void)file_fail(error, STATUS_IO,
                        "%s: %s; it belongs to user %u, but this program runs as user %u; hand "
                        "the data over with chown -R %u:%u %s (for a bind mount, on the host)",
                        path.text, strerror(EACCES), about.st_uid, geteuid(), geteuid(), getegid(),
                        directory);
    } else {
        (void)file_fail(error, STATUS_IO, "%s: %s", path.text,
                        file_explain(path.text, EACCES).text);
    }
    return true;
}

const char *file_own_program(void)
{
    static const char link[] = "/proc/self/exe";
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel passes the address as a number. */
    return access(link, F_OK) == 0 ? link : (const char *)getauxval(AT_EXECFN);
}

bool file_stderr_has_room(int wait_ms)
{
    return poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, wait_ms) != 0;
}

static uint64_t identity_of(const struct stat *file)
{
    return (uint64_t)file->st_dev << 40 ^ file->st_ino;
}

uint64_t file_identity(const char *path)
{
    struct stat file;
    return stat(path, &file) == 0 ? identity_of(&file) : 0;
}

bool file_is_replaced(int fd, const char *path)
{
    struct stat file;
    return fstat(fd, &file) == 0 && file_identity(path) != identity_of(&file);
}
