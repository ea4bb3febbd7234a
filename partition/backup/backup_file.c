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
#include "multicast/base/little_endian.h"
#include "multicast/file/file_reader.h"
#include "multicast/wire/users.h"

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
    const size_t mark = strlen(ret->cluster) + 1;
    ret->security = mark >= name                        ? BACKUP_UNRECORDED
                    : ret->cluster[mark] == BACKUP_OPEN ? BACKUP_OPEN
                                                        : BACKUP_SECURED;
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

/* Return the number of blobs in the oracle's image, which follows the head. */
static uint64_t begin_blobs(struct reader *reader)
{
    skip(reader, 2 + 8 + 8 + 8 + 2); /* group, bytes, digest; the image's magic and group */
    const uint64_t blobs = get_number(reader, 2);
    skip(reader, 2 + 2);
    return blobs;
}

static bool has_own_users(kv_slice table)
{
    struct wire_users users = {0};
    const struct wire_user *user = NULL;
    bool has_any = false;
    (void)wire_users_load(&users, table); /* If it fails, there is only "admin". */
    for (uint32_t i = 1; (user = wire_users_at(&users, i)) != NULL; i++) {
        has_any = has_any || (user->role != WIRE_USER_NONE &&
                              !kv_slice_equal(user->name, kv_slice_of_text("admin")));
    }
    wire_users_close(&users);
    return has_any;
}

/* The oracle saves 'U', a u32 and the table (oracle_users.c). Only the oracle's machine can parse
 * what comes before, so this tries each place. That cannot miss the table, and other bytes that
 * look like one only ask for TLS. */
static bool blob_has_users(kv_slice blob)
{
    const size_t front = 1 + sizeof(uint32_t);
    for (size_t at = 0; at + front < blob.size; at++) {
        const size_t size = kv_le_get_u32(blob.data + at + 1);
        if (blob.data[at] == 'U' && size > 0 && size <= WIRE_USERS_BYTES_MAX &&
            size <= blob.size - at - front &&
            has_own_users(kv_slice_of(blob.data + at + front, size))) {
            return true;
        }
    }
    return false;
}

static bool find_users(struct reader *reader)
{
    bool has_users = false;
    for (uint64_t blobs = begin_blobs(reader); blobs > 0 && !has_users; blobs--) {
        skip(reader, get_number(reader, 1));
        const uint64_t bytes = get_number(reader, 8);
        if (reader->status != STATUS_OK || bytes > reader->total) {
            return true;
        }
        uint8_t *blob = kv_alloc((size_t)bytes + 1);
        get(reader, blob, (size_t)bytes);
        has_users = reader->status != STATUS_OK || blob_has_users(kv_slice_of(blob, (size_t)bytes));
        kv_free(blob);
    }
    return has_users;
}

bool backup_file_is_secured(const char *path, const struct backup_key *key)
{
    struct backup_error error;
    struct backup_head head = {0};
    struct reader reader = {.path = path, .key = key, .error = &error};
    if (!reader_open(&reader)) {
        return true;
    }
    get_head(&reader, &head);
    const bool is_secured =
        head.security == BACKUP_UNRECORDED ? find_users(&reader) : head.security == BACKUP_SECURED;
    return reader_close(&reader) != STATUS_OK || is_secured;
}

/* The head has no id, and released programs refuse a longer one. It stands at the front of the blob
 * "engine" of the oracle's image (oracle/kvd/replica/state_image.h, partition/engine/engine_save.c). */
static kv_epoch get_id(struct reader *reader)
{
    static const char wanted[] = "engine";
    for (uint64_t blobs = begin_blobs(reader); blobs > 0 && reader->status == STATUS_OK; blobs--) {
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
