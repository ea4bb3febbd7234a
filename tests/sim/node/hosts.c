/* SPDX-License-Identifier: Apache-2.0 */
/* hosts: the real kvd on simulated machines, and the service manager that restarts it. */
#include <string.h>

#include "partition/placement/placement_prune.h"
#include "tests/support/node_layers.h"
#include "oracle/kvd/kvd.h"
#include "tests/sim/history/historian.h"
#include "tests/sim/node/bft.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/world.h"

/* Exit statuses of kvd. */
enum { EXIT_BAD_DATA = 65, EXIT_UNAVAILABLE = 69, EXIT_BAD_CONFIG = 78 };

#define RESTART_US_MAX (2 * OS_SECOND)

/* An iteration of the event loop takes at most this long, excluding its calls. */
#define ITERATION_US_MAX 100

/* Several times what a node takes to hand its leaderships over, even on a slow disk. */
#define STOP_US_MAX (120 * OS_SECOND)

/* From the smallest batch of the log to the most that one read takes. */
#define BATCH_GROWTH_MAX 512

static struct wire_directory newest_map;

/* The host on which a read was last seen waiting. This variable's address is a channel. */
static struct host *reader;

/* ---- Inside of kvd ---- */

struct host *hosts_own(void)
{
    const uint32_t number = os.self->machine->number;
    return number >= 1 && number <= WORLD_HOSTS ? &world.hosts[number - 1] : NULL;
}

/* kvd's options count in MiB and seconds, which a run would never reach. */
OS_WRAP(node_open, enum status,
        (const struct node_settings *settings, struct node **ret, struct node_error *error),
        (settings, ret, error))
{
    struct node_settings small = *settings;
    small.segment_bytes = world.segment_bytes;
    small.checkpoint_bytes = world.checkpoint_bytes;
    small.memory_bytes = 8 * world.checkpoint_bytes;
    small.checkpoint_us = world.checkpoint_us;
    small.reserve_bytes = world.reserve_bytes;
    small.chunk_bytes = world.chunk_bytes;
    small.log_bytes_max = world.log_bytes_max;
    small.scrub_us = 4 * world.checkpoint_us;
    small.batch_records = world.chunk_bytes % 4; /* A quarter of the worlds keep the default. */
    const enum status status = __real_node_open(&small, ret, error);
    hosts_own()->open = *ret;
    hosts_own()->has_served = hosts_own()->has_served || *ret != NULL;
    check_nodes_opened(hosts_own());
    return status;
}

/* A run has few keys with a tag, so a step removes only one of their outdated entries. */
OS_WRAP(placement_prune_rows, uint64_t,
        (const struct placement_prune *prune, const struct wire_command *command), (prune, command))
{
    const uint64_t rows = __real_placement_prune_rows(prune, command);
    return rows == PLACEMENT_PRUNE_ROWS ? 1 : rows;
}

OS_WRAP(node_close, void, (struct node * *node), (node))
{
    hosts_own()->open = NULL;
    __real_node_close(node);
}

OS_WRAP(node_turn, bool, (struct node * node), (node))
{
    os_sleep(os_jitter(1, ITERATION_US_MAX));
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        if (node_is_suspended(member)) {
            os_count(COUNT_SUSPENDED_TURNS);
        }
        /* A replica that goes on from its log alone may ask for its files at a later start. */
        const bool is_alone = member->storage->cut.last.value == 0 && !member->lost;
        static bool has_told;
        if (world.lacks_checkpoints && is_alone && !node_is_suspended(member) && !has_told) {
            has_told = true;
            os_trace("a replica runs from its log alone"); /* for the test sim.log_alone */
        }
        if (node_is_suspended(member) || is_alone) {
            hosts_own()->resumed.bits &= ~kv_group_set_of(member->group).bits;
        } else {
            hosts_own()->resumed.bits |= kv_group_set_of(member->group).bits;
        }
    }
    const bool busy = __real_node_turn(node);
    if (node->failure == STATUS_OK) {
        check_nodes_turned(hosts_own());
    }
    if (node_gather_waits(&node->gather)) {
        os_count(COUNT_GATHERING_TURNS);
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (node->members[i].serve->reads_running > 0) {
            reader = hosts_own();
            os_wake(&reader, os.now);
        }
    }
    return busy;
}

