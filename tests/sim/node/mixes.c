/* SPDX-License-Identifier: Apache-2.0 */
/* mixes: see the header. This plays the rounds, and aims the faults. */
#include "tests/sim/node/mixes.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/node/contenders.h"
#include "tests/sim/node/limits.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/os_children.h"
#include "tests/sim/node/scripts.h"
#include "tests/sim/node/transactions.h"

#define CLIENTS_MAX (WORLD_CLIENTS - 1)

/* A run has so many sets of features, one after the other, with so many rounds each. */
#define SETS       8
#define SET_ROUNDS 8

/* This outlasts every fault. */
#define TIMEOUT_MS 120000

/* This causes no election. */
#define LAG_US_MAX   (200 * OS_MS)

#define LEASE_TTL_MS (3600 * 1000)

/* The operator's unlock and the keys' last reads take so many operations of a round. */
#define LAST_READS (MIX_KEYS + 2)

/* Large values cost as much CPU time as a whole run, so only one in so many rounds has them. */
#define LARGE_ONE_IN (4 * SETS * SET_ROUNDS)

#define VALUE_MAX    99999

struct mix mix;

static struct {
    uint32_t client_count, busy_count;
    uint32_t player_count, uses_max; /* So many clients use up to so many features in a round. */
    enum { LAGS_NONE, LAGS_NODE, LAGS_CLIENT } lags;
    uint32_t number;    /* the round's; the clients wait for the next one */
    uint64_t faults;    /* kinds, as bits */
    unsigned forbidden; /* for the second client */
} run;

void mixes_draw_options(void)
{
    world.with_calls = world.with_calls || os_one_in(2);
    world.with_tags = world.with_tags || world.with_calls || os_one_in(4);
    world.with_bundles = world.with_bundles || os_one_in(3);
    world.with_history = world.with_history || os_one_in(6);
    world.splits = os_one_in(6);
}

/* The model needs the true time, and sessions that last. */
void mixes_draw_world(void)
{
    world.backups = world.level_held = world.clocks_differ = false;
    os_children.are_wanted = true;
    world.sessions_max = 0;
    world.log_bytes_max = 0;
    world.spreads_in_six = os_one_in(2) ? 6 : world.spreads_in_six;
    world.forgets_removals = os_one_in(2);
    if (os_one_in(2)) {
        limits_draw();
        mix.may_lose_changes = true;
    }
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        world.machines[i].wall_base_us = world.machines[0].wall_base_us + os_between(0, OS_MS);
        world.machines[i].rate_permille = 1000;
    }
}

/* ---- Faults ---- */

static kv_group_id any_group(void)
{
    return (kv_group_id){(uint16_t)os_between(0, world.partitions)};
}

static void kill_leader(void)
{
    struct host *host = operator_leader_of(any_group());
    if (host != NULL) {
        mix.may_lose_changes = true;
        host_kill(host);
    }
}

/* The node then loads commands that were open. */
static void restart_from_checkpoint(void)
{
    (void)os_join(operator_kvctl("checkpoint --timeout 1s"));
    mix.may_lose_changes = true;
    host_kill(hosts_any());
}

static void transfer_leader(void)
{
    (void)os_join(operator_kvctl("leader transfer %u --timeout 1s", (unsigned)any_group().value));
}

static void pause_leader(void)
{
    const struct host *host = operator_leader_of(any_group());
    struct os_process *kvd = host != NULL ? host->kvd : NULL;
    if (kvd != NULL) {
        kvd->paused = true;
        os_sleep(os_spread(mix.write_us, 3 * OS_SECOND + mix.write_us));
        kvd->paused = false;
    }
}

static void reset_connections(void)
{
    network_reset(os_one_in(2) ? hosts_any()->machine->number
                               : 1 + WORLD_HOSTS + (uint32_t)os_between(0, run.client_count - 1));
}

static const struct {
    const char *name;
    void (*strike)(void);
    uint32_t one_in; /* rounds */
} faults[] = {{"kills a leader", kill_leader, 24},
              {"restarts a node from a checkpoint", restart_from_checkpoint, 16},
              {"transfers a leadership", transfer_leader, 6},
              {"pauses a leader", pause_leader, 8},
              {"resets connections", reset_connections, 6},
              {"kills the Lua processes", os_children_kill, 8},
              {"may move a bucket", splits_maybe_move, 1}};

#define FAULTS (sizeof faults / sizeof faults[0])

/* A whole write then fits between the parts of one client's read; or a command that has ended at
 * one partition is still open at another. */
