/* SPDX-License-Identifier: Apache-2.0 */
/* ordered: the profile of that name. Writers (ordered.c) leave traces of their order in the keys,
 * and followers (ordered_copy.c) judge their copy after every event of an ordered watch.
 *
 * Three clients write transfers, numbered steps, calls, expiring keys and a large range, under
 * all policies and while keys move. In half of the seeds the follower resumes after every event.
 * After each event the accounts must balance, no effect may precede its cause, and versions and
 * previous values must follow the copy. Each writer's steps must be in order, unless the seed's
 * clocks are far apart. Another client keeps opening watches at "now". Two more check the members
 * of bundles (../history/members.h). */
#ifndef TESTS_SIM_NODE_ORDERED_H
#define TESTS_SIM_NODE_ORDERED_H

#include <string.h>

#include "tests/sim/node/splits.h"
#include "tests/sim/node/world.h"

/* Keys with this prefix are watched. It includes the tag of the procedure. */
#define ORDERED_PREFIX     "{"

#define ORDERED_WRITERS    3
#define ORDERED_ACCOUNTS   5
#define ORDERED_STEP_KEYS  3
#define ORDERED_STEPS_MAX  1024
#define ORDERED_RANGE_ROWS 3300 /* One of three partitions has more than it can list. */

/* These are the places of keys in ordered.names. */
enum {
    /* Transfers keep the sum of the accounts, which come first, at zero. */
    ORDERED_CAUSE = ORDERED_ACCOUNTS, /* The cause grows together with the link. */
    ORDERED_EFFECT,                   /* The effect gets a value that the link has had. */
    ORDERED_LINK,                     /* This one is not watched. */
    ORDERED_EXPIRING,                 /* Nothing but its TTL deletes it. */
    ORDERED_STEPS, /* Each writer puts the numbers of its steps into some keys, */
    ORDERED_CALLS = ORDERED_STEPS + ORDERED_WRITERS * ORDERED_STEP_KEYS, /* or counts by calls. */
    ORDERED_KEYS = ORDERED_CALLS + ORDERED_WRITERS
};

/* A writer had been answered for this put and this call when it began a step. */
struct ordered_answered {
    int64_t step, calls;
};

extern struct ordered {
    char names[ORDERED_KEYS][SPLITS_NAME_BYTES];
    struct ordered_answered before[ORDERED_WRITERS][ORDERED_STEPS_MAX];
    bool previous;  /* The followers ask for previous values. */
    bool disturbed; /* A node may have lost its recent changes. */
    bool finishing; /* The writers have ended, and the cluster is healthy. */
} ordered;

static inline kv_bytes ordered_key(uint32_t key)
{
    return kv_bytes_of(ordered.names[key], strlen(ordered.names[key]));
}

int64_t ordered_number(kv_bytes value);

void ordered_run(void);
void ordered_mark_buckets(const struct wire_homes *homes, bool ret[KV_BUCKETS]);

/* These are programs. The first keeps a copy, and the second keeps opening watches "now". */
int ordered_follow(void *unused);
int ordered_drop_in(void *unused);

#endif
