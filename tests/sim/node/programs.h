/* SPDX-License-Identifier: Apache-2.0 */
/* programs: a Lua program for the simulated nodes. It has the procedures of procedures.h, and no
 * process runs it.
 *
 * It is not deterministic: each run of a call may end without effect, as one that meets a limit
 * does. So replicas differ, or a history is wrong, unless all take the outcome of one run.
 *
 * Its source is a number, which rises whenever it is replaced. The check `programs` requires that
 * no call which begins after a load runs an earlier version, and that no node goes back to an
 * earlier table.
 *
 * The profile `mixes` has a real program of that name instead, which real processes run. */
#ifndef KV_SIM_NODE_PROGRAMS_H
#define KV_SIM_NODE_PROGRAMS_H

#include "client/lib/kv.h"
#include "multicast/base/bytes.h"

/* The operator loads the program in some runs. Hash tags must be enabled. */
void programs_maybe_load(void);

bool programs_is_loaded(void);

/* In most seeds, the program's reach (needs.h) has all keys of transactions.h. Else it is empty. */
kv_slice programs_reach(void);
bool programs_find_keys(void);

/* Return the name of a procedure of procedures.h, or by chance that of the same in the program. */
kv_bytes programs_draw_name(const char *procedure);

/* By chance, replace the program. */
void programs_maybe_replace(kv_client *client);

/* Return the version that a call which begins now must at least run. */
uint32_t programs_version(void);

#endif
