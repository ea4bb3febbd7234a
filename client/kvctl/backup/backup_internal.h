/* SPDX-License-Identifier: Apache-2.0 */
/* backup_internal: the steps of one attempt at a backup.
 *
 * 1. backup_cut.c orders the marker, and waits until every group has its snapshot. Most failures
 *    show here, before any byte is written.
 * 2. A renewer keeps the snapshots on their nodes, however long the next step takes or blocks.
 * 3. backup_copy.c reads them into the file. */
#ifndef CLIENT_KVCTL_BACKUP_INTERNAL_H
#define CLIENT_KVCTL_BACKUP_INTERNAL_H

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/cli/progress.h"
#include "client/kvctl/cli/renewer.h"
#include "client/lib/kv_backup.h"
#include "partition/backup/backup_chain.h"

/* A group may be silent about its snapshot for this long, unless --timeout says otherwise. */
#define BACKUP_SILENCE_MS 30000

/* kvctl checks for an interrupt after a request has taken this long. */
#define BACKUP_SLICE_MS 2000

struct backup {
    const struct kvctl_options *options;
    const struct backup_key *key;
    const char *path;
    const struct kvctl_parent *parent;
    struct backup_increment *increment; /* NULL: it is full */
    kv_client *client;
    struct backup_head head;
    struct backup_writer *writer; /* NULL: not begun */
    struct file_error error;      /* the error of the step that failed */
    bool has_streamed;            /* to a pipe or device, where it cannot begin again */
    FILE *summary;                /* receives the report of what was written */
    uint64_t calls_until_us;      /* The wait for slow calls ends then; 0: none were met. */
    struct kvctl_progress progress;
    uint64_t received_bytes; /* counts snapshots and hashes, over all attempts */

    /* Constant while the lease is held, as is `head`. */
    kv_backup_piece snapshots[KV_GROUPS_MAX]; /* without their bytes */
    uint32_t nodes[KV_GROUPS_MAX];            /* that have them */
    struct kvctl_renewer lease;
};

/* The statuses are those of the library; backup->error says why. Nothing is reported. */
kv_status backup_prepare(struct backup *backup);
kv_status backup_cut(struct backup *backup, bool is_last_attempt);

/* Put the client's last error into backup->error, after `what`. Returns `status`. */
kv_status backup_explain(struct backup *backup, kv_status status, const char *what);

/* Append a group's snapshot to backup->writer. KVCTL_EXIT_UNAVAILABLE: the node has failed;
 * KVCTL_EXIT_FAILURE: a file has. Nothing is reported; see backup->error. */
enum kvctl_exit backup_copy(struct backup *backup, uint32_t group);

#endif
