/* SPDX-License-Identifier: Apache-2.0 */
/* client_distance: how far away the nodes are. [docs/internals/protocol/mesh.md]
 *
 * 1. Timeouts follow only what a kernel or a node has measured, or what several answers agree on.
 *    The time of one HELLO says too little: the program may not have called the library meanwhile.
 * 2. The choice of the nearest replica does follow HELLOs, because they also see proxies and work
 *    under every transport. A wrong choice only costs time.
 *
 * ME8 A client's estimate of the longest round trip is the kernel's round trip to a node, plus
 *     that node's longest one from its WELCOME. The client resends no sooner than after
 *     ANSWER_WORK_US and ANSWER_ROUND_TRIPS of those round trips, or CONNECT_ROUND_TRIPS more if it
 *     has yet to connect. It also waits twice as long as the faster of the group's last two answers
 *     took, up to ANSWER_PATIENCE_US_MAX.
 * ME9 A stale read goes to one of the nearest voters: those that are farther than the nearest one
 *     by at most ALIKE_US plus a quarter of its distance (ALIKE_PARTS). The distance is the
 *     shortest of the last CLIENT_DISTANCE_SAMPLES times from HELLO to WELCOME, which includes
 *     proxies. A node that has timed out counts as distant, and is greeted once a second until it
 *     answers again.
 *
 * Tests. tests/unit/client/test_client_distance.c */
#ifndef CLIENT_CORE_CLIENT_DISTANCE_H
#define CLIENT_CORE_CLIENT_DISTANCE_H

#include "client/core/client.h"

#define CLIENT_DISTANCE_SAMPLES 4

struct client_group;
struct client_leg;
struct client_operation;

/* The measured round trips to one node. */
struct client_distance {
    kv_instant greeted_at; /* when the oldest unanswered HELLO was sent; 0: there is none */
    kv_instant asked_at;   /* when a stale read last caused a HELLO */
    uint32_t sample_count;
    uint64_t samples_us[CLIENT_DISTANCE_SAMPLES]; /* from HELLO to WELCOME */
    uint64_t nearest_us;                          /* the shortest of them */
    uint64_t connection_us;                       /* the kernel's round trip */
};

/* A known node has answered a HELLO. */
void client_distance_on_welcome(struct client *client, kv_node_id node,
                                const struct client_event *event);

/* An upper estimate of the round trip to any node, and between any two; 0: nothing is measured. */
uint64_t client_round_trip_us(const struct client *client);

/* A group has answered an attempt that does not wait by design. */
void client_distance_on_answer(struct client_group *group, uint64_t took_us);

/* Return the timeout for a leg that is sent now. */
uint64_t client_distance_patience_us(const struct client *client, const struct client_leg *leg);

/* The place in the group of a replica for a stale read: any of the nearest ones. Replicas whose
 * distance is not known yet are greeted. */
uint32_t client_distance_choose(struct client *client, const struct client_group *group);

/* A leader that a replica has named to this attempt, or to the registration that it waits for, and
 * from which nothing has come since; or none. */
kv_node_id client_distance_missed_leader(const struct client *client,
                                         const struct client_operation *operation);

/* Return whether each known group has a majority of its voters outside this set. */
bool client_distance_can_spare(const struct client *client, const struct wire_node_set *nodes);

#endif
