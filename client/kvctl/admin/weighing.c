/* SPDX-License-Identifier: Apache-2.0 */
/* weighing: see the header. */
#include "client/kvctl/admin/weighing.h"

#include <sys/param.h>

#include "client/lib/admin/kv_weigh.h"
#include "client/lib/kv_pages.h"
#include "multicast/base/assert.h"

/* The load is watched for this long by default, and not at all if less time is left than that. */
#define INTERVAL_MS     10000
#define INTERVAL_MS_MIN 1000

/* The first samples after a weighing stand for its work too. So a tenth of the interval, up to this
 * time, only shows whether there is any load. */
#define PROBE_MS_MAX 1000

/* Measuring takes at most this part of the time that --timeout leaves. */
#define TIME_PARTS 4

/* With --every, the rows are weighed again after this many times as long as that took. */
#define REST_TIMES 100

#define GIB        (1024.0 * 1024 * 1024)

static bool is_dry(const struct kvctl_elastic *elastic)
{
    return kvctl_given(elastic->options, KVCTL_OPTION_DRY_RUN);
}

/* Return whether the invocation has an option that needs weights. */
static bool insists(const struct kvctl_elastic *elastic)
{
    const struct kvctl_options *options = elastic->options;
    return is_dry(elastic) || options->every_ms != 0 ||
           (options->by != BALANCE_BY_DEFAULT && options->by != BALANCE_BY_COUNT);
}

bool kvctl_may_weigh(const struct kvctl_elastic *elastic)
{
    return elastic->options->by != BALANCE_BY_COUNT &&
           (elastic->directory.homes.tags || elastic->options->by != BALANCE_BY_DEFAULT);
}

static struct kvctl_weighing *weighing_of(struct kvctl_elastic *elastic)
{
    if (elastic->weighing == NULL) {
        elastic->weighing = kv_alloc_zero(1, sizeof *elastic->weighing);
    }
    return elastic->weighing;
}

/* ---- Measuring ---- */

static uint64_t deadline_us(const struct kvctl_elastic *elastic)
{
    const struct kvctl_options *options = elastic->options;
    const uint64_t now_us = kv_now_us();
    const uint64_t end_us = MAX(now_us, elastic->began_us + options->timeout_ms * 1000);
    if (options->timeout_ms == 0 || options->every_ms != 0) {
        return UINT64_MAX;
    }
    return now_us + (end_us - now_us) / (is_dry(elastic) ? 1 : TIME_PARTS);
}

/* This spares a cluster that has enabled tags, but uses none, a walk over all rows. */
static bool lacks_tags(const struct kvctl_elastic *elastic, uint64_t until_us)
{
    const kv_op op = {.code = KV_OP_KEYS,
                      .number = KV_SCAN_LOOSE,
                      .from = kv_bytes_of("{", 1),
                      .to = kv_bytes_of("|", 1),
                      .limit = 1,
                      .deadline_us =
                          MIN(until_us, kv_now_us() + UINT64_C(1000) * KVCTL_TIMEOUT_MS_DEFAULT)};
    kv_result *result = NULL;
    const bool lacks = kv_execute(elastic->client, &op, &result) == KV_OK &&
                       kv_result_count(result) == 0 && !kv_result_more(result);
    kv_result_free(result);
    return lacks;
}

static kv_status weigh_bytes(struct kvctl_elastic *elastic, uint64_t until_us)
{
    struct kvctl_weighing *weighing = elastic->weighing;
    const uint64_t began_us = kv_now_us();
    if (began_us < weighing->weigh_at_us) {
        return KV_OK;
    }
    kvctl_note(elastic->options, "weighing %u partitions", elastic->directory.partitions);
    const kv_status status = kv_weigh(elastic->client, elastic->directory.partitions, until_us,
                                      &weighing->facts.weights);
    if (status == KV_OK) {
        weighing->weigh_at_us = began_us + REST_TIMES * (kv_now_us() - began_us);
    }
    return status;
}

static bool read_work_at(struct kvctl_elastic *elastic, uint64_t at_us, uint64_t timeout_ms,
                         struct balance_work *ret)
{
    const uint64_t now_us = kv_now_us();
    kvctl_pause(at_us > now_us ? (at_us - now_us) / 1000 : 0);
    return survey_work(&elastic->weighing->meter, elastic->client, timeout_ms, ret);
}

static uint32_t serving_count(const struct kvctl_elastic *elastic)
{
    return (uint32_t)kv_group_set_count(balance_serving(&elastic->directory.wanted));
}

