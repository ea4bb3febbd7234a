/* SPDX-License-Identifier: Apache-2.0 */
/* kv_internal: what the files of the KV machine share.
 *
 * 1. kv_machine.c is the vtable; kv_alone.c runs commands to this partition alone, kv_read.c reads.
 * 2. kv_step.c says what a guard or a step does to one value, kv_branch.c runs a list of them on the keys that are here.
 * 3. kv_vote.c votes on a command to several groups, kv_execute.c carries it out.
 * 4. kv_places.c knows which keys of this home are elsewhere, kv_moved.c remembers where keys went, kv_changes.c what they
 *    became, kv_bonds.c which of them do not last, kv_expire.c which of those are to go. kv_save.c is bytes. */
#ifndef KV_KV_KV_INTERNAL_H
#define KV_KV_KV_INTERNAL_H

#include "multicast/base/assert.h"
#include "multicast/wire/level.h"
#include "partition/command/kv_number.h"
#include "partition/kv/history/history.h"
#include "partition/kv/kv_arena.h"
#include "partition/kv/kv_bonds.h"
#include "partition/kv/calls/kv_calls.h"
#include "partition/kv/kv_changes.h"
#include "partition/kv/kv_dates.h"
#include "partition/kv/kv_elastic.h"
#include "partition/kv/kv_expire.h"
#include "partition/kv/kv_lives.h"
#include "partition/kv/kv_machine.h"
#include "partition/store/store.h"
#include "partition/kv/kv_moved.h"
#include "partition/kv/kv_views.h"
#include "partition/kv/writers/kv_frozen.h"
#include "partition/placement/placement.h"
#include "partition/placement/placement_prune.h"
#include "partition/engine/old_logs.h"

/* What an answer's encoding takes at most beside the keys and values of its rows: for all of it,
 * and for each row. */
#define KV_ANSWER_OVERHEAD_MAX     64
#define KV_ANSWER_ROW_OVERHEAD_MAX 16

/* Bytes that the steps of one branch may put together in memory. A step that appends makes the whole value anew, so that 1024 of them
 * on a large value would take a gigabyte. */
#define KV_BRANCH_BYTES_MAX (32 * 1024 * 1024)

/* A key's value, or that there is none. */
struct kv_state {
    bool present;
    kv_slice value;
    const void *unread; /* as in kv_map_row: the value has no data until kv_read_value */
    kv_timestamp version;
    struct kv_bond bond; /* what it is bound to */
};

/* What one step does. */
struct kv_outcome {
    enum wire_verdict verdict;
    bool changed; /* the state is another one */
    struct kv_state after;
    bool row_present;
    kv_slice row; /* what the step has to say */
    int64_t number;
};

/* A key while a branch runs on it. */
struct kv_pending {
    bool known; /* `state` has been looked up */
    bool changed;
    bool is_sealed;    /* A separate step has come since the last change. */
    bool is_elsewhere; /* The lookup has found that the key is not this partition's. */
    struct kv_state state;
    struct kv_replaced *replaced, *last_replaced; /* oldest first; defined if it has changed */
};

struct kv_machine {
    struct store *rows; /* the keys that are here */
    struct store
        *stubs; /* keys of this home that are elsewhere; the value is the partition's number */
    struct kv_moved moved;                 /* hints; not part of the state */
    struct kv_changes changes;             /* for those who watch; not part of the state */
    const struct wire_kept_prefixes *kept; /* NULL: no previous values are recorded */
    struct kv_views views;                 /* of snapshots; not part of the state */
    struct kv_bonds bonds;
    struct kv_tracks history;
    struct kv_expires expires; /* what this member wants as a leader; not part of the state */
    kv_group_id group;
    uint32_t partitions; /* that the store was founded with */
    struct wire_homes
        homes; /* true of which buckets are this partition's; of the others, whom to ask next */
    uint64_t homes_digest; /* 0: those of the founding */
    struct kv_left left;
    struct kv_drive drive;
    struct kv_moves moves;
    struct kv_calls calls;
    struct placement_prune prune;
    uint32_t copy_rows;  /* that make a COPY full */
    uint64_t read_bytes; /* of values, after which a page or a count ends */
    /* [RD6] No row, stub or bucket has been removed by a command with a later timestamp. Not part of
     * the state, so after loading it is unknown until the next stamp. */
    kv_timestamp removed_at;
    kv_timestamp moved_at; /* [RD9] likewise, for commands that change where keys are */
    bool removed_unknown;
    struct kv_removals removals; /* [RD12] unknown together with those */
    struct kv_dates dates;       /* of the page that is being read */
    uint8_t bucket_variable[MACHINE_ELASTIC_VARIABLE_BYTES];
    struct kv_buffer report; /* of the HANDOVER that is open, for the oracle */

