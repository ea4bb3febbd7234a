/* SPDX-License-Identifier: Apache-2.0 */
/* placement_hint: samples of the keys that commands use together, which a partition's leader sends
 * to the oracle's planner. [docs/internals/protocol/elastic.md, W1] Pure; not replicated.
 *
 * A hint has an array of keys for each sample. Two numbers follow: all commands of the period, and
 * the retries. */
#ifndef PARTITION_PLACEMENT_PLACEMENT_HINT_H
#define PARTITION_PLACEMENT_PLACEMENT_HINT_H

#include "multicast/wire/reader.h"

/* A sample has at most this many keys of its command. */
#define PLACEMENT_HINT_KEYS_MAX 16

/* Only one in this many MGETs is counted, because one that spans partitions must be ordered for
 * that. Its client chooses it, and a partition chooses among those that it answers alone. */
#define PLACEMENT_MGETS_PER_SAMPLE 16

/* A partition sends a hint in each period of this length. */
#define PLACEMENT_HINT_US 200000

/* Zero-initialise it, and release it with placement_sampler_close. */
struct placement_sampler {
    bool is_on; /* A period has begun. Only then may commands be counted. */
    uint32_t commands, retries, samples; /* in this period */
    struct kv_buffer keys;               /* encoded */
};

/* Count a command with at least two keys, and copy a sample of them if the hint has room. */
void placement_sampler_see(struct placement_sampler *sampler, const kv_slice *keys, uint32_t count);

/* Replace *ret by the period's hint, which is empty if nothing was counted, and begin the next. */
void placement_sampler_take(struct placement_sampler *sampler, struct kv_buffer *ret);

/* Free the buffers, and leave the sampler as if zero-initialised. */
void placement_sampler_close(struct placement_sampler *sampler);

struct placement_sample {
    uint32_t count;
    kv_slice keys[PLACEMENT_HINT_KEYS_MAX]; /* borrowed from the hint; may be empty */
};

/* A hint that is being read. It borrows the bytes, which may be malformed. */
struct placement_hint {
    uint32_t retries; /* attempts that were ordered, and rejected because a key was elsewhere */
    uint32_t samples_left;
    double weight; /* the commands that each sample stands for; at least 1 */
    struct wire_reader keys;
};

struct placement_hint placement_hint_open(kv_slice bytes);

/* Read the next sample. False: there is none. */
bool placement_hint_next(struct placement_hint *hint, struct placement_sample *ret);

#endif
