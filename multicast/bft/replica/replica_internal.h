/* SPDX-License-Identifier: Apache-2.0 */
/* replica_internal: the state of the driver, and what its files share. The first failure is kept,
 * and nothing is attested after it. */
#ifndef KV_BFT_REPLICA_INTERNAL_H
#define KV_BFT_REPLICA_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/queue.h>

#include "multicast/base/assert.h"
#include "multicast/log/log.h"
#include "multicast/bft/replica/replica.h"
#include "multicast/bft/core/bft_pace.h"
#include "multicast/net/link.h"

/* Entries whose answers wait for attestations: a window before the executed entry, and one
 * after. */
#define REPLICA_BATCHES (2 * BFT_WINDOW_MAX)

/* With more bytes of entries in memory, none are kept for slow replicas. With twice as many, no
 * request is accepted. Both limits grow by the size of the state. */
#define REPLICA_LOG_BYTES (UINT64_C(256) * 1024 * 1024)

/* [bft.md, rule 26] When a packet was first forwarded (0: never), and replica->rest_us at that
 * moment. */
struct replica_stopwatch {
    kv_instant began;
    uint64_t rest_us;
};

/* A signed packet that is not executed yet; or a parked one, some of whose calls are waiting. */
struct replica_request {
    TAILQ_ENTRY(replica_request) link;
    uint64_t route; /* the link on which its client waits; 0: none */
    kv_instant came, pass_at;
    uint64_t proposed; /* in this term */
    struct replica_stopwatch forwarded;
    bool committed;
    bft_digest client; /* if parked */
    uint32_t waiting;  /* if parked: how many calls; 0: not counted yet */
    size_t size;
    uint8_t bytes[];
};

struct replica_waiter {
    uint64_t route;
    uint32_t position;
    struct replica_stopwatch forwarded;
};

/* The location of the answers to one packet. */
struct replica_slot {
    bft_digest client;
    size_t at, size;
    bool pending;    /* some call had no result at its turn */
    kv_slice packet; /* valid while the core has the entry */
};

/* [AT2] The location of a recent packet's answers, by two bytes of its signature. After a
 * collision, a copy is merely ordered again. */
#define REPLICA_RECENT (UINT16_MAX + 1)
struct replica_recent {
    uint8_t batch, position;
};
static_assert(REPLICA_BATCHES <= UINT8_MAX + 1 && BFT_PACKETS_MAX <= UINT8_MAX + 1, "they fit");

/* The entry that is being executed. */
struct replica_open {
    enum bft_hold hold; /* NONE: there is no such entry */
    kv_slice plan;
    struct kv_buffer answers, slots, waiters;
};

/* The answers of an entry. */
struct replica_batch {
    struct bft_position mark;
    kv_instant made;
    uint32_t depth;
    struct kv_buffer tree, answers, slots, waiters;
    struct attestation attestations[BFT_REPLICAS_MAX];
    uint32_t checked; /* a bit for each verified one; they are verified only when needed */
};

/* A snapshot that is being sent or received. Its certificate has index 0 if there is none. */
struct replica_image {
    struct file_path path;
    struct bft_certificate certificate;
    uint64_t total, offset;
    kv_instant busy_until;
};

/* [bft.md, rule 35] The snapshot that a backup is reading. It stays open when `given` is
 * replaced. */
struct replica_lease {
    uint64_t index; /* 0: none */
    uint64_t total;
    int handle;
    kv_instant until;
};

/* Each may keep a copy of the state on the disk. Further backups read without a lease. */
#define REPLICA_LEASES_MAX 2

enum replica_job {
    REPLICA_JOB_NONE,
    REPLICA_JOB_WRITE,
    REPLICA_JOB_SWEEP,
    REPLICA_JOB_PRUNE,
    REPLICA_JOB_DUMP,
    REPLICA_JOB_PREPARE
};