    struct machine_context context; /* of the command that is open */
    struct wire_command command;
    bool keeps;           /* what keys are bound to matters to it */
    struct kv_bond given; /* what it binds the keys to that it sets */
    uint8_t lease_variables[KV_TXN_LEASES_MAX][KV_KEY_BYTES_MAX + 1]; /* of those that it names */
    bool stale;                     /* the vote given last is a NO */
    bool plain;                     /* it is a plain OK [S8], and the command has been open since */
    bool executed;                  /* it has been done */
    bool mine[KV_COMMAND_KEYS_MAX]; /* this partition is the owner that the command names */
    uint32_t range_rows[WIRE_BRANCHES]; /* rows here that each branch deletes, by the last vote */
    struct placement_vote own;          /* the vote of this group */
    struct placement_vote others;       /* scratch for decoding those of others */
    struct placement_vote sent;         /* scratch for what one receiver needs */
    struct placement_tally tally;
    struct kv_pending pending[KV_COMMAND_KEYS_MAX];
    struct placement_result results[WIRE_BRANCHES][KV_TXN_STEPS_MAX];
    struct kv_arena arena;                    /* values that are being put together */
    struct wire_command dispatch;             /* scratch: an EXPIRE or a TICK */
    struct kv_buffer ticked;                  /* the body of the last TICK */
    uint64_t (*unix_us)(const void *context); /* of kv_machine_set_clock; may be NULL */
    const void *unix_context;
    struct kv_frozen frozen;
};

/* Return the wall time, or 0 without a clock. */
static inline uint64_t kv_wall_us(const struct kv_machine *machine)
{
    return machine->unix_us == NULL ? 0 : machine->unix_us(machine->unix_context);
}

/* Old logs have a payload in every vote. */
static inline bool kv_is_wide(const struct kv_machine *machine)
{
    return machine->context.level >= REPLAY_LEVEL_WIDE;
}

/* [S8] Whether a vote on the open command may be a plain OK, which has no payload. */
static inline bool kv_has_plain_votes(const struct kv_machine *machine)
{
    return wire_op_is_access(machine->command.op) &&
           machine->command.policy == WIRE_POLICY_EXCHANGE && machine->command.ranges.count == 0 &&
           !kv_group_set_has(machine->context.destinations, KV_GROUP_ORACLE);
}

/* ---- kv_step.c ---- */

/* Both read the stored value if they need it. What INCR and APPEND make is in the arena. */
void kv_step_run(struct kv_machine *machine, const struct wire_step *step, struct kv_state *stored,
                 struct kv_outcome *ret);
bool kv_guard_holds(const struct kv_machine *machine, const struct wire_step *guard,
                    struct kv_state *stored);
void kv_write_stat(const struct kv_state *state, uint8_t ret[WIRE_STAT_BYTES]);

/* ---- kv_branch.c ---- */

/* Forget what was looked up and changed for the command that is open. */
void kv_branch_reset(struct kv_machine *machine);

/* The state of key i: the machine's, or the one that was put in. */
struct kv_state *kv_branch_state(struct kv_machine *machine, uint32_t i);
bool kv_branch_is_elsewhere(struct kv_machine *machine, uint32_t i);
void kv_branch_lend(struct kv_machine *machine, uint32_t i, const struct kv_state *state);

/* Whether the guards on the keys that `mine` names (NULL: all) hold. */
bool kv_branch_guards(struct kv_machine *machine, const bool *mine);

/* Run the steps of a branch on those keys, leaving their states in machine->pending and their results in `rows`, up to the first one that
 * cannot be done. Values of rows are valid until a key that the command only reads changes, or the arena is reset:
 * applying the branch leaves them. `bounded`: what
 * is put together, and what all rows are, is TOO_LARGE beyond a limit. Once all groups have voted nothing may fail any more, and
 * each has kept its own part within that limit. */
void kv_branch_run(struct kv_machine *machine, enum wire_branch branch, const bool *mine,
                   bool bounded, struct placement_result *rows, struct placement_branch *ret);

/* Make the pending state of key i the machine's. */
void kv_branch_apply(struct kv_machine *machine, uint32_t i);

/* ---- kv_alone.c ---- */

/* Run the command that is open, which concerns this partition alone. */
void kv_alone_execute(struct kv_machine *machine, struct wire_answer *ret);

/* ---- kv_vote.c ---- */

enum wire_verdict kv_vote(struct kv_machine *machine);
void kv_vote_payload(struct kv_machine *machine, kv_group_id to, struct kv_buffer *ret);

/* ---- kv_execute.c ---- */

void kv_execute_shared(struct kv_machine *machine, const struct machine_vote *votes, uint32_t count,
                       struct wire_answer *ret);

/* What the one who executed for others tells `to`. */
void kv_execute_report(struct kv_machine *machine, kv_group_id to, struct kv_buffer *ret);

/* CREATE, DELETE and MOVE: do what the tally says to the keys that concern this partition. */
void kv_execute_keys(struct kv_machine *machine);

/* ---- kv_read.c: answers arrive with verdict OK and everything else zero ---- */

bool kv_read(struct kv_machine *machine, struct wire_answer *ret);
void kv_read_scan(struct kv_machine *machine, struct wire_answer *ret);
uint64_t kv_count_rows(const struct kv_machine *machine); /* without the receipts of calls */

