/* SPDX-License-Identifier: Apache-2.0 */
/* failpoint: named places at every step that makes something durable, where a test can end the process or fail the step.
 *
 * Always compiled in; a passing costs one branch on a flag that never changes while none is armed. Points belong to the I/O
 * side: no core passes one. Armed once, before the program starts threads, by a text like
 *
 *   wal.before_sync=kill@3,wal.after_write=error,state.before_commit=delay:200@2+
 *
 * POINT=ACTION[@N[+]]: the action is taken at the Nth passing (1 if not said), with + at every one from there on. Actions:
 *
 *   kill      SIGKILL to the process itself: no handler, no flushing
 *   abort     abort(): with a core file
 *   error     the call at the point fails as with EIO
 *   nospace   as with ENOSPC
 *   quota     as with EDQUOT
 *   delay:MS  the call waits before it goes on
 *
 * Whatever is taken is said on stderr first. A point that is not armed changes nothing.
 *
 * Threads.    failpoint_arm before others exist; failpoint from any. */
#ifndef KV_BASE_FAILPOINT_H
#define KV_BASE_FAILPOINT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "multicast/base/status.h"

/* X(NAME, "name", "where it is"): the calls of the file layer, then steps in the order of a life */
#define FAILPOINT_MAP(X)                                                                           \
    X(FILE_OPEN, "file.open", "before any file is opened or created")                              \
    X(FILE_READ, "file.read", "before any file read")                                              \
    X(FILE_WRITE, "file.write", "before any file write")                                           \
    X(FILE_SYNC, "file.sync", "before any file sync")                                              \
    X(FILE_RENAME, "file.rename", "before any file or directory is renamed")                       \
    X(FILE_REMOVE, "file.remove", "before any file is removed")                                    \
    X(FILE_MAKE, "file.make", "before any directory is created")                                   \
    X(FILE_SYNC_NAMES, "file.sync_names", "before any directory sync")                             \
    X(SEGMENT_BEFORE_CREATE, "segment.before_create", "before a segment is created")               \
    X(SEGMENT_BEFORE_SYNC, "segment.before_sync",                                                  \
      "the segment's header and first zeros are written")                                          \
    X(SEGMENT_BEFORE_RENAME, "segment.before_rename",                                              \
      "the segment is synced under its temporary name")                                            \
    X(SEGMENT_AFTER_RENAME, "segment.after_rename",                                                \
      "the segment is renamed, the directory not yet synced")                                      \
    X(SEGMENT_AFTER_CREATE, "segment.after_create", "the segment's name is synced")                \
    X(META_BEFORE_WRITE, "meta.before_write", "the first segment exists, META does not")           \
    X(META_BEFORE_SYNC, "meta.before_sync", "META is written under its temporary name")            \
    X(META_BEFORE_RENAME, "meta.before_rename", "META is synced under its temporary name")         \
    X(META_AFTER_RENAME, "meta.after_rename", "META is renamed, the directory not yet synced")     \
    X(OPENING_BEFORE_WRITE, "opening.before_write", "the log is recovered but not yet open")       \
    X(OPENING_AFTER_SYNC, "opening.after_sync", "the log's open record is synced")                 \
    X(WAL_BEFORE_WRITE, "wal.before_write", "a batch with records is complete in memory")          \
    X(WAL_AFTER_WRITE, "wal.after_write", "the batch is written")                                  \
    X(WAL_BEFORE_SYNC, "wal.before_sync", "before the batch is synced")                            \
    X(WAL_AFTER_SYNC, "wal.after_sync", "the batch is synced but not yet acknowledged")            \
    X(SEAL_BEFORE_WRITE, "seal.before_write", "the next segment exists but is not yet referenced") \
    X(SEAL_AFTER_SYNC, "seal.after_sync", "the end marker that references it is synced")           \
    X(PRUNE_BEFORE_RECORD, "prune.before_record", "before old segments are released")              \
    X(PRUNE_AFTER_RECORD, "prune.after_record", "the release record is synced")                    \
    X(PRUNE_BEFORE_UNLINK, "prune.before_unlink", "before the first segment is removed")           \
    X(PRUNE_AFTER_UNLINK, "prune.after_unlink",                                                    \
      "the segment is removed, the directory not yet synced")                                      \
    X(PRUNE_AFTER_SYNC, "prune.after_sync", "the segment's removal is synced")                     \
    X(CLOSING_BEFORE_WRITE, "closing.before_write", "before the clean shutdown record is written") \
    X(CLOSING_AFTER_SYNC, "closing.after_sync", "the clean shutdown record is synced")             \
    X(STATE_BEFORE_MAKE, "state.before_make", "before generation 0 of a checkpoint is created")    \
    X(STATE_AFTER_MAKE, "state.after_make",                                                        \
      "generation 0 exists, the directory is not yet synced")                                      \
    X(STATE_BEFORE_LAYER, "state.before_layer", "before a table is written")                       \
    X(STATE_AFTER_LAYER, "state.after_layer", "the table is written, not committed")               \
    X(STATE_BEFORE_BLOB, "state.before_blob", "before a blob is written")                          \
    X(STATE_BEFORE_COMMIT, "state.before_commit", "a generation is complete in memory")            \
    X(STATE_BETWEEN_RENAMES, "state.between_renames",                                              \
      "the old checkpoint is renamed, its replacement not yet")                                    \
    X(STATE_AFTER_COMMIT, "state.after_commit", "the generation is synced but not yet reported")

enum failpoint {
#define X(name, text, where) FAILPOINT_##name,
    FAILPOINT_MAP(X)
#undef X
        FAILPOINT_COUNT
};

#define FAILPOINT_ERROR_BYTES 256

/* Arm what a text says; NULL or "" arms nothing. STATUS_INVALID and why in error (of FAILPOINT_ERROR_BYTES): nothing is armed. */
KV_MUST_CHECK enum status failpoint_arm(const char *text, char *error);

/* Disarm all and forget what was passed. */
void failpoint_disarm(void);

/* All names, a line each. */
void failpoint_list(FILE *file);

/* Actions taken since the last arming. */
unsigned failpoint_taken(void);

extern bool failpoint_any_armed;

/* The passing of a point while any is armed. */
int failpoint_pass(enum failpoint point);

/* Pass a point: 0, or the -errno with which its call shall fail. */
static inline int failpoint(enum failpoint point)
{
    return __builtin_expect(failpoint_any_armed, 0) ? failpoint_pass(point) : 0;
}

#endif
