/* SPDX-License-Identifier: Apache-2.0 */
/* node_space: looks at the disk now and then, and tells the operator of changes. */
#include "multicast/node/storage/node_space.h"

#include <errno.h>

#include "multicast/node/storage/storage_internal.h"

/* Space is scarce below this many reserves, and once a checkpoint has this much of its limit. */
#define SCARCE_RESERVES 4
#define SCARCE_PERCENT  90

/* The disk is measured before its timer is due if this part of the reserve has gone to the log. */
#define SPACE_LOOK_PART 16

/* Deletes may use the reserve up to this part of it: the rest is for the checkpoint that gives their room back. */
#define SPACE_FREES_PART 4

/* Requests that only help to remove data stop at this part, so that deletes outlast them. */
#define SPACE_HELP_PART 2

uint64_t node_space_enough(uint64_t reserve_bytes)
{
    return reserve_bytes + reserve_bytes / 8;
}

bool node_space_takes_frees(const struct node_space *space, uint64_t reserve_bytes)
{
    return space->free_bytes >= reserve_bytes / SPACE_FREES_PART;
}

/* A small copy may use a part of the reserve: it is what ends a shortage. */
uint64_t node_space_for_copy(const struct node_space *space, uint64_t reserve_bytes)
{
    const uint64_t above =
        space->free_bytes > reserve_bytes ? space->free_bytes - reserve_bytes : 0;
    const uint64_t quarter = space->free_bytes / 4;
    return space->is_unknown ? UINT64_MAX : above > quarter ? above : quarter;
}

bool node_space_set(struct node_space *space, uint64_t free_bytes, uint64_t reserve_bytes)
{
    const bool was_low = space->is_low;
    space->free_bytes = free_bytes;
    space->is_low = free_bytes + space->kept_bytes <
                    (was_low ? node_space_enough(reserve_bytes) : reserve_bytes);
    return space->is_low != was_low;
}

static unsigned long long mib(uint64_t bytes)
{
    return (unsigned long long)(bytes / (1024 * 1024));
}

/* Room that the log keeps beyond what is accepted: for elections, votes of other groups and pruning,
 * each a batch of 4 KiB. Clients leave more, so that what a leader accepts, its followers do too. */
#define LOG_ROOM_PEERS_BYTES   (UINT64_C(256) * 1024)
#define LOG_ROOM_CLIENTS_BYTES (UINT64_C(1024) * 1024)

static bool keeps_room(struct node *node, uint64_t bytes)
{
    if (log_reserve(node->log, bytes)) {
        return true;
    }
    node->storage->space.is_stale = node->storage->space.is_stale || !node->storage->space.starved;
    node->storage->space.starved = true;
    return false;
}

bool node_space_takes_request(struct node *node, uint64_t bytes)
{
    bytes += sizeof(struct wire_entry);
    const bool takes =
        keeps_room(node, bytes + LOG_ROOM_CLIENTS_BYTES + node->storage->space.accepted_bytes);
    node->storage->space.accepted_bytes += takes ? bytes : 0;
    return takes;
}

static uint64_t bytes_to_log(const struct wire_message *message)
{
    uint64_t bytes = 0;
    if (message->kind == WIRE_MESSAGE_APPEND) {
        for (uint32_t i = 0; i < message->as.append.count; i++) {
            bytes += message->as.append.entries[i]->body_size + sizeof(struct wire_entry);
        }
    } else if (message->kind == WIRE_MESSAGE_SOFT) {
        bytes = message->as.soft.body.size;
    } else if (message->kind == WIRE_MESSAGE_SIGNAL) {
        bytes = message->as.signal.payload.size;
    }
    return bytes;
}

bool node_space_takes_message(struct node *node, struct wire_message *message)
{
    const uint64_t bytes = bytes_to_log(message);
    if (bytes == 0 ||
        keeps_room(node, bytes + LOG_ROOM_PEERS_BYTES + node->storage->space.accepted_bytes)) {
        node->storage->space.accepted_bytes += bytes;
        return true;
    }
    if (message->kind == WIRE_MESSAGE_APPEND) {
        message->as.append.count = 0; /* it is still a heartbeat */
    }
    return message->kind == WIRE_MESSAGE_APPEND;
}

bool node_space_is_low(const struct node *node)
{
    return node->storage->space.is_low;
}

