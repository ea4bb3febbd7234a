/* SPDX-License-Identifier: Apache-2.0 */
/* link_internal: what the files of the links share. */
#ifndef KV_NET_LINK_INTERNAL_H
#define KV_NET_LINK_INTERNAL_H

#include <sys/queue.h>

#include "multicast/base/assert.h"
#include "multicast/base/prng.h"
#include "multicast/net/link.h"
#include "multicast/net/net_internal.h"
#include "multicast/net/pump.h"
#include "multicast/net/tls.h"
#include "multicast/net/zmtp.h"

/* Bytes of one read: a link's share before the next one has its turn. */
#define LINK_READ_BYTES ((size_t)128 * 1024)

/* A link on which no byte has moved for so long is not slow but stuck: TCP has tried twice by
 * then. */
#define LINK_STALL_US KV_US_PER_S

/* Strangers that are told of in one minute: a scan from many addresses must not fill the log. */
#define LINK_STRANGERS_MAX 64

/* Connections that a node relays: with two descriptors each, half of the usual limit. */
#define LINK_TUNNELS_MAX   256

#define LINK_SOCKET_EVENTS (EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET)

/* Life of a link. One that is accepted begins with SHAKE or HELLO, and is FREE after any failure.
 *
 *   PAUSE   -> NAME     [begin_round]     its host is a name; else on to CONNECT
 *   NAME    -> CONNECT  [on_name]         there are addresses
 *   CONNECT -> SHAKE    [on_connected]    TCP is connected, and there are keys; else on to HELLO
 *   CONNECT -> RELAY    [on_dialed]       it leads to a relay; after its answer, as from CONNECT
 *   SHAKE   -> HELLO    [link_say_hello]  the other side is known, or plain; greeting and READY
 *                                         leave
 *   HELLO   -> OPEN     [link_on_ready]   the other side's READY is there; frames may leave
 *   OPEN    -> DISMISSED [link_dismiss]   accepted, and not wanted
 *   any     -> CONNECT  [link_fail]       another address is left in this round
 *   any     -> PAUSE    [link_fail]       none is */
enum link_state {
    LINK_FREE,
    LINK_PAUSE,
    LINK_NAME,
    LINK_CONNECT,
    LINK_RELAY,
    LINK_SHAKE,
    LINK_HELLO,
    LINK_OPEN,
    LINK_DISMISSED
};

/* The state of a link's input, including what keeps it from being read. */
enum link_input {
    LINK_INPUT_NONE,
    LINK_INPUT_READY,  /* in the set's `ready` */
    LINK_INPUT_PARKED, /* in the set's `parked`: there is no memory for its frame */
    LINK_INPUT_QUEUED, /* in the set's `queued`: handshakes take turns */
    LINK_INPUT_HELD    /* the peer must read its answers first */
};

/* Bytes that the kernel has not taken yet: a frame with its head, or a command. */
struct link_frame {
    struct link_frame *next;
    size_t size, sent;
    uint8_t bytes[];
};

/* In the order in which they leave; the first holds at most the one frame that has begun to. */
enum link_priority { LINK_BEGUN, LINK_PROMPT, LINK_BULK, LINK_PRIORITIES };

struct link_queue {
    struct link_frame *first, *last;
};

struct link_output {
    struct link_queue queues[LINK_PRIORITIES];
    size_t bytes; /* memory used by the queues */
    uint32_t frames;
    /* Bytes of this connection: given to the link, to the kernel, and confirmed by the other host
     * as far as we have asked. */
    uint64_t given, written, confirmed;
    uint64_t confirmed_us;
    uint64_t period;          /* time in halves of NET_BEHIND_US */
    uint64_t given_before[2]; /* when that period began, and the one before it */
    struct net_pace pace;
};

