/* SPDX-License-Identifier: Apache-2.0 */
/* operator_actions: the commands of kvctl that change data, placement or rights, on the keys that
 * the clients are using, or on all keys. Most take only milliseconds, so a further client writes
 * briskly beside each. What they change goes into the history. */
#include <inttypes.h>
#include <string.h>

#include "client/balance/balance.h"
#include "client/format/exit_code.h"
#include "client/format/reserved.h"
#include "partition/kv/writers/kv_frozen.h"
#include "tests/sim/check_lives.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/workload.h"

#define ACTIONS_MAX 5
#define TIMEOUT_MS  4000

/* The brisk client begins with so many steps without a pause. Then its pauses grow. */
#define BRISK_STEPS 6

/* A plan needs a megabyte in each partition, so a byte counts as so many. */
#define BYTE_WEIGHT 4096

static struct {
    uint64_t since; /* when the operator last began something */
    uint32_t steps; /* taken since then */
    bool stops;
} brisk;

static bool has_acted;

static kv_bytes bytes_of(const char *text)
{
    return kv_bytes_of(text, strlen(text));
}

static int write_briskly(void *unused)
{
    (void)unused;
    kv_client *client = clients_open(TIMEOUT_MS);
    record_process(os.self);
    while (!brisk.stops) {
        workload_step_briskly(client);
        if (++brisk.steps > BRISK_STEPS) {
            (void)os_wait(&brisk, os.now + (os.now - brisk.since) / 2 + OS_MS);
        }
    }
    workload_read_tagged(client);
    kv_client_close(&client);
    return 0;
}

static void hurry(void)
{
    brisk.since = os.now;
    brisk.steps = 0;
    os_wake(&brisk, os.now);
}

/* Return whether the command has succeeded. */
static bool has_succeeded(struct os_process *kvctl)
{
    if (os_join(kvctl) == KVCTL_EXIT_USAGE) {
        os_fail("commands", "kvctl rejects a command line: %s", (const char *)kvctl->output.data);
    }
    return kvctl->exit_status == 0;
}

static bool try_once(struct world_text command)
{
    return has_succeeded(operator_kvctl("%s --timeout 10s", command.of));
}

static struct world_text any_tag(void)
{
    return world.procedures && os_one_in(2)
               ? world_format(PROCEDURES_TAG)
               : world_format(WORKLOAD_TAG, (unsigned)os_between(0, WORKLOAD_TAGS - 1));
}

static struct world_text any_prefix(void)
{
    const struct world_text some[] = {world_format("%u.", workload.era),
                                      world_format("%u.r", workload.era),
                                      any_tag(),
                                      {"account"},
                                      {"account0"},
                                      {"t"},
                                      {"many1"},
                                      {CHECK_LIVES_PREFIX}};
    return os_one_in(3) ? (struct world_text){""}
                        : some[os_between(0, sizeof some / sizeof some[0] - 1)];
}

/* ---- Placement ---- */

static struct world_text any_target(void)
{
    const kv_group_id group = {(uint16_t)os_between(0, hosts_map()->partitions)};
    return group.value == 0 || kv_group_set_has(hosts_map()->wanted.retired, group)
               ? world_format("--home")
               : world_format("--to %u", (unsigned)group.value);
}

static void move_prefix(void)
{
    struct world_text prefix = any_prefix();
    if (prefix.of[0] == '\0') { /* kvctl refuses to move all keys, so this takes many eras. */
        prefix.of[0] = world_format("%u", workload.era).of[0];
    }
    (void)try_once(world_format("move --prefix %s %s --yes", prefix.of, any_target().of));
}

OS_WRAP(kv_directory_hold_tagged, kv_status, (kv_client * client, uint32_t hold_ms),
        (client, hold_ms))
{
    os_count(COUNT_HOLDS);
    return __real_kv_directory_hold_tagged(client, hold_ms);
}

/* A hold is needed only if new tagged keys keep coming. */
OS_WRAP(kv_directory_tags, kv_status, (kv_client * client), (client))
{
    hurry();
    return __real_kv_directory_tags(client);
}

static void enable_tags(void)
{
    operator_insist("tags enable --yes");
}

/* A tag that stayed placed would forbid a later task to retire its partition. */
static void move_tag(void)
{
    const struct world_text tag = any_tag();
    operator_insist(world_format("move --tag %s %s --yes", tag.of, any_target().of).of);
    operator_insist(world_format("move --tag %s --home --yes", tag.of).of);
}

