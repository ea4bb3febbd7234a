/* SPDX-License-Identifier: Apache-2.0 */
/* historian: the option --with-history, in any profile. One more client turns a history on while
 * the cluster is at work, changes its limits, and compares past states and listings with a model.
 * The model has every change that any replica has reported to its watches. */
#ifndef TESTS_SIM_HISTORY_HISTORIAN_H
#define TESTS_SIM_HISTORY_HISTORIAN_H

void historian_begin(void);

/* A restore loses changes that the model has. After it, only the replicas' digests are compared. */
void historian_forget_cluster(void);

#endif
