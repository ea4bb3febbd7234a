/* SPDX-License-Identifier: Apache-2.0 */
/* Changes that fill their memory start a checkpoint, and hold back writes only while it runs. */
#include <semaphore.h>

#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

#define MEMORY_BYTES (UINT64_C(8) * 1024 * 1024)
#define MANY_ROWS    (MEMORY_BYTES / 4096)

static sem_t may_finish;

/* The clients have no sockets. */
bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route);
bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route)
{
    (void)server, (void)route;
    return false;
}

static void ignore(const char *line, void *context)
{
    (void)line, (void)context;
}

static struct node_verdict admit(void *state, const struct wire_request *request,
                                 struct node_answer *ret)
{
    (void)state, (void)request, (void)ret;
    return (struct node_verdict){.admission = NODE_ADMIT};
}

struct state {
    uint64_t changed_rows;
};

static enum status open_empty(struct state *state, const char *path, struct kv_buffer *ret_mark,
                              struct node_error *error)
{
    (void)state, (void)path, (void)ret_mark, (void)error;
    return STATUS_OK;
}

static uint64_t changed_rows(const struct state *state)
{
    return state->changed_rows;
}

static void sizes(const struct state *state, uint64_t *ret_bytes, uint64_t *ret_free_bytes)
{
    (void)state;
    *ret_bytes = 10 * MEMORY_BYTES;
    *ret_free_bytes = 0;
}

static void freeze(struct state *state, kv_slice mark)
{
    (void)mark;
    state->changed_rows = 0;
}

/* A checkpoint or a shrink takes until the test lets it finish. */
static enum status run(struct state *state, const struct node_state_job *job)
{
    (void)state;
    if (job->kind == NODE_STATE_WRITE || job->kind == NODE_STATE_SHRINK) {
        return sem_wait(&may_finish) == 0 ? STATUS_OK : STATUS_IO;
    }
    return job->kind == NODE_STATE_SCRUB ? STATUS_END : STATUS_OK;
}

static enum status thaw(struct state *state, bool written)
{
    (void)state, (void)written;
    return STATUS_OK;
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static const struct node_checkpoint_ops checkpoint_ops = {.open = open_empty,
                                                              .freeze = freeze,
                                                              .run = run,
                                                              .thaw = thaw,
                                                              .sizes = sizes,
                                                              .changed_rows = changed_rows};
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    ops.admit = admit;
    struct state *state = kv_alloc_zero(1, sizeof *state);
    return (struct node_application){
        .ops = &ops, .state = state, .checkpoint_ops = &checkpoint_ops, .checkpoints = state};
}

/* Each kind of writer has its own connection. */
enum writer { HEAVY, LIGHT };

/* Submit a new request, and return true if it gets into the log. */
static bool takes_write_of(struct node *node, const struct node_member *member, enum writer writer)
{
    static const uint8_t body[MEMORY_BYTES / 256];
    static uint64_t sequence;
    const uint64_t before = raft_last(order_raft(member->order)).value;
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_REQUEST,
        .group = member->group,
        .as.request = {.mode = WIRE_REQUEST_ORDERED,
                       .id = {.session.registered.clock = {1}, .sequence = ++sequence},
                       .destinations = kv_group_set_of(member->group),
                       .body = kv_slice_of(body, writer == HEAVY ? sizeof body : 5)}};
    const struct net_route route = {.size = 1, .bytes = {(uint8_t)writer}, .version = WIRE_VERSION};
    node_on_client(node, &route, &message);
    (void)node_turn(node);
    return raft_last(order_raft(member->order)).value > before;
}

static bool takes_write(struct node *node, const struct node_member *member)
{
    return takes_write_of(node, member, HEAVY);
}

static struct node_rig rig;

/* Returns the partition's replica, which leads. */
static struct node_member *open_node(void)
{
    assert_int_equal(sem_init(&may_finish, 0, 0), 0);
    node_rig_open(&rig, 1,
                  (struct node_settings){.application = application_new,
                                         .report = ignore,
                                         .election_timeout_us = 10000,
                                         .memory_bytes = MEMORY_BYTES,
                                         .checkpoint_us = UINT64_C(3600000000)});
    struct node *node = rig.node;
    struct node_member *member = node_member_of(node, (kv_group_id){1});
    for (uint32_t i = 0; i < node->member_count; i++) {
        node->members[i].storage->cut.scrub_at = KV_INSTANT_NEVER; /* keeps the writer free */
    }
    while (!raft_can_serve(order_raft(member->order))) {
        (void)node_turn(node);
    }
    return member;
}