static void draw_lag(void)
{
    const struct host *leader = operator_leader_of(any_group());
    const uint64_t client = UINT64_C(1) << (1 + WORLD_HOSTS + os_between(0, run.player_count - 1));
    network.lag = (struct network_lag){0};
    if (leader != NULL && run.lags != LAGS_NONE) {
        network.lag =
            (struct network_lag){run.lags == LAGS_CLIENT ? client : host_bit(hosts_any()),
                                 MIN(os_between(mix.write_us / 2, 3 * mix.write_us), LAG_US_MAX),
                                 leader->machine->number};
    }
}

static void maybe_strike(void)
{
    for (size_t i = 0; i < FAULTS; i++) {
        if ((run.faults >> i & 1) != 0 && os_one_in(faults[i].one_in)) {
            os_sleep(os_between(1, mix.write_us));
            os_say("%s", faults[i].name);
            os.result->faults++;
            faults[i].strike();
            return;
        }
    }
}

/* ---- Rounds ---- */

static int play(void *unused)
{
    kv_client *client = clients_open(TIMEOUT_MS);
    const uint32_t place = os.self->machine->number - 1 - WORLD_HOSTS;
    (void)unused;
    for (uint32_t played = 0;; played++) {
        struct mix_client user = {client,
                                  .keeps_order = !mix_has(MIX_WITH_NO_ORDER) || os_one_in(2),
                                  .forbidden = place == 1 ? run.forbidden : 0};
        while (run.number == played) {
            (void)os_wait(&run.number, OS_NEVER);
        }
        (void)kv_client_keep_order(client, user.keeps_order);
        const bool waits = mix_has(MIX_WITH_WAITS) && !os_one_in(4);
        for (uint64_t left = os_between(1, run.uses_max) + 3 * waits;
             left > 0 && place < run.player_count; left--) {
            const uint32_t reserved = run.client_count * MIX_FEATURE_OPERATIONS_MAX + LAST_READS;
            if (waits) {
                mix_await_answers(&user);
            } else if (os_one_in(2)) {
                (void)kv_client_run(client, /* timeout_ms */ 0);
                os_sleep(os_between(1, mix.write_us));
            }
            if (mix.round.count + reserved <= MIX_OPERATIONS_MAX) {
                mix_use_feature(&user);
            }
        }
        mix_await_answers(&user);
        run.busy_count--;
        os_wake(&run.busy_count, os.now);
    }
    return 0;
}

static void trace_operation(const struct mix_operation *operation)
{
    static const char *const parts[] = {"", "if ", "else "};
    os_trace("operation %d, a %s from %" PRIu64 " to %" PRIu64 " after %" PRIx64 ": %s at %" PRIu64
             ", time %" PRId64 ", branch %d, TTL %" PRId64 ", lease %d",
             (int)(operation - mix.round.operations), operation->what, operation->began,
             operation->ended, operation->after,
             operation->ended == 0 ? "no end" : kv_status_name(operation->status),
             operation->timestamp, operation->time_ms, (int)operation->branch, operation->ttl_ms,
             operation->binds);
    for (uint32_t i = 0; i < operation->step_count; i++) {
        const struct mix_step *step = &operation->steps[i];
        const struct world_text answer =
            world_format(" -> %" PRId64 " until %" PRId64, step->answer, step->end_ms);
        os_trace("    %s%s %u..%u %" PRId64 " %" PRId64 "%s", parts[step->part],
                 mix_kind_name(step->kind), step->key, step->to, step->value, step->expected,
                 step->has_answer ? answer.of : "");
    }
}

void mix_trace_round(void)
{
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        const struct mix_key *known = &mix.known.keys[key];
        os_trace("key %u began as %" PRId64 " until %" PRId64 ", lease %u, version %" PRId64, key,
                 known->value, known->end_ms, known->is_leased, known->version);
    }
    for (uint32_t i = 0; i < mix.round.count; i++) {
        trace_operation(&mix.round.operations[i]);
    }
}

/* After these reads, every order that explains the round leads to the same visible state. Without
 * a timestamp, a key that is about to expire could pass for a deleted one. So they also write. */
