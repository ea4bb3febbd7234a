/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_elastic: the directory, and the MOVEs of the oracle's own, for the files of the oracle
 * machine. [docs/internals/protocol/elastic.md] */
#ifndef ORACLE_ORACLE_ELASTIC_H
#define ORACLE_ORACLE_ELASTIC_H

#include "oracle/core/oracle_machine.h"
#include "oracle/core/oracle_planner.h"
#include "partition/placement/placement_pace.h"
#include "partition/placement/placement_splits.h"

struct oracle_machine;

/* Set in the entry of a placed key that the oracle has moved there, not a person [B6]. */
#define ORACLE_PLACED_OWN 0x80u

/* The planner's cycle. It begins with the trial of an empty plan, which is due at once. */
enum oracle_drive_phase {
    ORACLE_DRIVE_TRYING,   /* a plan is compared with new samples, until `trial_until` */
    ORACLE_DRIVE_MOVING,   /* the plan is carried out */
    ORACLE_DRIVE_PLANNING, /* the next one is made, a slice at a time */
};

/* The leader's background work, which is not replicated. */
struct oracle_drive {
    kv_instant now;
    struct placement_pace pace;
    struct kv_buffer body;
    uint32_t halvings;     /* times that a MOVE's size was halved after meeting locks */
    struct kv_buffer next; /* key at which the search for those of retired partitions goes on */
    struct oracle_planner planner;
    kv_instant trial_until;
    enum oracle_drive_phase phase;
    uint32_t done; /* keys of the planner that have no target any more */
    struct oracle_rebalance told;
    struct oracle_buckets *buckets; /* the planner of buckets; NULL if that has never been on */
};

/* oracle_directory.c: DIRECTORY, HANDOVER and BIRTH; slots of machine.h. */
bool oracle_directory_is_above_level(const struct oracle_machine *machine);
enum wire_verdict oracle_directory_change(struct oracle_machine *machine);
enum wire_verdict oracle_passage_decide(void *state, struct kv_buffer *ret);
enum wire_verdict oracle_passage_vote(const struct oracle_machine *machine);
void oracle_birth_payload(const struct oracle_machine *machine, struct kv_buffer *ret);
enum wire_verdict oracle_passage_execute(struct oracle_machine *machine,
                                         const struct machine_vote *votes, uint32_t count);
uint64_t oracle_directory_digest(const struct oracle_machine *machine);

/* oracle_drive.c */
kv_instant oracle_drive(void *state, const struct wire_directory *copy, kv_instant now,
                        struct machine_maintenance *ret);
void oracle_drive_receipt(void *state, uint64_t number, kv_instant rest);
void oracle_drive_hear(void *state, kv_slice bytes);
void oracle_drive_clear(struct oracle_drive *drive);

/* The MOVE that is open is the oracle's own, and has this answer. */
void oracle_drive_moved(struct oracle_machine *machine, const struct wire_answer *answer);

/* oracle_buckets.c. `copy` is the node's cluster map. The caller of the first function does nothing
 * else in this step if *ret has a body. */
kv_instant oracle_buckets_drive(struct oracle_machine *machine, const struct wire_directory *copy,
                                kv_instant now, struct machine_maintenance *ret);
void oracle_buckets_hear(struct oracle_machine *machine, kv_slice bytes);
void oracle_buckets_destroy(struct oracle_buckets **buckets);

/* oracle_tags.c: the vote on TAGS; and tags count from now on. */
enum wire_verdict oracle_tags_vote(const struct oracle_machine *machine);
void oracle_tags_begin(struct oracle_machine *machine);
/* Remove at most this many outdated rows of `placed`. */
void oracle_tags_prune(struct oracle_machine *machine, uint64_t rows_max);
/* Return whether the command would separate key i from its tag. */
bool oracle_tags_forbid(const struct oracle_machine *machine, const struct wire_command *command,
                        uint32_t i);
/* Amend an EXEC, whose client may know nothing of tags: tags override a policy, and a key is
 * created at its true home. */
void oracle_tags_amend(const struct oracle_machine *machine, struct wire_command *command);

#endif
