/* SPDX-License-Identifier: Apache-2.0 */
/* placement_prune: removes, in steps, the entries that enabling tags has made outdated. These are a
 * partition's forwarding entries and the oracle's placed rows, for keys with a tag.
 * [docs/internals/protocol/tags.md, TG5] Pure.
 *
 * TG6 TAGS removes the first PLACEMENT_PRUNE_ROWS outdated entries of each group, and each PRUNE as
 *     many of the next ones. A PRUNE shares a variable with TAGS, so it runs after TAGS at every
 *     replica.
 * TG7 A leader that finds an outdated entry sends PRUNE to its own group, and then pauses for three
 *     times as long as that took. Until no such entry is left, a partition gives away no bucket
 *     (kv_drive.c), and the oracle moves no key of its own accord (oracle_drive.c). This needs no
 *     client, and goes on after a restart or a restore.
 *
 * Tests. tests/unit/engine/test_prune.c, and both simulators */
#ifndef PARTITION_PLACEMENT_PLACEMENT_PRUNE_H
#define PARTITION_PLACEMENT_PLACEMENT_PRUNE_H

#include "partition/command/call.h"
#include "partition/engine/machine.h"
#include "partition/placement/placement_pace.h"

/* One step removes this many entries, in a few milliseconds. All replicas must use the same number,
 * so another one needs a feature level. */
#define PLACEMENT_PRUNE_ROWS 2048

/* Nothing in this struct is saved. Zero-initialise it. */
struct placement_prune {
    uint64_t rows;         /* for tests: the entries of one step; 0: PLACEMENT_PRUNE_ROWS */
    struct kv_buffer next; /* No outdated entry is below this key, so a search can begin here. */
    bool is_done;          /* No outdated entry is left. */
    struct placement_pace pace;
    struct kv_buffer body; /* the leader's last PRUNE */
};

/* Forget the progress and free the buffers, because the store is replaced or destroyed. */
void placement_prune_clear(struct placement_prune *prune);

/* [TG5] Return whether an entry of this key, if there is one, is outdated. */
static inline bool placement_is_outdated(const struct wire_homes *homes, kv_slice key)
{
    return homes->tags && wire_has_tag(key);
}

/* Return how many entries a TAGS or PRUNE removes. The command says so, and not the feature level,
 * which may rise before one replica has executed it and after another has. */
uint64_t placement_prune_rows(const struct placement_prune *prune,
                              const struct wire_command *command);

/* Find the first outdated entry, or return false. Its key is prune->next, and stays valid while the
 * caller removes it. */
bool placement_prune_find(struct placement_prune *prune, const struct wire_homes *homes,
                          struct store *store, struct kv_map_row *ret);

void placement_prune_footprint(struct machine_footprint *ret);

/* [TG7] A leader calls this while it finds outdated entries. If a PRUNE is due, it is encoded with
 * `scratch` and put into `ret`. Return when to call again. */
kv_instant placement_prune_drive(struct placement_prune *prune, kv_group_id group, kv_instant now,
                                 struct wire_command *scratch, struct machine_maintenance *ret);

#endif
