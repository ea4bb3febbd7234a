/* SPDX-License-Identifier: Apache-2.0 */
/* net: frames between nodes and clients. Moves bytes; knows nothing of what is in them.
 *
 * Model.      A server listens on one port, where everything arrives, and connects to each peer to
 *             send to it. Answers to a client go back the way its frame came. A client connects to
 *             each node. Connections are made, and made anew, without being asked. The bytes are
 *             ZeroMQ's under both transports, so each process chooses for itself (docs/internals/transports.md).
 * Errors.     Sending never blocks: what finds no room, or dies with its connection, is lost, and
 *             all protocols above resend. Whatever strangers send costs at most their connection.
 * Threads.    One thread at a time per object, and after fork only net_client_reopen. With the
 *             direct transport nothing moves outside of the calls: go on waiting and receiving.
 * Ownership.  Inputs are borrowed until the call returns, a received frame until the next receive,
 *             texts until the object is closed. */
#ifndef KV_NET_NET_H
#define KV_NET_NET_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"
#include "multicast/base/limits.h"
#include "multicast/base/status.h"
#include "multicast/net/keys.h"
#include "multicast/net/names.h"

/* Frames that a client keeps for a node that is not connected: several times what it has in flight. */
#define NET_QUEUE_FRAMES_MAX 10000

/* A peer for which more bytes wait is full: enough to keep a fast link busy for an iteration. */
#define NET_FULL_BYTES ((size_t)1024 * 1024)

/* Senders fill a frame only to this size, since nothing overtakes one that has begun to leave. */
#define NET_FRAME_BYTES_WANTED ((size_t)256 * 1024)

enum net_transport {
    NET_TRANSPORT_DEFAULT, /* the one that $KV_TRANSPORT names, or DIRECT */
    NET_TRANSPORT_DIRECT,  /* sockets of our own, in the caller's thread */
    NET_TRANSPORT_ZEROMQ /* libzmq and its threads; it has one priority, and tells no flow or reason */
};

/* The transport called "direct" or "zeromq"; NULL and "" ask $KV_TRANSPORT. False: another name. */
bool net_transport_named(const char *name, enum net_transport *ret);

/* Prompt frames overtake bulk frames that have not begun to leave. Order holds within a priority. */
enum net_priority { NET_PROMPT, NET_BULK };

/* A route leads back to a frame's sender. The transport chooses it, not the sender. An empty route
 * leads nowhere. */
#define NET_ROUTE_BYTES_MAX 32
struct net_route {
    uint8_t size;
    uint8_t bytes[NET_ROUTE_BYTES_MAX];
    /* The caller's notes, which the transport ignores: */
    bool has_epoch;   /* the frame named a cluster id */
    uint16_t version; /* in which it is to be answered */
    uint16_t user;    /* the user who sent the request */
};

/* These flags tell a slow link from a dead one: both are false after a second without traffic. */
struct net_flow {
    bool behind;   /* data sent 200 ms ago is still leaving */
    bool arriving; /* frames from there take their time to come */
};

/* The kernel's statistics for a connection; zero if there is none, or under libzmq. The counts
 * begin again with each connection. */
struct net_quality {
    uint64_t round_trip_us;   /* the shortest of the last minutes */
    uint64_t packets;         /* packets sent with data */
    uint64_t retransmissions; /* resent packets, except those that the peer already had */
};

struct net_counters {
    uint64_t frames_in, frames_out, bytes_in, bytes_out;
    uint64_t dropped_in;  /* messages that are no frames */
    uint64_t dropped_out; /* no room, or not connected */
};

struct net_settings {
    const char *listen; /* an endpoint (names.h); all addresses of a name that this machine has */
    enum net_transport transport;
    void (*report)(const char *line, void *context); /* for the operator's log; may be NULL */
    void *report_context;
    /* The frame for who is turned away for what its key is (NULL: it has none); borrowed until the next call. May be NULL. */
    kv_slice (*refusal)(const char *why, void *context);
    void *refusal_context;
};

struct net_server;

/* Listen; blocks while a name is looked up. STATUS_NETWORK, STATUS_INVALID (the transport): *ret is
 * NULL, *ret_why a fixed text, and errno EADDRNOTAVAIL if the address is another machine's. */
KV_MUST_CHECK enum status net_server_open(const struct net_settings *settings,
                                          struct net_server **ret, const char **ret_why);
void net_server_close(struct net_server **server);

/* The first address listened on, with the real port. */
const char *net_server_endpoint(const struct net_server *server);

