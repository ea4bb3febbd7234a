/* SPDX-License-Identifier: Apache-2.0 */
/* backup_increment: the writing of backup_chain.h.
 *
 * Parent and new backup are cut into chunks where a rolling hash of the last 64 bytes says so, so a
 * row that comes or goes moves no later cut. A chunk that the parent has becomes a run there. Its
 * bytes are compared: no value can be chosen so that a hash spoils a backup. */
#include <endian.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "partition/backup/backup_chain.h"

/* About 512 bytes, some rows: writes are scattered, and each costs its chunk. Smaller ones would
 * cost more memory. */
#define CHUNK_BYTES_MIN 256
#define CHUNK_BYTES_MAX 4096
#define CUT_BELOW       (UINT64_MAX / 256)

/* At most this many new bytes are gathered into one run, or read from the parent at once. */
#define WINDOW_BYTES ((size_t)64 * 1024)

struct known {
    uint64_t hash, offset;
};

struct backup_increment {
    struct backup_chain *parent;
    struct file_path parent_path;
    uint64_t parent_digest;
    struct kv_buffer known; /* the parent's chunks, by hash */
    uint64_t known_bytes;
    uint8_t window[WINDOW_BYTES];
    uint64_t window_at, window_bytes;

    uint64_t gear[UINT8_MAX + 1], rolling;
    uint8_t chunk[CHUNK_BYTES_MAX];
    size_t chunk_bytes;

    struct backup_sink *sink;     /* NULL while the parent is cut */
    uint64_t run_from, run_bytes; /* in the parent; not written yet */
    struct kv_buffer own;         /* or these are not */
};

static int compare_cb(const void *a, const void *b)
{
    const uint64_t left = ((const struct known *)a)->hash;
    const uint64_t right = ((const struct known *)b)->hash;
    return (left > right) - (left < right);
}

static void put_run(struct backup_increment *increment, uint64_t bytes, uint64_t from)
{
    const uint64_t words[] = {htole64(bytes), htole64(from)};
    backup_sink_put(increment->sink, words, sizeof words);
}

static void flush(struct backup_increment *increment)
{
    if (increment->run_bytes > 0) {
        put_run(increment, increment->run_bytes, increment->run_from);
    } else if (increment->own.size > 0) {
        put_run(increment, increment->own.size, BACKUP_RUN_OWN);
        backup_sink_put(increment->sink, increment->own.data, increment->own.size);
    }
    increment->run_bytes = 0;
    kv_buffer_clear(&increment->own);
}

/* A chunk that cannot be read counts as absent. */
static bool parent_has(struct backup_increment *increment, uint64_t at, kv_slice chunk)
{
    if (at < increment->window_at ||
        at + chunk.size > increment->window_at + increment->window_bytes) {
        const uint64_t left = backup_chain_bytes(increment->parent) - at;
        const size_t size = left < WINDOW_BYTES ? left : WINDOW_BYTES;
        increment->window_at = at;
        increment->window_bytes =
            backup_chain_read(increment->parent, at, increment->window, size, NULL) == STATUS_OK
                ? size
                : 0;
    }
    return chunk.size <= increment->window_bytes &&
           memcmp(increment->window + (at - increment->window_at), chunk.data, chunk.size) == 0;
}

static void write_chunk(struct backup_increment *increment, kv_slice chunk)
{
    if (increment->run_bytes > 0 &&
        parent_has(increment, increment->run_from + increment->run_bytes, chunk)) {
        increment->run_bytes += chunk.size;
        return;
    }
    const struct known wanted = {.hash = XXH3_64bits(chunk.data, chunk.size)};
    const struct known *found =
        bsearch(&wanted, increment->known.data, increment->known.size / sizeof wanted,
                sizeof wanted, compare_cb);
    if (found != NULL && parent_has(increment, found->offset, chunk)) {
        flush(increment);
        increment->run_from = found->offset;
        increment->run_bytes = chunk.size;
        return;
    }
    if (increment->run_bytes > 0 || increment->own.size >= WINDOW_BYTES) {
        flush(increment);
    }
    kv_buffer_append(&increment->own, chunk.data, chunk.size);
}