struct replica {
    const struct replica_settings *settings;
    struct replica_application application;
    struct bft_trust trust;
    struct bft *core;
    kv_instant now;
    enum status failure;
    struct file_error *error;
    int counter;
    bft_public_key key;
    struct bft_list list; /* the core's, with the latest known expiry */
    uint64_t term;
    uint32_t accused;

    struct link_set *links;
    struct link *peers[BFT_REPLICAS_MAX + 1];
    uint64_t sender; /* the link of the message that is being handled */
    struct kv_buffer frame;

    TAILQ_HEAD(replica_requests, replica_request) requests, parked;
    size_t parked_bytes;
    uint32_t request_count;
    size_t request_bytes;
    struct bft_list next; /* waits to be ordered, if its epoch is the next one */
    kv_instant next_came;
    struct bft_policy policy; /* waits to be ordered, if its serial is above that in force */
    kv_instant policy_came;
    uint64_t policy_proposed; /* in this term */
    uint64_t configured_at;   /* the index of the last settings that this process has executed */
    struct replica_open open;
    enum bft_cut cut; /* the last executed entry's cut, until it is handled */
    uint64_t executed;
    struct bft_list executed_list; /* in force after that entry */
    struct replica_batch batches[REPLICA_BATCHES];
    struct replica_recent recent[REPLICA_RECENT];

    struct bft_pace pace;
    kv_instant term_began;
    uint64_t rest_us; /* spent idle or syncing, in all */
    uint64_t ticks;   /* the last reading of the replicated clock */
    kv_instant vote_at;
    uint64_t vote_due_us; /* for that reading; `vote_at` moves on when the vote is repeated */

    struct replica_figures figures; /* the counters in it are always current */
    kv_instant watch_at, ping_at, heard[BFT_REPLICAS_MAX + 1];
    bool misdirected[BFT_REPLICAS_MAX + 1]; /* so that it is logged once */
    const char *monitor;                    /* the last result of `publish` */
    uint64_t key_stamp;
    bool named; /* the replica's certificate names it, or it has none */

    struct log *log;
    struct kv_buffer segments; /* replica_disk.c */
    pthread_t writer;          /* runs `job` */
    bool has_writer;           /* that thread has not been joined */
    atomic_bool job_is_done;
    enum replica_job job;
    enum status job_status;
    uint64_t frozen; /* the index of the frozen state; 0: none is */
    struct bft_state frozen_state;
    enum { REPLICA_DISK_UNREAD, REPLICA_DISK_EMPTY, REPLICA_DISK_CERTIFIED } on_disk;
    struct bft_certificate saved;    /* on the disk, or being written */
    struct bft_certificate retiring; /* whose entries are compacted at retire_at */
    kv_instant retire_at;
    uint64_t retired; /* the index up to which entries are compacted */
    struct replica_image given, taken;
    struct replica_lease leases[REPLICA_LEASES_MAX];
    uint32_t giver, image_asks;
    uint32_t giver_asks;    /* for the first piece, since `giver_since` */
    kv_instant giver_since; /* 0: the next request goes to another replica */
    bool follows_snapshot;  /* the replica has installed one, and not caught up since */
};

/* replica.c */
static inline struct bft_shared *replica_shared(const struct replica *replica)
{
    return replica->application.ops->shared(replica->application.state);
}
/* [bft.md, rule 22] Until then it must execute exactly like a replica of release 0.2. */
static inline bool replica_has_settings(const struct replica *replica)
{
    return replica_shared(replica)->policy.serial > 0;
}
static inline bool replica_leads(const struct replica *replica)
{
    const struct bft_status status = bft_status(replica->core);
    return status.serves && bft_leader_of(&replica->list, status.term) == status.self;
}
/* Keep the first failure, whose text is in replica->error. */
void replica_note(struct replica *replica, enum status status);
/* Call replica_note, and return whether there has been no failure so far. */
KV_MUST_CHECK bool replica_check(struct replica *replica, enum status status);
struct file_path replica_path(const struct replica *replica, const char *name);
/* Step the core and carry out all that follows; true: something was signed. */
bool replica_step(struct replica *replica, struct bft_event event);
bool replica_sign(struct replica *replica, struct counter_request request, struct attestation *ret);
void replica_accuse(struct replica *replica, uint32_t replicas, const char *what);