static void read_all(struct mix_client *user)
{
    struct mix_operation *operation = mix_begin("last read");
    kv_step steps[2 * MIX_KEYS + 1] = {[2 * MIX_KEYS] = {KV_STEP_PUT, .key = {"~read", 5}}};
    kv_result *result = NULL;
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        steps[key] = (kv_step){KV_STEP_GET, .key = mix_name(key)};
        steps[MIX_KEYS + key] = (kv_step){KV_STEP_STAT, .key = mix_name(key)};
    }
    const kv_status status =
        kv_txn(user->client, NULL, 0, steps, 2 * MIX_KEYS + 1, NULL, 0, &result);
    mix_end(operation, status, result);
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        const kv_bytes version = kv_result_version(result, MIX_KEYS + key);
        mix_see_value(operation, key, mix_number(kv_result_value(result, key)));
        mix_see_stat(mix_add(operation, (struct mix_step){MIX_STAT, .key = key}), result,
                     MIX_KEYS + key);
        if (version.size == 0) {
            continue;
        }
        memcpy(mix.versions[key], version.data, KV_VERSION_BYTES);
        if (mix_has(MIX_WITH_LEASES)) {
            struct mix_operation *ttl = mix_begin("last TTL");
            (void)mix_add(ttl, (struct mix_step){MIX_TTL, .key = key});
            mix_submit(user, ttl, KV_OP_TTL);
        }
    }
    kv_result_free(result);
    mix_await_answers(user);
}

static void check_round(void)
{
    mix_trace_round();
    const struct search_result result = mix_search(&mix.round, &mix.known);
    sim_report_verdict(&os.result->report, SIM_JUDGE_SERIAL, result.verdict != SEARCH_GAVE_UP);
    if (result.verdict == SEARCH_IMPOSSIBLE) {
        os_fail("mix", "no order of round %u explains operation %u, a %s", run.number,
                result.unexplained, mix.round.operations[result.unexplained].what);
    }
    if (result.verdict == SEARCH_GAVE_UP) { /* The next round's first state is not known. */
        os_finish();
    }
    os.result->operations += mix.round.count;
    os_count(COUNT_MIX_ROUNDS);
}

static void await_status(kv_client *client, const kv_op *op, kv_status wanted)
{
    for (const uint64_t until = os.now + HEAL_US; kv_execute(client, op, NULL) != wanted;) {
        if (os.now > until) {
            os_fail("mix", "a lease was closed long ago, but a command does not end with %s",
                    kv_status_name(wanted));
        }
        os_sleep(mix.write_us);
    }
}

/* A lease ends in the partitions a little after it is closed. */
static void await_end_of_lease(kv_client *client)
{
    await_status(client, &(kv_op){KV_OP_PUT, .key = {"~", 1}, .session = mix.lease},
                 KV_SESSION_ENDED);
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        if (mix.known.keys[key].is_leased) {
            await_status(client, &(kv_op){KV_OP_GET, .key = mix_name(key)}, KV_NOT_FOUND);
            mix.known.keys[key] = (struct mix_key){0};
        }
    }
    mix.round.lease_closing = 0;
    mix.lease = (kv_token){0};
}

/* Open a lease if there is none, and keep the values short. */
static void prepare_round(struct mix_client *user)
{
    mix.round.count = mix.appends = 0;
    if (mix.round.lease_closing != 0) {
        await_end_of_lease(user->client);
    }
    if (mix_has(MIX_WITH_LEASES) && mix.lease.clock == 0 &&
        kv_session_open(user->client, LEASE_TTL_MS, &mix.lease) != KV_OK) {
        os_fail("client", "no lease begins: %s", kv_client_error(user->client));
    }
    struct mix_operation *operation = mix_begin("first write");
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        const int64_t value = mix.known.keys[key].value;
        if (value > VALUE_MAX || (value == 0 && os_one_in(3))) {
            (void)mix_add(operation,
                          (struct mix_step){MIX_PUT, .key = key, .value = mix_draw_value()});
        }
    }
    if (operation->step_count > 0) {
        mix_submit(user, operation, KV_OP_MPUT);
        mix_await_answers(user);
    }
}

static kv_token hold_lock(kv_client *client)
{
    kv_token token = {0};
    mix.held = (struct mix_step){os_one_in(2) ? MIX_LOCK : MIX_SHARE, .key = mix_draw_key(NULL)};
    const kv_bytes key = mix_name(mix.held.key);
    const kv_lock_options options = {LEASE_TTL_MS, .shared = mix.held.kind == MIX_SHARE};
    struct mix_operation *operation = mix_begin("lock for the round");
    (void)mix_add(operation, mix.held);
    operation->passes_locks = true;
    mix_end(operation, kv_lock(client, &key, 1, &options, &token), NULL);
    return token;
}

static void release_lock(kv_client *client, kv_token token)
{
    struct mix_operation *operation = mix_begin("unlock");
    (void)mix_add(operation, (struct mix_step){MIX_UNLOCK, .key = mix.held.key});
    operation->passes_locks = true;
    mix_end(operation, kv_unlock(client, token), NULL);
}

