/* SPDX-License-Identifier: Apache-2.0 */
/* operator: see the header. The course of a run, routine tasks, and mistakes. */
#include "tests/sim/node/operator.h"

#include <stdarg.h>
#include <string.h>

#include "client/kvctl/commands.h"
#include "multicast/base/assert.h"
#include "multicast/config/node_init.h"
#include "tests/sim/gate/run.h"
#include "tests/sim/node/clocks.h"
#include "tests/sim/node/mixes.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/ordered.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/programs.h"
#include "tests/sim/node/provoked.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/splits.h"
#include "tests/sim/node/transactions.h"

#define TASKS_MAX 4

/* One plan in so many also acts on the clients' keys. */
#define ACTS_ONE_IN 3

/* Longer than links take to fail and groups to elect: status may be wrong until then. */
#define NOTICE_US (8 * OS_SECOND)

/* ---- kvctl ---- */

static int run_kvctl(int count, char **words)
{
    return (int)kvctl_main(count, words);
}

struct os_process *operator_kvctl(const char *format, ...)
{
    struct world_text command;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(command.of, sizeof command.of, format, arguments);
    va_end(arguments);
    command = world_format("kvctl %s --endpoints %s", command.of, hosts_addresses().of);
    struct os_process *kvctl = os_exec(&world.machines[0], "kvctl", run_kvctl, command.of);
    world_identify(kvctl);
    return kvctl;
}

/* The last lines of what a process has printed. */
static const char *tail_of(const struct os_process *process)
{
    const size_t most = 300;
    const struct kv_buffer *output = &process->output;
    return (const char *)output->data + (output->size > most ? output->size - most : 0);
}

static void repeat_until_done(const char *command, enum kvctl_exit done_before)
{
    const uint64_t began = os.now;
    const bool is_move = strncmp(command, "move ", strlen("move ")) == 0;
    faults_set(FAULTS_CALM);
    for (;; os_sleep(500 * OS_MS)) {
        struct os_process *kvctl = operator_kvctl("%s", command);
        if (os_join(kvctl) == 0 || kvctl->exit_status == (int)done_before) {
            return;
        }
        /* Beside steady locks, each part of a crowded bucket waits for a gap of its own. */
        if (os.now > (is_move ? splits_progress_at(began) : began) + HEAL_US) {
            os_fail("liveness", "all is repaired, but 'kvctl %s' exits with %d: %s", command,
                    kvctl->exit_status, tail_of(kvctl));
        }
        /* Follow the advice: once the change has ended, 'partition add' would begin another. */
        if (strstr(tail_of(kvctl), "run 'kvctl partition even'") != NULL) {
            command = "partition even --timeout 10s";
            operator_keeps_buckets = true;
        }
    }
}

void operator_insist_or(const char *command, enum kvctl_exit done_before)
{
    const struct world_text patient = world_format("%s --timeout 10s", command);
    if (os_join(operator_kvctl("%s", patient.of)) != 0) {
        repeat_until_done(patient.of, done_before);
    }
}

void operator_insist(const char *command)
{
    operator_insist_or(command, KVCTL_EXIT_OK);
}

struct world_text operator_status_command(void)
{
    const uint64_t timeout_us = OS_SECOND + world_travel_us();
    return world_format("status --timeout %ums", (unsigned)(timeout_us / OS_MS));
}

bool operator_sees_health(void)
{
    return os_join(operator_kvctl("%s", operator_status_command().of)) == 0;
}

void operator_await_health(void)
{
    for (uint64_t tries = os_between(1, 6); tries > 0; tries--) {
        os_sleep(os_spread(100 * OS_MS, 2 * OS_SECOND));
        if (operator_sees_health()) {
            return;
        }
    }
    repeat_until_done(operator_status_command().of, KVCTL_EXIT_OK);
}

