/* SPDX-License-Identifier: Apache-2.0 */
/* stems: see the header. */
#include "client/balance/stems.h"

#include <stdlib.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/ids.h"
#include "partition/command/call.h"

/* The usual ones come first, and so win a tie. */
static const char separators[] = ":/.|#_-";

/* A prefix is common if this share of the samples has it. A rarer one cannot save enough. */
#define COMMON_SHARE (STEMS_SAVING_MIN / 2)

/* Only this many prefixes of a key are counted, and this many common ones are tried. */
#define LEVELS_MAX   12
#define PREFIXES_MAX 64

#define TRIALS_MAX   (PREFIXES_MAX * (sizeof separators - 1))

/* A pattern saves about as much as the best one from this share of its saving on. */
#define TIE_SHARE 0.9

/* [ST2] A stem's share is judged in windows of whole periods, with at least this many samples. */
#define WINDOW_SAMPLES_MIN (STEMS_SAMPLES_MIN / 2)

/* A tag has the stem between two braces. */
#define STEM_BYTES_MAX (WIRE_TAG_BYTES_MAX - 2)

/* A prefix or a stem of one sample. `text` is the beginning of `key`. */
struct mention {
    kv_slice text, key;
    double weight;
};

struct search {
    struct stems_sample *samples; /* a copy, in which an advised pattern's keys are empty */
    size_t count;
    double weight;            /* the sum over all samples */
    struct mention *mentions; /* scratch, with room for every prefix of every key */
};

struct trial {
    struct stems_pattern pattern;
    size_t mean_stem_size;
};

/* ---- Stems ---- */

static bool can_get_tag(kv_slice key)
{
    return key.size > 0 && !wire_has_tag(key);
}

/* Return the key's stem, which is empty if the pattern does not apply. */
static kv_slice stem_of(const struct stems_pattern *pattern, kv_slice key)
{
    const size_t from = pattern->prefix_size;
    if (!can_get_tag(key) || key.size <= from ||
        (from > 0 && memcmp(key.data, pattern->key.data, from) != 0)) {
        return (kv_slice){0};
    }
    const uint8_t *end = memchr(key.data + from, pattern->separator, key.size - from);
    const size_t size = end == NULL ? key.size : (size_t)(end - key.data);
    const bool fits = size > from && size <= STEM_BYTES_MAX && memchr(key.data, '}', size) == NULL;
    return fits ? kv_slice_of(key.data, size) : (kv_slice){0};
}

static uint32_t visits_of(const uint8_t *partitions, uint32_t count)
{
    kv_group_set visited = {0};
    for (uint32_t i = 0; i < count; i++) {
        visited.bits |= kv_group_set_of((kv_group_id){partitions[i]}).bits;
    }
    return (uint32_t)kv_group_set_count(visited);
}

/* Give each key the partition of the first key with its stem. That is as random as a tag's home,
 * and a pattern which joins no keys then saves exactly nothing. Return the index of a key that has
 * joined another, or 0. */
static uint32_t join(const struct stems_pattern *pattern, const struct stems_sample *sample,
                     uint8_t ret_partitions[STEMS_KEYS_MAX])
{
    kv_slice stems[STEMS_KEYS_MAX];
    uint32_t joined = 0;
    for (uint32_t i = 0; i < sample->count; i++) {
        stems[i] = stem_of(pattern, sample->keys[i]);
        uint32_t first = stems[i].size == 0 ? i : 0;
        while (first < i && !kv_slice_equal(stems[first], stems[i])) {
            first++;
        }
        ret_partitions[i] = sample->partitions[first];
        joined = first < i ? i : joined;
    }
    return joined;
}

static struct trial try_pattern(const struct search *search, kv_slice prefix, char separator)
{
    struct stems_pattern pattern = {
        .key = prefix, .prefix_size = prefix.size, .separator = separator};
    size_t joins = 0, stem_bytes = 0;
    for (size_t s = 0; s < search->count; s++) {
        const struct stems_sample *sample = &search->samples[s];
        uint8_t after[STEMS_KEYS_MAX];
        const uint32_t joined = join(&pattern, sample, after);
        if (joined == 0) {
            continue;
        }
        const uint32_t saved =
            visits_of(sample->partitions, sample->count) - visits_of(after, sample->count);
        pattern.saved += saved * sample->weight / search->weight;
        pattern.key = sample->keys[joined];
        pattern.stem_size = stem_of(&pattern, pattern.key).size;
        stem_bytes += pattern.stem_size;
        joins++;
    }
    return (struct trial){pattern, joins == 0 ? 0 : stem_bytes / joins};
}

