/* SPDX-License-Identifier: Apache-2.0 */
/* backup_writer: the writing of backup_file.h. */
#include <endian.h>
#include <string.h>
#include <xxhash.h>

#include "partition/backup/backup_chain.h"
#include "partition/backup/backup_file.h"
#include "partition/backup/backup_internal.h"
#include "multicast/base/assert.h"
#include "multicast/file/file_writer.h"

struct backup_writer {
    struct file_writer *file;
    struct backup_sink sink;
    struct backup_increment *increment;
    XXH3_state_t *all, *part;
    uint32_t groups, begun; /* images */
    uint64_t left;          /* of the image that was begun */
    uint64_t digest;        /* that it must have */
};

static void put(struct backup_writer *writer, const void *data, size_t size)
{
    if (writer->increment != NULL) {
        backup_increment_put(writer->increment, kv_slice_of(data, size));
    } else {
        backup_sink_put(&writer->sink, data, size);
    }
    XXH3_64bits_update(writer->all, data, size);
}

static void put_number(struct backup_writer *writer, uint64_t number, size_t bytes)
{
    const uint64_t little = htole64(number);
    put(writer, &little, bytes);
}

static void put_head(struct backup_writer *writer, const struct backup_head *head)
{
    const size_t name = strlen(head->cluster);
    put_number(writer, BACKUP_MAGIC, 8);
    put_number(writer, head->added > 0 ? BACKUP_VERSION_GROWN : BACKUP_VERSION, 4);
    put_number(writer, head->partitions, 4);
    if (head->added > 0) {
        put_number(writer, head->added, 4);
    }
    put_number(writer, head->cut.clock.value, 8);
    put_number(writer, head->cut.group.value, 2);
    put_number(writer, head->created_us, 8);
    const uint8_t mark[] = {0, (uint8_t)head->security};
    const bool has_room = name + sizeof mark <= BACKUP_NAME_BYTES_MAX;
    const size_t marked = head->security != BACKUP_UNRECORDED && has_room ? sizeof mark : 0;
    put_number(writer, name + marked, 2);
    put(writer, head->cluster, name);
    put(writer, mark, marked);
    put_number(writer, head->partitions + 1, 2);
}

enum status backup_writer_new(const char *path, const struct backup_head *head,
                              struct backup_writer **ret, struct file_error *error)
{
    return backup_writer_new_since(NULL, path, /* key */ NULL, head, ret, error);
}

enum status backup_writer_new_since(struct backup_increment *increment, const char *path,
                                    const struct backup_key *key, const struct backup_head *head,
                                    struct backup_writer **ret, struct file_error *error)
{
    struct file_writer *file;
    *ret = NULL;
    const enum status status = file_writer_new(path, FILE_WRITER_SECRET, &file, error);
    if (status != STATUS_OK) {
        return status;
    }
    struct backup_writer *writer = kv_alloc_zero(1, sizeof *writer);
    writer->file = file;
    backup_sink_init(&writer->sink, file, key);
    writer->increment = increment;
    if (increment != NULL) {
        backup_increment_begin(increment, &writer->sink);
    }
    writer->all = XXH3_createState();
    writer->part = XXH3_createState();
    KV_ASSERT(writer->all != NULL && writer->part != NULL);
    XXH3_64bits_reset(writer->all);
    XXH3_64bits_reset(writer->part);
    writer->groups = head->partitions + 1;
    put_head(writer, head);
    *ret = writer;
    return STATUS_OK;
}

/* The image that was begun is there. */
static enum status check_part(struct backup_writer *writer)
{
    const bool good = writer->left == 0 && XXH3_64bits_digest(writer->part) == writer->digest;
    return writer->begun == 0 || good ? file_writer_status(writer->file) : STATUS_CORRUPT;
}

enum status backup_writer_begin(struct backup_writer *writer, uint64_t bytes, uint64_t digest)
{
    KV_ASSERT(writer->begun < writer->groups);
    const enum status status = check_part(writer);
    put_number(writer, writer->begun++, 2);
    put_number(writer, bytes, 8);
    put_number(writer, digest, 8);
    XXH3_64bits_reset(writer->part);
    writer->left = bytes;
    writer->digest = digest;
    return status == STATUS_OK ? file_writer_status(writer->file) : status;
}

enum status backup_writer_piece(struct backup_writer *writer, kv_slice piece)
{
    if (piece.size > writer->left) {
        return STATUS_CORRUPT;
    }
    put(writer, piece.data, piece.size);
    XXH3_64bits_update(writer->part, piece.data, piece.size);
    writer->left -= piece.size;
    return writer->left == 0 ? check_part(writer) : file_writer_status(writer->file);
}

static void release(struct backup_writer **writer_ref)
{
    XXH3_freeState((*writer_ref)->all);
    XXH3_freeState((*writer_ref)->part);
    backup_sink_close(&(*writer_ref)->sink);
    kv_free(*writer_ref);
    *writer_ref = NULL;
}

enum status backup_writer_finish(struct backup_writer **writer_ref, struct file_error *error)
{
    struct backup_writer *writer = *writer_ref;
    KV_ASSERT(writer->begun == writer->groups);
    enum status status = check_part(writer);
    if (status != STATUS_OK) {
        backup_writer_destroy(writer_ref, error);
        return status;
    }
    put_number(writer, XXH3_64bits_digest(writer->all), 8);
    if (writer->increment != NULL) {
        backup_increment_end(writer->increment);
    }
    backup_sink_end(&writer->sink);
    status = file_writer_commit(&writer->file, error);
    release(writer_ref);
    return status;
}

void backup_writer_destroy(struct backup_writer **writer_ref, struct file_error *error)
{
    if (*writer_ref == NULL) {
        return;
    }
    file_writer_abort(&(*writer_ref)->file, error);
    release(writer_ref);
}
