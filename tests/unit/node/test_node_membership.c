/* SPDX-License-Identifier: Apache-2.0 */
/* A node draws no conclusion from what it has not caught up with yet. */
#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

static struct node_rig rig;

static void ignore(const char *line, void *context)
{
    (void)line, (void)context;
}

/* This application never learns a level, like an oracle whose checkpoint is older than the last
 * LEVEL. */
static struct node_application application_new(kv_group_id group, void *context)
{
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    return (struct node_application){.ops = &ops};
}

/* A node that leads the oracle, and knows a cluster id. */
static int setup(void **state)
{
    node_rig_open(&rig, 1,
                  (struct node_settings){.application = application_new,
                                         .report = ignore,
                                         .election_timeout_us = 10000});
    while (!node_member_of(rig.node, KV_GROUP_ORACLE)->has_caught_up) {
        (void)node_turn(rig.node);
    }
    rig.node->settings.level_max = WIRE_VERSION;
    rig.node->level = (struct wire_level){.number = WIRE_VERSION, .epoch = {7}};
    *state = rig.node;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_rig_close(&rig);
    return 0;
}

CASE(an_oracle_orders_no_level_before_it_has_replayed_its_log)
{
    struct node *node = *state;
    struct node_member *oracle = node_member_of(node, KV_GROUP_ORACLE);
    oracle->has_caught_up = false;
    node_level_maybe_raise(node);
    assert_int_equal(node->membership->level.wanted.number, 0);

    oracle->has_caught_up = true;
    node_level_maybe_raise(node);
    assert_int_equal(node->membership->level.wanted.number, WIRE_VERSION);
}

/* Return true if a node that has joined with an empty disk prepares to exit, if its only peer has
 * been restored and does not know the cluster id yet. */
static bool leaves_beside(struct node *node, uint64_t layout)
{
    static struct node_config config;
    const struct node_config *alone = node->config;
    config = *alone;
    config.nodes[config.node_count++].node = (kv_node_id){2};
    node->config = &config;
    node->membership->peers.was_empty = true;
    node->membership->bootstrap.ask_at = KV_INSTANT_NEVER;
    node->membership->bootstrap.of[2] = (struct node_bootstrap_peer){
        .told = true, .said = {.restore = {.backup = 1, .clock_us = 1}, .layout = layout}};
    node_bootstrap_tick(node);
    node->config = alone;
    return node->membership->bootstrap.leave_at.us != KV_INSTANT_NEVER.us;
}

CASE(a_newcomer_leaves_for_another_layout_but_not_for_a_restore)
{
    struct node *node = *state;
    const uint64_t layout = node_bootstrap_layout(node->config);
    assert_false(leaves_beside(node, layout));
    node->membership->bootstrap.restore = (struct wire_restore){.backup = 1, .clock_us = 1};
    assert_true(leaves_beside(node, layout + 2));
}

CASES_MAIN(setup, teardown)