/* The address of this machine that the last received frame was sent to; false: not known. */
bool net_server_reached_at(struct net_server *server, struct names_endpoint *ret);

/* Name a peer (1..KV_NODES_MAX) to send to, or its new endpoint. STATUS_NETWORK, STATUS_INVALID:
 * nothing changed. */
KV_MUST_CHECK enum status net_server_connect(struct net_server *server, kv_node_id peer,
                                             const char *endpoint);

/* From now on, relay the connections of clients to connected peers (docs/internals/transports.md). Call it at most
 * once. Not under libzmq. */
void net_server_relay(struct net_server *server, kv_node_id self);

/* Forget a peer: what waits for it is lost. */
void net_server_disconnect(struct net_server *server, kv_node_id peer);

/* The frame that came by this route is a peer's: the bounds on clients do not hold there. False: a
 * fault has cut that way, and the frame is to be taken as lost. */
bool net_server_admit(struct net_server *server, const struct net_route *route, kv_node_id peer);

/* A frame of this peer came by this route. If the peer's host is a name and it is not connected, try
 * the route's source address once, with the peer's port. Not under libzmq. */
void net_server_guess(struct net_server *server, const struct net_route *route, kv_node_id peer);

/* Send one frame to a peer, or to where a request came from; dropped if that is not connected. */
void net_server_send_peer(struct net_server *server, kv_node_id peer, enum net_priority priority,
                          kv_slice frame);
void net_server_send_route(struct net_server *server, const struct net_route *route,
                           enum net_priority priority, kv_slice frame);

/* Bytes that wait in a peer's queues; costs next to nothing. */
size_t net_server_waiting(const struct net_server *server, kv_node_id peer);

/* Like net_server_waiting, but bytes that an injected delay holds back count as sent. */
size_t net_server_backlog(const struct net_server *server, kv_node_id peer);

/* Report how bytes move to and from a peer; may cost a system call. */
struct net_flow net_server_flow(struct net_server *server, kv_node_id peer);

/* Measure the connection to a peer, or that of a route. Each costs a system call. */
struct net_quality net_server_quality(const struct net_server *server, kv_node_id peer);
uint64_t net_server_round_trip_us(const struct net_server *server, const struct net_route *route);

/* Return whether the connection of a route has ended; and whether more answers wait there than it
 * has lately carried in 0.2 s. Both cost next to nothing, and are false under libzmq. */
bool net_server_has_lost(const struct net_server *server, const struct net_route *route);
bool net_server_is_backed_up(const struct net_server *server, const struct net_route *route);

/* Return why a peer is not connected; "" if it is, or if that is not known. */
const char *net_server_why(const struct net_server *server, kv_node_id peer);

/* Return whether a peer's process seems to have ended: its address refuses connections, and its own
 * connection to this server is closed. This costs next to nothing, and is false under libzmq. */
bool net_server_is_gone(const struct net_server *server, kv_node_id peer);

/* The next frame that has arrived. STATUS_END: none at this time. */
KV_MUST_CHECK enum status net_server_receive(struct net_server *server, struct net_route *ret_route,
                                             kv_slice *ret_frame);

/* The caller stops receiving for a while, although more may wait. The next call looks for what has
 * arrived since. Peers come first. */
void net_server_look_again(struct net_server *server);

/* The descriptor that ends a wait from now on; -1: none. Name another one before closing it, unless
 * the server waits no more. */
void net_server_watch(struct net_server *server, int wake_fd);

/* Wait until something can be received, a peer is no longer full, the watched descriptor is readable
 * (then true), or timeout_us has passed. May return early, as for a signal. */
bool net_server_wait(struct net_server *server, uint64_t timeout_us);

struct net_counters net_server_counters(const struct net_server *server);

/* Return whether only this machine can reach the server. */
bool net_server_is_local(const struct net_server *server);

/* Speak TLS with these keys from now on, which are kept; NULL: with nobody. `closed`: and nothing else. Links that do not fit that are
 * ended. False: the transport cannot. */
bool net_server_secure(struct net_server *server, struct keys *keys, bool closed);

/* A connected peer that would refuse these keys, or that they would refuse; else KV_NODE_NONE. */
kv_node_id net_server_would_lose(const struct net_server *server, const struct keys *keys);

/* Return a route's authenticated peer, valid until the next call; nobody if it is plain or gone. */
const struct keys_who *net_server_who(const struct net_server *server,
                                      const struct net_route *route);

/* Count a refusal, and report it once in a minute; the second also sends a last frame and ends the connection. */
void net_server_refuse(struct net_server *server, const struct net_route *route, const char *why);
void net_server_dismiss(struct net_server *server, const struct net_route *route, const char *why,
                        kv_slice frame);