static void play_round(kv_client *client)
{
    struct mix_client user = {.client = client};
    const bool watches_at_once = os_one_in(2);
    prepare_round(&user);
    if (os_one_in(LARGE_ONE_IN)) {
        mix_use_large_values(client);
    }
    if (world.with_calls && os_one_in(2 * SETS * SET_ROUNDS)) {
        mix_abandon_call(&user);
    }
    const kv_token token = mix_has(MIX_WITH_HELD_LOCK) ? hold_lock(client) : (kv_token){0};
    draw_lag();
    run.busy_count = run.client_count;
    os_say("round %u begins", ++run.number);
    os_wake(&run.number, os.now);
    maybe_strike();
    while (run.busy_count > 0) {
        if (!watches_at_once || !mix_watch_for(mix.write_us)) {
            (void)os_wait(&run.busy_count, OS_NEVER);
        }
    }
    network.lag.us = 0;
    if (token.clock != 0) {
        release_lock(client, token);
    }
    read_all(&user);
    check_round();
    mix_watch_check();
}

/* Late frames of a client let a whole write fit between the parts of its read. Those of a node keep
 * commands unfinished. */
static void draw_spikes(void)
{
    const bool at_nodes = os_one_in(2);
    for (uint32_t i = 1; i < OS_MACHINES; i++) {
        const bool has_spikes = i <= WORLD_HOSTS ? at_nodes : os_one_in(3);
        network.spike_us[i] = has_spikes ? MIN(4 * mix.write_us, 100 * OS_MS) : 0;
    }
}

static void draw_set(void)
{
    const uint64_t options = os_between(0, (1 << MIX_OPTIONS) - 1);
    mix.options = (unsigned)(options & os_between(0, (1 << MIX_OPTIONS) - 1));
    mix.options |= (unsigned)os_one_in(3) << MIX_WITH_WAITS;
    /* A lock can halt the move of a divided tag, whose calls then wait. */
    const bool divides_tags = world.with_calls && (world.splits || limits_divide_tags());
    mix.options &= ~((unsigned)(os_one_in(2) || divides_tags) << MIX_WITH_HELD_LOCK);
    mix.hot_count = (uint32_t)os_between(1, 4);
    for (uint32_t i = 0; i < mix.hot_count; i++) {
        mix.hot[i] = (uint32_t)os_between(0, MIX_KEYS - 1);
    }
    run.player_count = (uint32_t)os_between(2, run.client_count);
    run.uses_max = (uint32_t)os_between(1, 3);
    run.lags = os_between(LAGS_NONE, LAGS_CLIENT);
    run.faults = os_between(0, (1 << FAULTS) - 1);
    os_say("options %x, faults %" PRIx64 ", %u hot keys", mix.options, run.faults, mix.hot_count);
    os_children.turn_us_max = os_spread(10, 2 * mix.write_us);
    draw_spikes();
    mix_draw_features();
}

/* That client's user may read only some of the keys. */
static void restrict_second_client(void)
{
    struct world_text line = {"user add lister --role reader"};
    run.forbidden = (unsigned)os_between(1, (1 << MIX_KEYS) - 2);
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        if ((run.forbidden >> key & 1) == 0) {
            line = world_format("%s --prefix %s", line.of, contenders_names[key]);
        }
    }
    operator_insist(line.of);
    world_certify(&world.machines[1 + WORLD_HOSTS + 1], 0, "lister");
}

void mixes_run(void)
{
    mix.write_us = transactions_write_us();
    run.client_count = (uint32_t)os_between(2, CLIENTS_MAX);
    operator_settle();
    operator_raise_level();
    if (world.spreads_in_six < 6 && os_one_in(2)) {
        operator_prefer_for_one_group();
    }
    splits_begin(contenders_names, MIX_KEYS);
    if (world.with_calls) {
        scripts_begin();
    }
    if (world.secure && run.client_count > 2) {
        restrict_second_client();
    }
    for (uint32_t i = 0; i < run.client_count; i++) {
        (void)transactions_spawn(i, play, NULL);
    }
    kv_client *client = clients_open(TIMEOUT_MS);
    mix_watch_begin(client);
    for (uint32_t round = 0; round < SETS * SET_ROUNDS; round++) {
        if (round % SET_ROUNDS == 0) {
            draw_set();
            mix_watch_draw(/* may_watch */ true);
        }
        play_round(client);
    }
    mix_watch_draw(/* may_watch */ false);
    kv_client_close(&client);
    operator_settle();
    os_children_end();
}
