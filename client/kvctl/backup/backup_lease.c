/* SPDX-License-Identifier: Apache-2.0 */
/* backup_lease: renews the leases on a backup's snapshots. It has a thread and a client of its own,
 * because a write to the output can block for any time. */
#include <signal.h>

#include "client/kvctl/backup/backup_internal.h"
#include "client/kvctl/cli/report.h"

/* Many renewals in a row may be lost before a node takes this client for silent, after 15 s. */
#define RENEW_US 1000000

/* Between two looks at whether to stop. */
#define LOOK_MS 20

static void *run_thread(void *context)
{
    struct backup *backup = context;
    uint64_t due_us = kv_now_us() + RENEW_US;
    while (backup->lease.held) {
        (void)kv_client_run(backup->lease.client, LOOK_MS);
        if (kv_now_us() < due_us) {
            continue;
        }
        for (uint32_t g = 0; g <= backup->head.partitions; g++) {
            kv_backup_renew(backup->lease.client, backup->nodes[g], g, &backup->snapshots[g]);
        }
        due_us = kv_now_us() + RENEW_US;
    }
    return NULL;
}

void backup_lease_begin(struct backup *backup)
{
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    backup->lease.held = true;
    if (pthread_create(&backup->lease.thread, NULL, run_thread, backup) != 0) {
        backup->lease.held = false;
        kvctl_warn(backup->options, "backup: cannot start a thread, so the backup may fail if it "
                                    "takes more than five minutes");
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

void backup_lease_end(struct backup *backup)
{
    if (backup->lease.held) {
        backup->lease.held = false;
        pthread_join(backup->lease.thread, NULL);
    }
}
