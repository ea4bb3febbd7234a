/* SPDX-License-Identifier: Apache-2.0 */
/* kv_elastic: buckets that leave a partition and come to it, for the files of the KV machine.
 * [docs/internals/protocol/elastic.md] */
#ifndef PARTITION_KV_KV_ELASTIC_H
#define PARTITION_KV_KV_ELASTIC_H

#include "partition/engine/machine.h"
#include "partition/kv/kv_left.h"
#include "partition/kv/kv_lists.h"
#include "partition/kv/kv_machine.h"
#include "partition/kv/planner/kv_planner.h"
#include "partition/placement/placement_hint.h"
#include "partition/placement/placement_pace.h"

struct kv_machine;

/* Enabling tags adds this to the digest of the homes. Any number but 0 would do. */
#define KV_TAGS_DIGEST UINT64_C(0x7b746167737d)

/* Bytes of values beyond which a COPY is full: a millisecond of the ordering thread. */
#define KV_COPY_BYTES_MAX ((size_t)256 * 1024)

/* The leader's background work, which is not replicated. */
struct kv_drive {
    uint64_t version; /* the version of the cluster map in use */
    uint64_t moves;   /* that map's count of moves; 0: `homes` are not set */
    struct wire_homes homes;
    /* [SP15] The home that the rejection of an EXPIRE has named since `homes` changed; 0: none. */
    uint8_t hinted[KV_BUCKETS];
    enum wire_splits splits; /* the cluster map's setting */
    bool rests;              /* there is nothing to do until that or a home changes */
    bool in_use;             /* clients have been served since the last maintenance command began */
    struct kv_lists *lists;  /* NULL: none */
    uint32_t bucket;         /* whose turn it is */
    bool moved;              /* a bucket, in this round over the lists */
    uint32_t leaving_max;    /* the most buckets that were to leave since it last rested */
    bool is_narrow;          /* the lists leave out departing buckets, to serve split ones first */
    kv_instant walk_began;
    uint64_t walked_us; /* time spent on the walk for these lists */
    bool spares_disk;   /* the pace is a long pause after a walk in vain */
    struct placement_pace pace;
    struct kv_buffer body;
    struct placement_sampler sampler;
    uint64_t reads; /* that the sampler could have seen */
    kv_instant hint_at;
    struct kv_reports reports;
    struct wire_planning planning; /* that of the cluster map in use */
    bool is_optional;              /* The last maintenance command was for the planner. */
};

/* The migration state that both leaders and followers keep. */
struct kv_moves {
    struct placement_splits splits; /* those in which this group is P or Q; replicated */
    struct kv_list_limits limits;
    struct kv_machine_migration work;
    enum kv_marks marks;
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
                    struct machine_maintenance *ret);
void kv_drive_receipt(void *state, uint64_t number, kv_instant rest);
void kv_drive_clear(struct kv_drive *drive);

/* The HANDOVER that is open has executed, here where the bucket was. `edge`: of its decision. */
void kv_drive_handed(struct kv_machine *machine, enum wire_verdict verdict, kv_slice edge);

/* [planner.md, PB5] Return whether only the planner wants the bucket to move. */
bool kv_drive_is_optional(const struct kv_machine *machine, uint32_t bucket);

/* Handle a HANDOVER whose decision would be too large. Returns whether a smaller part is tried. */
bool kv_drive_shrink(struct kv_machine *machine);

/* [W1] Count the open command, which has ended with this verdict, for the next hint. */
void kv_drive_sample(struct kv_machine *machine, enum wire_verdict verdict);

#endif
