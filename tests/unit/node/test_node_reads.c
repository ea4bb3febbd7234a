/* SPDX-License-Identifier: Apache-2.0 */
/* An answer that depends on a vote which came after the read is sent only if the member still led
 * then. [docs/protocol/placement.md, R4] */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/node/node_internal.h"
#include "tests/unit/node/node_rig.h"

static void ignore(const char *line, void *context)
{
    (void)line, (void)context;
}

static void park(void *state, const struct node_port *port, uint64_t token, kv_slice body)
{
    (void)port, (void)body;
    *(uint64_t *)state = token;
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    ops.read = park;
    return (struct node_application){.ops = &ops, .state = kv_alloc_zero(1, sizeof(uint64_t))};
}

/* One read is confirmed and parked; then the application answers it. */
static void read_once(struct node *node, struct node_member *member, bool after_a_vote)
{
    node_read_begin(node, member, &(struct net_route){.size = 1, .version = WIRE_VERSION},
                    &(struct wire_request){0});
    while (member->reads_running == 0) {
        (void)node_turn(node);
    }
    const struct node_port port = node_port_of(node, member);
    node_port_answer_read(
        &port, &(struct node_read_answer){.token = *(const uint64_t *)member->application.state,
                                          .body = kv_slice_of_text("answer"),
                                          .leads_at = {after_a_vote ? node->now.us + 1 : 0}});
}

static void an_answer_after_a_vote_needs_a_second_confirmation(void **state)
{
    struct node_rig rig;
    (void)state;
    node_rig_open(&rig, 1,
                  (struct node_settings){.application = application_new,
                                         .report = ignore,
                                         .election_timeout_us = 10000});
    struct node *node = rig.node;
    struct node_member *member = node_member_of(node, (kv_group_id){1});
    while (!raft_can_serve(order_raft(member->order))) {
        (void)node_turn(node);
    }
    read_once(node, member, false);
    assert_int_equal(member->reads_served, 1);

    read_once(node, member, true);
    assert_int_equal(member->reads_served, 1);
    (void)node_turn(node);
    assert_int_equal(member->reads_served, 2);

    read_once(node, member, true);
    const struct wire_message successor = {
        .kind = WIRE_MESSAGE_APPEND,
        .from = {2},
        .to = node->self,
        .group = member->group,
        .as.append.term = {raft_term(order_raft(member->order)).value + 1}};
    (void)node_step_raft(node, member,
                         (struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = &successor});
    (void)node_turn(node);
    assert_int_equal(member->reads_served, 2);
    node_rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_answer_after_a_vote_needs_a_second_confirmation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
