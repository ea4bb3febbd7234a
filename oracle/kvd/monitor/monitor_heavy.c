/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_heavy: the keys and users with the most work at this node, from a ring of samples.
 *
 * A request is sampled with a probability in proportion to its work, and stands for all work since
 * the sample before. The distance between samples follows the load, so that the ring covers about
 * MONITOR_HEAVY_US. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "oracle/kvd/monitor/monitor_internal.h"

/* The distance is set again after so many samples. */
#define PERIOD_SAMPLES 32
#define PERIOD_US      (MONITOR_HEAVY_US / MONITOR_SAMPLES_MAX * PERIOD_SAMPLES)

/* So that a fall of the load does not leave the next sample far away. */
#define DISTANCE_MAX (UINT64_C(1) << 22)

#define ROWS_MAX     5

static void adapt(struct monitor_heavy *heavy, kv_instant now)
{
    const uint64_t took_us = now.us - heavy->period_at.us;
    if (heavy->count % PERIOD_SAMPLES != 0 && took_us < 2 * PERIOD_US) {
        return;
    }
    /* A burst raises the distance only to twice the work of its samples so far. Otherwise a few
     * large samples would decide the order. */
    const uint64_t distance =
        heavy->period_work / PERIOD_SAMPLES * PERIOD_US / MAX(took_us, PERIOD_US / 2);
    heavy->distance = distance < DISTANCE_MAX ? distance : DISTANCE_MAX;
    heavy->period_at = now;
    heavy->period_work = 0;
}

uint64_t monitor_sample(struct node_observer *self, const struct node_begun *given)
{
    struct monitor *monitor = (struct monitor *)self;
    struct monitor_heavy *heavy = &monitor->heavy;
    const kv_instant last = heavy->samples[(heavy->count - 1) % MONITOR_SAMPLES_MAX].at;
    /* The earlier load has ended. Half of the node's pause suffices, since `now` is a turn old. */
    if (monitor->now.us - last.us >= NODE_SAMPLE_PAUSE_US / 2) {
        heavy->distance = 0;
        heavy->period_work = 0;
        heavy->period_at = monitor->now;
    }
    struct monitor_sample *sample = &heavy->samples[heavy->count++ % MONITOR_SAMPLES_MAX];
    const uint64_t drawn = XXH3_64bits(&heavy->count, sizeof heavy->count);
    const struct wire_command *command = &monitor->command;
    const bool has_keys =
        wire_command_decode(given->body, &monitor->command) == STATUS_OK && command->key_count > 0;
    const kv_slice key =
        has_keys ? command->keys[(drawn >> 32) % command->key_count] : kv_slice_of_text("");
    *sample = (struct monitor_sample){.at = monitor->now,
                                      .work = given->work,
                                      .group = given->group,
                                      .user = given->user,
                                      .key_hash = XXH3_64bits(key.data, key.size),
                                      .key_size = (uint16_t)key.size};
    if (key.size > 0) {
        memcpy(sample->key, key.data,
               key.size < sizeof sample->key ? key.size : sizeof sample->key);
    }
    heavy->period_work += given->work;
    adapt(heavy, monitor->now);
    return (uint32_t)drawn % (2 * heavy->distance + 1); /* at random, or it could miss a pattern */
}

/* ---- Sums ---- */

struct sum {
    uint64_t name; /* a key's hash, or a user's number */
    uint64_t work;
    const struct monitor_sample *sample;
};

static int by_name(const void *a, const void *b)
{
    const struct sum *first = a;
    const struct sum *second = b;
    const int by_group = first->sample->group.value - second->sample->group.value;
    return by_group != 0 ? by_group : (first->name > second->name) - (first->name < second->name);
}

static int by_work(const void *a, const void *b)
{
    const struct sum *first = a;
    const struct sum *second = b;
    return (first->work < second->work) - (first->work > second->work);
}

/* Returns how many are left, heaviest first. */
static size_t add_up(struct sum *sums, size_t count)
{
    size_t distinct = 0;
    qsort(sums, count, sizeof *sums, by_name);
    for (size_t i = 0; i < count; i++) {
        if (distinct > 0 && by_name(&sums[distinct - 1], &sums[i]) == 0) {
            sums[distinct - 1].work += sums[i].work;
        } else {
            sums[distinct++] = sums[i];
        }
    }
    qsort(sums, distinct, sizeof *sums, by_work);
    return distinct;
}

static json_t *name_of(const struct node *node, const struct monitor_sample *sample, bool of_keys)
{
    const kv_slice user = node_user_name(node, sample->user);
    return of_keys ? monitor_key_json(sample->key, sizeof sample->key, sample->key_size)
                   : survey_text(user.data, user.size);
}

json_t *monitor_heavy_rows(const struct monitor *monitor, const struct node *node, bool of_keys)
{
    struct sum *sums = kv_alloc(MONITOR_SAMPLES_MAX * sizeof *sums);
    uint64_t of_group[KV_GROUPS_MAX] = {0};
    size_t count = 0;
    for (size_t i = 0; i < MONITOR_SAMPLES_MAX; i++) {
        const struct monitor_sample *sample = &monitor->heavy.samples[i];
        if (sample->work == 0 || monitor->now.us - sample->at.us > MONITOR_HEAVY_US) {
            continue;
        }
        of_group[sample->group.value] += sample->work;
        if (!of_keys || sample->key_size > 0) {
            sums[count++] =
                (struct sum){of_keys ? sample->key_hash : sample->user, sample->work, sample};
        }
    }
    count = add_up(sums, count);
    const uint64_t oldest_us =
        monitor->heavy.samples[monitor->heavy.count % MONITOR_SAMPLES_MAX].at.us;
    const uint64_t covered_us = monitor->now.us - oldest_us + 1;
    const double seconds =
        (double)(covered_us < MONITOR_HEAVY_US ? covered_us : MONITOR_HEAVY_US) / 1e6;
    json_t *rows = json_array();
    for (const struct sum *sum = sums; sum < sums + count && sum < sums + ROWS_MAX; sum++) {
        const uint16_t group = sum->sample->group.value;
        json_array_append_new(
            rows, json_pack("{so si sI sI}", of_keys ? "key" : "user",
                            name_of(node, sum->sample, of_keys), "group", group, "percent_of_group",
                            (json_int_t)(100 * sum->work / of_group[group]), "work_per_second",
                            (json_int_t)((double)sum->work / seconds)));
    }
    kv_free(sums);
    return rows;
}
