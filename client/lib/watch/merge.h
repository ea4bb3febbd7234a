/* SPDX-License-Identifier: Apache-2.0 */
/* merge: puts the changes of all partitions together to whole transactions, in a serial order. This
 * core keeps the rules below, and OW3, OW4 and OW8 of docs/internals/protocol/watches.md.
 *
 * The driver tells it what each partition has sent, and asks the questions of its rounds. A round
 * asks every partition for its position, and ends when all have answered.
 *
 * Pure; one thread at a time. Inputs are borrowed until the call returns. Places in a partition are
 * positions in its delivered sequence, not indexes of changes.
 *
 * OW5 The client's map may lack a new partition. So a round includes every partition that an answer
 *     names: the highest that rows have left for [snapshots.md, SN7], or that a waiting command
 *     addresses. A new partition is read from its beginning, and a retired one still answers.
 * OW6 A watch must begin between transactions. One that begins from a snapshot or a token does. One
 *     that begins "now" may have only a part of its first transactions, so it drops transactions
 *     until it holds nothing of its first round.
 * OW16 Each member of a bundle is a transaction [bundles.md, BU13]. Members share a timestamp and
 *     no key, so they are given by their numbers, and a token may lie between two of them. While
 *     the feature level rises, some of a bundle's changes may come without their members. That
 *     bundle is given whole.
 *
 * Tests. tests/unit/client/test_merge.c, tests/sim/node/ordered_copy.c;
 * tests/sim/history/members.c for OW16 */
#ifndef CLIENT_LIB_WATCH_MERGE_H
#define CLIENT_LIB_WATCH_MERGE_H

#include <sys/queue.h>

#include "client/lib/watch/token.h"
#include "multicast/wire/message_watch.h"

/* [OW8] With more than this in changes that it cannot give yet, the watch ends. */
#define MERGE_HELD_BYTES_MAX ((size_t)64 * 1024 * 1024)

/* Beyond this, it takes only the changes that the next transaction needs. */
#define MERGE_AHEAD_BYTES_MAX ((size_t)4 * 1024 * 1024)

/* A part has the changes of one transaction in one partition. */
struct merge_part {
    uint32_t group;
    uint64_t position;
    kv_timestamp version;
    uint8_t member;           /* as in wire_change */
    struct kv_buffer changes; /* for wire_changes_take */

    /* Private. */
    uint64_t round; /* the last one that had begun when its first change arrived */
    TAILQ_ENTRY(merge_part) by_position, by_version;
};

TAILQ_HEAD(merge_parts, merge_part);

/* A partition has answered a round's question with this. */
struct merge_answer {
    uint64_t end;        /* the position after its last delivery */
    kv_timestamp cursor; /* all commands up to this timestamp are delivered */
    uint32_t span;       /* the highest partition that it knows to be involved */
};

/* A source has what the merge knows of one partition. Private. */
struct merge_source {
    struct merge_parts by_position, by_version;
    uint64_t read;        /* all changes before this position have arrived */
    kv_timestamp whole;   /* and so have all with timestamps below this one */
    uint64_t given_end;   /* the position after the last one that was given */
    kv_timestamp given;   /* the version of the last transaction that was given */
    uint8_t given_member; /* and its member */
    uint64_t answered;    /* the round of `answer` */
    struct merge_answer answer;
    struct merge_answer ended; /* the answer in the last round that has ended */
    uint64_t dropped_end;      /* [OW6] the first round's changes are dropped */
};

enum merge_phase {
    MERGE_FIRST_ROUND, /* [OW6] The watch has begun "now", perhaps within a transaction. */
    MERGE_DROPPING,    /* The driver takes what came before that round. */
    MERGE_OPEN,
    MERGE_OVERFULL,  /* This phase and the next are final. */
    MERGE_DISORDERED /* A change has come that an earlier round should have found. */
};

struct merge {
    /* Read-only. */
    enum merge_phase phase;
    uint32_t count; /* partitions */
    size_t held_bytes;
    struct merge_parts taken; /* the parts of the last transaction, linked by_position */

    /* Private. */
    uint64_t begun, ended; /* rounds */
    uint64_t first_round;  /* the first one to begin after merge_begin_now */
    uint32_t span;
    struct merge_source sources[KV_GROUPS_MAX]; /* source i is that of partition i + 1 */
};

/* The merge must stay in place until it is closed. */
void merge_init(struct merge *merge, const struct token *start);
void merge_close(struct merge *merge);

/* [OW6] Leave MERGE_OPEN until all that came before this call has been taken. At the start, that
 * includes the rest of any transaction which the start has divided. */
void merge_begin_now(struct merge *merge);

/* Return whether to bring the partition's next changes now. */
bool merge_wants_changes(const struct merge *merge, uint32_t group);

/* A partition has sent its next change, which has an index of WIRE_WATCH_WHOLE. */
void merge_on_change(struct merge *merge, uint32_t group, const struct wire_change *change);

/* A partition has sent all changes before this position. It may be the next new partition. */
void merge_on_read(struct merge *merge, uint32_t group, uint64_t position);

/* A partition has answered the question of the round that is under way. */
void merge_on_answer(struct merge *merge, uint32_t group, struct merge_answer answer);

enum merge_need {
    MERGE_NEEDS_CHANGES,     /* Nothing is held, or a partition has to be read further. */
    MERGE_NEEDS_TAKING,      /* A transaction is ready. */
    MERGE_NEEDS_ROUND,       /* The driver calls merge_begin_round. */
    MERGE_NEEDS_LATER_ROUND, /* [OW4] A cursor is behind, so it should pause first. */
    MERGE_NEEDS_ANSWERS,     /* A round is under way. */
    MERGE_NEEDS_PARTITIONS   /* [OW5] That round also waits for a newer cluster map. */
};

/* End the round if it is complete, and return what is needed next. */
enum merge_need merge_step(struct merge *merge);

void merge_begin_round(struct merge *merge);

/* Return whether a partition has answered in the last round that has begun. */
bool merge_has_answer(const struct merge *merge, uint32_t group);

/* Return the highest position that a partition is known to reach. */
uint64_t merge_known_end(const struct merge *merge, uint32_t group);

/* Return the highest cursor of the last round that has ended. */
kv_timestamp merge_highest_cursor(const struct merge *merge);

/* Put the transaction that is ready into merge->taken, in place of the last one. */
void merge_take(struct merge *merge);

/* The token resumes after the transactions that have been taken. */
void merge_token(const struct merge *merge, struct token *ret);

#endif
