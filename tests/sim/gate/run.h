/* SPDX-License-Identifier: Apache-2.0 */
/* run: the profile --gateways of kvsim-node (docs/internals/simulator.md). Redis clients work on
 * five keys through two gateways, while keys move, are locked, and are exported and imported. */
#ifndef KV_SIM_GATE_RUN_H
#define KV_SIM_GATE_RUN_H

/* Change the drawn world to one that suits this profile. */
void gate_run_draw_world(void);

/* The operator's part, once the nodes have been started. */
void gate_run(void);

#endif
