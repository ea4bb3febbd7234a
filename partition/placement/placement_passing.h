/* SPDX-License-Identifier: Apache-2.0 */
/* placement_passing: which commands of a partition may be delivered out of timestamp order.
 * [docs/internals/protocol/isolation.md, I13]
 *
 * The result decides the delivered sequence of stored logs. Any change needs a feature level.
 * Pure. */
#ifndef PARTITION_PLACEMENT_PLACEMENT_PASSING_H
#define PARTITION_PLACEMENT_PLACEMENT_PASSING_H

#include "multicast/order/order_passing.h"

/* The context is a struct wire_command, which the function overwrites. */
order_classify placement_classify;

#endif
