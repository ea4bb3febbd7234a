/* SPDX-License-Identifier: Apache-2.0 */
/* A node begins only so many heavy commands. No iteration runs during a test, so nothing is
 * executed and the clock stands still. */
#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

#define PARTITIONS 8
#define BUDGET_MS  8000
#define MIB        (UINT64_C(1024) * 1024)

/* The limit is 4 MiB, and so has room for two commands of this size on all partitions. */
#define WIDE_BYTES    (2 * MIB / PARTITIONS)

#define RENEWAL_BYTES 1

static struct node_rig rig;
static kv_group_id behind; /* the partition whose checkpoint is behind; 0: none */
static uint64_t state_bytes;
static uint16_t last_partition;
static uint64_t pending; /* the sequence that partition 2 has yet to execute; 0: none */

bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route);
bool __wrap_node_checkpoint_is_behind(const struct node *node, const struct node_member *member);
void __wrap_node_storage_member_facts(const struct node_member *member,
                                      struct node_member_facts *ret);

/* The clients have no sockets. */
bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route)
{
    (void)server, (void)route;
    return false;
}

bool __wrap_node_checkpoint_is_behind(const struct node *node, const struct node_member *member)
{
    (void)node;
    return behind.value != 0 && kv_group_equal(member->group, behind);
}

void __wrap_node_storage_member_facts(const struct node_member *member,
                                      struct node_member_facts *ret)
{
    (void)member;
    ret->state_bytes = state_bytes;
}

static struct node_verdict admit(void *state, const struct wire_request *request,
                                 struct node_answer *ret)
{
    (void)state, (void)ret;
    const bool moves = kv_group_set_has(request->destinations, KV_GROUP_ORACLE);
    return (struct node_verdict){.admission = NODE_ADMIT, .moved_bytes = moves ? MIB : 0};
}

static bool has_pending(const void *state, kv_message_id id)
{
    return state != NULL && id.sequence == pending;
}

static enum node_relief relief(void *state, const struct wire_request *request)
{
    (void)state;
    return request->body.size == RENEWAL_BYTES ? NODE_RELIEF_FREES : NODE_RELIEF_NONE;
}

static kv_slice trim(void *state, const struct wire_request *request,
                     const struct wire_directory *directory)
{
    (void)state, (void)directory;
    return request->body;
}

static void notes(void *state, const struct order_silence *silence, struct kv_buffer *ret)
{
    (void)state, (void)silence, (void)ret;
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static const struct node_serve_ops serve_ops = {.relief = relief,

                                                    .has_pending = has_pending,
                                                    .trim = trim,
                                                    .notes = notes};
    static struct node_application_ops ops;
    (void)context;
    ops = node_rig_ops();
    ops.admit = admit;
    return (struct node_application){
        .state = group.value == 2 ? kv_alloc(1) : NULL, .ops = &ops, .serve_ops = &serve_ops};
}

static int open_node(void **state)
{
    (void)state;
    behind.value = 0;
    last_partition = PARTITIONS;
    pending = 0;
    node_rig_open_leader(&rig, PARTITIONS,
                         (struct node_settings){.application = application_new,
                                                .window_work = MIB,
                                                .memory_bytes = 32 * MIB});
    return 0;
}

static int close_node(void **state)
{
    (void)state;
    node_rig_close(&rig);
    return 0;
}

static kv_message_id id_of(uint64_t sequence)
{
    return (kv_message_id){.session.registered.clock = {1}, .sequence = sequence};
}

static struct node_member *member_of(uint16_t group)
{
    return node_member_of(rig.node, (kv_group_id){group});
}

static bool is_ordered(uint16_t group, uint64_t sequence)
{
    node_admission_begin_writes(rig.node);
    return order_has_seen(member_of(group)->order, id_of(sequence));
}

/* Send a request for the partitions up to the last to one group. Return whether it was ordered. */
static bool offer(uint16_t group, uint64_t sequence, size_t bytes)
{
    static const uint8_t body[WIDE_BYTES];
    const kv_group_set all = kv_group_set_up_to(last_partition);
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_REQUEST,
        .group = {group},
        .as.request = {.mode = WIRE_REQUEST_ORDERED,
                       .id = id_of(sequence),
                       .budget_ms = BUDGET_MS,
                       .destinations =
                           group == 0 ? all : kv_group_set_without(all, KV_GROUP_ORACLE),
                       .body = kv_slice_of(body, bytes)}};
    rig.node->now.us++;
    node_on_client(rig.node, &(struct net_route){.size = 1, .version = WIRE_VERSION}, &message);
    return is_ordered(group, sequence);
}

static void finish(uint16_t group, uint64_t sequence)
{
    const struct node_port port = node_port_of(rig.node, member_of(group));
    node_port_dismiss(&port, id_of(sequence));
}

CASE(heavy_commands_wait_in_their_order_and_hold_back_no_light_one)
{
    assert_true(offer(1, 1, WIDE_BYTES) && offer(2, 2, WIDE_BYTES));
    assert_false(offer(3, 3, WIDE_BYTES) || offer(1, 4, WIDE_BYTES));
    assert_true(offer(1, 5, 100));
    finish(1, 1);
    assert_false(offer(1, 6, WIDE_BYTES));
    assert_true(is_ordered(3, 3));
    assert_false(is_ordered(1, 4));
}

CASE(a_heavy_command_that_a_group_has_begun_does_not_wait)
{
    assert_true(offer(1, 1, WIDE_BYTES) && offer(1, 2, WIDE_BYTES));
    behind.value = 2;
    assert_true(offer(2, 1, WIDE_BYTES));
    assert_false(offer(2, 3, WIDE_BYTES));
    node_admission_on_proposal(rig.node, member_of(2), id_of(3));
    assert_true(is_ordered(2, 3));
}

