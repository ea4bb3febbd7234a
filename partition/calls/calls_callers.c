/* SPDX-License-Identifier: Apache-2.0 */
/* calls_callers: see the header. The value of a WITHDRAW is the timestamps of its calls, each as
 * u64+u16, in the order of the tag's entries. */
#include "partition/calls/calls_callers.h"

#include <sys/param.h>

/* A WITHDRAW can be lost before it is ordered, so it is repeated after this time. */
#define AGAIN_US 1000000

static_assert(2 * CALLS_MAX * (sizeof(uint64_t) + sizeof(uint16_t)) <= KV_VALUE_BYTES_MAX,
              "one WITHDRAW can name all calls");

/* Behind a batch, the last WITHDRAW may still wait in the tag's queue, for any time. */
static bool is_being_withdrawn(const struct calls_tag *tag, const struct calls_entry *entry,
                               struct calls_informant informant)
{
    return entry->named_at.us != 0 && entry->named_at.us >= informant.leads_since.us &&
           (tag->closing.batches + tag->closing.borrowing > 0 ||
            !kv_instant_reached(kv_instant_add(entry->named_at, AGAIN_US), informant.now));
}

void calls_callers_mark(struct calls_table *table, struct calls_informant informant)
{
    for (struct calls_tag *tag = table->tags; tag != NULL; tag = tag->hh.next) {
        struct calls_entry *entry;
        const bool expected_caller = tag->closing.expects_caller;
        tag->closing.least_present = CALLS_CALLER_WAITS;
        tag->closing.expects_caller = false;
        TAILQ_FOREACH(entry, &tag->entries, link)
        {
            entry->caller = entry->until_us == 0 || is_being_withdrawn(tag, entry, informant)
                                ? CALLS_CALLER_WAITS
                                : informant.caller_of(informant.context, entry->id);
            if (entry->caller == CALLS_CALLER_EXPECTED) {
                entry->caller = CALLS_CALLER_WAITS;
                tag->closing.expects_caller = true;
            }
            tag->closing.least_present = MAX(tag->closing.least_present, entry->caller);
        }
        if (calls_callers_are_due(tag, /* closes */ false) ||
            (expected_caller && !tag->closing.expects_caller)) {
            calls_table_stir(table, tag, true);
        }
    }
}

void calls_callers_name(struct calls_tag *tag, kv_instant now, struct kv_buffer *ret)
{
    struct calls_entry *entry;
    KV_ASSERT(tag->closing.least_present != CALLS_CALLER_WAITS);
    TAILQ_FOREACH(entry, &tag->entries, link)
    {
        if (entry->caller != CALLS_CALLER_WAITS) {
            KV_ASSERT(entry->until_us != 0);
            kv_le_write_timestamp(ret, entry->call.timestamp);
            entry->caller = CALLS_CALLER_WAITS;
            entry->named_at = now;
        }
    }
    tag->closing.least_present = CALLS_CALLER_WAITS;
}

/* Return the first entry from `entry` on that is not older than `timestamp`, or NULL. */
static struct calls_entry *skip_older(struct calls_entry *entry, kv_timestamp timestamp)
{
    while (entry != NULL && kv_timestamp_compare(entry->call.timestamp, timestamp) < 0) {
        entry = TAILQ_NEXT(entry, link);
    }
    return entry;
}

void calls_callers_withdraw(struct calls_table *table, struct calls_tag *tag, kv_slice named)
{
    static const struct calls_end withdrawn = {.verdict = WIRE_VERDICT_STALE};
    static const struct calls_end woken = {.verdict = CALLS_PUT_OFF};
    struct calls_entry *entry = TAILQ_FIRST(&tag->entries);
    bool may_have_signal = false;
    for (struct kv_le_reader reader = {named, false}; reader.rest.size > 0 && !reader.failed;) {
        const kv_timestamp timestamp = kv_le_read_timestamp(&reader);
        struct calls_entry *found = entry = skip_older(entry, timestamp);
        if (found != NULL && kv_timestamp_compare(found->call.timestamp, timestamp) == 0) {
            entry = TAILQ_NEXT(found, link);
            may_have_signal = may_have_signal || !found->parked;
            calls_table_apply(table, tag, found, &withdrawn);
        }
    }
    TAILQ_FOREACH(entry, &tag->entries, link)
    {
        if (may_have_signal && entry->parked) { /* [Q15] parked calls run again */
            calls_table_apply(table, tag, entry, &woken);
        }
    }
}
