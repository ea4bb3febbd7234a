/* SPDX-License-Identifier: Apache-2.0 */
/* node_port: the calls that an application makes through its replica, on the node's thread, while
 * one of its callbacks (node_application.h) runs. */
#ifndef MULTICAST_NODE_NODE_PORT_H
#define MULTICAST_NODE_NODE_PORT_H

#include "multicast/admission/reasons.h"
#include "multicast/node/base/node_memory.h"
#include "multicast/node/base/node_slice.h"
#include "multicast/order/order.h"

struct wire_directory;
struct wire_programs;
struct wire_users;
struct node;
struct node_member;

struct node_answer {
    kv_message_id id;
    kv_timestamp timestamp;
    kv_index index;
    kv_slice body;
};

struct node_read_answer {
    uint64_t token;
    kv_timestamp timestamp; /* timestamp of the last message that the read has seen */
    kv_slice body;
    /* The answer holds only if this replica still led at that time. Zero means at the read's
     * arrival. */
    kv_instant leads_at;
    uint64_t work;   /* The read has cost this beyond its bytes and those of its answer. */
    uint64_t run_us; /* The application's own threads have worked on the read for this long. */
    bool is_early;   /* A stale read has no answer until no command waits for a slice. */
};

/* [mesh.md, ME7] A replica that has lost its leader stays silent for NODE_DEFER_US. That is longer
 * than any leader's execution barrier, which lasts four of these round trips at most. */
#define NODE_PORT_ROUND_TRIP_US_MAX 400000
#define NODE_DEFER_US               (UINT64_C(5) * NODE_PORT_ROUND_TRIP_US_MAX)

/* A port gives a callback its replica at this moment. It is valid while the callback runs. */
struct node_port {
    struct node *node;
    struct node_member *member;
    kv_instant now;
    bool leads;
    bool lacks_space;                       /* the node will soon refuse writes */
    uint64_t position;                      /* position of the application's last delivery */
    kv_epoch epoch;                         /* the cluster's id, as the node knows it */
    const struct wire_directory *directory; /* the node's copy of the cluster map */
    const struct wire_users *users;         /* the node's table of users, which changes in place */
    kv_clock users_at;                      /* the node has seen its changes since then */
    const struct wire_programs *programs;   /* the node's Lua programs; NULL before the first */
    const struct wire_config *members;      /* the replicas of the group */
    kv_group_set silent;                    /* node_port_submit refuses messages to these groups */
    kv_group_set failed;    /* groups that seem to be down; empty unless the replica leads */
    uint64_t round_trip_us; /* longest round trip between any nodes, up to the limit above */
    /* These limit the effect of the callback, if the application chooses to obey them. */
    const struct node_slice *slice;
    const int64_t *answer_bytes_left;
};

/* Inputs are borrowed until the call returns. */

/* Answer a message, if somebody waits for it here. */
void node_port_answer(const struct node_port *port, const struct node_answer *answer);

/* Return what the node knows of the client that waits here for a message; all zero if none does. */
struct node_caller {
    kv_instant heard_at; /* when the request last came */
    bool has_given_up;   /* The request then had no time left. */
    bool is_cut_off;     /* The connection has closed. */
};
struct node_caller node_port_caller(const struct node_port *port, kv_message_id id);

/* Return what has become of a write that the application has made wait. */
enum node_write_state {
    NODE_WRITE_GONE, /* The write was refused, or its connection has closed. */
    NODE_WRITE_WAITS,
    NODE_WRITE_LOGGED, /* The write is in the log, and not delivered. */
    NODE_WRITE_DELIVERED
};
enum node_write_state node_port_find_write(const struct node_port *port, kv_message_id id);

/* Return the time that an entry would get now, if the log were empty. */
kv_clock node_port_time(const struct node_port *port);

/* Return whether the node refuses writes for lack of space. */
bool node_port_refuses_writes(const struct node_port *port);
/* Return whether the node serves only callers with a certificate. */
bool node_port_requires_keys(const struct node_port *port);

