/* SPDX-License-Identifier: Apache-2.0 */
/* sim_leads: the seeds that last found the rarer planted bugs of kvsim. A search tries that seed
 * first. The leads of kvsim-node are in node/leads.inc.
 *
 * A change of the product or of a simulator can outdate a lead, which costs only time. The search
 * then prints how many seeds it needed, and with `--first 1 --jobs 1` that is the new lead. */
#ifndef KV_SIM_LEADS_H
#define KV_SIM_LEADS_H

#include <stdint.h>

/* 0: the bug has no lead. */
uint64_t sim_lead_of(const char *bug);

#endif
