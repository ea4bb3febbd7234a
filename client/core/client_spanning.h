/* SPDX-License-Identifier: Apache-2.0 */
/* client_spanning: under overload, a client runs only a few *spanning reads* at a time, which are
 * scans and MGETs of several partitions (docs/internals/protocol/admission.md). Pure.
 *
 * Overloaded partitions would each refuse the parts of other reads, so that hardly any read got all
 * of its parts. Only the client can decide for all parts at once.
 *
 * A31 For LIMITS_US after a part of such a read has expired in a group's queue, a client runs only
 *     a few of the spanning reads that need that group, and starts the newest first. The limit
 *     begins at RUNNING_MIN. It grows with each read that takes at most an eighth of its time
 *     (PROMPT_PART), and shrinks with each that takes a quarter. A read that takes longer stops
 *     counting, since it may wait for a failed group.
 *
 * Tests. tests/unit/client/test_client_overload.c */
#ifndef KV_CLIENT_CLIENT_SPANNING_H
#define KV_CLIENT_CLIENT_SPANNING_H

#include "client/core/client_operation.h"

struct client_spanning {
    struct client_operation_list line; /* the oldest first */
    kv_instant limits_until;
    kv_group_set groups; /* Only reads of these groups are limited. */
    uint32_t running_max;
    const struct client_operation *chosen; /* This read is leaving the line. */
};

/* A request of this operation has expired in the queue of a group. */
void client_spanning_on_overload(struct client *client, const struct client_operation *operation,
                                 kv_group_id group);

/* Return whether a read of these groups must wait for its turn. It is then WAITING. */
bool client_spanning_holds(struct client *client, struct client_operation *operation,
                           kv_group_set groups);

void client_spanning_on_answer(struct client *client, const struct client_operation *operation);

/* Start the reads that wait, as far as there is room. */
void client_spanning_pump(struct client *client);

#endif
