/* SPDX-License-Identifier: Apache-2.0 */
/* disk: see the header. */
#include "tests/sim/node/disk.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "multicast/base/assert.h"

#define SECTOR_BYTES 512
#define BLOCK_BYTES  4096

/* More than any file of a run. */
#define FILE_BYTES_MAX ((size_t)(OS_METERED ? 2048 : 256) * 1024 * 1024)

/* A call that reaches only the cache takes at most this long. */
#define CALL_US_MAX 40

/* A sector as it was before a write. */
struct replaced {
    uint64_t change;
    size_t offset;
    bool failed; /* a sync has failed to write its new bytes */
    uint8_t bytes[SECTOR_BYTES];
};

/* `file` loses the name `from` and gets the name `to`; either may be empty. */
struct move {
    uint64_t change;
    struct disk_file *file;
    char from[DISK_NAME_BYTES], to[DISK_NAME_BYTES];
};

#define COUNT(buffer, type) ((buffer).size / sizeof(type))
#define ITEMS(buffer, type) ((type *)(void *)(buffer).data)

void *__real_mmap(void *at, size_t size, int protection, int flags, int fd, off_t offset);

static struct disk_file *new_file(struct disk *disk, bool is_directory)
{
    struct disk_file *file = kv_alloc(sizeof *file);
    *file = (struct disk_file){.disk = disk,
                               .older = disk->newest,
                               .number = ++disk->changes,
                               .changed_us = os.now,
                               .is_directory = is_directory};
    disk->newest = file;
    return file;
}

struct disk *disk_new(uint64_t sync_us)
{
    struct disk *disk = kv_alloc_zero(1, sizeof *disk);
    disk->root = new_file(disk, true);
    disk->free_bytes = DISK_ROOMY;
    disk->sync_us = sync_us;
    return disk;
}

static void take_time(void)
{
    if (!OS_METERED) {
        os_sleep(os_jitter(1, CALL_US_MAX));
    }
}

/* ---- Names ---- */

static struct disk_name *name_in(const struct kv_buffer *names, const char *text)
{
    for (size_t i = 0; i < COUNT(*names, struct disk_name); i++) {
        if (strcmp(ITEMS(*names, struct disk_name)[i].text, text) == 0) {
            return &ITEMS(*names, struct disk_name)[i];
        }
    }
    return NULL;
}

static struct disk_file *file_in(const struct kv_buffer *names, const char *text)
{
    const struct disk_name *name = name_in(names, text);
    return name == NULL ? NULL : name->file;
}

static void set_name(struct kv_buffer *names, const char *text, struct disk_file *file)
{
    struct disk_name *old = name_in(names, text);
    if (old != NULL) {
        names->size -= sizeof *old;
        memmove(old, names->data + names->size, sizeof *old);
    }
    if (file != NULL) {
        struct disk_name name = {.file = file};
        memcpy(name.text, text, strlen(text) + 1);
        kv_buffer_append(names, &name, sizeof name);
    }
}

/* Unless it depends on a change that was lost. */
static void apply(struct kv_buffer *names, const struct move *move)
{
    const struct disk_file *target = file_in(names, move->to);
    if ((move->from[0] != '\0' && file_in(names, move->from) != move->file) ||
        (target != NULL && target->is_directory && disk_name_count(target) > 0)) {
        return;
    }
    set_name(names, move->from, NULL);
    set_name(names, move->to, move->to[0] == '\0' ? NULL : move->file);
}

/* The directory that holds the last name of a path, and that name, which is empty for the root. */
static struct disk_file *walk(struct disk *disk, const char *path, char ret[DISK_NAME_BYTES])
{
    struct disk_file *directory = disk->root;
    ret[0] = '\0';
    for (size_t size; *path != '\0'; path += size + (path[size] == '/')) {
        size = strcspn(path, "/");
        if (size == 0 || (size == 1 && path[0] == '.')) {
            continue;
        }
        directory = ret[0] == '\0' ? directory : file_in(&directory->names, ret);
        if (directory == NULL || !directory->is_directory) {
            return NULL;
        }
        KV_ASSERT(size < DISK_NAME_BYTES);
        memcpy(ret, path, size);
        ret[size] = '\0';
    }
    return directory;
}