CASE(writes_wait_for_a_checkpoint_that_falls_behind)
{
    const struct node_member *member = open_node();
    struct node *node = rig.node;
    uint64_t *rows = &member->application.checkpoints->changed_rows;
    (void)state;
    *rows = MANY_ROWS;
    assert_true(takes_write(node, member));
    assert_int_equal(*rows, 0); /* frozen */
    assert_true(takes_write(node, member));

    *rows = MANY_ROWS / 2;
    assert_true(takes_write(node, member)); /* so small a checkpoint does not pace writes */
    *rows = MANY_ROWS;
    assert_false(takes_write(node, member));
    assert_int_equal(sem_post(&may_finish), 0);
    while (*rows != 0) {
        (void)node_turn(node);
    }
    assert_true(takes_write(node, member));
    assert_int_equal(sem_post(&may_finish), 0);
    node_rig_close(&rig);
}

CASE(light_writers_pass_heavy_ones_within_an_allowance_for_each_checkpoint)
{
    struct node_member *member = open_node();
    struct node *node = rig.node;
    uint64_t *rows = &member->application.checkpoints->changed_rows;
    (void)state;
    *rows = MANY_ROWS;
    assert_true(takes_write(node, member));
    *rows = MANY_ROWS;
    assert_false(takes_write(node, member));
    uint64_t passed = 0;
    while (passed < MANY_ROWS && takes_write_of(node, member, LIGHT)) {
        passed++;
    }
    assert_in_range(passed, 2 * ADMIT_QUEUE_JUMPS_MAX, MANY_ROWS / 8);
    assert_int_equal(node->serve->admit->counts->waiting[member->group.value], 2);

    /* The oracle's checkpoint is next, so the partition's rows stay. */
    node_member_of(node, KV_GROUP_ORACLE)->storage->cut.wanted = true;
    assert_int_equal(sem_post(&may_finish), 0);
    while (node->serve->admit->counts->waiting[member->group.value] == 2) {
        (void)node_turn(node);
    }
    assert_int_equal(node->serve->admit->counts->waiting[member->group.value], 1);
    assert_int_equal(*rows, MANY_ROWS);
    assert_int_equal(sem_post(&may_finish), 0);
    assert_int_equal(sem_post(&may_finish), 0);
    node_rig_close(&rig);
}

/* The clock is set by hand. */
CASE(a_long_checkpoint_releases_the_buffer_gradually)
{
    struct node_member *member = open_node();
    struct node *node = rig.node;
    uint64_t *rows = &member->application.checkpoints->changed_rows;
    const uint64_t most = MANY_ROWS / 8 * 5;
    (void)state;
    member->storage->cut.large_us = UINT64_C(3600000000);
    *rows = most - 1;
    assert_true(takes_write(node, member)); /* no checkpoint runs */
    *rows = most;
    assert_true(takes_write(node, member));

    uint64_t allowed = most / 2 - 1;
    for (uint64_t age_us = 0; age_us < 10 * member->storage->cut.large_us;
         age_us = 2 * age_us + 60000000) {
        node->now = kv_instant_add(member->storage->cut.at, age_us);
        *rows = allowed + 1;
        assert_true(
            admit_has_room(node->serve->admit,
                           node_admission_group(node, member))); /* there is always some more */
        while (admit_has_room(node->serve->admit, node_admission_group(node, member)) &&
               *rows < most) {
            allowed = (*rows)++;
        }
        assert_true(*rows < most);
    }
    assert_true(allowed > most * 9 / 10);

    const uint64_t last = raft_last(order_raft(member->order)).value;
    assert_false(takes_write(node, member));
    assert_int_equal(sem_post(&may_finish), 0);
    while (node->serve->admit->counts->waiting[member->group.value] > 0) {
        (void)node_turn(node);
    }
    /* The request was not refused. */
    assert_int_equal(raft_last(order_raft(member->order)).value, last + 1);
    assert_int_equal(sem_post(&may_finish), 0);
    node_rig_close(&rig);
}

/* Return true if the node would log an entry from the leader of this group. */
static bool takes_entry(struct node *node, kv_group_id group)
{
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_CMD, kv_slice_of_text("write"));
    struct wire_message message = {
        .kind = WIRE_MESSAGE_APPEND, .group = group, .as.append = {.count = 1, .entries = &entry}};
    assert_true(node_storage_takes_message(node, &message)); /* at least as a heartbeat */
    wire_entry_drop(&entry);
    return message.as.append.count == 1;
}

CASE(entries_are_bounded_while_another_job_keeps_checkpoints_waiting)
{
    struct node_member *member = open_node();
    struct node *node = rig.node;
    (void)state;
    node_writer_start(node, member, NODE_JOB_SHRINK);
    node->storage->entry_bytes_max = node->storage->entry_bytes;
    assert_true(takes_entry(node, member->group));
    assert_true(takes_write(node, member));

    assert_false(takes_write(node, member));
    assert_false(takes_write_of(node, member, LIGHT));
    assert_false(takes_entry(node, member->group));
    assert_true(takes_entry(node, KV_GROUP_ORACLE));
    assert_int_equal(sem_post(&may_finish), 0);
    while (!node_writer_is_free(node)) {
        (void)node_turn(node);
    }
    assert_true(takes_entry(node, member->group));
    assert_true(takes_write(node, member));
    node_rig_close(&rig);
}

CASES_MAIN(NULL, NULL)
