/* SPDX-License-Identifier: Apache-2.0 */
/* sealed: a replicated log whose replicas may be Byzantine. A pure core; the numbered rules are
 * those of docs/protocol/sealed.md.
 *
 * Model.      sealed_step(event) -> effects; one thread; time is an input. A message only adds to
 *             what a replica knows, and FLUSH takes the next action that follows. Messages that may
 *             have been lost are repeated at each heartbeat.
 * Driver.     Append the records, and send. If there is a request: sync, ask the counter, make
 *             SIGNED the very next event, and FLUSH again. Execute the entries up to the commit.
 *             After an entry with a `cut`, report STATE and keep that state. When it has a
 *             certificate: sync, write both, and report SAVED. Also sync before installing a
 *             snapshot.
 * Errors.     None: a message that cannot be verified is dropped.
 * Ownership.  Inputs are borrowed until the call returns; effects and query results until the next
 *             step. */
#ifndef KV_SEALED_SEALED_H
#define KV_SEALED_SEALED_H

#include "multicast/base/ids.h"
#include "multicast/base/status.h"
#include "multicast/bft/sealed/sealed_message.h"

struct sealed;

/* [rule 7] How long a request may wait in a term; and the time between two repetitions. */
#define SEALED_PATIENCE_US 1000000
#define SEALED_BEAT_US     100000

/* [rule 12] Between two checkpoints: they bound the log, and the time of a restart. */
#define SEALED_CUT_ENTRIES 4096
#define SEALED_CUT_BYTES   (UINT64_C(32) * 1024 * 1024)

struct sealed_settings {
    struct sealed_trust trust;
    uint32_t window;      /* 1..SEALED_WINDOW_MAX; the same at all members */
    uint32_t cut_entries; /* the same at all members */
};

enum sealed_cut {
    SEALED_CUT_NONE,
    SEALED_CUT_WANTED, /* a member that is still writing may leave it out */
    SEALED_CUT_NEEDED  /* first or last of an era, or settings: others wait for it */
};

struct sealed_entry {
    struct sealed_block block;
    seal_digest head;
    bool ends_era; /* a CONFIG that counts */
    enum sealed_cut cut;
    struct sealed_quorum proof; /* empty: a later entry's commit certificate covers it */
    bool written, needed;       /* the core's own */
};

enum sealed_event_kind {
    SEALED_EVENT_MESSAGE, /* `message` */
    SEALED_EVENT_FLUSH,   /* `waiting_since` */
    SEALED_EVENT_PROPOSE, /* `body`; only if sealed_may_propose */
    SEALED_EVENT_SIGNED,  /* `seal`: the counter's answer */
    SEALED_EVENT_STATE,   /* `index`, `state` */
    /* `certificate`: its checkpoint is on disk. It was written here, or came from a snapshot that sealed_may_adopt has allowed. */
    SEALED_EVENT_SAVED
};

struct sealed_event {
    enum sealed_event_kind kind;
    kv_instant now;
    kv_instant waiting_since; /* of the oldest request that is not executed; NEVER: there is none */
    const struct sealed_message *message;
    kv_slice body;
    const struct seal *seal;
    uint64_t index;
    struct sealed_state state;
    const struct sealed_certificate *certificate;
};

/* Addressees besides the replicas of the list: all other replicas; the sender of this step's message. */
enum { SEALED_TO_ALL = SEALED_MEMBERS_MAX + 1, SEALED_TO_SENDER };

/* Both buffers hold items. The tag of a send is its addressee. A record is needed until a SAVED has come whose index is not below its
 * tag, and the records of that step are synced. */
struct sealed_item {
    uint64_t tag;
    kv_slice bytes;
};
struct sealed_effects {
    struct kv_buffer records, sends;
    struct counter_request request; /* of kind NONE: there is none */
};

/* Take the first item off; false: there is none. */
bool sealed_next_item(kv_slice *items, struct sealed_item *ret);

/* `list` is the one that the replica was created with, `counter` its counter's current state [rule 15], and `saved` the certificate of its checkpoint, or NULL. */
struct sealed *sealed_new(const struct sealed_settings *settings, const struct sealed_list *list,
                          const struct counter_view *counter,
                          const struct sealed_certificate *saved, kv_instant now);
void sealed_destroy(struct sealed **sealed);

/* Replay the logged records in order, before the first step; *ret_tag is as above. CORRUPT: the record is malformed.
 * FOREIGN: the counter is older than the record shows [rule 16]. */
KV_MUST_CHECK enum status sealed_replay(struct sealed *sealed, kv_slice record, uint64_t *ret_tag);

/* [rule 15] After the replay: the last logged request, if the counter's state lacks it; else one of
 * kind NONE. The driver sends it to the counter, discards this core, and replays into a new one. */
struct counter_request sealed_unfinished(const struct sealed *sealed);

const struct sealed_effects *sealed_step(struct sealed *sealed, const struct sealed_event *event);

/* When the next FLUSH is due. */
kv_instant sealed_deadline(const struct sealed *sealed);

struct sealed_status {
    const struct sealed_list *list;
    uint32_t self; /* or SEALED_NOBODY: it only learns */
    uint64_t term, commit, certified;
    uint64_t ahead;     /* entries that it has attested beyond the commit */
    uint64_t log_bytes; /* of committed entries that it holds */
    uint32_t accused;   /* a bit for each member that has signed a false statement */
    bool blank;         /* it has no state of this era */
    bool serves;        /* it is a member, and its counter is in this era */
    bool started;       /* its term has a leader that has started it */
    bool wants_image;
};
struct sealed_status sealed_status(const struct sealed *sealed);

bool sealed_may_propose(const struct sealed *sealed);

/* A committed entry; NULL: not yet, or no longer. */
const struct sealed_entry *sealed_entry_at(const struct sealed *sealed, uint64_t index);

/* The list in the body of a CONFIG; false: it is none. */
bool sealed_config_of(kv_slice body, struct sealed_list *ret);

/* The certificate of the checkpoint at an index, or NULL. */
const struct sealed_certificate *sealed_certificate_at(const struct sealed *sealed, uint64_t index);

/* [rules 12, 20] Whether an image that has the state of this certificate may take the place of the own state. */
bool sealed_may_adopt(const struct sealed *sealed, const struct sealed_certificate *certificate);

#endif
