/* SPDX-License-Identifier: Apache-2.0 */
/* bft_internal: the state of a replica, and what the files of the core share. */
#ifndef KV_BFT_INTERNAL_H
#define KV_BFT_INTERNAL_H

#include "multicast/base/assert.h"
#include "multicast/bft/core/bft.h"

/* Epoch certificates that are kept. By rule 21 of bft.md no current replica lags by more than f
 * epochs. */
#define BFT_LINKS_MAX 8

/* Positions whose entries are needed: this replica's last, the leader's, that of the commit
 * certificate, and those of the promises that were received or chosen. */
#define BFT_ROOTS_MAX (3 + BFT_REPLICAS_MAX + BFT_QUORUM_MAX)

struct bft_shelf {
    struct bft_entry **at;
    size_t count, capacity;
};

/* State that is reset for each term. */
struct bft_term {
    kv_instant began;
    struct bft_choice choice;
    struct attestation opens[BFT_REPLICAS_MAX];
};

/* State that is reset for each epoch. The arrays hold each replica's newest statement. */
struct bft_epoch {
    struct bft_list list;
    struct bft_position begin;
    uint32_t self, accused;
    bool blank;
    bool ended;              /* the epoch's CONFIG is committed */
    struct bft_evidence led; /* proves the highest term that is known to have started */
    struct bft_quorum proof; /* a commit certificate whose entries may be missing */
    struct attestation wishes[BFT_REPLICAS_MAX]; /* SUSPECT or PROMISE */
    struct bft_promise promises[BFT_REPLICAS_MAX];
    struct attestation checks[BFT_REPLICAS_MAX];
    struct bft_certificate own, certified; /* index 0: none */
};

struct bft {
    struct bft_settings settings;
    struct bft_effects effects;
    kv_instant now, beat_at;
    kv_instant moved_at; /* when the commit last rose, or was not known to be behind */
    uint32_t beats;
    uint32_t idle_terms; /* since the last commit */

    struct counter_view counter;
    struct counter_request unfinished; /* bft_unfinished */
    struct bft_evidence evidence;      /* for the counter's last */
    struct bft_evidence next_evidence; /* for the request that is under way */
    struct bft_term term;
    struct bft_epoch epoch;
    struct bft_certificate links[BFT_LINKS_MAX]; /* by the epoch that they end */
    bool has_unlogged_link; /* from the checkpoint of a restart, until the first step */

    struct bft_position commit; /* the term in this position is unused */
    struct bft_shelf log;       /* up to the commit */
    struct bft_shelf tree;      /* above it, of any branch, in no order */
    uint64_t log_bytes, uncut_bytes;
    uint32_t uncut_entries;
    struct attestation votes[][BFT_REPLICAS_MAX]; /* by index, around the window */
};

/* The relation of a position to the commit. */
enum bft_reach {
    BFT_REACH_WHOLE, /* the commit itself, or linked to it by entries that are all here */
    BFT_REACH_PAST,  /* below it or on a branch beside it: nothing of it is still to be committed */
    BFT_REACH_LACKING, /* an entry is missing */
    BFT_REACH_BEYOND   /* beyond the window or the end of the epoch */
};

/* bft.c */
void bft_send(struct bft *bft, uint32_t to, const struct bft_message *message);
void bft_send_attestation(struct bft *bft, uint32_t to, enum bft_kind kind,
                          const struct attestation *attestation);
size_t bft_item_begin(struct kv_buffer *items, uint64_t tag);
void bft_item_end(struct kv_buffer *items, size_t begun);
/* Ask the counter for an attestation. A step asks at most once, so each bft_maybe_ function that
 * may ask returns whether it has. */
void bft_ask(struct bft *bft, enum attestation_kind kind, struct bft_position mark);
bool bft_believes(const struct bft *bft, const struct attestation *attestation,
                  enum attestation_kind kind);

