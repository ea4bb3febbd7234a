/* SPDX-License-Identifier: Apache-2.0 */
/* stems: finds the keys that should get a hash tag, in samples of commands with several keys. Pure.
 *
 * A *pattern* is a common prefix of keys, and a separator. A key's *stem* is its beginning up to
 * the first such separator after the prefix, or else the whole key. The pattern `tenant:*:` gives
 * `tenant:42:cart` the stem `tenant:42`. Each pattern is tried as if its stems were tags.
 *
 * ST1 A pattern is advised if it saves STEMS_SAVING_MIN of all visits to partitions. Among patterns
 *     that save about as much, the one with the longest stems wins, because its tags are smallest.
 *     The next pattern is then sought among the remaining keys.
 * ST2 No pattern is advised if, most of the time, one stem has more than STEMS_HEAVY_SHARE of its
 *     commands. That stem may change, as a date does. Its tag would be one partition's work.
 *
 * Ownership. The result borrows from the samples' keys.
 * Tests. tests/unit/balance/test_stems.c */
#ifndef CLIENT_BALANCE_STEMS_H
#define CLIENT_BALANCE_STEMS_H

#include "multicast/base/bytes.h"

/* Renaming keys is work, which a smaller saving does not repay. */
#define STEMS_SAVING_MIN 0.1

/* The busiest of many tenants usually has less, and each of a few queues has more. */
#define STEMS_HEAVY_SHARE 0.2

/* Fewer samples give no advice, because a heavy stem could not be told from chance. */
#define STEMS_SAMPLES_MIN  100

#define STEMS_KEYS_MAX     16
#define STEMS_PATTERNS_MAX 4

struct stems_sample {
    uint64_t period; /* the number of a short interval of time; it never falls in a list */
    double weight;   /* the commands that this sample stands for; above 0 */
    uint32_t count;
    kv_slice keys[STEMS_KEYS_MAX];
    uint8_t partitions[STEMS_KEYS_MAX]; /* each key's partition, below KV_GROUPS_MAX */
};

struct stems_pattern {
    kv_slice key;                  /* an example */
    size_t prefix_size, stem_size; /* the bytes of the example that are its prefix and its stem */
    char separator;
    double saved; /* visits for each command, beyond what the earlier patterns save */
};

struct stems_advice {
    double visits; /* partitions that a command visits now, on average; 0 without samples */
    uint32_t count;
    struct stems_pattern patterns[STEMS_PATTERNS_MAX];
    struct stems_pattern heavy; /* the best that ST2 rejects, with its heaviest stem; or all zero */
};

/* The work grows with `count` times the number of common prefixes, which is bounded. */
struct stems_advice stems_advise(const struct stems_sample *samples, size_t count);

#endif
