/* SPDX-License-Identifier: Apache-2.0 */
/* engine_batch: batches of calls, for the files of the engine. [docs/internals/protocol/calls.md,
 * Q2, Q3, J1-J6]
 *
 * engine_tag.c says who waits for whom, engine_batch.c what a batch does at its grant,
 * engine_verify.c how members agree on its outcome, and engine_sample.c how they compare their rows
 * while batches run. */
#ifndef PARTITION_ENGINE_ENGINE_BATCH_H
#define PARTITION_ENGINE_ENGINE_BATCH_H

#include "partition/engine/engine.h"

struct engine_run;
struct engine_tag;
struct engine_tagged;

/* Commands that a leader orders in one step; the others follow with the next. */
#define ENGINE_BATCH_ORDERS_MAX 64

/* [SH2] A leader leaves two batches of a tag unfinished, and may repeat their CLOSEs if commits are
 * slow. */
#define ENGINE_TAG_BATCHES_MAX 4

/* Tags share this many smoothed times by their hash. */
#define ENGINE_HOLD_SLOTS 256

/* The round that a batch has reached through deliveries. It is saved as the first byte of run->no,
 * where an outcome follows it. */
enum engine_round { ENGINE_ROUND_FIRST = 1, ENGINE_ROUND_REDO, ENGINE_ROUND_SETTLED };

/* The result that one replica has computed. */
struct engine_token {
    kv_node_id node;
    enum engine_round round; /* 0: nothing */
    struct kv_buffer outcome;
};

struct engine_batch {
    struct engine_run *run;
    struct engine_tag *tag;
    struct wire_spared spared;
    bool verifies, borrows;
    bool is_close;           /* The command neither borrows nor has a result. */
    bool is_for_leader;      /* [LP2] This is known once it is active. */
    uint32_t settles;        /* the SETTLEs that this replica has ordered for such a batch */
    bool behind;             /* another one of its tag: it counts in run->blocked */
    bool active;             /* the batch is granted or runs early, and contains calls */
    bool is_tended;          /* While active, the batch is in `tended`. */
    bool may_pass;           /* [BC11] The batch is in `behind_loans`. */
    struct calls_batch *job; /* the outstanding job, or NULL */
    struct engine_token own;
    struct engine_token *others; /* KV_MEMBERS_MAX, or NULL */
    kv_instant since;            /* the time of delivery, or of the grant once active */
    kv_instant quiet_until;      /* a token or a verdict has left */
    kv_instant patient_until;    /* 0: no majority has told yet */
    kv_instant first_since;      /* the time from which it has been the first of its tag */
    TAILQ_ENTRY(engine_batch) of_tag, of_active, of_tended, of_behind_loans;
};
TAILQ_HEAD(engine_batch_list, engine_batch);

struct engine_batches {
    struct engine_tag *tags; /* uthash */
    struct engine_batch_list active;
    struct engine_batch_list tended; /* the active batches that only an ordered verdict ends */
    struct engine_batch_list behind_loans; /* [BC11] These have not tried to run early yet. */
    uint64_t hold_us[ENGINE_HOLD_SLOTS];   /* [BC7] for how long a borrowing call holds its tag */
    kv_instant at;            /* when engine_batches_go_on has something to do; 0: now */
    kv_instant backlog_since; /* 0: there is none */
    kv_instant backlog_at;    /* the time of the next search for one */
    uint32_t crowded_tags;    /* Only these tags can have one. */
    uint64_t ordered, outvoted;
    size_t unsettled_bytes;
    struct engine_sample sample;  /* the last complete one */
    struct engine_sample pending; /* the next one, which lacks changes; position 0: none */
    struct kv_buffer shared;      /* the body of this step's SETTLE of a finished batch */
    uint32_t order_count;
    struct kv_buffer orders[ENGINE_BATCH_ORDERS_MAX]; /* bodies, of this step */
};

/* ---- engine_tag.c ---- */

/* Return whether no batch stands in the way of the opened footprint. */
bool engine_tag_is_free(const struct engine *engine);
/* Return whether the variable is a key that a stuck batch takes, or a tag with a stuck key. */
bool engine_tag_stops(const struct engine *engine, kv_slice variable);
/* The run has taken the places of the opened footprint; it leaves them. */
void engine_tag_enter(struct engine *engine, struct engine_run *run);
void engine_tag_leave(struct engine *engine, struct engine_run *run);
/* The locks on keys that a batch would take, into `ret` if that is not NULL. Returns how many. */
struct engine_inside;
uint32_t engine_tag_locks(const struct engine_batch *batch, struct engine_inside *ret);
/* NULL: there is none. */
struct engine_batch *engine_tag_batch(const struct engine *engine, kv_slice tag,
                                      kv_timestamp timestamp);
kv_slice engine_tag_name(const struct engine_tag *tag);
/* Return the oldest unfinished command on several groups that needs the batch's tag, or NULL. That
 * may be the batch itself. */
const struct engine_run *engine_tag_first_joint(const struct engine_batch *batch);

/* [BC11] Return whether the batch can run early now. *ret, whose keys have room for `most`, then
 * has those that it must not use; they are borrowed until the next step. */
bool engine_tag_can_pass(const struct engine_batch *batch, uint32_t most, struct wire_spared *ret);

/* Assert that the counts and lists of batches agree with the tags' lines. */
void engine_tag_check(const struct engine *engine);

/* ---- engine_batch.c ---- */

enum engine_round engine_batch_round(const struct engine_batch *batch);
/* [SH2] Return whether so many CLOSEs and borrowing calls of a tag are beyond a leader's limits. */
bool engine_batches_are_beyond(uint32_t closed, uint32_t borrowing);
/* At its grant: whether it can be executed. If not, it is under way. */
bool engine_batch_is_over(struct engine *engine, struct engine_batch *batch);
/* Return the outcome of a batch that has not been refused, as this group's vote. */
struct machine_vote engine_batch_vote(const struct engine *engine,
                                      const struct engine_batch *batch);
void engine_batch_free(struct engine *engine, struct engine_batch *batch);
void engine_on_batch(struct engine *engine, struct calls_batch *job, bool has_lagging_peer);
/* A SETTLE or a REDO is delivered. */
void engine_on_settle(struct engine *engine, struct machine_calls settle);
/* Behind a step: begin the batches that can run early. */
void engine_batches_pass_loans(struct engine *engine);
/* Behind a step: answers, tokens, and what a leader orders. */
void engine_batches_go_on(struct engine *engine, const struct engine_event *event);
void engine_batches_close(struct engine_batches *batches);

/* ---- waits/engine_sample.c ---- */

/* A sample may begin at each multiple of this many deliveries. */
#define ENGINE_SAMPLE_EVERY 64

/* The message at this position has just been delivered. */
void engine_sample_begin(struct engine *engine, uint64_t position);
/* Call these before and after a run executes, if a sample is pending. */
void engine_sample_before(struct engine *engine, const struct engine_run *run);
void engine_sample_after(struct engine *engine, const struct engine_run *run);

/* ---- engine_verify.c ---- */

void engine_on_token(struct engine *engine, const struct wire_message *message);
/* Tell the token; or, at a leader, perhaps append a verdict to *ret. Returns when to do so
 * again. */
kv_instant engine_verify(struct engine *engine, struct engine_batch *batch,
                         const struct wire_config *members, struct kv_buffer *ret);

/* Return whether the command is a call that borrows keys, at its target or at a lender. */
bool engine_run_is_borrowing(const struct engine_run *run);

#endif
