/* SPDX-License-Identifier: Apache-2.0 */
/* steps: the part of the workload that draws any guard and any step of a TXN, and the commands
 * that no other part uses, such as the questions to the oracle.
 *
 * Each branch reads its key before and after its step. So the check `steps` judges an answer by
 * itself, whatever other clients and the operator do to the key. */
#ifndef KV_SIM_NODE_STEPS_H
#define KV_SIM_NODE_STEPS_H

#include "client/lib/kv.h"

void steps_run(kv_client *client);

#endif
