/* SPDX-License-Identifier: Apache-2.0 */
/* A real node acts on a proposal or a clock in the iteration in which it hears of it. */
#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

#define HOUR_US UINT64_C(3600000000)

static struct node_rig rig;
static uint32_t proposed_count;

static void step(void *state, const struct node_port *port, struct node_event event)
{
    (void)state, (void)port;
    proposed_count += event.kind == NODE_EVENT_PROPOSED;
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    ops.step = step;
    return (struct node_application){.ops = &ops};
}

static int setup(void **state)
{
    (void)state;
    proposed_count = 0;
    node_rig_open_leader(&rig, 1, (struct node_settings){.application = application_new});
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_rig_close(&rig);
    return 0;
}

/* The partition hears of a message that the oracle has committed in its own name. */
static void hear_proposal(uint64_t sequence)
{
    const kv_clock now = node_clock_physical();
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_SOFT,
        .to = rig.node->self,
        .group = {1},
        .as.soft = {
            .speaker = {KV_GROUP_ORACLE, {1}, rig.node->self},
            .id = {.session = {{.clock = {1}}}, .sequence = sequence, .attempt = KV_ATTEMPT_OWN},
            .destinations = kv_group_set_up_to(1),
            .lts = {now, KV_GROUP_ORACLE},
            .now = now,
            .oracle = now,
            .body = kv_slice_of_text("body")}};
    assert_int_equal(node_outbox_add(&rig.node->outbox, &message, false), STATUS_OK);
    assert_true(node_outbox_take_local(&rig.node->outbox, false, &rig.node->loop->local));
    node_receive_local(rig.node);
}

CASE(the_application_hears_of_a_repeated_proposal_once)
{
    for (uint64_t sequence = 1; sequence <= 2; sequence++) {
        hear_proposal(sequence);
        hear_proposal(sequence);
        assert_int_equal(proposed_count, sequence);
    }
}

/* [multicast.md, rule 52] A busy leader gathers entries before a round. */
CASE(after_large_batches_a_single_entry_waits_for_others)
{
    const struct raft *raft = order_raft(node_member_of(rig.node, (kv_group_id){1})->order);
    rig.node->load.large_until = KV_INSTANT_NEVER;
    rig.node->gather.peak = 2 * (uint64_t)NODE_BATCH_RECORDS;
    hear_proposal(1);
    const kv_index entry = raft_last(raft);
    (void)node_turn(rig.node);
    assert_true(raft_commit(raft).value < entry.value);
    assert_true(node_gather_waits(&rig.node->gather));
    while (raft_commit(raft).value < entry.value) {
        (void)node_turn(rig.node);
    }
}

/* [clocks.md, CK2] A node that starts may lead before its next round of PINGs. */
CASE(two_peers_outvote_the_own_clock_as_soon_as_they_are_heard)
{
    const uint64_t wall_us = node_clock_physical().value + HOUR_US;
    for (uint16_t peer = 2; peer <= 3; peer++) {
        node_pings_on_message(rig.node, &(struct wire_message){.kind = WIRE_MESSAGE_PING,
                                                               .from = {peer},
                                                               .as.ping.wall_us = wall_us});
    }
    assert_true(node_wall_time(rig.node).value >= wall_us - NODE_MEDIAN_TOLERANCE_US);
}

/* [clocks.md, CK1] A PING carries its sender's clock. */
CASE(a_peer_is_told_the_clock_even_before_the_first_round_of_pings)
{
    struct node_membership *membership = rig.node->membership;
    rig.node->level.epoch.value = 1;
    membership->links.last = 2;
    membership->links.of[2] = (struct node_link){.endpoint = "never dialled"};
    membership->pings.mesh.pings = false;
    node_pings_tell_clock(rig.node, (kv_node_id){2});
    assert_int_equal(rig.node->outbox.at_once[2].count, 1);
}

CASES_MAIN(setup, teardown)