static void cut(struct backup_increment *increment)
{
    const kv_slice chunk = kv_slice_of(increment->chunk, increment->chunk_bytes);
    increment->chunk_bytes = 0;
    if (increment->sink != NULL) {
        write_chunk(increment, chunk);
        return;
    }
    const struct known known = {XXH3_64bits(chunk.data, chunk.size), increment->known_bytes};
    kv_buffer_append(&increment->known, &known, sizeof known);
    increment->known_bytes += chunk.size;
}

void backup_increment_put(struct backup_increment *increment, kv_slice bytes)
{
    /* In the struct, these would be loaded again after each byte that is stored. */
    uint64_t rolling = increment->rolling;
    size_t size = increment->chunk_bytes;
    for (size_t i = 0; i < bytes.size; i++) {
        rolling = (rolling << 1) + increment->gear[bytes.data[i]];
        increment->chunk[size++] = bytes.data[i];
        if (size == CHUNK_BYTES_MAX || (size >= CHUNK_BYTES_MIN && rolling < CUT_BELOW)) {
            increment->chunk_bytes = size;
            cut(increment);
            size = 0;
        }
    }
    increment->rolling = rolling;
    increment->chunk_bytes = size;
}

static void parent_cb(void *increment, kv_slice piece)
{
    backup_increment_put(increment, piece);
}

static enum status learn_parent(struct backup_increment *increment, const char *parent,
                                const char *path, struct file_error *error)
{
    const struct backup_chain *chain = increment->parent;
    if (backup_chain_files(chain) == BACKUP_CHAIN_FILES_MAX) {
        return file_fail(error, STATUS_FULL,
                         "%s already ends a chain of %d files; take a full backup", parent,
                         BACKUP_CHAIN_FILES_MAX);
    }
    if (backup_chain_has(chain, path) || realpath(parent, increment->parent_path.text) == NULL) {
        return file_fail(error, STATUS_INVALID, "%s cannot overwrite a backup that it depends on",
                         path);
    }
    const enum status status = backup_chain_walk(chain, parent_cb, increment, error);
    cut(increment);
    qsort(increment->known.data, increment->known.size / sizeof(struct known), sizeof(struct known),
          compare_cb);
    return status != STATUS_OK
               ? status
               : backup_chain_read(chain, backup_chain_bytes(chain) - sizeof(uint64_t),
                                   &increment->parent_digest, sizeof(uint64_t), error);
}

enum status backup_increment_new(const char *parent, const char *path, const struct backup_key *key,
                                 struct backup_increment **ret, struct file_error *error)
{
    struct backup_increment *increment = kv_alloc_zero(1, sizeof *increment);
    for (uint32_t i = 0; i <= UINT8_MAX; i++) {
        increment->gear[i] = XXH3_64bits(&i, sizeof i);
    }
    enum status status = backup_chain_open(parent, key, &increment->parent, error);
    if (status == STATUS_OK && key != NULL && !backup_is_encrypted(parent)) {
        status = file_fail(
            error, STATUS_INVALID,
            "%s is not encrypted, so an encrypted backup cannot depend on it; take a full backup",
            parent);
    }
    status = status == STATUS_OK ? learn_parent(increment, parent, path, error) : status;
    if (status != STATUS_OK) {
        backup_increment_destroy(&increment);
    }
    *ret = increment;
    return status;
}

const struct backup_chain *backup_increment_parent(const struct backup_increment *increment)
{
    return increment->parent;
}

void backup_increment_begin(struct backup_increment *increment, struct backup_sink *sink)
{
    const char *name = basename(increment->parent_path.text);
    const uint64_t head[] = {htole64(BACKUP_INCREMENT_MAGIC), increment->parent_digest,
                             htole64(strlen(name))};
    increment->sink = sink;
    increment->chunk_bytes = 0;
    increment->run_bytes = 0;
    kv_buffer_clear(&increment->own);
    backup_sink_put(sink, head, sizeof head);
    backup_sink_put(sink, name, strlen(name));
}

void backup_increment_end(struct backup_increment *increment)
{
    cut(increment);
    flush(increment);
    put_run(increment, 0, 0);
}

void backup_increment_destroy(struct backup_increment **increment)
{
    if (*increment != NULL) {
        backup_chain_close(&(*increment)->parent);
        kv_buffer_close(&(*increment)->known);
        kv_buffer_close(&(*increment)->own);
        kv_free(*increment);
        *increment = NULL;
    }
}
