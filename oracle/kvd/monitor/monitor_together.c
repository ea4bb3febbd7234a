/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_together: the names of keys that one write uses together, for the advice on tags
 * (client/balance/stems.h). The planner's own samples have only the numbers of buckets.
 *
 * These come from the samples of monitor_heavy.c, so other requests pay nothing for them. Reads are
 * left out, because no node sees all keys of a read that spans partitions.
 *
 * Tests. tests/unit/kvd/test_monitor_heavy.c */
#include <sodium.h>
#include <string.h>
#include <sys/param.h>

#include "oracle/kvd/monitor/monitor_internal.h"
#include "partition/command/bundle.h"
#include "partition/placement/placement_sample.h"

typedef struct monitor_together_sample sample;

static_assert(MONITOR_SAMPLES_MAX * (2 * sizeof(sample) + 128) < KV_VALUE_BYTES_MAX,
              "all samples fit into one answer");

/* Return whether the key belongs to the same operation as the key `first`. */
static bool is_of_operation(const struct node_begun *given, const struct wire_command *command,
                            uint32_t first, uint32_t key)
{
    const uint64_t buckets = given->tally.sample;
    if (buckets != 0) { /* A gateway has named one of the Redis commands that share the request. */
        const uint32_t bucket = wire_bucket_in(given->homes, command->keys[key]);
        for (uint32_t i = 0; i < placement_sample_count(buckets); i++) {
            if (placement_sample_bucket(buckets, i) == bucket) {
                return true;
            }
        }
        return false;
    }
    if (wire_command_is_bundle(command)) {
        const kv_slice members = command->members.of_key;
        return wire_form_has_wide_members(command->form) && members.size >= command->key_count &&
               members.data[key] == members.data[first];
    }
    return given->tally.operations == 1 && command->form != WIRE_TXN_UNRELATED;
}

void monitor_sample_together(struct monitor *monitor, const struct node_begun *given,
                             uint64_t drawn)
{
    const struct wire_command *command = &monitor->command;
    if ((command->op != WIRE_OP_MPUT && command->op != WIRE_OP_TXN) || command->key_count < 2 ||
        given->tally.operations == 0) {
        return;
    }
    sample taken = {.at = monitor->now,
                    .operations = given->tally.operations * (double)given->work /
                                  (double)MAX(given->own_work, 1)};
    const uint32_t first = (uint32_t)(drawn % command->key_count);
    size_t used = 0;
    for (uint32_t i = 0; i < command->key_count && taken.count < MONITOR_TOGETHER_KEYS_MAX; i++) {
        const uint32_t place = (first + i) % command->key_count;
        const kv_slice key = command->keys[place];
        const size_t size = MIN(key.size, WIRE_TAG_BYTES_MAX);
        /* A gateway's own keys begin with a zero byte, and no user can rename them. */
        if (size == 0 || key.data[0] == '\0' || !is_of_operation(given, command, first, place)) {
            continue;
        }
        if (used + size > sizeof taken.names) {
            break;
        }
        memcpy(taken.names + used, key.data, size);
        used += size;
        taken.sizes[taken.count] = (uint8_t)size;
        taken.partitions[taken.count++] = command->owner_count > place
                                              ? command->owners[place]
                                              : given->homes->of[wire_bucket_in(given->homes, key)];
    }
    if (taken.count > 1) {
        monitor->together.samples[monitor->together.count++ % MONITOR_SAMPLES_MAX] = taken;
    }
}

static json_t *sample_json(const sample *each, kv_instant now)
{
    json_t *keys = json_array(), *partitions = json_array();
    const uint8_t *name = each->names;
    for (uint32_t i = 0; i < each->count; name += each->sizes[i++]) {
        char hex[2 * WIRE_TAG_BYTES_MAX + 1];
        json_array_append_new(keys,
                              json_string(sodium_bin2hex(hex, sizeof hex, name, each->sizes[i])));
        json_array_append_new(partitions, json_integer(each->partitions[i]));
    }
    return json_pack("{sI sf so so}", "age_us", (json_int_t)(now.us - each->at.us), "operations",
                     each->operations, "keys", keys, "partitions", partitions);
}

json_t *monitor_together(const struct monitor *monitor)
{
    json_t *samples = json_array();
    for (size_t i = 0; i < MIN(monitor->together.count, MONITOR_SAMPLES_MAX); i++) {
        const sample *each = &monitor->together.samples[i];
        if (monitor->now.us - each->at.us <= MONITOR_HEAVY_US) {
            json_array_append_new(samples, sample_json(each, monitor->now));
        }
    }
    return json_pack("{so}", "samples", samples);
}
