/* SPDX-License-Identifier: Apache-2.0 */
/* disk: the file system of a simulated machine, in memory, with what a power cut leaves of it.
 *
 * 1. A file's bytes are those of the page cache. Each unsynced write keeps the sectors that it has
 *    replaced, and a power cut puts any of them back.
 * 2. A sync takes time, and covers only what was written before it began.
 * 3. A name is durable when its directory has been synced. A power cut keeps any of the other
 *    changes of names that still apply, in their order.
 * 4. After a failed sync the cache still shows the writes, but no later sync makes them durable.
 *
 * Functions that can fail return 0 or a negative errno. They may let other fibers run. */
#ifndef KV_SIM_NODE_DISK_H
#define KV_SIM_NODE_DISK_H

#include "tests/sim/node/os.h"

#define DISK_NAME_BYTES 80
#define DISK_ROOMY      (UINT64_C(1) << 40)

struct disk_name {
    char text[DISK_NAME_BYTES];
    struct disk_file *file;
};

struct disk_file {
    struct disk *disk;
    struct disk_file *older; /* all files of the disk are one list */
    uint64_t number, changed_us;
    bool is_directory, is_mapped, is_locked;
    uint8_t *data; /* zeros from `size` to `capacity` */
    size_t size, capacity, durable_size, allocated;
    struct kv_buffer replaced;                    /* a file's sectors before unsynced writes */
    struct kv_buffer names, durable_names, moves; /* used only for a directory */
};

/* Moments at which a fault can lie in wait. */
enum disk_moment { DISK_IN_SYNC, DISK_IN_OTHER_SYNC, DISK_AFTER_RENAME, DISK_MOMENTS };

struct disk {
    struct disk_file *root, *newest;
    uint64_t changes;    /* numbers writes and changes of names */
    uint64_t free_bytes; /* a fault may change it */
    uint64_t sync_us;    /* the usual time of a sync */
    uint64_t slow_us;    /* each sync takes up to this much longer */
    uint32_t fails_in;   /* the sync with this number, counting from 1, fails; 0: none */
    uint64_t errors;     /* failures that were returned to programs */
    /* Only their addresses count: they are channels. Other syncs are those of all but the log. */
    char moments[DISK_MOMENTS];
    /* A block of 4 KiB that begins at `offset` of a file may now survive a power cut. */
    void (*on_durable)(void *context, kv_slice file, size_t offset);
    void *context;
};

struct disk *disk_new(uint64_t sync_us);
void disk_cut_power(struct disk *disk);

/* Paths begin at the root, with or without a slash. NULL: there is no such file. */
struct disk_file *disk_find(struct disk *disk, const char *path);
int disk_create(struct disk *disk, const char *path, bool is_directory, struct disk_file **ret);
int disk_remove(struct disk *disk, const char *path, bool is_directory);
int disk_rename(struct disk *disk, const char *from, const char *to);

static inline size_t disk_name_count(const struct disk_file *directory)
{
    return directory->names.size / sizeof(struct disk_name);
}

static inline struct disk_name *disk_name_at(const struct disk_file *directory, size_t place)
{
    return (struct disk_name *)(void *)directory->names.data + place;
}

/* `data` NULL writes zeros. */
int disk_write(struct disk_file *file, const void *data, size_t size, size_t offset);
int disk_resize(struct disk_file *file, size_t size);
int disk_allocate(struct disk_file *file, size_t end);

/* Make the bytes from `from` to before `to` durable; of a directory, its names. */
int disk_sync(struct disk_file *file, size_t from, size_t to);

/* Forget the cached writes whose sync has failed. */
void disk_drop_cache(struct disk_file *file);

/* The file's bytes, at an address that stays. */
void *disk_map(struct disk_file *file);

/* Act as an operator: put a file or a copy of a tree (or with NULL, nothing) in place, durably and
 * at once. */
void disk_put(struct disk *disk, const char *path, const struct disk_file *original);
void disk_put_bytes(struct disk *disk, const char *path, kv_slice bytes);

#endif
