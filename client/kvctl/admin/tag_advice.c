/* SPDX-License-Identifier: Apache-2.0 */
/* tag_advice: see the header. */
#include "client/kvctl/admin/tag_advice.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/balance/stems.h"
#include "client/format/shown.h"
#include "client/survey/survey.h"
#include "partition/command/call.h"

/* [stems.h, ST2] A stem that follows the clock is recognised if it lasts about this long. */
#define PERIOD_US 200000

/* No node keeps an older sample. */
#define AGE_US_MAX 60e6

/* Each node gives at most this many samples, which bounds the work of the search. */
#define NODE_SAMPLES_MAX 1024

/* ---- Samples ---- */

struct samples {
    size_t count;
    struct stems_sample *of;
    uint8_t *names; /* The samples' keys point into this. */
    size_t names_size;
};

/* Decode a key into samples->names. The result is empty if the text is no key. */
static kv_slice read_key(struct samples *samples, const json_t *hex)
{
    const size_t size = json_string_length(hex) / 2;
    uint8_t *key = samples->names + samples->names_size;
    if (size > WIRE_TAG_BYTES_MAX) {
        return (kv_slice){0};
    }
    for (size_t i = 0; i < size; i++) {
        if (!format_hex_byte(json_string_value(hex) + 2 * i, &key[i])) {
            return (kv_slice){0};
        }
    }
    samples->names_size += size;
    return kv_slice_of(key, size);
}

static void read_sample(struct samples *samples, const json_t *json)
{
    const json_t *keys = json_object_get(json, "keys");
    const double age_us = survey_number(json, "age_us");
    struct stems_sample sample = {.weight = survey_number(json, "operations"),
                                  .count = (uint32_t)MIN(json_array_size(keys), STEMS_KEYS_MAX)};
    if (sample.weight <= 0 || age_us < 0 || age_us > AGE_US_MAX) {
        return;
    }
    sample.period = (uint64_t)(AGE_US_MAX - age_us) / PERIOD_US;
    for (uint32_t i = 0; i < sample.count; i++) {
        const json_t *partition = json_array_get(json_object_get(json, "partitions"), i);
        sample.keys[i] = read_key(samples, json_array_get(keys, i));
        sample.partitions[i] = (uint8_t)((uint64_t)json_integer_value(partition) % KV_GROUPS_MAX);
    }
    samples->of[samples->count++] = sample;
}

static int by_period(const void *a, const void *b)
{
    const struct stems_sample *first = a, *second = b;
    return (first->period > second->period) - (first->period < second->period);
}

static struct samples read_samples(const struct survey *survey)
{
    size_t most = 1;
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const json_t *all = json_object_get(survey->answers[node], "samples");
        most += MIN(json_array_size(all), NODE_SAMPLES_MAX);
    }
    struct samples samples = {.of = kv_alloc(most * sizeof *samples.of),
                              .names = kv_alloc(most * STEMS_KEYS_MAX * WIRE_TAG_BYTES_MAX)};
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const json_t *all = json_object_get(survey->answers[node], "samples");
        for (size_t i = 0; i < MIN(json_array_size(all), NODE_SAMPLES_MAX); i++) {
            read_sample(&samples, json_array_get(all, i));
        }
    }
    qsort(samples.of, samples.count, sizeof *samples.of, by_period);
    return samples;
}

/* ---- Words ---- */

__attribute__((format(printf, 2, 3))) static void add_line(struct kv_buffer *text,
                                                           const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    json_t *line = json_vsprintf(format, arguments);
    va_end(arguments);
    kv_buffer_append(text, "\n", 1);
    kv_buffer_append(text, json_string_value(line), json_string_length(line));
    json_decref(line);
}

