/* SPDX-License-Identifier: Apache-2.0 */
/* member_internal: the state of the driver, and what its files share. The first failure is kept, and nothing is attested after it. */
#ifndef KV_MEMBER_MEMBER_INTERNAL_H
#define KV_MEMBER_MEMBER_INTERNAL_H

#include <inttypes.h>
#include <stdio.h>
#include <sys/queue.h>

#include "multicast/base/assert.h"
#include "multicast/log/log.h"
#include "multicast/bft/member/member.h"
#include "multicast/bft/sealed/sealed_pace.h"
#include "multicast/net/link.h"
#include "multicast/workers/node_workers.h"

/* Entries whose answers wait for attestations: a window before the executed entry, and one after. */
#define MEMBER_BATCHES (2 * SEALED_WINDOW_MAX)

/* With more bytes of entries in memory, none are kept for slow replicas. With twice as many, no request is accepted. */
#define MEMBER_LOG_BYTES (UINT64_C(256) * 1024 * 1024)

/* [rule 26] When a packet was first forwarded (0: never), and member->rest_us at that moment. */
struct member_stopwatch {
    kv_instant began;
    uint64_t rest_us;
};

/* A signed packet that is not executed yet; or a parked one, some of whose calls are waiting. */
struct member_request {
    TAILQ_ENTRY(member_request) link;
    uint64_t route; /* the link on which its client waits; 0: none */
    kv_instant came, pass_at;
    uint64_t proposed; /* in this term */
    struct member_stopwatch forwarded;
    bool committed;
    seal_digest client; /* if parked */
    uint32_t waiting;   /* if parked: how many calls; 0: not counted yet */
    size_t size;
    uint8_t bytes[];
};

struct member_waiter {
    uint64_t route;
    uint32_t position;
    struct member_stopwatch forwarded;
};

/* Where the answers to one packet are. */
struct member_slot {
    seal_digest client;
    size_t at, size;
    bool pending; /* some call had no result at its turn */
};

/* The entry that is being executed. */
struct member_open {
    enum sealed_hold hold; /* NONE: there is no such entry */
    kv_slice plan;
    struct kv_buffer answers, slots, waiters;
};

/* The answers of an entry. */
struct member_batch {
    struct seal_mark mark;
    kv_instant made;
    uint32_t depth;
    struct kv_buffer tree, answers, slots, waiters;
    struct seal seals[SEALED_MEMBERS_MAX];
    uint32_t checked; /* a bit for each verified one; they are verified only when needed */
};

/* A snapshot that is being sent or received. Its certificate has index 0 if there is none. */
struct member_image {
    struct file_path path;
    struct sealed_certificate certificate;
    uint64_t total, offset;
    kv_instant busy_until;
};

enum member_job {
    MEMBER_JOB_NONE,
    MEMBER_JOB_WRITE,
    MEMBER_JOB_SWEEP,
    MEMBER_JOB_PRUNE,
    MEMBER_JOB_DUMP,
    MEMBER_JOB_PREPARE
};

struct member {
    const struct member_settings *settings;
    struct member_application application;
    struct sealed_trust trust;
    struct sealed *core;
    kv_instant now;
    enum status failure;
    struct file_error *error;
    int counter;
    seal_key key;
    struct sealed_list list; /* the core's, with the latest known expiry */
    uint64_t term;
    uint32_t accused;

    struct link_set *links;
    struct link *peers[SEALED_MEMBERS_MAX + 1];
    uint64_t sender; /* the link of the message that is being handled */
    struct kv_buffer frame;

    TAILQ_HEAD(member_requests, member_request) requests, parked;
    size_t parked_bytes;
    uint32_t request_count;
    size_t request_bytes;
    struct sealed_list next; /* waits to be ordered, if its era is the next one */
    kv_instant next_came;
    struct sealed_policy policy; /* waits to be ordered, if its serial is above that in force */
    kv_instant policy_came;
    uint64_t policy_proposed; /* in this term */
    uint64_t configured_at;   /* the index of the last settings that this process has executed */
    struct member_open open;
    enum sealed_cut cut; /* of the last executed entry, until it is dealt with */
    uint64_t executed;
    struct sealed_list executed_list; /* in force after that entry */
    struct member_batch batches[MEMBER_BATCHES];

    struct sealed_pace pace;
    kv_instant term_began;
    uint64_t rest_us; /* spent idle or syncing, in all */
    uint64_t ticks;   /* of the replicated clock, when it was last looked at */
    kv_instant vote_at;