/* Return why the load is unknown, or NULL. */
static const char *watch_load(struct kvctl_elastic *elastic, uint64_t until_us)
{
    static const char *const too_light =
        "the load is too light to judge; a longer --interval may help";
    const struct kvctl_options *options = elastic->options;
    struct balance_facts *facts = &elastic->weighing->facts;
    const uint32_t partitions = serving_count(elastic);
    const uint64_t given_ms = options->interval_ms != 0 ? options->interval_ms : options->every_ms;
    const uint64_t wanted_ms = given_ms != 0 ? given_ms : INTERVAL_MS;
    const uint64_t began_us = kv_now_us();
    const uint64_t left_ms = until_us > began_us ? (until_us - began_us) / 1000 : 0;
    /* A node that is down costs each reading its timeout. The last one may begin at the end. */
    const uint64_t timeout_ms = left_ms / 10 < SURVEY_TIMEOUT_MS ? left_ms / 10 : 0;
    const uint64_t all_ms = MIN(wanted_ms, left_ms - left_ms / 10);
    if (all_ms < wanted_ms && all_ms < INTERVAL_MS_MIN) {
        return "--timeout leaves no time to measure the load";
    }
    const uint64_t probe_us = MIN(all_ms / 10, PROBE_MS_MAX) * 1000;
    const uint64_t period_us = (all_ms * 1000 - probe_us) / 2;
    (void)read_work_at(elastic, began_us, timeout_ms, &facts->trial);
    const bool is_probed = read_work_at(elastic, began_us + probe_us, timeout_ms, &facts->trial);
    /* The load may be twice as high as in the probe. */
    if (given_ms == 0 && is_probed &&
        !balance_is_busy(&facts->trial, 2 * (double)period_us / (double)probe_us, partitions)) {
        return too_light;
    }
    kvctl_note(options, "measuring the load for %.3g s%s", (double)all_ms / 1000,
               all_ms < wanted_ms ? ", because --timeout allows no more" : "");
    const uint64_t middle_us = began_us + probe_us + period_us;
    if (!read_work_at(elastic, middle_us, timeout_ms, &facts->trial) ||
        !read_work_at(elastic, middle_us + period_us, timeout_ms, &facts->planned)) {
        return "a node has stopped or started while the load was measured";
    }
    const bool is_busy = balance_is_busy(&facts->trial, 1, partitions) &&
                         balance_is_busy(&facts->planned, 1, partitions);
    return is_busy ? NULL : too_light;
}

static void measure_load(struct kvctl_elastic *elastic, uint64_t until_us)
{
    struct kvctl_weighing *weighing = elastic->weighing;
    const enum balance_by by = elastic->options->by;
    const bool counts = by == BALANCE_BY_DEFAULT ? balance_has_tenants(&weighing->facts.weights)
                                                 : by != BALANCE_BY_SIZE;
    const bool is_wanted = counts || is_dry(elastic);
    weighing->why_no_load = is_wanted ? watch_load(elastic, until_us) : NULL;
    if (!is_wanted || weighing->why_no_load != NULL) {
        memset(&weighing->facts.trial, 0, sizeof weighing->facts.trial);
        memset(&weighing->facts.planned, 0, sizeof weighing->facts.planned);
    }
    if (elastic->options->every_ms != 0) {
        balance_remember(&weighing->memory, serving_count(elastic), &weighing->facts);
    }
}

static enum kvctl_exit fail_if_interrupted(const struct kvctl_elastic *elastic)
{
    return kvctl_interrupted() ? kvctl_fail(elastic->options, KVCTL_EXIT_INTERRUPTED,
                                            "%s: interrupted while weighing; nothing was changed",
                                            elastic->command->name)
                               : KVCTL_EXIT_OK;
}

static const char *why_unweighed(const struct kvctl_elastic *elastic, kv_status status,
                                 uint64_t until_us)
{
    if (status == KV_UNAVAILABLE && kv_now_us() >= until_us) {
        return "--timeout leaves too little time, or a partition does not answer";
    }
    const char *error = kv_client_error(elastic->client);
    return error[0] != '\0' ? error : kv_status_text(status);
}

enum kvctl_exit kvctl_measure(struct kvctl_elastic *elastic)
{
    struct kvctl_weighing *weighing = weighing_of(elastic);
    const uint64_t until_us = deadline_us(elastic);
    weighing->phase = KVCTL_UNWEIGHABLE;
    weighing->has_told_outcome = false;
    weighing->has_warned_of_room = false;
    if (!insists(elastic) && lacks_tags(elastic, until_us)) {
        return KVCTL_EXIT_OK;
    }
    const kv_status status = weigh_bytes(elastic, until_us);
    if (status == KV_OK) {
        weighing->phase = KVCTL_WEIGHED;
        measure_load(elastic, until_us);
    } else if (!kvctl_interrupted() && insists(elastic)) {
        return kvctl_fail(elastic->options, format_exit_of(status, /* write */ false),
                          "%s: the partitions could not be weighed, and nothing was changed: %s",
                          elastic->command->name, why_unweighed(elastic, status, until_us));
    } else if (!kvctl_interrupted()) {
        kvctl_warn(elastic->options,
                   "%s: spreading the buckets by number, because they could not be weighed: %s",
                   elastic->command->name, why_unweighed(elastic, status, until_us));
    }
    return fail_if_interrupted(elastic);
}

/* ---- Planning ---- */