void operator_settle(void)
{
    faults_set(FAULTS_CALM);
    const uint64_t until = os.now + HEAL_US;
    do { /* status may be 0 while a node is down that no group needs */
        os_sleep(500 * OS_MS);
        if (os.now > until) {
            os_fail("liveness", "all is repaired, but a node does not start");
        }
    } while (!hosts_are_up());
    repeat_until_done(operator_status_command().of, KVCTL_EXIT_OK);
}

/* ---- The cluster file ---- */

void operator_lay_out(uint32_t nodes, uint32_t replicas, uint32_t partitions)
{
    struct kv_buffer file = {0};
    KV_ASSERT(nodes > 0);
    FILE *text = open_memstream((char **)&file.data, &file.size);
    fprintf(text, "cluster: " WORLD_NAME "\npartitions: %u\nnodes:\n", partitions);
    for (uint32_t i = 0; i < nodes; i++) {
        fprintf(text, "  - {id: %u, endpoint: \"tcp://%s\"%s%s%s}\n", i + 1,
                host_address(&world.hosts[i]).of, world.zones ? ", zone: " : "",
                world.zones ? world_zone(&world.hosts[i]).of : "",
                world.labels == 0 ? "" : world_format(", machine: m%u", i % world.labels).of);
    }
    fputs("groups:\n", text);
    const uint32_t shared = nodes - replicas * (uint32_t)__builtin_popcountll(world.apart.bits);
    uint32_t taken = shared;
    for (uint32_t group = 0; group <= partitions; group++) {
        const bool apart = kv_group_set_has(world.apart, (kv_group_id){(uint16_t)group});
        fprintf(text, "  - {id: %u, members: [", group);
        for (uint32_t i = 0; i < replicas; i++) {
            fprintf(text, "%s%u", i == 0 ? "" : ", ", apart ? ++taken : (group + i) % shared + 1);
        }
        fputs("]}\n", text);
    }
    (void)fclose(text);
    EACH_HOST(host)
    {
        host->node = host < world.hosts + nodes ? (uint16_t)(1 + host - world.hosts) : 0;
        host->join.of[0] = '\0';
        if (host->node != 0) {
            host_empty_disk(host);
            disk_put_bytes(host->machine->disk, WORLD_FILE, kv_buffer_slice(&file));
        }
    }
}

uint32_t operator_redundancy(const struct host *host)
{
    const struct wire_directory *map = hosts_map();
    uint32_t least = UINT32_MAX;
    for (uint32_t g = 0; g < map->wanted.group_count; g++) {
        const struct wire_config *members = &map->members[g].config;
        if (wire_config_find(members, (kv_node_id){host->node}) != NULL && members->count < least) {
            least = members->count;
        }
    }
    return least;
}

/* ---- Routine ---- */

static bool let_faults_rage(void)
{
    pipeline_run(os.now + os_spread(2 * OS_SECOND, 16 * OS_SECOND));
    return true;
}

void operator_probe_without_one(void)
{
    struct host *host = hosts_any();
    if (operator_redundancy(host) < 3) {
        clients_probe();
        return;
    }
    os_say("kills node %u, which status has allowed", (unsigned)host->node);
    host->held_down++;
    host_kill(host);
    clients_probe();
    host->held_down--;
    hosts_look();
}

/* With some things broken: if status says healthy, everything has to work. */
static bool audit_health(void)
{
    os_sleep(os_spread(OS_SECOND, 4 * OS_SECOND));
    faults_set(FAULTS_FROZEN);
    os_sleep(NOTICE_US);
    if (operator_sees_health()) {
        operator_probe_without_one();
    }
    return true;
}

static bool restart_all(void)
{
    EACH_HOST(host)
    {
        if (host->wanted) {
            host_disable(host, true);
            if (os_one_in(4) && host->machine->disk->errors == 0 && host->has_served &&
                host_run(host, "check " WORLD_DATA) != 0) {
                os_fail("check", "kvd check finds fault with node %u", (unsigned)host->node);
            }
            host_enable(host);
            operator_await_health();
        }
    }
    return true;
}

