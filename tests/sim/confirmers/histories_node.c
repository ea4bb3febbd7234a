/* SPDX-License-Identifier: Apache-2.0 */
/* histories_node: what a node does with a read that has confirmers. Its group has one voter. */
#include "tests/sim/confirmers/histories.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

static const struct net_route route = {.size = 1, .version = WIRE_VERSION};
static const struct wire_request one_trip = {.mode = WIRE_REQUEST_READ, .confirmers = {{2}}};

static struct node_rig rig;
static struct node_member *member;
static uint64_t running;         /* the token of the last read that has run */
static struct wire_message sent; /* to the client, last */

bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *to);
void __wrap_node_outbox_answer(struct node_outbox *outbox, const struct net_route *to,
                               const struct wire_message *message);

/* The client has no socket. */
bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *to)
{
    (void)server, (void)to;
    return false;
}

void __wrap_node_outbox_answer(struct node_outbox *outbox, const struct net_route *to,
                               const struct wire_message *message)
{
    (void)outbox, (void)to;
    sent = *message;
}

static void ignore(const char *line, void *context)
{
    (void)line, (void)context;
}

static uint64_t park(void *state, const struct node_port *port, uint64_t token, kv_slice body)
{
    (void)state, (void)port, (void)body;
    running = token;
    return 0;
}

static bool is_never_due(void *state, kv_slice body)
{
    (void)state, (void)body;
    return false;
}

static void fetch_nothing(void *state, kv_slice body, struct kv_fetch_progress *progress,
                          struct kv_fetch *fetch)
{
    (void)state, (void)body, (void)fetch;
    progress->done = KV_FETCH_DONE;
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static const struct node_fetch_ops fetch_ops = {is_never_due, fetch_nothing};
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    ops.read = park;
    return (struct node_application){
        .ops = &ops, .fetch_ops = &fetch_ops, .state = kv_alloc_zero(1, sizeof(uint64_t))};
}

static void open_leader(void)
{
    node_rig_open(&rig, 1,
                  (struct node_settings){.application = application_new,
                                         .report = ignore,
                                         .election_timeout_us = 10000});
    member = node_member_of(rig.node, (kv_group_id){1});
    while (!raft_can_serve(order_raft(member->order))) {
        (void)node_turn(rig.node);
    }
    (void)node_turn(rig.node);
}

static void await_run(void)
{
    while (member->serve->reads_running == 0) {
        (void)node_turn(rig.node);
    }
}

static void run_read(const struct wire_request *request)
{
    node_read_begin(rig.node, member, &route, request);
    await_run();
}

/* Return whether the answer has left at once. */
static bool answer(kv_instant voted_at)
{
    const struct node_port port = node_port_of(rig.node, member);
    const uint64_t before = member->reads_served;
    node_port_answer_read(&port, &(struct node_read_answer){.token = running,
                                                            .body = kv_slice_of_text("answer"),
                                                            .leads_at = voted_at});
    return member->reads_served > before;
}

static bool end_with(bool result)
{
    node_rig_close(&rig);
    return result;
}

/* So it is while committed entries wait for a slice. */
bool the_index_is_not_delivered(void)
{
    open_leader();
    node_read_begin(rig.node, member, &route, &one_trip);
    assert_int_equal(member->effects.raft.read_count, 1);
    member->effects.raft.reads[0].index.value += 1000;
    node_carry_out(rig.node, member);
    return end_with(member->serve->reads_running > 0);
}

bool another_read_awaits_a_round(void)
{
    open_leader();
    const uint64_t awaited = member->serve->rounds_begun + 1; /* by a read in the queue */
    run_read(&one_trip);
    assert_true(answer((kv_instant){0}));
    assert_int_equal(sent.as.reply.term.value, raft_term(order_raft(member->order)).value);
    return end_with(member->serve->round_confirmed >= awaited);
}

bool the_read_is_queued(void)
{
    open_leader();
    run_read(&one_trip);
    const uint64_t rounds = member->serve->rounds_begun;
    const struct node_port port = node_port_of(rig.node, member);
    node_port_return_read(&port, running);
    await_run();
    assert_true(answer((kv_instant){0}));
    return end_with(sent.as.reply.term.value == 0 && member->serve->rounds_begun == rounds);
}

bool the_confirmer_is_suspended(void)
{
    open_leader();
    node_on_term_request(rig.node, &route, member->group, &(struct wire_term_request){7});
    assert_int_equal(sent.as.term_reply.sequence, 7);
    assert_int_not_equal(sent.as.term_reply.term.value, 0);
    member->suspension = NODE_TRUSTED + 1;
    node_on_term_request(rig.node, &route, member->group, &(struct wire_term_request){8});
    return end_with(sent.as.term_reply.term.value != 0);
}

bool a_vote_came_before_the_read(void)
{
    open_leader();
    const kv_instant before_round = rig.node->now;
    run_read(&(struct wire_request){.mode = WIRE_REQUEST_READ});
    assert_true(answer((kv_instant){0}));
    run_read(&one_trip);
    assert_true(answer(before_round));
    const kv_instant after_round = rig.node->now;
    assert_true(after_round.us > before_round.us);
    run_read(&one_trip);
    return end_with(answer(after_round));
}
