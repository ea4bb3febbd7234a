/* SPDX-License-Identifier: Apache-2.0 */
/* kv_views: the copy-on-write views that snapshots are made of. [snapshots.md, SN1 to SN4]
 *
 * A view belongs to one replica. It is not replicated, saved or digested, and may be dropped at any
 * time, but only as a whole.
 * Its maps and the stores together give the rows and bonds of its range at the moment at which it
 * was made. No id is used twice. */
#ifndef PARTITION_KV_KV_VIEWS_H
#define PARTITION_KV_KV_VIEWS_H

#include "partition/command/command.h"
#include "partition/engine/machine.h"
#include "partition/store/store.h"

#define KV_VIEWS_MAX       256
#define KV_VIEWS_BYTES_MAX (UINT64_C(64) * 1024 * 1024)

/* A view goes after so many sweeps without a request: one minute. */
#define KV_VIEW_IDLE_SWEEPS (60000000 / MACHINE_SWEEP_US)

enum { KV_VIEW_ROWS, KV_VIEW_BONDS, KV_VIEW_STORES };

struct kv_view {
    uint64_t id;
    uint32_t user;
    struct wire_range range;      /* borrows from `bounds` */
    struct machine_moment moment; /* by which expiry is judged */
    struct kv_map *kept[KV_VIEW_STORES];
    uint64_t bytes; /* of those maps; 0: nothing in the range has changed */
    uint64_t used;  /* kv_views.uses at its last request */
    uint32_t idle;  /* sweeps since then */
    bool read;
    uint8_t bounds[];
};

/* Zero-initialise, and set the stores. */
struct kv_views {
    struct store *stores[KV_VIEW_STORES];
    uint64_t last_id; /* begins at a random number */
    uint64_t bytes, bytes_max;
    uint64_t uses;
    bool observing;
    uint32_t count;
    struct kv_view *of[KV_VIEWS_MAX];
};

/* The view that the command names, if it is here and belongs to the command's user; else NULL. It
 * is valid until the next change of the stores or the views. */
struct kv_view *kv_views_find(struct kv_views *views, const struct wire_command *command);

/* [SN4] Run a VIEW. Returns the id of a view of the present state. */
uint64_t kv_views_open(struct kv_views *views, const struct wire_command *command,
                       struct machine_moment moment);

void kv_views_close(struct kv_views *views, const struct wire_command *command);

/* Drop idle views. Returns whether any is left. */
bool kv_views_sweep(struct kv_views *views);

void kv_views_clear(struct kv_views *views);

#endif
