/* SPDX-License-Identifier: Apache-2.0 */
/* Groups of repeated runs, and what is drawn of them. */
#include "bench/report/page.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "bench/report/plot.h"
#include "bench/load/run.h"
#include "multicast/base/bytes.h"

/* Runs that are repetitions of each other. */
struct group {
    const char *file;           /* the path of the first run */
    const char *name;           /* that path, or its last part if no other group has that */
    char load[PLOT_NAME_BYTES]; /* the name of its line in the plot of scaling */
    json_t *shape;              /* the settings that are equal along that line */
    json_t *measured;
    json_t *results[PAGE_RESULTS_MAX];
    size_t count;
    double partitions; /* 0: unknown */
    json_t *middle;    /* of them */
    double low, high;
};

struct page {
    struct group *groups;
    size_t count;
};

/* The value at "run.all.p50_us"; NULL: there is none. */
static const json_t *value_at(const json_t *object, const char *path)
{
    char text[128], *rest = text, *name;

    snprintf(text, sizeof text, "%s", path);
    while (object != NULL && (name = strsep(&rest, ".")) != NULL) {
        object = json_object_get(object, name);
    }
    return object;
}

static double number_at(const json_t *object, const char *path)
{
    return json_number_value(value_at(object, path));
}

static const char *text_at(const json_t *object, const char *path)
{
    const char *text = json_string_value(value_at(object, path));

    return text != NULL ? text : "";
}

static double throughput_of(const json_t *result)
{
    return number_at(result, "run.throughput");
}

/* ---- Groups ---- */

static const char *file_name_of(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL ? slash + 1 : path;
}

/* Return a new object with all that the repetitions of a run have in common. */
static json_t *measured_by(const json_t *result)
{
    static const char *const parts[] = {"settings",       "version",        "cluster.partitions",
                                        "cluster.nodes",  "host.cpu",       "host.cpus",
                                        "search.percent", "search.bound_us"};
    json_t *measured = json_object(), *faults = json_array();
    const json_t *fault;
    size_t k;

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        (void)json_object_set_new(measured, parts[i], json_deep_copy(value_at(result, parts[i])));
    }
    (void)json_object_del(json_object_get(measured, "settings"), "seed");
    json_array_foreach(value_at(result, "faults"), k, fault)
    {
        (void)json_array_append_new(faults, json_sprintf("%s %.0f %.0f", text_at(fault, "what"),
                                                         number_at(fault, "node"),
                                                         number_at(fault, "at_ms")));
    }
    json_array_foreach(value_at(result, "run.events"), k, fault)
    {
        (void)json_array_append_new(faults, json_string(text_at(fault, "what")));
    }
    (void)json_object_set_new(measured, "faults", faults);
    return measured;
}

/* A file's name also counts, because it may tell of a difference that no result records. */
static struct group *find_group(struct page *page, const json_t *result, const char *file)
{
    json_t *measured = measured_by(result);
    struct group *group = page->groups;

    for (; group < page->groups + page->count; group++) {
        if (strcmp(file_name_of(group->file), file_name_of(file)) == 0 &&
            json_equal(group->measured, measured)) {
            json_decref(measured);
            return group;
        }
    }
    page->count++;
    group->file = file;
    group->measured = measured;
    group->partitions = number_at(result, "cluster.partitions");
    return group;
}

static const char *name_of(const struct page *page, const struct group *group)
{
    for (const struct group *other = page->groups; other < page->groups + page->count; other++) {
        if (other != group && strcmp(file_name_of(other->file), file_name_of(group->file)) == 0) {
            return group->file;
        }
    }
    return file_name_of(group->file);
}

/* Runs are on one line of the scaling plot if they have the same load. Its rate, clients and data
 * may grow with the partitions, and its length may differ. The name tells multi_percent. */
static json_t *shape_of(const json_t *result)
{
    static const char *const ignored[] = {"rate",       "clients", "threads",      "connections",
                                          "records",    "users",   "communities",  "counters",
                                          "accounts",   "shops",   "seconds",      "warmup_seconds",
                                          "operations", "seed",    "multi_percent"};
    json_t *shape = json_deep_copy(value_at(result, "settings"));

    for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; i++) {
        (void)json_object_del(shape, ignored[i]);
    }
    return shape;
}

