/* SPDX-License-Identifier: Apache-2.0 */
/* node_limit: see the header. */
#include "multicast/node/serve/node_limit.h"

#include <sys/param.h>

#include "multicast/node/serve/serve_internal.h"

/* The loop is the limit if it computes for this part of the time, and else the disk is if it syncs
 * for this part. A loop that syncs does nothing else, so the two add up to the whole. */
#define CPU_PERCENT  55
#define SYNC_PERCENT 45

/* A sample adds VOTE, and every vote loses 1/FADING of its weight. */
#define VOTE   1024
#define FADING 16

static uint64_t idle_us_of(const struct node_limit_sample *sample)
{
    return sample->slept_us + (sample->syncs_beside ? 0 : sample->sync_us);
}

/* A node that neither computes nor syncs waits for other nodes or for its clients. */
enum node_limit node_limit_of(const struct node_limit_sample *sample)
{
    if (sample->awaits_lines) {
        return NODE_LIMIT_PROCEDURES;
    }
    if (sample->awaits_disk) {
        return NODE_LIMIT_DISK;
    }
    if (100 * idle_us_of(sample) <= (100 - CPU_PERCENT) * sample->period_us) {
        return NODE_LIMIT_CPU;
    }
    return 100 * sample->sync_us >= SYNC_PERCENT * sample->period_us ? NODE_LIMIT_DISK
                                                                     : NODE_LIMIT_LINKS;
}

static bool awaits_disk(const struct node *node)
{
    bool awaits = admit_figures(node->serve->admit).awaits_pages;
    for (uint32_t i = 0; i < node->member_count && !awaits; i++) {
        const struct node_member *member = &node->members[i];
        const uint16_t class_id = member->group.value;
        awaits = node->serve->queued->waiting[class_id] + node->serve->queued->held[class_id] > 0 &&
                 (node_checkpoint_slows_writes(node, member) ||
                  node_buffer_stops_execution(node, member) ||
                  member->slice.cold.value > order_delivered_index(member->order).value);
    }
    return awaits;
}

/* A slow sync spans several samples, so the one that runs counts too. */
static uint64_t sync_total_us(const struct node *node)
{
    const uint64_t running_us = node->sync.running ? node->now.us - node->sync.began.us : 0;
    return MAX(node->meter.sync_us + running_us, node->serve->limit.sync_us);
}

static void vote(struct node *node, struct node_limit_sample sample)
{
    struct node_limit_watch *watch = &node->serve->limit;
    const struct admit_lines_backlog lines = admit_lines_backlog(node->serve->admit, node->now);
    sample.awaits_disk = awaits_disk(node);
    sample.awaits_lines = 2 * lines.bytes > node->serve->queued->bytes;
    const enum node_limit limit = node_limit_of(&sample);
    for (uint32_t i = 0; i < NODE_LIMITS; i++) {
        watch->votes[i] -= watch->votes[i] / FADING;
    }
    watch->votes[limit] += VOTE;
    /* Behind calls that take seconds, some seconds see no wait end. */
    admit_note_delay(node->serve->admit, lines.waited_us);
}

/* Requests that wait for a lock or a pause would wait at any leader. */
static bool has_overload_queue(const struct node *node)
{
    bool has = false;
    for (uint32_t reason = 0; reason < ADMIT_REASONS; reason++) {
        has = has ||
              (admit_reasons[reason].is_overload && node->serve->queued->by_reason[reason] > 0);
    }
    return has;
}

void node_limit_tick(struct node *node)
{
    struct node_limit_watch *watch = &node->serve->limit;
    const struct node_limit_sample sample = {.period_us = node->now.us - watch->at.us,
                                             .slept_us = node->load.slept_us - watch->slept_us,
                                             .sync_us = sync_total_us(node) - watch->sync_us,
                                             .syncs_beside = node_sync_is_beside(node)};
    const bool is_congested = node->now.us < admit_figures(node->serve->admit).congested_until.us;
    if (node_admission_has_backlog(node) || is_congested) {
        vote(node, sample);
    }
    node_pings_note_load(node, idle_us_of(&sample), sample.period_us,
                         has_overload_queue(node) || is_congested);
    watch->at = node->now;
    watch->slept_us = node->load.slept_us;
    watch->sync_us = sync_total_us(node);
}

const char *node_limit_name(const struct node_limit_watch *watch)
{
    static const char *const names[NODE_LIMITS] = {"cpu", "disk", "links", "procedures"};
    uint32_t most = 0;
    for (uint32_t i = 1; i < NODE_LIMITS; i++) {
        most = watch->votes[i] > watch->votes[most] ? i : most;
    }
    return names[most];
}
