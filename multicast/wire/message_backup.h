/* SPDX-License-Identifier: Apache-2.0 */
/* message_backup: the messages of a backup. A part of message.h. */
#ifndef KV_WIRE_MESSAGE_BACKUP_H
#define KV_WIRE_MESSAGE_BACKUP_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"

/* The reply to a PREPARE may have a tag as its bytes: a marker would wait for a slow call of that
 * tag. With READY, the node has given up waiting for it. */
enum wire_backup_step {
    WIRE_BACKUP_PREPARE = 1, /* be ready to cut: begin no checkpoints for a moment */
    WIRE_BACKUP_READ = 2,    /* the piece of the group's image at `offset` */
    WIRE_BACKUP_DROP = 3     /* the image is not needed any more */
};

/* A READ can leave out blocks of its piece, or ask for their hashes
 * (partition/backup/backup_blocks.h). */
#define WIRE_BACKUP_BLOCK_BYTES  ((size_t)4096)
#define WIRE_BACKUP_PIECE_BLOCKS 64
#define WIRE_BACKUP_PIECE_BYTES  (WIRE_BACKUP_PIECE_BLOCKS * WIRE_BACKUP_BLOCK_BYTES)

/* What a READ wants of its piece, which the reply repeats. Zero: all bytes. */
struct wire_backup_view {
    uint64_t skipped; /* bit i: leave out block i */
    uint64_t seed;    /* not 0: send hashes with this random seed instead of the bytes */
};

struct wire_backup_request {
    enum wire_backup_step step;
    uint64_t cut; /* clock of the mark's final timestamp; PREPARE: 0 */
    uint64_t offset;
    struct wire_backup_view view;
};

enum wire_backup_state {
    WIRE_BACKUP_READY = 1, /* prepared; or here is the piece; or dropped */
    WIRE_BACKUP_WORKING =
        2,                /* ask again: the image is being made, or a checkpoint must end first */
    WIRE_BACKUP_NONE = 3, /* this node does not lead the group, or has no such image */
    WIRE_BACKUP_FAILED =
        4 /* the cut could not be made: commands before it took too long, or the disk has no room */
};

struct wire_backup_reply {
    enum wire_backup_state state;
    kv_timestamp cut;
    uint64_t total; /* bytes of the image, and their XXH3-64 */
    uint64_t digest;
    uint64_t offset;
    /* At most KV_SNAPSHOT_CHUNK_BYTES_MAX; none at the end. FAILED: the reason as text, unless the
     * marker was missed. */
    kv_slice bytes;
    struct wire_backup_view view;
};

#endif
