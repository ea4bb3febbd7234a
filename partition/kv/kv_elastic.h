/* SPDX-License-Identifier: Apache-2.0 */
/* kv_elastic: buckets that leave a partition and come to it, for the files of the KV machine.
 * [docs/internals/protocol/elastic.md] */
#ifndef PARTITION_KV_KV_ELASTIC_H
#define PARTITION_KV_KV_ELASTIC_H

#include "partition/engine/machine.h"
#include "partition/kv/kv_left.h"
#include "partition/kv/kv_lists.h"
#include "partition/kv/kv_machine.h"
#include "partition/placement/placement_pace.h"

struct kv_machine;

/* Bytes of values beyond which a COPY is full: a millisecond of the ordering thread. */
#define KV_COPY_BYTES_MAX ((size_t)256 * 1024)

/* What a member does as a leader. No part of the state. */
struct kv_drive {
    uint64_t version; /* of the directory that it works by */
    uint64_t moves;   /* of the same; 0: `homes` are not set */
    struct wire_homes homes;
    /* [SP15] The home that the rejection of an EXPIRE has named since `homes` changed; 0: none. */
    uint8_t hinted[KV_BUCKETS];
    enum wire_splits splits; /* of the same directory */
    bool rests;              /* there is nothing to do until that or a home changes */
    bool in_use;             /* clients have been served since the last errand began */
    struct kv_lists *lists;  /* NULL: none */
    uint32_t bucket;         /* whose turn it is */
    bool moved;              /* a bucket, in this round over the lists */
    uint32_t leaving_max;    /* the most buckets that were to leave since it last rested */
    bool is_narrow;          /* the lists leave out departing buckets, to serve split ones first */
    kv_instant walk_began;
    uint64_t walked_us; /* how long the walk for these lists has taken */
    bool spares_disk;   /* the pace is a long pause after a walk in vain */
    struct placement_pace pace;
    struct kv_buffer body;
    uint32_t samples_left; /* commands that may still go into: */
    struct kv_buffer hint;
    kv_instant hint_at;
};

/* What a machine has about migration whether it leads or not. */
struct kv_moves {
    struct placement_splits splits; /* of which it is P or Q; part of the state */
    struct kv_list_limits limits;
    struct kv_machine_migration work;
};

/* kv_handover.c: slots of machine.h for HANDOVER, COPY and BIRTH. */
enum wire_verdict kv_handover_decide(void *state, struct kv_buffer *ret);
enum wire_verdict kv_handover_execute(struct kv_machine *machine, const struct machine_vote *votes,
                                      uint32_t count);

/* The first bucket from this one on of which copies are here; KV_BUCKETS: none. */
uint32_t kv_handover_next_copied(const struct kv_machine *machine, uint32_t bucket);

/* Give a bucket another home, as far as this partition knows. */
void kv_set_home(struct kv_machine *machine, uint32_t bucket, kv_group_id home);

/* kv_drive.c */
kv_instant kv_drive(void *state, const struct wire_directory *directory, kv_instant now,
                    struct machine_errand *ret);
void kv_drive_receipt(void *state, uint64_t number, kv_instant rest);
void kv_drive_clear(struct kv_drive *drive);

/* The HANDOVER that is open has executed, here where the bucket was. `edge`: of its decision. */
void kv_drive_handed(struct kv_machine *machine, enum wire_verdict verdict, kv_slice edge);

/* Its decision would be too large. Returns whether the leader tries a smaller part next. */
bool kv_drive_shrink(struct kv_machine *machine);

/* The command that is open may go into a hint [W1]. */
void kv_drive_sample(struct kv_machine *machine);

#endif
