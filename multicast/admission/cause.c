/* SPDX-License-Identifier: Apache-2.0 */
/* cause: finds the main reason of a request's wait, for operators. No decision depends on it.
 *
 * A held request has a reason of its own. One that waits for its turn has that of its class, which
 * changes with every iteration. So both keep a majority vote, weighted by time [Boyer and Moore]:
 * a reason that has had more than half of the time is the leader. */
#include <sys/param.h>

#include "multicast/admission/admission_internal.h"

static void count(struct admit_tally *tally, enum admit_reason reason, kv_instant now)
{
    KV_ASSERT(reason != ADMIT_NO_REASON);
    const uint64_t us = now.us - MIN(now.us, tally->until.us);
    tally->until = now;
    if (reason == tally->leader) {
        tally->lead_us += us;
    } else if (us > tally->lead_us) {
        tally->leader = reason;
        tally->lead_us = us - tally->lead_us;
    } else {
        tally->lead_us -= us;
    }
}

/* A class's lead is limited, so that a lasting backlog shows its present reason. */
void admit_cause_stop(struct admit *admit, uint32_t class_id, enum admit_reason reason,
                      kv_instant now)
{
    KV_ASSERT(class_id <= ADMIT_CLASS_READS && admit_reasons[reason].scope != ADMIT_SCOPE_REQUEST);
    struct admit_class *state = &admit->classes[class_id];
    if (state->stopped_by == ADMIT_NO_REASON) {
        state->tally = (struct admit_tally){.leader = ADMIT_TURN, .until = now};
    } else {
        count(&state->tally, state->stopped_by, now);
    }
    state->tally.lead_us = MIN(state->tally.lead_us, ADMIT_SECOND_US);
    state->stopped_by = reason;
}

void admit_cause_enter(struct admit *admit, struct admit_request *queued, kv_instant now)
{
    const uint32_t class_id = admit_class_of(&queued->arrival);
    KV_ASSERT(queued->copies == 1 && admit->counts->waiting[class_id] > 0);
    queued->entered = now;
    queued->tally =
        (struct admit_tally){queued->arrival.waited.reason, queued->arrival.waited.us, now};
    if (admit->counts->waiting[class_id] == 1) {
        admit->classes[class_id].stopped_by = ADMIT_NO_REASON; /* A new backlog has a new tally. */
        admit_cause_stop(admit, class_id, ADMIT_TURN, now);
    }
}

static enum admit_reason present_reason(const struct admit *admit,
                                        const struct admit_request *queued)
{
    const enum admit_reason own = admit_held_for(queued);
    return own != ADMIT_NO_REASON ? own
                                  : admit->classes[admit_class_of(&queued->arrival)].tally.leader;
}

void admit_cause_settle(const struct admit *admit, struct admit_request *queued, kv_instant now)
{
    count(&queued->tally, present_reason(admit, queued), now);
}

struct admit_waited admit_waited(const struct admit *admit, const struct admit_request *queued,
                                 kv_instant now)
{
    struct admit_tally tally = queued->tally;
    count(&tally, present_reason(admit, queued), now);
    return (struct admit_waited){queued->arrival.waited.us + now.us - queued->entered.us,
                                 tally.leader};
}
