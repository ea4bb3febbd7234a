/* SPDX-License-Identifier: Apache-2.0 */
/* kv_dates: collects the dates of a page in its answer. [placement.md, RD12] */
#ifndef PARTITION_KV_KV_DATES_H
#define PARTITION_KV_KV_DATES_H

#include "partition/command/dates.h"
#include "partition/kv/kv_bonds.h"

/* A partition remembers so many removals, each by so many bytes of its key. A reader is repeated
 * only if more than that happen between two of its reads. */
#define KV_REMOVALS_MAX      128
#define KV_REMOVAL_KEY_BYTES 47

/* Not part of the state. Zero-initialise. */
struct kv_removals {
    kv_timestamp before; /* the highest of the other removals, and of commands that move keys */
    uint32_t count;
    struct kv_removal {
        kv_timestamp at;
        uint8_t size, key[KV_REMOVAL_KEY_BYTES];
    } of[KV_REMOVALS_MAX];
};

static inline void kv_dates_raise(kv_timestamp *mark, kv_timestamp to)
{
    *mark = kv_timestamp_compare(to, *mark) > 0 ? to : *mark;
}

void kv_removals_add(struct kv_removals *removals, kv_slice key, kv_timestamp at);

/* Return the last removal of a key of the range that the SCAN would have shown, or a later time. */
kv_timestamp kv_removals_last(const struct kv_removals *removals, const struct wire_command *scan,
                              struct wire_range range);

/* The dates of the rows of a page. Zero-initialise. */
struct kv_dates {
    kv_timestamp changed;
    uint64_t first_end_ms; /* 0: no row expires by date */
};

/* Note a row of the page, or one that it leaves out because it has expired by `now`. */
void kv_dates_add_row(struct kv_dates *dates, kv_timestamp version, const struct kv_bond *bond,
                      kv_timestamp now);

/* [placement.md, RD11] A key expires without a change of its version. So a read's stamp covers a
 * row with an expiry time only until then, and only if the client checks that time. */
bool kv_stamp_covers(enum wire_form question, const struct kv_bond *bond, kv_timestamp now);

#endif
