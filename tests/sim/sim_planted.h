/* SPDX-License-Identifier: Apache-2.0 */
/* sim_planted: which planted bug is active.
 *
 * Each simulator has a list of passages to replace in copies of the product's sources (plant.cmake)
 * and, beside that list, a planted.h that numbers the bugs and defines PLANTED(NAME). */
#ifndef KV_SIM_SIM_PLANTED_H
#define KV_SIM_SIM_PLANTED_H

#include <stdint.h>

/* 0: none. */
extern uint32_t sim_planted;

#endif
