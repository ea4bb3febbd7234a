/* SPDX-License-Identifier: Apache-2.0 */
/* placement_hint: see the header. */
#include "partition/placement/placement_hint.h"

#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/base/limits.h"
#include "multicast/wire/packer.h"

/* The most samples of a hint, and the bytes from which it takes no further one. */
#define SAMPLES_MAX 100
#define BYTES_MAX   50000

/* A hint counts at most this many commands, which no partition executes in one period. That keeps
 * the planner's sums far from overflowing. */
#define COMMANDS_MAX 1000000

void placement_sampler_see(struct placement_sampler *sampler, const kv_slice *keys, uint32_t count)
{
    KV_ASSERT(sampler->is_on && count >= 2);
    sampler->commands += sampler->commands < COMMANDS_MAX;
    if (sampler->samples == SAMPLES_MAX || sampler->keys.size >= BYTES_MAX) {
        return;
    }
    const uint32_t size = MIN(count, PLACEMENT_HINT_KEYS_MAX);
    sampler->samples++;
    /* The samples of a period begin all over a long command. */
    const uint32_t first = (SAMPLES_MAX - sampler->samples) * (1 + (count - 1) / SAMPLES_MAX);
    wire_pack_array(&sampler->keys, size);
    for (uint32_t i = 0; i < size; i++) {
        wire_pack_bytes(&sampler->keys, keys[(first + i) % count]);
    }
}

void placement_sampler_take(struct placement_sampler *sampler, struct kv_buffer *ret)
{
    kv_buffer_clear(ret);
    if (sampler->commands > 0 || sampler->retries > 0) {
        kv_buffer_append(ret, sampler->keys.data, sampler->keys.size);
        wire_pack_uint(ret, sampler->commands);
        wire_pack_uint(ret, sampler->retries);
    }
    sampler->is_on = true;
    sampler->commands = sampler->retries = sampler->samples = 0;
    kv_buffer_clear(&sampler->keys);
}

void placement_sampler_close(struct placement_sampler *sampler)
{
    kv_buffer_close(&sampler->keys);
    *sampler = (struct placement_sampler){0};
}

/* Return false if no sample is next. The reader then stays where it is. */
static bool read_keys(struct wire_reader *reader, struct placement_sample *ret)
{
    struct wire_reader ahead = *reader;
    ret->count = wire_read_array(&ahead, PLACEMENT_HINT_KEYS_MAX);
    wire_read_slices(&ahead, KV_KEY_BYTES_MAX, ret->count, ret->keys);
    if (ahead.status != STATUS_OK || ret->count == 0) {
        return false;
    }
    *reader = ahead;
    return true;
}

/* A number that is missing reads as 0, and a sample then stands for one command. */
struct placement_hint placement_hint_open(kv_slice bytes)
{
    struct placement_hint hint = {.keys = wire_reader_of(bytes)};
    struct wire_reader reader = hint.keys;
    struct placement_sample sample;
    while (hint.samples_left < SAMPLES_MAX && read_keys(&reader, &sample)) {
        hint.samples_left++;
    }
    const uint64_t commands = wire_read_uint(&reader, COMMANDS_MAX);
    hint.retries = (uint32_t)wire_read_uint(&reader, UINT32_MAX);
    hint.weight = MAX((double)commands / MAX(hint.samples_left, 1), 1);
    return hint;
}

bool placement_hint_next(struct placement_hint *hint, struct placement_sample *ret)
{
    if (hint->samples_left == 0) {
        return false;
    }
    hint->samples_left--;
    return read_keys(&hint->keys, ret);
}