void operator_raise_level(void)
{
    operator_insist("upgrade");
    EACH_HOST(host)
    {
        host->level_held = host->lacks_tags = false;
    }
}

/* Both ways of the manual to let the feature level rise. */
static void upgrade(void)
{
    if (os_one_in(2)) {
        EACH_HOST(host)
        {
            host->level_held = false;
        }
        (void)restart_all();
    }
    operator_raise_level();
}

static bool administer(void)
{
    const unsigned group = (unsigned)os_between(0, hosts_map()->partitions);
    const struct world_text commands[] = {
        world_format("leader transfer %u", group),
        world_format("workers %u", (unsigned)os_between(0, 3)),
        {"workers auto"},
        {"checkpoint"},
        {"compact"},
        {"rebalance on"},
        {"partition list"},
        {"locks"},
        {"session list"},
        {"doctor"},
        {"slow"},
        {"trace mput x 1 y 2"},
    };
    for (uint64_t left = os_between(1, 4); left > 0; left--) {
        const size_t chosen = os_between(0, sizeof commands / sizeof commands[0] - 1);
        (void)os_join(operator_kvctl("%s --timeout 5s", commands[chosen].of));
    }
    return true;
}

/* A command that a user runs on a machine of their own. */
static struct os_process *start_as_user(const char *command)
{
    const struct world_text line =
        world_format("kvctl %s --endpoints %s", command, hosts_addresses().of);
    struct os_process *kvctl =
        os_exec(&world.machines[OS_MACHINES - 1], "user", run_kvctl, line.of);
    world_identify(kvctl);
    return kvctl;
}

int operator_run_as_user(const char *command)
{
    return os_join(start_as_user(command));
}

/* Wait for `lock -q`, and return the command that releases its lock. */
static struct world_text unlock_of(struct os_process *kvctl)
{
    if (os_join(kvctl) != 0) {
        os_fail("rights", "a lock is not granted in a healthy cluster: %s", tail_of(kvctl));
    }
    const char *token = (const char *)kvctl->output.data;
    return world_format("unlock %.*s --timeout 30s", (int)strcspn(token, "\n"), token);
}

/* A user releases her own locks only. Returns how to release one that she has to wait for. */
static struct world_text try_locks(void)
{
    const struct world_text own = unlock_of(start_as_user("lock ann/1 -q --ttl 9m --timeout 30s"));
    const struct world_text other =
        unlock_of(operator_kvctl("lock ann/2 -q --ttl 9m --timeout 30s"));
    if (operator_run_as_user(other.of) == 0) {
        os_fail("rights", "a user releases the lock of another");
    }
    if (operator_run_as_user("locks --timeout 30s") != 0 || operator_run_as_user(own.of) != 0) {
        os_fail("rights", "a user cannot list or release her lock");
    }
    return other;
}

/* A user may do what was granted, nothing else, and nothing at all after being removed. */
static bool manage_user(void)
{
    if (!world.secure) {
        return false;
    }
    operator_insist("user add ann --role writer --prefix ann/");
    world_certify(&world.machines[OS_MACHINES - 1], 0, "ann");
    if (operator_run_as_user("mput ann/1 x bob/1 y") == 0 ||
        operator_run_as_user("checkpoint") == 0) {
        os_fail("rights", "a user exceeds her rights");
    }
    operator_settle();
    os_sleep(2 * OS_SECOND); /* a node that was paused has yet to hear of her */
    if (operator_run_as_user("put ann/1 x --timeout 30s") != 0 ||
        operator_run_as_user("scan --prefix ann/ --timeout 30s") != 0) {
        os_fail("rights", "a user is denied her rights");
    }
    const struct world_text unlock = try_locks();
    struct os_process *waiter =
        start_as_user(os_one_in(2) ? "lock ann/2 --timeout 9m" : "get ann/2 --timeout 9m");
    faults_set(FAULTS_RAGE);
    (void)os_join(operator_kvctl("user list"));
    const bool removed = os_join(operator_kvctl("user remove ann")) == 0;
    (void)os_join(operator_kvctl("audit"));
    operator_settle();
    if (removed && operator_run_as_user("get ann/1") == 0) {
        os_fail("rights", "a removed user still reads");
    }
    const uint64_t until = os.now + HEAL_US;
    if (removed && (os_join(waiter) == 0 || os.now > until)) {
        os_fail("rights", "a removed user goes on waiting: %s", tail_of(waiter));
    }
    os_exit(waiter, OS_KILLED);
    operator_insist_or(unlock.of, KVCTL_EXIT_CONDITION);
    return true;
}

