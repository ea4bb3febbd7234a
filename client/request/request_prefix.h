/* SPDX-License-Identifier: Apache-2.0 */
/* request_prefix: the slips that make a deletion by prefix miss keys, which every front end
 * refuses. One is a pattern given as a prefix. The other is a prefix that also has keys in Redis
 * databases 1 to 15. Each front end adds the names of its own options to these texts.
 *
 * Threads: that of the client.
 *
 * Tests. tests/packages/promises/listings.py */
#ifndef CLIENT_REQUEST_REQUEST_PREFIX_H
#define CLIENT_REQUEST_REQUEST_PREFIX_H

#include <string.h>

#include "client/collections/names.h"
#include "client/format/reserved.h"

static inline bool request_is_pattern(kv_slice prefix)
{
    return prefix.size > 0 && memchr(prefix.data, '*', prefix.size) != NULL;
}

#define REQUEST_PATTERN_TEXT "a prefix is not a pattern; give just the text before the *"

/* Return a bit for each of the databases 1 to 15 in which a key can have this prefix. */
uint32_t request_possible_databases(kv_slice prefix);

/* Add a bit to *databases for each one in which the user has a key with the prefix. This blocks. */
kv_status request_find_databases(kv_client *client, kv_slice prefix, uint32_t *databases);

#define REQUEST_UNSEARCHED_TEXT                                                                    \
    "nothing was changed, because Redis databases 1 to 15 could not be searched for the prefix"

/* Say that the prefix has keys in these databases, and that nothing was changed. */
struct request_databases_text {
    char text[160];
} request_databases_text(uint32_t databases);

/* The ranges that a deletion covers. They borrow from this struct, and from `first`. */
struct request_targets {
    uint32_t count;
    struct wire_range ranges[REDIS_DATABASES];
    struct redis_name names[REDIS_DATABASES];
    uint8_t ends[REDIS_DATABASES][KV_KEY_BYTES_MAX];
};

/* `first` is the range in database 0. The prefix gives those in the other databases. */
void request_targets_init(struct request_targets *targets, struct wire_range first, kv_slice prefix,
                          uint32_t databases);

/* Make the steps that delete the targets, and return their number. Only the first can be split. */
#define REQUEST_TARGET_STEPS_MAX (REDIS_DATABASES + 1)
uint32_t request_targets_steps(const struct request_targets *targets,
                               kv_step ret[REQUEST_TARGET_STEPS_MAX]);

#endif
