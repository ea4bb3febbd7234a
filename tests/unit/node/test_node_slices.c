/* SPDX-License-Identifier: Apache-2.0 */
/* A node executes its committed entries in slices, and serves in between (SL1, SL2). */
#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

/* A command's body is its number, and it needs one page of its own. */
enum { COMMANDS = 20, TURNS_MAX = 1000 };

static struct node_rig rig;
static struct node_member *member;
static bool is_cold[COMMANDS], has_fast_disk;
static uint32_t delivered;
static uint32_t sample_every; /* A miss makes this 1. */

static void ignore(const char *line, void *context)
{
    (void)line, (void)context;
}

static uint32_t number_of(kv_slice body)
{
    uint32_t number = 0;
    memcpy(&number, body.data, sizeof number);
    return number;
}

static bool wants_fetch(void *state, kv_slice body)
{
    (void)state;
    return body.size == sizeof(uint32_t) && number_of(body) % sample_every == 0;
}

static void wait_for_page(const void *page)
{
    (void)page;
}

/* On a slow disk, a cold command stays so. It is not given up, as if the disk made progress. */
static void fetch(void *state, kv_slice body, struct kv_fetch_progress *progress,
                  struct kv_fetch *round)
{
    (void)state;
    if (is_cold[number_of(body)]) {
        sample_every = 1;
        is_cold[number_of(body)] = !has_fast_disk || round->pages_max == 0;
        round->missing++;
        round->wait = wait_for_page;
    } else {
        progress->done = KV_FETCH_DONE;
    }
}

static void step(void *state, const struct node_port *port, struct node_event event)
{
    (void)state, (void)port;
    if (event.kind == NODE_EVENT_DELIVER) {
        const uint32_t number = number_of(wire_entry_body(event.as.delivery->entry));
        assert_int_equal(number, delivered++);
        assert_false(is_cold[number]);
    }
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static const struct node_fetch_ops fetch_ops = {.is_due = wants_fetch, .fetch = fetch};
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    ops.step = step;
    return (struct node_application){.ops = &ops, .fetch_ops = &fetch_ops, .state = kv_alloc(1)};
}

static int setup(void **state)
{
    (void)state;
    memset(is_cold, 0, sizeof is_cold);
    delivered = 0;
    sample_every = 1;
    has_fast_disk = false;
    node_rig_open(&rig, 1,
                  (struct node_settings){.application = application_new,
                                         .report = ignore,
                                         .election_timeout_us = 10000});
    member = node_member_of(rig.node, (kv_group_id){1});
    while (!order_can_serve(member->order) || node_is_behind(member)) {
        (void)node_turn(rig.node);
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_rig_close(&rig);
    return 0;
}

static void commit_all(void)
{
    const struct raft *raft = order_raft(member->order);
    const struct node_port port = node_port_of(rig.node, member);
    for (uint32_t i = 0; i < COMMANDS; i++) {
        node_port_submit(&port,
                         &(struct order_submit){.id = {.session = {{{1}, {0}}}, .sequence = 1 + i},
                                                .destinations = kv_group_set_of(member->group),
                                                .body = kv_slice_of(&i, sizeof i)});
    }
    while (raft_commit(raft).value < raft_last(raft).value) {
        (void)node_turn(rig.node);
    }
}

/* Until all is executed, the loop must not sleep, and no write is admitted. */
static uint32_t turns_to_finish(void)
{
    uint32_t iterations = 0;
    for (; delivered < COMMANDS; iterations++) {
        assert_in_range(iterations, 0, TURNS_MAX);
        assert_false(
            admit_has_room(rig.node->serve->admit, node_admission_group(rig.node, member)));
        assert_true(node_turn(rig.node) || delivered == COMMANDS);
    }
    assert_true(admit_has_room(rig.node->serve->admit, node_admission_group(rig.node, member)));
    return iterations;
}

CASE(one_iteration_executes_a_small_backlog)
{
    commit_all();
    assert_int_equal(delivered, COMMANDS);
}

CASE(a_backlog_of_many_slices_takes_many_iterations)
{
    rig.node->settings.slice_bytes = 1;
    commit_all();
    assert_true(turns_to_finish() >= COMMANDS / 2);
}

CASE(a_missing_page_ends_the_slice_and_the_iteration)
{
    enum { COLD = 7 };
    (void)state;
    is_cold[COLD] = true;
    commit_all();
    while (!node_lags(rig.node, member)) {
        assert_true(node_turn(rig.node));
        assert_int_equal(delivered, COLD);
    }
    is_cold[COLD] = false;
    (void)turns_to_finish();
    assert_false(node_lags(rig.node, member));
}

/* As in a replay, the entries were not checked when they were logged. */
CASE(a_miss_has_all_later_entries_of_its_slice_checked)
{
    memset(is_cold, true, sizeof is_cold);
    sample_every = COMMANDS;
    has_fast_disk = true;
    rig.node->settings.election_timeout_us = UINT64_C(60000000); /* The slice has time for all. */
    member->slice.behind_since = rig.node->now;
    commit_all();
    (void)turns_to_finish();
}

CASES_MAIN(setup, teardown)
