/* SPDX-License-Identifier: Apache-2.0 */
/* calls_window: see the header. */
#include "partition/calls/calls_window.h"

#include <sys/param.h>

#include "partition/engine/machine_calls.h"

/* One batch has a weight of 1/SMOOTHING in a smoothed time. */
#define SMOOTHING 4

/* No plan has fewer calls. */
#define COUNT_MIN 2U

static uint32_t slot_of(kv_slice name)
{
    return wire_bucket_of(name) % CALLS_WINDOW_SLOTS;
}

/* [CW3] An unknown procedure counts as slow. */
static uint64_t or_slow(uint64_t ns)
{
    return ns == 0 ? CALLS_WINDOW_NS : ns;
}

/* [CW1] The answer does not depend on the call. Otherwise a stream of cheap calls would keep an
 * expensive one out for ever. */
static bool is_full(const struct calls_window *window, const struct calls_tag *tag)
{
    const struct calls_closing *closing = &tag->closing;
    if (closing->batches >= CALLS_BATCHES_AHEAD && closing->is_slow) {
        return true;
    }
    const uint64_t call_ns = or_slow(closing->call_ns);
    if (MAX(closing->expected, tag->open) * call_ns < CALLS_WINDOW_NS) {
        return false;
    }
    /* Calls that were woken, or ordered by a former leader, are open without being expected. */
    const uint32_t batch = MAX(COUNT_MIN, window->counts[slot_of(calls_tag_name(tag))]);
    const uint32_t closed = MIN(tag->open, CALLS_BATCHES_AHEAD * batch);
    const uint32_t waiting = MAX(closing->expected, tag->open - closed);
    return waiting >= batch && waiting * call_ns >= CALLS_WINDOW_NS;
}

enum calls_room calls_window_room(const struct calls_window *window,
                                  const struct calls_table *table, const struct calls_tag *tag,
                                  kv_slice procedure)
{
    if (window->threads == 0 || (table->tags == NULL && !window->is_in_use)) {
        return CALLS_ROOM; /* [CW4] a call waits only for what it would wait for later */
    }
    if (tag != NULL && is_full(window, tag)) {
        return CALLS_TAG_FULL;
    }
    /* [CW2] Each thread has one batch that runs, and at least one that waits for it. */
    const struct calls_cost *cost = &window->costs[slot_of(procedure)];
    const uint64_t each = (cost->out + cost->starting) / window->threads;
    return each >= 2 && (each - 1) * or_slow(cost->batch_ns) >= CALLS_WINDOW_NS ? CALLS_THREADS_FULL
                                                                                : CALLS_ROOM;
}

enum calls_room calls_window_room_to_borrow(const struct calls_window *window,
                                            const struct calls_table *table,
                                            const struct calls_tag *tag, kv_slice procedure)
{
    const uint32_t ordered = tag == NULL ? 0 : tag->closing.borrowing;
    const uint64_t call_ns = or_slow(window->costs[slot_of(procedure)].own_ns);
    const bool is_slow = ordered >= CALLS_BATCHES_AHEAD && ordered * call_ns >= CALLS_WINDOW_NS;
    if (window->threads > 0 && (is_slow || ordered >= MACHINE_BORROWING_MAX)) {
        return CALLS_TAG_FULL;
    }
    return calls_window_room(window, table, NULL, procedure);
}

uint64_t calls_window_expect_first(struct calls_window *window, kv_slice procedure, bool starts)
{
    struct calls_cost *cost = &window->costs[slot_of(procedure)];
    cost->starting += starts;
    window->is_in_use = true;
    return or_slow(cost->call_ns);
}

void calls_window_expect(struct calls_window *window, struct calls_tag *tag, kv_slice procedure)
{
    struct calls_closing *closing = &tag->closing;
    struct calls_cost *cost = &window->costs[slot_of(procedure)];
    cost->starting += closing->expected == 0 && closing->batches == 0;
    closing->call_ns =
        (closing->call_ns * closing->expected + or_slow(cost->call_ns)) / (closing->expected + 1);
    closing->expected++;
}

void calls_window_close(struct calls_tag *tag, const struct wire_plan *plan)
{
    struct calls_closing *closing = &tag->closing;
    closing->is_slow = MIN(closing->expected, plan->count) * closing->call_ns >= CALLS_WINDOW_NS;
}

void calls_window_foresee(struct calls_window *window, const struct calls_tag *tag, uint32_t count)
{
    window->counts[slot_of(calls_tag_name(tag))] = (uint8_t)count;
}

uint64_t calls_window_batch_ns(const struct calls_window *window, const struct calls_tag *tag)
{
    const uint64_t ns = MAX(tag->closing.pace.took_ns, or_slow(tag->closing.call_ns));
    return ns * (1 + window->out / MAX(1U, window->threads));
}

static struct calls_cost *cost_of(struct calls_window *window, const struct calls_batch *batch,
                                  uint32_t call)
{
    return &window->costs[slot_of(batch->calls[call].asked.procedure)];
}

static bool is_new_procedure(const struct calls_batch *batch, uint32_t call)
{
    return call == 0 || !kv_slice_equal(batch->calls[call].asked.procedure,
                                        batch->calls[call - 1].asked.procedure);
}

void calls_window_begin(struct calls_window *window, struct calls_batch *batch)
{
    struct calls_cost *cost = cost_of(window, batch, 0);
    uint64_t work_ns = 0;
    KV_ASSERT(batch->plan.count > 0);
    cost->starting -= cost->starting > 0;
    cost->out++;
    window->out++;
    for (uint32_t i = 0; i < batch->plan.count; i++) {
        cost = i > 0 && is_new_procedure(batch, i) ? cost_of(window, batch, i) : cost;
        work_ns += or_slow(cost->own_ns);
    }
    batch->expected_ns = work_ns / batch->plan.count;
}

static uint64_t smooth(uint64_t smoothed_ns, uint64_t ns)
{
    return smoothed_ns == 0 ? ns + 1 : (smoothed_ns * (SMOOTHING - 1) + ns) / SMOOTHING + 1;
}

/* The calls of a batch overlap, so each of them is charged the mean. */
void calls_window_end(struct calls_window *window, const struct calls_batch *batch)
{
    struct calls_cost *first = cost_of(window, batch, 0);
    KV_ASSERT(first->out > 0);
    first->out--;
    window->out--;
    for (uint32_t i = 0; !batch->cancelled && i < batch->plan.count; i++) {
        if (is_new_procedure(batch, i)) {
            struct calls_cost *cost = cost_of(window, batch, i);
            cost->call_ns = smooth(cost->call_ns, batch->took_ns / batch->plan.count);
            cost->batch_ns = smooth(cost->batch_ns, batch->took_ns);
            cost->own_ns = smooth(cost->own_ns, batch->work_ns / batch->plan.count);
        }
    }
}

void calls_window_sweep(struct calls_window *window)
{
    window->is_in_use = window->out > 0;
    for (uint32_t i = 0; i < CALLS_WINDOW_SLOTS; i++) {
        window->costs[i].starting = 0;
    }
}