/* Drop the waiters of a message that is finished here, and that another group answers. */
void node_port_dismiss(const struct node_port *port, kv_message_id id);
void node_port_answer_read(const struct node_port *port, const struct node_read_answer *answer);
/* The body is not a valid read. */
void node_port_refuse_read(const struct node_port *port, uint64_t token);
/* The read cannot be answered yet, so its client sends it again after a pause. */
void node_port_defer_read(const struct node_port *port, uint64_t token);
/* If a running read is a resend of the running read `first`, end it unanswered, and return true. */
bool node_port_drop_copy(const struct node_port *port, uint64_t token, uint64_t first);
void node_port_refuse_stuck_read(const struct node_port *port, uint64_t token, kv_slice why);

/* Give back a read that has waited, and whose answer has no room in this iteration. It comes
 * again. */
void node_port_return_read(const struct node_port *port, uint64_t token);

/* Deduct work from slice->work_left. `lag` is 0 unless commands wait for more. Then it is about the
 * memory that they take, and a NODE_EVENT_TICK comes when there is more. */
void node_port_spend(const struct node_port *port, uint64_t work, uint64_t lag);

/* Note since when the application's own threads have had work left that the leader has finished,
 * or 0 if they have none. That counts as lag. If they are merely `crowded`, the leader may be so
 * too, and that counts only until the replica has caught up after its start. */
void node_port_note_backlog(const struct node_port *port, kv_instant since, bool is_crowded);

/* Note that the application's own threads have run something for a request. The time counts as the
 * execution of that message, if it waits here. */
struct node_run {
    kv_message_id id;
    kv_slice name;
    uint64_t took_ns;
    kv_slice error; /* empty: none */
};
void node_port_note_run(const struct node_port *port, const struct node_run *run);

/* Return whether another replica has lately reported that it lags, or has a full disk. */
bool node_port_has_lagging_peer(const struct node_port *port);

/* Note that a large entry with so many keys has been delivered. */
void node_port_count_keys(const struct node_port *port, uint64_t keys);

/* Return the longest round trip between any nodes, or to the client of this read if that is
 * longer. */
uint64_t node_port_read_round_trip_us(const struct node_port *port, uint64_t token);

struct node_log_marks {
    kv_index last;      /* including uncommitted entries */
    kv_index delivered; /* All messages up to here are delivered. */
};
struct node_log_marks node_port_log_marks(const struct node_port *port);

/* Send a SIGNAL, SIGNAL_REQUEST, SIGNAL_ACK or FORWARD to `to` if that is set, or else to the
 * leader or all replicas of its group. Sender and speaker are filled in. The message may be
 * lost. */
void node_port_send(const struct node_port *port, const struct wire_message *message,
                    bool everyone);

/* Log what another group has told, or order a message. Either may fail silently: the application
 * sees what is committed. */
void node_port_append(const struct node_port *port, const struct order_remote *remote);
void node_port_submit(const struct node_port *port, const struct order_submit *submit);

/* Offer the writes that were NODE_HELD or NODE_PAUSED with this wait again, in their order. */
void node_port_resume(const struct node_port *port, struct admit_wait wait);

/* Tell the followers of the commit index now, and not with the next entries, because the leader
 * waits for them to deliver what it has. */
void node_port_announce(const struct node_port *port);

/* Return an eventfd for the application's own threads. A write to it wakes the node. */
int node_port_bell(const struct node_port *port);

/* Return how the node divides its memory limit among the partitions that it has now. */
struct node_memory node_memory_of(const struct node *node);

/* Return the node's Lua programs as they are now, or NULL before the first. */
const struct wire_programs *node_programs_of(const struct node *node);

/* [clocks.md, CK2] Return the wall time for timestamps and expiry. */
kv_clock node_wall_time(const struct node *node);

#endif
