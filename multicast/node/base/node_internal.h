/* SPDX-License-Identifier: Apache-2.0 */
/* node_internal: what the files of the driver share. */
#ifndef KV_NODE_INTERNAL_H
#define KV_NODE_INTERNAL_H

#include "multicast/base/assert.h"
#include "multicast/base/problem.h"
#include "multicast/log/log.h"
#include "multicast/net/net.h"
#include "multicast/node/node.h"
#include "multicast/node/storage/node_backup.h"
#include "multicast/node/storage/node_backup_files.h"
#include "multicast/node/storage/node_catch_up.h"
#include "multicast/node/storage/node_checkpoint.h"
#include "multicast/node/storage/node_keep.h"
#include "multicast/node/storage/node_compact.h"
#include "multicast/node/membership/node_compare.h"
#include "multicast/node/base/node_crew.h"
#include "multicast/node/base/node_fetch.h"
#include "multicast/node/serve/node_requests.h"
#include "multicast/node/serve/node_admission.h"
#include "multicast/node/auth/node_auth.h"
#include "multicast/node/membership/node_directory.h"
#include "multicast/node/membership/node_suspension.h"
#include "multicast/node/membership/node_level.h"
#include "multicast/node/membership/node_links.h"
#include "multicast/node/membership/node_bootstrap.h"
#include "multicast/node/base/node_load.h"
#include "multicast/node/base/node_outbox.h"
#include "multicast/node/base/node_pace.h"
#include "multicast/node/membership/node_peers.h"
#include "multicast/node/membership/node_pings.h"
#include "multicast/node/storage/node_records.h"
#include "multicast/node/storage/node_retention.h"
#include "multicast/node/storage/node_space.h"
#include "multicast/node/storage/node_staging.h"
#include "multicast/node/storage/node_transfer.h"
#include "multicast/node/storage/node_writer.h"
#include "multicast/node/membership/node_balance.h"
#include "multicast/node/base/node_sync.h"
#include "multicast/node/base/node_waiters.h"
#include "multicast/node/serve/node_watch.h"
#include "multicast/order/order.h"

/* Reads of one member that await confirmation or delivery: as many as its raft takes. */
#define NODE_READS_MAX RAFT_READS_MAX

/* A read that waits for messages to several groups gives up after this time, or with its client. */
#define NODE_READ_WAIT_US 30000000

/* Bytes of a path, with its final NUL. */
#define NODE_PATH_BYTES 4096

/* About what an entry takes on a link or in the log beside its body. */
#define NODE_ENTRY_HEAD_BYTES 48

/* One group's member on this node. */
struct node_member {
    kv_group_id group;
    struct order *order;
    struct order_effects effects;
    struct order_effects handled; /* being carried out: what follows from it goes into `effects` */
    struct node_application application;
    struct trace *trace; /* owned; the cores borrow it, and members move */
    uint64_t directed;   /* names the directory that it has been told of */

