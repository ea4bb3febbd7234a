/* SPDX-License-Identifier: Apache-2.0 */
/* renewer: see the header. */
#include "client/kvctl/cli/renewer.h"

#include <signal.h>

#include "client/kvctl/cli/target.h"
#include "client/lib/history/kv_past.h"

/* Between two looks at whether to stop. */
#define LOOK_MS 10

/* Nodes keep an unread snapshot for a minute, so several renewals in a row may be lost. */
#define SNAPSHOT_RENEW_US 10000000

static void *run_thread(void *context)
{
    struct kvctl_renewer *renewer = context;
    uint64_t due_us = kv_now_us() + renewer->every_us;
    while (renewer->runs) {
        (void)kv_client_run(renewer->client, LOOK_MS);
        if (kv_now_us() >= due_us) {
            renewer->renew(renewer->client, renewer->context);
            due_us = kv_now_us() + renewer->every_us;
        }
    }
    return NULL;
}

void kvctl_renewer_begin(const struct kvctl_options *options, struct kvctl_renewer *renewer)
{
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    renewer->runs = true;
    if (pthread_create(&renewer->thread, NULL, run_thread, renewer) != 0) {
        renewer->runs = false;
        kvctl_warn(options, "cannot start a thread, so the nodes may drop their snapshots if this "
                            "takes minutes");
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

void kvctl_renewer_end(struct kvctl_renewer *renewer)
{
    if (renewer->runs) {
        renewer->runs = false;
        pthread_join(renewer->thread, NULL);
    }
}

static void touch_snapshot(kv_client *client, void *snapshot)
{
    kv_snapshot *own = NULL;
    if (kv_snapshot_attach(client, kv_snapshot_name(snapshot), &own) == KV_OK) {
        kv_snapshot_touch(own);
    }
    kv_snapshot_detach(&own);
}

void kvctl_snapshot_keep(const struct kvctl_options *options, kv_snapshot *snapshot,
                         struct kvctl_renewer *renewer)
{
    renewer->every_us = SNAPSHOT_RENEW_US;
    renewer->renew = touch_snapshot;
    renewer->context = snapshot;
    if (snapshot != NULL && kvctl_connect_any(options, &renewer->client) == KVCTL_EXIT_OK) {
        kvctl_renewer_begin(options, renewer);
    }
}

void kvctl_snapshot_let_go(struct kvctl_renewer *renewer)
{
    kvctl_renewer_end(renewer);
    kv_client_close(&renewer->client);
}
