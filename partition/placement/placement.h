/* SPDX-License-Identifier: Apache-2.0 */
/* placement: what oracle and partitions have in common when they decide about a command together: what a vote says, and what all
 * votes together mean. Rules: docs/internals/protocol/placement.md.
 *
 * A vote says of the voter's own keys which of them are not as the command says, whether the guards on them hold, and of each branch
 * whether its steps on them can be done and how large their results are. Some receivers get more: values to execute on, rows to
 * answer with. The tally adds votes up; every group adds up the same votes and comes to the same verdict (V3).
 *
 * Pure; scratch structs are large and belong to the machines. Slices borrow from command and payloads. */
#ifndef KV_PLACEMENT_PLACEMENT_H
#define KV_PLACEMENT_PLACEMENT_H

#include "partition/command/footprint.h"
#include "partition/engine/machine.h"

struct wire_reader;

/* ---- Votes ---- */

/* What is known of the steps of one branch that concern the voter's keys. */
struct placement_branch {
    enum wire_verdict verdict; /* OK, or that of the first step that cannot be done */
    uint32_t step;             /* which one; 0 if OK */
    uint32_t bytes;            /* of the results */
};

/* What a value is bound to: a session, or how much ordered time is left of its life; or nothing (zeros). `kept`: as it was, which the
 * receiver knows. */
struct placement_bond {
    kv_timestamp session;
    uint64_t left_us;
    uint64_t end_ms; /* instead of both: Unix time, which is the same everywhere */
    bool kept;
};

/* One key. A key without an item is as the command says, present, and unchanged. */
struct placement_item {
    uint32_t key;
    enum wire_verdict verdict;
    bool present;
    bool has_value; /* present, and the receiver needs it; or the outcome for the receiver's key */
    kv_slice value;
    kv_group_id group;          /* STALE: where it may be */
    kv_timestamp version;       /* of that, or of the value */
    struct placement_bond bond; /* of the value */
};

/* The result of one step. */
struct placement_row {
    enum wire_branch branch;
    uint32_t step;
    bool present;
    kv_slice value;
};

struct placement_vote {
    bool guards_hold;
    uint64_t failed_members; /* in a bundle of TXNs, those with a guard that does not hold */
    struct placement_branch branches[WIRE_BRANCHES];
    uint32_t item_count;
    struct placement_item items[KV_COMMAND_KEYS_MAX];
    uint32_t row_count;
    struct placement_row rows[KV_TXN_STEPS_MAX];
    uint32_t share_count; /* a partition's: one for each range of the command; else 0 */
    struct wire_digest shares[WIRE_RANGES_MAX];
};

/* A vote that agrees and says nothing else. */
void placement_vote_begin(struct placement_vote *vote);
struct placement_item *placement_vote_item(struct placement_vote *vote, uint32_t key,
                                           enum wire_verdict verdict);

/* Append the encoded vote: at most KV_SIGNAL_BYTES_MAX of values and rows (asserted). */
void placement_vote_encode(const struct placement_vote *vote, struct kv_buffer *ret);

void placement_pack_bond(struct kv_buffer *packer, const struct placement_bond *bond);
void placement_read_bond(struct wire_reader *reader, struct placement_bond *ret);

/* Decode a payload of another group. STATUS_CORRUPT: it is no vote on this command. */
KV_MUST_CHECK enum status placement_vote_decode(kv_slice bytes, const struct wire_command *command,
                                                struct placement_vote *ret);

/* ---- Tally ---- */

