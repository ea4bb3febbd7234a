/* SPDX-License-Identifier: Apache-2.0 */
/* planning: the part of the cluster map that the planner of buckets writes, and the words for its
 * reports. [docs/internals/protocol/planner.md] Pure; inputs are borrowed.
 *
 * The planner's samples are lost with the oracle's leader. What the next leader, the partitions and
 * the operator must know is here: which homes the planner has chosen, and what it did last. */
#ifndef MULTICAST_WIRE_PLANNING_H
#define MULTICAST_WIRE_PLANNING_H

#include "multicast/base/bytes.h"
#include "multicast/base/limits.h"

enum wire_plan_reason {
    WIRE_PLAN_NONE,   /* There has been no plan. */
    WIRE_PLAN_VISITS, /* The buckets' keys are used together. */
    WIRE_PLAN_LOAD    /* The buckets leave a busy partition. */
};

/* Visits and peaks are in thousandths. */
#define WIRE_PLAN_UNIT 1000

/* A plan's effect, as measured on samples that it was not made from. */
struct wire_plan_effect {
    uint32_t visits, visits_after; /* partitions that a command of several buckets visits */
    uint32_t peak, peak_after;     /* the busiest partition's load, divided by the mean */
};

/* A plan names this many of its moves: those that gain most. */
#define WIRE_PLAN_MOVES_NAMED 4

struct wire_plan_record {
    enum wire_plan_reason reason;
    uint64_t time_us; /* Unix time */
    uint32_t buckets;
    uint32_t withdrawn; /* buckets that did not move in time, and stay */
    uint64_t rows;
    struct wire_plan_effect effect;
    struct wire_plan_move {
        uint16_t bucket;
        uint8_t from, to; /* 0: the plan has fewer moves */
    } moves[WIRE_PLAN_MOVES_NAMED];
};

struct wire_planning {
    bool present;      /* A map without this part leaves the oracle's as it is. */
    uint64_t revision; /* counts the planner's changes of the map */
    uint64_t plans;
    uint64_t moved; /* buckets of all plans, without those that were withdrawn */
    struct wire_plan_record last;
    uint8_t chosen[KV_BUCKETS / 8]; /* a bit for each bucket */
};

/* Return whether the planner, and not an operator, has chosen the bucket's wanted home. */
static inline bool wire_planning_has(const struct wire_planning *planning, uint32_t bucket)
{
    return (planning->chosen[bucket / 8] >> bucket % 8 & 1) != 0;
}

static inline void wire_planning_set(struct wire_planning *planning, uint32_t bucket, bool chosen)
{
    uint8_t *byte = &planning->chosen[bucket / 8];
    *byte = (uint8_t)((*byte & ~(1u << bucket % 8)) | (unsigned)chosen << bucket % 8);
}

struct wire_reader;
void wire_pack_planning(struct kv_buffer *packer, const struct wire_planning *planning);
void wire_read_planning(struct wire_reader *reader, struct wire_planning *ret);

#define WIRE_PLAN_TEXT_BYTES 400

/* Say what the last plan has moved, why, and what that gains. The text is "" without a plan. */
void wire_planning_describe(const struct wire_planning *planning, char ret[WIRE_PLAN_TEXT_BYTES]);

/* X(NAME, "name", "text") The planner's verdict on the present load. The numbers are in the note
 * "planner" of a status, so new ones go to the end. */
#define WIRE_PLAN_VERDICT_MAP(X)                                                                   \
    X(IDLE, "idle", "the planner has no samples")                                                  \
    X(WATCHING, "watching", "the load has not lasted long enough for a plan")                      \
    X(SETTLED, "settled", "few commands span partitions, and none is too busy")                    \
    X(NO_PATTERN, "no_pattern",                                                                    \
      "moving buckets would not help: the same ones are not used together again and again, or "    \
      "they would overload one partition")                                                         \
    X(HELD, "held",                                                                                \
      "buckets stay that are placed, locked or recently moved, are in other zones, or have more "  \
      "rows than their moves would pay for")                                                       \
    X(HOT_BUCKET, "hot_bucket",                                                                    \
      "a partition is too busy, but moving its buckets would not help; one key or tag is always "  \
      "one partition's work")                                                                      \
    X(WEIGHING, "weighing", "the partitions are counting their rows for a plan")                   \
    X(GAINS, "gains", "a plan would gain")                                                         \
    X(MOVING, "moving", "buckets are moving")                                                      \
    X(OPERATOR, "operator", "the planner waits for the moves of an operator's command")            \
    X(UNHEALTHY, "unhealthy", "the planner waits until all nodes and groups are healthy")          \
    X(LOW_SPACE, "low_space", "the planner waits, because a disk or a partition is nearly full")   \
    X(UPGRADE, "upgrade", "the planner waits until the upgrade is finished")

enum wire_plan_verdict {
#define X(NAME, name, text) WIRE_PLAN_##NAME,
    WIRE_PLAN_VERDICT_MAP(X)
#undef X
        WIRE_PLAN_VERDICTS
};

#endif