/* The history cannot show this fault, because every key was absent at first. */
OS_WRAP(node_on_client, void,
        (struct node * node, const struct net_route *route, const struct wire_message *message),
        (node, route, message))
{
    const bool stale =
        message->kind == WIRE_MESSAGE_REQUEST && message->as.request.mode == WIRE_REQUEST_STALE;
    const struct node_member *member = stale ? node_member_of(node, message->group) : NULL;
    const uint64_t served = member == NULL ? 0 : member->reads_served;
    __real_node_on_client(node, route, message);
    if (member != NULL && member->reads_served > served) {
        const uint64_t applied = order_delivered_index(member->order).value;
        if (applied == 0 || applied < raft_roll(order_raft(member->order))->admitted.value) {
            os_fail("stale", "a replica without a state answers a stale read");
        }
    }
}

OS_WRAP(node_writer_start, void,
        (struct node * node, struct node_member *member, enum node_job job), (node, member, job))
{
    __real_node_writer_start(node, member, job);
    if (job == NODE_JOB_WRITE && node->failure == STATUS_OK) {
        check_nodes_on_checkpoint(hosts_own(), member->group, member->storage->cut.point.index);
    }
}

/* A run writes too little for its log to cost more than a snapshot. So in some worlds each
 * checkpoint seems to be empty while the node decides what to keep. */
OS_WRAP(node_keep_tick, void, (struct node * node), (node))
{
    uint64_t free_bytes[KV_GROUPS_MAX] = {0};
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_compact *file = &node->members[i].storage->compact;
        free_bytes[i] = file->free_bytes;
        file->free_bytes = world.keeps_little ? file->file_bytes : file->free_bytes;
    }
    __real_node_keep_tick(node);
    for (uint32_t i = 0; i < node->member_count; i++) {
        node->members[i].storage->compact.free_bytes = free_bytes[i];
    }
}

/* Batches seem so large that a read of the kept log ends after a few. */
OS_WRAP(log_browse, enum status,
        (struct log_browser * browser, struct log_place place, struct log_batch *ret,
         struct file_error *error),
        (browser, place, ret, error))
{
    const enum status status = __real_log_browse(browser, place, ret, error);
    if (status == STATUS_OK && !world.transactions) {
        ret->bytes *= os_spread(1, BATCH_GROWTH_MAX);
        os_count(COUNT_KEPT_READS);
    }
    return status;
}

/* With --decisions the cores tell theirs, without the calls of the clock that would change the
 * run. */
OS_WRAP(node_set_debug, void, (struct node * node, bool on), (node, on))
{
    __real_node_set_debug(node, on || world.tells_decisions);
}

OS_WRAP(monitor_log, void, (enum node_severity severity, const char *message, void *fields),
        (severity, message, fields))
{
    if (severity == NODE_DEBUG) {
        os_trace("%s", message);
    }
    __real_monitor_log(severity, message, fields);
}

static void on_send(kv_slice frame)
{
    if (hosts_own() != NULL && hosts_own()->open != NULL) {
        check_nodes_on_send(hosts_own(), frame);
    }
}

/* Groups on one node make each other the same promises as groups on different nodes. */
OS_WRAP(node_outbox_take_local, bool,
        (struct node_outbox * outbox, bool synced, struct wire_frame_writer *ret),
        (outbox, synced, ret))
{
    const bool taken = __real_node_outbox_take_local(outbox, synced, ret);
    if (taken) {
        struct wire_frame_writer copy = *ret;
        copy.bytes = (struct kv_buffer){0};
        kv_buffer_append(&copy.bytes, ret->bytes.data, ret->bytes.size);
        on_send(wire_frame_finish(&copy));
        kv_buffer_close(&copy.bytes);
    }
    return taken;
}