    struct member_figures figures; /* its counters are kept up to date */
    kv_instant watch_at, ping_at, heard[SEALED_MEMBERS_MAX + 1];
    const char *monitor; /* the last result of `publish` */
    uint64_t key_stamp;
    bool named; /* its certificate names it, or it has none */

    struct log *log;
    struct kv_buffer segments; /* member_disk.c */
    struct node_workers *writer;
    enum member_job job;
    enum status job_status;
    uint64_t frozen; /* the index of the frozen state; 0: none is */
    struct sealed_state frozen_state;
    struct sealed_certificate saved;    /* on the disk, or being written */
    struct sealed_certificate retiring; /* whose entries are compacted at retire_at */
    kv_instant retire_at;
    uint64_t retired; /* the index up to which entries are compacted */
    struct member_image given, taken;
    uint32_t giver, image_asks;
};

/* member.c */
static inline struct sealed_shared *member_shared(const struct member *member)
{
    return member->application.ops->shared(member->application.state);
}
/* [rule 22] Until then it must execute exactly like a replica of release 0.2. */
static inline bool member_has_settings(const struct member *member)
{
    return member_shared(member)->policy.serial > 0;
}
/* Keep the first failure, whose text is in member->error. */
void member_note(struct member *member, enum status status);
/* The same. Returns whether there has been no failure so far. */
KV_MUST_CHECK bool member_check(struct member *member, enum status status);
struct file_path member_path(const struct member *member, const char *name);
/* Step the core and carry out all that follows; true: something was signed. */
bool member_step(struct member *member, struct sealed_event event);
bool member_sign(struct member *member, struct counter_request request, struct seal *ret);
void member_accuse(struct member *member, uint32_t members, const char *what);

/* member_links.c */
enum status member_listen(struct member *member);
/* Load the identity file, if it has changed. */
enum status member_secure(struct member *member, struct file_error *error);
/* [rule 24] Whether entries and snapshots may go to the other end of a link, which may be NULL. */
bool member_may_copy(const struct member *member, const struct link *link);
void member_follow_era(struct member *member);
void member_send_frame(struct member *member, uint64_t to, kv_slice frame);
void member_send(struct member *member, uint32_t to, const struct sealed_message *message);
void member_send_report(struct member *member, seal_digest nonce);
enum status member_read_list(struct member *member, const char *name, struct sealed_list *ret,
                             struct file_error *error);
/* Handle the frames that have arrived. False: there were none. */
bool member_receive(struct member *member);

/* member_requests.c */
void member_drop_request(struct member *member, struct member_request *request);
/* Queue a packet that has been checked, unless the queue has it or is full. */
void member_hold(struct member *member, kv_slice packet, uint64_t route, uint64_t pass_after_us);
/* [rule 32] Keep an executed request, and queue it again when one of its waiting calls has ended. */
void member_park(struct member *member, const struct member_request *request, seal_digest client);
void member_wake_parked(struct member *member);
bool member_is_signed(const struct member *member, const struct sealed_packet *packet);
kv_instant member_waiting_since(struct member *member);
void member_pass_requests(struct member *member);
void member_maybe_propose(struct member *member);

/* member_answers.c */
/* Begin to execute the next entry. While member->open has a hold, member_finish continues it. */
void member_execute(struct member *member, const struct sealed_entry *entry);
void member_finish(struct member *member);
void member_drop_open(struct member *member);
/* A reader at the first packet of an entry; false: it is not an entry of packets. */
bool member_read_entry(const struct member *member, kv_slice body, struct coder *ret,
                       uint64_t *ret_clock, kv_slice *ret_plan);
void member_expire_answers(struct member *member, kv_instant now);

/* member_disk.c */
enum status member_recover(struct member *member, const struct counter_view *counter);
void member_append(struct member *member, kv_slice records);
/* member_check for a status of the application. A CORRUPT state is set aside [rule 13]. */
bool member_check_state(struct member *member, enum status status);
void member_start_job(struct member *member, enum member_job job);
void member_disk_turn(struct member *member);
/* Execute committed entries. False: none could be executed. */
bool member_deliver(struct member *member);

/* member_watch.c */
void member_watch_turn(struct member *member);
void member_maybe_vote(struct member *member);
void member_note_answered(struct member *member, struct member_stopwatch forwarded);

/* member_image.c */
void member_image_turn(struct member *member);
void member_drop_image(struct member_image *image);

#define X(NAME, name, number, form)                                                                \
    void member_on_##name(struct member *member, const struct sealed_message *message);
SEALED_DRIVER_MESSAGES(X)
#undef X

#endif
