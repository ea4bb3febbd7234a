/* SPDX-License-Identifier: Apache-2.0 */
/* sentinel: each gateway is a Redis Sentinel, so a client can list several gateways and fail over
 * between them. It names the master of switches.h, or itself if it does not agree on one. On the
 * loop's thread. [gate.md]
 *
 * GT74 From its first SENTINEL command on, a gateway probes the cluster every PROBE_PAUSE_US. It is
 *      *cut off* if neither the oracle nor any partition answers, each within half of `--timeout`.
 *      It then stops naming itself. It also ends its connections, so that their clients ask again,
 *      if it has named itself since it last ended them. Any user may subscribe to the channels of
 *      Sentinel's events; GT70 still filters the messages.
 *
 * Tests. tests/gate/test_sentinel.py */
#ifndef CLIENT_GATE_REDIS_SERVER_SENTINEL_H
#define CLIENT_GATE_REDIS_SERVER_SENTINEL_H

#include "client/gate/access/address.h"
#include "client/gate/redis/batch/task.h"

/* The master is called "kv", and also by the name of --master-name. */
#define SERVER_MASTER_NAMES_MAX 2

/* Every gateway has this name. */
#define SERVER_MASTER_NAME "kv"

/* The size of "HOST:PORT" with the longest host. */
#define SERVER_SENTINEL_ADDRESS_BYTES (GATE_ADDRESS_BYTES + sizeof "[]:65535")

/* The size of "HOST PORT", as Sentinel's events write an address. */
#define SERVER_SENTINEL_WORDS_BYTES (GATE_ADDRESS_BYTES + sizeof " 65535")

struct gate;
struct server;
struct server_connection;

enum server_contact { SERVER_CONTACT_UNKNOWN, SERVER_CONTACT_GOOD, SERVER_CONTACT_LOST };

/* A zeroed sentinel has not been asked yet, and sends no probes. */
struct server_sentinel {
    _Atomic enum server_contact contact; /* Jobs read it too. */
    enum server_contact probed;          /* the result of the periodic probe's job */
    uint64_t probe_us;                   /* when the next probe is due */
    bool has_named_itself;
    bool is_asked_elsewhere; /* Another gateway has Sentinel clients, and may name this one. */
};

extern const struct redis_command server_sentinel_commands[];

/* Probe the cluster if that is due. */
void server_sentinel_iterate(struct server *server);

/* Set the master's names, and return their number. */
uint32_t server_sentinel_names(const struct server *server,
                               const char *ret[SERVER_MASTER_NAMES_MAX]);

/* Set the address that this gateway gives to an open connection, as "HOST:PORT". */
void server_sentinel_address(const struct server_connection *connection,
                             char ret[SERVER_SENTINEL_ADDRESS_BYTES]);

/* Write such an address as "HOST PORT". False: it is no address. Any thread. */
bool server_sentinel_words(const char *address, char ret[SERVER_SENTINEL_WORDS_BYTES]);

/* Find out whether any group answers. This blocks for at most twice `wait_us`. Any thread. */
enum server_contact server_sentinel_probe(const struct gate *gate, uint64_t wait_us);

/* Return whether libraries subscribe to this channel at a sentinel. Any thread. */
bool server_is_sentinel_channel(kv_slice name);

#endif
