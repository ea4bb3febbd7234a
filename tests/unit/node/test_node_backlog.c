/* SPDX-License-Identifier: Apache-2.0 */
/* A node notices that a replica is behind, or has delivered other messages than its peers. */
#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

static struct node_rig rig;
static struct node_member *member;
static char alarm_line[256];

static void note_alarm(const char *line, void *context)
{
    (void)context;
    if (strstr(line, "ALARM") != NULL && alarm_line[0] == '\0') {
        (void)snprintf(alarm_line, sizeof alarm_line, "%s", line);
    }
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    return (struct node_application){.ops = &ops, .state = kv_alloc(1)};
}

static int setup(void **state)
{
    (void)state;
    alarm_line[0] = '\0';
    node_rig_open_leader(&rig, 1, (struct node_settings){.application = application_new});
    rig.node->settings.report = note_alarm;
    member = node_member_of(rig.node, (kv_group_id){1});
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_rig_close(&rig);
    return 0;
}

CASE(a_backlog_of_the_application_is_lag_after_an_election_timeout_or_at_a_start)
{
    const struct node_port port = node_port_of(rig.node, member);
    node_port_note_backlog(&port, rig.node->now, false);
    assert_false(node_replays(rig.node, member));
    member->has_caught_up = false;
    assert_true(node_replays(rig.node, member));
    rig.node->now.us += rig.node->settings.election_timeout_us;
    assert_true(node_lags(rig.node, member));
    node_port_note_backlog(&port, (kv_instant){0}, false);
    assert_false(node_replays(rig.node, member));
}

CASE(many_batches_of_different_tags_count_only_at_a_start)
{
    const struct node_port port = node_port_of(rig.node, member);
    member->has_caught_up = true;
    node_port_note_backlog(&port, (kv_instant){0}, true);
    assert_false(node_has_backlog(member));
    member->has_caught_up = false;
    node_port_note_backlog(&port, (kv_instant){0}, true);
    assert_true(node_replays(rig.node, member));
}

CASE(a_peer_that_reports_lag_is_remembered_for_a_while)
{
    const struct wire_message report = {
        .group = member->group, .from = {2}, .as.transfer_request.target = {2}};
    struct node_port port = node_port_of(rig.node, member);
    assert_false(node_port_has_lagging_peer(&port));
    node_balance_on_peer(rig.node, &report);
    assert_true(node_port_has_lagging_peer(&port));
    port.now.us += UINT64_C(3600000000);
    assert_false(node_port_has_lagging_peer(&port));
}

CASE(idle_replicas_with_one_log_and_different_positions_raise_an_alarm)
{
    struct wire_message told = {.group = member->group, .from = {2}, .as.compare.count = 1};
    while (member->membership->sampled[NODE_SERIES_LOG] == 0) {
        (void)node_turn(rig.node);
        node_digests_tick(rig.node);
    }
    const struct node_sample own = member->membership->compare[NODE_SERIES_LOG].own[0];
    assert_int_equal(own.digest, order_delivered(member->order));
    told.as.compare.samples[0] = (struct wire_sample){own.position, own.digest};
    node_digests_on_message(rig.node, member, &told);
    assert_string_equal(alarm_line, "");
    told.as.compare.samples[0].digest++;
    node_digests_on_message(rig.node, member, &told);
    assert_non_null(strstr(alarm_line, "log index"));
}

CASES_MAIN(setup, teardown)