/* Return these parts of a name as one string that a terminal does not obey. */
static json_t *shown(const kv_slice *parts, size_t count)
{
    struct kv_buffer name = {0}, text = {0};
    for (size_t i = 0; i < count; i++) {
        kv_buffer_append(&name, parts[i].data, parts[i].size);
    }
    format_show(KVCTL_SHOWN_EXACT, kv_bytes_of(name.data, name.size), &text);
    json_t *json = json_stringn((const char *)text.data, text.size);
    kv_buffer_close(&text);
    kv_buffer_close(&name);
    return json;
}

static json_t *pattern_json(const struct stems_pattern *pattern)
{
    const kv_slice key = pattern->key, stem = kv_slice_of(key.data, pattern->stem_size);
    const kv_slice name[] = {kv_slice_of(key.data, pattern->prefix_size), kv_slice_of_text("*"),
                             kv_slice_of(&pattern->separator, 1), kv_slice_of_text("...")};
    const kv_slice tagged[] = {kv_slice_of_text("{"), stem, kv_slice_of_text("}"),
                               kv_slice_of(key.data + stem.size, key.size - stem.size)};
    return json_pack("{so so so so sf}", "pattern", shown(name, sizeof name / sizeof *name), "stem",
                     shown(&stem, 1), "example", shown(&key, 1), "tagged",
                     shown(tagged, sizeof tagged / sizeof *tagged), "visits_saved", pattern->saved);
}

static json_t *describe(const struct stems_advice *advice, size_t samples, bool has_tags,
                        struct kv_buffer *ret_text)
{
    json_t *patterns = json_array();
    json_t *heavy = advice->heavy.stem_size > 0 ? pattern_json(&advice->heavy) : NULL;
    double visits = advice->visits;
    for (uint32_t i = 0; i < advice->count; i++) {
        json_t *pattern = pattern_json(&advice->patterns[i]);
        add_line(ret_text,
                 "give the keys %s a hash tag, as in %s for %s; a write of several keys would then "
                 "visit %.2f partitions instead of %.2f",
                 survey_word(pattern, "pattern"), survey_word(pattern, "tagged"),
                 survey_word(pattern, "example"), visits - advice->patterns[i].saved, visits);
        visits -= advice->patterns[i].saved;
        json_array_append_new(patterns, pattern);
    }
    if (samples < STEMS_SAMPLES_MIN) {
        add_line(ret_text, "no advice on hash tags: the last seconds had too few writes of several "
                           "keys");
    } else if (heavy != NULL) {
        add_line(ret_text,
                 "do not make a beginning such as %s a hash tag: it would put too much load on "
                 "one partition",
                 survey_word(heavy, "stem"));
    } else if (advice->count == 0) {
        add_line(ret_text, "hash tags would gain little: the keys of a write seldom have a common "
                           "beginning that could become one");
    }
    if (advice->count > 0 && !has_tags) {
        add_line(ret_text, "hash tags are off in this cluster, so first run 'kvctl tags enable'");
    }
    return json_pack("{sI sf sf so so?}", "samples", (json_int_t)samples, "visits", advice->visits,
                     "visits_after", visits, "patterns", patterns, "too_heavy", heavy);
}

json_t *kvctl_tag_advice(const struct kvctl_elastic *elastic, struct kv_buffer *ret_text)
{
    struct survey survey;
    kv_status status = survey_open(&survey, elastic->client, 0);
    if (status == KV_OK) {
        status = survey_ask(&survey, elastic->client, 0, json_pack("{ss}", "ask", "together"));
    }
    json_t *json;
    if (status == KV_OK) {
        const struct samples samples = read_samples(&survey);
        const struct stems_advice advice = stems_advise(samples.of, samples.count);
        json = describe(&advice, samples.count, elastic->directory.homes.tags, ret_text);
        kv_free(samples.names);
        kv_free(samples.of);
    } else {
        const char *why = "the nodes gave no samples; see 'kvctl status'";
        add_line(ret_text, "no advice on hash tags: %s", why);
        json = json_pack("{ss}", "error", why);
    }
    survey_close(&survey);
    return json;
}
