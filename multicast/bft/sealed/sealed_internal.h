/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_internal: the state of a member, and what the files of the core share. */
#ifndef KV_SEALED_SEALED_INTERNAL_H
#define KV_SEALED_SEALED_INTERNAL_H

#include "multicast/base/assert.h"
#include "multicast/bft/sealed/sealed.h"

/* Epoch certificates that are kept. By rule 21 no current replica lags by more than f epochs. */
#define SEALED_LINKS_MAX 8

/* Positions whose entries are needed: this replica's last, the leader's, that of the commit certificate, and those of the promises that were received or chosen. */
#define SEALED_ROOTS_MAX (3 + SEALED_MEMBERS_MAX + SEALED_QUORUM_MAX)

struct sealed_shelf {
    struct sealed_entry **at;
    size_t count, capacity;
};

/* State that is reset for each term. */
struct sealed_term {
    kv_instant began;
    struct sealed_choice choice;
    struct seal opens[SEALED_MEMBERS_MAX];
};

/* State that is reset for each epoch. The arrays hold each replica's newest statement. */
struct sealed_era {
    struct sealed_list list;
    struct seal_mark begin;
    uint32_t self, accused;
    bool blank;
    bool ended;                             /* the epoch's CONFIG is committed */
    struct sealed_evidence led;             /* of the highest term that is known to have started */
    struct sealed_quorum proof;             /* a commit certificate whose entries may be missing */
    struct seal wishes[SEALED_MEMBERS_MAX]; /* SUSPECT or PROMISE */
    struct sealed_promise promises[SEALED_MEMBERS_MAX];
    struct seal checks[SEALED_MEMBERS_MAX];
    struct sealed_certificate own, certified; /* index 0: none */
};

struct sealed {
    struct sealed_settings settings;
    struct sealed_effects effects;
    kv_instant now, beat_at;
    kv_instant moved_at; /* when the commit last rose, or was not known to be behind */
    uint32_t beats;
    uint32_t idle_terms; /* since the last commit */

    struct counter_view counter;
    struct counter_request unfinished;    /* sealed_unfinished */
    struct sealed_evidence evidence;      /* for the counter's last */
    struct sealed_evidence next_evidence; /* for the request that is under way */
    struct sealed_term term;
    struct sealed_era era;
    struct sealed_certificate links[SEALED_LINKS_MAX]; /* by the era that they end */
    bool has_unlogged_link; /* from the checkpoint of a restart, until the first step */

    struct seal_mark commit;  /* its term means nothing */
    struct sealed_shelf log;  /* up to the commit */
    struct sealed_shelf tree; /* above it, of any branch, in no order */
    uint64_t log_bytes, uncut_bytes;
    uint32_t uncut_entries;
    struct seal votes[][SEALED_MEMBERS_MAX]; /* by index, around the window */
};

/* How a position relates to the commit. */
enum sealed_reach {
    SEALED_REACH_WHOLE, /* it is the commit, or all entries from there to it are here */
    SEALED_REACH_PAST, /* below it or on a branch beside it: nothing of it is still to be committed */
    SEALED_REACH_LACKING, /* an entry is missing */
    SEALED_REACH_BEYOND   /* beyond the window or the end of the epoch */
};

/* sealed.c */
void sealed_send(struct sealed *sealed, uint32_t to, const struct sealed_message *message);
void sealed_send_seal(struct sealed *sealed, uint32_t to, enum sealed_kind kind,
                      const struct seal *seal);
size_t sealed_item_begin(struct kv_buffer *items, uint64_t tag);
void sealed_item_end(struct kv_buffer *items, size_t begun);
/* Ask the counter for an attestation. A step asks at most once, so each sealed_maybe_ function that may ask returns whether it has. */
void sealed_ask(struct sealed *sealed, enum seal_kind kind, struct seal_mark mark);
bool sealed_believes(const struct sealed *sealed, const struct seal *seal, enum seal_kind kind);

/* sealed_tree.c */
struct sealed_entry *sealed_find(const struct sealed *sealed, struct seal_mark mark);
struct sealed_entry *sealed_parent(const struct sealed *sealed, const struct sealed_entry *entry);
struct sealed_entry *sealed_plant(struct sealed *sealed, const struct sealed_block *block,
                                  seal_digest head);
