/* SPDX-License-Identifier: Apache-2.0 */
/* node_transfer: see the header. */
#include "multicast/node/storage/node_transfer.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "multicast/file/file.h"
#include "multicast/node/storage/storage_internal.h"

/* In front of the pieces of an image: which one it is. */
struct incoming_head {
    uint64_t magic;
    uint64_t index, term, reach;
    uint64_t bytes, digest;
};
_Static_assert(sizeof(struct incoming_head) == NODE_INCOMING_HEAD_BYTES, "the writer skips it");

#define INCOMING_MAGIC UINT64_C(0x31474d494b56494e) /* "NIVKIMG1" */

/* ---- Sending ---- */

static void drop_image(struct node_member *member)
{
    if (member->storage->image.index.value != 0) {
        file_close(NULL, &member->storage->image.file);
        (void)XXH3_freeState(member->storage->image.hash);
        member->storage->image.index = (kv_index){0};
    }
}

void node_transfer_forget(struct node_member *member)
{
    drop_image(member);
    (void)file_unlink(NULL, member->storage->image_path, NULL);
}

static bool is_being_received(const struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    const struct wire_config *config = raft_config(raft);
    for (uint32_t i = 0; i < config->count; i++) {
        struct raft_follower follower;
        if (raft_follower(raft, config->members[i].node, &follower) && follower.receives_snapshot &&
            follower.snapshot.value == member->storage->image.index.value) {
            return true;
        }
    }
    return false;
}

void node_transfer_tick(const struct node *node, struct node_member *member)
{
    const kv_index index = member->storage->image.index;
    if (index.value != 0 && index.value != member->storage->cut.last.value &&
        (node->storage->space.is_low || !is_being_received(member))) {
        node_transfer_forget(member);
    }
}

/* A receiver discards a damaged snapshot and asks again, so the sender has to notice the damage too.
 * Returns false if this piece completes a pass over the file that has the wrong digest. */
static bool hash_piece(struct node_image *image, uint64_t offset, kv_slice piece)
{
    if (offset != image->hashed || image->hash == NULL) {
        return true;
    }
    if (offset == 0) {
        (void)XXH3_64bits_reset(image->hash);
    }
    (void)XXH3_64bits_update(image->hash, piece.data, piece.size);
    image->hashed = offset + piece.size < image->bytes ? offset + piece.size : 0;
    return image->hashed > 0 || XXH3_64bits_digest(image->hash) == image->digest;
}

void node_transfer_send(struct node *node, struct node_member *member,
                        const struct wire_message *wanted)
{
    struct node_image *image = &member->storage->image;
    struct wire_message message = *wanted;
    struct wire_snapshot_chunk *chunk = &message.as.snapshot_chunk;
    if (image->index.value != chunk->index.value) {
        image->wanted = member->application.checkpoint_ops != NULL;
        return; /* raft asks again */
    }
    if (chunk->offset > image->bytes) {
        return; /* of an image that was replaced: the member will say where it stands */
    }
    const uint64_t left = image->bytes - chunk->offset;
    const size_t size = left < node->settings.chunk_bytes ? left : node->settings.chunk_bytes;
    if (!node_read_piece(image->file, member->storage->image_path, chunk->offset, size,
                         &node->storage->piece) ||
        !hash_piece(image, chunk->offset, kv_buffer_slice(&node->storage->piece))) {
        node_complain(
            node, NODE_WARN,
            "group %u: the snapshot %s is damaged, so it is written again; check the disk",
            (unsigned)member->group.value, member->storage->image_path);
        drop_image(member);
        return;
    }
    chunk->total = image->bytes;
    chunk->digest = image->digest;
    chunk->bytes = kv_buffer_slice(&node->storage->piece);
    member->messages++;
    (void)!node_outbox_add(&node->outbox, &message, false); /* no room: raft asks again */
}

void node_transfer_on_dumped(struct node *node, struct node_member *member, enum status result)
{
    struct node_image *image = &member->storage->image;
    struct file_error error = {{0}};
    int file = -1;
    image->wanted = false;
    if (result == STATUS_OK) {
        result = file_open(NULL, member->storage->image_path, FILE_READ, &file, &error);
    }
    member->storage->snapshot_failed_at = result == STATUS_OK ? (kv_instant){0} : node->now;
    if (result != STATUS_OK) {
        node_complain(node, NODE_WARN, "group %u: cannot write a snapshot to %s (%s)",
                      (unsigned)member->group.value, member->storage->image_path,
                      status_text(result));
        node_transfer_forget(member);
        return;
    }
    image->file = file;
    image->hash = XXH3_createState();
    image->hashed = 0;
    image->index = image->next;
    node_report(node, "group %u: wrote a snapshot at index %llu, %llu bytes",
                (unsigned)member->group.value, (unsigned long long)image->index.value,
                (unsigned long long)image->bytes);
}

/* ---- Receiving ---- */

static bool is_same(const struct node_incoming *incoming, const struct wire_snapshot_chunk *chunk)
{
    return incoming->open && incoming->point.index.value == chunk->index.value &&
           incoming->point.term.value == chunk->index_term.value &&
           incoming->bytes == chunk->total && incoming->digest == chunk->digest;
}