uint64_t net_server_refused(const struct net_server *server); /* those at the handshake included */

/* Report a connection that was meant for another server, and close it within half a second, so that
 * its owner resolves the name again. Until then it is served as before. Not under libzmq. */
void net_server_expire(struct net_server *server, const struct net_route *route, const char *why);

/* The routes of all connections, one by one from *place = 0; false: no more. */
bool net_server_next_route(const struct net_server *server, uint32_t *place, struct net_route *ret);

/* A fault that a test injects between this server and a peer, under any transport. Only cut_in
 * affects incoming frames. Zero is no fault. KV_NODE_NONE stands for all clients. */
struct net_fault {
    bool cut_in, cut_out;
    uint32_t delay_us;
    uint32_t drop_permille;
    uint32_t bytes_per_second;
};

void net_server_fault(struct net_server *server, kv_node_id peer, struct net_fault fault);

/* The faults of all peers from lines like "2 cut_in delay_us=500" or "clients delay_us=500"; false:
 * the text has another form. */
bool net_faults_parse(const char *text, struct net_fault ret[KV_NODES_MAX + 1]);

struct net_client;

/* Slots of a client: one per node, and some for endpoints whose node is not known yet. */
#define NET_CLIENT_SLOTS_MAX (KV_NODES_MAX + 16)

/* STATUS_NETWORK (errno), STATUS_INVALID (the transport): *ret is NULL. */
KV_MUST_CHECK enum status net_client_open(enum net_transport transport, struct net_client **ret);
void net_client_close(struct net_client **client);

/* A forked child connects all slots again, without disturbing its parent. Queued frames are lost.
 * The last received frame and the number of net_client_fd stay. After false (errno), the client
 * must be neither used nor closed. */
bool net_client_reopen(struct net_client *client);

/* Name a node, or its new endpoint. Returns before it is connected: net_client_why tells of that.
 * STATUS_INVALID, STATUS_NETWORK (errno): the slot is free. */
KV_MUST_CHECK enum status net_client_connect(struct net_client *client, uint32_t slot,
                                             const char *endpoint);
void net_client_disconnect(struct net_client *client, uint32_t slot);

/* Let a free slot take over the connection of another one, which becomes free. If that connection
 * ends, the next one goes to `endpoint`. False: the transport cannot, and nothing has changed. */
bool net_client_move(struct net_client *client, uint32_t from, uint32_t to, const char *endpoint);

/* A slot leads to this node, so another slot's server may relay it while its endpoint cannot be
 * reached. Does nothing for a free slot, for KV_NODE_NONE, or under libzmq. */
void net_client_allow_relay(struct net_client *client, uint32_t slot, kv_node_id node);

/* Return a slot's endpoint, or NULL if the slot is free. The text is valid until that changes. */
const char *net_client_endpoint(const struct net_client *client, uint32_t slot);

/* Send one frame; all stay in order. Unlike a server, a client keeps frames for a node that is not
 * connected yet. STATUS_FULL: dropped. */
KV_MUST_CHECK enum status net_client_send(struct net_client *client, uint32_t slot, kv_slice frame);

/* As those of a server. */
bool net_client_is_backed_up(const struct net_client *client, uint32_t slot);
struct net_flow net_client_flow(struct net_client *client, uint32_t slot);
uint64_t net_client_round_trip_us(const struct net_client *client, uint32_t slot);
const char *net_client_why(const struct net_client *client, uint32_t slot);
KV_MUST_CHECK enum status net_client_receive(struct net_client *client, uint32_t *ret_slot,
                                             kv_slice *ret_frame);
void net_client_wait(struct net_client *client, uint64_t timeout_us);

/* Speak only TLS from now on, and only to nodes of the keys' cluster. False: the transport cannot. */
bool net_client_secure(struct net_client *client, struct keys *keys);

/* Return whether a slot is not connected because of a failure, and not merely still connecting. */
bool net_client_has_failed(const struct net_client *client, uint32_t slot);

/* Return whether a slot's address refuses connections, and no relay reaches its node. */
bool net_client_is_gone(const struct net_client *client, uint32_t slot);

/* Return whether the failure in net_client_why is that the peer did not prove to be such a node. */
bool net_client_distrusts(const struct net_client *client, uint32_t slot);

/* A descriptor that becomes readable when net_client_receive has something to do. Receive until
 * STATUS_END after that, and after sending. */
int net_client_fd(struct net_client *client);

#endif
