/* SPDX-License-Identifier: Apache-2.0 */
/* link: TCP connections that speak ZMTP, driven by the thread that uses them.
 *
 * Model.      A set has one epoll, one timer and one buffer to read into. A link is either made by
 *             us, and then made anew until it is closed, or accepted, and then gone with its
 *             connection. Connecting, accepting and writing on happen inside of wait and receive.
 * Errors.     No failure of a connection is a failure of a call: link_why tells of it.
 * Threads.    One thread at a time per set.
 * Ownership.  The set owns its links. One that we made is valid until link_close; an accepted one
 *             until the next call, so keep its id. A received frame is valid until the next
 *             receive, even if its link dies. */
#ifndef KV_NET_LINK_H
#define KV_NET_LINK_H

#include "multicast/net/net.h"

struct link;
struct link_set;
struct pumps;

struct link_settings {
    size_t made_bytes_max;       /* limit on a made link's queue; further frames are dropped */
    size_t accepted_bytes_max;   /* limit on an accepted link's queue */
    size_t answer_bytes_max;     /* an accepted link on which more wait is not read */
    size_t waiting_bytes_max;    /* on all links; beyond it the one with the most is cut */
    size_t unfinished_bytes_max; /* limit on clients' partial frames; further ones wait */
    uint32_t handshakes_max;     /* limit for accepted links; beyond it the oldest is closed */
    uint64_t patience_us;        /* with a handshake, and with a stalled frame while others wait */
    bool keeps_frames;           /* for a link that is not connected, instead of dropping them */
    uint64_t *dropped_in;        /* counts messages that are no frames; may be NULL */
    void (*report)(const char *line, void *context); /* logs unknown peers; may be NULL */
    void *report_context;
    bool slots_are_nodes; /* a link that we make has to show the certificate of that one */
    kv_slice (*refusal)(const char *why, void *context); /* as in net_settings */
    void *refusal_context;
};

/* Those of a node. */
struct link_settings link_settings_default(void);

/* NULL: errno. */
struct link_set *link_set_new(const struct link_settings *settings);
void link_set_destroy(struct link_set **set);

/* Accept connections at one more address, up to NAMES_ADDRESSES_MAX. Its port, or -1 and errno. */
int link_set_listen(struct link_set *set, const union names_address *address);

/* The link of the next frame that has arrived; NULL: none at this time. */
struct link *link_set_receive(struct link_set *set, kv_slice *ret_frame);

/* As net_server_look_again, net_server_watch, net_server_wait and net_client_fd. */
void link_set_look_again(struct link_set *set);
void link_set_watch(struct link_set *set, int wake_fd);
bool link_set_wait(struct link_set *set, uint64_t timeout_us);
int link_set_fd(const struct link_set *set);

/* As net_server_start_threads; and the threads, or NULL if there are none. */
void link_set_start_threads(struct link_set *set, uint32_t count);
struct pumps *link_set_threads(const struct link_set *set);

/* This is net_client_reopen, for a set that accepts no links. */
bool link_set_reopen(struct link_set *set);

/* Make a link; `slot` is the caller's name for it. */
struct link *link_connect(struct link_set *set, const struct names_endpoint *endpoint,
                          uint32_t slot);

/* Take over a connected stream socket that does not block, as if it had been accepted. */
void link_adopt(struct link_set *set, int fd);

/* End a link; what waits on it is lost. */
void link_close(struct link *link);

/* The name of a link's present connection, never 0; and the open link of that name, or NULL. */
uint64_t link_id(const struct link *link);
struct link *link_find(const struct link_set *set, uint64_t id);

/* Return whether we made the link, and if so, set its slot. */
bool link_is_made(const struct link *link, uint32_t *ret_slot);

/* Return the link's socket, or -1 if it has none now. */
int link_socket(const struct link *link);

/* Mark an accepted link as a node's. Such a link is read however many frames clients have begun. */
void link_trust(struct link *link, bool trusted);

struct net_quality link_quality(const struct link *link);

/* A link that was made keeps its connection, and has this slot and endpoint from now on. */
void link_reassign(struct link *link, const struct names_endpoint *endpoint, uint32_t slot);

/* The other side is known to be back: do not pause before the next attempt. */
void link_hurry(struct link *link);

/* As net_server_guess, for a link that we made. */
void link_guess(struct link *link, const struct link *accepted);

/* As net_server_relay and net_client_allow_relay. */
void link_set_relay(struct link_set *set, kv_node_id self);
void link_allow_relay(struct link *link, kv_node_id node);

/* Send a frame; only what the kernel does not take at once is copied. False: dropped. */
bool link_send(struct link *link, enum net_priority priority, kv_slice frame);

/* Return whether so many answers wait on an accepted link that it is not read any more. */
bool link_is_backed_up(const struct link *link);

/* As net_server_waiting, net_server_is_backed_up, struct net_flow and net_server_why. */
size_t link_waiting(const struct link *link);
bool link_is_congested(struct link *link);
bool link_is_behind(struct link *link);
bool link_is_arriving(const struct link *link);
const char *link_why(const struct link *link);
bool link_has_failed(const struct link *link);

/* Return whether a link that we make was refused in its last round of attempts, and neither an
 * address nor a relay has accepted it since that round began. */
bool link_is_refused(const struct link *link);

/* As net_server_secure, net_server_would_lose, net_server_who (takes NULL), net_server_dismiss,
 * net_server_refuse and net_server_refused. */
void link_set_secure(struct link_set *set, struct keys *keys, bool closed);
kv_node_id link_set_would_lose(const struct link_set *set, const struct keys *keys);
const struct keys_who *link_who(const struct link *link);
uint64_t *link_note(struct link *link);
void link_dismiss(struct link *link, const char *why, kv_slice frame);
void link_report_refusal(const struct link *link, const char *why, const char *consequence);
uint64_t link_set_refused(const struct link_set *set);

/* As net_server_expire, for an open link that was accepted. */
void link_expire(struct link *link, const char *why);

/* End the connection of a link that we made, for a reason that will not pass by itself; and whether
 * that is why it is not open. */
void link_distrust(struct link *link, const char *why);
bool link_is_distrusted(const struct link *link);

/* The open links that were accepted, one by one from *place = 0; then NULL. */
struct link *link_next_accepted(const struct link_set *set, uint32_t *place);

#endif
