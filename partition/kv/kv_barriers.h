/* SPDX-License-Identifier: Apache-2.0 */
/* kv_barriers: the recent commands that may have passed keys between this partition and others.
 * Watchers need them to keep each key's changes in order
 * (docs/internals/protocol/watches.md).
 *
 * Like kv_changes it is one replica's memory and no part of the state. It is filled at delivery, so
 * it ascends by position and by timestamp, and all partitions of such a command list it.
 *
 * Pure; one thread at a time. Inputs are borrowed until the call returns. */
#ifndef PARTITION_KV_KV_BARRIERS_H
#define PARTITION_KV_KV_BARRIERS_H

#include "multicast/wire/message_watch.h"
#include "partition/command/command.h"
#include "partition/engine/machine.h"

/* Barriers that are kept, in 4 MiB: as many as kv_changes has positions. Then the older half
 * goes. */
#define KV_BARRIERS_MAX ((size_t)128 * 1024)

/* Zero-initialise. */
struct kv_barriers {
    struct kv_buffer kept; /* an array of struct wire_barrier */
    uint64_t delivered;    /* position of the last delivery */
    kv_timestamp floor;    /* barriers up to this timestamp are not kept */
    uint64_t floor_index;  /* those that were dropped lie before this index */
};

/* A replica's place in the delivered sequence of its group. */
struct kv_barriers_place {
    uint64_t position;
    kv_timestamp timestamp; /* that delivery's timestamp; for kv_barriers_read, the cursor */
};

/* The other partitions with which a message may exchange keys; mostly none. `scratch` is
 * overwritten. */
kv_group_set kv_barriers_partners(kv_group_id group, kv_group_set destinations, kv_slice body,
                                  struct wire_command *scratch);

/* Call it for every delivery. `before` is the cursor before it. */
void kv_barriers_deliver(struct kv_barriers *barriers, struct kv_barriers_place place,
                         kv_timestamp before, kv_group_set partners);

/* An answer to a watcher, as the machine has made it. */
struct kv_barriers_answer {
    uint64_t from;       /* index; 0: now */
    kv_timestamp passed; /* the watcher needs no barrier up to it */
    struct machine_changes *found;
    struct kv_buffer *changes;
    /* [isolation.md, I11] If the answer has all barriers, add one without partners at `now`. A
     * partition that vetoed a command has no barrier for it, and its partners' streams wait for it
     * to get past theirs. */
    bool tells_cursor;
};

/* Append the barriers of an answer to *ret, for a replica that has delivered up to `now`. The
 * answer is shortened if they are too many, and becomes a gap if some have been dropped. */
void kv_barriers_read(const struct kv_barriers *barriers, struct kv_barriers_place now,
                      const struct kv_barriers_answer *answer, struct kv_buffer *ret);

void kv_barriers_close(struct kv_barriers *barriers);

#endif
