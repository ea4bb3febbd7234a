/* SPDX-License-Identifier: Apache-2.0 */
/* slices: in some worlds nodes execute in tiny slices (docs/internals/execution.md). Some of those
 * nodes are also slow, so that they lag, and their write buffers hold only a few rows. No checker
 * may notice.
 *
 * This applies to a quarter of the seeds. With --slices, every slice of every seed is one entry. */
#include "tests/sim/node/world.h"
#include "tests/support/node_layers.h"

#define WORLDS_ONE_IN 4
#define SLOW_US_MAX   2000

/* Each start of a node draws these for its machine. Zero changes nothing. */
static struct {
    uint64_t slow_us, buffer_bytes;
} drawn[OS_MACHINES];

OS_WRAP(node_serve_open, void, (struct node * node), (node))
{
    if (world.sliced == WORLD_SLICED_UNDECIDED) {
        world.sliced = os_one_in(WORLDS_ONE_IN) ? WORLD_SLICED_MOSTLY : WORLD_SLICED_NOWHERE;
    }
    const uint32_t machine = os.self->machine->number;
    if (world.sliced != WORLD_SLICED_NOWHERE) {
        const bool is_least = world.sliced == WORLD_SLICED_EVERYWHERE || os_one_in(2);
        node->settings.slice_bytes = is_least ? 1 : os_spread(1, NODE_SLICE_BYTES);
        drawn[machine].slow_us = os_one_in(2) ? os_spread(1, SLOW_US_MAX) : 0;
        drawn[machine].buffer_bytes = os_one_in(3) ? os_spread(4096, 65536) : 0;
    }
    __real_node_serve_open(node);
}

OS_WRAP(node_slices_end_turn, void, (struct node * node), (node))
{
    const uint64_t slow_us = drawn[os.self->machine->number].slow_us;
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        const struct raft *raft = order_raft(member->order);
        if (member->slice.lag > 0) {
            os_count(COUNT_DEFERRED_COMMANDS);
        }
        if (raft_can_serve(raft) && !order_can_serve(member->order)) {
            os_count(COUNT_LAGGING_LEADERS);
        }
    }
    if (slow_us != 0 && node_slices_continue(node)) {
        os_sleep(slow_us);
    }
    __real_node_slices_end_turn(node);
}

/* The small buffer is only that of rows. Returns the node's real one. */
static uint64_t shrink_buffer(struct node *node)
{
    const uint64_t bytes = drawn[os.self->machine->number].buffer_bytes;
    const uint64_t before = node->settings.memory_bytes;
    node->settings.memory_bytes = bytes != 0 ? bytes : before;
    return before;
}

OS_WRAP(node_buffer_want_checkpoints, void, (struct node * node), (node))
{
    const uint64_t before = shrink_buffer(node);
    __real_node_buffer_want_checkpoints(node);
    node->settings.memory_bytes = before;
}

OS_WRAP(node_buffer_stops_execution, bool, (struct node * node, const struct node_member *member),
        (node, member))
{
    const uint64_t before = shrink_buffer(node);
    const bool stops = __real_node_buffer_stops_execution(node, member);
    node->settings.memory_bytes = before;
    if (stops && member->slice.lag > 0) {
        os_count(COUNT_FULL_BUFFERS);
    }
    return stops;
}
