/* SPDX-License-Identifier: Apache-2.0 */
/* fake_raft: a node with one replica and a directory, whose Raft core is played by the test. The
 * linker's --wrap sends the node's calls here. */
#ifndef KV_TESTS_NODE_FAKE_RAFT_H
#define KV_TESTS_NODE_FAKE_RAFT_H

#include "tests/support/node_layers.h"

#define FAKE_GROUP    ((kv_group_id){1})
#define FAKE_FOLLOWER ((kv_node_id){2})

extern struct fake_raft {
    struct node *node;
    struct node_member *member;
    char directory[32];
    /* The fake Raft reports these values. */
    kv_index base, commit, last;
    kv_term term;
    struct wire_config config;
    enum raft_role role;
    struct raft_follower follower;
    /* These callbacks observe the node's events for Raft, and the messages that it sends. */
    void (*on_step)(const struct raft_event *event);
    void (*on_send)(const struct wire_message *message);
} fake;

void fake_raft_open(void);
void fake_raft_close(void);

#endif
