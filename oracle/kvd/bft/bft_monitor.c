/* SPDX-License-Identifier: Apache-2.0 */
/* bft_monitor: see the header. */
#include "oracle/kvd/bft/bft_monitor.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

#include "multicast/base/clock.h"
#include "multicast/file/file_stamp.h"
#include "oracle/kvd/monitor/monitor_http.h"

/* Without new figures for so long the main loop hangs, as in an ordinary node. */
#define HANG_US 10000000

/* Between two attempts to listen on an address that is in use. */
#define RETRY_US       1000000

#define HTTP_NOT_FOUND 404

struct bft_monitor {
    const struct replica_settings *settings;
    struct file_path path;
    uint64_t stamp, retry_us;
    char wanted[BFT_ADDRESS_BYTES];
    struct monitor_http http;

    pthread_mutex_t lock;
    uint64_t published_us; /* 0: the replica is starting */
    struct replica_figures figures;
};

static void write_metric(FILE *out, const char *name, const char *type, const char *meaning,
                         uint64_t value)
{
    static const char micro[] = "sync_microseconds_total"; /* Prometheus wants base units */
    const bool scaled = strcmp(name, micro) == 0;
    if (scaled) {
        name = "sync_seconds_total";
    }
    fprintf(out, "# HELP kv_bft_%s %s\n# TYPE kv_bft_%s %s\nkv_bft_%s ", name, meaning, name, type,
            name);
    if (scaled) {
        fprintf(out, "%.6f\n", (double)value / (double)KV_US_PER_S);
    } else {
        fprintf(out, "%" PRIu64 "\n", value);
    }
}

/* 'kvctl service tend' writes the file. */
static uint64_t last_backup_s(const struct bft_monitor *monitor)
{
    struct file_path path;
    struct kv_buffer text = {0};
    if (file_path_join(&path, monitor->settings->directory, "backed-up", NULL) == STATUS_OK) {
        (void)file_load(NULL, path.text, sizeof "18446744073709551615\n", &text, NULL);
    }
    kv_buffer_append(&text, "", 1);
    const uint64_t backup_us = strtoull((const char *)text.data, NULL, 10);
    kv_buffer_close(&text);
    return backup_us / KV_US_PER_S;
}

static void get(void *context, const char *path, struct monitor_reply *reply)
{
    struct bft_monitor *monitor = context;
    pthread_mutex_lock(&monitor->lock);
    const struct replica_figures figures = monitor->figures;
    const uint64_t published_us = monitor->published_us;
    pthread_mutex_unlock(&monitor->lock);
    const char *dead = published_us != 0 && kv_monotonic_us() - published_us > HANG_US
                           ? "the main loop has not run for 10 s"
                           : NULL;
    const char *unready = published_us == 0 ? "starting" : figures.unready;
    if (dead != NULL) {
        unready = dead;
    }
    if (strcmp(path, "/metrics") == 0) {
        reply->type = MONITOR_METRICS_TYPE;
        write_metric(reply->body, "ready", "gauge", "1 if /readyz succeeds.", unready == NULL);
        write_metric(reply->body, "last_backup_timestamp_seconds", "gauge",
                     "Time of the last backup, as tend reports it; 0: none.",
                     last_backup_s(monitor));
#define X(name, type, meaning) write_metric(reply->body, #name, type, meaning, figures.name);
        REPLICA_FIGURE_MAP(X)
#undef X
    } else if (strcmp(path, "/livez") == 0) {
        monitor_say_health(reply, dead);
    } else if (strcmp(path, "/readyz") == 0) {
        monitor_say_health(reply, unready);
    } else {
        monitor_say(reply, HTTP_NOT_FOUND, "not found; the paths are /metrics, /livez and /readyz");
    }
}

static void follow_file(struct bft_monitor *monitor)
{
    const bool changed = file_has_changed(monitor->path.text, &monitor->stamp);
    const char *why = NULL;
    if (changed) {
        struct kv_buffer text = {0};
        (void)file_load(NULL, monitor->path.text, sizeof monitor->wanted - 1, &text, NULL);
        kv_buffer_append(&text, "", 1);
        const char *address = (const char *)text.data;
        snprintf(monitor->wanted, sizeof monitor->wanted, "%.*s", (int)strcspn(address, " \r\n"),
                 address);
        kv_buffer_close(&text);
        monitor_http_close(&monitor->http);
    }
    if (monitor->wanted[0] == '\0' || monitor->http.daemon != NULL ||
        (!changed && kv_monotonic_us() < monitor->retry_us)) {
        return;
    }
    monitor->retry_us = kv_monotonic_us() + RETRY_US;
    if (monitor_http_open(&monitor->http, monitor->wanted, &why) != STATUS_OK && changed) {
        char line[FILE_ERROR_BYTES];
        snprintf(line, sizeof line, "cannot serve metrics on %s: %s; trying again every second",
                 monitor->wanted, why);
        monitor->settings->report(line, NULL);
    }
}

struct bft_monitor *bft_monitor_new(const struct replica_settings *settings)
{
    struct bft_monitor *monitor = kv_alloc_zero(1, sizeof *monitor);
    monitor->settings = settings;
    monitor->http = (struct monitor_http){.get = get, .context = monitor};
    pthread_mutex_init(&monitor->lock, NULL);
    (void)file_path_join(&monitor->path, settings->directory, "monitor", NULL);
    follow_file(monitor);
    return monitor;
}

void bft_monitor_destroy(struct bft_monitor **monitor)
{
    if (*monitor != NULL) {
        monitor_http_close(&(*monitor)->http);
        pthread_mutex_destroy(&(*monitor)->lock);
        kv_free(*monitor);
        *monitor = NULL;
    }
}

const char *bft_monitor_publish(const struct replica_figures *figures, void *context)
{
    struct bft_monitor *monitor = context;
    pthread_mutex_lock(&monitor->lock);
    monitor->figures = *figures;
    monitor->published_us = kv_monotonic_us();
    pthread_mutex_unlock(&monitor->lock);
    follow_file(monitor);
    return monitor->http.daemon != NULL ? monitor->wanted : "";
}

void bft_monitor_on_closed(struct bft_monitor *monitor, uint64_t alarms_total)
{
    pthread_mutex_lock(&monitor->lock);
    monitor->figures.alarms_total = alarms_total;
    monitor->published_us = 0;
    pthread_mutex_unlock(&monitor->lock);
}