/* For each node: its highest incarnation, and whether a later one was ever named lower. That takes
 * a new disk, a clock that went back, and no peer who remembers; an absent one may then accuse
 * it. */
static struct {
    uint64_t highest;
    bool went_back;
} incarnations[KV_NODES_MAX + 1];

OS_WRAP(node_peer_record_start, uint64_t, (struct node_peer_record * record, uint64_t at_least),
        (record, at_least))
{
    const uint64_t start = __real_node_peer_record_start(record, at_least);
    const uint16_t node = hosts_own()->node;
    if (start > incarnations[node].highest) {
        incarnations[node].highest = start;
    } else {
        incarnations[node].went_back = true;
    }
    return start;
}

/* Do what the manual advises if only some replicas have quarantined a batch. */
static int lift_quarantine(void *context)
{
    struct host *host = context;
    host_kill(host);
    disk_put(host->machine->disk, WORLD_DATA "/procedures/STRIKES", NULL);
    return 0;
}

/* Crashes and full disks never damage data, so they are no reason for an alarm. */
static void on_line(struct os_process *process, const char *line)
{
    struct host *host = process->owner;
    if (strstr(line, "procedures skip") != NULL) {
        if (world.transactions && host->starts > 2) { /* only a whole history can be checked */
            (void)os_spawn(&world.machines[0], "operator", lift_quarantine, host);
            return;
        }
        world_finish_after_kills(host, line);
    }
    if (strstr(line, "is an old copy") != NULL && incarnations[host->node].went_back) {
        world_finish_early();
    }
    if (strstr(line, " already received") != NULL && strstr(line, ", 0 already") == NULL) {
        os_count(COUNT_SNAPSHOT_RESUMED);
    }
    if (strstr(line, "that the log had not recorded") != NULL) {
        os_count(COUNT_SNAPSHOT_UNRECORDED);
    }
    world.overruns += strstr(line, "needs another snapshot") != NULL;
    if (strstr(line, "installed a snapshot") != NULL) {
        os_wake(&host->open, os.now);
    }
    /* The product recovers from these by another snapshot, which would hide a bug. */
    const bool may_be_torn = host->lost_power || host->machine->disk->errors > 0;
    if (strstr(line, "cannot read the kept log") != NULL ||
        (strstr(line, "discarded the snapshot") != NULL &&
         strstr(line, status_text(STATUS_CORRUPT)) != NULL && !may_be_torn)) {
        os_fail("transfer", "%s: %s", process->name, line);
    }
    if (strstr(line, "ALARM") != NULL && !world.mistaken && !host->suspect &&
        !(world.lacks_checkpoints && strstr(line, "ALARM: the checkpoint in") != NULL)) {
        os_fail("alarm", "%s: %s", process->name, line);
    }
}

static bool has_reason_to_exit(const struct host *host, const struct os_process *process)
{
    switch (process->exit_status) {
    case OS_KILLED:
        return true;
    case 0:
        return process->told_to_stop;
    case KV_EXIT_DISK:
        return host->machine->disk->errors > host->disk_errors;
    case EXIT_FAILURE: /* kvd could not open a new replica */
        return host->lacked_memory;
    case EXIT_UNAVAILABLE: /* kvd has reached nobody, */
    case EXIT_BAD_CONFIG:  /* or a node that has not heard of it yet */
        return host->join.of[0] != '\0';
    case EXIT_BAD_DATA:
        return world.mistaken || host->suspect || world.lacks_checkpoints;
    default:
        return false;
    }
}

static void note_map(const struct host *host)
{
    if (host->open != NULL && !host->suspect) {
        const struct wire_directory *copy = &host->open->membership->directory.copy;
        if (newest_map.founded == 0) {
            newest_map = *copy;
        }
        (void)wire_directory_merge(&newest_map, copy);
    }
}

