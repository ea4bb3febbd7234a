/* SPDX-License-Identifier: Apache-2.0 */
/* standby: see the header. */
#include "client/kvctl/cli/standby.h"

#include <sys/param.h>

#include "client/kvctl/cli/report.h"
#include "client/lib/admin/kv_directory.h"
#include "client/lib/history/kv_past.h"
#include "client/survey/survey.h"
#include "multicast/base/clock.h"

uint64_t kvctl_mirror_lag_ms(const struct mirror_facts *facts)
{
    const uint64_t now_us = kv_unix_us();
    return (now_us - MIN(facts->complete_us, now_us)) / 1000;
}

/* A mirror measures only when it has caught up, and the load may have risen since. */
uint64_t kvctl_mirror_covers_ms(const struct mirror_facts *facts)
{
    const bool is_recent =
        facts->compared_us + KVCTL_MIRROR_LAG_MS * UINT64_C(1000) >= kv_unix_us();
    return is_recent && !mirror_has_ended(facts->state) ? facts->covers_ms : 0;
}

static json_t *text_or_null(const char *text)
{
    return text != NULL ? survey_text(text, strlen(text)) : json_null();
}

static void add_difference(void *rows, const struct mirror_difference *difference)
{
    json_array_append_new(rows, json_pack("{ss so ss so}", "kind", difference->kind, "name",
                                          text_or_null(difference->name), "why", difference->why,
                                          "command", text_or_null(difference->command)));
}

static json_t *differences_of(kv_client *client, kv_slice prefix, enum mirror_scope scope,
                              const struct mirror_facts *facts)
{
    json_t *rows = json_array();
    if (facts->compared_us != 0 &&
        mirror_differences(client, prefix, scope, add_difference, rows) == KV_OK) {
        return rows;
    }
    json_decref(rows);
    return NULL;
}

json_t *kvctl_mirror_differences(kv_client *client, kv_slice prefix,
                                 const struct mirror_facts *facts)
{
    if (!mirror_has_ended(facts->state)) {
        return differences_of(client, prefix, MIRROR_EVERYTHING, facts);
    }
    json_t *rows = differences_of(client, prefix, MIRROR_LEFTOVERS, facts);
    if (json_array_size(rows) > 0) {
        return rows;
    }
    json_decref(rows);
    return NULL;
}

static void visit(kv_client *client, mirror_visitor *each, void *context)
{
    struct mirror *mirror = mirror_new(&(struct mirror_options){.target = client});
    (void)mirror_list(mirror, each, context);
    mirror_destroy(&mirror);
}

void kvctl_print_differences(const struct kvctl_options *options, const json_t *differences)
{
    if (json_array_size(differences) == 0 || options->output == KVCTL_OUTPUT_JSON) {
        return;
    }
    kvctl_warn(options,
               "%s: users or settings differ from those last seen at the source; these commands "
               "make them the same here:",
               options->arguments[0]);
    for (size_t i = 0; i < json_array_size(differences); i++) {
        const json_t *difference = json_array_get(differences, i);
        const char *why = survey_word(difference, "why");
        if (json_is_string(json_object_get(difference, "command"))) {
            fprintf(stderr, "  %s  # %s\n", survey_word(difference, "command"), why);
        } else {
            fprintf(stderr, "  # %s %s: %s\n", survey_word(difference, "kind"),
                    survey_word(difference, "name"), why);
        }
    }
}

struct search {
    kv_slice prefix;
    struct mirror_facts facts;
};

static void note_facts(void *context, kv_slice prefix, const struct mirror_facts *facts)
{
    struct search *search = context;
    if (kv_slice_equal(prefix, search->prefix)) {
        search->facts = *facts;
    }
}

struct mirror_facts kvctl_mirror_facts(kv_client *client, kv_slice prefix)
{
    struct search search = {.prefix = prefix};
    visit(client, note_facts, &search);
    return search.facts;
}

json_t *kvctl_tell_last_differences(const struct kvctl_options *options, kv_client *client,
                                    kv_slice prefix, const struct mirror_facts *facts)
{
    json_t *differences = differences_of(client, prefix, MIRROR_EVERYTHING, facts);
    if (differences == NULL && !facts->restores) {
        kvctl_warn(options,
                   "%s: users and settings could not be compared with the source's; "
                   "repeat their changes here, above all revocations",
                   options->arguments[0]);
    } else if (differences != NULL && facts->compared_us < facts->complete_us) {
        kvctl_warn(options,
                   "%s: users, settings and Lua programs were last compared at %s; repeat the "
                   "source's later changes here, above all revocations",
                   options->arguments[0], kv_time_text(facts->compared_us).text);
    }
    kvctl_print_differences(options, differences);
    return differences;
}

/* ---- Status and the doctor ---- */

struct judging {
    kv_client *client;
    struct health *health;
    json_t *sentences;
};

struct duration_text {
    char text[sizeof "18446744073709551615 minutes"];
};

static struct duration_text duration_of(uint64_t ms)
{
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {{"days", 86400000}, {"hours", 3600000}, {"minutes", 60000}, {"s", 1000}};
    struct duration_text duration;
    size_t unit = 0;
    while (unit + 1 < sizeof units / sizeof units[0] && ms < 2 * units[unit].ms) {
        unit++;
    }
    (void)snprintf(duration.text, sizeof duration.text, "%llu %s",
                   (unsigned long long)(ms / units[unit].ms), units[unit].name);
    return duration;
}

