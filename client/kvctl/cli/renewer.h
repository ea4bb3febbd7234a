/* SPDX-License-Identifier: Apache-2.0 */
/* renewer: keeps alive what the nodes hold for a long transfer. It has a thread and a client of its
 * own, because a write to the command's output can block for any time.
 *
 * Threads. Between begin and end, only the renewer's thread uses the client. */
#ifndef KVCTL_RENEWER_H
#define KVCTL_RENEWER_H

#include <pthread.h>
#include <stdatomic.h>

#include "client/kvctl/cli/report.h"

/* Zero it first. */
struct kvctl_renewer {
    kv_client *client; /* the caller opens and closes it */
    uint64_t every_us;
    void (*renew)(kv_client *client, void *context);
    void *context;
    pthread_t thread;
    atomic_bool runs;
};

/* Call `renew` at that interval from now on. If no thread can be started, it warns. */
void kvctl_renewer_begin(const struct kvctl_options *options, struct kvctl_renewer *renewer);

/* Wait for the thread's end. It need not have begun. */
void kvctl_renewer_end(struct kvctl_renewer *renewer);

/* Begin to renew a snapshot, which must outlive the renewer; and end that. These two open and close
 * the client. */
void kvctl_snapshot_keep(const struct kvctl_options *options, kv_snapshot *snapshot,
                         struct kvctl_renewer *renewer);
void kvctl_snapshot_let_go(struct kvctl_renewer *renewer);

#endif
