/* SPDX-License-Identifier: Apache-2.0 */
/* backups: see the header. */
#include "tests/sim/node/backups.h"

#include "tests/support/node_layers.h"
#include "oracle/kvd/replica/state.h"
#include "partition/backup/backup_chain.h"
#include "partition/backup/backup_file.h"
#include "partition/engine/engine_internal.h"
#include "partition/kv/kv_machine.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/transactions.h"

#define BACKUPS_MAX 12
#define WHOLE_FILE  "whole.kvb"

static struct {
    struct os_process *taker;
    bool ends;
    uint32_t count;      /* finished backups */
    uint64_t blocks_us;  /* kvctl's output blocks this long before each group */
    struct host *doomed; /* the host that is about to be restarted, or NULL */
} backups;

/* ---- Reading a backup ---- */

/* Load a partition as a restore does. */
static void read_partition(const struct backup_head *head, const struct backup_part *part,
                           kv_group_id group, struct serial_operation *operation)
{
    const struct machine machine = kv_machine_new(group, head->partitions - head->added);
    struct engine *engine = engine_new(group, machine, 0);
    const struct state_settings settings = {.group = group, .node = {1}, .map_bytes = 1U << 26U};
    const struct state_image_source source = {
        .path = WHOLE_FILE, .offset = part->offset, .bytes = part->bytes, .digest = part->digest};
    struct state *state = state_new(&settings, engine, machine);
    struct kv_buffer mark = {0};
    struct node_error error;
    if (state_open(state, "loaded", &mark, &error) != STATUS_OK ||
        state_prepare(state, &source) != STATUS_OK || state_adopt(state, &mark) != STATUS_OK ||
        engine_begin_anew(engine, head->cut, head->cut) != STATUS_OK) {
        os_fail("backup", "group %u cannot be restored", (unsigned)group.value);
    }
    transactions_read_engine(engine, operation);
    engine_destroy(&engine);
    state_close(&state);
    kv_buffer_close(&mark);
    disk_put(world.machines[0].disk, "loaded", NULL);
}

static void read_backup(const char *path, struct serial_operation *operation)
{
    struct backup_head head;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    if (backup_chain_expand(path, NULL, WHOLE_FILE, &(struct file_error){0}) != STATUS_OK ||
        backup_file_check(WHOLE_FILE, NULL, NULL, &head, parts, &error) != STATUS_OK) {
        os_fail("backup", "%s cannot be read", path);
    }
    for (kv_group_id group = {1}; group.value <= head.partitions; group.value++) {
        read_partition(&head, &parts[group.value], group, operation);
    }
    operation->reads = (1U << SERIAL_KEYS) - 1; /* the other keys are absent */
}

/* ---- Taking backups ---- */

static bool take_backup(void)
{
    const struct world_text path = world_format("%u.kvb", backups.count + 1);
    const struct world_text since = world_format(" --since %u.kvb", backups.count);
    const bool is_increment = backups.count > 0 && os_one_in(2);
    struct serial_operation operation = {.what = "backup", .began = record_moment()};
    if (os_join(operator_kvctl("backup %s%s", path.of, is_increment ? since.of : "")) != 0) {
        return false;
    }
    operation.ended = record_moment();
    read_backup(path.of, &operation);
    serial_add(&operation);
    backups.count++;
    os_count(COUNT_BACKUPS);
    return true;
}

static int take_backups(void *unused)
{
    (void)unused;
    while (!backups.ends && backups.count < BACKUPS_MAX) {
        os_sleep(os_spread(10 * OS_MS, 500 * OS_MS));
        if (os_one_in(2)) {
            hosts_any()->machine->wall_base_us += OS_SECOND;
        }
        (void)take_backup();
    }
    return 0;
}

OS_WRAP(backup_writer_begin, enum status,
        (struct backup_writer * writer, uint64_t bytes, uint64_t digest), (writer, bytes, digest))
{
    if (backups.blocks_us > 0) {
        os_sleep(backups.blocks_us);
    }
    return __real_backup_writer_begin(writer, bytes, digest);
}

/* ---- A restart between a marker and the rejection of a lock waiter (L10) ---- */

static bool has_undecided_waiter(const struct engine *engine)
{
    const struct engine_run *run = TAILQ_FIRST(&engine->waiting);
    while (run != NULL && (run->impatient_from.clock.value == 0 || run->inside_count == 0)) {
        run = TAILQ_NEXT(run, link);
    }
    return run != NULL;
}

static int restart_after_checkpoint(void *unused)
{
    (void)unused;
    os_sleep(os_between(8, 32) * backups.doomed->machine->disk->sync_us);
    if (!backups.ends) {
        host_kill(backups.doomed);
    }
    os_sleep(2 * OS_SECOND);
    backups.doomed = NULL;
    return 0;
}

OS_WRAP(engine_lock_defer_waiters, void, (struct engine * engine), (engine))
{
    struct host *host = hosts_own();
    __real_engine_lock_defer_waiters(engine);
    if (!world.backups || backups.doomed != NULL || host->open == NULL || engine->leads ||
        !has_undecided_waiter(engine)) {
        return;
    }
    backups.doomed = host;
    host->open->storage->hold_until = (kv_instant){0};
    node_member_of(host->open, engine->group)->storage->cut.wanted = true;
    (void)os_spawn(&world.machines[0], "restart", restart_after_checkpoint, NULL);
}

OS_WRAP(engine_lock_reload_waiters, void, (struct engine * engine, kv_timestamp serial),
        (engine, serial))
{
    __real_engine_lock_reload_waiters(engine, serial);
    if (hosts_own() != NULL && has_undecided_waiter(engine)) {
        os_count(COUNT_WAITERS_LOADED);
    }
}

void backups_begin(void)
{
    backups.taker = os_spawn(&world.machines[0], "backups", take_backups, NULL);
}

void backups_end(void)
{
    backups.ends = true;
    (void)os_join(backups.taker);
    operator_settle();
    if (os_one_in(8)) { /* the last partition is read after its first lease has run out */
        backups.blocks_us = NODE_BACKUP_LEASE_US * 9 / 8 / world.partitions;
        os_count(COUNT_SLOW_BACKUPS);
    }
    if (!take_backup()) {
        os_fail("backup", "the cluster is healthy, but a backup fails");
    }
}
