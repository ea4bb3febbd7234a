/* SPDX-License-Identifier: Apache-2.0 */
/* operator_return: a node comes back after an absence, over a link that is slow and breaks. As in
 * the manual's upgrade, the operator goes on to the next node as soon as status allows it.
 *
 * With --catch-up, every task does this to one of three nodes, by the kept log or by a snapshot.
 * A transfer loses chunks, or its receiver is killed, fills its disk, or loses power while it
 * installs the snapshot. If a leader warns twice that a small log limit has made a transfer
 * start over, the operator speeds up the link. */
#include <string.h>

#include "tests/support/node_layers.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"

/* The time that the operator waits for a snapshot to interrupt, and the polling interval. */
#define TRANSFER_US (4 * OS_SECOND)
#define LOOK_US     (2 * OS_MS)

static void checkpoint(void)
{
    (void)os_join(operator_kvctl("checkpoint --timeout 3s"));
}

/* While it is away, the others may restart or fail. */
static void leave(struct host *host)
{
    host_disable(host, os_one_in(2));
    faults_set(os_one_in(2) ? FAULTS_RAGE : FAULTS_CALM);
    os_sleep(os_spread(2 * OS_SECOND, 8 * OS_SECOND));
    if (os_one_in(3)) {
        struct host *other = hosts_any();
        host_disable(other, os_one_in(2));
        host_enable(other);
    }
    checkpoint();
    faults_set(FAULTS_CALM);
    os_sleep(OS_SECOND);
}

static bool is_receiving(const struct host *host)
{
    for (uint32_t i = 0; host->open != NULL && i < host->open->member_count; i++) {
        const struct node_incoming *incoming = &host->open->members[i].storage->incoming;
        if (incoming->open && incoming->received > 0 && !incoming->preparing) {
            return true;
        }
    }
    return false;
}

/* Returns whether a snapshot is now being received, or no longer, as `receiving` asks. */
static bool await_transfer(const struct host *host, bool receiving)
{
    const uint64_t until = os.now + TRANSFER_US;
    while (is_receiving(host) != receiving && os.now < until) {
        os_sleep(LOOK_US);
    }
    return is_receiving(host) == receiving;
}

static void set_loss(const struct host *receiver, uint32_t permille)
{
    EACH_HOST(host)
    {
        if (host->open != NULL && host != receiver) {
            net_server_fault(host->open->net, (kv_node_id){receiver->node},
                             (struct net_fault){.drop_permille = permille});
        }
    }
}

/* Chunks are lost, and later ones arrive. */
static void lose_chunks(const struct host *receiver)
{
    set_loss(receiver, (uint32_t)os_between(100, 500));
    os_sleep(os_spread(50 * OS_MS, 500 * OS_MS));
    set_loss(receiver, 0);
    if (os_one_in(2)) {
        network_reset(hosts_any()->machine->number);
    }
}

/* The leader may have another snapshot to send when the node is back. */
static void restart_late(struct host *host)
{
    host_disable(host, false);
    os_sleep(OS_SECOND);
    checkpoint();
    os_sleep(2 * OS_SECOND);
    host_enable(host);
}

static void fill_disk_briefly(const struct host *host)
{
    host->machine->disk->free_bytes = 0;
    os_sleep(os_spread(100 * OS_MS, OS_SECOND));
    host->machine->disk->free_bytes = DISK_ROOMY;
}

/* Cut the power when the checkpoint is in place, but its record is not yet in the log. */
static void cut_power_when_installed(struct host *host)
{
    if (hosts_await_snapshot(host, os.now + 2 * TRANSFER_US)) {
        host_cut_power(host);
    }
}

/* Just after one of the renames that put the snapshot in its place. */
static void cut_power_while_installing(struct host *host)
{
    const uint64_t until = os.now + 2 * TRANSFER_US;
    (void)await_transfer(host, false);
    for (uint64_t left = os_between(1, 3); left > 0; left--) {
        (void)os_wait(&host->machine->disk->moments[DISK_AFTER_RENAME], until);
    }
    os_sleep(os_spread(1, 2 * host->machine->disk->sync_us));
    host_cut_power(host);
}

static void interrupt_snapshot(struct host *host)
{
    if (!await_transfer(host, true)) {
        return;
    }
    os_say("interrupts a snapshot for node %u", (unsigned)host->node);
    switch (os_between(0, 6)) {
    case 0:
        lose_chunks(host);
        return;
    case 1:
        restart_late(host);
        return;
    case 2:
        host_kill(host);
        return;
    case 3:
        fill_disk_briefly(host);
        return;
    case 4:
        cut_power_when_installed(host);
        return;
    default:
        cut_power_while_installing(host);
    }
}

/* Five voters are healthy while one is unreachable, and then status says nothing about its log. */
static bool status_vouches_for(const struct host *host)
{
    struct os_process *status = operator_kvctl("%s", operator_status_command().of);
    return os_join(status) == 0 &&
           (operator_redundancy(host) < 5 ||
            strstr((const char *)status->output.data, " unreachable ") == NULL);
}

static bool status_notes_repeat(void)
{
    struct os_process *status = operator_kvctl("%s", operator_status_command().of);
    (void)os_join(status);
    return strstr((const char *)status->output.data, "has started over") != NULL;
}

bool operator_await_return(void)
{
    struct host *host = hosts_any();
    const uint32_t machine = host->machine->number;
    if (operator_redundancy(host) < 3 || operator_redundancy(host) == UINT32_MAX) {
        return false;
    }
    leave(host);
    check_nodes_note_commits();
    /* A window of tiny chunks must still carry more than the clients write. */
    const uint64_t carries_us = world.chunk_bytes * OS_MS / 10;
    network.slow_us[machine] =
        os_spread(10 * OS_MS, carries_us < 200 * OS_MS ? carries_us : 200 * OS_MS);
    host_enable(host);
    for (uint64_t left = world.keeps_little ? os_between(1, 2) : 0; left > 0; left--) {
        interrupt_snapshot(host);
    }
    const uint64_t until = os.now + HEAL_US;
    const uint32_t overruns = world.overruns;
    while (!status_vouches_for(host)) {
        /* Follow the advice of log and status, which only a small --log-mib-max justifies. */
        if (world.log_bytes_max != 0 && world.overruns > overruns + 1 && status_notes_repeat()) {
            network.slow_us[machine] = 0;
        }
        if (os.now > until) {
            os_fail("liveness", "node %u does not catch up", (unsigned)host->node);
        }
        os_sleep(os_spread(OS_MS, OS_SECOND));
    }
    check_nodes_have_caught_up();
    if (world.overruns > overruns + 1 && network.slow_us[machine] == 0 && status_notes_repeat()) {
        os_fail("health", "status still notes a transfer that has ended");
    }
    network.slow_us[machine] = 0;
    operator_probe_without_one();
    return true;
}