/* The state that only outgoing links have. */
struct link_target {
    uint32_t slot;
    struct names_endpoint endpoint;
    struct names_lookup *lookup;
    struct names_addresses addresses;
    uint32_t tried;    /* addresses tried in this round */
    uint64_t pause_us; /* behind the last round; 0: none has failed since the link was open */
    const char *why;
    bool plain;                /* the next connection does without TLS */
    union names_address guess; /* the last one of link_guess */
    bool guess_waits;          /* `guess` has not been tried yet */
    bool guessing;             /* this round tries it instead of the name */
    kv_node_id node;           /* to ask a relay for; none: it uses no relay */
    bool relaying;             /* this round has gone on to a relay */
    bool answered;             /* in this round, an address has accepted a connection */
    bool met_refusal;          /* in this round, an address has refused one */
    bool refused;              /* the result of link_is_refused */
    uint64_t probe_for;        /* in a probe, the id of the relayed link; otherwise 0 */
    char distrust[TLS_WHY_BYTES];
};

struct link {
    struct link_set *set;
    struct link_target *target; /* NULL: accepted */
    uint32_t place;
    uint32_t generation; /* counts connections: places and descriptors are used again */
    int fd;
    struct tls *tls;           /* NULL: plain, or not known yet */
    uint32_t steps;            /* times that bytes of the handshake have come */
    struct pump_socket *lent;  /* NULL: the loop reads and writes the socket itself */
    struct pump_socket *ahead; /* was lent, and may have input that precedes the socket's */
    uint32_t mark;             /* the state of pumps_advise */
    enum link_state state;
    enum link_input input;
    bool hung_up; /* so a short read does not mean that nothing more is to be learnt */
    bool trusted;
    bool expires;
    bool screened;          /* the first bytes have been checked for a preface */
    uint32_t buffer_bytes;  /* the state of socket_buffer_fit */
    uint32_t reserved;      /* this link's share of the set's unfinished_bytes */
    uint64_t due_us;        /* when its state has lasted too long */
    uint64_t read_us;       /* when bytes came last */
    uint64_t unfinished_us; /* since when no read has ended with a frame; 0: the last one did */
    uint64_t note;          /* net_note.h */
    struct zmtp_reader reader;
    struct link_output output;
    TAILQ_ENTRY(link) by_state;
    TAILQ_ENTRY(link) by_input;
};

TAILQ_HEAD(link_list, link);

struct link_set {
    struct link_settings settings;
    struct kv_prng prng;
    int epoll_fd, timer_fd, wake_fd;
    bool coarse;       /* there is no epoll_pwait2 */
    bool looked;       /* at the epoll, since a receive has found nothing */
    bool relieved;     /* a link has stopped being full */
    uint32_t reads;    /* reads since the last poll */
    uint64_t now_us;   /* time of the last poll */
    uint64_t timer_us; /* when the timer goes off; UINT64_MAX: never */

    struct link **links; /* by place */
    uint32_t link_count, link_capacity;
    struct link_list unused, made, greeting, accepted; /* by_state: each link is in one */
    struct link_list ready, parked, queued;            /* by_input */
    uint32_t greeting_count;
    size_t waiting_bytes, unfinished_bytes;

    struct link *reading; /* whose bytes `input` has; NULL: all are used */
    kv_slice input;
    uint8_t *buffer; /* holds LINK_READ_BYTES */
    void *handed;    /* memory of the last frame, if it was not in the buffer */

    struct keys *keys; /* NULL: all links are plain */
    bool closed;       /* none is */
    uint8_t *opened;   /* the decrypted contents of `buffer` */
    uint64_t shake_us; /* no step of a handshake before */
    uint64_t refused;

    struct pumps *pumps; /* NULL: there are no I/O threads */

    struct link_relay *relay;       /* NULL: it relays nothing */
    union names_address last_relay; /* that has served one of its links */

