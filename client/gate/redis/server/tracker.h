/* SPDX-License-Identifier: Apache-2.0 */
/* tracker: the state of one connection's CLIENT TRACKING, which tracking.c and tracking_own.c
 * share. On the loop's thread. */
#ifndef CLIENT_GATE_REDIS_SERVER_TRACKER_H
#define CLIENT_GATE_REDIS_SERVER_TRACKER_H

#include "client/gate/redis/server/read_keys.h"
#include "client/gate/redis/server/tracking.h"

struct invalidation {
    struct redis_reply keys;
    size_t count;
    bool of_all;
};

enum tracker_mode { TRACKER_DEFAULT, TRACKER_OPTIN, TRACKER_OPTOUT, TRACKER_BROADCAST };

struct server_tracker {
    struct read_keys_reader reader; /* the first field, for tracker_of */
    LIST_ENTRY(server_tracker) in_server, in_broadcasts;
    enum tracker_mode mode;
    bool has_exception; /* CLIENT CACHING has been sent for the next command */
    struct server_connection *connection;
    struct server_tenant *watcher;      /* the owner of its feed */
    struct server_connection *receiver; /* NULL: the connection of REDIRECT has gone */
    int64_t redirect;
    uint64_t rights;            /* gate_account_rights at the last tick */
    struct kv_buffer *prefixes; /* sorted; only the empty one may overlap with others */
    uint32_t prefix_count;
    /* `next` waits until the connection has answered `awaited_count` tasks. Changes go to `later`
     * meanwhile, so that an endless pipeline cannot hold it back. */
    struct invalidation next, later;
    uint64_t awaited_count;
};

static inline bool invalidation_is_empty(const struct invalidation *invalidation)
{
    return invalidation->count == 0 && !invalidation->of_all;
}

static inline struct server_tracker *tracker_of(struct read_keys_reader *reader)
{
    return (struct server_tracker *)reader;
}

/* Test a user's key against the prefixes of BCAST, and a stored key against the user's rights. */
bool tracker_has_prefix_of(const struct server_tracker *tracker, kv_slice key);
bool tracker_may_read(const struct server_tracker *tracker, kv_slice stored);

/* Invalidate a user's key after the replies that the connection still waits for. */
void tracker_invalidate(struct server_tracker *tracker, kv_slice key);

/* Send an invalidation now, and empty it. A receiver of REDIRECT that has no room for it gets one
 * of all keys later. */
void tracker_send_own(struct server_tracker *tracker, struct invalidation *own);

#endif
