/* SPDX-License-Identifier: Apache-2.0 */
/* store_trickle: what a thread writes to a checkpoint goes to the disk in small portions, so that
 * syncs of the log pass between them.
 *
 * LMDB writes all pages of a transaction and syncs them in one call, with no hook between: the disk
 * would get hundreds of megabytes at once, and the log would wait behind them. So a timer
 * interrupts the writing thread, whose handler waits for what was written so far. Nothing becomes
 * durable by it, and without it (no timer or descriptor is left) all works as well.
 *
 * Threads. Begin and end on the thread that writes; a second begin there does nothing. It takes
 *          SIGRTMIN for the process, and while it is on, calls of that thread which are never
 *          restarted may fail with EINTR. */
#ifndef PARTITION_STORE_STORE_TRICKLE_H
#define PARTITION_STORE_STORE_TRICKLE_H

void store_trickle_begin(const char *directory); /* takes an LMDB environment's directory */
void store_trickle_end(void);

#endif
