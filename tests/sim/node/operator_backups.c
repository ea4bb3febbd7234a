/* SPDX-License-Identifier: Apache-2.0 */
/* operator_backups: backup, restore and salvage. A restored cluster has to hold, for each key, a
 * value that it had while the backup was taken, and accounts that add up. */
#include <inttypes.h>
#include <string.h>

#include "oracle/kvd/kvd.h"
#include "partition/backup/backup_file.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/transactions.h"

/* Long enough for nodes that differ to find out. */
#define COMPARE_US (6 * OS_SECOND)

/* A --clock counts only if it is ahead of the backup, whatever the old nodes' clocks showed. */
#define LATER_US (1000000 * OS_SECOND)

struct backup {
    uint32_t number, full;  /* the numbers of this backup and of the full one that it builds on */
    struct world_text file; /* on the operator's machine */
    uint32_t partitions;
    struct clients_span span;
};

/* The last two of the present cluster. */
static struct backup backups[2];
static uint32_t backup_count;

static struct disk *own_disk(void)
{
    return world.machines[0].disk;
}

static struct world_text file_of(uint32_t number)
{
    return world_format("%u.kvb", number);
}

static struct backup begin_backup(void)
{
    static uint32_t number;
    number++;
    return (struct backup){
        .number = number, .full = number, .file = file_of(number), .span = clients_span_begin()};
}

static void end_backup(struct backup *backup)
{
    struct backup_head head;
    struct backup_error error;
    clients_span_end(&backup->span);
    if (backup_file_peek(backup->file.of, NULL, &head, &(kv_epoch){0}, &error) != STATUS_OK) {
        os_fail("backup", "%s cannot be read", backup->file.of);
    }
    backup->partitions = head.partitions;
    backups[1] = backups[0];
    backups[0] = *backup;
    backup_count++;
}

bool operator_back_up(void)
{
    struct backup backup = begin_backup();
    struct world_text since = {""};
    if (backup_count > 0 && backups[0].partitions == hosts_map()->partitions && os_one_in(2)) {
        since = world_format(" --since %s", backups[0].file.of);
        backup.full = backups[0].full;
    }
    operator_insist(world_format("backup %s%s", backup.file.of, since.of).of);
    end_backup(&backup);
    return true;
}

/* ---- Restoring ---- */

static void restore_node(struct host *host, const struct backup *backup, uint64_t clock_us)
{
    host_disable(host, false);
    host_empty_disk(host);
    for (uint32_t number = backup->full; number <= backup->number; number++) {
        disk_put(host->machine->disk, file_of(number).of,
                 disk_find(own_disk(), file_of(number).of));
    }
    const struct world_text command = world_format(
        "restore --config " WORLD_FILE " --node %u --dir " WORLD_DATA " --clock %" PRIu64 " %s %s",
        (unsigned)host->node, clock_us, hosts_security(), backup->file.of);
    if (host_run(host, command.of) != 0) {
        os_fail("restore", "node %u cannot be restored", (unsigned)host->node);
    }
    if (os_one_in(2)) { /* a restore that reported success must be durable */
        disk_cut_power(host->machine->disk);
    }
}

static void stop_all(void)
{
    transactions_end_bursts();
    faults_set(FAULTS_CALM);
    os_sleep(OS_MS);
    clients_kill();
    EACH_HOST(host)
    {
        host_disable(host, false);
    }
}

/* One node gets another backup or clock. That must not pass for a healthy cluster. */
static void mix_up(struct host *odd, const struct backup *right, uint64_t clock_us)
{
    os_sleep(COMPARE_US);
    if (operator_sees_health() && odd->kvd != NULL) {
        os_fail("health", "status says healthy, but node %u was restored differently",
                (unsigned)odd->node);
    }
    restore_node(odd, right, clock_us);
    odd->suspect = false;
    host_enable(odd);
}

static void restore_all(struct backup backup, const struct backup *wrong)
{
    const uint64_t clock_us = world.machines[0].wall_base_us + os.now;
    world.nodes = wrong == NULL && os_one_in(4) ? 1 : (uint32_t)os_between(3, 4);
    const uint32_t with_data =
        backup.partitions < world.nodes ? backup.partitions + 1 : world.nodes;
    struct host *odd = wrong == NULL ? NULL : &world.hosts[os_between(0, with_data - 1)];
    hosts_forget_cluster();
    world.apart = (kv_group_set){0};
    const uint32_t replicas = world.nodes == 1 || os_one_in(4) ? 1 : 3;
    const struct host *forgotten = /* this host gets its data from the others */
        odd == NULL && replicas == 3 && os_one_in(4) ? &world.hosts[os_between(0, 2)] : NULL;
    const uint64_t later_us = wrong != NULL && wrong->number == backup.number ? LATER_US : 0;
    operator_lay_out(world.nodes, replicas, backup.partitions);
    for (struct host *host = world.hosts; host < world.hosts + world.nodes; host++) {
        if (host == odd) {
            restore_node(host, wrong, clock_us + later_us);
        } else if (host != forgotten) {
            restore_node(host, &backup, clock_us);
        }
        host->suspect = host == odd;
    }
    for (struct host *host = world.hosts; host < world.hosts + world.nodes; host++) {
        host_enable(host);
    }
    if (odd != NULL) {
        mix_up(odd, &backup, clock_us);
    }
    faults_set(FAULTS_RAGE);
    operator_await_health();
    operator_settle();
    clients_verify(&backup.span);
    backup_count = 0;
    clients_begin();
}

bool operator_restore(void)
{
    const uint32_t wanted = os_one_in(2) ? 2 : 1;
    while (backup_count < wanted) {
        (void)operator_back_up();
        os_sleep(os_spread(100 * OS_MS, 2 * OS_SECOND));
    }
    const bool mixes =
        wanted == 2 && backups[0].partitions == backups[1].partitions && !os_one_in(3);
    stop_all();
    restore_all(backups[0], mixes ? &backups[os_one_in(4) ? 0 : 1] : NULL);
    return true;
}

/* ---- Salvage ---- */

/* Type the phrase that was asked for. */
static size_t agree(struct os_process *process, char *ret, size_t size)
{
    const char *asked = strstr((const char *)process->output.data, "Type '");
    const char *phrase = asked == NULL ? "" : asked + strlen("Type '");
    return (size_t)snprintf(ret, size, "%.*s\n", (int)strcspn(phrase, "'"), phrase);
}

/* From the directories of all nodes, killed at one moment: no acknowledged write is lost then. */
bool operator_salvage(void)
{
    struct world_text directories = {""};
    operator_settle();
    stop_all();
    struct backup backup = begin_backup();
    EACH_HOST(host)
    {
        const struct world_text name = world_format("saved-%u", host->machine->number);
        if (host->node != 0) {
            disk_put(own_disk(), name.of, disk_find(host->machine->disk, WORLD_DATA));
            directories = world_format("%s %s", directories.of, name.of);
        }
    }
    struct os_process *kvd =
        os_exec(&world.machines[0], "kvd", kvd_main,
                world_format("kvd salvage %s%s", backup.file.of, directories.of).of);
    kvd->on_input = agree;
    if (os_join(kvd) != 0) {
        os_fail("salvage", "kvd salvage exits with %d", kvd->exit_status);
    }
    if (strstr((const char *)kvd->output.data, "Type '") != NULL) {
        world_finish_early(); /* kvd has warned of a loss, so nothing is promised any more */
    }
    end_backup(&backup);
    restore_all(backup, NULL);
    return true;
}