static struct incoming_head head_of(const struct wire_snapshot_chunk *chunk)
{
    return (struct incoming_head){.magic = INCOMING_MAGIC,
                                  .index = chunk->index.value,
                                  .term = chunk->index_term.value,
                                  .reach = chunk->reach.value,
                                  .bytes = chunk->total,
                                  .digest = chunk->digest};
}

/* How much of this image a file from before holds. */
static uint64_t bytes_there(int file, const char *path, const struct incoming_head *wanted)
{
    struct incoming_head head;
    uint64_t size = 0;
    size_t got = 0;
    if (file_size(NULL, file, path, &size, NULL) != STATUS_OK ||
        file_read(NULL, file, path, &head, sizeof head, 0, &got, NULL) != STATUS_OK ||
        got != sizeof head || memcmp(&head, wanted, sizeof head) != 0) {
        return 0;
    }
    const uint64_t there = size - sizeof head;
    return there <= wanted->bytes ? there : 0;
}

static void close_incoming(struct node_incoming *incoming)
{
    if (incoming->open) {
        file_close(NULL, &incoming->file);
    }
    *incoming = (struct node_incoming){.refused = incoming->refused};
}

/* A leader offers its snapshot again much sooner, as long as a replica needs it. */
#define SNAPSHOT_FAILURE_US 10000000

bool node_transfer_lacks_room(const struct node *node, const struct node_member *member)
{
    return member->storage->snapshot_failed_at.us != 0 &&
           node->now.us - member->storage->snapshot_failed_at.us < SNAPSHOT_FAILURE_US;
}

/* It is stored, and then a checkpoint is made of it, beside the own one. The reserve is for what this node does anyway. */
#define INCOMING_TIMES 2

static bool has_room(struct node *node, struct node_member *member,
                     const struct wire_snapshot_chunk *chunk)
{
    const uint64_t free_bytes = node->storage->space.free_bytes,
                   reserve = node->settings.reserve_bytes;
    if (node->storage->space.is_unknown ||
        (free_bytes >= reserve && chunk->total <= (free_bytes - reserve) / INCOMING_TIMES)) {
        member->storage->snapshot_failed_at = (kv_instant){0};
        return true;
    }
    member->storage->snapshot_failed_at = node->now;
    if (member->storage->incoming.refused.value != chunk->index.value) {
        node_complain(node, NODE_WARN,
                      "group %u: no room for a snapshot of %llu bytes: it needs twice that, "
                      "%llu MiB are free, and the reserve is %llu MiB; free disk space",
                      (unsigned)member->group.value, (unsigned long long)chunk->total,
                      (unsigned long long)free_bytes >> 20, (unsigned long long)reserve >> 20);
        member->storage->incoming.refused = chunk->index;
    }
    return false;
}

/* The file of before, if it is of this image; else an empty one with its head. */
static enum status open_file(const char *path, const struct incoming_head *head, int *ret,
                             uint64_t *ret_there, struct file_error *error)
{
    *ret_there = 0;
    if (file_open(NULL, path, FILE_WRITE, ret, NULL) == STATUS_OK) {
        *ret_there = bytes_there(*ret, path, head);
        if (*ret_there > 0) {
            return STATUS_OK;
        }
        file_close(NULL, ret);
    }
    enum status status = file_open(NULL, path, FILE_CREATE, ret, error);
    if (status == STATUS_OK) {
        status = file_write_all(NULL, *ret, path, head, sizeof *head, 0, error);
    }
    if (status != STATUS_OK) {
        file_close(NULL, ret);
    }
    return status;
}

static enum status open_incoming(struct node *node, struct node_member *member,
                                 const struct wire_snapshot_chunk *chunk, struct file_error *error)
{
    struct node_incoming *incoming = &member->storage->incoming;
    const struct incoming_head head = head_of(chunk);
    uint64_t there;
    int file = -1;
    close_incoming(incoming);
    const enum status status =
        open_file(member->storage->incoming_path, &head, &file, &there, error);
    if (status != STATUS_OK) {
        return status;
    }
    *incoming = (struct node_incoming){
        .open = true,
        .file = file,
        .point = {chunk->index, chunk->index_term, chunk->reach, chunk->config},
        .bytes = chunk->total,
        .digest = chunk->digest,
        .received = there};
    node_report(node,
                "group %u: receiving a snapshot at index %llu, %llu bytes, %llu already "
                "received",
                (unsigned)member->group.value, (unsigned long long)chunk->index.value,
                (unsigned long long)chunk->total, (unsigned long long)there);
    return STATUS_OK;
}

static enum status store_piece(struct node_member *member, const struct wire_snapshot_chunk *chunk,
                               struct file_error *error)
{
    struct node_incoming *incoming = &member->storage->incoming;
    if (chunk->offset != incoming->received || chunk->bytes.size == 0) {
        return STATUS_OK; /* it is there, or raft will be told how much is */
    }
    const enum status status =
        file_write_all(NULL, incoming->file, member->storage->incoming_path, chunk->bytes.data,
                       chunk->bytes.size, sizeof(struct incoming_head) + chunk->offset, error);
    incoming->received += status == STATUS_OK ? chunk->bytes.size : 0;
    return status;
}

