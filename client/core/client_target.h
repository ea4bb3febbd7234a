/* SPDX-License-Identifier: Apache-2.0 */
/* client_target: the partition that executes a command under the policy move or borrow, if its
 * caller names none. That is the one with most of the keys, so the choice is about ties.
 *
 * Under the policy move, keys that are used together gather soonest if all their ties are broken in
 * one order of the partitions. Unrelated keys need other orders, or they all gather in one
 * partition. A client cannot see which keys belong together, so it goes by their names.
 *
 * Rules.  TI1 A command's *family* is the prefix that all its keys share, up to its last
 *             punctuation if it has any: "acme/" for "acme/cart" and "acme/credit". A hash of the
 *             family and the partition breaks a move's tie, in the same way in every client.
 *         TI2 A prefix such as "user:" may be common to unrelated keys. So a family breaks only
 *             CLIENT_FAMILY_TIES_MAX ties in a client, as far as the client remembers.
 *         TI3 Every other tie goes to the partition of the least key. That spreads any keys evenly,
 *             but they take about three times as long to gather.
 * Threads. Pure; one thread at a time.
 * Tests. tests/unit/client/test_client_target.c */
#ifndef CLIENT_CORE_CLIENT_TARGET_H
#define CLIENT_CORE_CLIENT_TARGET_H

#include "partition/command/command.h"

/* Eight keys gather after about ten ties, and twenty after about fifty. */
#define CLIENT_FAMILY_TIES_MAX 64

/* A family replaces the one that has its place in a table of this size. */
#define CLIENT_FAMILIES_MAX 64

/* Zero-initialise it. */
struct client_families {
    struct client_family {
        uint32_t hash, ties;
    } of[CLIENT_FAMILIES_MAX];
};

/* `owners` has the partition of each of the command's keys, and the command has its policy. */
kv_group_id client_target_choose(struct client_families *families,
                                 const struct wire_command *command, const uint8_t *owners);

#endif
