/* SPDX-License-Identifier: Apache-2.0 */
/* check: the invariants of the admission core's state, between two steps of its driver. */
#include "multicast/admission/admission_internal.h"

static void check_window(const struct admit_window *window)
{
    uint64_t open = window->unmarked;
    /* [AW1] The size stays in bounds. */
    KV_ASSERT(window->least <= window->size && window->size <= window->most);
    KV_ASSERT(window->count <= ADMIT_WINDOW_MARKS);
    for (uint32_t i = 0; i < window->count; i++) {
        open += window->marks[(window->first + i) % ADMIT_WINDOW_MARKS].work;
    }
    KV_ASSERT(open == window->open); /* [AW2] `open` sums the marked and unmarked work */
}

/* A command counts once, although several of the node's leaders may have ordered it. */
static void check_large(const struct admit_large *large)
{
    KV_ASSERT(large->count <= ADMIT_LARGE_MAX);
    for (uint32_t i = 0; i < large->count; i++) {
        const struct admit_running *running = &large->running[i];
        KV_ASSERT(!running->is_alone || large->count == 1);
        for (uint32_t j = 0; j < i; j++) {
            KV_ASSERT(!kv_message_id_equal(large->running[j].command.id, running->command.id));
        }
    }
}

static void check_uplink(const struct admit_uplink *uplink)
{
    KV_ASSERT(uplink->count <= ADMIT_UPLINK_WATCHED_MAX);
    KV_ASSERT(uplink->failures < ADMIT_UPLINK_FAILURES);
    for (uint32_t i = 0; i < uplink->count; i++) {
        for (uint32_t j = 0; j < i; j++) {
            KV_ASSERT(!admit_uplink_is_route(&uplink->replies[i].route, &uplink->replies[j].route));
        }
    }
}

void admit_check(const struct admit *admit)
{
    const struct admit_counts *counts = admit->counts;
    admit_queue_check(admit->queue);
    /* [A19] A read is held only for pages on their way. */
    KV_ASSERT(counts->by_reason[ADMIT_PAGES] == 0 || admit->disk_pages > 0);
    /* [AD1] A refused request is only kept, never ordered. */
    KV_ASSERT(counts->by_reason[ADMIT_PROPOSAL] == counts->held[ADMIT_CLASS_KEPT]);
    KV_ASSERT(counts->waiting[ADMIT_CLASS_KEPT] == 0); /* [AD1] refused requests are only kept */
    KV_ASSERT(admit->lines.count <= ADMIT_LINES_MAX && admit->lines.offered == NULL);
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        if (admit->windows[g] != NULL) {
            check_window(admit->windows[g]);
        } else {
            KV_ASSERT(counts->waiting[g] == 0 && counts->held[g] == 0);
        }
    }
    check_large(&admit->large);
    check_uplink(&admit->uplink);
}
