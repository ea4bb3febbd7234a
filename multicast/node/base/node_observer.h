/* SPDX-License-Identifier: Apache-2.0 */
/* node_observer: what a node shows to the program that runs it, for metrics, logs and traces
 * (oracle/kvd/monitor).
 *
 * Nothing that is observed reaches a log or a state. A node without an observer reads no clock for
 * it.
 *
 * Threads.   Only the node's thread calls the callbacks and the functions below. Callbacks
 *            never block.
 * Ownership. Inputs are borrowed until the call returns. */
#ifndef MULTICAST_NODE_NODE_OBSERVER_H
#define MULTICAST_NODE_NODE_OBSERVER_H

#include "multicast/admission/reasons.h"
#include "multicast/base/problem.h"
#include "multicast/net/net.h"
#include "multicast/config/node_config.h"
#include "multicast/wire/message.h"

struct node;
struct node_run;

enum node_severity { NODE_ERROR, NODE_WARN, NODE_INFO, NODE_DEBUG };

/* X(NAME, "name") The phases of a request, from the iteration that received it to its answer:
 *   ordering   until the request is delivered, or a read has its turn; without `sync`
 *   sync       the time that this node spent in syncs of its log meanwhile
 *   waiting    from then until its turn, for locks, earlier commands, other groups' votes or a
 *              thread
 *   execution  the step of the application that answered it, and its runs on other threads
 *   queue      before all those, in the admission queue; it is last because it was added last */
#define NODE_PHASE_MAP(X)                                                                          \
    X(ORDERING, "ordering")                                                                        \
    X(SYNC, "sync") X(WAITING, "waiting") X(EXECUTION, "execution") X(QUEUE, "queue")

enum node_phase {
#define X(NAME, name) NODE_PHASE_##NAME,
    NODE_PHASE_MAP(X)
#undef X
        NODE_PHASES
};

/* This many bytes are enough to recognise a key. Each request in progress carries them. */
#define NODE_LABEL_KEY_BYTES 45

/* A label holds what the observer needs to know of a request when it is answered. */
struct node_label {
    uint32_t name;           /* a hash of the name of what the request runs; 0: nothing */
    uint16_t key_size;       /* size of the whole key */
    struct wire_tally tally; /* The node sets this to the request's. */
    uint8_t kind;
    uint8_t count;        /* the request stands for so many operations */
    bool patient;         /* the request has asked to wait, so waiting does not make it slow */
    uint8_t queue_reason; /* The node sets this enum admit_reason, the main one of the wait. */
    bool is_for_oracle;   /* The node sets this if the request is ordered by the oracle alone. */
    uint8_t key[NODE_LABEL_KEY_BYTES];
};

/* X(NAME, "name") A command passes these stations at a replica. */
#define NODE_STATION_MAP(X)                                                                        \
    X(RECEIVED, "received")                                                                        \
    X(LOGGED, "logged")                                                                            \
    X(DELIVERED, "delivered")                                                                      \
    X(VOTE_SENT, "vote sent")                                                                      \
    X(VOTE_HEARD, "vote heard") X(TURNED_AWAY, "turned away") X(ANSWERED, "answered")

enum node_station {
#define X(NAME, name) NODE_STATION_##NAME,
    NODE_STATION_MAP(X)
#undef X
};

struct node_passage {
    enum node_station station;
    kv_group_id group;
    kv_message_id id;
    kv_slice body;                 /* empty if the body is not at hand */
    const struct net_route *route; /* set for RECEIVED, and otherwise NULL */
};

#define NODE_SAMPLE_PAUSE_US 500000

struct wire_homes;

/* A sample has a request that has been begun, and all work since the last sample
 * (admission.h). */
struct node_begun {
    kv_group_id group;
    uint16_t user;
    kv_slice body;
    uint64_t work;
    const struct wire_homes *homes; /* the node's copy */
    struct wire_tally tally;
    uint64_t own_work; /* The meter sets this to the work of the request alone. */
};