OS_WRAP(balance_plan, struct balance_outcome,
        (const struct balance_facts *facts, enum balance_by by, const struct wire_directory *map,
         struct wire_wanted *next),
        (facts, by, map, next))
{
    static struct balance_facts heavy;
    if (by != BALANCE_BY_SIZE) {
        return __real_balance_plan(facts, by, map, next);
    }
    heavy = *facts;
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        heavy.weights.of[slot].bytes *= BYTE_WEIGHT;
    }
    return __real_balance_plan(&heavy, by, map, next);
}

static void even_by_weight(void)
{
    static const char *const measures[] = {"size", "size", "both"};
    const uint64_t moves = hosts_map()->moves;
    (void)try_once(
        world_format("partition even --by %s --interval 1s", measures[os_between(0, 2)]));
    if (hosts_map()->moves > moves) {
        os_count(COUNT_WEIGHED_MOVES);
    }
}

static void change_setting(void)
{
    static const char *const modes[] = {"verify", "order", "turns", "auto"};
    static const char *const histories[] = {"--for 1h", "--for 1s", "--forget", "--off"};
    if (world.procedures) {
        (void)try_once(
            world_format("procedures mode " PROCEDURES_TAG " %s", modes[os_between(0, 3)]));
    }
    if (!world.with_history) { /* That option's historian changes its own setting. */
        (void)os_join(operator_kvctl("keep-history '' --yes %s", histories[os_between(0, 3)]));
    }
    (void)try_once(world_format("partition split %s", os_one_in(2) ? "on" : "off"));
}

/* ---- Freezing ---- */

/* A leader is about to order a new list. Writes that it admits now are ordered behind that. */
OS_WRAP(kv_frozen_drive, kv_instant,
        (void *state, const struct wire_directory *directory, kv_instant now,
         struct machine_maintenance *ret),
        (state, directory, now, ret))
{
    static uint64_t revision;
    if (directory != NULL && directory->wanted.freezes.revision > revision) {
        revision = directory->wanted.freezes.revision;
        hurry();
    }
    return __real_kv_frozen_drive(state, directory, now, ret);
}

/* Return the first page of the prefix, or NULL. */
static kv_result *scan(const char *prefix)
{
    kv_client *client = clients_open(TIMEOUT_MS);
    kv_result *page = NULL;
    if (kv_scan(client, bytes_of(prefix), bytes_of(world_format("%s\x7f", prefix).of), 0, &page) !=
        KV_OK) {
        kv_result_free(page);
        page = NULL;
    }
    kv_client_close(&client);
    return page;
}

/* Keys may expire in a freeze, but none may appear or change. */
static void check_unchanged(const kv_result *before, const kv_result *after)
{
    for (uint32_t i = 0, old = 0; i < kv_result_count(after); i++) {
        const kv_slice key = format_slice(kv_result_key(after, i));
        while (old < kv_result_count(before) &&
               kv_slice_compare(format_slice(kv_result_key(before, old)), key) < 0) {
            old++;
        }
        if (old == kv_result_count(before) && kv_result_more(before)) {
            break;
        }
        if (!kv_slice_equal(format_slice(kv_result_key(before, old)), key) ||
            !kv_slice_equal(format_slice(kv_result_value(before, old)),
                            format_slice(kv_result_value(after, i)))) {
            os_fail("freeze", "the frozen key '%.*s' has changed", (int)key.size,
                    (const char *)key.data);
        }
    }
    os_count(COUNT_FREEZES);
}

static void act_while_frozen(void);

static void freeze(void)
{
    const struct world_text prefix = any_prefix();
    const struct world_text command =
        world_format("freeze %s --yes", prefix.of[0] != '\0' ? prefix.of : "''");
    world.thawed = UINT64_MAX;
    operator_insist(world_format("%s%s", command.of, os_one_in(3) ? " --allow-deletes" : "").of);
    kv_result *before = scan(prefix.of);
    if (os_one_in(2)) {
        act_while_frozen();
    }
    os_sleep(os_spread(10 * OS_MS, 4 * OS_SECOND));
    kv_result *after = scan(prefix.of);
    if (before != NULL && after != NULL) {
        check_unchanged(before, after);
    }
    kv_result_free(before);
    kv_result_free(after);
    operator_insist(world_format("%s --off", command.of).of);
    world.thawed = record_moment();
}

