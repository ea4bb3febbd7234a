/* SPDX-License-Identifier: Apache-2.0 */
/* backup_file: see the header; this is the reading. */
#include "partition/backup/backup_file.h"

#include <endian.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "partition/backup/backup_chain.h"
#include "partition/backup/backup_internal.h"
#include "multicast/base/assert.h"
#include "multicast/file/file_reader.h"

/* Bytes that are looked at at once. */
#define READ_BYTES ((size_t)256 * 1024)

struct reader {
    const char *path;
    const struct backup_key *key;
    struct file_reader *file;
    struct backup_chain *chain; /* of an increment or an encrypted file, in the place of that */
    bool front;                 /* only the front of an increment is read */
    XXH3_state_t *hash;
    uint8_t *piece;       /* READ_BYTES */
    uint64_t done, total; /* bytes of the file */
    const struct backup_progress *progress;
    struct backup_error *error;
    enum status status;
};

static void fail(struct reader *reader, enum status status, const char *why)
{
    if (reader->status == STATUS_OK) {
        reader->status = status;
        snprintf(reader->error->text, sizeof reader->error->text, "%s, at byte %llu: %s",
                 reader->path, (unsigned long long)reader->done, why);
    }
}

static void get(struct reader *reader, void *ret, size_t size)
{
    if (reader->status != STATUS_OK) {
        return;
    }
    struct file_error error = {{0}};
    if (reader->chain != NULL) {
        reader->status = backup_chain_read(reader->chain, reader->done, ret, size, &error);
    } else if (!file_reader_get(reader->file, ret, size)) {
        reader->status = file_reader_status(reader->file, &error);
    }
    if (reader->status != STATUS_OK) {
        snprintf(reader->error->text, sizeof reader->error->text, "%.460s, at byte %llu",
                 error.text, (unsigned long long)reader->done);
        return;
    }
    XXH3_64bits_update(reader->hash, ret, size);
    reader->done += size;
}

static uint64_t get_number(struct reader *reader, size_t bytes)
{
    uint64_t little = 0;
    get(reader, &little, bytes);
    return reader->status == STATUS_OK ? le64toh(little) : 0;
}

static void get_head(struct reader *reader, struct backup_head *ret)
{
    if (get_number(reader, 8) != BACKUP_MAGIC) {
        fail(reader, STATUS_CORRUPT, "not a backup file");
    }
    const uint64_t version = get_number(reader, 4);
    if (version != BACKUP_VERSION && version != BACKUP_VERSION_GROWN) {
        fail(reader, STATUS_VERSION, "it was written in an unsupported format version");
    }
    ret->partitions = (uint32_t)get_number(reader, 4);
    ret->added = version == BACKUP_VERSION_GROWN ? (uint32_t)get_number(reader, 4) : 0;
    ret->cut.clock.value = get_number(reader, 8);
    ret->cut.group.value = (uint16_t)get_number(reader, 2);
    ret->created_us = get_number(reader, 8);
    const size_t name = (size_t)get_number(reader, 2);
    if (ret->partitions <= ret->added || ret->partitions >= KV_GROUPS_MAX ||
        ret->cut.group.value >= KV_GROUPS_MAX || ret->cut.clock.value > BACKUP_CLOCK_MAX ||
        name > BACKUP_NAME_BYTES_MAX) {
        fail(reader, STATUS_CORRUPT, "its header is invalid");
        return;
    }
    get(reader, ret->cluster, name);
    ret->cluster[name] = '\0';
    if (get_number(reader, 2) != ret->partitions + 1) {
        fail(reader, STATUS_CORRUPT, "its header is invalid");
    }
}

static void tell(const struct reader *reader)
{
    if (reader->progress != NULL) {
        reader->progress->tell(reader->progress->context, reader->done, reader->total);
    }
}

static void get_part(struct reader *reader, uint32_t group, uint8_t *piece, struct backup_part *ret)
{
    if (get_number(reader, 2) != group) {
        fail(reader, STATUS_CORRUPT, "expected the snapshot of a different group");
    }
    ret->bytes = get_number(reader, 8);
    ret->digest = get_number(reader, 8);
    ret->offset = reader->done;
    XXH3_state_t *hash = XXH3_createState();
    KV_ASSERT(hash != NULL); /* as every allocation */
    XXH3_64bits_reset(hash);
    for (uint64_t left = ret->bytes; left > 0 && reader->status == STATUS_OK;) {
        const size_t size = left < READ_BYTES ? (size_t)left : READ_BYTES;
        get(reader, piece, size);
        XXH3_64bits_update(hash, piece, reader->status == STATUS_OK ? size : 0);
        left -= size;
        tell(reader);
    }
    if (reader->status == STATUS_OK && XXH3_64bits_digest(hash) != ret->digest) {
        fail(reader, STATUS_CORRUPT, "the snapshot that ends here is damaged");
    }
    XXH3_freeState(hash);
}

