/* SPDX-License-Identifier: Apache-2.0 */
/* switches: +switch-master, the event on which Jedis and other Sentinel clients leave a master.
 * [gate.md]
 *
 * Model.      A gateway announces itself to its subscribers of that channel when another gateway
 *             has stopped or fallen silent. On the loop's thread.
 * Ownership.  The server owns one.
 *
 * GT78 A gateway with subscribers of +switch-master is *watched*. Every ROUND_US it does a *round*:
 *      it renews its entry in the nodes' lists of gateways, which are in memory, and reads them.
 *      - It announces itself once for each watched gateway whose entry says *stopped*, or of which
 *        no node has heard for SILENT_ROUNDS_MAX successful rounds. For the latter, a group must
 *        answer the announcing gateway, which might otherwise be the one that is cut off. A fresh
 *        entry with the same name or address that is not *stopped* prevents the announcement.
 *      - Applications subscribe to patterns for other reasons too. So a subscriber by pattern makes
 *        a gateway watched only after a SENTINEL command. Until a gateway has seen a watched one,
 *        its rounds are LOOK_US apart, except for LINGER_US after a subscription.
 *      - A gateway that *agrees* is always watched. Unless it is cut off (GT74), it is a
 *        *candidate*, and its entry has the time of its start. The oldest candidate is the master,
 *        which such gateways name and announce instead of themselves. Those on loopback agree only
 *        with each other, and only on one host. All must have the same gate_access_hash.
 *      - A gateway that replaces a master gives itself a time just before that master's, so the old
 *        one moves no clients if it returns.
 *      - Most deployments have no Sentinel clients. So such a gateway probes, and closes
 *        connections in an outage, only once it or another one has been asked.
 *      - A master with Sentinel clients *resigns* before it drains: it is no candidate, but serves
 *        on until the others have had a round. So a client whose connection ends learns the new
 *        master at its first attempt. Some libraries wait for seconds before their second.
 *      - For a master's name other than `kv`, only the entries with the hash of that name count.
 *
 * Tests. tests/unit/gate/test_switches.c, tests/gate/test_sentinel.py */
#ifndef CLIENT_GATE_REDIS_SERVER_SWITCHES_H
#define CLIENT_GATE_REDIS_SERVER_SWITCHES_H

#include <stdint.h>

#define SERVER_SWITCH_CHANNEL "+switch-master"

struct server;
struct server_connection;

struct server_switches *server_switches_new(struct server *server);

/* The server's jobs must have ended. */
void server_switches_destroy(struct server_switches **switches);

/* Note that a connection has subscribed to the channel, by its name or by a pattern. */
void server_switches_note(struct server_switches *switches,
                          const struct server_connection *connection);

/* Renew the entry and read the others, if that is due. */
void server_switches_iterate(struct server_switches *switches);

/* Return the address of a candidate that has this master name, or NULL after the last. Rank 0 is
 * the master. The text lasts until the next round ends. A gateway that does not agree knows no
 * candidates. */
const char *server_switches_candidate(const struct server_switches *switches, const char *name,
                                      uint32_t rank);

/* Resign if that is needed, and return for how many microseconds to serve on; otherwise 0. */
uint64_t server_switches_resign(struct server_switches *switches);

/* Return true once a draining gateway has told the others, has failed to, or has no need to. */
bool server_switches_have_ended(const struct server_switches *switches);

#endif
