/* SPDX-License-Identifier: Apache-2.0 */
/* file_io_fault: a file system in memory that fails on request and loses its power.
 *
 * Model. A write is in the cache until its file is synced; a new name, a rename or a removal is in
 *   the cache until its directory is synced. A power cut keeps, drops or tears each write that was
 *   not synced, independently, in pieces of 512 or 4096 bytes, and keeps or drops each change of a
 *   directory. A failed sync leaves its writes in the cache as if they were clean: later syncs do
 *   not write them, and file_io.drop_cache makes them vanish (what Linux does).
 * We break. Any call by its number: EIO, ENOSPC, a short transfer, EINTR, or the end of the process
 *    in the middle of it.
 * Ownership. The file_io inside lives as long as the file system. */
#ifndef KV_TESTS_FILE_IO_FAULT_H
#define KV_TESTS_FILE_IO_FAULT_H

#include "multicast/file/file_io.h"

struct file_io_fault;

enum file_io_fault_kind {
    FILE_IO_FAULT_NONE,
    FILE_IO_FAULT_EIO,
    FILE_IO_FAULT_NO_SPACE,
    FILE_IO_FAULT_SHORT,       /* half of a read or of a write; other calls succeed */
    FILE_IO_FAULT_INTERRUPTED, /* EINTR, nothing done */
    FILE_IO_FAULT_CRASH, /* the call may have its effect in the cache; it and all later ones fail */
};

/* The effect of a power cut on unsynced data. */
enum file_io_fault_cut { FILE_IO_FAULT_DROP, FILE_IO_FAULT_KEEP, FILE_IO_FAULT_RANDOM };

struct file_io_fault *file_io_fault_new(uint64_t seed);
void file_io_fault_destroy(struct file_io_fault **fault);

/* Copy the files, cache and disk, without open handles or faults. `seed` drives the copy's random
 * choices. */
struct file_io_fault *file_io_fault_clone(const struct file_io_fault *fault, uint64_t seed);

struct file_io *file_io_fault_io(struct file_io_fault *fault);

/* Count calls from now on from 1, and let the nth one fail; nth 0: none. */
void file_io_fault_arm(struct file_io_fault *fault, enum file_io_fault_kind kind, uint64_t nth);

/* Calls since then, and did the fault happen. */
uint64_t file_io_fault_calls(const struct file_io_fault *fault);
bool file_io_fault_hit(const struct file_io_fault *fault);

/* Successful syncs of files, ever. */
uint64_t file_io_fault_syncs(const struct file_io_fault *fault);

/* The process ends: handles and locks are gone, the cache stays. */
void file_io_fault_kill(struct file_io_fault *fault);

/* The power goes: the cache is gone too. */
void file_io_fault_power_cut(struct file_io_fault *fault, enum file_io_fault_cut cut);

/* Bytes of a file, to look at and to damage: those of the disk, which must agree with the cache.
 * NULL if there is none. Valid until the next call; file_io_fault_changed must follow a change. */
uint8_t *file_io_fault_bytes(struct file_io_fault *fault, const char *path, size_t *ret_size);
void file_io_fault_changed(struct file_io_fault *fault, const char *path);

/* These functions change files as an operator might. Each change is durable at once. */
void file_io_fault_put(struct file_io_fault *fault, const char *path, const void *data,
                       size_t size);
void file_io_fault_truncate(struct file_io_fault *fault, const char *path, size_t size);
void file_io_fault_remove(struct file_io_fault *fault, const char *path);
void file_io_fault_swap(struct file_io_fault *fault, const char *a, const char *b);

#endif
