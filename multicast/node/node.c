/* SPDX-License-Identifier: Apache-2.0 */
/* node: opening, recovery, the loop, and a graceful end.
 *
 * 1. Recovery reads the log once and hands each record to the core of its group, in order.
 * 2. The loop takes turns (node_turn.c) and sleeps between them.
 * 3. When told to stop, the node hands its leaderships over and ends as soon as it leads nothing, or after a bound. */
#include "multicast/node/node.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <time.h>

#include "multicast/file/resources.h"
#include "multicast/node/membership/node_identity.h"
#include "multicast/node/base/node_internal.h"
#include "multicast/wire/codec.h"

/* Longest time that a stopping node waits for others to take its leaderships over. */
#define STOP_US_MAX 3000000

/* The longest sleep: keeps counters and stop requests fresh without load. */
#define SLEEP_US_MAX 100000

/* What the configuration says is what the directory was made for: whoever opens a node has compared them. A disk without room for these few
 * bytes is no reason not to start: the next one tries again. */
static void keep_identity(struct node *node)
{
    struct node_identity found, made;
    struct node_error error = {{0}};
    enum status status = node_identity_read(node->settings.directory, &found, &error);
    if (status == STATUS_OK) {
        node->level.written = found.level;
        node->bootstrap.restore = found.restore;
    } else if (status == STATUS_NOT_FOUND) {
        node_identity_of(node->config, node->self, &made);
        status = node_identity_write(node->settings.directory, &made, &error);
    }
    if (status != STATUS_OK) {
        node_complain(node, NODE_WARN, "%s", error.text);
    }
}

static enum status open_log(struct node *node, struct node_error *error)
{
    struct log_settings settings = {
        .directory = node->settings.directory,
        .cluster = node->cluster,
        .node = node->self,
        .segment_bytes = node->settings.segment_bytes,
        .unsafe_no_sync = node->settings.unsafe_no_sync,
    };
    struct file_error log_error = {{0}};
    enum status status = log_open(&settings, &node->log, &log_error);
    if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text, "%s", log_error.text);
        return status;
    }
    if (log_warning(node->log)[0] != '\0') {
        node_complain(node, NODE_WARN, "%s", log_warning(node->log));
    }
    status = node_recover(node, error);
    if (status == STATUS_OK) {
        keep_identity(node);
    }
    return status;
}

static enum status open_net(struct node *node, struct node_error *error)
{
    enum status status = node_auth_decide(node, error);
    status = status == STATUS_OK ? node_links_open(node, error) : status;
    status = status == STATUS_OK ? node_auth_open(node, error) : status;
    if (status == STATUS_OK) {
        node_outbox_open(&node->outbox, node->net, node->cluster, node->self);
        node->outbox.patience_us = 2 * node->settings.company_us;
    }
    if (status == STATUS_OK && node->settings.level_max != 0) {
        node_peers_open(node);
        snprintf(error->text, sizeof error->text, "%s", node->failure_text.text);
        status = node->failure;
    }
    return status;
}

/* Whatever its write buffer, a node needs about this much for its queues, its connections and the
 * history of watches. And a buffer holds a few of the largest commands. */
#define FIXED_BYTES      (UINT64_C(96) * 1024 * 1024)
#define BUFFER_BYTES_MIN (UINT64_C(4) * KV_BODY_BYTES_MAX)

/* A node takes up to three times its buffer, and its files need some cache. */
static uint64_t buffer_within(uint64_t limit_bytes)
{
    if (limit_bytes == 0) {
        return UINT64_MAX;
    }
    const uint64_t spare = limit_bytes > FIXED_BYTES ? (limit_bytes - FIXED_BYTES) / 3 : 0;
    const uint64_t fitting = spare > BUFFER_BYTES_MIN ? spare : BUFFER_BYTES_MIN;
    return fitting < limit_bytes / 4 ? fitting : limit_bytes / 4;
}

/* An entry takes about as much again in changed rows, so these fill half of the limit. */
static uint64_t entries_within(const struct node_settings *settings, uint64_t limit_bytes)
{
    const uint64_t part = limit_bytes / 4;
    const uint64_t fitting = part > settings->memory_bytes ? part : settings->memory_bytes;
    return limit_bytes != 0 && fitting < settings->log_bytes_max ? fitting
                                                                 : settings->log_bytes_max;
}

static void report_resources(struct node *node)
{
    char limit[sizeof "18446744073709551615 MiB"] = "none";
    if (resources_memory_bytes() != 0) {
        snprintf(limit, sizeof limit, "%llu MiB",
                 (unsigned long long)(resources_memory_bytes() >> 20));
    }
    node_report(node, "cores %u, memory limit %s, write buffer %llu MiB", resources_cores(), limit,
                (unsigned long long)(node->settings.memory_bytes >> 20));
}

