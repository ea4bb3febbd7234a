/* SPDX-License-Identifier: Apache-2.0 */
/* fake_raft: see the header. */
#include "tests/unit/node/fake_raft.h"

#include <stdio.h>
#include <stdlib.h>

#define WRAP(type, name, parameters)                                                               \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters

#define ANSWER(type, name, value)                                                                  \
    WRAP(type, name, (const void *core))                                                           \
    {                                                                                              \
        (void)core;                                                                                \
        return value;                                                                              \
    }

struct fake_raft fake;

ANSWER(const struct raft *, order_raft, NULL)
ANSWER(kv_index, raft_snapshot_index, fake.base)
ANSWER(kv_index, raft_commit, fake.commit)
ANSWER(kv_index, raft_last, fake.last)
ANSWER(kv_term, raft_term, fake.term)
ANSWER(enum raft_role, raft_role, fake.role)
ANSWER(const struct wire_config *, raft_config, &fake.config)
ANSWER(kv_index, raft_durable, fake.last)

WRAP(bool, raft_follower, (const struct raft *raft, kv_node_id node, struct raft_follower *ret))
{
    (void)raft;
    *ret = fake.follower;
    return kv_node_equal(node, FAKE_FOLLOWER);
}

WRAP(enum status, node_step_raft,
     (struct node * node, struct node_member *member, struct raft_event event))
{
    KV_ASSERT(node == fake.node && member == fake.member);
    fake.on_step(&event);
    return STATUS_OK;
}

WRAP(enum status, node_outbox_add,
     (struct node_outbox * outbox, const struct wire_message *message, bool after_sync))
{
    KV_ASSERT(outbox == &fake.node->outbox && !after_sync);
    fake.on_send(message);
    return STATUS_OK;
}

static void report(const char *line, void *context)
{
    (void)context;
    puts(line);
}

void fake_raft_open(void)
{
    fake = (struct fake_raft){.node = kv_alloc_zero(1, sizeof *fake.node),
                              .directory = "/tmp/kv-node-XXXXXX"};
    const char *made = mkdtemp(fake.directory);
    KV_ASSERT(made != NULL);
    fake.node->settings.report = report;
    fake.config = (struct wire_config){2, {{{1}, true}, {FAKE_FOLLOWER, true}}};
    fake.node->self = fake.config.members[0].node;
    fake.node->now.us = 1;
    fake.node->member_count = 1;
    fake.member = &fake.node->members[0];
    fake.member->group = FAKE_GROUP;
    node_storage_open(fake.node);
    node_storage_open_member(fake.member);
}

void fake_raft_close(void)
{
    file_remove_tree(fake.directory);
    kv_free(fake.member->storage);
    kv_free(fake.node->storage);
    kv_free(fake.node);
}
