/* SPDX-License-Identifier: Apache-2.0 */
/* census: keeps this gateway's subscriptions listed in the store, for PUBSUB at other gateways.
 * On the loop's thread. [gate.md, R37] */
#ifndef CLIENT_GATE_REDIS_SERVER_CENSUS_H
#define CLIENT_GATE_REDIS_SERVER_CENSUS_H

struct door;

struct door_census *door_census_new(struct door *door);
void door_census_destroy(struct door_census **census);

/* Note that the subscriptions have changed. */
void door_census_note(struct door_census *census);

/* Write the list of subscriptions if that is due. */
void door_census_turn(struct door_census *census);

#endif
