/* SPDX-License-Identifier: Apache-2.0 */
/* calls_marks: a tag's *mark* is the latest time and the latest version of the programs that its
 * rows have seen. Pure. [docs/internals/protocol/first-runs.md]
 *
 * FR3 A result is *outdated* if it is older than CALLS_MARK_US, or if its tag's mark has a later
 *     version. One that has used its time is also outdated by a later time. So on a tag, neither
 *     the time nor the program goes back.
 *
 * Only commands that hold the tag, or a key of it, raise its mark, so replicas agree on it at each
 * result's turn. An old mark outdates nothing, and each replica forgets it when it likes. Marks are
 * therefore saved, but are no part of the digest.
 *
 * Tests. tests/unit/engine/test_results.c */
#ifndef PARTITION_CALLS_CALLS_MARKS_H
#define PARTITION_CALLS_CALLS_MARKS_H

#include <sys/queue.h>

#include "multicast/base/ids.h"
#include "multicast/base/little_endian.h"

/* A call may take a second of CPU time, which lasts several seconds on a busy node. */
#define CALLS_MARK_US UINT64_C(5000000)

struct engine;

struct calls_marks {
    struct calls_mark *by_tag;           /* uthash */
    TAILQ_HEAD(, calls_mark) by_recency; /* The least recently raised one is first. */
};

/* A command at the timestamp `at` has used this version and this Unix time; 0: none. */
struct calls_use {
    kv_clock at;
    uint64_t version, time_ms;
};

void calls_marks_init(struct calls_marks *marks);
void calls_marks_clear(struct calls_marks *marks);

void calls_marks_raise(struct calls_marks *marks, kv_slice tag, struct calls_use use);
bool calls_marks_outdate(const struct calls_marks *marks, kv_slice tag, struct calls_use use);

/* Forget the marks that can outdate nothing that waits in this engine, or comes later. */
void calls_marks_forget(struct calls_marks *marks, const struct engine *engine);

/* False: the bytes are no marks. */
void calls_marks_save(const struct calls_marks *marks, struct kv_buffer *ret);
bool calls_marks_load(struct calls_marks *marks, struct kv_le_reader *reader);

#endif
