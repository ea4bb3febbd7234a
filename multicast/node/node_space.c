/* SPDX-License-Identifier: Apache-2.0 */
/* node_space: looks at the disk now and then, and tells the operator of changes. */
#include "multicast/node/node_space.h"

#include "multicast/node/node_internal.h"

/* Between two looks: a disk that takes 500 MB/s fills the usual reserve in as much time. */
#define SPACE_LOOK_US 500000

/* Deletes may use the reserve up to this part of it: the rest is for the checkpoint that gives their room back. */
#define SPACE_FREES_PART 4

uint64_t node_space_enough(uint64_t reserve_bytes)
{
    return reserve_bytes + reserve_bytes / 8;
}

bool node_space_takes_frees(const struct node_space *space, uint64_t reserve_bytes)
{
    return space->free_bytes >= reserve_bytes / SPACE_FREES_PART;
}

bool node_space_set(struct node_space *space, uint64_t free_bytes, uint64_t reserve_bytes)
{
    const bool was_low = space->is_low;
    space->free_bytes = free_bytes;
    space->is_low = free_bytes < (was_low ? node_space_enough(reserve_bytes) : reserve_bytes);
    return space->is_low != was_low;
}

static unsigned long long mib(uint64_t bytes)
{
    return (unsigned long long)(bytes / (1024 * 1024));
}

void node_look_at_space(struct node *node)
{
    const struct node_settings *settings = &node->settings;
    uint64_t free_bytes;
    if (!kv_instant_reached(node->space.next, node->now)) {
        return;
    }
    node->space.next = kv_instant_add(node->now, SPACE_LOOK_US);
    if (settings->free_bytes(settings->directory, &free_bytes) != 0 ||
        !node_space_set(&node->space, free_bytes, settings->reserve_bytes)) {
        return; /* a disk that cannot be asked is judged by its writes */
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        node->members[i].cut.shrinks = node->space.is_low; /* what was free already */
    }
    if (node->space.is_low) {
        node_complain(
            node, NODE_WARN,
            "the disk of %s is almost full: %llu MiB are free, the reserve is %llu; what "
            "clients want to have ordered is refused until %llu MiB are free, but for deletes",
            settings->directory, mib(free_bytes), mib(settings->reserve_bytes),
            mib(node_space_enough(settings->reserve_bytes)));
    } else {
        node_report(node, "the disk of %s has room again: %llu MiB are free; orders are taken",
                    settings->directory, mib(free_bytes));
    }
}