void hosts_fail_exit(const struct os_process *process)
{
    const struct kv_buffer *output = &process->output;
    const char *line = memrchr(output->data, '\n', output->size > 0 ? output->size - 1 : 0);
    os_fail("exit", "%s exits with %d: %s", process->name, process->exit_status,
            line == NULL ? (const char *)output->data : line + 1);
}

static void on_kvd_exit(struct os_process *process)
{
    struct host *host = process->owner;
    if (!has_reason_to_exit(host, process)) {
        hosts_fail_exit(process);
    }
    os_say("%s exits with %d", process->name, process->exit_status);
    note_map(host);
    host->kvd = NULL;
    host->open = NULL;
    host->start_at = process->exit_status == EXIT_BAD_DATA
                         ? OS_NEVER
                         : os.now + os_spread(10 * OS_MS, RESTART_US_MAX);
    hosts_look();
}

/* ---- The service manager ---- */

const char *hosts_security(void)
{
    return world.secure ? "--security keys --identity " WORLD_KEY : "--security none";
}

static struct world_text draw_isolation(void)
{
    if (world.isolation == WORLD_ISOLATION_DEFAULT) {
        return world_format("%s", "");
    }
    const bool off = world.isolation == WORLD_ISOLATION_MIXED && os_one_in(2);
    return world_format(" --isolation %s --isolation-ms %u", off ? "off" : "on",
                        (unsigned)os_spread(2, 250));
}

/* Return the host's $KV_LEVEL_MAX as an entry of the environment, or NULL. */
static const char *level_limit(const struct host *host)
{
    static struct world_text base, without_tags;
    base = world_format("KV_LEVEL_MAX=%u", (unsigned)WIRE_LEVEL_BASE);
    without_tags = world_format("KV_LEVEL_MAX=%u", (unsigned)WIRE_LEVEL_FOUNDING - 1);
    return host->level_held ? base.of : host->lacks_tags ? without_tags.of : NULL;
}

static void start(struct host *host)
{
    const struct world_text from =
        host->join.of[0] == '\0'
            ? world_format("--config " WORLD_FILE)
            : world_format("--join %s --listen %s", host->join.of, host_address(host).of);
    const struct world_text line = world_format(
        "kvd %s --node %u --dir " WORLD_DATA " %s --monitor off --slow-ms 60000%s%s%s", from.of,
        (unsigned)host->node, hosts_security(),
        world.workers == 0 ? "" : world_format(" --workers %u", world.workers).of,
        world.procedures ? " --procedures " PROCEDURES_DIRECTORY : "", draw_isolation().of);
    host->machine->off = false;
    host->disk_errors = host->machine->disk->errors;
    host->lacked_memory = false;
    host->kvd =
        os_exec(host->machine, world_format("node %u", (unsigned)host->node).of, kvd_main, line.of);
    const char **variable = host->kvd->environment;
    if (os_between(1, 6) <= world.spreads_in_six) {
        *variable++ = "KV_SPREAD_LEADERS=1";
    }
    *variable = level_limit(host);
    host->starts++;
    host->kvd->owner = host;
    host->kvd->on_line = on_line;
    host->kvd->on_exit = on_kvd_exit;
}

static int manage(void *unused)
{
    (void)unused;
    for (;;) {
        uint64_t next = OS_NEVER;
        EACH_HOST(host)
        {
            if (!host->wanted || host->kvd != NULL || host->held_down > 0) {
                continue;
            }
            if (host->start_at <= os.now && world.bft) {
                bft_host_start(host);
            } else if (host->start_at <= os.now) {
                start(host);
            } else if (host->start_at < next) {
                next = host->start_at;
            }
        }
        (void)os_wait(world.hosts, next);
    }
    return 0;
}

void hosts_look(void)
{
    os_wake(world.hosts, os.now);
}