    uint64_t appended;   /* persist sequence handed to the log */
    uint64_t syncing;    /* the same, when the last sync began */
    uint64_t durable;    /* persist sequence synced and told to raft */
    bool touched;        /* had an event since the last flush */
    bool has_caught_up;  /* with a leader, at some time since the node started */
    kv_group_set failed; /* [waiting.md, SK1] */
    struct node_window window;
    const uint32_t *aside;                  /* the queue's counts, by lane */
    uint64_t rounds_begun, round_confirmed; /* of reads; node_reads.c */
    struct node_read *reads;
    uint32_t read_capacity;
    uint32_t read_free;     /* first free slot + 1; 0: none */
    uint32_t reads_parked;  /* confirmed, waiting for deliveries */
    uint32_t reads_running; /* the application has them */
    kv_index executed;      /* of the last delivery that was executed: what a stale read has seen */
    uint64_t position;      /* of the same in the delivered sequence */
    const struct order_delivery
        *coming; /* deliveries of this step that the application has not had yet */
    uint32_t coming_count;
    struct node_retention retention; /* where its records stand in the log */
    struct node_keep keep;           /* what it keeps of the log for other replicas */
    struct node_catch_up catch_up;
    struct node_cut cut; /* its checkpoints */
    struct node_compact compact;
    struct node_compare compare;   /* digests of its state */
    uint64_t sampled;              /* position of the last one */
    struct node_image image;       /* of the last one, for others */
    struct node_incoming incoming; /* an image of another member */
    struct node_backup backup;     /* an image for a client */
    char state_path[NODE_PATH_BYTES], image_path[NODE_PATH_BYTES], incoming_path[NODE_PATH_BYTES];
    char backup_path[NODE_PATH_BYTES];
    struct node_suspended suspension;
    struct node_balance balance;
    wire_tag tag;                  /* of its life: who begins anew is somebody else */
    bool lost;                     /* it had data that cannot be trusted */
    bool may_bootstrap;            /* as its raft was last told (node_bootstrap.h) */
    kv_instant led_at;             /* when it last knew a leader, or needed none */
    kv_instant snapshot_failed_at; /* when there was last no room for one; 0: not since the last */
    uint64_t held_bytes;           /* of entries that its raft holds */
    uint64_t commands;
    uint64_t reads_served;
    uint64_t messages;        /* to other members, of this group and of others */
    enum raft_role told_role; /* last reported to the operator */
    kv_term told_term;
    kv_node_id told_leader;
    kv_instant leaderless_since; /* NEVER: it knows a leader; 0: it has never known one */
};

struct node {
    struct node_settings settings;
    const struct node_config *config;
    kv_node_id self;
    kv_cluster_id cluster;
    struct log *log;
    struct net_server *net;
    struct node_links links;
    struct node_directory directory;
    struct node_auth auth;
    struct node_outbox outbox;
    struct node_level level;
    struct node_peers peers;
    struct node_pings pings;
    struct node_bootstrap_check bootstrap;
    struct node_backlog admission;
    struct node_waiters waiters;
    struct node_meter meter;
    struct node_watches watches;
    struct node_space space;
    struct node_replay replay;
    struct node_crew crew;
    struct node_sync sync;
    struct wire_frame_reader reader;
    struct wire_frame_reader relayed; /* of the frame inside a RELAY */
    struct wire_frame_writer local;   /* what members of this node say to each other, being read */
    struct node_member members[KV_GROUPS_MAX]; /* hosted ones, dense */
    uint32_t member_count;
    uint8_t member_of[KV_GROUPS_MAX]; /* group -> position in members + 1; 0: not hosted */
    struct kv_buffer record;
    kv_instant now;
    kv_instant started;
    kv_instant stop_by; /* KV_INSTANT_NEVER until told to stop */
    struct node_load load;
    struct node_pace pace;
    kv_instant balance_at;  /* when leaders are looked at next */
    kv_instant compare_at;  /* when digests are told next */
    struct kv_buffer piece; /* of an image */
    struct node_backup_files backup_files;
    struct node_writer *writer; /* of checkpoints; NULL: no member has any */
    uint32_t writer_next;       /* the member that is looked at first */
    kv_instant hold_until;      /* no checkpoint begins before: a mark is about to come */
    kv_instant hold_next;       /* when that may be asked for again */
    uint64_t entry_bytes;       /* that the members' rafts hold */
    uint64_t entry_bytes_max;   /* while checkpoints wait for a long job */
    uint64_t frames_dropped;
    enum status failure; /* of the log; the node ends */
    struct file_error failure_text;
};

/* ---- node_base.c ---- */

/* Microseconds of CLOCK_MONOTONIC, and of CLOCK_REALTIME for timestamps. */
kv_instant node_clock(void);
kv_clock node_clock_physical(void);

