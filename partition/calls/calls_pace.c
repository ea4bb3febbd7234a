/* SPDX-License-Identifier: Apache-2.0 */
/* calls_pace: see the header. */
#include "partition/calls/calls_pace.h"

#include <sys/param.h>

#include "multicast/base/assert.h"

/* A batch has room for this many calls in a row. With fewer, it could not show a gain. */
#define ROUNDS 2

/* Other commands on the tag wait for a batch. It may take this long only if threads speed it up,
 * or if it is Lua's, which also holds the tag for a commit however short it is. */
#define PARALLEL_BATCH_NS UINT64_C(100000000)

/* The next calls may be of a slower procedure than the last ones. A batch that is then likely to
 * take this long has no more calls than one of the other modes. */
#define LONG_BATCH_NS UINT64_C(1000000000)
#define LONG_CALLS    ((uint64_t)ROUNDS * TURNS_WIDTH_MAX)

/* A try may waste a call, which is under 2 % of this many batches. */
#define REST_BATCHES_MAX 64U

/* Threads pay if they hide this part of the work beside the longest call. */
#define GAIN_PART 5

/* Round up, as the other modes do: a short batch may end before the next CLOSE is committed. */
static uint64_t least_count(uint64_t call_ns)
{
    return MAX(call_ns == 0 ? 0 : TURNS_BATCH_NS / call_ns + 1, ROUNDS);
}

struct turns_setting calls_pace_next(const struct calls_pace *pace, uint64_t call_ns)
{
    const uint64_t wanted = pace->count == 0 ? least_count(call_ns) : pace->count;
    const uint64_t most = MAX(LONG_CALLS, LONG_BATCH_NS / (call_ns + 1));
    return (struct turns_setting){.mode = TURNS_ORDER,
                                  .width = pace->rest > 0 ? 1 : TURNS_WIDTH_MAX,
                                  .count = (uint32_t)MIN(MIN(wanted, most), TURNS_CALLS_MAX)};
}

bool calls_pace_has_gained(const struct calls_batch *batch)
{
    return batch->ran_ahead &&
           batch->took_ns + (batch->work_ns - batch->longest_ns) / GAIN_PART < batch->work_ns;
}

/* A batch that ends in time may merely have lacked calls, so it does not lower the count. */
static uint32_t next_count(const struct calls_pace *pace, const struct calls_batch *batch)
{
    const uint64_t count = batch->plan.count;
    const uint64_t took_ns = batch->took_ns + 1;
    const bool may_be_long = calls_pace_has_gained(batch) || batch->is_lua;
    const uint64_t allowed_ns =
        MAX(ROUNDS * batch->longest_ns, may_be_long ? PARALLEL_BATCH_NS : 0);
    const uint64_t fitting =
        MAX((allowed_ns * count + took_ns / 2) / took_ns, least_count(took_ns / count + 1));
    const uint64_t wanted = fitting < count ? fitting : MAX(pace->count, fitting);
    return (uint32_t)MIN(wanted, TURNS_CALLS_MAX);
}

void calls_pace_learn(struct calls_pace *pace, const struct calls_batch *batch)
{
    KV_ASSERT(batch->plan.count > 0 && batch->longest_ns <= batch->work_ns);
    pace->took_ns = batch->took_ns;
    if (batch->plan.mode != TURNS_ORDER) {
        return;
    }
    pace->count = next_count(pace, batch);
    if (calls_pace_has_gained(batch)) {
        pace->rest = 0;
        pace->penalty = 0;
    } else if (batch->ran_ahead) {
        pace->rest = pace->penalty;
        pace->penalty = MIN(2 * pace->penalty + 1, REST_BATCHES_MAX);
    } else if (pace->rest > 0) {
        pace->rest--;
    }
}
