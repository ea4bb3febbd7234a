/* SPDX-License-Identifier: Apache-2.0 */
/* calls_crashes: how often the process has ended while a batch ran.
 * [docs/internals/protocol/calls.md]
 *
 * A batch is noted in a file before it runs, and erased afterwards. That is not synced: it has
 * to outlive the process, not the power.
 *
 * Threads.  One at a time.
 *
 * Q8  A batch that has crashed the process CALLS_CRASHES_MAX times is quarantined. It fails only
 *     through an operator's SETTLE, once all replicas have quarantined it, because one slow machine
 *     must not decide what clients are told.
 *
 * Tests. tests/system/procedure_faults.sh */
#ifndef PARTITION_CALLS_CALLS_CRASHES_H
#define PARTITION_CALLS_CALLS_CRASHES_H

#include "multicast/base/ids.h"
#include "multicast/file/file.h"

/* More than batches run at a time; the oldest note gives way. */
#define CALLS_CRASHES_SLOTS 256
/* From here on a batch is set aside. */
#define CALLS_CRASHES_MAX 2

struct calls_crash_record {
    uint64_t clock; /* the clock of the batch's CLOSE; 0: the slot is free */
    uint32_t group, count;
};

/* Zero-initialise. */
struct calls_crashes {
    bool open;
    int handle;
    struct file_path path;
    struct calls_crash_record slots[CALLS_CRASHES_SLOTS];
    bool running[CALLS_CRASHES_SLOTS];
};

/* Unless it is open. */
enum status calls_crashes_open(struct calls_crashes *crashes, const char *directory,
                               struct file_error *error);
void calls_crashes_close(struct calls_crashes *crashes);

/* Return the number of crashes of a batch that is not running. */
uint32_t calls_crashes_of(const struct calls_crashes *crashes, kv_timestamp batch);
/* Call these before and after running a batch. The first returns the slot for the second. */
uint32_t calls_crashes_begin(struct calls_crashes *crashes, kv_timestamp batch);
void calls_crashes_end(struct calls_crashes *crashes, uint32_t slot);

#endif
