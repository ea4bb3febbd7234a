/* SPDX-License-Identifier: Apache-2.0 */
/* bystander: tells a signal to kvctl alone from one to its whole process group or service.
 *
 * The kernel does not say whom else a signal has reached. So an idle child blocks all signals, and
 * /proc shows which are pending there. That child runs `cat`, because a copy of kvctl would also
 * get what pidof or pkill aim at kvctl. Without `cat` or /proc, it sees nothing. */
#ifndef KVCTL_BYSTANDER_H
#define KVCTL_BYSTANDER_H

#include <stdint.h>
#include <sys/types.h>

/* A set of signals is a uint64_t of these bits. */
#define KVCTL_SIGNAL_BIT(number) (UINT64_C(1) << ((number) - 1))

/* Return the new child's id, or -1. It dies with this process. */
pid_t kvctl_bystander_start(void);

/* Return the signals that the child has got since its start. */
uint64_t kvctl_bystander_signals(pid_t bystander);

#endif
