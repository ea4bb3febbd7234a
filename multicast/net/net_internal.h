/* SPDX-License-Identifier: Apache-2.0 */
/* net_internal: what a transport is, and the times that both keep. Threads and ownership are those
 * of net.h; only `bind` and `wait` block. */
#ifndef KV_NET_NET_INTERNAL_H
#define KV_NET_NET_INTERNAL_H

#include <time.h>

#include "multicast/base/clock.h"
#include "multicast/net/net.h"

/* The kernel asks after a silent host, and gives up when no byte is confirmed for so long: soon
 * where we connect and can try again, late where thousands of idle clients may be. */
#define NET_KEEPALIVE_MADE_S     1
#define NET_SILENCE_MADE_MS      3000
#define NET_KEEPALIVE_ACCEPTED_S 10
#define NET_SILENCE_ACCEPTED_MS  30000

/* A connection that has not said hello by then is closed: a port scan must not hold descriptors for
 * long. */
#define NET_HANDSHAKE_MS 2000

/* First and longest pause between connection attempts: short enough that a restarted node is back
 * within one election time-out, long enough not to burden the host of a dead one. */
#define NET_RECONNECT_MS     20
#define NET_RECONNECT_MS_MAX 500

/* Connections waiting to be accepted: all clients of a node come back at once when it restarts. */
#define NET_BACKLOG 1024

/* Bytes that wait for one peer: a few of the largest frames on top of a full link. */
#define NET_PEER_BYTES_MAX ((size_t)32 * 1024 * 1024)

/* Data that waits longer than this counts as late. No client resends sooner. */
#define NET_BEHIND_US 200000

#define NET_US_PER_MS UINT64_C(1000)

/* A link is *congested* while more bytes wait for it than have left in the last 100 to 200 ms, and
 * more than this. Bytes have left when the kernel has sent them, so distance does not count. */
#define NET_CONGESTED_BYTES ((uint64_t)32 * 1024)

struct net_pace {
    uint64_t left;
    uint64_t period;         /* time in halves of NET_BEHIND_US */
    uint64_t left_before[2]; /* when that period began, and the one before it */
};

static inline void net_pace_note_time(struct net_pace *pace, uint64_t now_us)
{
    const uint64_t period = now_us / (NET_BEHIND_US / 2);
    if (period != pace->period) {
        pace->left_before[1] = period == pace->period + 1 ? pace->left_before[0] : pace->left;
        pace->left_before[0] = pace->left;
        pace->period = period;
    }
}

static inline bool net_pace_is_exceeded(const struct net_pace *pace, uint64_t given)
{
    const uint64_t waiting = given - pace->left;
    return waiting > NET_CONGESTED_BYTES && waiting > pace->left - pace->left_before[1];
}

/* Queries about the link in a slot or to a peer, for transports that can see their connections. */
struct net_insight {
    size_t (*waiting)(const void *self, uint32_t slot);
    struct net_flow (*flow)(void *self, uint32_t slot);
    const char *(*why)(const void *self, uint32_t slot);
    bool (*is_gone)(const void *self, uint32_t slot);
    void (*admit)(void *self, const struct net_route *route, uint32_t slot);
};

/* As the functions of net.h; a peer's slot is its id. Sending returns false for what it drops. */
struct net_server_transport {
    void *(*open)(const struct net_settings *settings, uint64_t *dropped_in); /* NULL: errno */
    void (*close)(void *self);
    /* Returns the port, or -1 and errno. */
    int (*bind)(void *self, const union names_address *address);
    enum status (*connect)(void *self, uint32_t slot, const char *endpoint);
    void (*disconnect)(void *self, uint32_t slot);
    bool (*send)(void *self, uint32_t slot, enum net_priority priority, kv_slice frame);
    bool (*answer)(void *self, const struct net_route *route, enum net_priority priority,
                   kv_slice frame);
    bool (*receive)(void *self, struct net_route *ret_route, kv_slice *ret_frame);
    int (*last_socket)(void *self); /* the last received frame's socket; -1: unknown */
    void (*watch)(void *self, int wake_fd);
    bool (*wait)(void *self, uint64_t timeout_us);
    const struct net_insight *insight; /* may be NULL */
};

/* Only free slots are connected; everything else is done to connected ones. */
struct net_client_transport {
    void *(*open)(void); /* NULL: errno */
    bool (*reopen)(void *self, char *const endpoints[NET_CLIENT_SLOTS_MAX]);
    void (*close)(void *self);
    enum status (*connect)(void *self, uint32_t slot, const char *endpoint);
    void (*disconnect)(void *self, uint32_t slot);
    bool (*send)(void *self, uint32_t slot, kv_slice frame);
    bool (*receive)(void *self, uint32_t *ret_slot, kv_slice *ret_frame);
    void (*wait)(void *self, uint64_t timeout_us);
    int (*fd)(void *self);
    const struct net_insight *insight; /* may be NULL */
};

extern const struct net_server_transport direct_server_transport, zeromq_server_transport;
extern const struct net_client_transport direct_client_transport, zeromq_client_transport;

/* Only links know keys, so the seam asks them: the set of a direct transport, the link of a route or a slot (or NULL), a link's route. */
struct link_set *direct_set(const void *self);
struct link *direct_link_of(const void *self, const struct net_route *route);
struct link *direct_link_in(const void *self, uint32_t slot);
struct net_route direct_route_of(const struct link *link);

/* As those of net_bypass.h. */
bool direct_bypass(void *self, uint32_t slot, kv_slice frame);
void direct_prepare_bypass(void *self, uint32_t slot);

/* As net_client_move, for a connected and a free slot. False: the endpoint has no valid form. */
bool direct_move(void *self, uint32_t from, uint32_t to, const char *text);

/* A new epoll takes the number of one that is shared with a parent. False means errno. */
bool net_replace_epoll(int fd);

static inline struct timespec net_timespec(uint64_t us)
{
    return (struct timespec){.tv_sec = (time_t)(us / KV_US_PER_S),
                             .tv_nsec = (long)(us % KV_US_PER_S) * 1000};
}

static inline uint64_t net_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

#endif
