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

void __real_node_outbox_answer(struct node_outbox *outbox, const struct net_route *route,
                               const struct wire_message *message);
void __wrap_node_outbox_answer(struct node_outbox *outbox, const struct net_route *route,
                               const struct wire_message *message);

static enum wire_outcome last_outcome;

void __wrap_node_outbox_answer(struct node_outbox *outbox, const struct net_route *route,
                               const struct wire_message *message)
{
    if (message->kind == WIRE_MESSAGE_REPLY) {
        last_outcome = message->as.reply.outcome;
    }
    __real_node_outbox_answer(outbox, route, message);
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

static struct node_application_status status_at_base(const void *state)
{
    (void)state;
    return (struct node_application_status){.level.number = WIRE_LEVEL_BASE};
}

/* Return the outcome with which the node answers a request that its application cannot take. */
static enum wire_outcome refusal_of(struct node *node, struct node_member *member, uint16_t version,
                                    enum wire_request_mode mode)
{
    const struct net_route route = {.size = 1, .version = version};
    const struct wire_request request = {.mode = mode};
    const struct node_offer offer = {.route = &route, .request = &request};
    last_outcome = 0;
    if (mode == WIRE_REQUEST_ORDERED) {
        (void)node_on_ordered(node, member, &offer);
    } else if (mode == WIRE_REQUEST_STALE) {
        (void)node_on_stale_read(node, member, &offer);
    } else {
        node_read_begin(node, member, &route, &request);
    }
    while (last_outcome == 0) {
        (void)node_turn(node);
    }
    return last_outcome;
}

CASE(a_replica_below_a_known_level_calls_no_request_malformed)
{
    static const enum wire_request_mode modes[] = {WIRE_REQUEST_ORDERED, WIRE_REQUEST_READ,
                                                   WIRE_REQUEST_STALE};
    struct node_rig rig;
    struct node_application_ops ops = node_rig_ops();
    struct node_member *member = open_leader(&rig);
    struct node *node = rig.node;
    ops.status = status_at_base;
    member->application.ops = &ops;
    node->settings.level_max = WIRE_LEVEL_BASE;
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        node->level.number = WIRE_LEVEL_BASE;
        assert_int_equal(refusal_of(node, member, WIRE_LEVEL_BASE, modes[i]),
                         WIRE_OUTCOME_MALFORMED);
        assert_int_equal(refusal_of(node, member, WIRE_VERSION, modes[i]), WIRE_OUTCOME_BUSY);
        node->level.number = WIRE_VERSION;
        assert_int_equal(refusal_of(node, member, WIRE_LEVEL_BASE, modes[i]), WIRE_OUTCOME_BUSY);
    }
    node_rig_close(&rig);
}

CASES_MAIN(NULL, NULL)