/* ---- Counting ---- */

/* Append a mention, unless the same sample, which began at `first`, has made it already. */
static size_t mention(struct mention *all, size_t first, size_t count, struct mention next)
{
    for (size_t i = first; i < count; i++) {
        if (kv_slice_equal(all[i].text, next.text)) {
            return count;
        }
    }
    all[count] = next;
    return count + 1;
}

static int by_text(const void *a, const void *b)
{
    return kv_slice_compare(((const struct mention *)a)->text, ((const struct mention *)b)->text);
}

static int by_weight(const void *a, const void *b)
{
    const struct mention *first = a, *second = b;
    const int order = (first->weight < second->weight) - (first->weight > second->weight);
    return order != 0 ? order : by_text(a, b);
}

/* Add up the mentions of each text, put the heaviest first, and return how many are left. */
static size_t add_up(struct mention *all, size_t count)
{
    size_t distinct = 0;
    qsort(all, count, sizeof *all, by_text);
    for (size_t i = 0; i < count; i++) {
        if (distinct > 0 && by_text(&all[distinct - 1], &all[i]) == 0) {
            all[distinct - 1].weight += all[i].weight;
        } else {
            all[distinct++] = all[i];
        }
    }
    qsort(all, distinct, sizeof *all, by_weight);
    return distinct;
}

static bool is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

/* A prefix is empty, or ends after a separator, or before a number. */
static bool ends_prefix(kv_slice key, size_t size)
{
    return size == 0 || memchr(separators, key.data[size - 1], sizeof separators - 1) != NULL ||
           (is_digit(key.data[size]) && !is_digit(key.data[size - 1]));
}

static size_t find_prefixes(const struct search *search, kv_slice ret[PREFIXES_MAX])
{
    size_t count = 0;
    for (size_t s = 0; s < search->count; s++) {
        const struct stems_sample *sample = &search->samples[s];
        const size_t first = count;
        for (uint32_t i = 0; i < sample->count; i++) {
            const kv_slice key = sample->keys[i];
            uint32_t levels = can_get_tag(key) ? LEVELS_MAX : 0;
            for (size_t size = 0; size < key.size && size < STEM_BYTES_MAX && levels > 0; size++) {
                if (ends_prefix(key, size)) {
                    const struct mention next = {kv_slice_of(key.data, size), key, sample->weight};
                    count = mention(search->mentions, first, count, next);
                    levels--;
                }
            }
        }
    }
    count = add_up(search->mentions, count);
    size_t common = 0;
    while (common < count && common < PREFIXES_MAX &&
           search->mentions[common].weight >= COMMON_SHARE * search->weight) {
        ret[common] = search->mentions[common].text;
        common++;
    }
    return common;
}

/* [ST2] Return whether the pattern has a heavy stem in most windows, or too few samples to tell. A
 * heavy stem becomes its example. */
static bool is_too_heavy(const struct search *search, struct stems_pattern *pattern,
                         bool *ret_has_heavy)
{
    struct mention heaviest = {0};
    size_t windows = 0, heavy_windows = 0, samples = 0, count = 0;
    double weight = 0;
    for (size_t s = 0; s < search->count; s++) {
        const struct stems_sample *sample = &search->samples[s];
        const size_t first = count;
        for (uint32_t i = 0; i < sample->count; i++) {
            const struct mention next = {stem_of(pattern, sample->keys[i]), sample->keys[i],
                                         sample->weight};
            count = next.text.size == 0 ? count : mention(search->mentions, first, count, next);
        }
        samples += count > first;
        weight += count > first ? sample->weight : 0;
        const bool ends_period = s + 1 == search->count || sample[1].period != sample->period;
        if (ends_period && samples >= WINDOW_SAMPLES_MIN) {
            (void)add_up(search->mentions, count);
            if (search->mentions[0].weight > STEMS_HEAVY_SHARE * weight) {
                heaviest = search->mentions[0];
                heavy_windows++;
            }
            windows++;
            samples = count = 0;
            weight = 0;
        }
    }
    *ret_has_heavy = windows > 0 && 2 * heavy_windows >= windows;
    if (*ret_has_heavy) {
        pattern->key = heaviest.key;
        pattern->stem_size = heaviest.text.size;
    }
    return *ret_has_heavy || windows == 0;
}

