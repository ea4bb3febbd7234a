/* SPDX-License-Identifier: Apache-2.0 */
/* kv_history_id: what a history's id tells about its origin. [docs/internals/protocol/history.md]
 *
 * The high half of a revision counts the changes of a cluster's histories. Its low half has the
 * *mark* of the cluster that began the changed history. `--forget` and a restore both keep that
 * mark, so it relates the histories of two clusters. Nodes only compare the whole numbers. The
 * lowest byte is no part of the mark, because version 0.13 adds 1 to the revision for a change.
 *
 * An id that version 0.13 has made is a plain count, and has no mark. Ids are stored, so the mark
 * of a cluster never changes. Pure.
 *
 * Tests. tests/system/test_mirror.py, tests/unit/mirror/test_mirror.c */
#ifndef CLIENT_LIB_HISTORY_KV_HISTORY_ID_H
#define CLIENT_LIB_HISTORY_KV_HISTORY_ID_H

#include <stdbool.h>
#include <stdint.h>

#define KV_HISTORY_MARK_BITS UINT32_C(0xffffff00)

/* Return 0 if the id has no mark. */
static inline uint32_t kv_history_mark(uint64_t id)
{
    return id > UINT32_MAX ? (uint32_t)id & KV_HISTORY_MARK_BITS : 0;
}

/* Return the mark of the histories that begin at the cluster with this id. */
static inline uint32_t kv_history_mark_of_cluster(uint64_t cluster)
{
    return (uint32_t)(cluster >> 32 ^ cluster) & KV_HISTORY_MARK_BITS;
}

/* Return the revision that changes the history with this id, which is 0 for a new history. */
static inline uint64_t kv_history_next_revision(uint64_t revision, uint64_t id, uint64_t cluster)
{
    const uint32_t mark = kv_history_mark(id);
    return ((revision >> 32) + 1) << 32 | (mark != 0 ? mark : kv_history_mark_of_cluster(cluster));
}

/* Return whether a cluster has had the history `old`, and has discarded it. `present` is the id of
 * the history that covers those keys there now. */
static inline bool kv_history_is_discarded(uint64_t old, uint64_t present, uint64_t cluster)
{
    const uint32_t mark = kv_history_mark(old);
    return mark != 0 && old < present &&
           (mark == kv_history_mark(present) || mark == kv_history_mark_of_cluster(cluster));
}

#endif
