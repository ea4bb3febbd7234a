/* SPDX-License-Identifier: Apache-2.0 */
/* node_backup_files: the finished snapshots of backups, which their clients read.
 *
 * A snapshot belongs to the node and not to a replica, so it outlasts another backup's marker, the
 * installation of a Raft snapshot, and the removal of the replica. Its client holds a lease on it,
 * which every READ renews. The file is open but has no name, so a crash leaves nothing behind.
 *
 * Threads. The node's own. */
#ifndef KV_NODE_BACKUP_FILES_H
#define KV_NODE_BACKUP_FILES_H

#include "multicast/wire/message.h"

struct node;

/* A client that has missed its renewals for so long gives way to a backup that needs the room. */
#define NODE_BACKUP_SILENT_US (UINT64_C(15) * 1000 * 1000)

/* Each snapshot takes a descriptor. This allows two backups at a time on a node that leads all
 * groups. */
#define NODE_BACKUP_FILES_MAX (2 * KV_GROUPS_MAX)

struct node_backup_file {
    kv_group_id group;
    kv_timestamp cut;
    uint64_t bytes, digest;
    int handle;
    kv_instant expires_at;
    kv_instant silent_at; /* time from which the client counts as silent; 0 before the first READ */
    bool dropped;         /* the file only waits to be closed */
};

struct node_backup_files {
    uint32_t count;
    struct node_backup_file of[NODE_BACKUP_FILES_MAX];
};

/* Return whether other backups leave room for a snapshot of this group. If not, those of silent
 * clients are dropped, so a later call may succeed. */
bool node_backup_files_make_room(struct node *node, kv_group_id group, kv_timestamp cut);

/* Take over the file's handle and begin its lease. There must be room. */
void node_backup_files_add(struct node *node, struct node_backup_file file);

/* Find a snapshot by the clock of its cut, or return NULL. The result is valid during this
 * iteration's requests. */
struct node_backup_file *node_backup_files_find(struct node *node, kv_group_id group, uint64_t cut);

/* Answer a READ, and renew the lease. The reply borrows node->storage->piece. */
enum wire_backup_state node_backup_files_read(struct node *node, struct node_backup_file *file,
                                              const struct wire_backup_request *request,
                                              struct wire_backup_reply *ret);

/* Remove a snapshot that is dropped or expired, or return false if there is none. The caller closes
 * its handle on another thread, because freeing gigabytes takes long. */
bool node_backup_files_take_ended(struct node *node, int *ret_handle);

void node_backup_files_close(struct node_backup_files *files);

#endif