/* ---- The choice ---- */

/* Return whether `a` has the smaller tags, or else names fewer keys. */
static bool is_finer(const struct trial *a, const struct trial *b)
{
    return a->mean_stem_size != b->mean_stem_size ? a->mean_stem_size > b->mean_stem_size
                                                  : a->pattern.prefix_size > b->pattern.prefix_size;
}

/* [ST1] Return the pattern to prefer, or one that is all zero if there is none. */
static struct stems_pattern choose(const struct trial *trials, size_t count)
{
    double most = 0;
    for (size_t i = 0; i < count; i++) {
        most = trials[i].pattern.saved > most ? trials[i].pattern.saved : most;
    }
    const struct trial *best = NULL;
    for (size_t i = 0; i < count; i++) {
        if (trials[i].pattern.saved >= TIE_SHARE * most &&
            (best == NULL || is_finer(&trials[i], best))) {
            best = &trials[i];
        }
    }
    return best == NULL ? (struct stems_pattern){0} : best->pattern;
}

/* Return the next pattern to advise, and set *ret_heavy to the best one that ST2 rejects. */
static struct stems_pattern find_pattern(const struct search *search, double visits,
                                         struct stems_pattern *ret_heavy)
{
    struct trial *fit = kv_alloc(TRIALS_MAX * sizeof *fit);
    struct trial *heavy = kv_alloc(TRIALS_MAX * sizeof *heavy);
    size_t fit_count = 0, heavy_count = 0;
    kv_slice prefixes[PREFIXES_MAX];
    const size_t prefix_count = find_prefixes(search, prefixes);
    for (size_t p = 0; p < prefix_count; p++) {
        for (const char *separator = separators; *separator != '\0'; separator++) {
            struct trial trial = try_pattern(search, prefixes[p], *separator);
            bool has_heavy = false;
            if (trial.pattern.saved >= STEMS_SAVING_MIN * visits &&
                !is_too_heavy(search, &trial.pattern, &has_heavy)) {
                fit[fit_count++] = trial;
            } else if (has_heavy) {
                heavy[heavy_count++] = trial;
            }
        }
    }
    const struct stems_pattern chosen = choose(fit, fit_count);
    *ret_heavy = choose(heavy, heavy_count);
    kv_free(heavy);
    kv_free(fit);
    return chosen;
}

/* Let the samples be as if the pattern's keys had their tags. */
static void apply(const struct search *search, const struct stems_pattern *pattern)
{
    for (size_t s = 0; s < search->count; s++) {
        struct stems_sample *sample = &search->samples[s];
        uint8_t after[STEMS_KEYS_MAX];
        (void)join(pattern, sample, after);
        for (uint32_t i = 0; i < sample->count; i++) {
            sample->partitions[i] = after[i];
            if (stem_of(pattern, sample->keys[i]).size > 0) {
                sample->keys[i] = (kv_slice){0};
            }
        }
    }
}

struct stems_advice stems_advise(const struct stems_sample *samples, size_t count)
{
    struct stems_advice advice = {0};
    struct search search = {.count = count};
    size_t keys = 0;
    for (size_t s = 0; s < count; s++) {
        KV_ASSERT(samples[s].count <= STEMS_KEYS_MAX && samples[s].weight > 0);
        keys += samples[s].count;
        search.weight += samples[s].weight;
        advice.visits += visits_of(samples[s].partitions, samples[s].count) * samples[s].weight;
    }
    advice.visits = count == 0 ? 0 : advice.visits / search.weight;
    if (count < STEMS_SAMPLES_MIN || keys == 0) {
        return advice;
    }
    search.samples = memcpy(kv_alloc(count * sizeof *samples), samples, count * sizeof *samples);
    search.mentions = kv_alloc(keys * LEVELS_MAX * sizeof *search.mentions);
    while (advice.count < STEMS_PATTERNS_MAX) {
        const struct stems_pattern pattern = find_pattern(&search, advice.visits, &advice.heavy);
        if (pattern.stem_size == 0) {
            break;
        }
        advice.patterns[advice.count++] = pattern;
        apply(&search, &pattern);
    }
    kv_free(search.mentions);
    kv_free(search.samples);
    return advice;
}
