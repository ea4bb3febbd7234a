/* SPDX-License-Identifier: Apache-2.0 */
/* window: see the header. */
#include "multicast/admission/window.h"

#include <sys/param.h>

#include "multicast/base/assert.h"

/* A new window is this many times the least, so that a first burst is not spread over many
 * commits. */
#define FIRST_TIMES 4

/* One commit has a weight of 1/BASE_PARTS in base_us. */
#define BASE_PARTS 4

void admit_window_init(struct admit_window *window, uint64_t least, uint64_t most)
{
    KV_ASSERT(least > 0);
    most = most > FIRST_TIMES * least ? most : FIRST_TIMES * least;
    *window = (struct admit_window){.least = least, .most = most, .size = FIRST_TIMES * least};
}

static uint64_t target_us(const struct admit_window *window)
{
    return ADMIT_WINDOW_SLACK_US + 3 * window->base_us;
}

void admit_window_mark(struct admit_window *window, kv_index last, struct admit_window_time time)
{
    if (window->count < ADMIT_WINDOW_MARKS) {
        window->marks[(window->first + window->count) % ADMIT_WINDOW_MARKS].work = 0;
        window->count++;
    }
    struct admit_window_mark *mark =
        &window->marks[(window->first + window->count - 1) % ADMIT_WINDOW_MARKS];
    *mark = (struct admit_window_mark){.index = last,
                                       .at = time,
                                       .work = mark->work + window->unmarked,
                                       .is_light = window->open <= window->least ||
                                                   window->size == window->least};
    window->unmarked = 0;
    if (window->probe.value == 0) {
        window->probe = last;
        window->probe_at = time.now;
    }
}

void admit_window_note_distance(struct admit_window *window, uint64_t round_trip_us)
{
    if (window->open == 0 || window->distance_us == 0 || round_trip_us < window->distance_us) {
        window->distance_us = round_trip_us;
    }
}

/* Only time in which the loop slept can raise the base, and only as far as distance and disks
 * explain it. Otherwise load on the CPU or on the links would count as distance, and justify more
 * load. */
static void learn_base(struct admit_window *window, struct admit_window_time from,
                       struct admit_window_time to)
{
    const uint64_t explained_us =
        ADMIT_WINDOW_SLACK_US + window->distance_us + (to.synced_us - from.synced_us);
    const uint64_t waited_us = MIN(to.slept_us - from.slept_us, explained_us);
    const uint64_t sample_us = MIN(MAX(waited_us, window->base_us), to.now.us - from.now.us);
    window->base_us = (window->base_us * (BASE_PARTS - 1) + sample_us) / BASE_PARTS;
}

/* In one round trip a window grows by a quarter, or shrinks by half. */
static void adapt(struct admit_window *window, const struct admit_window_mark *mark, bool was_full,
                  struct admit_window_time time)
{
    const uint64_t took_us = time.now.us - mark->at.now.us;
    if (mark->is_light) {
        learn_base(window, mark->at, time);
    }
    if (took_us <= target_us(window) && was_full) {
        const uint64_t grown = window->size + mark->work / 4;
        window->size = grown < window->most ? grown : window->most;
    } else if (took_us > target_us(window) && !mark->is_light) {
        const uint64_t step = mark->work / 2;
        window->size = window->size > window->least + step ? window->size - step : window->least;
    }
    /* [AW1] The size stays in bounds. */
    KV_ASSERT(window->least <= window->size && window->size <= window->most);
}

void admit_window_commit(struct admit_window *window, kv_index commit,
                         struct admit_window_time time)
{
    const bool was_full = admit_window_is_full(window);
    while (admit_window_awaits(window, commit)) {
        const struct admit_window_mark *mark = &window->marks[window->first];
        KV_ASSERT(window->open >= mark->work); /* [AW2] `open` sums the marked and unmarked work */
        window->open -= mark->work;
        adapt(window, mark, was_full, time);
        window->first = (window->first + 1) % ADMIT_WINDOW_MARKS;
        window->count--;
    }
    /* [AW2] `open` sums the marked and unmarked work. */
    KV_ASSERT(window->count > 0 || window->open == window->unmarked);
}

void admit_window_deliver(struct admit_window *window, kv_instant now)
{
    const uint64_t took_us = now.us - window->probe_at.us;
    const uint64_t faded_us = window->lag_us - window->lag_us / BASE_PARTS;
    window->lag_us = took_us > faded_us ? took_us : faded_us;
    window->probe = (kv_index){0};
}

void admit_window_forget(struct admit_window *window)
{
    window->probe = (kv_index){0};
    window->open = 0;
    window->unmarked = 0;
    window->count = 0;
}