seal_digest sealed_body_digest(const struct sealed *sealed, kv_slice body);
seal_digest sealed_head_of(const struct sealed *sealed, const struct sealed_block *block);
enum sealed_reach sealed_reach(const struct sealed *sealed, struct seal_mark mark);
/* The ancestor at an index, or the first one on the way there that is not in the tree. */
struct seal_mark sealed_descend(const struct sealed *sealed, struct seal_mark mark, uint64_t index);
/* Whether `upper` has all of `lower` that is above the commit. */
bool sealed_extends(const struct sealed *sealed, struct seal_mark upper, struct seal_mark lower);
uint32_t sealed_missing(const struct sealed *sealed, struct seal_mark ret[SEALED_ROOTS_MAX]);
/* Keep the blocks that were missing. False: none of them was. */
bool sealed_take_blocks(struct sealed *sealed, const struct sealed_blocks *blocks);
/* Drop the entries of the tree that are not above the commit; if `thorough`, also those that no position needs. */
void sealed_sweep(struct sealed *sealed, bool thorough);
void sealed_maybe_commit(struct sealed *sealed);
void sealed_drop_log(struct sealed *sealed, uint64_t up_to);

/* sealed_records.c */
void sealed_write_chain(struct sealed *sealed, struct seal_mark mark);
void sealed_write_proof(struct sealed *sealed);
void sealed_write_request(struct sealed *sealed);
void sealed_write_evidence(struct sealed *sealed, struct sealed_evidence *evidence);
void sealed_write_link(struct sealed *sealed, struct sealed_certificate *link);

/* sealed_order.c */
bool sealed_is_evidence(const struct sealed *sealed, const struct sealed_evidence *evidence);
void sealed_ask_with(struct sealed *sealed, enum seal_kind kind, struct seal_mark mark,
                     const struct sealed_evidence *evidence);
void sealed_propose(struct sealed *sealed, kv_slice body);
bool sealed_maybe_accept(struct sealed *sealed);
void sealed_signed_last(struct sealed *sealed, const struct seal *seal);
void sealed_repeat_last(struct sealed *sealed);

/* sealed_term.c */
bool sealed_maybe_promise(struct sealed *sealed);
bool sealed_maybe_suspect(struct sealed *sealed, kv_instant waiting_since);
bool sealed_maybe_open(struct sealed *sealed);
void sealed_signed_promise(struct sealed *sealed, const struct seal *seal);
void sealed_repeat_term(struct sealed *sealed);

/* sealed_start.c: compute the start of a term from a set of promises, and choose a set from which that is possible. False: it is not possible yet. */
bool sealed_start_of(const struct sealed *sealed, const struct sealed_choice *choice,
                     struct seal_mark *ret);
bool sealed_choose(const struct sealed *sealed, struct sealed_choice *ret);

/* sealed_era.c */
void sealed_enter(struct sealed *sealed, const struct sealed_list *list, struct seal_mark begin);
void sealed_pass_link(struct sealed *sealed, const struct sealed_certificate *link);
const struct sealed_certificate *sealed_link_of(const struct sealed *sealed, uint32_t era);
void sealed_write_links(struct sealed *sealed);
bool sealed_is_stalled(const struct sealed *sealed);
void sealed_maybe_pass(struct sealed *sealed);
bool sealed_maybe_check(struct sealed *sealed);
void sealed_count_check(struct sealed *sealed, const struct seal *seal);
void sealed_take_state(struct sealed *sealed, uint64_t index, struct sealed_state state);
void sealed_take_saved(struct sealed *sealed, const struct sealed_certificate *saved);
void sealed_repeat_era(struct sealed *sealed);

/* sealed_fetch.c */
void sealed_fetch_missing(struct sealed *sealed, uint32_t from);
void sealed_fetch_next(struct sealed *sealed, uint32_t from);

#define X(NAME, name, number, form)                                                                \
    void sealed_on_##name(struct sealed *sealed, const struct sealed_message *message);
SEALED_LOG_MESSAGES(X)
#undef X

static inline bool sealed_same_place(struct seal_mark a, struct seal_mark b)
{
    return a.index == b.index && SEAL_SAME(a.head, b.head);
}

static inline bool sealed_in_window(const struct sealed *sealed, uint64_t index)
{
    return !sealed->era.blank && index > sealed->commit.index &&
           index - sealed->commit.index <= sealed->settings.window;
}

static inline uint32_t sealed_leader(const struct sealed *sealed)
{
    return sealed_leader_of(&sealed->era.list, sealed->counter.promised);
}

static inline bool sealed_has_started(const struct sealed *sealed)
{
    return sealed->era.led.tip.mark.term == sealed->counter.promised;
}

static inline bool sealed_serves(const struct sealed *sealed)
{
    return sealed->era.self != SEALED_NOBODY && !sealed->era.blank &&
           seal_era(sealed->counter.promised) == sealed->era.list.era;
}

#endif
