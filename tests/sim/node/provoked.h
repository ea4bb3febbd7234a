/* SPDX-License-Identifier: Apache-2.0 */
/* provoked: the profile of that name. Every seed sets up situations that random faults hardly ever
 * reach, and judges only what clients see. Each group has five voters, and partition 2 has nodes of
 * its own. The counts of the profile show that the situations still arise.
 *
 * Almost every seed finds each planted bug. These are the checks, with their bugs in
 * parentheses:
 *
 * - dated: Two keys in different partitions grow together and keep their expiry date, while
 *   parts of reads are delayed. The reads that gateways use must find them equal
 *   (stamp_of_date).
 * - feed: Commands pass each other while two ordered watchers share a gateway's feed. A watch
 *   that resumes at any event's id repeats and misses nothing (feed_without_exceptions).
 * - bundles: A bundle is ordered and sent again, and the leader refuses the copy because a key
 *   has become busy. A watch sees each put once (bundle_split_in_doubt).
 * - order: Bundles are refused for a locked and a moved key. Later writes of the other keys keep
 *   their order (ko1_not_kept).
 * - members: MPUTs and transfers meet a locked, moved or stuck key, or a step fails. The answers
 *   are the same with and without bundles, and only that key's commands wait (member_*).
 * - locks: A holder deletes a placed key and creates it again. Other writers wait for the lock.
 * - tags: A tag moves in parts. Scans and snapshots have all its keys (divided_tag_read_alone,
 *   former_home_read_alone).
 * - confirmers: The leader and one confirmer are suspended with their clocks, and return after
 *   the others have elected a leader. A read gives the last acknowledged write
 *   (one_confirmer_awaited). */
#ifndef TESTS_SIM_NODE_PROVOKED_H
#define TESTS_SIM_NODE_PROVOKED_H

#include "tests/sim/node/world.h"

/* Only FAR is in partition 2. Writers raise NEAR and FAR together, and LONE by itself. */
enum provoked_key { PROVOKED_NEAR, PROVOKED_FAR, PROVOKED_LONE, PROVOKED_KEYS };

/* All keys begin with this. A digit for their enum provoked_key follows. */
#define PROVOKED_PREFIX "p"

void provoked_draw_world(void);
void provoked_run(void);

/* Follow the keys, which must grow in steps of one, through a gateway's shared feed. */
void provoked_check_feed(void);

/* Check that bundles, locks and ranges give the same results wherever their keys are. */
void provoked_check_placement(void);

/* Check that MPUTs and TXNs give the same answers with and without bundles. */
void provoked_check_bundles(kv_client *other);

/* Check that writes of `fast` pass a write of `slow`, which `other` locks. Both are numbers. */
void provoked_check_sessions(kv_client *other, kv_bytes slow, kv_bytes fast);

/* Check that no write changes a frozen prefix, also through a leader with an old map. */
void provoked_check_freeze(kv_client *client);

/* A client's writes need not keep their order while this count rises. */
uint64_t provoked_redirects_of(kv_client *client);

void provoked_expect_ok(const kv_client *client, kv_status status);

#endif