struct disk_file *disk_find(struct disk *disk, const char *path)
{
    char name[DISK_NAME_BYTES];
    struct disk_file *directory = walk(disk, path, name);
    return directory == NULL || name[0] == '\0' ? directory : file_in(&directory->names, name);
}

static void change_names(struct disk_file *directory, struct move *move)
{
    struct disk *disk = directory->disk;
    struct disk_file *gone =
        move->to[0] == '\0' ? move->file : file_in(&directory->names, move->to);
    if (gone != NULL) {
        disk->free_bytes += gone->allocated;
        gone->allocated = 0;
    }
    move->change = ++disk->changes;
    apply(&directory->names, move);
    kv_buffer_append(&directory->moves, move, sizeof *move);
}

int disk_create(struct disk *disk, const char *path, bool is_directory, struct disk_file **ret)
{
    struct move move = {0};
    take_time();
    struct disk_file *directory = walk(disk, path, move.to);
    if (directory == NULL || disk_find(disk, path) != NULL) {
        return directory == NULL ? -ENOENT : -EEXIST;
    }
    if (is_directory && disk->free_bytes < BLOCK_BYTES) {
        disk->errors++;
        return -ENOSPC;
    }
    *ret = move.file = new_file(disk, is_directory);
    change_names(directory, &move);
    return 0;
}

int disk_remove(struct disk *disk, const char *path, bool is_directory)
{
    struct move move = {0};
    take_time();
    struct disk_file *directory = walk(disk, path, move.from);
    move.file = disk_find(disk, path);
    if (move.file == NULL || move.file->is_directory != is_directory) {
        return move.file == NULL ? -ENOENT : is_directory ? -ENOTDIR : -EISDIR;
    }
    if (disk_name_count(move.file) > 0) {
        return -ENOTEMPTY;
    }
    change_names(directory, &move);
    return 0;
}

int disk_rename(struct disk *disk, const char *from, const char *to)
{
    struct move move = {0};
    take_time();
    struct disk_file *directory = walk(disk, from, move.from);
    const struct disk_file *target = disk_find(disk, to);
    move.file = disk_find(disk, from);
    if (move.file == NULL || (target != NULL && disk_name_count(target) > 0)) {
        return move.file == NULL ? -ENOENT : -ENOTEMPTY;
    }
    if (walk(disk, to, move.to) != directory) {
        os_fail("simulator", "a rename between directories is not modelled: %s to %s", from, to);
    }
    change_names(directory, &move);
    os_wake(&disk->moments[DISK_AFTER_RENAME], os.now);
    return 0;
}

/* ---- Bytes ---- */

