/* SPDX-License-Identifier: Apache-2.0 */
/* kv_planner: a partition's part in the planning of buckets, for the files of the KV machine.
 * [docs/internals/protocol/planner.md]
 *
 * The leader samples its operations, and counts the rows of its buckets when the planner asks. None
 * of that is replicated. The marks on keys that a user has placed are. */
#ifndef PARTITION_KV_PLANNER_KV_PLANNER_H
#define PARTITION_KV_PLANNER_KV_PLANNER_H

#include "partition/engine/machine.h"
#include "partition/placement/placement_report.h"

struct kv_machine;

/* ---- kv_reports.c ---- */

/* Zero-initialise it. */
struct kv_reports {
    bool is_on;    /* This replica leads, and the cluster map asks for samples. */
    bool is_asked; /* The planner waits for the sizes. */
    struct placement_picker picker;
    kv_instant samples_at;    /* when the next samples are sent */
    struct kv_census *census; /* the last or the running count of rows; NULL: none */
};

/* Perhaps put a report into *ret, which has no command yet. Return when to be called again. */
kv_instant kv_reports_drive(struct kv_machine *machine, const struct wire_directory *directory,
                            kv_instant now, struct machine_maintenance *ret);

/* This is the slot `hear` of machine.h. */
void kv_reports_hear(void *state, kv_slice bytes);

void kv_reports_clear(struct kv_reports *reports);

/* ---- kv_marks.c ---- */

/* The machine remembers whether it has any mark, so that a delete need not search for one. */
enum kv_marks { KV_MARKS_NONE, KV_MARKS_UNKNOWN, KV_MARKS_SOME };

/* [PB7] Set or remove the mark of a key that is here. */
void kv_mark_set(struct kv_machine *machine, kv_slice key);
void kv_mark_remove(struct kv_machine *machine, kv_slice key);

/* Add the pages that kv_mark_remove would read. */
struct kv_fetch;
void kv_mark_fetch(struct kv_machine *machine, kv_slice key, struct kv_fetch *fetch);

/* Return whether a key of the bucket has a mark here. */
bool kv_marks_include(struct kv_machine *machine, uint32_t bucket);

#endif