/* replica_links.c */
enum status replica_listen(struct replica *replica);
/* Load the identity file, if it has changed. */
enum status replica_secure(struct replica *replica, struct file_error *error);
/* [bft.md, rule 24] Return whether entries and snapshots may go to the other end of a link, which
 * may be NULL. */
bool replica_may_copy(const struct replica *replica, const struct link *link);
void replica_follow_epoch(struct replica *replica);
void replica_send_frame(struct replica *replica, uint64_t to, kv_slice frame);
void replica_send(struct replica *replica, uint32_t to, const struct bft_message *message);
void replica_send_report(struct replica *replica, bft_digest nonce);
enum status replica_read_list(struct replica *replica, const char *name, struct bft_list *ret,
                              struct file_error *error);
/* Handle the frames that have arrived. False: there were none. */
bool replica_receive(struct replica *replica);

/* replica_requests.c */
void replica_drop_request(struct replica *replica, struct replica_request *request);
void replica_drop_requests(struct replica *replica);
/* Queue a packet that has been checked, unless the queue has it or is full. */
void replica_hold(struct replica *replica, kv_slice packet, uint64_t route, uint64_t pass_after_us);
/* [bft.md, rule 32] Keep an executed request, and queue it again when one of its waiting calls has
 * ended. */
void replica_park(struct replica *replica, const struct replica_request *request,
                  bft_digest client);
void replica_wake_parked(struct replica *replica);
bool replica_is_signed(const struct replica *replica, const struct bft_packet *packet);
kv_instant replica_waiting_since(struct replica *replica);
void replica_pass_requests(struct replica *replica);
void replica_maybe_propose(struct replica *replica);

/* replica_answers.c */
/* Begin to execute the next entry. While replica->open has a hold, replica_finish continues it. */
void replica_execute(struct replica *replica, const struct bft_entry *entry);
void replica_finish(struct replica *replica);
void replica_drop_open(struct replica *replica);
/* A reader at the first packet of an entry; false: it is not an entry of packets. */
bool replica_read_entry(const struct replica *replica, kv_slice body, struct coder *ret,
                        uint64_t *ret_clock, kv_slice *ret_plan);
/* [AT2] Handle a copy of a packet that was executed a moment ago. False: it has to be ordered. */
bool replica_answer_again(struct replica *replica, kv_slice packet, uint64_t route);
void replica_expire_answers(struct replica *replica, kv_instant now);

/* replica_disk.c */
enum status replica_recover(struct replica *replica, const struct counter_view *counter);
void replica_append(struct replica *replica, kv_slice records);
/* replica_check for a status of the application. A CORRUPT state is set aside [bft.md, rule 13]. */
bool replica_check_state(struct replica *replica, enum status status);
void replica_start_job(struct replica *replica, enum replica_job job);
void replica_join_writer(struct replica *replica);
/* Return whether entries must be compacted, whoever still needs them. */
bool replica_keeps_too_much(const struct replica *replica);
void replica_disk_iterate(struct replica *replica);
/* Execute committed entries. False: none could be executed. */
bool replica_deliver(struct replica *replica);

/* replica_watch.c */
void replica_watch_iterate(struct replica *replica);
void replica_maybe_vote(struct replica *replica);
void replica_note_answered(struct replica *replica, struct replica_stopwatch forwarded);

/* replica_image.c */
void replica_ask_to_keep_entries(struct replica *replica);
void replica_image_iterate(struct replica *replica);
void replica_expire_leases(struct replica *replica, kv_instant now);
void replica_drop_image(struct replica_image *image);

#define X(NAME, name, number, form)                                                                \
    void replica_on_##name(struct replica *replica, const struct bft_message *message);
BFT_DRIVER_MESSAGES(X)
#undef X

#endif
