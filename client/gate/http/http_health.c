/* SPDX-License-Identifier: Apache-2.0 */
/* http_health: /livez, /readyz and /metrics. They need no login, and show no keys or users. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client/gate/access/probe.h"
#include "client/gate/access/tls.h"
#include "client/gate/http/http_internal.h"

/* The cluster has this long to answer. An outcome is reused, so probes cost it little. */
#define PROBE_TIMEOUT_US 2000000
#define PROBE_REUSE_US   200000

#define LINE_BYTES_MAX   256

static void send_text(struct http_request *request, unsigned code, const char *text)
{
    http_send(request, code, http_response("text/plain; charset=utf-8", kv_slice_of_text(text)));
}

void http_on_livez(struct http_request *request)
{
    send_text(request, MHD_HTTP_OK, "ok\n");
}

void http_on_readyz(struct http_request *request)
{
    struct http *http = request->http;
    const uint64_t asked_us = kv_now_us();
    pthread_mutex_lock(&http->probing);
    if (http->probed_us == 0 || http->probed_us + PROBE_REUSE_US < asked_us) {
        http->probed = gate_probe(http->gate, PROBE_TIMEOUT_US);
        http->probed_us = kv_now_us();
    }
    const kv_status status = http->probed;
    pthread_mutex_unlock(&http->probing);
    const char *mismatch = gate_mismatch_text(http->gate);
    if (status == KV_OK) {
        send_text(request, MHD_HTTP_OK, "ok\n");
    } else if (mismatch != NULL) {
        char text[GATE_MISMATCH_BYTES + sizeof "not ready: \n"];
        (void)snprintf(text, sizeof text, "not ready: %s\n", mismatch);
        send_text(request, MHD_HTTP_SERVICE_UNAVAILABLE, text);
    } else if (status == KV_REFUSED) {
        send_text(request, MHD_HTTP_SERVICE_UNAVAILABLE,
                  "not ready: the cluster refuses the gateway's certificate, or it has none\n");
    } else {
        send_text(request, MHD_HTTP_SERVICE_UNAVAILABLE,
                  "not ready: the cluster does not answer\n");
    }
}

static void add_head(struct kv_buffer *text, const char *name, const char *type, const char *help)
{
    char line[LINE_BYTES_MAX];
    (void)snprintf(line, sizeof line, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
    kv_buffer_append(text, line, strlen(line));
}

static void add_sample(struct kv_buffer *text, const char *name, const char *labels, uint64_t value)
{
    char line[LINE_BYTES_MAX];
    (void)snprintf(line, sizeof line, "%s%s %" PRIu64 "\n", name, labels, value);
    kv_buffer_append(text, line, strlen(line));
}

void http_on_metrics(struct http_request *request)
{
    static const char responses[] = "kvgate_http_responses_total";
    static const char expiry[] = "kv_certificate_expiry_timestamp_seconds"; /* as at the nodes */
    const struct gate *gate = request->gate;
    const struct gate_counters *counters = &gate->counters;
    const struct {
        const char *name, *type, *help;
        uint64_t value;
    } plain[] = {
        {"kvgate_redis_connections", "gauge", "Open Redis connections.",
         counters->redis_connections},
        {"kvgate_redis_commands_total", "counter", "Redis commands received.",
         counters->redis_commands},
        {"kvgate_http_requests_in_flight", "gauge",
         "HTTP requests and watches currently using the cluster.",
         gate_budget_used(gate, ADMISSION_REQUESTS) + gate_budget_used(gate, ADMISSION_STALLED) +
             counters->http_watches},
        {"kvgate_clients_opened_total", "counter", "Clients of the cluster opened for requests.",
         gate_accounts_opened(gate)},
        {"kvgate_http_watches", "gauge", "Open HTTP watches.", counters->http_watches},
        {"kvgate_http_body_bytes", "gauge", "Bytes of request bodies in memory.",
         gate_budget_used(gate, ADMISSION_BODIES)},
        {"kvgate_reserved_bytes", "gauge", "Memory reserved by HTTP and ZeroMQ requests.",
         gate_budget_used(gate, ADMISSION_MEMORY)},
        {"kvgate_budget_bytes", "gauge", "Limit on the memory that requests may reserve.",
         gate_budget_limit(gate, ADMISSION_MEMORY)},
    };
    struct kv_buffer text = {0};
    for (size_t i = 0; i < sizeof plain / sizeof plain[0]; i++) {
        add_head(&text, plain[i].name, plain[i].type, plain[i].help);
        add_sample(&text, plain[i].name, "", plain[i].value);
    }
    add_head(&text, responses, "counter", "HTTP responses by status class.");
    for (int digit = 2; digit <= 5; digit++) {
        char labels[LINE_BYTES_MAX / 8];
        (void)snprintf(labels, sizeof labels, "{class=\"%dxx\"}", digit);
        add_sample(&text, responses, labels, counters->http_responses[digit]);
    }
    add_head(&text, expiry, "gauge", "Earliest expiry in the certificate chain; 0 without TLS.");
    add_sample(&text, expiry, "{certificate=\"identity\"}", (uint64_t)counters->identity_ends_s);
    add_sample(&text, expiry, "{certificate=\"tls\"}",
               gate->tls == NULL ? 0 : (uint64_t)gate->tls->ends_s);
    http_send(request, MHD_HTTP_OK,
              http_response("text/plain; version=0.0.4; charset=utf-8", kv_buffer_slice(&text)));
    kv_buffer_close(&text);
}