static void reserve(struct disk_file *file, size_t size)
{
    KV_ASSERT(size <= FILE_BYTES_MAX);
    if (size > file->capacity) {
        const size_t capacity = (2 * size + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
        uint8_t *data = kv_alloc_zero(1, capacity);
        if (file->data != NULL) {
            memcpy(data, file->data, file->capacity);
        }
        kv_free(file->data);
        file->data = data;
        file->capacity = capacity;
    }
}

void *disk_map(struct disk_file *file)
{
    if (!file->is_mapped) {
        uint8_t *data = __real_mmap(NULL, FILE_BYTES_MAX, PROT_READ | PROT_WRITE,
                                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        KV_ASSERT(data != MAP_FAILED);
        if (file->data != NULL) {
            memcpy(data, file->data, file->size);
        }
        kv_free(file->data);
        file->data = data;
        file->capacity = FILE_BYTES_MAX;
        file->is_mapped = true;
    }
    return file->data;
}

int disk_allocate(struct disk_file *file, size_t end)
{
    const size_t wanted = (end + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
    if (wanted > file->allocated + file->disk->free_bytes) {
        file->disk->errors++;
        return -ENOSPC;
    }
    if (wanted > file->allocated) {
        file->disk->free_bytes -= wanted - file->allocated;
        file->allocated = wanted;
    }
    return 0;
}

/* A page that is written to is dirty again, all of it. */
static void revive(struct disk_file *file, size_t from, size_t to)
{
    for (size_t i = 0; i < COUNT(file->replaced, struct replaced); i++) {
        struct replaced *sector = &ITEMS(file->replaced, struct replaced)[i];
        if (sector->failed && sector->offset / BLOCK_BYTES >= from / BLOCK_BYTES &&
            sector->offset / BLOCK_BYTES <= (to - 1) / BLOCK_BYTES) {
            sector->failed = false;
        }
    }
}

static void put_bytes(struct disk_file *file, const uint8_t *data, size_t size, size_t offset)
{
    static const uint8_t zeros[SECTOR_BYTES];
    const size_t end = offset + size;
    reserve(file, end);
    file->changed_us = os.now;
    file->disk->changes++;
    if (OS_METERED && data != NULL) { /* no power is cut there, so the old sectors are not kept */
        memcpy(file->data + offset, data, size);
        return;
    }
    if (file->disk->errors > 0 && size > 0) {
        revive(file, offset, end);
    }
    for (size_t at = offset, part; at < end; at += part) {
        const uint8_t *bytes = data == NULL ? zeros : data + (at - offset);
        part = SECTOR_BYTES - at % SECTOR_BYTES;
        part = part < end - at ? part : end - at;
        if (memcmp(file->data + at, bytes, part) != 0) {
            struct replaced sector = {file->disk->changes, at - at % SECTOR_BYTES, false, {0}};
            memcpy(sector.bytes, file->data + sector.offset, SECTOR_BYTES);
            kv_buffer_append(&file->replaced, &sector, sizeof sector);
            memcpy(file->data + at, bytes, part);
        }
    }
}

int disk_write(struct disk_file *file, const void *data, size_t size, size_t offset)
{
    take_time();
    const int result = disk_allocate(file, offset + size);
    if (result == 0) {
        put_bytes(file, data, size, offset);
        file->size = offset + size > file->size ? offset + size : file->size;
    }
    return result;
}

int disk_resize(struct disk_file *file, size_t size)
{
    if (size >= file->size) {
        return disk_write(file, NULL, 0, size);
    }
    put_bytes(file, NULL, file->size - size, size);
    file->size = size;
    return 0;
}

/* ---- Durability ---- */

static void tell_durable(const struct disk_file *file, size_t offset)
{
    if (file->disk->on_durable != NULL && offset % BLOCK_BYTES == 0 && offset < file->size) {
        file->disk->on_durable(file->disk->context, kv_slice_of(file->data, file->size), offset);
    }
}

static void sync_names(struct disk_file *directory, uint64_t until)
{
    struct move *moves = ITEMS(directory->moves, struct move);
    size_t left = 0;
    for (size_t i = 0; i < COUNT(directory->moves, struct move); i++) {
        if (moves[i].change <= until) {
            apply(&directory->durable_names, &moves[i]);
        } else {
            moves[left++] = moves[i];
        }
    }
    directory->moves.size = left * sizeof *moves;
}

int disk_sync(struct disk_file *file, size_t from, size_t to)
{
    struct disk *disk = file->disk;
    const uint64_t until = disk->changes;
    const size_t size = to < file->size ? to : file->size;
    const bool fails = disk->fails_in > 0 && --disk->fails_in == 0;
    const uint64_t us = os_jitter(disk->sync_us / 2, 2 * disk->sync_us + disk->slow_us);
    os_wake(&disk->moments[DISK_IN_SYNC], os.now + us / 2);
    if (file->is_directory || file->is_mapped) {
        os_wake(&disk->moments[DISK_IN_OTHER_SYNC], os.now + us / 2);
    }
    os_sleep(us);
    struct replaced *sectors = ITEMS(file->replaced, struct replaced);
    size_t left = 0;
    for (size_t i = 0; i < COUNT(file->replaced, struct replaced); i++) {
        const size_t offset = sectors[i].offset;
        const bool covered =
            sectors[i].change <= until && offset + SECTOR_BYTES > from && offset < to;
        sectors[i].failed = sectors[i].failed || (covered && fails);
        if (covered && !sectors[i].failed) {
            tell_durable(file, offset);
        } else {
            sectors[left++] = sectors[i];
        }
    }
    file->replaced.size = left * sizeof *sectors;
    if (fails) {
        disk->errors++;
        return -EIO;
    }
    sync_names(file, until);
    file->durable_size = to == SIZE_MAX || size > file->durable_size ? size : file->durable_size;
    return 0;
}

void disk_drop_cache(struct disk_file *file)
{
    struct replaced *sectors = ITEMS(file->replaced, struct replaced);
    const size_t count = COUNT(file->replaced, struct replaced);
    size_t left = 0;
    for (size_t i = count; i > 0; i--) {
        if (sectors[i - 1].failed) {
            memcpy(file->data + sectors[i - 1].offset, sectors[i - 1].bytes, SECTOR_BYTES);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (!sectors[i].failed) {
            sectors[left++] = sectors[i];
        }
    }
    file->replaced.size = left * sizeof *sectors;
}

/* A power cut keeps the first unsynced changes, and each of the others by chance. */
struct survivors {
    size_t first;
    bool others;
};

static struct survivors draw_survivors(size_t count)
{
    switch (os_jitter(0, 4)) {
    case 0:
        return (struct survivors){count, false};
    case 1:
        return (struct survivors){os_jitter(0, count), false};
    case 2:
        return (struct survivors){0, true};
    default:
        return (struct survivors){0, false};
    }
}

static bool survives(struct survivors survivors, size_t place)
{
    return place < survivors.first || (survivors.others && os_jitter_one_in(2));
}

static void cut_file(struct disk_file *file)
{
    const struct replaced *sectors = ITEMS(file->replaced, struct replaced);
    const size_t count = COUNT(file->replaced, struct replaced);
    const struct survivors survivors = draw_survivors(count);
    const size_t longest = file->size > file->durable_size ? file->size : file->durable_size;
    for (size_t i = count; i > 0; i--) {
        if (sectors[i - 1].failed || !survives(survivors, i - 1)) {
            memcpy(file->data + sectors[i - 1].offset, sectors[i - 1].bytes, SECTOR_BYTES);
        }
    }
    file->size = os_jitter_one_in(2) ? file->size : file->durable_size;
    for (size_t i = 0; i < count; i++) {
        if (sectors[i].offset >= file->size) {
            memset(file->data + sectors[i].offset, 0, SECTOR_BYTES);
        }
        tell_durable(file, sectors[i].offset);
    }
    if (longest > file->size) {
        memset(file->data + file->size, 0, longest - file->size);
    }
    file->durable_size = file->size;
    kv_buffer_clear(&file->replaced);
}

static void cut_directory(struct disk_file *directory)
{
    const size_t count = COUNT(directory->moves, struct move);
    const struct survivors survivors = draw_survivors(count);
    for (size_t i = 0; i < count; i++) {
        if (survives(survivors, i)) {
            apply(&directory->durable_names, &ITEMS(directory->moves, struct move)[i]);
        }
    }
    kv_buffer_clear(&directory->moves);
    kv_buffer_clear(&directory->names);
    kv_buffer_append(&directory->names, directory->durable_names.data,
                     directory->durable_names.size);
}

void disk_cut_power(struct disk *disk)
{
    for (struct disk_file *file = disk->newest; file != NULL; file = file->older) {
        if (file->moves.size > 0) {
            cut_directory(file);
        } else if (file->replaced.size > 0 || file->size != file->durable_size) {
            cut_file(file);
        }
    }
}

/* ---- The operator's copies ---- */

static struct disk_file *copy_of(struct disk *disk, const struct disk_file *original)
{
    struct disk_file *copy = new_file(disk, original->is_directory);
    if (original->size > 0) {
        reserve(copy, original->size);
        memcpy(copy->data, original->data, original->size);
    }
    copy->size = copy->durable_size = copy->allocated = original->size;
    for (size_t i = 0; i < disk_name_count(original); i++) {
        const struct disk_name *name = disk_name_at(original, i);
        struct disk_file *inner = copy_of(disk, name->file);
        set_name(&copy->names, name->text, inner);
        set_name(&copy->durable_names, name->text, inner);
    }
    return copy;
}

void disk_put(struct disk *disk, const char *path, const struct disk_file *original)
{
    char name[DISK_NAME_BYTES];
    struct disk_file *directory = walk(disk, path, name);
    struct disk_file *copy = original == NULL ? NULL : copy_of(disk, original);
    KV_ASSERT(directory != NULL);
    sync_names(directory, UINT64_MAX);
    set_name(&directory->names, name, copy);
    set_name(&directory->durable_names, name, copy);
}

void disk_put_bytes(struct disk *disk, const char *path, kv_slice bytes)
{
    disk_put(disk, path, &(struct disk_file){.data = (uint8_t *)bytes.data, .size = bytes.size});
}