/* This is the first field of the observer's own struct. All callbacks are required. */
struct node_observer {
    void (*log)(struct node_observer *self, enum node_severity severity, const char *lines);
    /* The start waits for other nodes, as the text says; "": it waits no more. */
    void (*waits)(struct node_observer *self, const char *text);
    /* The node calls this after each iteration: at least ten times a second, unless it hangs. */
    void (*turn)(struct node_observer *self, struct node *node, kv_instant now);
    /* The body may be malformed. */
    void (*label)(struct node_observer *self, kv_slice body, struct node_label *ret);
    void (*ran)(struct node_observer *self, const struct node_run *run);
    void (*answered)(struct node_observer *self, kv_group_id group, const struct node_label *label,
                     const uint64_t phases_us[NODE_PHASES], kv_slice answer);
    /* Return how much work is to pass before the next sample. After NODE_SAMPLE_PAUSE_US without
     * one, the next request is sampled anyway, and stands only for itself. */
    uint64_t (*sampled)(struct node_observer *self, const struct node_begun *sample);
    void (*turned_away)(struct node_observer *self, enum wire_outcome outcome);
    void (*synced)(struct node_observer *self, uint64_t took_us);
    /* The node calls this only while `traces` is set. */
    void (*passed)(struct node_observer *self, const struct node_passage *passage);
    /* Append the answer to an admin's question. Return what the audit entry is to say of it, as a
     * fixed text, or NULL. */
    const char *(*inspect)(struct node_observer *self, struct node *node,
                           const struct net_route *route, kv_slice question, struct kv_buffer *ret);
    /* Append notes for a status, by node_note. */
    void (*notes)(const struct node_observer *self, struct kv_buffer *ret);
    bool traces;
};

/* These facts describe another node's replicas that lag, in groups that this node leads. The bytes
 * are those of snapshots and log entries; those of entries are estimates. */
struct node_catch_up_facts {
    kv_node_id node; /* none if no replica lags */
    kv_group_set groups;
    uint64_t done_bytes, left_bytes, bytes_per_second;
};

/* These facts describe the link to another node (node_mesh.h). */
struct node_link_facts {
    kv_node_id node; /* none: there is no such peer */
    bool bad;
    uint64_t round_trip_us; /* 0: not known */
    uint64_t retransmissions;
};

#define NODE_FACTS_DIRECTORY_BYTES 256

/* These facts describe a node at one moment. They point only to fixed texts, so a copy may go to
 * another thread. Counts are since the node was opened. */
struct node_facts {
    kv_node_id node;
    char endpoint[WIRE_ENDPOINT_BYTES_MAX];     /* the address for clients on the node's machine */
    char directory[NODE_FACTS_DIRECTORY_BYTES]; /* data directory, truncated if too long */
    enum node_security security;
    bool stopping;
    bool problems[PROBLEMS];
    uint16_t level, level_max;
    uint64_t disk_free_bytes, reserve_bytes;
    uint64_t log_written_bytes, log_held_bytes, log_held_bytes_max, log_kept_bytes;
    uint64_t received_bytes, sent_bytes, frames_dropped, refusals;
    uint64_t key_ends_s; /* Unix time when the certificate expires; 0 if there is none */
    uint64_t peers_unreachable, workers;
    struct node_queue_facts {
        uint64_t bytes, refusals;
        uint64_t delay_us;  /* the longest wait that ended in the last second */
        uint64_t lasted_us; /* for this long, each second has had a long wait */
        const char *limit;  /* the cause of those waits (node_limit.h), or NULL without any */
    } queue;
    uint32_t member_count;
    struct node_member_facts {
        struct wire_member_status status;
        uint64_t backup_us, lead_us;
        uint64_t views, view_bytes, view_idle_drops, view_limit_drops;
        uint64_t held_results, missed_results, answered_calls, deferred_calls;
        uint64_t voters, buckets, checkpoints, log_bytes_since_checkpoint;
        uint64_t state_bytes, state_free_bytes, state_bytes_max, compactions;
        uint64_t buckets_arriving, buckets_leaving; /* moves that are wanted and not yet done */
        const char *suspension; /* the reason to wait for an operator, or NULL */
        /* An operator waits for a compaction; the last compaction had no room. */
        bool compacting, compaction_failed;
    } members[KV_GROUPS_MAX];
    struct node_catch_up_facts catch_up[KV_NODES_MAX + 1]; /* indexed by node id */
    struct node_link_facts links[KV_NODES_MAX + 1];        /* indexed by node id */
    uint64_t election_timeout_us;
};

void node_facts(struct node *node, struct node_facts *ret);

/* Return the node's settings with the defaults filled in, and its cluster file as last read. Both
 * are valid until the next iteration. */
const struct node_settings *node_settings_in_force(const struct node *node);
const struct net_server *node_server(const struct node *node);
const struct node_config *node_file_in_force(const struct node *node);

/* Return the name of a sample's user, which is valid until the next iteration. */
kv_slice node_user_name(const struct node *node, uint16_t user);

/* An inspection comes from an admin or from a gateway. The first function returns the gateway's
 * user, or nothing for an admin. The second returns whether it is an admin, and otherwise refuses
 * the inspection. */
kv_slice node_inspecting_gateway(const struct node *node, const struct net_route *route);
bool node_require_admin(struct node *node, const struct net_route *route);

/* Set whether the cores log their decisions, as NODE_DEBUG. */
void node_set_debug(struct node *node, bool on);

/* Have every replica write a checkpoint, and compact it. */
void node_want_compaction(struct node *node);

/* Stop holding the feature level back. */
void node_release_level(struct node *node);

#endif
