/* SPDX-License-Identifier: Apache-2.0 */
/* Writes wait in lines until their application has room, or apart for a lock or a pause. No
 * iteration runs during a test, so only the test moves the clock. [calls.md, CW5 to CW7;
 * admission.md, A6] */
#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

#define BUDGET_MS 5000
#define STEP_US   100000 /* the application takes one write in this time */

static struct node_rig rig;
static uint32_t room;
static uint64_t sent, taken; /* sequences of the last writes */
static uint32_t budget_ms;
static uint8_t lost_below;       /* connections with lower numbers have closed */
static kv_group_set others;      /* the groups that a write names besides group 1 */
static struct node_verdict hold; /* for every write, unless it is NODE_ADMIT */

bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route);

bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route)
{
    (void)server;
    return route->bytes[0] < lost_below;
}

/* The body is the number of a line. All lines need the same room, and line 0 needs none. */
static struct node_verdict admit(void *state, const struct wire_request *request,
                                 struct node_answer *ret)
{
    uint64_t line = 0;
    (void)state, (void)ret;
    memcpy(&line, request->body.data, sizeof line);
    if (hold.admission != NODE_ADMIT) {
        return hold;
    }
    if (line != 0 && room == 0) {
        return (struct node_verdict){.admission = NODE_QUEUED, .wait = {ADMIT_PROCEDURE, line}};
    }
    room -= line != 0;
    taken = request->id.sequence;
    return (struct node_verdict){.admission = NODE_ADMIT};
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    ops.admit = admit;
    return (struct node_application){.ops = &ops};
}

static int open_node(void **state)
{
    (void)state;
    node_rig_open_leader(&rig, 2, (struct node_settings){.application = application_new});
    room = 0;
    sent = taken = 0;
    lost_below = 0;
    others.bits = 0;
    hold.admission = NODE_ADMIT;
    budget_ms = BUDGET_MS;
    return 0;
}

static int close_node(void **state)
{
    (void)state;
    node_rig_close(&rig);
    return 0;
}

static kv_message_id id_of(uint64_t sequence, uint8_t connection)
{
    return (kv_message_id){.session.registered.clock = {1U + connection}, .sequence = sequence};
}

static void send_as(uint64_t sequence, uint8_t connection, uint64_t line)
{
    const kv_group_id group = {1};
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_REQUEST,
        .group = group,
        .as.request = {.mode = WIRE_REQUEST_ORDERED,
                       .id = id_of(sequence, connection),
                       .budget_ms = budget_ms,
                       .destinations = {kv_group_set_of(group).bits | others.bits},
                       .body = kv_slice_of(&line, sizeof line)}};
    node_on_client(rig.node,
                   &(struct net_route){.size = 1, .bytes = {connection}, .version = WIRE_VERSION},
                   &message);
}

static void send_writes(uint32_t count, uint8_t connection, uint64_t line)
{
    for (uint32_t i = 0; i < count; i++) {
        send_as(++sent, connection, line);
    }
}

/* Return the sequence of the write that gets the next room. */
static uint64_t step(void)
{
    rig.node->now.us += STEP_US;
    room = 1;
    node_admission_begin_writes(rig.node);
    node_admission_end_turn(rig.node);
    return taken;
}

CASE_WITH(a_line_holds_back_no_other_write_and_no_resend, open_node, close_node)
{
    send_writes(1, 0, 1);
    assert_int_equal(taken, 0);
    assert_int_equal(step(), 1);
    send_as(1, 0, 1);
    assert_false(node_admission_has_backlog(rig.node));
    send_writes(1, 0, 1);
    send_writes(1, 0, 0);
    assert_int_equal(taken, 3);
}

CASE_WITH(lines_take_turns_at_the_same_room, open_node, close_node)
{
    send_writes(10, 0, 1);
    send_writes(10, 0, 2);
    assert_int_equal(step(), 1);
    assert_int_equal(step(), 11);
    assert_int_equal(step(), 2);
}