static void get_end(struct reader *reader)
{
    const uint64_t digest = XXH3_64bits_digest(reader->hash);
    if (get_number(reader, 8) != digest) {
        fail(reader, STATUS_CORRUPT, "its checksum does not match its contents");
    }
    if (reader->status == STATUS_OK &&
        (reader->chain != NULL ? reader->done < reader->total
                               : !file_reader_is_at_end(reader->file))) {
        fail(reader, STATUS_CORRUPT, "unexpected data after its end");
    }
}

/* False: reader->status and its error say why; there is nothing to close. */
static bool reader_open(struct reader *reader)
{
    struct stat about;
    struct file_error failure = {{0}};
    const char *path = reader->path;
    if (!backup_needs_expanding(path)) {
        reader->status = file_reader_new(path, 0, UINT64_MAX, &reader->file, &failure);
    } else if (reader->front) {
        reader->status = backup_chain_open_front(path, reader->key, &reader->chain, &failure);
    } else {
        reader->status = backup_chain_open(path, reader->key, &reader->chain, &failure);
    }
    if (reader->status != STATUS_OK) {
        snprintf(reader->error->text, sizeof reader->error->text, "%s", failure.text);
        return false;
    }
    reader->total = reader->chain != NULL     ? backup_chain_bytes(reader->chain)
                    : stat(path, &about) == 0 ? (uint64_t)about.st_size
                                              : 0; /* for the progress */
    reader->hash = XXH3_createState();
    KV_ASSERT(reader->hash != NULL);
    XXH3_64bits_reset(reader->hash);
    reader->piece = kv_alloc(READ_BYTES);
    return true;
}

static enum status reader_close(struct reader *reader)
{
    kv_free(reader->piece);
    XXH3_freeState(reader->hash);
    file_reader_destroy(&reader->file);
    backup_chain_close(&reader->chain);
    return reader->status;
}

enum status backup_file_check(const char *path, const struct backup_key *key,
                              const struct backup_progress *progress, struct backup_head *ret,
                              struct backup_part ret_parts[KV_GROUPS_MAX],
                              struct backup_error *error)
{
    struct reader reader = {.path = path, .key = key, .progress = progress, .error = error};
    if (!reader_open(&reader)) {
        return reader.status;
    }
    get_head(&reader, ret);
    for (uint32_t g = 0; reader.status == STATUS_OK && g <= ret->partitions; g++) {
        get_part(&reader, g, reader.piece, &ret_parts[g]);
    }
    if (reader.status == STATUS_OK) {
        get_end(&reader);
    }
    return reader_close(&reader);
}

static void skip(struct reader *reader, uint64_t bytes)
{
    while (bytes > 0 && reader->status == STATUS_OK) {
        const size_t size = bytes < READ_BYTES ? (size_t)bytes : READ_BYTES;
        get(reader, reader->piece, size);
        bytes -= size;
    }
}

/* The head has no id, and released programs refuse a longer one. It stands at the front of the blob
 * "engine" of the oracle's image (oracle/kvd/replica/state_image.h, partition/engine/engine_save.c). */
static kv_epoch get_id(struct reader *reader)
{
    static const char wanted[] = "engine";
    skip(reader, 2 + 8 + 8 + 8 + 2); /* group, bytes, digest; the image's magic and group */
    uint64_t blobs = get_number(reader, 2);
    skip(reader, 2 + 2);
    for (; blobs > 0 && reader->status == STATUS_OK; blobs--) {
        char name[UINT8_MAX + 1] = "";
        get(reader, name, (size_t)get_number(reader, 1));
        const uint64_t bytes = get_number(reader, 8);
        if (strcmp(name, wanted) == 0) {
            char magic[sizeof "KVL1"] = "";
            get(reader, magic, sizeof magic - 1);
            skip(reader, 2); /* the level */
            return (kv_epoch){strcmp(magic, "KVL1") == 0 ? get_number(reader, 8) : 0};
        }
        skip(reader, bytes);
    }
    fail(reader, STATUS_CORRUPT, "the oracle's snapshot has no state");
    return (kv_epoch){0};
}

static enum status peek(struct reader reader, struct backup_head *ret, kv_epoch *ret_id)
{
    if (!reader_open(&reader)) {
        return reader.status;
    }
    get_head(&reader, ret);
    *ret_id = get_id(&reader);
    return reader_close(&reader);
}

/* Every head differs from its parent's, so an increment begins with it. The format does not demand
 * that, so the whole chain gets a second try. */
enum status backup_file_peek(const char *path, const struct backup_key *key,
                             struct backup_head *ret, kv_epoch *ret_id, struct backup_error *error)
{
    struct reader reader = {.path = path, .key = key, .error = error, .front = true};
    const enum status status = peek(reader, ret, ret_id);
    reader.front = false;
    return status == STATUS_CORRUPT ? peek(reader, ret, ret_id) : status;
}
