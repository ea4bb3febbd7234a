/* SPDX-License-Identifier: Apache-2.0 */
/* node_timers: all periodic work of the node, and the time of its next iteration.
 *
 * A timer runs in the first iteration in which its period has passed and its stage is due. The
 * first timer of a stage sets the stage's period, and the timers of a stage run in the table's
 * order. Periods are lower bounds, because timers do not wake an idle node (see node_deadline).
 *
 * Deadlines that follow from an event, such as a retry or the next checkpoint, belong to the module
 * that has set them. */
#include "multicast/node/auth/node_auth.h"
#include "multicast/node/membership/node_membership.h"
#include "multicast/node/node_loop.h"
#include "multicast/node/serve/node_serve.h"
#include "multicast/node/storage/node_storage.h"

#define MS(count) (UINT64_C(1000) * (count))

/* The node goes on with the map in its memory if the disk is full, and tries again after this. */
#define MAP_RETRY_US MS(100)

static void follow_map(struct node *node)
{
    if (!node_directory_follow(node)) {
        return;
    }
    if (!node_directory_flush(node)) {
        node->loop->stage_due[NODE_STAGE_MAP] = kv_instant_add(node->now, MAP_RETRY_US);
    }
    node_replicas_follow(node);
    node_directory_spread(node);
}

static void follow_auth(struct node *node)
{
    const enum node_security in_file = node_file_in_force(node)->security;
    node_serve_recall(node, node_auth_tick(node, in_file));
}

static void judge_load(struct node *node)
{
    const struct log_counters log = log_counters(node->log);
    struct node_load_counts counts = {.now = node->now,
                                      .slept_us = node->load.slept_us,
                                      .syncs = log.batches,
                                      .records = log.records};
    for (uint32_t i = 0; i < node->member_count; i++) {
        counts.reads += node->members[i].reads_served;
    }
    /* [multicast.md, rules 49 and 52] Without offers, an omitted ACK or a waiting PROPOSE would
     * delay all commands of the other group. */
    const bool has_offers = node_directory_wants_offers(node);
    node_load_judge(&node->load, &counts, has_offers ? node->settings.batch_records : 0);
    for (uint32_t i = 0; i < node->member_count; i++) {
        order_set_busy(node->members[i].order, node->load.busy);
    }
}

/* X(NAME, STAGE, period in microseconds, function) */
#define TIMER_MAP(X)                                                                               \
    /* A disk that takes 500 MB/s fills the usual reserve in this time. */                         \
    X(DISK_SPACE, DISK, MS(500), node_storage_tick)                                                \
    X(FILES, DISK, MS(500), node_files_tick)                                                       \
    X(MAP_FILE, DISK, MS(500), node_directory_keep_file)                                           \
    X(CLUSTER_MAP, MAP, MS(10), follow_map)                                                        \
    /* Raft hears of slow links several times in an election timeout. */                           \
    X(LINK_FLOWS, LINKS, MS(100), node_links_tick)                                                 \
    X(KEPT_LOG, LINKS, MS(100), node_keep_tick)                                                    \
    X(CATCH_UP, LINKS, MS(100), node_catch_up_tick)                                                \
    X(CLUSTER_FILE, LINKS, MS(100), node_links_read_files)                                         \
    X(AUTH, LINKS, MS(100), follow_auth)                                                           \
    X(QUEUE_LIMIT, LINKS, MS(100), node_limit_tick)                                                \
    X(BOOTSTRAP, PEERS, NODE_PEERS_TICK_US, node_bootstrap_tick)                                   \
    X(GONE_LEADERS, PEERS, NODE_PEERS_TICK_US, node_links_check_leaders)                           \
    X(KNOWN_LEADERS, PEERS, NODE_PEERS_TICK_US, node_problems_tick)                                \
    X(LEVEL, PEERS, NODE_PEERS_TICK_US, node_level_tick)                                           \
    X(HELLO, PEERS, NODE_HELLO_US, node_level_announce)                                            \
    X(GREETINGS, PEERS, NODE_PEERS_TICK_US, node_peers_tick)                                       \
    /* This timer takes time linear in the unfinished messages. */                                 \
    X(FAILED_GROUPS, PEERS, MS(50), node_pings_tell_failures)                                      \
    X(PINGS, PEERS, NODE_MESH_TICK_US, node_pings_tick)                                            \
    X(BALANCE, PEERS, NODE_BALANCE_TICK_US, node_balance_tick)                                     \
    X(SUSPENSIONS, PEERS, NODE_PEERS_TICK_US, node_suspension_tick)                                \
    X(PEER_RECORD, PEERS, NODE_PEERS_TICK_US, node_peers_save)                                     \
    X(QUEUE_DELAY, QUEUE, MS(1000), node_admission_end_second)                                     \
    X(DIGESTS, DIGESTS, NODE_COMPARE_US, node_digests_tick)                                        \
    X(LOAD, LOAD, NODE_LOAD_WINDOW_US, judge_load)

enum timer_name {
#define X(NAME, STAGE, period_us, tick) TIMER_##NAME,
    TIMER_MAP(X)
#undef X
        TIMERS
};

static_assert(TIMERS <= NODE_TIMERS_MAX, "each timer has a time in node_loop");

static const struct timer {
    enum node_stage stage;
    uint64_t period_us;
    void (*tick)(struct node *node);
} timers[TIMERS] = {
#define X(NAME, STAGE, period_us, tick) [TIMER_##NAME] = {NODE_STAGE_##STAGE, period_us, tick},
    TIMER_MAP(X)
#undef X
};

void node_timers_fire(struct node *node, enum node_stage stage)
{
    struct node_loop *loop = node->loop;
    const struct timer *first = NULL;
    for (uint32_t i = 0; i < TIMERS; i++) {
        const struct timer *timer = &timers[i];
        if (timer->stage != stage) {
            continue;
        }
        if (first == NULL) {
            first = timer;
        }
        KV_ASSERT(timer->period_us >= first->period_us);
        kv_instant *due = timer == first ? &loop->stage_due[stage] : &loop->timer_due[i];
        if (timer == first || kv_instant_reached(*due, node->now)) {
            *due = kv_instant_add(node->now, timer->period_us);
            timer->tick(node);
        }
    }
    KV_ASSERT(first != NULL);
}

kv_instant node_deadline(const struct node *node)
{
    kv_instant deadline = kv_instant_min(node->stop_by, node_watch_deadline(node));
    if (node_peers_want_ticks(node)) {
        deadline = kv_instant_min(deadline, node->loop->stage_due[NODE_STAGE_PEERS]);
    }
    deadline = kv_instant_min(deadline, after_gathering(node, node_sync_deadline(node)));
    deadline = kv_instant_min(deadline, node_admission_deadline(node));
    deadline = kv_instant_min(deadline, node_outbox_deadline(&node->outbox));
    for (uint32_t i = 0; i < node->member_count; i++) {
        const kv_instant ordering = after_gathering(node, order_deadline(node->members[i].order));
        deadline = kv_instant_min(deadline, ordering);
        deadline = kv_instant_min(deadline, application_deadline(&node->members[i]));
    }
    return deadline;
}