void node_transfer_receive(struct node *node, struct node_member *member,
                           const struct raft_chunk_received *received)
{
    const struct wire_snapshot_chunk *chunk = &received->chunk;
    struct node_incoming *incoming = &member->storage->incoming;
    if (member->application.checkpoint_ops == NULL && incoming->refused.value == 0) {
        node_complain(
            node, NODE_ERROR,
            "group %u: this replica cannot catch up, because it needs a snapshot, and its "
            "service has no load callback; restart it with the other replicas' program",
            (unsigned)member->group.value);
        incoming->refused = chunk->index;
    }
    if (member->application.checkpoint_ops == NULL || incoming->preparing) {
        return;
    }
    struct file_error error = {{0}};
    enum status status = STATUS_OK;
    if (!is_same(incoming, chunk)) {
        if (!has_room(node, member, chunk)) {
            return; /* the leader goes on asking */
        }
        status = open_incoming(node, member, chunk, &error);
    }
    status = status == STATUS_OK ? store_piece(member, chunk, &error) : status;
    if (status != STATUS_OK) {
        node_report(node, "group %u: %s", (unsigned)member->group.value, error.text);
        close_incoming(incoming);
        return; /* as well: there may be room later */
    }
    if (incoming->received == incoming->bytes) {
        incoming->preparing = true;
        return;
    }
    const struct raft_snapshot_point point = incoming->point;
    (void)node_step_raft(node, member,
                         (struct raft_event){.kind = RAFT_EVENT_SNAPSHOT_RECEIVED,
                                             .point = &point,
                                             .offset = incoming->received});
}

/* Raft would take it: nothing has gone past it meanwhile. */
static bool is_still_wanted(const struct raft *raft, const struct raft_snapshot_point *point)
{
    return raft_commit(raft).value < point->index.value && raft_role(raft) != RAFT_LEADER &&
           point->term.value <= raft_term(raft).value;
}

static enum status adopt(struct node *node, struct node_member *member,
                         const struct raft_snapshot_point *point)
{
    struct kv_buffer mark = {0};
    struct raft_snapshot_point marked;
    kv_slice order;
    enum status status =
        member->application.checkpoint_ops->adopt(member->application.checkpoints, &mark);
    if (status == STATUS_OK && (!node_mark_decode(kv_buffer_slice(&mark), &marked, &order) ||
                                marked.index.value != point->index.value)) {
        status = STATUS_CORRUPT;
    }
    if (status == STATUS_OK) {
        struct order_event event = {
            .kind = ORDER_EVENT_INSTALLED,
            .raft = {.kind = RAFT_EVENT_SNAPSHOT_INSTALLED, .now = node->now, .point = point},
            .physical = node_wall_time(node),
            .snapshot = order};
        member->touched = true;
        status = order_step(member->order, &event, &member->effects);
    }
    kv_buffer_close(&mark);
    return status;
}

void node_transfer_on_prepared(struct node *node, struct node_member *member, enum status result)
{
    struct node_incoming *incoming = &member->storage->incoming;
    const struct raft_snapshot_point point = incoming->point;
    const bool wanted = is_still_wanted(order_raft(member->order), &point);
    close_incoming(incoming);
    (void)file_unlink(NULL, member->storage->incoming_path, NULL);
    if (result != STATUS_OK || !wanted) {
        node_report(node, "group %u: discarded the snapshot at index %llu: %s",
                    (unsigned)member->group.value, (unsigned long long)point.index.value,
                    result != STATUS_OK ? status_text(result) : "no longer needed");
        return;
    }
    const enum status status = adopt(node, member, &point);
    if (status != STATUS_OK) {
        node_fail(node, status, "group %u: cannot install the snapshot of another replica: %s",
                  (unsigned)member->group.value, status_text(status));
        return;
    }
    node_backup_forget(member); /* what was to be written is not the state any more */
    member->executed = point.index;
    member->position = order_delivered(member->order);
    member->storage->cut.at = node->now;
    member->storage->cut.log_bytes = 0;
    node_checkpoint_moved(node, member, &point);
    node_report(node, "group %u: installed a snapshot at index %llu", (unsigned)member->group.value,
                (unsigned long long)point.index.value);
    node_writer_start(node, member, NODE_JOB_SWEEP);
}

void node_transfer_begin_due(struct node *node, struct node_member *member)
{
    struct node_image *image = &member->storage->image;
    if (member->storage->incoming.preparing) {
        node_writer_start(node, member, NODE_JOB_PREPARE);
        return;
    }
    if (image->wanted && !node->storage->space.is_low) {
        drop_image(member);
        image->next = member->storage->cut.last;
        node_writer_start(node, member, NODE_JOB_DUMP);
    }
}

void node_transfer_close(struct node_member *member)
{
    drop_image(member);
    close_incoming(&member->storage->incoming);
}
