/* SPDX-License-Identifier: Apache-2.0 */
/* gate: what the listeners of kvgate share (docs/operations/gateway.md). It keeps nothing that a
 * kill could lose.
 *
  *   redis/   the Redis protocol, on the main thread
 *   http/    HTTP, with a thread for each connection
 *   zeromq/  JSON over ZeroMQ, on a thread of its own */
#ifndef CLIENT_GATE_GATE_H
#define CLIENT_GATE_GATE_H

#include <stdatomic.h>

#include "client/lib/kv.h"
#include "multicast/base/bytes.h"
#include "multicast/base/clock.h"

/* For /metrics, and for the announcements to the nodes. */
struct gate_counters {
    _Atomic uint64_t redis_connections, redis_commands, http_watches;
    _Atomic uint64_t http_responses[6]; /* by the first digit of the status */
    _Atomic int64_t identity_ends_s;    /* Unix time; 0: the gateway has no certificate */
    /* The Redis listener's figures of pump_meter.h, and its enum pump_limit. */
    _Atomic uint32_t io_threads, loop_percent, io_percent, limit;
};

/* The size of notify-keyspace-events: Redis has 15 letters. */
#define GATE_EVENTS_BYTES 16

/* The longest value of --master-name. */
#define GATE_MASTER_NAME_BYTES_MAX 128

/* Set before the first listener opens; any thread reads it. */
struct gate {
    const char *endpoints;
    bool is_bft;         /* the endpoints name a BFT service */
    const char *cluster; /* the cluster's name; NULL: any */
    /* These locate the certificate, as in kv_client_options. */
    const char *cluster_path, *identity;
    const struct gate_tls *tls; /* TLS for the Redis and HTTP listeners; NULL: plain text */
    uint64_t timeout_ms;        /* the timeout of one operation */
    bool timeout_is_default;    /* Long links may then prolong a listing [snapshots.md, SN8]. */
    const char *const *origins; /* the origins whose pages may use the HTTP listener */
    size_t origin_count;
    const char *hosts;     /* names for Host beside loopback, with commas; NULL: none */
    const char *listeners; /* the addresses for the status page; NULL: the gateway is not listed */
    kv_slice messages_key; /* through which PUBLISH travels */
    char events[GATE_EVENTS_BYTES]; /* the main thread's alone: CONFIG SET changes it */
    const char *sentinel_address;   /* NULL: SENTINEL names the address that was reached */
    const char *redis_address;      /* sentinel_address, or else the Redis listener's; NULL: none */
    const char *master_name;        /* a second name for SENTINEL; NULL: none */
    uint64_t idle_timeout_ms;       /* for Redis clients; 0: none. The main thread's alone. */
    uint32_t io_threads;            /* for Redis clients, as pump_threads_read gives it */
    bool paging;                    /* large collections become pages */
    bool agrees_on_master;          /* with other gateways; see switches.h */
    bool orders_by_key; /* a pipeline keeps only the order of commands that share a key */
    struct gate_accounts *accounts;
    struct gate_account *own; /* with the gate's key: never for a user's keys */
    /* For clients that do not log in; NULL: refuse them. When the login of `anonymous_user` has
     * ended, the thread of account.h replaces it by a new one. */
    _Atomic(struct gate_account *) anonymous;
    const char *anonymous_user; /* --anonymous; NULL: not given */
    bool has_console;           /* --console: serve its page, and accept requests from that */
    bool plaintext;       /* --plaintext: any address without TLS, and no client without a login */
    atomic_bool draining; /* requests that have arrived are answered; then `stopping` is set */
    atomic_bool stopping;
    atomic_uint withdrawals; /* withdrawal.h */
    size_t memory_bytes;     /* that the process may use; 0: no limit */
    struct gate_budget *budget;
    struct gate_shared *shared;
    atomic_uint client_sockets;     /* connections of the Redis and HTTP listeners */
    atomic_uint client_descriptors; /* that a client of the store takes, at most */
    _Atomic uint64_t given_up_us;   /* when an HTTP caller last left a window's line; 0: never */
    _Atomic uint64_t backlog_logged_us; /* state for gate_log_limit */
    struct gate_counters counters;
};

/* A waiting thread checks `stopping` at this interval. */
#define GATE_LOOK_MS 100

/* With resources to spare, the reader of a long answer may take nothing for this long. */
#define GATE_SLOW_READER_S 3600

static inline kv_bytes gate_bytes(kv_slice slice)
{
    return kv_bytes_of(slice.data, slice.size);
}

static inline kv_slice gate_slice(kv_bytes bytes)
{
    return kv_slice_of(bytes.data, bytes.size);
}

static inline int64_t gate_unix_us(void)
{
    return (int64_t)kv_unix_us();
}

#endif
