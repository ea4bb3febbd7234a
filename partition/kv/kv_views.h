/* SPDX-License-Identifier: Apache-2.0 */
/* kv_views: the copy-on-write views that snapshots are made of. [snapshots.md, SN1 to SN4]
 *
 * A view belongs to one replica. It is not replicated, saved or digested, and may be dropped at any
 * time, but only as a whole.
 * No id is used twice.
 *
 * Views share their old rows.
 * VW1 An old row is kept once, by the newest view that has its key.
 * VW2 A view's maps, then those of all newer views, and then the stores give the rows and bonds of
 *     its keys at the moment at which it was made.
 * So a view that is dropped passes its rows on to the older views that read them. */
#ifndef PARTITION_KV_KV_VIEWS_H
#define PARTITION_KV_KV_VIEWS_H

#include "partition/command/scope.h"
#include "partition/engine/machine.h"
#include "partition/store/store_walk.h"

#define KV_VIEWS_MAX       256
#define KV_VIEWS_BYTES_MAX (UINT64_C(64) * 1024 * 1024)

/* A view goes after so many sweeps without a request. That is one minute, and one more sweep for
 * the time by which a client's last request to it may precede that client's last read (SN9). */
#define KV_VIEW_IDLE_SWEEPS (60000000 / MACHINE_SWEEP_US + 1)

enum { KV_VIEW_ROWS, KV_VIEW_BONDS, KV_VIEW_STORES };

struct kv_view {
    uint64_t id;
    uint32_t user;
    struct wire_range range;      /* borrows from `bounds` */
    struct wire_scope *scope;     /* the keys of the range that it has */
    struct machine_moment moment; /* by which expiry is judged */
    struct kv_map *kept[KV_VIEW_STORES];
    uint64_t bytes; /* that it would keep if it were alone; 0: no row of the range has changed */
    uint64_t keys;  /* in the whole partition, at that moment */
    uint64_t used;  /* kv_views.uses at its last request */
    uint32_t idle;  /* sweeps since then */
    bool read;
    bool outdated; /* a key of the range has expired by date since `moment` */
    uint8_t bounds[];
};

/* Zero-initialise, and set the stores. */
struct kv_views {
    struct store *stores[KV_VIEW_STORES];
    uint64_t last_id;          /* begins at a random number */
    uint64_t bytes, bytes_max; /* size and limit of all kept rows */
    uint64_t uses;
    uint64_t idle_drops, limit_drops; /* counts of views that no client closed */
    bool observing;
    uint32_t count;
    struct kv_view *of[KV_VIEWS_MAX];         /* oldest first */
    struct store_kept stacks[KV_VIEW_STORES]; /* scratch of kv_views_kept */
};

/* The view that the command names, if it is here and belongs to the command's user; else NULL. It
 * is valid until the next change of the stores or the views. */
struct kv_view *kv_views_find(struct kv_views *views, const struct wire_command *command);

/* [VW2] The old rows of a view, for one of the KV_VIEW_STORES. They are valid until the next call
 * for that store, or the next change of the stores or the views. */
struct store_kept *kv_views_kept(struct kv_views *views, const struct kv_view *view,
                                 uint32_t store);

/* Return whether the view covers the range, and none of its rows has changed. */
bool kv_view_is_unchanged(const struct kv_view *view, struct wire_range range);

/* [SN4] Run a VIEW. Returns the id of a view of the present state. */
uint64_t kv_views_open(struct kv_views *views, const struct wire_command *command,
                       struct machine_moment moment);

void kv_views_close(struct kv_views *views, const struct wire_command *command);

/* Drop idle views. Returns whether any is left. */
bool kv_views_sweep(struct kv_views *views);

void kv_views_clear(struct kv_views *views);

#endif