/* bft_tree.c */
struct bft_entry *bft_find(const struct bft *bft, struct bft_position mark);
struct bft_entry *bft_parent(const struct bft *bft, const struct bft_entry *entry);
struct bft_entry *bft_plant(struct bft *bft, const struct bft_block *block, bft_digest head);
bft_digest bft_body_digest(const struct bft *bft, kv_slice body);
bft_digest bft_head_of(const struct bft *bft, const struct bft_block *block);
enum bft_reach bft_reach(const struct bft *bft, struct bft_position mark);
/* The ancestor at an index, or the first one on the way there that is not in the tree. */
struct bft_position bft_descend(const struct bft *bft, struct bft_position mark, uint64_t index);
/* Return whether `upper` includes all entries of `lower` above the commit. */
bool bft_extends(const struct bft *bft, struct bft_position upper, struct bft_position lower);
uint32_t bft_missing(const struct bft *bft, struct bft_position ret[BFT_ROOTS_MAX]);
/* Keep the blocks that were missing. False: none of them was. */
bool bft_take_blocks(struct bft *bft, const struct bft_blocks *blocks);
/* Drop the entries of the tree that are not above the commit; if `thorough`, also those that no
 * position needs. */
void bft_sweep(struct bft *bft, bool thorough);
void bft_maybe_commit(struct bft *bft);
void bft_drop_log(struct bft *bft, uint64_t up_to);

/* bft_records.c */
void bft_write_chain(struct bft *bft, struct bft_position mark);
void bft_write_proof(struct bft *bft);
void bft_write_request(struct bft *bft);
void bft_write_evidence(struct bft *bft, struct bft_evidence *evidence);
void bft_write_link(struct bft *bft, struct bft_certificate *link);

/* bft_order.c */
bool bft_is_evidence(const struct bft *bft, const struct bft_evidence *evidence);
void bft_ask_with(struct bft *bft, enum attestation_kind kind, struct bft_position mark,
                  const struct bft_evidence *evidence);
void bft_propose(struct bft *bft, kv_slice body);
bool bft_maybe_accept(struct bft *bft);
void bft_signed_last(struct bft *bft, const struct attestation *attestation);
void bft_repeat_last(struct bft *bft);

/* bft_term.c */
bool bft_maybe_promise(struct bft *bft);
bool bft_maybe_suspect(struct bft *bft, kv_instant waiting_since);
bool bft_maybe_open(struct bft *bft);
void bft_signed_promise(struct bft *bft, const struct attestation *attestation);
void bft_repeat_term(struct bft *bft);

/* bft_start.c: compute the start of a term from a set of promises, and choose a set from which that
 * is possible. False: it is not possible yet. */
bool bft_start_of(const struct bft *bft, const struct bft_choice *choice, struct bft_position *ret);
bool bft_choose(const struct bft *bft, struct bft_choice *ret);

/* bft_epoch.c */
void bft_enter(struct bft *bft, const struct bft_list *list, struct bft_position begin);
void bft_pass_link(struct bft *bft, const struct bft_certificate *link);
const struct bft_certificate *bft_link_of(const struct bft *bft, uint32_t epoch);
void bft_write_links(struct bft *bft);
bool bft_is_stalled(const struct bft *bft);
void bft_maybe_pass(struct bft *bft);
bool bft_maybe_check(struct bft *bft);
void bft_count_check(struct bft *bft, const struct attestation *attestation);
void bft_take_state(struct bft *bft, uint64_t index, struct bft_state state);
void bft_take_saved(struct bft *bft, const struct bft_certificate *saved);
void bft_repeat_epoch(struct bft *bft);

/* bft_fetch.c */
void bft_fetch_missing(struct bft *bft, uint32_t from);
void bft_fetch_next(struct bft *bft, uint32_t from);

#define X(NAME, name, number, form)                                                                \
    void bft_on_##name(struct bft *bft, const struct bft_message *message);
BFT_LOG_MESSAGES(X)
#undef X

static inline bool bft_same_place(struct bft_position a, struct bft_position b)
{
    return a.index == b.index && BFT_SAME(a.head, b.head);
}

static inline bool bft_in_window(const struct bft *bft, uint64_t index)
{
    return !bft->epoch.blank && index > bft->commit.index &&
           index - bft->commit.index <= bft->settings.window;
}

static inline uint32_t bft_leader(const struct bft *bft)
{
    return bft_leader_of(&bft->epoch.list, bft->counter.promised);
}

static inline bool bft_has_started(const struct bft *bft)
{
    return bft->epoch.led.tip.mark.term == bft->counter.promised;
}

static inline bool bft_serves(const struct bft *bft)
{
    return bft->epoch.self != BFT_NOBODY && !bft->epoch.blank &&
           bft_epoch_of(bft->counter.promised) == bft->epoch.list.epoch;
}

#endif
