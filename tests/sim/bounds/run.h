/* SPDX-License-Identifier: Apache-2.0 */
/* run: one case, on a cluster whose store is filled. Callers send all their commands at once, and
 * are killed when they have their answers. The cluster then comes to rest and takes checkpoints. */
#ifndef KV_SIM_BOUNDS_RUN_H
#define KV_SIM_BOUNDS_RUN_H

#include "tests/sim/bounds/cases.h"

/* Leave the result in `figures`, and end the real process. */
[[noreturn]] void run_case(const struct bounds_case *bounds_case);

#endif
