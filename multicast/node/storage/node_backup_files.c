/* SPDX-License-Identifier: Apache-2.0 */
/* node_backup_files: see the header. */
#include "multicast/node/storage/node_backup_files.h"

#include <sys/param.h>

#include "multicast/node/storage/storage_internal.h"

static_assert(WIRE_BACKUP_PIECE_BYTES == (size_t)KV_SNAPSHOT_CHUNK_BYTES_MAX,
              "a piece fills a reply");

/* An earlier snapshot of the group predicts the size. Without one, there is nothing to wait for. */
static bool has_room(const struct node *node, kv_group_id group)
{
    const struct node_backup_files *files = &node->storage->backup_files;
    const struct node_settings *settings = &node->settings;
    uint64_t bytes = 0;
    uint64_t free_bytes = 0;
    if (files->count == NODE_BACKUP_FILES_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < files->count; i++) {
        if (kv_group_equal(files->of[i].group, group)) {
            bytes = MAX(bytes, files->of[i].bytes);
        }
    }
    if (bytes == 0 || settings->free_bytes(settings->directory, &free_bytes) != 0) {
        return true;
    }
    return free_bytes >= node_space_enough(settings->reserve_bytes) + bytes;
}

bool node_backup_files_make_room(struct node *node, kv_group_id group, kv_timestamp cut)
{
    if (has_room(node, group)) {
        return true;
    }
    for (uint32_t i = 0; i < node->storage->backup_files.count; i++) {
        struct node_backup_file *file = &node->storage->backup_files.of[i];
        if (kv_timestamp_compare(file->cut, cut) != 0 &&
            kv_instant_reached(file->silent_at, node->now)) {
            file->dropped = true;
        }
    }
    return false;
}

void node_backup_files_add(struct node *node, struct node_backup_file file)
{
    struct node_backup_files *files = &node->storage->backup_files;
    KV_ASSERT(files->count < NODE_BACKUP_FILES_MAX);
    file.expires_at = kv_instant_add(node->now, node->settings.backup_lease_us);
    files->of[files->count++] = file;
}

struct node_backup_file *node_backup_files_find(struct node *node, kv_group_id group, uint64_t cut)
{
    for (uint32_t i = 0; i < node->storage->backup_files.count; i++) {
        struct node_backup_file *file = &node->storage->backup_files.of[i];
        if (kv_group_equal(file->group, group) && file->cut.clock.value == cut && !file->dropped) {
            return file;
        }
    }
    return NULL;
}

static void apply_view(struct node *node, struct wire_backup_view view)
{
    struct kv_buffer shown = {0};
    for (size_t at = 0; at < node->storage->piece.size; at += WIRE_BACKUP_BLOCK_BYTES) {
        const kv_slice block = {node->storage->piece.data + at,
                                MIN(node->storage->piece.size - at, WIRE_BACKUP_BLOCK_BYTES)};
        if ((view.skipped >> (at / WIRE_BACKUP_BLOCK_BYTES) & 1) != 0) {
            continue;
        }
        if (view.seed != 0) {
            node->settings.hash_blocks(view.seed, block, &shown);
        } else {
            kv_buffer_append(&shown, block.data, block.size);
        }
    }
    kv_buffer_clear(&node->storage->piece);
    kv_buffer_append(&node->storage->piece, shown.data, shown.size);
    kv_buffer_close(&shown);
}

enum wire_backup_state node_backup_files_read(struct node *node, struct node_backup_file *file,
                                              const struct wire_backup_request *request,
                                              struct wire_backup_reply *ret)
{
    const struct wire_backup_view view = request->view;
    ret->cut = file->cut;
    if (request->offset > file->bytes) {
        return WIRE_BACKUP_NONE;
    }
    if (view.seed != 0 && node->settings.hash_blocks == NULL) {
        ret->bytes = kv_slice_of_text("this node has no incremental backups; take a full one");
        return WIRE_BACKUP_FAILED;
    }
    const size_t size = view.skipped == UINT64_MAX
                            ? 0
                            : MIN(file->bytes - request->offset, WIRE_BACKUP_PIECE_BYTES);
    if (!node_read_piece(file->handle, node->settings.directory, request->offset, size,
                         &node->storage->piece)) {
        node_complain(node, NODE_WARN,
                      "group %u: backup at %llu failed: its snapshot cannot be read",
                      (unsigned)file->group.value, (unsigned long long)request->cut);
        ret->bytes = kv_slice_of_text("the snapshot cannot be read from the disk");
        return WIRE_BACKUP_FAILED;
    }
    if (view.skipped != 0 || view.seed != 0) {
        apply_view(node, view);
    }
    file->expires_at = kv_instant_add(node->now, node->settings.backup_lease_us);
    file->silent_at = kv_instant_add(node->now, NODE_BACKUP_SILENT_US);
    ret->total = file->bytes;
    ret->digest = file->digest;
    ret->offset = request->offset;
    ret->view = view;
    ret->bytes = kv_buffer_slice(&node->storage->piece);
    return WIRE_BACKUP_READY;
}

bool node_backup_files_take_ended(struct node *node, int *ret_handle)
{
    struct node_backup_files *files = &node->storage->backup_files;
    for (uint32_t i = 0; i < files->count; i++) {
        struct node_backup_file *file = &files->of[i];
        if (!file->dropped && !kv_instant_reached(file->expires_at, node->now)) {
            continue;
        }
        if (!file->dropped) {
            node_report(node,
                        "group %u: deleted the backup snapshot at %llu, which is no longer "
                        "being read",
                        (unsigned)file->group.value, (unsigned long long)file->cut.clock.value);
        }
        *ret_handle = file->handle;
        files->count--;
        *file = files->of[files->count];
        return true;
    }
    return false;
}

void node_backup_files_close(struct node_backup_files *files)
{
    for (uint32_t i = 0; i < files->count; i++) {
        file_close(NULL, &files->of[i].handle);
    }
    files->count = 0;
}