/* Few writes are ordered just behind a freeze, so this repeats that moment. */
static void freeze_and_thaw(void)
{
    world.thawed = UINT64_MAX;
    for (uint64_t left = os_between(2, 10); left > 0; left--) {
        operator_insist("freeze '' --yes");
        operator_insist("freeze '' --off");
    }
    world.thawed = record_moment();
}

/* ---- Data ---- */

/* Run a command that gives these keys of an era a value, or deletes them if it is NULL. */
static void overwrite(struct world_text command, uint32_t era, const char *letters,
                      const kv_bytes *value)
{
    const uint64_t from = record_moment();
    for (const char *letter = letters; *letter != '\0'; letter++) {
        record_possible_write(bytes_of(world_format("%u.%c", era, *letter).of), value);
    }
    if (try_once(command)) {
        const uint64_t to = record_moment();
        for (const char *letter = letters; *letter != '\0'; letter++) {
            record_read(bytes_of(world_format("%u.%c", era, *letter).of), value, from, to);
        }
        os_count(COUNT_OVERWRITES);
    }
}

static void delete_prefix(void)
{
    workload.is_reset[workload.era] = true;
    overwrite(world_format("delete --prefix %u.%s", workload.era, os_one_in(2) ? " --atomic" : ""),
              workload.era, WORKLOAD_LETTERS, NULL);
}

static void import_rows(void)
{
    const struct world_text text = world_format("imported%" PRIu64 "x", record_moment());
    const kv_bytes value = bytes_of(text.of);
    const struct world_text rows =
        world_format("key,value\n%u.r,%s\n%u.s,%s\n", workload.era, text.of, workload.era, text.of);
    disk_put_bytes(world.machines[0].disk, "rows.csv", kv_slice_of_text(rows.of));
    overwrite(world_format("import rows.csv"), workload.era, "rs", &value);
}

/* Keep the history of all keys, and return an option that selects the changes from now on. Clocks
 * differ, so the time is that of a command which all partitions have ordered. */
static struct world_text begin_history(void)
{
    const kv_op everywhere = {KV_OP_DELETE_RANGE, .from = {"nothing", 7}, .to = {"nothinh", 7}};
    kv_result *result = NULL;
    operator_insist("keep-history '' --for 1h");
    kv_client *client = clients_open(HEAL_US / OS_MS);
    (void)kv_execute(client, &everywhere, &result);
    const uint64_t us = kv_result_timestamp(result) + 1;
    kv_result_free(result);
    kv_client_close(&client);
    return world_format("--since @%" PRIu64 ".%06" PRIu64, us / OS_SECOND, us % OS_SECOND);
}

static void undo(void)
{
    if (world.with_history) {
        return;
    }
    const struct world_text since = begin_history();
    const uint32_t era = workload.era;
    workload.is_reset[era] = true;
    hurry();
    os_sleep(os_spread(OS_MS, OS_SECOND));
    struct os_process *kvctl =
        operator_kvctl("undo --prefix %u. %s --yes --no-whole", era, since.of);
    record_undo(kvctl);
    (void)has_succeeded(kvctl);
}

static void break_lock_and_lease(void)
{
    for (enum record_grant grant = 0; grant < RECORD_GRANTS; grant++) {
        const kv_timestamp token = record_possible_end(grant);
        if (token.clock.value != 0) {
            (void)try_once(world_format("%s %" PRIu64 ".%u",
                                        grant == RECORD_LOCK ? "unlock" : "session end",
                                        token.clock.value, (unsigned)token.group.value));
        }
    }
}

void operator_delete_all_and_undo(void)
{
    if (!has_acted || world.with_history || os_one_in(2)) {
        return;
    }
    os_say("deletes all keys, and takes that back");
    const struct world_text since = begin_history();
    kv_client *client = clients_open(HEAL_US / OS_MS); /* kvctl refuses to delete all keys. */
    const kv_op delete_all = {KV_OP_DELETE_RANGE, .from = {" ", 1}, .to = {"~", 1}};
    if (kv_execute(client, &delete_all, NULL) == KV_OK) {
        os_count(COUNT_ALL_DELETED);
    }
    kv_client_close(&client);
    /* No undo brings back a key that had a lease. The last reads check all others. */
    operator_insist(world_format("undo --prefix '' --all %s --yes --no-whole", since.of).of);
}

/* ---- Rights ---- */

