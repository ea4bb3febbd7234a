/* SPDX-License-Identifier: Apache-2.0 */
/* node_backup: images of the state at a mark, for a client that makes a backup.
 *
 * 1. PREPARE: no checkpoint begins on this node for a moment, so that the state can be frozen when the mark comes.
 *    If the write buffer is full, that moment is short.
 * 2. The application of a leader says that the mark is reached: its rows are those of the cut, and stay so until it is told to go on.
 *    Between two turns its state is frozen as for any checkpoint, and commands go on. What is behind the mark is in that checkpoint as
 *    what waits, and can be left out by whoever begins with it.
 *    It first waits for every group's DONE, and then has its leadership confirmed (docs/internals/protocol/backups.md).
 * 3. The checkpoint is written, and then an image of it into DIR/state/GROUP.backup. No other checkpoint of the member comes between.
 * 4. The finished image is handed to node_backup_files.h, where the client reads it.
 *
 *   NONE -> CUTTING -> WRITING -> DUMPING -> READY        FAILED: of CUTTING to DUMPING */
#ifndef KV_NODE_BACKUP_H
#define KV_NODE_BACKUP_H

#include "multicast/net/net.h"
#include "multicast/wire/message.h"

struct node;
struct node_member;

enum node_backup_phase {
    NODE_BACKUP_NONE,
    NODE_BACKUP_CUTTING, /* the application waits for what is before the mark */
    NODE_BACKUP_WRITING, /* the state is frozen; the writer has it, or will have */
    NODE_BACKUP_DUMPING, /* the checkpoint is durable; its image is being written, or will be */
    NODE_BACKUP_READY,
    NODE_BACKUP_FAILED
};

/* Whether the replica still led after every group's DONE. */
enum node_backup_lead { NODE_BACKUP_LEAD_ASKED, NODE_BACKUP_LEAD_CONFIRMED, NODE_BACKUP_LEAD_LOST };

struct node_backup {
    enum node_backup_phase phase;
    kv_timestamp cut;           /* not NONE: of the mark */
    bool started;               /* WRITING, DUMPING: the writer has it */
    enum node_backup_lead lead; /* WRITING, DUMPING */
    uint64_t bytes, digest;
    bool dropped;     /* its client has given up before the image was ready */
    kv_instant until; /* DUMPING: how long it waits for other backups to leave room */
    const char *why;  /* FAILED: a static text for the client; NULL: the marker was missed */
};

/* Once in a turn: look at the marks, freeze what has reached one. */
void node_backup_turn(struct node *node);

/* Begin what is due, if the writer is free. */
void node_backup_begin_due(struct node *node, struct node_member *member);

/* A checkpoint of the member was written, or could not be. */
void node_backup_on_written(struct node *node, struct node_member *member, bool written);

void node_backup_on_dumped(struct node *node, struct node_member *member, enum status result);

/* Give up an image that is not finished. */
void node_backup_forget(struct node_member *member);

#endif
