/* SPDX-License-Identifier: Apache-2.0 */
/* planted: which bug is awake in the broken copies of the cores (mutants.cmake). */
#ifndef KV_MULTICAST_PLANTED_H
#define KV_MULTICAST_PLANTED_H

#include "tests/sim/multicast/mutants.h"
#include "tests/sim/sim_planted.h"

#define PLANTED(NAME) (sim_planted == MULTICAST_MUTANT_##NAME)

#endif
