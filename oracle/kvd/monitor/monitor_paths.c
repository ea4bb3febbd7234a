/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_paths: what a node serves over HTTP. */
#include <microhttpd.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/file/file.h"
#include "oracle/kvd/monitor/monitor_internal.h"

#define ADDRESS_DEFAULT "127.0.0.1:0"

static const uint8_t index_html[] = {
#embed "page/index.html"
    , 0};
static const uint8_t page_css[] = {
#embed "page/page.css"
    , 0};
static const uint8_t page_js[] = {
#embed "page/page.js"
    , 0};

static const struct {
    const char *path, *type;
    const uint8_t *text;
} files[] = {
    {"/", "text/html; charset=utf-8", index_html},
    {"/page.css", "text/css; charset=utf-8", page_css},
    {"/page.js", "text/javascript; charset=utf-8", page_js},
};

static void get(void *context, const char *path, struct monitor_reply *reply)
{
    struct monitor *monitor = context;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (strcmp(path, files[i].path) == 0) {
            reply->type = files[i].type;
            fputs((const char *)files[i].text, reply->body);
            return;
        }
    }
    struct monitor_snapshot snapshot;
    monitor_snapshot(monitor, &snapshot);
    if (strcmp(path, "/metrics") == 0) {
        reply->type = MONITOR_METRICS_TYPE;
        monitor_write_metrics(monitor, &snapshot, reply->body);
    } else if (strcmp(path, "/livez") == 0) {
        monitor_say_health(reply, monitor_why_dead(&snapshot));
    } else if (strcmp(path, "/readyz") == 0) {
        monitor_say_health(reply, monitor_why_unready(&snapshot));
    } else if (strcmp(path, "/status.json") != 0) {
        monitor_say(reply, MHD_HTTP_NOT_FOUND,
                    "not found; the paths are /, /status.json, /metrics, /livez and /readyz");
    } else if (snapshot.at.us != 0 && monitor_write_view(monitor, &snapshot.facts, reply->body)) {
        reply->type = "application/json";
    } else {
        monitor_say(reply, MHD_HTTP_SERVICE_UNAVAILABLE,
                    "this node is starting or not responding; try another node");
    }
}

/* The file has only a port, so that it cannot open the monitor beyond loopback. */
static bool listen_as_before(struct monitor *monitor)
{
    struct kv_buffer port = {0};
    char address[sizeof "127.0.0.1:65535"];
    const char *why = NULL;
    (void)file_load(NULL, monitor->settings.port_path, sizeof address, &port, NULL);
    kv_buffer_append(&port, "", 1);
    const uint16_t number = (uint16_t)strtoul((const char *)port.data, NULL, 10);
    kv_buffer_close(&port);
    snprintf(address, sizeof address, "127.0.0.1:%hu", number);
    return number != 0 && monitor_http_open(&monitor->http, address, &why) == STATUS_OK;
}

enum status monitor_listen(struct monitor *monitor, struct node_error *error)
{
    const char *address =
        monitor->settings.address == NULL ? ADDRESS_DEFAULT : monitor->settings.address;
    const char *why = NULL;
    monitor->http = (struct monitor_http){.get = get, .context = monitor};
    const bool keeps_port =
        monitor->settings.address == NULL && monitor->settings.port_path != NULL;
    if (keeps_port && listen_as_before(monitor)) {
        return STATUS_OK;
    }
    const enum status status =
        strcmp(address, "off") == 0 ? STATUS_OK : monitor_http_open(&monitor->http, address, &why);
    if (status == STATUS_INVALID) {
        snprintf(error->text, sizeof error->text, "--monitor takes HOST:PORT or off, not '%s'",
                 address);
    } else if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text, "--monitor %s: %s", address, why);
    } else if (keeps_port) { /* Without the file, the next start only gets another port. */
        (void)file_publish(monitor->settings.port_path,
                           kv_slice_of_text(strrchr(monitor->http.address, ':') + 1), NULL);
    }
    return status;
}
