/* SPDX-License-Identifier: Apache-2.0 */
/* node_sync: see the header. */
#include "multicast/node/base/node_sync.h"

#include "multicast/node/base/node_internal.h"

/* Below this, the two wake-ups of a thread cost writers more than the wait costs readers. */
#define SLOW_SYNC_US 1000

/* This limit applies instead while reads dominate, or the loop is busy (node_load.h). */
#define LOADED_SYNC_US 100

/* One sync has a weight of 1/SMOOTHING in the smoothed time, and counts up to SAMPLE_US_MAX. So a
 * single hiccup of a fast disk changes nothing. */
#define SMOOTHING     16
#define SAMPLE_US_MAX (8 * SLOW_SYNC_US)

/* A sync waits for this part of its usual time, so that one serves all groups of a command. */
#define COMPANY_PART 8

bool node_is_dirty(const struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (node->members[i].appended > node->members[i].durable) {
            return true;
        }
    }
    return false;
}

/* A stopping node does not wait on bell_fd, so it syncs on its own thread. */
bool node_sync_is_beside(const struct node *node)
{
    const uint64_t least_us = node->load.reading || node->load.busy ? LOADED_SYNC_US : SLOW_SYNC_US;
    return node->sync.running ||
           (node->sync.usual_us >= least_us && node->stop_by.us == KV_INSTANT_NEVER.us);
}

void node_sync_expect_more(struct node *node)
{
    if (node->sync.not_before.us == 0 && node_sync_is_beside(node)) {
        node->sync.not_before = kv_instant_add(node->now, node->sync.usual_us / COMPANY_PART);
    }
}

static void note_time(struct node *node, uint64_t took_us)
{
    const uint64_t sample_us = took_us < SAMPLE_US_MAX ? took_us : SAMPLE_US_MAX;
    node->sync.usual_us = (node->sync.usual_us * (SMOOTHING - 1) + sample_us) / SMOOTHING;
    node_meter_sync(node, took_us);
}

static bool check(struct node *node, enum status status, const struct file_error *error)
{
    if (status != STATUS_OK) {
        node_fail(node, status, "%s", error->text);
    }
    node->outbox.stamp.synced = log_synced(node->log);
    return node->failure == STATUS_OK;
}

bool node_sync_now(struct node *node)
{
    struct file_error error;
    const uint64_t batches = log_counters(node->log).batches;
    if (node->failure != STATUS_OK || !log_has_unsynced(node->log)) {
        return check(node, log_status(node->log, &error), &error);
    }
    const kv_instant began = node_clock();
    const enum status status = log_sync(node->log, &error);
    if (log_counters(node->log).batches != batches) {
        note_time(node, node_clock().us - began.us);
    }
    return check(node, status, &error);
}

/* [SY1] A sync covers exactly what was appended before it began. */
static void note_begin(struct node *node)
{
    node->sync.not_before = (kv_instant){0};
    for (uint32_t i = 0; i < node->member_count; i++) {
        node->members[i].syncing = node->members[i].appended;
    }
}

static kv_instant stuck_at(const struct node *node)
{
    return kv_instant_add(node->sync.began, node->settings.election_timeout_us / 2);
}

bool node_sync_collect(struct node *node)
{
    struct file_error error;
    /* [SY4] A long sync stops the heartbeats. */
    const bool must_wait =
        kv_instant_reached(stuck_at(node), node->now) || node->stop_by.us != KV_INSTANT_NEVER.us;
    if (!node->sync.running || !log_sync_has_ended(node->log, must_wait)) {
        return false;
    }
    node->sync.running = false;
    if (must_wait) {
        node->now = node->outbox.now = node_clock();
    }
    /* [SY3] Nothing leaves after a failed sync. */
    if (check(node, log_status(node->log, &error), &error)) {
        note_time(node, log_counters(node->log).last_sync_us);
        return true;
    }
    return false;
}

bool node_sync(struct node *node)
{
    struct file_error error;
    if (node->sync.running || node->failure != STATUS_OK) {
        return false;
    }
    if (!node_sync_is_beside(node) || !log_has_unsynced(node->log)) {
        note_begin(node);
        return node_sync_now(node);
    }
    if (kv_instant_reached(node->sync.not_before, node->now) && node_outbox_hold(&node->outbox)) {
        note_begin(node);
        node->sync.running = true;
        node->sync.began = node->now;
        (void)check(node, log_sync_begin(node->log, node->bell_fd, &error), &error);
    }
    return false;
}

kv_instant node_sync_deadline(const struct node *node)
{
    if (node->sync.running) {
        return log_is_syncing(node->log) ? stuck_at(node) : node->now;
    }
    return node_is_dirty(node) ? node->sync.not_before : KV_INSTANT_NEVER;
}