/* The pipeline would take longer than its writes have, at the rate of its first seconds. */
CASE_WITH(a_deep_pipeline_keeps_its_order, open_node, close_node)
{
    send_writes(60, 0, 1);
    for (uint64_t i = 1; i <= 30; i++) {
        assert_int_equal(step(), i);
        send_writes(1, 0, 1);
    }
}

CASE_WITH(a_line_that_grows_keeps_its_order_while_all_have_time, open_node, close_node)
{
    budget_ms = 60000;
    for (uint64_t i = 1; i <= 30; i++) {
        send_writes(4, 0, 1);
        assert_int_equal(step(), i);
    }
}

CASE_WITH(an_overloaded_line_serves_its_newest_until_its_backlog_has_gone, open_node, close_node)
{
    for (uint32_t i = 0; i < 100; i++) {
        send_writes(4, 0, 1);
        assert_true(step() == sent || i < 25);
    }
    for (uint32_t i = 0; i < 40; i++) {
        send_writes(1, 0, 1);
        assert_int_equal(step(), sent);
    }
    rig.node->now.us += BUDGET_MS * 1000;
    (void)step();
    assert_false(node_admission_has_backlog(rig.node));
    room = 0;
    send_writes(2, 0, 1);
    assert_int_equal(step(), sent - 1);
}

CASE_WITH(a_write_that_was_refused_does_not_come_back_as_the_newest, open_node, close_node)
{
    for (uint32_t i = 0; i < 100; i++) {
        send_writes(2, 0, 1);
        send_writes(2, 1, 1);
        (void)step();
    }
    send_writes(1, 1, 1);
    send_as(161, 0, 1);
    assert_int_equal(step(), sent);
}

CASE_WITH(closed_connections_show_an_overload_without_a_deadline, open_node, close_node)
{
    budget_ms = UINT32_MAX;
    for (uint8_t i = 0; i < 60; i++) {
        send_writes(4, i, 1);
        lost_below = i < 10 ? 0 : (uint8_t)(i - 10);
        assert_true(step() == sent || i < 25);
    }
    assert_true(admit_queue_counts(rig.node->serve->admit->queue)->held[1] <= 4 * 11);
}

CASE_WITH(a_light_connection_passes_the_backlog_of_another, open_node, close_node)
{
    send_writes(20, 0, 1);
    send_writes(1, 1, 1);
    for (uint64_t i = 1; i <= 4; i++) {
        assert_int_equal(step(), i);
    }
    assert_int_equal(step(), 21);
    assert_int_equal(step(), 5);
}

CASE_WITH(the_writes_of_a_line_too_many_are_refused, open_node, close_node)
{
    for (uint64_t line = 1; line <= ADMIT_LINES_MAX + 1; line++) {
        send_writes(1, 0, line);
    }
    rig.node->now.us += STEP_US;
    node_admission_end_turn(rig.node);
    assert_int_equal(rig.node->serve->admit->refusals, 1);
}

/* [A6, LW6] A wait ends late in an iteration, and the next iteration begins with the peers'
 * messages. */
CASE_WITH(writes_whose_wait_has_ended_precede_the_next_proposal, open_node, close_node)
{
    static const struct node_verdict holds[] = {
        {.admission = NODE_HELD, .wait = {ADMIT_LOCK, 1}},
        {.admission = NODE_PAUSED, .wait = {.reason = ADMIT_SNAPSHOT}}};
    struct node_member *member = node_member_of(rig.node, (kv_group_id){1});
    const struct node_port port = node_port_of(rig.node, member);
    const kv_message_id next_lock = {.session.registered.clock = {9}, .sequence = 1};
    (void)state;
    for (size_t i = 0; i < sizeof holds / sizeof holds[0]; i++) {
        hold = holds[i];
        send_writes(3, 0, 0);
        hold.admission = NODE_ADMIT;
        node_admission_on_proposal(rig.node, member, next_lock);
        assert_int_equal(taken, sent - 3);
        node_port_resume(&port, holds[i].wait);
        node_admission_on_proposal(rig.node, member, next_lock);
        assert_int_equal(taken, sent);
        assert_false(node_admission_has_backlog(rig.node));
    }
}