/* ---- Mistakes: the last task of a run ---- */

/* A node that no other hears has no witness, and status may be 0 before a link is back. */
static void await_links(const struct host *witnessed)
{
    const uint32_t here = witnessed->machine->number;
    EACH_HOST(host)
    {
        const uint32_t there = host->machine->number;
        const uint64_t until = os.now + HEAL_US;
        while (host->wanted && host != witnessed &&
               !(network_connects(here, there) && network_connects(there, here))) {
            if (os.now > until) {
                os_fail("liveness", "machines %u and %u do not reconnect", here, there);
            }
            os_sleep(100 * OS_MS);
        }
    }
}

static bool use_old_copy(void)
{
    struct disk *shelf = disk_new(0);
    struct host *host = hosts_any();
    if (hosts_count() == 1) { /* nobody could notice */
        return false;
    }
    transactions_end_bursts();
    operator_settle();
    await_links(host);
    disk_put(shelf, WORLD_DATA, disk_find(host->machine->disk, WORLD_DATA));
    clients_probe(); /* other nodes do not remember the last moments */
    os_sleep(os_spread(OS_SECOND, 8 * OS_SECOND));
    host_disable(host, os_one_in(2));
    os_say("puts an old copy of its directory on node %u", (unsigned)host->node);
    world.mistaken = true;
    disk_put(host->machine->disk, WORLD_DATA, disk_find(shelf, WORLD_DATA));
    host_enable(host);
    return true;
}

static bool lose_needed_disk(void)
{
    struct host *host = hosts_any();
    operator_settle();
    if (operator_redundancy(host) >= 3 || hosts_count() == 1) {
        return false;
    }
    transactions_end_bursts();
    host_disable(host, false);
    world.mistaken = true;
    host_empty_disk(host);
    host_enable(host);
    return true;
}

/* The cluster may refuse service. If it calls itself healthy, it must have lost nothing. */
static void judge_mistake(void)
{
    os_sleep(2 * NOTICE_US);
    if (operator_sees_health()) {
        clients_finish();
        clients_verify(NULL);
    }
}

/* Most workloads soon make the partition's node talk to the oracle's, which then knows how far its
 * log has come. So this task runs without them, and loses only a plain put. */
static void roll_back_lone_replica(void)
{
    const kv_bytes key = kv_bytes_of("lone", 4);
    struct disk *shelf = disk_new(0);
    struct host *host = &world.hosts[1];
    operator_await_health();
    await_links(host);
    os_sleep(NOTICE_US);
    disk_put(shelf, WORLD_DATA, disk_find(host->machine->disk, WORLD_DATA));
    kv_client *client = clients_open(HEAL_US / OS_MS);
    if (kv_put(client, key, key) != KV_OK) {
        os_fail("health", "status says healthy, but a put fails: %s", kv_client_error(client));
    }
    os_sleep(NOTICE_US);
    host_disable(host, false);
    os_say("puts an old copy of its directory on node %u", (unsigned)host->node);
    world.mistaken = true;
    disk_put(host->machine->disk, WORLD_DATA, disk_find(shelf, WORLD_DATA));
    host_enable(host);
    os_sleep(2 * NOTICE_US);
    if (operator_sees_health() && kv_get(client, key, NULL) != KV_OK) {
        os_fail("health", "status says healthy, but an acknowledged put is lost");
    }
    kv_client_close(&client);
}

