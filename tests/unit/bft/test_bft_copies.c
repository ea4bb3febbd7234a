/* SPDX-License-Identifier: Apache-2.0 */
/* A flood of copies of an executed packet gains its sender nothing. The linker's --wrap replaces
 * the replica's core and links. [bft.md, AT2 and rule 26] */
/* Tests AT2 of bft.md. */
#include "multicast/bft/replica/replica_internal.h"
#include "tests/support/cases.h"

#define FLOOD 2000

#define WRAP(type, name, parameters)                                                               \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters

static struct replica follower;
static struct replica_batch *const batch = &follower.batches[0];
static const bft_signature packet; /* all zero, so it is looked up at batch 0, position 0 */
static uint32_t replies, replies_max;

WRAP(struct bft_status, bft_status, (const struct bft *bft))
{
    (void)bft;
    return (struct bft_status){.serves = true, .self = 1};
}

WRAP(const struct bft_entry *, bft_entry_at, (const struct bft *bft, uint64_t index))
{
    static const struct bft_entry entry;
    (void)bft;
    return index == follower.executed ? &entry : NULL;
}

WRAP(struct link *, link_find, (const struct link_set *set, uint64_t id))
{
    (void)set;
    return id != 0 ? (struct link *)&follower : NULL;
}

WRAP(bool, link_is_backed_up, (const struct link *link))
{
    return link != NULL && replies >= replies_max;
}

WRAP(void, replica_send, (struct replica * replica, uint32_t to, const struct bft_message *message))
{
    assert_true(replica == &follower && to == BFT_TO_SENDER && message->kind == BFT_REPLY);
    replies++;
}

static int set_up(void **unused)
{
    (void)unused;
    follower = (struct replica){.list = {.epoch = 1, .faults = 1, .count = 3},
                                .executed = REPLICA_BATCHES,
                                .term_began = KV_INSTANT_NEVER};
    batch->mark = (struct bft_position){.term = bft_first_term(1), .index = follower.executed};
    bft_code_answer(CODER_TO(&batch->answers), &(struct bft_answer){.outcome = BFT_ANSWERED});
    const struct replica_slot slot = {.size = batch->answers.size, .packet = BFT_BYTES(packet)};
    kv_buffer_append(&batch->slots, &slot, sizeof slot);
    kv_buffer_append(&batch->tree, &slot.client, sizeof slot.client);
    replies = 0;
    replies_max = FLOOD;
    return 0;
}

static int tear_down(void **unused)
{
    (void)unused;
    replica_expire_answers(&follower, KV_INSTANT_NEVER);
    return 0;
}

/* The leader would ignore a forwarded copy, and be blamed for that delay. */
CASE(no_fresh_copy_is_forwarded_while_attestations_are_missing)
{
    for (uint64_t route = 1; route <= FLOOD; route++) {
        assert_true(replica_answer_again(&follower, BFT_BYTES(packet), route));
    }
    assert_in_range(batch->waiters.size / sizeof(struct replica_waiter), 1, FLOOD / 2);
    follower.now.us += BFT_PATIENCE_US;
    assert_false(replica_answer_again(&follower, BFT_BYTES(packet), /* route */ 1));
}

CASE(copies_on_one_link_wait_for_one_reply)
{
    for (uint32_t i = 0; i < FLOOD; i++) {
        (void)replica_answer_again(&follower, BFT_BYTES(packet), /* route */ 1 + i % 2);
    }
    assert_int_equal(batch->waiters.size, 2 * sizeof(struct replica_waiter));
}

CASE(a_client_that_takes_no_replies_gets_no_more)
{
    batch->attestations[0].mark = batch->mark;
    batch->attestations[1].mark = batch->mark;
    batch->checked = UINT32_MAX;
    replies_max = 3;
    for (uint32_t i = 0; i < FLOOD; i++) {
        assert_true(replica_answer_again(&follower, BFT_BYTES(packet), /* route */ 1));
    }
    assert_int_equal(replies, replies_max);
}

CASES_MAIN(set_up, tear_down)