CASE(a_heavy_command_waits_for_the_checkpoints_of_all_its_groups)
{
    behind.value = 2;
    assert_false(offer(1, 1, WIDE_BYTES) || offer(2, 2, WIDE_BYTES));
    behind.value = 0;
    assert_true(is_ordered(1, 1) && is_ordered(2, 2));
}

/* [AD5] A request waits only for the groups that it names. */
CASE(the_checkpoint_of_a_group_delays_no_command_of_other_groups)
{
    behind.value = PARTITIONS;
    assert_false(offer(PARTITIONS, 1, WIDE_BYTES));
    last_partition = 2;
    assert_true(offer(1, 2, WIDE_BYTES));
    behind.value = 0;
    assert_true(is_ordered(PARTITIONS, 1));
}

CASE(stuck_commands_hold_back_others_only_for_a_while)
{
    assert_true(offer(1, 1, WIDE_BYTES) && offer(1, 2, WIDE_BYTES));
    assert_false(offer(1, 3, WIDE_BYTES));
    rig.node->now.us += 3000000;
    assert_true(is_ordered(1, 3));
}

CASE(a_heavy_command_that_would_end_too_late_is_refused)
{
    assert_true(offer(1, 1, WIDE_BYTES) && offer(1, 2, WIDE_BYTES));
    assert_false(offer(1, 3, WIDE_BYTES));
    rig.node->now.us += BUDGET_MS * 1000 * 2 / 3;
    finish(1, 1);
    assert_false(is_ordered(1, 3));
    assert_int_equal(rig.node->serve->admit->refusals, 1);
}

/* Eight of these have room in the limit on weights. */
#define BULKY_BYTES (WIDE_BYTES / 4)

static void end_late(uint64_t first, uint64_t last)
{
    for (uint64_t sequence = first; sequence <= last; sequence++) {
        assert_true(offer(1, sequence, BULKY_BYTES));
    }
    rig.node->now.us += 1500000;
    for (uint64_t sequence = first; sequence <= last; sequence++) {
        finish(1, sequence);
    }
}

CASE(after_late_commands_only_two_run_and_prompt_ones_raise_that)
{
    end_late(1, 4);
    assert_true(offer(1, 5, BULKY_BYTES) && offer(1, 6, BULKY_BYTES));
    assert_false(offer(1, 7, BULKY_BYTES) || offer(1, 8, BULKY_BYTES) || offer(1, 9, BULKY_BYTES));
    finish(1, 5);
    assert_true(is_ordered(1, 7) && is_ordered(1, 8));
    assert_false(is_ordered(1, 9));
}

CASE(stuck_commands_are_no_sign_of_load)
{
    assert_true(offer(1, 1, BULKY_BYTES) && offer(1, 2, BULKY_BYTES));
    rig.node->now.us += 3000000;
    for (uint64_t sequence = 3; sequence <= 8; sequence++) {
        assert_true(offer(1, sequence, BULKY_BYTES));
    }
}

CASE(the_newest_goes_first_once_a_command_has_waited_in_vain)
{
    end_late(1, 2);
    assert_true(offer(1, 3, BULKY_BYTES) && offer(1, 4, BULKY_BYTES));
    assert_false(offer(1, 5, BULKY_BYTES));
    rig.node->now.us += BUDGET_MS * 1000 * 2 / 3;
    assert_false(offer(1, 6, BULKY_BYTES) || offer(1, 7, BULKY_BYTES));
    assert_int_equal(rig.node->serve->admit->refusals, 1);
    rig.node->serve->admit->large.running[0].began = rig.node->now;
    rig.node->serve->admit->large.running[0].target_us = 0; /* so the limit stays at two */
    finish(1, 3);
    assert_true(is_ordered(1, 7));
    assert_false(is_ordered(1, 6));
}

CASE(the_oracle_counts_the_values_that_may_move)
{
    assert_true(offer(0, 1, 100) && offer(0, 2, 100));
    assert_false(offer(0, 3, 100));
    finish(0, 2);
    assert_true(is_ordered(0, 3));
}

CASE(a_move_counts_until_all_its_replicas_here_have_executed_it)
{
    assert_true(offer(0, 1, 100) && offer(0, 2, 100));
    assert_false(offer(0, 3, 100));
    pending = 2;
    finish(0, 2);
    assert_false(is_ordered(0, 3));
    pending = 0;
    assert_true(is_ordered(0, 3));
}

CASE(another_heavy_command_counts_only_until_it_is_answered)
{
    assert_true(offer(1, 1, WIDE_BYTES) && offer(1, 2, WIDE_BYTES));
    assert_false(offer(1, 3, WIDE_BYTES));
    pending = 2;
    finish(1, 2);
    assert_true(is_ordered(1, 3));
}

CASE(new_work_waits_for_the_window_of_the_oracle_and_a_renewal_does_not)
{
    admit_window_take(rig.node->serve->admit->windows[0], 64 * MIB);
    assert_false(offer(0, 1, 100));
    assert_true(offer(0, 2, RENEWAL_BYTES));
}

static bool advises_splits(void)
{
    bool problems[PROBLEMS] = {false};
    node_problems_find(rig.node, problems);
    return problems[PROBLEM_LARGE_BUCKETS];
}

CASE(splits_are_advised_for_large_buckets_until_they_are_allowed)
{
    static struct wire_directory map;
    (void)state;
    map = *rig.node->map;
    rig.node->map = &map;
    state_bytes = 16 * MIB * KV_BUCKETS / PARTITIONS;
    assert_false(advises_splits());
    state_bytes *= 2;
    assert_true(advises_splits());
    map.wanted.splits = WIRE_SPLITS_ON;
    assert_false(advises_splits());
}

CASES_MAIN(open_node, close_node)
