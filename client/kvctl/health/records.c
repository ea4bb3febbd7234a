/* SPDX-License-Identifier: Apache-2.0 */
/* records: tables of JSON, for a terminal. */
#include <ctype.h>
#include <string.h>
#include <time.h>

#include "client/kvctl/health/inspect.h"
#include "multicast/base/note.h"

#define HEAD_BYTES 32

/* Those of one suffix from the largest down to 1. */
static const struct unit {
    const char *suffix, *name;
    double size;
} units[] = {
    {"_ms", "d", 86400e3},      {"_ms", "h", 3600e3},       {"_ms", "min", 60e3},
    {"_ms", "s", 1e3},          {"_ms", "ms", 1},           {"_bytes", "GiB", 1 << 30},
    {"_bytes", "MiB", 1 << 20}, {"_bytes", "KiB", 1 << 10}, {"_bytes", "B", 1},
    {"_us", "us", 1},
};

static const struct unit *unit_of(const char *field, double number)
{
    const char *suffix = strrchr(field, '_');
    for (size_t i = 0; suffix != NULL && i < sizeof units / sizeof units[0]; i++) {
        if (strcmp(suffix, units[i].suffix) == 0 &&
            (number >= units[i].size || units[i].size == 1)) {
            return &units[i];
        }
    }
    return NULL;
}

static void add_head(struct kvctl_table *table, const char *field)
{
    const struct unit *unit = unit_of(field, 0);
    const size_t size = strlen(field) - (unit == NULL ? 0 : strlen(unit->suffix));
    char head[HEAD_BYTES] = "";
    for (size_t i = 0; i < size && i + 1 < sizeof head; i++) {
        head[i] = (char)(field[i] == '_' ? ' ' : toupper((unsigned char)field[i]));
    }
    kvctl_table_add(table, "%s", head);
}

void kvctl_table_add_field(struct kvctl_table *table, const char *field, const json_t *value)
{
    const double number = json_number_value(value);
    const struct unit *unit = unit_of(field, number);
    struct tm calendar;
    char time[HEAD_BYTES];
    if (!json_is_number(value)) {
        kvctl_table_add(table, "%s", json_is_string(value) ? json_string_value(value) : "-");
    } else if (strstr(field, "time_us") != NULL &&
               gmtime_r(&(time_t){json_integer_value(value) / 1000000}, &calendar) != NULL) {
        strftime(time, sizeof time, "%FT%TZ", &calendar);
        kvctl_table_add(table, "%s", time);
    } else if (unit != NULL) {
        const int decimals = strcmp(unit->name, "B") == 0 ? 0 : unit->size == 1 ? 2 : 1;
        kvctl_table_add(table, "%.*f %s", decimals, number / unit->size, unit->name);
    } else {
        kvctl_table_add(table, "%.0f", number);
    }
}

void kvctl_print_records(json_t *rows)
{
    json_t *widest = NULL; /* A row may lack fields. */
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        widest = json_object_size(row) > json_object_size(widest) ? row : widest;
    }
    struct kvctl_table table = {.columns = (uint32_t)json_object_size(widest)};
    if (table.columns == 0) {
        return;
    }
    for (void *at = json_object_iter(widest); at != NULL; at = json_object_iter_next(widest, at)) {
        add_head(&table, json_object_iter_key(at));
    }
    for (size_t i = 0; i < json_array_size(rows); i++) {
        for (void *at = json_object_iter(widest); at != NULL;
             at = json_object_iter_next(widest, at)) {
            const char *field = json_object_iter_key(at);
            kvctl_table_add_field(&table, field, json_object_get(json_array_get(rows, i), field));
        }
    }
    kvctl_table_print(&table, stdout);
}

void kvctl_print_records_result(const struct kvctl_options *options, json_t *rows)
{
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{sO}", "result", rows));
    } else {
        kvctl_print_records(rows);
    }
    json_decref(rows);
}

void kvctl_print_monitors(const kv_cluster_status *status)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const char *url = kv_cluster_status_node_note(status, i, NOTE_MONITOR);
        if (url[0] != '\0') {
            printf("status page and /metrics of node %u: %s\n",
                   kv_cluster_status_node(status, i).node, url);
        }
    }
}