/* ---- kv_pages.c ---- */

/* A SCAN with versions, or an MGET of a view; and a VIEW. */
void kv_pages_read(struct kv_machine *machine, struct wire_answer *ret);
void kv_pages_view(struct kv_machine *machine, struct wire_answer *ret);

/* The `stat` of a row of an answer, in the arena. */
const uint8_t *kv_row_stat(struct kv_machine *machine, const struct kv_state *state,
                           struct machine_moment moment);

/* ---- kv_ranges.c: for a TXN that has ranges ---- */

void kv_digest_row(struct wire_digest *digest, const struct kv_map_row *row);
enum wire_verdict kv_ranges_decide(const struct kv_machine *machine);

/* Add the shares to the vote, whose branches are known. */
enum wire_verdict kv_ranges_vote(struct kv_machine *machine);
void kv_ranges_execute(struct kv_machine *machine);

/* [SN24] Put the digests of an MGET's ranges into own.shares, or say why it must be ordered. */
enum wire_verdict kv_ranges_read(struct kv_machine *machine);

/* ---- kv_places.c ---- */

/* A key gets another value, or goes, by the command that is open: in the rows, and for those who watch. A move is no such change. False:
 * it was not there. */
void kv_put_row(struct kv_machine *machine, kv_slice key, kv_slice value, kv_timestamp version,
                const struct kv_bond *bond);
bool kv_remove_row(struct kv_machine *machine, kv_slice key);

/* [RD6] Every row leaves the partition through this function, so that its key's stamp changes. It
 * does not tell watches. False: the row was not there. kv_drop_recorded tells only the history. */
bool kv_drop_row(struct kv_machine *machine, kv_slice key);
void kv_drop_recorded(struct kv_machine *machine, kv_slice key);

/* [RD6] The command that is open has removed a row, a stub or a bucket. */
void kv_note_removal(struct kv_machine *machine);
/* Whether the key is here and has passed its end, for the command that is open. */
bool kv_is_hidden(const struct kv_machine *machine, kv_slice key);

/* The bond of a row that stays as it is. */
void kv_bind(struct kv_machine *machine, kv_slice key, kv_timestamp version,
             const struct kv_bond *bond);

/* Tell watches of a key's new value, or with NULL of its removal. `lent` is what another partition
 * has sent of the key; NULL: the key is here, and its row has not changed yet. */
void kv_note_change(struct kv_machine *machine, kv_slice key, const kv_slice *value,
                    const struct kv_bond *bond, const struct placement_key *lent);

/* [P2] What this partition says of a key: it has it, knows it to be absent, or neither. The value
 * may be unread. */
enum kv_presence { KV_OWNED, KV_ABSENT, KV_ELSEWHERE };
enum kv_presence kv_presence_of(const struct kv_machine *machine, kv_slice key,
                                struct kv_state *ret);
/* The same for key i of the command, but an MPUT's key may count as absent although it is here. */
enum kv_presence kv_presence_for_steps(const struct kv_machine *machine, uint32_t i,
                                       struct kv_state *ret);

/* Give a key's state its value, if that is unread. After damage it is empty. */
void kv_read_value(const struct kv_machine *machine, kv_slice key, struct kv_state *state);

/* Where a key that is elsewhere probably is: stub, then memory, then home. */
struct wire_place kv_place_of(const struct kv_machine *machine, kv_slice key);
bool kv_has_stub(const struct kv_machine *machine, kv_slice key);
void kv_set_stub(struct kv_machine *machine, kv_slice key, kv_group_id group);
void kv_put_stub(struct kv_machine *machine, kv_slice key,
                 kv_group_id group); /* of one that was there before */
void kv_note_left(struct kv_machine *machine, kv_slice key, kv_group_id to);
void kv_drop_stub(struct kv_machine *machine, kv_slice key);
kv_group_id kv_home_of(const struct kv_machine *machine, kv_slice key);

/* [tags.md, TG3] Return the partition that has the whole range of the open command, or 0. Only an
 * answer that names this partition is certain. */
kv_group_id kv_home_of_range(const struct kv_machine *machine, struct wire_range range);

/* [B1] Whether the command that is open relies on this partition as the home of key i, and it is not; then *ret is the hint. */
bool kv_is_false_home(const struct kv_machine *machine, uint32_t i, struct wire_place *ret);

/* ---- kv_save.c ---- */

/* With the rows, or with a sum of them only. */
void kv_save(const struct kv_machine *machine, bool rows, struct kv_buffer *ret);

/* With the rows (bases NULL), or on bases that have them. False: the bytes are no saved state of this partition, or of other
 * bases; the stores hold a part of them. */
bool kv_load(struct kv_machine *machine, kv_slice bytes, const struct store_base *bases);

/* ---- kv_machine.c ---- */

/* What was looked up cannot be relied on: the driver will not let anybody hear of it (store.h, "Damage"). */
bool kv_is_damaged(const struct kv_machine *machine);

#endif
