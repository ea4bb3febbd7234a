/* SPDX-License-Identifier: Apache-2.0 */
/* garbage: the check that sweepers leave nothing behind. [gate.md, GT33, GT36] */
#ifndef KV_SIM_GATE_GARBAGE_H
#define KV_SIM_GATE_GARBAGE_H

/* In a healthy cluster without writers: wait until the store has one record for each head, and
 * exactly as many pages as the heads reach. Fail the run if that takes too long. */
void garbage_await_none(void);

#endif
