/* SPDX-License-Identifier: Apache-2.0 */
/* calls_check: see the header. */
#include "partition/calls/calls_check.h"

#include "multicast/base/assert.h"

struct sums {
    uint32_t count, parked, waiting;
    size_t bytes;
    uint64_t digest;
};

/* Replicas of different versions compare digests, so this formula must not follow the table's. */
static uint64_t hash_of(const struct calls_entry *entry)
{
    const uint64_t parts[] = {entry->call.timestamp.clock.value, entry->until_us, entry->parked,
                              XXH3_64bits(entry->text.data, entry->text.size)};
    return XXH3_64bits(parts, sizeof parts);
}

static void check_tag(const struct calls_tag *tag, struct sums *sums)
{
    const struct calls_entry *entry;
    kv_timestamp last = {0};
    uint32_t open = 0, revoked = 0;
    TAILQ_FOREACH(entry, &tag->entries, link)
    {
        /* [G2] A batch takes the oldest open calls, which it finds at the front. */
        KV_ASSERT(kv_timestamp_compare(entry->call.timestamp, last) > 0);
        last = entry->call.timestamp;
        open += !entry->parked;
        revoked += entry->revoked;
        sums->count++;
        sums->parked += entry->parked;
        sums->waiting += entry->until_us != 0;
        sums->bytes += entry->size;
        sums->digest += hash_of(entry);
    }
    KV_ASSERT(tag->open == open);
    KV_ASSERT(tag->revoked == revoked);
}

void calls_table_check(const struct calls_table *table)
{
    struct sums sums = {0};
    for (const struct calls_tag *tag = table->tags; tag != NULL; tag = tag->hh.next) {
        check_tag(tag, &sums);
    }
    KV_ASSERT(table->count == sums.count);
    KV_ASSERT(table->parked == sums.parked);
    KV_ASSERT(table->waiting == sums.waiting);
    KV_ASSERT(table->bytes == sums.bytes);
    KV_ASSERT(table->digest == sums.digest);
}