static void name_load(const json_t *result, char ret[PLOT_NAME_BYTES])
{
    const json_t *multi = value_at(result, "settings.multi_percent");
    const json_t *locality = value_at(result, "settings.locality_percent");
    const char *workload = text_at(result, "settings.workload");

    if (json_number_value(multi) > 0) {
        snprintf(ret, PLOT_NAME_BYTES, "%.40s, %.3g %% on several partitions", workload,
                 json_number_value(multi));
    } else if (locality != NULL) {
        snprintf(ret, PLOT_NAME_BYTES, "%.40s, %.3g %% locality", workload,
                 json_number_value(locality));
    } else {
        snprintf(ret, PLOT_NAME_BYTES, "%s", workload);
    }
}

/* Name a group's line by its load, and by each setting in which a load of that name differs.
 * A setting is null if it does not apply. */
static void name_line(const struct page *page, struct group *group)
{
    char name[PLOT_NAME_BYTES], other[PLOT_NAME_BYTES];
    json_t *differing = json_object(), *value;
    const char *key;

    name_load(group->middle, name);
    for (size_t i = 0; i < page->count; i++) {
        name_load(page->groups[i].middle, other);
        if (strcmp(name, other) != 0) {
            continue;
        }
        json_object_foreach(group->shape, key, value)
        {
            if (!json_is_null(value) &&
                !json_equal(value, json_object_get(page->groups[i].shape, key))) {
                (void)json_object_set(differing, key, value);
            }
        }
    }
    memcpy(group->load, name, sizeof name);
    json_object_foreach(differing, key, value)
    {
        char *text = json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT | JSON_REAL_PRECISION(6));
        const size_t used = strlen(group->load);

        snprintf(group->load + used, sizeof group->load - used, ", %s %s", key,
                 json_is_string(value) ? json_string_value(value)
                 : text != NULL        ? text
                                       : "");
        kv_free(text);
    }
    json_decref(differing);
}

static int compare_results(const void *a, const void *b)
{
    const double left = throughput_of(*(json_t *const *)a);
    const double right = throughput_of(*(json_t *const *)b);

    return (left > right) - (left < right);
}

static int compare_groups(const void *a, const void *b)
{
    const struct group *left = a, *right = b;

    if (left->partitions != right->partitions) {
        return left->partitions > right->partitions ? 1 : -1;
    }
    return strcmp(left->name, right->name);
}

static void group_results(struct page *page, json_t *const *results, const char *const *names,
                          size_t count)
{
    page->groups = kv_alloc_zero(count, sizeof *page->groups);
    for (size_t i = 0; i < count; i++) {
        struct group *group = find_group(page, results[i], names[i]);

        group->results[group->count++] = results[i];
    }
    for (size_t i = 0; i < page->count; i++) {
        struct group *group = &page->groups[i];

        qsort(group->results, group->count, sizeof(json_t *), compare_results);
        group->middle = group->results[group->count / 2];
        group->name = name_of(page, group);
        group->shape = shape_of(group->middle);
        group->low = throughput_of(group->results[0]);
        group->high = throughput_of(group->results[group->count - 1]);
    }
    for (size_t i = 0; i < page->count; i++) {
        name_line(page, &page->groups[i]);
    }
    qsort(page->groups, page->count, sizeof *page->groups, compare_groups);
}

/* ---- Plots ---- */

/* Every plot of runs adds a line for each group, even an empty one. So a run keeps its colour. */