    int listeners[NAMES_ADDRESSES_MAX];
    uint32_t listener_count;
    uint64_t accept_us; /* accepting pauses until then; 0: it does not */
    uint64_t fit_us;    /* when the clients' buffers are fitted to the memory limit; 0: never */
    uint64_t expire_us; /* when the links that expire are closed; 0: there are none */
    struct link_stranger {
        uint64_t digest; /* hash of the logged line */
        uint64_t quiet_until_us;
    } strangers[LINK_STRANGERS_MAX];
};

/* The ids of epoll events other than links, whose ids are higher because they hold a generation.
 * The listeners' ids come before these, and those of further tunnels after. */
enum { LINK_ID_TIMER = NAMES_ADDRESSES_MAX, LINK_ID_WAKE, LINK_ID_PUMPS, LINK_ID_TUNNEL };

/* link.c: the life of a link. `why` is a fixed text. */
struct link *link_of_id(const struct link_set *set, uint64_t id); /* in any state, or NULL */
void link_set_state(struct link *link, enum link_state state,
                    uint64_t time_us);  /* for so long; 0: for ever */
bool link_say_hello(struct link *link); /* false: it has failed */
void link_on_event(struct link *link, uint32_t events);
void link_on_ready(struct link *link);
void link_on_time(struct link *link);
void link_fail(struct link *link, const char *why);
void link_redial(struct link *link);
const char *link_error_text(int error);
int link_dial(
    const union names_address *address); /* a socket that is connecting, or -1 and errno */

/* link_relay.c. Two of them may end the link, and return true only if its handshake can go on:
 * `take_answer` in the state RELAY, and `screen` for the first bytes of an accepted link. */
bool link_peer_address(int fd, union names_address *ret); /* false: it is not connected */
bool link_relay_choose(struct link *link, union names_address *ret); /* false: there is none */
bool link_relay_send_preface(int fd, kv_node_id node);
bool link_relay_take_answer(struct link *link);
bool link_relay_screen(struct link *link);
void link_relay_on_event(struct link_set *set, uint32_t place);
void link_relay_close(struct link_set *set);

/* link_secure.c: bytes have come in SHAKE; the next step; the next of those that wait; dismiss for
 * its key (NULL: it has none). */
void link_shake(struct link *link);
void link_step_tls(struct link *link);
void link_shake_on_time(struct link_set *set);
void link_turn_away(struct link *link, const char *why);

/* link_quality.c: return whether the other side has no room, because its program does not read. */
bool link_receiver_is_full(const struct link *link);

/* link_read.c */
void link_note_input(struct link *link, enum link_input input);
void link_forget_input(struct link *link);
void link_cut_stalled(struct link_set *set);

/* link_write.c: the first two may fail the link. */
bool link_write(struct link *link, enum link_priority priority, kv_slice head, kv_slice body);
void link_write_on(struct link *link);
void link_forget_output(struct link *link);
/* As sendmsg, on any thread that has the socket; and queue what an I/O thread has not sent. */
ssize_t link_send_parts(const struct link *link, struct iovec *parts, size_t count);
void link_keep_unsent(struct link *link, kv_slice bytes);
/* Fail the fullest links while all queues together exceed their limit. */
void link_set_keep_limit(struct link_set *set);

/* link_lend.c: lend or take back a link that is being used, in a set with threads; take it back
 * if it is lent; the threads have rung. None of them fails a link. */
void link_follow_crowd(struct link *link);
void link_take_back(struct link *link);
void link_set_on_news(struct link_set *set);

/* link_accept.c */
bool link_has_descriptors(int any);
void link_accept(struct link_set *set, int listener);
void link_accept_on_time(struct link_set *set);
void link_report_stranger(const struct link *link, const char *why);

/* link_set.c: add to the epoll (false: errno); have the timer go off by then; handle what has
 * happened, without waiting. */
bool link_set_add(struct link_set *set, int fd, uint32_t events, uint64_t id);
void link_set_wake_at(struct link_set *set, uint64_t at_us);
void link_set_look(struct link_set *set);

#endif