static struct node_member *first_partition(void)
{
    return node_member_of(rig.node, (kv_group_id){1});
}

static bool is_ordered(uint64_t sequence)
{
    return order_has_seen(first_partition()->order, id_of(sequence, 0));
}

static void propose(uint64_t sequence)
{
    node_admission_on_proposal(rig.node, first_partition(), id_of(sequence, 0));
}

/* [AD3] A former leader passed the call on to a lender, and its own group lost it. */
CASE_WITH(a_call_that_a_lender_has_begun_leaves_its_line, open_node, close_node)
{
    others = kv_group_set_of((kv_group_id){2});
    send_writes(3, 0, 1);
    propose(2);
    assert_true(is_ordered(2));
    assert_false(is_ordered(1) || is_ordered(3));
    assert_int_equal(step(), 1);
    assert_int_equal(step(), 3);
    assert_false(node_admission_has_backlog(rig.node));
}

CASE_WITH(a_call_that_a_lender_has_begun_joins_no_line, open_node, close_node)
{
    others = kv_group_set_of((kv_group_id){2});
    propose(1);
    send_writes(1, 0, 1);
    assert_true(is_ordered(1));
    assert_false(node_admission_has_backlog(rig.node));
}

/* [A5] The lender holds its keys for the call, whether anyone waits for the answer or not. */
CASE_WITH(a_lender_can_begin_a_call_that_its_line_has_given_up, open_node, close_node)
{
    others = kv_group_set_of((kv_group_id){2});
    send_writes(1, 0, 1);
    lost_below = 1;
    node_admission_end_turn(rig.node);
    assert_int_equal(rig.node->serve->admit->refusals, 1);
    propose(1);
    assert_true(is_ordered(1));
    assert_false(node_admission_has_backlog(rig.node));
}

/* [AD3] Only new work waits. */
CASE_WITH(no_verdict_lets_a_resend_wait, open_node, close_node)
{
    static const struct node_verdict holds[] = {
        {.admission = NODE_HELD, .wait = {ADMIT_LOCK, 1}},
        {.admission = NODE_PAUSED, .wait = {.reason = ADMIT_SNAPSHOT}},
        {.admission = NODE_QUEUED, .wait = {ADMIT_PROCEDURE, 1}}};
    send_writes(1, 0, 0);
    for (size_t i = 0; i < sizeof holds / sizeof holds[0]; i++) {
        hold = holds[i];
        send_as(1, 0, 0);
        assert_false(node_admission_has_backlog(rig.node));
    }
}

static enum node_limit limit_of(uint64_t slept_percent, uint64_t sync_percent, bool beside)
{
    return node_limit_of(&(struct node_limit_sample){.period_us = 100,
                                                     .slept_us = slept_percent,
                                                     .sync_us = sync_percent,
                                                     .syncs_beside = beside});
}

CASE(the_limit_of_a_queue_follows_from_where_the_time_goes)
{
    assert_int_equal(limit_of(0, 20, false), NODE_LIMIT_CPU);
    assert_int_equal(limit_of(5, 95, true), NODE_LIMIT_CPU);
    assert_int_equal(limit_of(0, 80, false), NODE_LIMIT_DISK);
    assert_int_equal(limit_of(90, 95, true), NODE_LIMIT_DISK);
    assert_int_equal(limit_of(90, 5, false), NODE_LIMIT_LINKS);
    assert_int_equal(node_limit_of(&(struct node_limit_sample){.awaits_disk = true}),
                     NODE_LIMIT_DISK);
}

CASES_MAIN(NULL, NULL)
