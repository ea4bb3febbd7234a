/* SPDX-License-Identifier: Apache-2.0 */
/* bft: a replicated log whose replicas may be Byzantine. A pure core; the numbered rules are
 * those of docs/internals/protocol/bft.md.
 *
 * Model.      bft_step(event) -> effects; one thread; time is an input. A message only adds to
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
#ifndef KV_BFT_H
#define KV_BFT_H

#include "multicast/base/ids.h"
#include "multicast/base/status.h"
#include "multicast/bft/core/bft_message.h"

struct bft;

/* [bft.md, rule 7] The time that a request may wait in a term, and the time between two
 * repetitions. */
#define BFT_PATIENCE_US 1000000
#define BFT_BEAT_US     100000

/* [bft.md, rule 12] Between two checkpoints: they bound the log, and the time of a restart. */
#define BFT_CUT_ENTRIES 4096
#define BFT_CUT_BYTES   (UINT64_C(32) * 1024 * 1024)

struct bft_settings {
    struct bft_trust trust;
    uint32_t window;      /* 1..BFT_WINDOW_MAX; the same at all replicas */
    uint32_t cut_entries; /* must be equal at all replicas */
};

enum bft_cut {
    BFT_CUT_NONE,
    BFT_CUT_WANTED, /* a replica that is still writing may leave it out */
    BFT_CUT_NEEDED  /* first or last of an epoch, or settings: others wait for it */
};

struct bft_entry {
    struct bft_block block;
    bft_digest head;
    bool ends_epoch; /* a CONFIG that counts */
    enum bft_cut cut;
    struct bft_quorum proof; /* empty: a later entry's commit certificate covers it */
    bool written, needed;    /* the core's own */
};

enum bft_event_kind {
    BFT_EVENT_MESSAGE, /* `message` */
    BFT_EVENT_FLUSH,   /* `waiting_since` */
    BFT_EVENT_PROPOSE, /* `body`; only if bft_may_propose */
    BFT_EVENT_SIGNED,  /* `attestation`: the counter's answer */
    BFT_EVENT_STATE,   /* `index`, `state` */
    /* `certificate`: its checkpoint is on disk. It was written here, or came from a snapshot that
     * bft_may_adopt has allowed. */
    BFT_EVENT_SAVED
};

struct bft_event {
    enum bft_event_kind kind;
    kv_instant now;
    kv_instant waiting_since; /* arrival of the oldest unexecuted request, or NEVER */
    const struct bft_message *message;
    kv_slice body;
    const struct attestation *attestation;
    uint64_t index;
    struct bft_state state;
    const struct bft_certificate *certificate;
};

/* Addressees besides the replicas of the list: all other replicas; the sender of this step's
 * message. */
enum { BFT_TO_ALL = BFT_REPLICAS_MAX + 1, BFT_TO_SENDER };

/* Both buffers hold items. The tag of a send is its addressee. A record is needed until a SAVED has
 * come whose index is not below its tag, and the records of that step are synced. */
struct bft_item {
    uint64_t tag;
    kv_slice bytes;
};
struct bft_effects {
    struct kv_buffer records, sends;
    struct counter_request request; /* kind NONE means no request */
};

/* Take the first item off; false: there is none. */
bool bft_next_item(kv_slice *items, struct bft_item *ret);

/* `list` is the one that the replica was created with, `counter` its counter's current state
 * [bft.md, rule 15], and `saved` the certificate of its checkpoint, or NULL. */
struct bft *bft_new(const struct bft_settings *settings, const struct bft_list *list,
                    const struct counter_view *counter, const struct bft_certificate *saved,
                    kv_instant now);
void bft_destroy(struct bft **bft);

/* Replay the logged records in order, before the first step; *ret_tag is as above. CORRUPT: the
 * record is malformed.
 * FOREIGN: the counter is older than the record shows [bft.md, rule 16]. */
KV_MUST_CHECK enum status bft_replay(struct bft *bft, kv_slice record, uint64_t *ret_tag);

/* [bft.md, rule 15] After the replay: the last logged request, if the counter's state lacks it;
 * else one of kind NONE. The driver sends it to the counter, discards this core, and replays into a
 * new one. */
struct counter_request bft_unfinished(const struct bft *bft);

/* [bft.md, rule 43] The findings in the log of a replica that may be Byzantine. */
struct bft_findings {
    uint64_t highest;     /* the index of its last entry, proven or not */
    uint64_t false_index; /* the first forged or contradicting certificate; 0: none */
};

/* Take a record of any replica's log, and commit only what a certificate proves. Records may be
 * missing or repeated. A core that is used for this is never stepped. */
void bft_salvage_record(struct bft *bft, kv_slice record, struct bft_findings *findings);

/* Return whether f+1 members of its epoch have attested a checkpoint, judged by the list in it. */
bool bft_proves_itself(const struct bft_trust *trust, const struct bft_certificate *certificate);

/* Return whether a checkpoint is newer than `other`. The epoch of its signers counts before its
 * index, because the keys of former replicas may have been stolen since. */
bool bft_supersedes(const struct bft_certificate *certificate, const struct bft_certificate *other);

const struct bft_effects *bft_step(struct bft *bft, const struct bft_event *event);

/* When the next FLUSH is due. */
kv_instant bft_deadline(const struct bft *bft);

struct bft_status {
    const struct bft_list *list;
    uint32_t self; /* or BFT_NOBODY: it only learns */
    uint64_t term, commit, certified;
    uint64_t ahead;           /* entries that it has attested beyond the commit */
    uint64_t log_bytes;       /* size of the committed entries in memory */
    uint64_t log_entries;     /* the number of those entries */
    uint64_t certified_bytes; /* size of the newest certified state; 0: none is known */
    uint32_t accused;         /* a bit for each replica that has signed a false statement */
    bool blank;               /* the replica has no state of this epoch */
    bool serves;              /* the replica is a member, and its counter is in this epoch */
    bool started;             /* a leader has started the current term */
    bool wants_image;
};
struct bft_status bft_status(const struct bft *bft);

bool bft_may_propose(const struct bft *bft);

/* A committed entry; NULL: not yet, or no longer. */
const struct bft_entry *bft_entry_at(const struct bft *bft, uint64_t index);

/* The list in the body of a CONFIG; false: it is none. */
bool bft_config_of(kv_slice body, struct bft_list *ret);

/* The certificate of the checkpoint at an index, or NULL. */
const struct bft_certificate *bft_certificate_at(const struct bft *bft, uint64_t index);

/* [bft.md, rules 12, 20] Return whether a snapshot with the certified state may replace the local
 * state. */
bool bft_may_adopt(const struct bft *bft, const struct bft_certificate *certificate);

#endif
