/* SPDX-License-Identifier: Apache-2.0 */
/* machine_time: the times on which the engine and its state machines (machine.h) agree. */
#ifndef PARTITION_ENGINE_AGING_MACHINE_TIME_H
#define PARTITION_ENGINE_AGING_MACHINE_TIME_H

#include "multicast/base/ids.h"

/* A TICK counts for at most this much if it may include time from before a command [K4]. */
#define MACHINE_TIME_COUNTED_US_MAX 200000

/* Between two calls of `sweep`. */
#define MACHINE_SWEEP_US 5000000

/* [X17] A client session ends at this age. Clients of every release begin no command in a session
 * that is older than a day, and the further hour is for commands that are under way. */
#define MACHINE_SESSION_AGE_US (UINT64_C(25) * 3600 * 1000 * 1000)

struct machine_session {
    kv_session_id id;
    bool waits; /* one of its commands waits at the oracle, as for a lock */
};

#endif
