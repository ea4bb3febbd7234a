/* SPDX-License-Identifier: Apache-2.0 */
/* weighing_report: the notes on a plan, and the result of a dry run. */
#include "client/kvctl/admin/weighing.h"
#include "client/kvctl/health/inspect.h"
#include "multicast/base/assert.h"

#define MIB (1024.0 * 1024)

static const char *const measure_names[SPREAD_MEASURES] = {"size", "load"};

static void forecast(const struct kvctl_elastic *elastic, const struct wire_wanted *wanted,
                     struct balance_forecast ret[SPREAD_MEASURES])
{
    KV_ASSERT(elastic->weighing->phase == KVCTL_WEIGHED);
    for (enum spread_measure m = 0; m < SPREAD_MEASURES; m++) {
        balance_forecast(&elastic->weighing->facts, m, &elastic->directory, wanted, &ret[m]);
    }
}

/* Return the tag of the heaviest bucket, or NULL. */
static json_t *heaviest_tag(const struct kvctl_elastic *elastic,
                            const struct balance_forecast *measure)
{
    const struct wire_weight *weight = &elastic->weighing->facts.weights.of[measure->heaviest];
    return weight->tag_size == 0 ? NULL : survey_text(weight->tag, weight->tag_size);
}

static void tell_peak(const struct kvctl_elastic *elastic, const char *name,
                      const struct balance_forecast *measure)
{
    kvctl_note(elastic->options, "%s: the peak is %.2f times the mean now, and %.2f as planned",
               name, measure->peak_now, measure->peak_planned);
    if (measure->heaviest_level > 1) {
        json_t *tag = heaviest_tag(elastic, measure);
        kvctl_note(elastic->options,
                   "%s: no plan gets below %.2f, because %s%s in bucket %u %s that much", name,
                   measure->heaviest_level, tag != NULL ? "the tag " : "the keys",
                   tag != NULL ? json_string_value(tag) : "", measure->heaviest,
                   tag != NULL ? "has" : "have");
        json_decref(tag);
    }
}

static void tell_limits(const struct kvctl_elastic *elastic)
{
    const struct balance_outcome *outcome = &elastic->weighing->outcome;
    if (outcome->large_tags > 0) {
        kvctl_note(elastic->options,
                   "note: tags that would have to move in parts stay where they are (%u); to "
                   "include them, %sgive --by",
                   outcome->large_tags,
                   elastic->directory.wanted.splits == WIRE_SPLITS_ON
                       ? ""
                       : "run 'kvctl partition split on' and ");
    }
    if (outcome->is_full) {
        kvctl_note(elastic->options,
                   "note: only the sizes count, because a partition is nearly full");
    }
    if (outcome->has_zones) {
        kvctl_note(elastic->options, "note: tags stay in their zones; --by lifts that");
    }
}

static void tell_verdict(const struct kvctl_elastic *elastic, const struct balance_forecast *size,
                         bool is_by_number)
{
    const struct kvctl_options *options = elastic->options;
    const char *instead = is_by_number ? "spreading the buckets by number" : "no data moves";
    double leaving = 0;
    for (uint32_t group = 1; group < KV_GROUPS_MAX; group++) {
        leaving += size->leaving[group];
    }
    switch (elastic->weighing->outcome.verdict) {
    case BALANCE_PLANNED:
        kvctl_note(options, "the plan moves %.1f of %.1f MiB", leaving / MIB, size->total / MIB);
        return;
    case BALANCE_EVEN:
        kvctl_note(options, "%s, because no peak that %s is above %.2f", instead,
                   options->every_ms != 0 ? "has lasted" : "counts", BALANCE_PEAK_EVEN);
        return;
    case BALANCE_NO_GAIN:
        kvctl_note(options, "%s, because no plan lowers the peaks enough%s", instead,
                   kvctl_given(options, KVCTL_OPTION_BY)
                       ? ""
                       : "; --by also moves untagged keys, and '--by size' may gather the load");
        return;
    case BALANCE_UNTAGGED:
        kvctl_note(options, "%s, because no keys stay together by a hash tag; --by weighs any keys",
                   instead);
        return;
    case BALANCE_LIGHT:
        kvctl_note(options, "%s, because there is too little to weigh", instead);
        return;
    case BALANCE_ZONES:
        kvctl_note(options, "%s, because the partitions differ in their zones; --by weighs anyway",
                   instead);
        return;
    }
}

void kvctl_tell_outcome(const struct kvctl_elastic *elastic, const struct wire_wanted *wanted,
                        bool is_by_number)
{
    const struct kvctl_weighing *weighing = elastic->weighing;
    const enum balance_verdict verdict = weighing->outcome.verdict;
    struct balance_forecast measures[SPREAD_MEASURES];
    forecast(elastic, wanted, measures);
    if (weighing->why_no_load != NULL) {
        kvctl_note(elastic->options, "note: %s, because %s",
                   weighing->outcome.has_load ? "only the load of earlier rounds counts"
                                              : "the load does not count",
                   weighing->why_no_load);
    }
    for (enum spread_measure m = 0; m < SPREAD_MEASURES && verdict != BALANCE_LIGHT; m++) {
        if (measures[m].total > 0) {
            tell_peak(elastic, measure_names[m], &measures[m]);
        }
    }
    if (verdict == BALANCE_PLANNED || verdict == BALANCE_NO_GAIN) {
        tell_limits(elastic);
    }
    tell_verdict(elastic, &measures[SPREAD_SIZE], is_by_number);
}

static json_t *row_of(const struct balance_forecast measures[SPREAD_MEASURES], uint32_t partition)
{
    const struct balance_forecast *size = &measures[SPREAD_SIZE];
    const struct balance_forecast *load = &measures[SPREAD_LOAD];
    json_t *row = json_pack("{si sI sI sI}", "partition", partition, "size_bytes",
                            (json_int_t)size->now[partition], "planned_size_bytes",
                            (json_int_t)size->planned[partition], "leaving_bytes",
                            (json_int_t)size->leaving[partition]);
    if (load->total > 0) {
        json_object_update_new(
            row, json_pack("{sf sf}", "load_percent", 100 * load->now[partition] / load->total,
                           "planned_load_percent", 100 * load->planned[partition] / load->total));
    }
    return row;
}

void kvctl_print_plan(const struct kvctl_elastic *elastic, const struct wire_wanted *wanted)
{
    struct balance_forecast measures[SPREAD_MEASURES];
    json_t *rows = json_array();
    json_t *all = json_pack("{so}", "result", rows);
    forecast(elastic, wanted, measures);
    for (uint32_t partition = 1; partition < wanted->group_count; partition++) {
        json_array_append_new(rows, row_of(measures, partition));
    }
    for (enum spread_measure m = 0; m < SPREAD_MEASURES; m++) {
        const struct balance_forecast *measure = &measures[m];
        if (measure->total > 0) {
            json_object_set_new(all, measure_names[m],
                                json_pack("{sf sf sf so?}", "peak", measure->peak_now,
                                          "planned_peak", measure->peak_planned, "heaviest_level",
                                          measure->heaviest_level, "heaviest_tag",
                                          heaviest_tag(elastic, measure)));
        }
    }
    if (elastic->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, all);
    } else {
        kvctl_print_records(rows);
        json_decref(all);
    }
    (void)fflush(stdout);
}