void hosts_begin(void)
{
    EACH_HOST(host)
    {
        host->machine = &world.machines[1 + host - world.hosts];
        host->machine->disk->on_durable = check_nodes_on_durable;
        host->machine->disk->context = host;
        procedures_install(host->machine->disk);
        procedures_draw_speed(host->machine);
    }
    network.on_send = on_send;
    (void)os_spawn(&world.machines[0], "manager", manage, NULL);
}

void host_enable(struct host *host)
{
    host->wanted = true;
    host->start_at = os.now + os_spread(OS_MS, 500 * OS_MS);
    hosts_look();
}

void host_disable(struct host *host, bool gracefully)
{
    struct os_process *kvd = host->kvd;
    host->wanted = false;
    if (kvd == NULL || !gracefully) {
        host_kill(host);
        return;
    }
    kvd->told_to_stop = true;
    os_wake(os_events_of(kvd), os.now);
    if (!os_wait(kvd, os.now + STOP_US_MAX)) {
        os_fail("liveness", "%s does not stop", kvd->name);
    }
}

void host_kill(struct host *host)
{
    if (host->kvd != NULL) {
        os_exit(host->kvd, OS_KILLED);
    }
}

void host_cut_power(struct host *host)
{
    if (host->wanted) { /* the operator may be working on a disabled host */
        host->machine->off = true;
        host->lost_power = true;
        host_kill(host);
        bft_kill_counter(host);
        disk_cut_power(host->machine->disk);
        host->machine->monotonic_base_us = os_spread(10 * OS_SECOND, 60 * OS_SECOND);
    }
}

struct host *hosts_await_waiting_read(uint64_t until)
{
    return os_wait(&reader, until) ? reader : NULL;
}

bool hosts_await_snapshot(const struct host *host, uint64_t until)
{
    return os_wait(&host->open, until);
}

void host_empty_disk(struct host *host)
{
    KV_ASSERT(host->kvd == NULL);
    os_say("empties the disk of machine %u", host->machine->number);
    disk_put(host->machine->disk, WORLD_DATA, NULL);
    world_certify(host->machine, host->node, NULL);
    host->has_served = false;
    memset(host->durable, 0, sizeof host->durable);
}

int host_run(struct host *host, const char *arguments)
{
    host->machine->off = false;
    return os_join(os_exec(host->machine, "kvd", kvd_main, world_format("kvd %s", arguments).of));
}

/* ---- Questions ---- */

struct world_text host_address(const struct host *host)
{
    return world_format("10.0.0.%u:7400", host->machine->number);
}

struct world_text hosts_addresses(void)
{
    struct world_text list = {""};
    EACH_HOST(host)
    {
        if (host->wanted) {
            list = world_format("%s%s%s", list.of, list.of[0] == '\0' ? "" : ",",
                                host_address(host).of);
        }
    }
    return list;
}

struct host *hosts_any(void)
{
    struct host *chosen = NULL;
    uint64_t count = 0;
    EACH_HOST(host)
    {
        chosen = host->wanted && os_one_in(++count) ? host : chosen;
    }
    return chosen;
}

uint32_t hosts_count(void)
{
    uint32_t count = 0;
    EACH_HOST(host)
    {
        count += host->wanted;
    }
    return count;
}

bool hosts_are_up(void)
{
    const struct wire_wanted *wanted = &hosts_map()->wanted;
    bool all = true;
    EACH_HOST(host)
    {
        /* A removed node may refuse to start. */
        const bool removed = wanted->nodes[host->node].state == WIRE_NODE_OUT;
        all = all && (!host->wanted || host->open != NULL || removed);
    }
    return all;
}

const struct wire_directory *hosts_map(void)
{
    EACH_HOST(host)
    {
        note_map(host);
    }
    return &newest_map;
}

void hosts_forget_cluster(void)
{
    memset(&newest_map, 0, sizeof newest_map);
    memset(incarnations, 0, sizeof incarnations);
    check_nodes_forget();
    historian_forget_cluster();
}