/* One line to the operator. */
void node_report(struct node *node, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* The same for what is not NODE_INFO. */
void node_complain(struct node *node, enum node_severity severity, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void node_log(struct node *node, enum node_severity severity, const char *lines);

/* Append one problem to the notes of a status. */
void node_problem(struct kv_buffer *notes, enum problem kind, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The member of a group, or NULL. */
struct node_member *node_member_of(struct node *node, kv_group_id group);
struct wire_member_status node_member_status(const struct node_member *member);

/* [mesh.md, M7] Whether this replica leaves it to its leader to tell what a command has done. */
bool node_defers_to_leader(const struct node *node, const struct node_member *member);

static inline void node_step_application(const struct node_port *port, struct node_event event)
{
    const struct node_application *application = &port->member->application;
    application->ops->step(application->state, port, event);
}

/* Feed a member one raft event (kind and arguments set; now is filled in). */
enum status node_step_raft(struct node *node, struct node_member *member, struct raft_event event);

/* Answer with an outcome that is no verdict. */
void node_answer_outcome(struct node *node, const struct net_route *route, kv_group_id group,
                         kv_message_id id, enum wire_outcome outcome);
void node_answer_stuck(struct node *node, const struct net_route *route, kv_group_id group,
                       kv_message_id id, kv_slice why);
void node_refuse(struct node *node, const struct net_route *route, enum wire_refusal_reason reason,
                 const char *text);

/* A random number, not 0. */
uint64_t node_random(const struct node *node);

/* The member's checkpoint is not to be used again; it is kept under another name. IO: it still has its name. */
enum status node_set_aside(struct node *node, const struct node_member *member);

/* See node_suspension.h. */
void node_suspend(struct node *node, struct node_member *member, enum node_suspension cause);

/* Nothing that this member says may be believed any more: the node ends. */
void node_distrust(struct node *node, const struct node_member *member, const char *why);

/* ---- The other files ---- */

/* node_observer.c */
void node_on_inspect_request(struct node *node, const struct net_route *route,
                             const struct wire_inspect_request *request);

/* node_recover.c: make the hosted members, and bring them to what the disk says. */
enum status node_recover(struct node *node, struct node_error *error);

/* node_recover.c: all of the member's records in the log are void, durably; it has a new tag. */
enum status node_void_records(struct node *node, struct node_member *member,
                              struct node_error *error);

/* node_recover.c: one more member, a blank one; and free all that a member has. */
enum status node_member_begin(struct node *node, kv_group_id group, struct node_error *error);
void node_member_close(struct node_member *member);

/* node_turn.c: one turn; returns whether the next one is due at once. */
bool node_turn(struct node *node);

/* node_turn.c: when the next turn is due. */
kv_instant node_deadline(const struct node *node);

/* node_effects.c: the member has executed everything up to this position: its digest is remembered, if nothing waits. */
void node_sample_state(struct node_member *member, uint64_t position);

/* node_effects.c: carry out and clear what the cores want: records, sends, deliveries, reads. */
void node_carry_out(struct node *node, struct node_member *member);
void node_put_out(struct node *node, struct node_member *member); /* only records and sends */

/* node_space.c: look at the disk, if it is time. */
void node_look_at_space(struct node *node);

/* node_space.c: whether the log has room for a command, or for what a peer's message would add. An
 * APPEND is always taken, without its entries if need be. */
bool node_space_takes_request(struct node *node, uint64_t bytes);
bool node_space_takes_message(struct node *node, struct wire_message *message);

/* node_port.c: where the member's application runs now. */
struct node_port node_port_of(struct node *node, struct node_member *member);

/* node_port.c: let its application have a look at the time and the member's role. */
void node_tick_application(struct node *node, struct node_member *member);

/* node_problems.c: append all problems that the node has now to the notes of a status, with the
 * notes of its applications. */
void node_problems_notes(const struct node *node, struct kv_buffer *ret);
void node_problems_find(const struct node *node, bool ret[PROBLEMS]); /* sets those that it has */
void node_problems_hide_keys(struct kv_buffer *notes);                /* PROBLEM_PRIVATE */
void node_problems_tick(struct node *node);                           /* every few milliseconds */

/* node_status.c */
bool node_refuses_version(struct node *node, const struct net_route *route,
                          uint16_t version); /* a client that would miss keys */
void node_on_hello(struct node *node, const struct net_route *route,
                   const struct wire_hello *hello);
void node_on_status_request(struct node *node, const struct net_route *route,
                            const struct wire_status_request *request);

#endif