/* ---- A run ---- */

static const struct task {
    const char *name;
    bool (*run)(void);
    uint32_t weight;
} tasks[] = {
    {"lets faults rage", let_faults_rage, 4},
    {"audits health", audit_health, 3},
    {"lets a node come back", operator_await_return, 12},
    {"stops a partition", operator_stop_partition, 32},
    {"lets locks wait", operator_queue_for_locks, 8},
    {"cuts off a minority", operator_cut_off_minority, 6},
    {"prefers leaders", operator_prefer_leaders, 3},
    {"breaks a link", operator_break_link, 6},
    {"restarts all nodes", restart_all, 1},
    {"administers", administer, 2},
    {"manages a user", manage_user, 3},
    {"loses all checkpoints for a while", operator_lose_checkpoints, 4},
    {"replaces a disk", operator_replace_disk, 4},
    {"replaces a node", operator_replace_node, 2},
    {"replaces all nodes", operator_replace_all, 1},
    {"adds a node", operator_add_node, 2},
    {"removes a node", operator_remove_node, 2},
    {"changes the number of replicas", operator_change_replicas, 3},
    {"adds a partition", operator_add_partition, 5},
    {"rebalances", operator_rebalance, 2},
    {"retires a partition", operator_retire_partition, 2},
    {"takes a backup", operator_back_up, 1},
    {"restores a backup", operator_restore, 2},
    {"salvages", operator_salvage, 1},
    {"uses an old copy", use_old_copy, 2},
    {"loses a disk that a group needs", lose_needed_disk, 1},
};

static const struct task *draw_task(void)
{
    const struct task *chosen = tasks;
    uint64_t total = 0;
    for (const struct task *task = tasks; task < tasks + sizeof tasks / sizeof *tasks; task++) {
        if (world.catch_up && task->run == operator_await_return) {
            return task;
        }
        /* An old copy is hardest to notice where commands need no messages between nodes. */
        const bool telling =
            task->run == use_old_copy && world.replicas == 1 && world.partitions == 1;
        /* Only then can one node with a new disk found a group again on its own. */
        const bool risky = task->run == operator_change_replicas && world.replicas == 1;
        const bool needed =
            task->run == operator_break_link && world.need == WORLD_NEEDS_BROKEN_LINK;
        const uint64_t weight = (telling || needed ? 16 : risky ? 3 : 1) * (uint64_t)task->weight;
        total += weight;
        chosen = os_between(1, total) <= weight ? task : chosen;
    }
    return chosen;
}

/* A task that does not apply is replaced by a new draw. */
struct plan {
    uint64_t count;
    const struct task *tasks[TASKS_MAX + 2];
};

static void insert_task(struct plan *plan, uint64_t at, const struct task *task)
{
    for (uint64_t i = plan->count++; i > at; i--) {
        plan->tasks[i] = plan->tasks[i - 1];
    }
    plan->tasks[at] = task;
}

/* This task has a draw of its own, because it stands for a dozen commands. */
static void maybe_add_actions(struct plan *plan)
{
    static const struct task actions = {"acts on keys", operator_act_on_keys, 0};
    if (world.with_actions || (!world.catch_up && os_one_in(ACTS_ONE_IN))) {
        insert_task(plan, os_between(0, plan->count), &actions);
    }
}

/* Few worlds are fit for this task, so all of those have it. */
static void maybe_add_loans(struct plan *plan)
{
    static const struct task loans = {"queues borrowing calls", operator_queue_loans, 0};
    if (world.queues_loans) {
        insert_task(plan, os_between(0, plan->count), &loans);
    }
}