struct placement_tally {
    const struct wire_command *command;
    enum wire_verdict verdict; /* OK, or the strongest NO to the whole command (V3) */
    bool guards_hold;
    uint64_t failed_members; /* in a bundle of TXNs, those with a guard that does not hold */
    struct placement_branch branches[WIRE_BRANCHES];
    struct placement_key {
        enum wire_verdict verdict; /* CREATE, DELETE, MOVE: the strongest of this key */
        bool present;              /* before the command */
        bool has_value;
        kv_slice value;
        kv_timestamp version; /* of the value */
        struct placement_bond bond;
        struct wire_place hint;
        bool has_hint;
        uint8_t last_write[WIRE_BRANCHES]; /* the kind of its last writing step; 0: none */
    } keys[KV_COMMAND_KEYS_MAX];
    struct placement_result {
        bool present;
        kv_slice value;
    } rows[WIRE_BRANCHES][KV_TXN_STEPS_MAX];
    struct wire_digest ranges[WIRE_RANGES_MAX]; /* sums of the shares */
    struct placement_count {
        uint8_t first;
        char digits[20];
    } counts[WIRE_RANGES_MAX]; /* of those, in decimal, for the answer */
};

void placement_tally_begin(struct placement_tally *tally, const struct wire_command *command);

/* Add a group's vote. NULL: it said nothing beside its verdict. */
void placement_tally_add(struct placement_tally *tally, enum wire_verdict verdict,
                         const struct placement_vote *vote);

/* Add the vote of another group as it came: a payload that is no vote counts as UNSUPPORTED. `scratch` is overwritten. */
void placement_tally_add_payload(struct placement_tally *tally, const struct machine_vote *vote,
                                 struct placement_vote *scratch);

/* The branch that is taken. */
enum wire_branch placement_branch_of(const struct placement_tally *tally);

/* The verdict on the whole command: of an ACCESS command, the steps of its branch included. */
enum wire_verdict placement_verdict(const struct placement_tally *tally);

/* Whether key i exists behind the command, if it is done. */
bool placement_present_after(const struct placement_tally *tally, uint32_t i);

/* Fill in what a NO tells: hints, and the present value that a step met. */
void placement_answer_no(const struct placement_tally *tally, enum wire_verdict verdict,
                         struct wire_answer *ret);

/* Fill in the rows of the branch that was taken, and the numbers that go with them. */
void placement_answer_rows(const struct placement_tally *tally, struct wire_answer *ret);

/* Fill in a place for each key of CREATE, DELETE or MOVE; the verdict is the only key's, else OK. */
void placement_answer_keys(const struct placement_tally *tally, kv_timestamp timestamp,
                           struct wire_answer *ret);

/* ---- Ranges [snapshots.md] ---- */

/* Whether the range guards hold, by all shares. */
bool placement_ranges_hold(const struct placement_tally *tally);

/* Call `remove` for each key of the store that the branch deletes by a range and does not name in
 * a step. The key is a copy. */
void placement_delete_ranges(const struct placement_tally *tally, struct store *store,
                             void (*remove)(void *context, kv_slice key), void *context);

/* ---- Footprint ---- */

/* What a command touches at a group, and whose votes it needs there. `execution`: the oracle takes all keys (D3). */
void placement_footprint(const struct wire_command *command, const struct machine_context *context,
                         uint32_t partitions, struct machine_footprint *ret);

/* ---- Buckets and births [elastic.md] ---- */

/* The footprint of HANDOVER, COPY or BIRTH; it borrows from `variable`. */
void placement_passage(const struct wire_command *command, const struct machine_context *context,
                       uint8_t variable[MACHINE_ELASTIC_VARIABLE_BYTES],
                       struct machine_footprint *ret);

/* Add the variable that a BIRTH writes, and that those read to whom it matters which groups and sessions there are [B8]. */
void placement_take_births(bool write, struct machine_footprint *ret);

/* Whether all votes are OK; then *ret is the payload of that of `group`. */
bool placement_all_agree(const struct machine_vote *votes, uint32_t count, kv_group_id group,
                         kv_slice *ret);

/* ---- Tags [calls.md, Q1] ---- */

void placement_tags(const struct machine_context *context, struct machine_footprint *ret);

/* The verdict of TAGS and other commands without keys. OK if there is no NO. */
enum wire_verdict placement_first_no(const struct machine_vote *votes, uint32_t count);
/* Return the next row that has a tag, from a cursor that is not in front of "{". The row's value has
 * not been read. */
bool placement_next_tagged(struct store_cursor *cursor, struct kv_map_row *ret);

#endif
