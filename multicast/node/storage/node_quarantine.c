/* SPDX-License-Identifier: Apache-2.0 */
/* node_quarantine: keeps the files of a replica that cannot be trusted under another name, so that
 * an operator can still salvage them. */
#include <stdio.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "multicast/file/file_writer.h"
#include "multicast/node/storage/storage_internal.h"
#include "multicast/wire/codec.h"

/* A group has at most this many quarantined checkpoints, so that they do not fill the disk. */
#define NODE_KEPT_MAX 8

enum status node_set_aside(struct node *node, const struct node_member *member)
{
    char kept[NODE_PATH_BYTES + 32];
    struct file_error error = {"too many quarantined copies exist; remove some"};
    if (access(member->storage->state_path, F_OK) != 0) {
        return STATUS_OK; /* the checkpoint is quarantined already */
    }
    for (uint32_t i = 1; i <= NODE_KEPT_MAX; i++) {
        (void)snprintf(kept, sizeof kept, "%s.damaged-%u", member->storage->state_path,
                       (unsigned)i);
        if (access(kept, F_OK) == 0) {
            continue;
        }
        if (file_rename(NULL, member->storage->state_path, kept, &error) != STATUS_OK ||
            file_sync_name(NULL, kept, &error) != STATUS_OK) {
            break;
        }
        node_complain(node, NODE_WARN, "group %u: moved its checkpoint to %s",
                      (unsigned)member->group.value, kept);
        return STATUS_OK;
    }
    node_complain(node, NODE_ERROR, "group %u: cannot quarantine %s: %s",
                  (unsigned)member->group.value, member->storage->state_path, error.text);
    return STATUS_IO;
}

void node_distrust(struct node *node, const struct node_member *member, const char *why)
{
    if (node->failure != STATUS_OK) {
        return;
    }
    /* If the checkpoint keeps its name, opening the node again would only meet it again. */
    const bool stays =
        member->application.checkpoint_ops != NULL && node_set_aside(node, member) != STATUS_OK;
    node_fail(node, stays ? STATUS_IO : STATUS_CORRUPT, "ALARM: group %u in %s: %s",
              (unsigned)member->group.value, node->settings.directory, why);
}

enum status node_set_entries_aside(struct node *node, const struct node_member *member,
                                   struct file_error *error)
{
    const struct raft *raft = order_raft(member->order);
    struct file_writer *writer = NULL;
    struct file_path path;
    enum status status = file_path_join(&path, member->storage->state_path, "entries", error);
    if (status == STATUS_OK) {
        status = file_writer_new(path.text, FILE_WRITER_REPLACE, &writer, error);
    }
    if (status != STATUS_OK) {
        return status;
    }
    for (uint64_t i = raft_snapshot_index(raft).value + 1; i <= raft_last(raft).value; i++) {
        kv_buffer_clear(&node->storage->record);
        wire_entry_encode(raft_entry(raft, (kv_index){i}), &node->storage->record);
        file_writer_put(writer, node->storage->record.data, node->storage->record.size);
    }
    return file_writer_commit(&writer, error);
}