static void expect_write(uint32_t era, bool is_allowed)
{
    const struct world_text key = world_format("%u.r", era);
    const struct world_text text = world_format("granted%" PRIu64 "x", record_moment());
    const kv_bytes value = bytes_of(text.of);
    operator_settle();
    os_sleep(2 * OS_SECOND); /* A node that was paused has yet to hear of the change. */
    if (is_allowed) {
        record_possible_write(bytes_of(key.of), &value);
    }
    const int status =
        operator_run_as_user(world_format("put %s %s --timeout 30s", key.of, text.of).of);
    if (status != (is_allowed ? KVCTL_EXIT_OK : KVCTL_EXIT_AUTH)) {
        os_fail("rights", "a user's write that is %s ends with %d",
                is_allowed ? "allowed" : "forbidden", status);
    }
}

/* [GR1] No node has the procedure, so an allowed call changes nothing. */
static void expect_call(bool is_allowed)
{
    const int status = operator_run_as_user("call {granted} absent --timeout 30s");
    if (status != (is_allowed ? KVCTL_EXIT_NOT_FOUND : KVCTL_EXIT_AUTH)) {
        os_fail("rights", "a user's call that is %s ends with %d",
                is_allowed ? "allowed" : "forbidden", status);
    }
}

static void change_rights(void)
{
    if (!world.secure) {
        return;
    }
    const struct world_text user = world_format("user%" PRIu64, record_moment());
    const uint32_t era = workload.era;
    const struct world_text prefixes[] = {world_format("--prefix %u. --prefix {granted}", era),
                                          {"--all-keys"},
                                          {"--prefix account --prefix {other}"}};
    for (uint32_t i = 0; i < 2; i++) {
        const bool writes = !os_one_in(3);
        const uint64_t chosen = os_between(0, 2);
        const bool has_grant = os_one_in(2) && chosen != 1;
        operator_insist(world_format("user add %s --role %s %s %s", user.of,
                                     writes ? "writer" : "reader", prefixes[chosen].of,
                                     has_grant ? "--call absent" : "")
                            .of);
        world_certify(&world.machines[OS_MACHINES - 1], 0, user.of);
        expect_write(era, writes && chosen < 2);
        expect_call((writes || has_grant) && chosen < 2);
    }
    operator_insist(world_format("user rotate %s", user.of).of);
    expect_write(era, false);
}

/* ---- The task ---- */

static void add_partition(void)
{
    (void)operator_add_partition();
}

static const struct action {
    const char *name;
    void (*run)(void);
    uint32_t weight;
    bool in_freeze; /* the action may also run while keys are frozen */
} actions[] = {
    {"freezes", freeze, 4, false},
    {"freezes and thaws all keys", freeze_and_thaw, 4, false},
    {"moves a prefix", move_prefix, 2, true},
    {"enables tags", enable_tags, 2, true},
    {"moves a tag", move_tag, 2, true},
    {"evens the partitions by weight", even_by_weight, 3, true},
    {"adds a partition", add_partition, 1, true},
    {"changes settings", change_setting, 1, true},
    {"deletes a prefix", delete_prefix, 2, true},
    {"imports", import_rows, 1, true},
    {"undoes changes", undo, 2, false},
    {"breaks a lock and a lease", break_lock_and_lease, 1, true},
    {"changes rights", change_rights, 2, false},
};

static void act(bool is_frozen)
{
    const struct action *chosen = actions;
    uint64_t total = 0;
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        if (actions[i].in_freeze || !is_frozen) {
            total += actions[i].weight;
            chosen = os_between(1, total) <= actions[i].weight ? &actions[i] : chosen;
        }
    }
    faults_set(os_one_in(3) ? FAULTS_CALM : FAULTS_RAGE);
    os_sleep(os_spread(10 * OS_MS, OS_SECOND));
    os_say("%s", chosen->name);
    hurry();
    chosen->run();
}

static void act_while_frozen(void)
{
    act(/* is_frozen */ true);
}

bool operator_act_on_keys(void)
{
    operator_raise_level();
    has_acted = true;
    brisk.stops = false;
    hurry();
    struct os_process *client = os_spawn(&world.machines[0], "brisk client", write_briskly, NULL);
    world_identify(client);
    for (uint64_t left = os_between(2, ACTIONS_MAX); left > 0; left--) {
        act(/* is_frozen */ false);
    }
    brisk.stops = true;
    hurry();
    (void)os_join(client);
    return true;
}