static void draw_curves(FILE *out, const struct group *groups, size_t count, const char *title)
{
    struct plot plot = {.title = title,
                        .x_label = "percentile",
                        .y_label = "latency, us",
                        .x = PLOT_NINES,
                        .y = PLOT_LOG};

    for (size_t i = 0; i < count; i++) {
        const json_t *curve = value_at(groups[i].middle, "run.curve"), *point;
        struct plot_line *line = plot_line_add(&plot, groups[i].name);
        size_t k;

        json_array_foreach(curve, k, point)
        {
            if (line != NULL) {
                plot_point_add(line, json_number_value(json_array_get(point, 0)),
                               json_number_value(json_array_get(point, 1)));
            }
        }
    }
    plot_write(out, &plot);
    plot_close(&plot);
}

static void add_faults(struct plot *plot, const json_t *result)
{
    const json_t *faults = value_at(result, "faults"), *fault;
    size_t i;

    json_array_foreach(faults, i, fault)
    {
        char text[PLOT_NAME_BYTES];

        snprintf(text, sizeof text, "%s %.0f", text_at(fault, "what"), number_at(fault, "node"));
        if (json_is_integer(value_at(fault, "began_us"))) {
            plot_mark_add(plot, number_at(fault, "began_us") / 1e6, text);
        }
    }
}

static void add_events(struct plot *plot, const json_t *result)
{
    const json_t *events = value_at(result, "run.events"), *event;
    size_t i;

    json_array_foreach(events, i, event)
    {
        plot_mark_add(plot, number_at(event, "at_ms") / 1e3, text_at(event, "what"));
    }
}

/* A figure of the timeline. The last interval has the stragglers only, if there are others. */
static void draw_timeline(FILE *out, const struct group *groups, size_t count, const char *title,
                          const char *figure, const char *label, enum plot_axis axis)
{
    struct plot plot = {
        .title = title, .x_label = "second", .y_label = label, .x = PLOT_LINEAR, .y = axis};

    for (size_t i = 0; i < count; i++) {
        const json_t *timeline = value_at(groups[i].middle, "run.timeline"), *interval;
        const size_t size = json_array_size(timeline);
        const double length = size > 1 ? number_at(json_array_get(timeline, 1), "second") : 1;
        const bool rate = strcmp(figure, "operations") == 0;
        struct plot_line *line = plot_line_add(&plot, groups[i].name);
        size_t k;

        json_array_foreach(timeline, k, interval)
        {
            if (line != NULL && (k + 1 < size || size == 1) &&
                json_is_number(value_at(interval, figure))) {
                plot_point_add(line, number_at(interval, "second"),
                               number_at(interval, figure) / (rate ? length : 1));
            }
        }
        add_faults(&plot, groups[i].middle);
        add_events(&plot, groups[i].middle);
    }
    plot_write(out, &plot);
    plot_close(&plot);
}

static void draw_search(FILE *out, const struct group *groups, size_t count)
{
    struct plot plot = {.title = "Trials of --find-max",
                        .x_label = "offered operations/s",
                        .y_label = "99th percentile, us",
                        .x = PLOT_LINEAR,
                        .y = PLOT_LOG};

    for (size_t i = 0; i < count; i++) {
        const json_t *trials = value_at(groups[i].middle, "search.trials"), *trial;
        struct plot_line *line;
        double last = 0;
        size_t k;

        line = plot_line_add(&plot, groups[i].name);
        /* In the order of their rates: each time the next one above the last. */
        for (size_t n = 0; line != NULL && n < json_array_size(trials); n++) {
            const json_t *next = NULL;

            json_array_foreach(trials, k, trial)
            {
                if (number_at(trial, "rate") > last &&
                    (next == NULL || number_at(trial, "rate") < number_at(next, "rate"))) {
                    next = trial;
                }
            }
            if (next == NULL) {
                break;
            }
            last = number_at(next, "rate");
            plot_point_add(line, last, number_at(next, "p99_us"));
        }
    }
    plot_write(out, &plot);
    plot_close(&plot);
}

static bool have_one_load(const struct group *a, const struct group *b)
{
    return strcmp(a->load, b->load) == 0 &&
           (a->shape == b->shape || json_equal(a->shape, b->shape));
}

static bool has_load(const struct group *groups, size_t count, const struct group *group)
{
    for (size_t i = 0; i < count; i++) {
        if (have_one_load(&groups[i], group)) {
            return true;
        }
    }
    return false;
}