bool node_space_is_scarce(const struct node *node)
{
    const struct node_space *space = &node->storage->space;
    const uint64_t state_bytes_max = node->settings.state_bytes_max;
    bool is_scarce =
        space->is_low ||
        (!space->is_unknown && space->free_bytes < SCARCE_RESERVES * node->settings.reserve_bytes);
    for (uint32_t i = 0; i < node->member_count && state_bytes_max != 0; i++) {
        const struct node_compact *file = &node->members[i].storage->compact;
        is_scarce = is_scarce ||
                    file->file_bytes - file->free_bytes >= state_bytes_max / 100 * SCARCE_PERCENT;
    }
    return is_scarce;
}

bool node_port_refuses_writes(const struct node_port *port)
{
    return node_space_is_low(port->node);
}

bool node_space_allows_frees(const struct node *node)
{
    return node_space_takes_frees(&node->storage->space, node->settings.reserve_bytes);
}

bool node_space_allows_help(const struct node *node)
{
    return node->storage->space.is_unknown ||
           node->storage->space.free_bytes >= node->settings.reserve_bytes / SPACE_HELP_PART;
}

/* A few bytes in the log, such as an EXPIRE, can make a checkpoint write a large value again. */
bool node_space_takes_copies(struct node *node, struct node_member *member, uint64_t bytes)
{
    struct node_space *space = &node->storage->space;
    const bool is_measured = space->free_bytes > 0 || space->is_low;
    if (is_measured &&
        space->free_bytes + space->kept_bytes <
            space->owed_bytes + bytes + node->settings.reserve_bytes / SPACE_HELP_PART) {
        member->storage->cut.wanted |= space->owed_bytes > 0;
        return false;
    }
    space->owed_bytes += bytes;
    return true;
}

bool node_space_owes_much(const struct node *node)
{
    const struct node_space *space = &node->storage->space;
    return space->owed_bytes > (space->is_low ? 0 : space->free_bytes / SPACE_LOOK_PART);
}

void node_space_settle_copies(struct node *node, uint64_t most)
{
    struct node_space *space = &node->storage->space;
    if (space->owed_bytes > most) {
        space->unseen_bytes += space->owed_bytes - most; /* so that the disk is measured again */
        space->owed_bytes = most;
    }
}

bool node_space_begin_turn(struct node *node)
{
    struct node_space *space = &node->storage->space;
    space->unseen_bytes += space->accepted_bytes;
    space->accepted_bytes = 0;
    return space->is_stale || space->unseen_bytes >= node->settings.reserve_bytes / SPACE_LOOK_PART;
}

void node_space_measure(struct node *node, uint64_t kept_bytes)
{
    const struct node_settings *settings = &node->settings;
    uint64_t free_bytes;
    node->storage->space.unseen_bytes = 0;
    node->storage->space.is_stale = false;
    node->storage->space.starved =
        node->storage->space.starved && !log_reserve(node->log, LOG_ROOM_CLIENTS_BYTES);
    node->storage->space.kept_bytes = node->storage->space.starved ? 0 : kept_bytes;
    const int result = settings->free_bytes(settings->directory, &free_bytes);
    node->storage->space.is_unknown = result == -ENOSYS || result == -EOPNOTSUPP;
    /* [history.md, H7] The two limits are far apart, because each stop costs the whole history. */
    const uint64_t needed = node->lacks_space ? 2 * settings->reserve_bytes
                                              : node_space_enough(settings->reserve_bytes);
    node->lacks_space = result == 0 && free_bytes + kept_bytes < needed;
    if (result != 0 ||
        !node_space_set(&node->storage->space, node->storage->space.starved ? 0 : free_bytes,
                        settings->reserve_bytes)) {
        return; /* a disk that cannot be asked is judged by its writes */
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        node->members[i].storage->cut.shrinks =
            node->storage->space.is_low; /* what was free already */
    }
    if (node->storage->space.is_low) {
        node_complain(
            node, NODE_WARN,
            "the disk of %s is almost full: %llu MiB free, reserve %llu MiB; rejecting writes "
            "until %llu MiB are free; reads and deletes still work",
            settings->directory, mib(free_bytes), mib(settings->reserve_bytes),
            mib(node_space_enough(settings->reserve_bytes)));
    } else {
        node_report(node, "the disk of %s has room again: %llu MiB free; accepting writes again",
                    settings->directory, mib(free_bytes));
    }
}
