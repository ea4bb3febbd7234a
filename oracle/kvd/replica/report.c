/* SPDX-License-Identifier: Apache-2.0 */
/* report: the figures and notes that a replica's application adds to the node's status. */
#include <inttypes.h>
#include <string.h>

#include "multicast/base/note.h"
#include "multicast/base/problem.h"
#include "oracle/kvd/replica/application_internal.h"
#include "oracle/kvd/replica/obstacle.h"
#include "oracle/kvd/replica/state.h"
#include "partition/kv/calls/kv_results.h"
#include "partition/placement/placement_splits.h"

/* One note has the targets of this many buckets. kvctl relies on the number. */
#define NOTED_BUCKETS 512

struct node_application_status application_status(const void *state)
{
    const struct application *application = state;
    const struct kv_machine_views views = application->partition.ops == NULL
                                              ? (struct kv_machine_views){0}
                                              : kv_machine_views(&application->partition);
    const struct kv_result_counts results = application->partition.ops == NULL
                                                ? (struct kv_result_counts){0}
                                                : kv_machine_result_counts(&application->partition);
    const struct engine_sample rows = engine_rows_sample(application->engine);
    return (struct node_application_status){
        .rows_position = rows.position,
        .rows_digest = rows.digest,
        .bundled_puts = application->bundled_puts,
        .bundled_gets = application->bundled_gets,
        .held_results = results.held,
        .missed_results = results.missed,
        .answered_calls = application->first_queues.answered_reads,
        .deferred_calls = application->first_queues.deferred_reads,
        .views = views.count,
        .view_bytes = views.bytes,
        .view_idle_drops = views.idle_drops,
        .view_limit_drops = views.limit_drops,
        .digest = engine_digest(application->engine),
        .keys = engine_keys(application->engine),
        .sessions = engine_sessions(application->engine),
        .waiting = engine_unfinished(application->engine),
        .changed_bytes = engine_changed_bytes(application->engine),
        .held = application->oracle.ops == NULL ? 0 : oracle_machine_waiters(&application->oracle),
        .level = engine_level(application->engine),
        .backup_us =
            application->oracle.ops == NULL ? 0 : oracle_machine_backup_us(&application->oracle),
    };
}

/* [splits.md] "splits" has the number of split buckets, and the state of the cluster map to which
 * it belongs. "splits.FIRST" has '0' plus the target of each bucket from FIRST on. */
static void note_splits(const struct machine *oracle, struct kv_buffer *ret)
{
    const struct placement_splits *splits = oracle_machine_splits(oracle);
    const struct wire_directory *map = oracle_machine_directory(oracle);
    if (map == NULL || map->wanted.splits == WIRE_SPLITS_UNSET) {
        return;
    }
    node_note(ret, NOTE_SPLITS "=%u %" PRIu64 " %" PRIu64, splits->count, map->wanted.version,
              map->moves);
    for (uint32_t first = 0; first < KV_BUCKETS && splits->count > 0; first += NOTED_BUCKETS) {
        char targets[NOTED_BUCKETS + 1] = "";
        for (uint32_t i = 0; i < NOTED_BUCKETS; i++) {
            const struct placement_split *split = splits->of[first + i];
            targets[i] = (char)('0' + (split == NULL ? 0 : split->passage.to.value));
        }
        if (strspn(targets, "0") < NOTED_BUCKETS) {
            node_note(ret, NOTE_SPLIT_TARGETS "=%s", first, targets);
        }
    }
}

/* [history.md, H7] History yields to data on a full disk. */
static void note_history(const struct application *application, struct kv_buffer *ret)
{
    const struct machine *partition = &application->partition;
    if (partition->ops != NULL && kv_machine_has_stopped_history(partition)) {
        node_note(ret, NOTE_DISCARDING "=%u", (unsigned)application->group.value);
    }
    if (partition->ops == NULL || application->map == NULL ||
        application->map->wanted.histories.count == 0) {
        return;
    }
    if (kv_machine_has_dropped_history(partition)) {
        node_note(ret,
                  "%s=partition %u has dropped its history and records none, because the disk is "
                  "almost full; free twice the reserve",
                  problem_table[PROBLEM_HISTORY_DROPPED].note, (unsigned)application->group.value);
    } else if (kv_machine_has_short_history(partition)) {
        node_note(ret,
                  "%s=partition %u keeps a history for less than its age, because of its size "
                  "limit; see 'kvctl keep-history', and raise --max-mib",
                  problem_table[PROBLEM_HISTORY_SHORT].note, (unsigned)application->group.value);
    }
}

/* [mirror.md, MI9] A mirror waits for the calls on frozen tags. */
static void note_frozen_calls(const struct application *application, struct kv_buffer *ret)
{
    const uint32_t count =
        application->partition.ops == NULL ? 0 : kv_machine_frozen_calls(&application->partition);
    if (count > 0) {
        node_note(ret, NOTE_FROZEN_CALLS "=%u", (unsigned)application->group.value, count);
    }
}

void application_notes(void *state, const struct order_silence *silence, struct kv_buffer *ret)
{
    struct application *application = state;
    if (state_format(application->checkpoints) != 0) {
        node_note(ret, NOTE_FORMAT "=%u", (unsigned)application->group.value,
                  state_format(application->checkpoints));
    }
    note_history(application, ret);
    note_frozen_calls(application, ret);
    obstacle_note(application->engine, application->group, ret);
    obstacle_note_silence(application->engine, application->group, silence, &application->command,
                          ret);
    if (!kv_group_equal(application->group, KV_GROUP_ORACLE)) {
        const struct engine_pauses pauses = engine_pauses(application->engine);
        if (engine_outvoted(application->engine) > 0) {
            node_note(ret, NOTE_OUTVOTED "=%" PRIu64, (unsigned)application->group.value,
                      engine_outvoted(application->engine));
        }
        if (pauses.count > 0) {
            node_note(ret, NOTE_PAUSE "=%" PRIu64 " %" PRIu64, (unsigned)application->group.value,
                      pauses.median_us, pauses.longest_us);
            const struct kv_machine_migration work = kv_machine_migration(&application->partition);
            node_note(ret, NOTE_WALK "=%" PRIu64 " %" PRIu64 " %" PRIu64,
                      (unsigned)application->group.value, work.visited, work.given, work.splits);
        }
        return;
    }
    note_splits(&application->oracle, ret);
    if (oracle_machine_alarms(&application->oracle) > 0) {
        node_note(ret,
                  "%s=the oracle had to dispatch %" PRIu64 " commands again; each was executed "
                  "once, but please report this as a bug",
                  problem_table[PROBLEM_ORACLE_RETRIED].note,
                  oracle_machine_alarms(&application->oracle));
    }
    const struct oracle_rebalance told = oracle_machine_rebalance(&application->oracle);
    if (told.trials > 0 || told.moved > 0) {
        node_note(ret,
                  NOTE_REBALANCE "=%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
                                 " %" PRIu64 " %" PRIu64 " %" PRIu64,
                  told.trials, told.moved, told.moved_again, told.commands, told.crossing,
                  told.crossing_after, told.planned, told.retries);
    }
    if (told.verdict != WIRE_PLAN_IDLE) {
        node_note(ret, NOTE_PLANNER "=%u %u %u %u %u", (unsigned)told.verdict, told.effect.visits,
                  told.effect.visits_after, told.effect.peak, told.effect.peak_after);
    }
}