enum status node_open(const struct node_settings *settings, struct node **ret,
                      struct node_error *error)
{
    *ret = NULL;
    if (node_config_find(settings->config, settings->self) == NULL) {
        snprintf(error->text, sizeof error->text, "node %u is not in the cluster file",
                 (unsigned)settings->self.value);
        return STATUS_INVALID;
    }
    struct node *node = kv_alloc_zero(1, sizeof *node);
    node->settings = *settings;
    node->config = settings->config;
    node->self = settings->self;
    node->cluster = wire_cluster_id(kv_slice_of_text(node->config->name));
    node->now = node->started = node_clock();
    node->pings.mesh.self = node->self;
    node->pings.mesh.started = node->started;
    node->stop_by = KV_INSTANT_NEVER;
    node->level.in_force.number = WIRE_LEVEL_FIRST;
    node->peers.file = -1;
    if (node->settings.election_timeout_us == 0) {
        node->settings.election_timeout_us = NODE_ELECTION_TIMEOUT_US;
    }
    if (node->settings.log_bytes_max == 0) {
        node->settings.log_bytes_max = NODE_LOG_BYTES_MAX;
    }
    if (node->settings.checkpoint_bytes == 0) {
        node->settings.checkpoint_bytes = NODE_CHECKPOINT_BYTES;
    }
    if (node->settings.memory_bytes == 0) {
        const uint64_t period = node->settings.checkpoint_bytes;
        node->settings.memory_bytes =
            NODE_MEMORY_CHECKPOINTS *
            (period > NODE_CHECKPOINT_BYTES ? period : NODE_CHECKPOINT_BYTES);
        const uint64_t fitting = buffer_within(resources_memory_bytes());
        if (fitting < node->settings.memory_bytes) {
            node->settings.memory_bytes = fitting;
        }
    }
    node->entry_bytes_max = entries_within(&node->settings, resources_memory_bytes());
    if (node->settings.checkpoint_us == 0) {
        node->settings.checkpoint_us = NODE_CHECKPOINT_US;
    }
    if (node->settings.scrub_us == 0) {
        node->settings.scrub_us = NODE_SCRUB_US;
    }
    if (node->settings.backup_lease_us == 0) {
        node->settings.backup_lease_us = NODE_BACKUP_LEASE_US;
    }
    if (node->settings.segment_bytes == 0) {
        node->settings.segment_bytes = LOG_SEGMENT_BYTES;
    }
    if (node->settings.chunk_bytes == 0) {
        node->settings.chunk_bytes = KV_SNAPSHOT_CHUNK_BYTES_MAX;
    }
    if (node->settings.reserve_bytes == 0) {
        node->settings.reserve_bytes = NODE_RESERVE_BYTES;
    }
    if (node->settings.free_bytes == NULL) {
        node->settings.free_bytes = file_free_bytes;
    }
    node_admission_open(node);
    node_crew_open(node);
    enum status status = node_directory_open(node, error);
    status = status == STATUS_OK ? open_log(node, error) : status;
    if (status == STATUS_OK) {
        status = open_net(node, error);
    }
    if (status == STATUS_OK) {
        node_writer_open(node);
    }
    if (status != STATUS_OK) {
        node_close(&node);
        return status;
    }
    report_resources(node);
    struct log_counters counters = log_counters(node->log);
    node_report(node,
                "node %u of cluster %s serves at %s: %u groups, %llu records recovered in %llu ms",
                (unsigned)node->self.value, node->config->name, net_server_endpoint(node->net),
                node->member_count, (unsigned long long)counters.recovered,
                (unsigned long long)(node_clock().us - node->started.us) / 1000);
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (raft_is_blank(order_raft(node->members[i].order)) &&
            !node_is_suspended(&node->members[i].suspension)) {
            node_report(node,
                        "group %u: no local data; asking peers whether to bootstrap or rejoin",
                        (unsigned)node->members[i].group.value);
        }
    }
    *ret = node;
    return STATUS_OK;
}

static bool leads_anything(const struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct raft *raft = order_raft(node->members[i].order);
        if (raft_role(raft) == RAFT_LEADER && raft_config(raft)->count > 1) {
            return true;
        }
    }
    return false;
}

static void announce_stop(struct node *node)
{
    node->now = node_clock();
    node->pings.stop = WIRE_STOP_WAITS;
    node->pings.stop_since = node->now;
    node_crew_ignore_stop(node);
    if (node->settings.stop_wait_us > 0) {
        node_report(node,
                    "asked to stop: serving until every group has a majority without this node");
    }
}