/* Throughput by partitions, with a line for each load. The linear one begins at the best of the
 * runs with the fewest partitions. */
static void draw_scaling(FILE *out, const struct group *groups, size_t count)
{
    struct plot plot = {.title = "Scaling",
                        .x_label = "partitions",
                        .y_label = "commands/s",
                        .x = PLOT_DOUBLES,
                        .y = PLOT_LINEAR};
    size_t first = 0;
    double best = 0;

    while (first + 1 < count && groups[first].partitions == 0) {
        first++;
    }
    if (groups[first].partitions == groups[count - 1].partitions) {
        return;
    }
    for (size_t i = first; groups[i].partitions == groups[first].partitions; i++) {
        best = fmax(best, throughput_of(groups[i].middle) / groups[i].partitions);
    }
    struct plot_line *linear = plot_line_add(&plot, "linear");
    linear->dashed = true;
    for (size_t i = first; i < count; i++) {
        struct plot_line *line = has_load(groups + first, i - first, &groups[i])
                                     ? NULL
                                     : plot_line_add(&plot, groups[i].load);

        for (size_t k = i; line != NULL && k < count; k++) {
            if (have_one_load(&groups[i], &groups[k])) {
                plot_point_add(line, groups[k].partitions, throughput_of(groups[k].middle));
            }
        }
        plot_point_add(linear, groups[i].partitions, best * groups[i].partitions);
    }
    for (uint32_t k = 0; k < plot.line_count; k++) {
        plot.lines[k].color += PLOT_LINES_MAX; /* The lower colours stand for runs. */
    }
    plot_write(out, &plot);
    plot_close(&plot);
}

static bool has_moves(const struct group *groups, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const json_t *timeline = value_at(groups[i].middle, "run.timeline"), *interval,
                     *first = NULL;
        size_t k;

        json_array_foreach(timeline, k, interval)
        {
            const json_t *away = value_at(interval, "keys_away");

            first = json_is_number(first) ? first : away;
            if (json_is_number(away) && !json_equal(away, first)) {
                return true;
            }
        }
    }
    return false;
}

static void draw_plots(FILE *out, const struct group *groups, size_t count)
{
    fputs("<section><h2>Runs</h2>\n", out);
    draw_scaling(out, groups, count);
    if (count > PLOT_LINES_MAX) {
        fprintf(out,
                "<p>The following plots show only the first %d of the table's %zu rows. To see the "
                "others, give kvbench report fewer files.</p>\n",
                PLOT_LINES_MAX, count);
        count = PLOT_LINES_MAX;
    }
    draw_curves(out, groups, count, "Latency by percentile");
    draw_timeline(out, groups, count, "Throughput over time", "operations", "operations/s",
                  PLOT_LINEAR);
    draw_timeline(out, groups, count, "Commands that span partitions", "several_percent",
                  "% of all commands", PLOT_LINEAR);
    if (has_moves(groups, count)) {
        draw_timeline(out, groups, count, "Moved keys", "keys_away", "keys away from their home",
                      PLOT_LINEAR);
    }
    draw_timeline(out, groups, count, "Partitions per post", "partitions.post", "partitions",
                  PLOT_LINEAR);
    draw_timeline(out, groups, count, "Latency over time", "p99_us", "99th percentile, us",
                  PLOT_LOG);
    draw_search(out, groups, count);
    fputs("</section>\n", out);
}

/* ---- Text ---- */

static void write_cell(FILE *out, const json_t *number)
{
    if (json_is_number(number)) {
        fprintf(out, "<td>%.0f</td>", json_number_value(number));
    } else {
        fputs("<td>&ndash;</td>", out);
    }
}

