/* SPDX-License-Identifier: Apache-2.0 */
/* kv_pause: see the header. */
#include "partition/kv/writers/kv_pause.h"

#include "partition/command/borrowing.h"

#include "partition/command/footprint.h"

/* Three rounds of two round trips each, and the commands that are under way. */
#define ROUND_TRIPS 10

/* Allowance that can be saved up: 25 ms of pauses. */
#define BURST_US 250000

/* When an opener that finds no room asks again. */
#define CROWDED_US 10000

static uint32_t find(const struct kv_pause *pause, const struct wire_command *view)
{
    uint32_t at = 0;
    while (at < pause->count && (pause->openers[at].id != view->view.opener ||
                                 pause->openers[at].user != view->view.user)) {
        at++;
    }
    return at;
}

static uint64_t allowed_us(const struct kv_pause *pause, uint64_t round_trip_us)
{
    const uint64_t needed_us = ROUND_TRIPS * round_trip_us;
    if (pause->cap_us != KV_PAUSE_UNCAPPED) {
        return pause->cap_us;
    }
    if (needed_us > KV_PAUSE_US_MAX) {
        return KV_PAUSE_US_MAX;
    }
    return needed_us > KV_PAUSE_US_DEFAULT ? needed_us : KV_PAUSE_US_DEFAULT;
}

uint64_t kv_pause_begin(struct kv_pause *pause, const struct wire_command *view,
                        uint64_t round_trip_us, kv_instant now)
{
    if (pause->cap_us == 0 || find(pause, view) < pause->count) {
        return 0;
    }
    if (pause->count == KV_PAUSE_OPENERS_MAX) {
        return CROWDED_US;
    }
    if (!pause->active && !kv_instant_reached(pause->allowed, now)) {
        return pause->allowed.us - now.us;
    }
    const uint64_t longest_us = allowed_us(pause, round_trip_us);
    if (!pause->active || longest_us > pause->longest_us) {
        pause->longest_us = longest_us;
    }
    pause->began = pause->active ? pause->began : now;
    pause->active = true;
    struct kv_pause_opener *opener = &pause->openers[pause->count++];
    *opener = (struct kv_pause_opener){.id = view->view.opener,
                                       .user = view->view.user,
                                       .from_size = view->keys[0].size,
                                       .scope = wire_scope_new(view)};
    kv_buffer_append(&opener->bounds, view->keys[0].data, view->keys[0].size);
    kv_buffer_append(&opener->bounds, view->keys[1].data, view->keys[1].size);
    return 0;
}

void kv_pause_resume(struct kv_pause *pause, const struct wire_command *view)
{
    const uint32_t at = find(pause, view);
    if (at < pause->count) {
        kv_buffer_close(&pause->openers[at].bounds);
        kv_free(pause->openers[at].scope);
        pause->openers[at] = pause->openers[--pause->count];
    }
}

kv_instant kv_pause_deadline(const struct kv_pause *pause)
{
    return !pause->active ? KV_INSTANT_NEVER
                          : kv_instant_add(pause->began, pause->count > 0 ? pause->longest_us : 0);
}

void kv_pause_tick(struct kv_pause *pause, kv_instant now)
{
    if (!pause->active || !kv_instant_reached(kv_pause_deadline(pause), now)) {
        return;
    }
    const uint64_t lasted = now.us - pause->began.us;
    if (pause->allowed.us + BURST_US < pause->began.us) {
        pause->allowed.us = pause->began.us - BURST_US;
    }
    /* A node that was stopped meanwhile does not pay for that time. */
    pause->allowed.us +=
        WIRE_VIEW_PAUSE_COST * (lasted < pause->longest_us ? lasted : pause->longest_us);
    kv_pause_close(pause);
}

static bool meets(struct wire_range range, const struct wire_scope *scope, struct wire_range other)
{
    return wire_range_meets(other, range) &&
           wire_scope_meets(scope, wire_range_common(other, range));
}

static bool changes(const struct wire_command *command, struct wire_range range,
                    const struct wire_scope *scope)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const kv_slice tag = wire_command_called_tag(command);
    if (tag.size > 0 && meets(range, scope, wire_range_of_prefix(tag, room))) {
        return true;
    }
    if (!wire_op_is_access(command->op) && !wire_op_is_per_key(command->op)) {
        return false;
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (wire_range_has(range, command->keys[i]) && wire_scope_has(scope, command->keys[i]) &&
            (wire_command_use(command, i) != WIRE_USE_READ ||
             command->policy == WIRE_POLICY_MOVE)) {
            return true;
        }
    }
    for (uint32_t i = 0; i < command->ranges.count; i++) {
        const struct wire_range_step *step = &command->ranges.of[i];
        if (step->use != WIRE_RANGE_GUARD && meets(range, scope, step->range)) {
            return true;
        }
    }
    return false;
}

bool kv_pause_holds(const struct kv_pause *pause, const struct wire_command *command)
{
    for (uint32_t i = 0; i < pause->count; i++) {
        const struct kv_pause_opener *opener = &pause->openers[i];
        struct wire_range range = {kv_slice_of(opener->bounds.data, opener->from_size), {0}};
        if (opener->bounds.size > opener->from_size) {
            range.to = kv_slice_of(opener->bounds.data + opener->from_size,
                                   opener->bounds.size - opener->from_size);
        }
        if (changes(command, range, opener->scope)) {
            return true;
        }
    }
    return false;
}

void kv_pause_close(struct kv_pause *pause)
{
    while (pause->count > 0) {
        kv_buffer_close(&pause->openers[--pause->count].bounds);
        kv_free(pause->openers[pause->count].scope);
    }
    pause->active = false;
}
