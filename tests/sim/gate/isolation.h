/* SPDX-License-Identifier: Apache-2.0 */
/* isolation: the check that a stopped partition delays only the commands that name it. */
#ifndef KV_SIM_GATE_ISOLATION_H
#define KV_SIM_GATE_ISOLATION_H

/* In a healthy cluster whose partition 1 has nodes of its own. That partition stays stopped. */
void gate_check_isolation(void);

#endif
