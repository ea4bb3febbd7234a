/* SPDX-License-Identifier: Apache-2.0 */
/* placement_report: what a partition's leader tells the planner of buckets: samples of its
 * operations, and the sizes of its buckets. [docs/internals/protocol/planner.md, PB2 and PB4]
 * Pure; not replicated. A report may be lost, and its bytes may be malformed.
 *
 * A report is nil, its kind, the partition, and then its items, each a few numbers. The nil sets it
 * apart from a hint about keys (placement_hint.h). */
#ifndef PARTITION_PLACEMENT_PLACEMENT_REPORT_H
#define PARTITION_PLACEMENT_PLACEMENT_REPORT_H

#include "multicast/base/ids.h"
#include "multicast/wire/reader.h"
#include "partition/placement/placement_sample.h"

enum placement_report_kind {
    PLACEMENT_REPORT_NONE, /* The bytes are no report. */
    PLACEMENT_REPORT_SAMPLES,
    PLACEMENT_REPORT_SIZES,
    PLACEMENT_REPORT_QUESTION /* The planner asks a partition for its sizes. */
};

struct placement_weighted {
    uint64_t sample;
    uint32_t operations; /* that the sample stands for */
    uint32_t work;       /* for each one, as admission counts it */
};

struct placement_size {
    uint32_t rows, kib;
    bool must_stay; /* A user has placed one of its keys, or it would need a split. */
};

/* Replace *ret by a report without items. */
void placement_report_begin(enum placement_report_kind kind, kv_group_id group,
                            struct kv_buffer *ret);
void placement_report_add_size(uint32_t bucket, struct placement_size size, struct kv_buffer *ret);

/* A report that is being read. It borrows the bytes. */
struct placement_report {
    enum placement_report_kind kind;
    kv_group_id group;
    struct wire_reader items;
};

struct placement_report placement_report_open(kv_slice bytes);

/* Read the next item. False: there is none. A sample's buckets are distinct. */
bool placement_report_next_sample(struct placement_report *report, struct placement_weighted *ret);
bool placement_report_next_size(struct placement_report *report, uint32_t *ret_bucket,
                                struct placement_size *ret);

/* A picker chooses which of a partition's operations become samples, at random distances. The
 * distance follows the load, so each report has about the same number of them. Zero-initialise it,
 * and release it with placement_picker_close. */
struct placement_picker {
    uint32_t distance;   /* the mean number of operations that are passed over */
    uint32_t due_after;  /* the number for the next sample */
    uint32_t passed;     /* operations since the last sample */
    uint32_t samples;    /* in `items` */
    uint64_t operations; /* that those stand for */
    uint64_t draws;
    struct kv_buffer items;
};

/* Count a request's operations. Return whether the caller is to add a sample of it. */
static inline bool placement_picker_is_due(struct placement_picker *picker, uint16_t operations)
{
    picker->passed += operations;
    return picker->passed > picker->due_after;
}

/* Return a number that looks random, to choose among the keys of a request. */
uint32_t placement_picker_draw(struct placement_picker *picker);

/* Add at least one sample of that request. Each takes an equal share of the operations that have
 * passed, and the next request is that many times further away. */
void placement_picker_add(struct placement_picker *picker, const uint64_t *samples, uint32_t count,
                          uint32_t work);

/* Replace *ret by the report of the samples so far, or by nothing if there are none. Call it every
 * PLACEMENT_HINT_US. */
void placement_picker_take(struct placement_picker *picker, kv_group_id group,
                           struct kv_buffer *ret);

void placement_picker_close(struct placement_picker *picker);

#endif