static void write_table(FILE *out, const struct page *page)
{
    static const char *const figures[] = {"run.all.p50_us",    "run.all.p99_us", "run.all.p99_9_us",
                                          "run.all.p99_99_us", "run.failed",     "run.unsent"};

    fputs("<table><tr><th>run</th><th>system</th><th>workload</th><th>loop</th><th>partitions</th>"
          "<th>clients</th><th>operations/s</th><th>least..most</th><th>p50 us</th><th>p99 us</th>"
          "<th>p99.9 us</th><th>p99.99 us</th><th>failed</th><th>unsent</th></tr>\n",
          out);
    for (size_t i = 0; i < page->count; i++) {
        const struct group *group = &page->groups[i];
        const json_t *result = group->middle;
        const double rate = number_at(result, "run.rate");

        fputs("<tr><td>", out);
        plot_write_text(out, group->name);
        fputs("</td><td>", out);
        plot_write_text(out, text_at(result, "settings.driver"));
        fputs("</td><td>", out);
        plot_write_text(out, text_at(result, "settings.workload"));
        fputs("</td><td>", out);
        plot_write_text(out, text_at(result, "settings.loop"));
        if (rate > 0) {
            fprintf(out, ", %.0f/s", rate);
        }
        fputs("</td>", out);
        write_cell(out, value_at(result, "cluster.partitions"));
        write_cell(out, value_at(result, "settings.clients"));
        fprintf(out, "<td>%.0f</td><td>%.0f..%.0f (%zu)</td>", throughput_of(result), group->low,
                group->high, group->count);
        for (size_t k = 0; k < sizeof figures / sizeof figures[0]; k++) {
            write_cell(out, value_at(result, figures[k]));
        }
        fputs("</tr>\n", out);
    }
    fputs("</table>\n", out);
}

/* Configuration and host of each run. */
static void write_manifest(FILE *out, const struct page *page)
{
    static const char *const parts[] = {"version", "host", "settings", "cluster", "faults", "log"};

    fputs("<section><h2>Manifest</h2>\n", out);
    for (size_t i = 0; i < page->count; i++) {
        json_t *manifest = json_object();
        char *text;

        for (size_t k = 0; k < sizeof parts / sizeof parts[0]; k++) {
            json_t *part = json_object_get(page->groups[i].middle, parts[k]);

            if (part != NULL) {
                (void)json_object_set(manifest, parts[k], part);
            }
        }
        text = json_dumps(manifest, JSON_INDENT(2) | JSON_REAL_PRECISION(6));
        fputs("<details><summary>", out);
        plot_write_text(out, page->groups[i].name);
        fputs("</summary><pre>", out);
        plot_write_text(out, text != NULL ? text : "");
        fputs("</pre></details>\n", out);
        kv_free(text);
        json_decref(manifest);
    }
    fputs("</section>\n", out);
}

static const char head[] =
    "<!DOCTYPE html>\n<html lang='en'><head><meta charset='utf-8'>\n"
    "<meta name='viewport' content='width=device-width'>\n<title>kvbench</title>\n<style>\n"
    ":root{color-scheme:light dark}\n"
    "body{font:15px/1.45 system-ui,sans-serif;max-width:1240px;margin:2em auto;padding:0 1em}\n"
    "table{border-collapse:collapse;font-size:13px;display:block;overflow-x:auto}\n"
    "th,td{padding:3px 8px;text-align:right;border-bottom:1px solid #8884}\n"
    "td{white-space:nowrap}summary,td:first-child,figcaption{overflow-wrap:anywhere}\n"
    "th:first-child,td:first-child{text-align:left;white-space:normal;min-width:8em}\n"
    "figure{margin:1em 0}h3{margin:.5em 0;font-size:15px}\n"
    "svg{overflow:visible;font-size:12px}svg text{fill:currentColor}\n"
    "figure>svg{display:block;width:calc(100% - 70px);height:280px;margin:32px 20px 44px 50px}\n"
    "polyline{vector-effect:non-scaling-stroke}\n"
    ".grid{stroke:#8884}.mark{stroke:#c00;stroke-dasharray:3 3}"
    "svg text.mark{stroke:none;fill:#c00}\n"
    "figcaption span{margin-right:1.2em;font-size:13px;display:inline-block}\n"
    "pre{font-size:12px;overflow-x:auto}\n"
    "</style></head><body>\n<h1>kvbench</h1>\n";

