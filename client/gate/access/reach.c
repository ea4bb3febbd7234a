/* SPDX-License-Identifier: Apache-2.0 */
/* reach: see the header. */
#include "client/gate/access/reach.h"

#include "client/gate/access/gate.h"
#include "partition/command/rights.h"

static bool reaches_all(const struct wire_user *user, const kv_step *steps, uint32_t count)
{
    bool reaches = true;
    for (uint32_t i = 0; i < count && reaches; i++) {
        const struct wire_range range = {gate_slice(steps[i].key), gate_slice(steps[i].value)};
        reaches = steps[i].code == KV_GUARD_RANGE || steps[i].code == KV_STEP_DELETE_RANGE
                      ? wire_user_reaches_range(user, range)
                      : wire_user_reaches_key(user, range.from);
    }
    return reaches;
}

bool gate_reach_is_within(struct gate_reach reach, const struct wire_user *user)
{
    if (reach.txn == NULL) {
        return reach.key.size > 0 ? wire_user_reaches_key(user, reach.key)
                                  : wire_user_reaches_range(user, reach.range);
    }
    bool reaches = true;
    for (uint32_t part = 0; part < KVCTL_TXN_PARTS && reaches; part++) {
        reaches = reaches_all(user, reach.txn->steps[part], reach.txn->counts[part]);
    }
    return reaches;
}