/* Return whether the buckets are to be spread by number, as they would be without weights. */
static bool plan(struct kvctl_elastic *elastic, struct wire_wanted *wanted, bool has_new_partitions)
{
    const struct kvctl_options *options = elastic->options;
    struct kvctl_weighing *weighing = elastic->weighing;
    survey_sizes(elastic->status, weighing->facts.sizes);
    weighing->outcome = balance_plan(&weighing->facts, options->by, &elastic->directory, wanted);
    switch (weighing->outcome.verdict) {
    case BALANCE_PLANNED:
    case BALANCE_EVEN:
    case BALANCE_NO_GAIN:
        return false;
    case BALANCE_UNTAGGED:
    case BALANCE_LIGHT:
    case BALANCE_ZONES:
        return has_new_partitions || (options->by == BALANCE_BY_DEFAULT && options->every_ms == 0);
    }
    KV_UNREACHABLE();
}

enum kvctl_exit kvctl_spread(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    struct kvctl_weighing *weighing = weighing_of(elastic);
    const bool has_new_partitions =
        balance_serving(wanted).bits != balance_serving(&elastic->directory.wanted).bits;
    const bool weighs = kvctl_may_weigh(elastic) || insists(elastic);
    /* A repeated `partition retire` only resumes waiting. */
    if (kvctl_may_weigh(elastic) && !has_new_partitions &&
        elastic->command->detail != KVCTL_ELASTIC_PARTITION_EVEN) {
        return KVCTL_EXIT_OK;
    }
    if (weighs && weighing->phase == KVCTL_UNWEIGHED) {
        const enum kvctl_exit code = kvctl_measure(elastic);
        if (code != KVCTL_EXIT_OK) {
            return code;
        }
    }
    if (has_new_partitions) { /* An unfinished plan is abandoned, so begin where the data are. */
        memcpy(wanted->homes.of, elastic->directory.homes.of, sizeof wanted->homes.of);
    }
    const bool plans =
        weighs && weighing->phase == KVCTL_WEIGHED && elastic->options->by != BALANCE_BY_COUNT;
    const bool is_by_number = !plans || plan(elastic, wanted, has_new_partitions);
    if (is_by_number) {
        wire_wanted_even(wanted);
    }
    if (plans && !weighing->has_told_outcome) {
        weighing->has_told_outcome = true;
        kvctl_tell_outcome(elastic, wanted, is_by_number);
    }
    return is_dry(elastic) ? KVCTL_EXIT_OK : kvctl_check_room(elastic, wanted);
}

enum kvctl_exit kvctl_show_plan(struct kvctl_elastic *elastic, const struct wire_wanted *wanted)
{
    const bool is_weighed = weighing_of(elastic)->phase == KVCTL_WEIGHED;
    const enum kvctl_exit code = is_weighed ? KVCTL_EXIT_OK : kvctl_measure(elastic);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    kvctl_print_plan(elastic, wanted);
    return kvctl_check_room(elastic, wanted);
}

/* ---- Room ---- */

static enum kvctl_exit judge_room(const struct kvctl_elastic *elastic, struct balance_fill fill)
{
    const char *name = elastic->command->name;
    if (fill.share > 1) {
        return kvctl_fail(
            elastic->options, KVCTL_EXIT_LIMIT,
            "%s: nothing was moved, because partition %u would grow to about %.2f GiB, which is "
            "%.0f %% of its --state-gib-max, and then reject all writes; choose other partitions, "
            "add one, or raise that limit; if data has just left it, run 'kvctl compact' first",
            name, fill.partition, fill.bytes / GIB, 100 * fill.share);
    }
    if (fill.share >= BALANCE_FULL_SHARE && !elastic->weighing->has_warned_of_room) {
        elastic->weighing->has_warned_of_room = true;
        kvctl_warn(elastic->options,
                   "%s: partition %u grows to about %.0f %% of its --state-gib-max, at which it "
                   "would reject all writes",
                   name, fill.partition, 100 * fill.share);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_check_room(struct kvctl_elastic *elastic, const struct wire_wanted *wanted)
{
    struct kvctl_weighing *weighing = weighing_of(elastic);
    struct balance_facts *facts = &weighing->facts;
    survey_sizes(elastic->status, facts->sizes);
    if (!balance_may_fill(facts->sizes, &elastic->directory, &wanted->homes)) {
        return KVCTL_EXIT_OK;
    }
    const uint64_t until_us = deadline_us(elastic);
    const kv_status status =
        weighing->phase == KVCTL_WEIGHED ? KV_OK : weigh_bytes(elastic, until_us);
    if (status == KV_OK) {
        weighing->phase = KVCTL_WEIGHED;
        return judge_room(elastic, balance_fullest(facts, &elastic->directory, wanted));
    }
    if (!kvctl_interrupted()) {
        kvctl_warn(elastic->options,
                   "%s: a partition may outgrow --state-gib-max, but that could not be checked: %s",
                   elastic->command->name, why_unweighed(elastic, status, until_us));
    }
    return fail_if_interrupted(elastic);
}