void page_write(FILE *out, json_t *const *results, const char *const *names, size_t count)
{
    struct page page = {0};

    group_results(&page, results, names, count);
    fputs(head, out);
    write_table(out, &page);
    if (page.count > 0) {
        draw_plots(out, page.groups, page.count);
    }
    write_manifest(out, &page);
    fputs("</body></html>\n", out);
    for (size_t i = 0; i < page.count; i++) {
        json_decref(page.groups[i].measured);
        json_decref(page.groups[i].shape);
    }
    kv_free(page.groups);
}

/* The results of 0.13 lack these settings, so they are taken to have had that release's defaults. */
static void add_unrecorded(json_t *settings, const char *tool)
{
    json_t *defaults =
        json_pack("{ss si sb}", "policy", "exchange", "timeout_ms", 5000, "tagged", false);

    if (strcmp(tool, "kvbench bank") == 0) {
        (void)json_object_update_new(defaults,
                                     json_pack("{si si si sb}", "audits_percent", 5, "interactive",
                                               0, "moves_per_second", 10, "pairs", false));
    } else if (strcmp(tool, "kvbench chirper") == 0) {
        (void)json_object_update_new(defaults, json_pack("{si si}", "follows", 8, "regroup_ms", 0));
    }
    (void)json_object_update_missing_new(settings, defaults);
}

/* Gives the result of an application the form of a run. Anything else, also NULL, is returned as it
 * is. It takes over the reference, and returns one. */
static json_t *page_result_of(json_t *result)
{
    static const char *const copied[] = {
        "clients", "users", "locality_percent", "communities",   "skew", "bot_percent",
        "scatter", "shops", "counters",         "multi_percent", "warm", "policy",
        "accounts"};
    json_t *settings;

    if (value_at(result, "run") != NULL || value_at(result, "all") == NULL ||
        value_at(result, "throughput") == NULL) {
        return result;
    }
    settings = json_pack("{ss ss ss}", "driver", "kv", "workload", text_at(result, "tool"), "loop",
                         "closed");
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++) {
        json_t *value = json_object_get(result, copied[i]);

        if (value != NULL) {
            (void)json_object_set(settings, copied[i], value);
        }
    }
    (void)json_object_update(settings, json_object_get(result, "settings"));
    add_unrecorded(settings, text_at(result, "tool"));
    return json_pack("{so sO* so}", "settings", settings, "cluster",
                     json_object_get(result, "cluster"), "run", result);
}

void page_write_application(FILE *out, json_t *result)
{
    static const char *const names[] = {"this run"};
    json_t *run = page_result_of(result);

    page_write(out, &run, names, 1);
    json_decref(run);
}

int page_main(int argc, char **argv)
{
    json_t *results[PAGE_RESULTS_MAX];
    const char *const *names = (const char *const *)argv + 1;
    size_t count = 0;
    int end = BENCH_END_OK;

    json_set_alloc_funcs(kv_alloc, kv_free);
    if (argc < 2 || argc - 1 > PAGE_RESULTS_MAX || argv[1][0] == '-') {
        fputs("usage: kvbench report FILE... >PAGE.html\n"
              "Writes one HTML page with plots from up to 1000 results of kvbench run -o json,\n"
              "or of kvbench bank, chirper, shops or counter -o json.\n",
              stderr);
        return BENCH_END_USAGE;
    }
    for (; end == BENCH_END_OK && count < (size_t)argc - 1; count++) {
        json_error_t error;

        results[count] = page_result_of(json_load_file(names[count], 0, &error));
        if (value_at(results[count], "run.throughput") == NULL) {
            fprintf(stderr, "kvbench: %s is not a result of kvbench run -o json: %s\n",
                    names[count], results[count] == NULL ? error.text : "it contains no run");
            end = BENCH_END_USAGE;
        }
    }
    if (end == BENCH_END_OK) {
        page_write(stdout, results, names, count);
    }
    while (count > 0) {
        json_decref(results[--count]);
    }
    return fflush(stdout) == 0 ? end : EXIT_FAILURE;
}
