/* SPDX-License-Identifier: Apache-2.0 */
/* engine_obstacle: what keeps a bucket, or a key on a retired partition, from moving.
 *
 * A leader tries each move again and again. It remembers the first obstacle that it meets until
 * that is gone, so that an operator can be told. This is no part of the replicated state. Pure;
 * called on the engine's thread. [docs/internals/protocol/elastic.md, B4] */
#ifndef PARTITION_ENGINE_WAITS_ENGINE_OBSTACLE_H
#define PARTITION_ENGINE_WAITS_ENGINE_OBSTACLE_H

#include "partition/engine/engine.h"

struct engine_run;

enum engine_obstacle_kind {
    ENGINE_OBSTACLE_NONE,
    ENGINE_OBSTACLE_LOCK,    /* the key is locked */
    ENGINE_OBSTACLE_COMMAND, /* a command on the key does not finish */
    ENGINE_OBSTACLE_BATCH,   /* a batch of calls does not finish; the key is its tag */
    ENGINE_OBSTACLE_PIN,     /* the oracle runs a command on the key */
    ENGINE_OBSTACLE_KEYS,    /* the bucket has too many keys; this is one of them */
    ENGINE_OBSTACLE_VALUES /* the bucket's values change faster than they are copied; this is one */
};

struct engine_obstacle {
    enum engine_obstacle_kind kind;
    uint32_t bucket;        /* KV_BUCKETS: the key alone is to move */
    kv_instant first, last; /* when it was met */
    uint32_t key_size;
    uint8_t key[KV_KEY_BYTES_MAX];
};

/* The obstacle, if it has lasted long enough to be reported; else NULL. Valid until the next step.
 */
const struct engine_obstacle *engine_obstacle(const struct engine *engine);

/* The rest is for the files of the engine. */

/* A move has been refused. `key` is copied. */
void engine_obstacle_meet(struct engine *engine, enum engine_obstacle_kind kind, uint32_t bucket,
                          kv_slice key);

/* Record an obstacle caused by the run in front that has a place for this variable. */
void engine_obstacle_meet_run(struct engine *engine, uint32_t bucket,
                              const struct engine_run *front, kv_slice variable);

/* The run has taken its places. If it is a move by the cluster itself and must wait, note why. */
void engine_obstacle_look(struct engine *engine, const struct engine_run *run);

/* After a step: forget an obstacle that is gone, or that is in the way of no wanted move. */
void engine_obstacle_review(struct engine *engine, const struct wire_directory *directory);

/* The commands that have been granted here and lack a vote of one of `groups`. The slices are
 * valid until the next step. */
struct engine_waiters {
    uint32_t count;
    kv_slice oldest; /* the oldest waiter's body */
    kv_slice key;    /* a key that it holds here; empty: none */
};
struct engine_waiters engine_waiters(const struct engine *engine, kv_group_set groups);

#endif
