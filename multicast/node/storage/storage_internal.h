/* SPDX-License-Identifier: Apache-2.0 */
/* storage_internal: the state of the storage layer. Only its own files may include this header. */
#ifndef KV_NODE_STORAGE_INTERNAL_H
#define KV_NODE_STORAGE_INTERNAL_H

#include "multicast/file/file.h"
#include "multicast/node/base/node_internal.h"
#include "multicast/node/storage/node_backup.h"
#include "multicast/node/storage/node_backup_files.h"
#include "multicast/node/storage/node_catch_up.h"
#include "multicast/node/storage/node_checkpoint.h"
#include "multicast/node/storage/node_compact.h"
#include "multicast/node/storage/node_keep.h"
#include "multicast/node/storage/node_records.h"
#include "multicast/node/storage/node_retention.h"
#include "multicast/node/storage/node_space.h"
#include "multicast/node/storage/node_staging.h"
#include "multicast/node/storage/node_storage.h"
#include "multicast/node/storage/node_transfer.h"
#include "multicast/node/storage/node_writer.h"

struct node_member_storage {
    struct node_staging staging; /* Only recovery uses this. */
    struct node_retention retention;
    struct node_keep keep;
    struct node_catch_up catch_up;
    struct node_cut cut;
    struct node_compact compact;
    struct node_image image;
    struct node_incoming incoming;
    struct node_backup backup;
    char state_path[NODE_PATH_BYTES], image_path[NODE_PATH_BYTES], incoming_path[NODE_PATH_BYTES];
    char backup_path[NODE_PATH_BYTES];
    kv_instant snapshot_failed_at; /* A snapshot last had no room then; 0 after a success. */
    bool lacks_file;               /* The checkpoint has been deleted, and is only open. */
    uint64_t held_bytes;           /* The Raft core holds entries of this size. */
};

/* This is the state of node_files.c. */
struct node_files {
    uint64_t looks;
    uint64_t lost_segment; /* This is the highest one that was found lost, or 0. */
    bool are_lost;
};

struct node_storage {
    struct node_space space;
    struct node_files files;
    struct node_replay replay;
    struct node_backup_files backup_files;
    struct node_writer *writer; /* This is NULL while no replica has checkpoints. */
    uint32_t writer_next;       /* This replica is asked first for the next job. */
    bool may_strain;            /* The writer has had a job since the replicas were relieved. */
    kv_instant trim_at;         /* Free memory goes back to the system then. */
    kv_instant hold_until;      /* No checkpoint begins earlier, as a backup marker is near. */
    kv_instant firm_until;      /* After this, that hold yields to a full write buffer. */
    kv_instant hold_next;       /* A client may ask for such a hold again then. */
    uint64_t entry_bytes;       /* This is the sum of the replicas' held_bytes. */
    uint64_t entry_bytes_max;   /* This limits entry_bytes while checkpoints wait for a long job. */
    struct kv_buffer record, piece; /* These are scratch for a log record and a snapshot's piece. */
};

/* Return whether the writer has no job and no result. Each iteration asks that a dozen times. */
static inline bool node_writer_is_free(const struct node *node)
{
    struct node_writer *writer = node->storage->writer;
    return writer != NULL && node_writer_state(writer) == WRITER_FREE;
}

static inline bool node_writer_is_scrubbing(const struct node *node)
{
    const struct node_writer *writer = node->storage->writer;
    return writer != NULL && writer->job == NODE_JOB_SCRUB && !node_writer_is_free(node);
}

/* Read the whole of a piece of a snapshot, or return false. */
static inline bool node_read_piece(int file, const char *path, uint64_t offset, size_t size,
                                   struct kv_buffer *ret)
{
    size_t got = 0;
    kv_buffer_clear(ret);
    kv_buffer_reserve(ret, size);
    if (file_read(NULL, file, path, ret->data, size, offset, &got, NULL) != STATUS_OK) {
        return false;
    }
    ret->size = got;
    return got == size;
}

static inline bool node_has_whole_checkpoints(const struct node_member *member)
{
    const struct node_checkpoint_ops *ops = member->application.checkpoint_ops;
    return ops != NULL && ops->is_whole;
}

#endif
