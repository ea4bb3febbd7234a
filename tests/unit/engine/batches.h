/* SPDX-License-Identifier: Apache-2.0 */
/* batches: a cluster of engines with tags, in which a test makes calls and ends their batches. Both
 * tags are in the partition of `leader` and `follower`. */
#ifndef KV_TESTS_UNIT_ENGINE_BATCHES_H
#define KV_TESTS_UNIT_ENGINE_BATCHES_H

#include "tests/unit/engine/commands.h"

#define SLOW_US  100000
#define CHEAP_US 400

extern struct together *together;
extern struct together_member *leader, *follower;
extern kv_slice slow_tag, quick_tag;
extern uint64_t sequence;

void submit(kv_group_set destinations, bool is_call);
int setup(void **state);
void deliver(void);

kv_message_id call_procedure(kv_slice tag, kv_slice procedure);

/* The procedure has the name of its tag, so each tag has its own times. */
void call(kv_slice tag);
bool is_running(const struct together_member *member, kv_slice tag);

/* End the tag's running batch, whose calls have each taken `us`. It writes one row. */
void end_batch(struct together_member *member, kv_slice tag, uint64_t us, bool peer_lags);
void pass(uint64_t us);
void end_all(struct together_member *member);
int teardown(void **state);
kv_slice key_at(kv_group_id group);

/* Order a call on the slow tag, with the plan that its leader would make now. */
kv_message_id borrow_for(kv_slice procedure, kv_slice key, kv_group_id lender);
kv_message_id borrow(kv_slice key, kv_group_id lender);
kv_group_id other_partition(void);
void assert_members_agree(kv_group_id group);

#endif