/* This takes the text. */
static void add_finding(struct health *health, enum problem kind, json_t *text)
{
    health_add(health, kind, json_string_value(text));
    json_decref(text);
}

static json_t *name_of(kv_slice prefix, const struct mirror_facts *facts)
{
    json_t *source = survey_text(facts->source, strlen(facts->source));
    json_t *keys = survey_text(prefix.data, prefix.size);
    json_t *name = prefix.size == 0
                       ? json_sprintf("the mirror of %s", json_string_value(source))
                       : json_sprintf("the mirror of '%s' from %s", json_string_value(keys),
                                      json_string_value(source));
    json_decref(source);
    json_decref(keys);
    return name;
}

static void judge_mirror(void *context, kv_slice prefix, const struct mirror_facts *facts)
{
    struct judging *judging = context;
    const bool has_ended = mirror_has_ended(facts->state);
    json_t *named = name_of(prefix, facts);
    json_t *differences = kvctl_mirror_differences(judging->client, prefix, facts);
    const char *name = json_string_value(named);
    const uint64_t lag_ms = kvctl_mirror_lag_ms(facts);
    if (!has_ended && (facts->complete_us == 0 || lag_ms > KVCTL_MIRROR_LAG_MS)) {
        add_finding(judging->health, PROBLEM_MIRROR_BEHIND,
                    json_sprintf("%s %s%s; read the messages of its 'kvctl mirror SOURCE', or "
                                 "start that",
                                 name,
                                 facts->complete_us == 0 ? "has not finished its first copy"
                                                         : "is behind by ",
                                 facts->complete_us == 0 ? "" : duration_of(lag_ms).text));
    }
    if (json_array_size(differences) > 0 && has_ended) {
        add_finding(judging->health, PROBLEM_MIRROR_DIFFERS,
                    json_sprintf("%s has ended, and users here still differ from the source's, so "
                                 "revoked access may work, or a user may lack a password; 'kvctl "
                                 "mirror' lists the commands that mend that, and its --dismiss "
                                 "accepts it",
                                 name));
    } else if (json_array_size(differences) > 0) {
        add_finding(judging->health, PROBLEM_MIRROR_DIFFERS,
                    json_sprintf("%s does not copy some users or settings, and they differ; 'kvctl "
                                 "mirror' lists the commands that mend that",
                                 name));
    }
    if (kvctl_mirror_covers_ms(facts) != 0) {
        json_array_append_new(
            judging->sentences,
            json_sprintf("%s: at %s, the source's history covered an outage of about %s", name,
                         kv_time_text(facts->compared_us).text,
                         duration_of(facts->covers_ms).text));
    }
    json_decref(differences);
    json_decref(named);
}

/* Most clusters have never frozen anything, and so need no search for positions. Status must stay
 * quick, so it asks for no map. */
static bool is_known_to_have_frozen(const kv_client *client)
{
    struct wire_directory *map = kv_alloc_zero(1, sizeof *map);
    const bool has = kv_directory_get_known(client, map) && map->wanted.freezes.revision > 0;
    kv_free(map);
    return has;
}

json_t *kvctl_judge_mirrors(kv_client *client, const kv_cluster_status *status,
                            struct health *health)
{
    struct judging judging = {client, health, json_array()};
    if (health->healthy &&
        (health_frozen_prefixes(status) > 0 || is_known_to_have_frozen(client))) {
        visit(client, judge_mirror, &judging);
    }
    return judging.sentences;
}

/* ---- Times ---- */

struct timing {
    kv_client *client;
    struct wire_range range;
    uint64_t ended_us; /* the last end of a mirror of these keys; UINT64_MAX: one has not ended */
};

/* The times before a restore were this cluster's own. */
static void note_end(void *context, kv_slice prefix, const struct mirror_facts *facts)
{
    struct timing *timing = context;
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct wire_range mirrored = wire_range_of_prefix(prefix, room);
    const bool meets =
        wire_range_has(mirrored, timing->range.from) || wire_range_has(timing->range, prefix);
    if (meets && !facts->restores) {
        const uint64_t ended_us =
            mirror_has_ended(facts->state) ? mirror_ended_us(timing->client, prefix) : UINT64_MAX;
        timing->ended_us = MAX(timing->ended_us, ended_us);
    }
}

/* Most clusters have never frozen anything, and so need no search for positions. */
static bool may_have_mirrored(kv_client *client)
{
    struct wire_directory *map = kv_alloc_zero(1, sizeof *map);
    const bool may = kv_directory_get(client, map) == KV_OK && map->wanted.freezes.revision > 0;
    kv_free(map);
    return may;
}

void kvctl_warn_of_mirrored_time(const struct kvctl_options *options, kv_client *client,
                                 struct wire_range range, uint64_t at_us)
{
    static const char effect[] = "so the history has the times at which changes arrived here, "
                                 "which may be much later than at the source; choose a time from "
                                 "'kvctl history' here";
    struct timing timing = {client, range, 0};
    if (may_have_mirrored(client)) {
        visit(client, note_end, &timing);
    }
    if (timing.ended_us == UINT64_MAX) {
        kvctl_warn(options, "%s: a mirror writes these keys, %s", options->arguments[0], effect);
    } else if (at_us < timing.ended_us) {
        kvctl_warn(options, "%s: a mirror wrote these keys until their promotion at %s, %s",
                   options->arguments[0], kv_time_text(timing.ended_us).text, effect);
    }
}
