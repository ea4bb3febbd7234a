/* SPDX-License-Identifier: Apache-2.0 */
/* kv_members: the members of a bundle. It keeps copies of their commands, makes one command of all
 * or of each, and divides the bundle's answer among them. [docs/internals/protocol/bundles.md]
 *
 * A command that is made here borrows from those copies. What allocates runs inside of kv_try. */
#ifndef CLIENT_LIB_CALLS_KV_MEMBERS_H
#define CLIENT_LIB_CALLS_KV_MEMBERS_H

#include "client/core/client.h"
#include "client/lib/operations/kv_call.h"
#include "partition/command/bundle.h"

/* The guards of a TXN, and its two branches. */
#define KV_MEMBERS_LISTS (1 + WIRE_BRANCHES)

/* This says where bytes are in the buffer `bytes`, which may move. */
struct kv_stored {
    uint32_t at, size;
};

/* Read-only. */
struct kv_members {
    enum wire_form form;
    uint32_t count, key_count, step_count;
    struct kv_buffer bytes, steps;
    struct kv_member {
        struct kv_call *call;
        kv_instant deadline;
        uint16_t first_key, first_step;
        uint8_t form, key_count, lists[KV_MEMBERS_LISTS];
        bool no_wait;
    } of[WIRE_BUNDLE_MEMBERS_MAX];
    struct kv_member_key {
        struct kv_stored key, value;
    } *keys;
};

/* The caller owns `keys`, which must have room for those of all members. */
void kv_members_init(struct kv_members *members, enum wire_form form, struct kv_member_key *keys);
void kv_members_close(struct kv_members *members);

/* The command must fit, and must have no step that is separate or has two values. */
void kv_members_add(struct kv_members *members, const struct client_submit *wanted);

/* Make the command that a member was added with. */
void kv_members_single(const struct kv_members *members, uint32_t member, struct wire_command *ret);

/* Make the bundle's command, which also borrows from `room`. With `names`, watches and histories
 * show each member by itself [BU13]. */
void kv_members_merge(const struct kv_members *members, bool names,
                      uint8_t room[WIRE_BUNDLE_ITEMS_MAX], struct wire_command *ret);

/* [counting.md, OC4] Return the sum of the members' tallies. */
struct client_tally kv_members_tally(const struct kv_members *members);

/* [BU3] Call each member back with its part of the answer. */
void kv_members_answer(kv_client *client, const struct kv_members *members,
                       const struct client_completion *completion);

#endif
