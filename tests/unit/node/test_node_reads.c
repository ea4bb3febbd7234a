/* SPDX-License-Identifier: Apache-2.0 */
/* An answer that depends on a vote which came after the read is sent only if the member still led
 * then. [docs/internals/protocol/placement.md, RD4] */
#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route);

/* The clients have no sockets. */
bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route)
{
    (void)server, (void)route;
    return false;
}

static uint64_t park(void *state, const struct node_port *port, uint64_t token, kv_slice body)
{
    (void)port, (void)body;
    *(uint64_t *)state = token;
    return 0;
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
    while (member->serve->reads_running == 0) {
        (void)node_turn(node);
    }
    const struct node_port port = node_port_of(node, member);
    node_port_answer_read(
        &port, &(struct node_read_answer){.token = *(const uint64_t *)member->application.state,
                                          .body = kv_slice_of_text("answer"),
                                          .leads_at = {after_a_vote ? node->now.us + 1 : 0}});
}

static struct node_member *open_leader(struct node_rig *rig)
{
    node_rig_open_leader(rig, 1, (struct node_settings){.application = application_new});
    return node_member_of(rig->node, (kv_group_id){1});
}

static void depose(struct node *node, struct node_member *member)
{
    const struct wire_message successor = {
        .kind = WIRE_MESSAGE_APPEND,
        .from = {2},
        .to = node->self,
        .group = member->group,
        .as.append.term = {raft_term(order_raft(member->order)).value + 1}};
    (void)node_step_raft(node, member,
                         (struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = &successor});
}

CASE(an_answer_after_a_vote_needs_a_second_confirmation)
{
    struct node_rig rig;
    (void)state;
    struct node_member *member = open_leader(&rig);
    struct node *node = rig.node;
    read_once(node, member, false);
    assert_int_equal(member->reads_served, 1);

    read_once(node, member, true);
    assert_int_equal(member->reads_served, 1);
    (void)node_turn(node);
    assert_int_equal(member->reads_served, 2);

    read_once(node, member, true);
    depose(node, member);
    (void)node_turn(node);
    assert_int_equal(member->reads_served, 2);
    node_rig_close(&rig);
}

/* Return true if a client that waits for a write gets its answer. */
static bool tells(struct node *node, struct node_member *member)
{
    static uint8_t client;
    const struct net_route route = {.size = 1, .bytes = {++client}, .version = WIRE_VERSION};
    const struct node_answer answer = {.id.sequence = client, .body = kv_slice_of_text("done")};
    const struct node_port port = node_port_of(node, member);
    const uint32_t before = node->outbox.route_count;
    (void)node_waiters_add(&node->waiters, member->group, answer.id, &route);
    node_port_answer(&port, &answer);
    return node->outbox.route_count > before;
}

/* The leader's successor may be holding the write back for a scan.
 * [docs/internals/protocol/mesh.md, ME7] */
CASE(a_former_leader_tells_of_no_write_while_another_may_lead)
{
    struct node_rig rig;
    (void)state;
    struct node_member *member = open_leader(&rig);
    struct node *node = rig.node;
    node->level.epoch.value = 1;
    assert_true(tells(node, member));
    depose(node, member);
    node->now.us += 2 * NODE_DEFER_US;
    assert_false(tells(node, member));

    const struct wire_message election = {
        .kind = WIRE_MESSAGE_VOTE_REQUEST,
        .from = {2},
        .to = node->self,
        .group = member->group,
        .as.vote_request = {.term = {raft_term(order_raft(member->order)).value + 1},
                            .transfer = true}};
    (void)node_step_raft(node, member,
                         (struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = &election});
    assert_int_equal(raft_leader(order_raft(member->order)).value, 0);
    node->now.us += NODE_DEFER_US - 1;
    assert_false(tells(node, member));
    node->now.us++;
    assert_true(tells(node, member));
    node_rig_close(&rig);
}

CASES_MAIN(NULL, NULL)
