/* SPDX-License-Identifier: Apache-2.0 */
/* check_sorted: the groups' deliveries in the one order of timestamps, as the reference takes them.
 *
 * Passing gives each group an order of its own, which decides only what its sessions let run. A
 * vetoed message has several timestamps. It changes no key, so it may stand anywhere, except that
 * the oracle removes its pins where it delivers it. */
#ifndef KV_SIM_CHECK_SORTED_H
#define KV_SIM_CHECK_SORTED_H

#include "tests/sim/check_order.h"

/* Fill ret[0..groups) with sorted copies, in which all deliveries of a message have one timestamp,
 * and each has its judgement. They borrow entries and answers; kv_free each one's `deliveries`. */
void check_sorted_make(const struct check_order *chronicles, uint32_t groups, uint32_t sessions_max,
                       struct check_order *ret);

#endif