static struct plan draw_plan(void)
{
    struct plan plan = {.count = os_between(1, TASKS_MAX)};
    bool meets_need = world.needed_task == NULL;
    for (uint64_t i = 0; i < plan.count; i++) {
        plan.tasks[i] = draw_task();
    }
    maybe_add_actions(&plan);
    maybe_add_loans(&plan);
    for (uint64_t i = 0; i < plan.count; i++) {
        meets_need = meets_need || strcmp(plan.tasks[i]->name, world.needed_task) == 0;
    }
    if (!meets_need) {
        os_finish();
    }
    return plan;
}

static void carry_out(struct plan plan)
{
    for (uint64_t done = 0; done < plan.count && !world.mistaken;) {
        const struct task *task = plan.tasks[done];
        faults_set(FAULTS_RAGE);
        os_sleep(os_spread(100 * OS_MS, 2 * OS_SECOND));
        record_check(world.drift_permille); /* after a mistake or a salvage it may be too late */
        os_say("%s", task->name);
        if (task->run()) {
            done++;
        } else {
            plan.tasks[done] = draw_task();
        }
    }
}

/* Afterwards the cluster knows only what its checkpoints hold, which the final reads then judge. */
static void restart_from_checkpoints(void)
{
    (void)os_join(operator_kvctl("checkpoint --timeout 5s"));
    os_say("kills all nodes");
    EACH_HOST(host)
    {
        host_kill(host);
    }
    operator_settle();
}

static void start_first_nodes(void)
{
    for (uint32_t i = 0; i < world.nodes; i++) {
        world.hosts[i].level_held = world.level_held;
        world.hosts[i].lacks_tags = world.without_tags;
        host_enable(&world.hosts[i]);
    }
    if (world.without_tags) {
        operator_await_health();
        operator_raise_level();
    }
}

int operator_run(void *unused)
{
    const struct plan plan = draw_plan();
    (void)unused;
    hosts_begin();
    operator_lay_out(world.nodes, world.replicas, world.partitions);
    if (world.nodes == 1) { /* as `kvd init` does */
        struct disk *disk = world.hosts[0].machine->disk;
        disk_put(disk, WORLD_DATA, &(struct disk_file){.is_directory = true});
        disk_put_bytes(disk, WORLD_DATA "/" NODE_INIT_FILE, kv_slice_of_text(""));
    }
    start_first_nodes();
    if (world.need == WORLD_NEEDS_LONE_REPLICA) {
        roll_back_lone_replica();
        os_finish();
    }
    faults_begin();
    if (world.transactions) {
        world.mixes ? mixes_run() : world.ordered ? ordered_run() : transactions_run();
        os_finish();
    }
    if (world.provoked || world.clocks) {
        world.clocks ? clocks_run() : provoked_run();
        os_finish();
    }
    if (world.gateways) {
        gate_run();
        os_finish();
    }
    clients_begin();
    operator_await_health();
    (void)hosts_map(); /* a first copy: all nodes may be down when a task needs the map */
    if (world.level_held) {
        faults_set(FAULTS_RAGE);
        (void)let_faults_rage();
        upgrade();
    }
    if (world.procedures) {
        operator_insist("procedures use " PROCEDURES_FILE);
        if (os_one_in(2)) {
            static const char *const modes[] = {"verify", "verify", "verify", "order", "turns"};
            operator_insist(
                world_format("procedures mode " PROCEDURES_TAG " %s", modes[os_between(0, 4)]).of);
        } else {
            programs_maybe_load();
        }
        clients_allow_calls();
    }
    transactions_begin_bursts();
    carry_out(plan);
    if (world.mistaken) {
        judge_mistake();
    } else {
        transactions_end_bursts();
        operator_settle();
        if (hosts_map()->moves > 0 || os_one_in(8)) {
            restart_from_checkpoints();
        }
        clients_finish();
        operator_delete_all_and_undo();
        clients_verify(NULL);
        attempts_check();
    }
    os_finish();
}
