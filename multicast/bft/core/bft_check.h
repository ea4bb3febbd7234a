/* SPDX-License-Identifier: Apache-2.0 */
/* bft_check: the invariants of a replica's core. Pure and slow, for simulators and fuzzers. They
 * hold whatever the peers send, but only if the replica's own counter and disk are honest. */
#ifndef MULTICAST_BFT_CORE_BFT_CHECK_H
#define MULTICAST_BFT_CORE_BFT_CHECK_H

#include "multicast/bft/core/bft.h"

/* Between two steps: check the log, the entries above the commit, and the commit certificates. */
void bft_check(const struct bft *bft);

#endif