static void begin_stop(struct node *node)
{
    node->pings.stop = WIRE_STOP_GOES;
    node->stop_by = kv_instant_add(node->now, STOP_US_MAX);
    node_report(node, "shutting down: transferring leadership");
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (raft_role(order_raft(member->order)) == RAFT_LEADER) {
            /* A refusal means that nobody can take over; the others will elect when this node is gone. */
            (void)node_balance_transfer(node, member, KV_NODE_NONE);
        }
    }
}

static bool is_readable(int fd)
{
    struct pollfd poll_fd = {.fd = fd, .events = POLLIN};
    return fd >= 0 && poll(&poll_fd, 1, 0) > 0;
}

/* After a turn that left no work. The turn may have synced, so this also reads the clock. */
static void keep_pace(struct node *node)
{
    const kv_instant until = node_pace_pause(&node->pace, node->now);
    node->now = node_clock();
    if (!kv_instant_reached(until, node->now)) {
        (void)nanosleep(&(struct timespec){.tv_nsec = (long)(until.us - node->now.us) * 1000},
                        NULL);
        node->now = node_clock();
    }
}

static void look_at_load(struct node *node)
{
    if (node->now.us - node->load.began.now.us < NODE_LOAD_WINDOW_US) {
        return;
    }
    const struct log_counters log = log_counters(node->log);
    struct node_load_counts counts = {.now = node->now,
                                      .slept_us = node->load.slept_us,
                                      .syncs = log.batches,
                                      .records = log.records,
                                      .proposals = node->load.proposals};
    for (uint32_t i = 0; i < node->member_count; i++) {
        counts.reads += node->members[i].reads_served;
    }
    node_load_judge(&node->load, &counts);
    for (uint32_t i = 0; i < node->member_count; i++) {
        order_set_busy(node->members[i].order, node->load.busy);
    }
}

/* The stop request ends a sleep, and is looked at every so many busy turns: a system call saved in each. */
#define STOP_LOOK_TURNS 64

enum status node_run(struct node *node, struct node_error *error)
{
    uint32_t turns = 0;
    for (;;) {
        bool busy = node_turn(node);
        if (node->failure != STATUS_OK) {
            snprintf(error->text, sizeof error->text, "%s", node->failure_text.text);
            return node->failure;
        }
        if (node->settings.observer != NULL) {
            node->settings.observer->turn(node->settings.observer, node, node->now);
        }
        const bool stopping = node->pings.stop != WIRE_STOP_NONE;
        if (node->pings.stop == WIRE_STOP_GOES &&
            (!leads_anything(node) || kv_instant_reached(node->stop_by, node->now))) {
            node_report(node, "stopped");
            return STATUS_OK;
        }
        const int stop_fd = stopping ? -1 : node->settings.stop_fd;
        bool stop = false;
        if (!busy) {
            keep_pace(node);
            kv_instant deadline = node_deadline(node);
            uint64_t sleep = deadline.us > node->now.us ? deadline.us - node->now.us : 0;
            stop = node_crew_sleep(node, node->pings.stop == WIRE_STOP_GOES,
                                   sleep < SLEEP_US_MAX ? sleep : SLEEP_US_MAX) &&
                   is_readable(stop_fd);
            const kv_instant woke = node_clock();
            node->load.slept_us += woke.us - node->now.us;
            node->now = woke;
        } else if (++turns % STOP_LOOK_TURNS == 0) {
            stop = is_readable(stop_fd);
        }
        look_at_load(node);
        if (stop) {
            announce_stop(node);
        }
        if (node->pings.stop == WIRE_STOP_WAITS && node_pings_may_stop(node)) {
            begin_stop(node);
        }
    }
}

void node_close(struct node **node)
{
    struct node *closed = *node;
    *node = NULL;
    if (closed == NULL) {
        return;
    }
    node_writer_close(closed);
    if (closed->log != NULL) {
        log_syncer_close(closed->log); /* it rings the bell */
    }
    node_peers_close(closed);
    const bool has_bell = closed->crew.workers != NULL;
    node_crew_close(closed);
    for (uint32_t i = 0; i < closed->member_count; i++) {
        node_member_close(&closed->members[i]);
    }
    if (has_bell) {
        close(closed->crew.bell_fd); /* threads of members ring it */
    }
    node_backup_files_close(&closed->backup_files);
    node_directory_close(&closed->directory);
    node_outbox_close(&closed->outbox);
    node_admission_close(&closed->admission);
    node_waiters_close(&closed->waiters);
    node_watches_close(&closed->watches);
    wire_frame_reader_close(&closed->reader);
    wire_frame_reader_close(&closed->relayed);
    wire_frame_writer_close(&closed->local);
    kv_buffer_close(&closed->record);
    kv_buffer_close(&closed->piece);
    net_server_close(&closed->net);
    node_auth_close(&closed->auth);
    log_browser_destroy(&closed->replay.browser);
    log_close(&closed->log);
    kv_free(closed);
}
