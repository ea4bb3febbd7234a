/* SPDX-License-Identifier: Apache-2.0 */
/* members: two more clients of the profile `ordered`. One pipelines puts, MPUTs and TXNs, which
 * leave in bundles. The other checks that an ordered watch gives each of them as one event, and
 * once, although it often resumes within a bundle [bundles.md, BU13; merge.h, OW16]. */
#ifndef TESTS_SIM_HISTORY_MEMBERS_H
#define TESTS_SIM_HISTORY_MEMBERS_H

#include <stdint.h>

/* Start both in half of the seeds. The writer pauses for about this long after each round. */
void members_begin(uint64_t think_us);

/* Wait until both have ended. */
void members_end(void);

#endif
