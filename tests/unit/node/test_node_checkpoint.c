/* SPDX-License-Identifier: Apache-2.0 */
/* A replica whose last checkpoint has failed. */
#include "tests/support/cases.h"
#include "tests/unit/node/fake_raft.h"

#define BUFFER_BYTES 8000

static uint64_t changed_bytes;

static struct node_application_status status(const void *state)
{
    (void)state;
    return (struct node_application_status){.changed_bytes = changed_bytes};
}

static void sizes(const struct state *state, uint64_t *ret_bytes, uint64_t *ret_free_bytes)
{
    (void)state;
    *ret_bytes = *ret_free_bytes = 0;
}

static int set_up(void **state)
{
    (void)state;
    static const struct node_application_ops ops = {.status = status};
    static const struct node_checkpoint_ops checkpoint_ops = {.sizes = sizes};
    fake_raft_open();
    fake.node->settings.memory_bytes = BUFFER_BYTES;
    fake.member->application.ops = &ops;
    fake.member->application.checkpoint_ops = &checkpoint_ops;
    fake.member->storage->cut.failed = STATUS_NO_SPACE;
    changed_bytes = BUFFER_BYTES / 2;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    fake_raft_close();
    return 0;
}

/* An installed snapshot leaves nothing to write, so no later checkpoint would end the failure. */
CASE(the_failure_ends_when_the_replica_goes_on_from_a_snapshot)
{
    assert_true(node_checkpoint_has_failed(fake.member));
    node_checkpoint_moved(fake.node, fake.member, &(struct raft_snapshot_point){.index = {7}});
    assert_false(node_checkpoint_has_failed(fake.member));
}

CASE(removals_outlast_writes_but_stay_within_the_write_buffer)
{
    assert_true(node_checkpoint_refuses_writes(fake.node, fake.member));
    assert_true(node_checkpoint_allows_help(fake.node, fake.member));
    fake.node->storage->entry_bytes = BUFFER_BYTES / 2;
    assert_false(node_checkpoint_allows_help(fake.node, fake.member));
    fake.node->storage->entry_bytes = 0;
    changed_bytes = BUFFER_BYTES;
    assert_false(node_checkpoint_allows_help(fake.node, fake.member));
}

CASES_MAIN(set_up, tear_down)
