/* SPDX-License-Identifier: Apache-2.0 */
/* writes: tracks the writes that this node's leaders have ordered, which fill each group's window,
 * and remembers the spanning commands that other groups have already proposed. */
#include "multicast/admission/admission_internal.h"

/* A spanning write counts this much extra work for each further group. */
#define OTHER_GROUP_WORK 3072

/* A command of at least this size is limited by the network rather than by the CPU. */
#define BULKY_BYTES 16384

/* The table of other groups' proposals has this many slots, enough for a tenth of a second at full
 * speed. A command whose slot is overwritten waits like any other, until the proposing group sends
 * it again with its body. */
#define PROPOSED_MAX 8192

static uint64_t hash_of(kv_group_id group, kv_message_id id)
{
    const struct kv_message_key key = kv_message_key_of(id);
    return XXH3_64bits_withSeed(&key, sizeof key, group.value);
}

/* Record that another group has proposed this command. Return its request if that is queued here:
 * it must now begin even if its caller has gone, because the other group waits for it. Return NULL
 * if it is not queued, or if its user has changed since it arrived. */
struct admit_request *admit_note_proposal(struct admit *admit, kv_group_id group, kv_message_id id)
{
    const uint64_t hash = hash_of(group, id);
    if (admit->proposed == NULL) {
        admit->proposed = kv_alloc_zero(PROPOSED_MAX, sizeof *admit->proposed);
    }
    admit->proposed[hash % PROPOSED_MAX] = hash;
    struct admit_request *queued = admit_queue_find_write(admit->queue, group, id);
    if (queued == NULL || admit_is_recalled(queued)) {
        return NULL;
    }
    KV_ASSERT(admit_is_write(queued));
    return admit_is_proposed(admit, group, &queued->arrival.request) ? queued : NULL;
}

bool admit_is_proposed(const struct admit *admit, kv_group_id group,
                       const struct wire_request *request)
{
    if (admit->proposed == NULL || request->destinations.bits == kv_group_set_of(group).bits) {
        return false;
    }
    const uint64_t hash = hash_of(group, request->id);
    return admit->proposed[hash % PROPOSED_MAX] == hash;
}

uint64_t admit_note_ordered(struct admit *admit, struct admit_group_facts group,
                            const struct wire_request *request, uint64_t work)
{
    bool counts = true;
    if (request->destinations.bits != kv_group_set_of(group.id).bits) {
        KV_ASSERT(request->destinations.bits != 0);
        work += (uint64_t)(kv_group_set_count(request->destinations) - 1) * OTHER_GROUP_WORK;
        /* [admission.md, A5] A command that another group has proposed does not count against the
         * window, which leaves that room to light writers. It does count if it is large enough for
         * the network to be the limit, unless a checkpoint is pacing the writes. */
        counts = !admit_is_proposed(admit, group.id, request) ||
                 (request->body.size >= BULKY_BYTES && !group.is_paced);
    }
    if (counts) {
        admit_window_take(admit_window_of(admit, group.id), work);
    }
    return work;
}

struct admit_awaited admit_awaited(const struct admit *admit, kv_group_id group)
{
    const struct admit_window *window = admit_window_of(admit, group);
    return (struct admit_awaited){.open_work = window->open,
                                  .unmarked_work = window->unmarked,
                                  .commit = window->count > 0 ? window->marks[window->first].index
                                                              : (kv_index){0},
                                  .delivery = window->probe};
}

bool admit_wants_index(const struct admit *admit, kv_group_id group)
{
    return admit_window_wants_mark(admit_window_of(admit, group));
}

void admit_note_logged(struct admit *admit, kv_group_id group, kv_index last,
                       struct admit_window_time time)
{
    KV_ASSERT(last.value != 0);
    admit_window_mark(admit_window_of(admit, group), last, time);
}

void admit_note_committed(struct admit *admit, kv_group_id group, kv_index commit,
                          struct admit_window_time time)
{
    struct admit_window *window = admit_window_of(admit, group);
    KV_ASSERT(admit_window_awaits(window, commit));
    admit_window_commit(window, commit, time);
}

void admit_note_delivered(struct admit *admit, kv_group_id group, kv_instant now)
{
    struct admit_window *window = admit_window_of(admit, group);
    KV_ASSERT(window->probe.value != 0);
    admit_window_deliver(window, now);
}

void admit_note_deposed(struct admit *admit, kv_group_id group)
{
    admit_window_forget(admit_window_of(admit, group));
}
