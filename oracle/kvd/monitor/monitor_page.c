/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_page: the data of the status page. A thread of HTTP asks all nodes as a client does, and
 * only while somebody looks. */
#include "oracle/kvd/monitor/monitor_internal.h"

/* However many look, the nodes are not asked more often. */
#define VIEW_FRESH_US 500000

/* A rate over a longer time says nothing of now. */
#define VIEW_STALE_US 10000000

void monitor_page_close(struct monitor_page *page)
{
    survey_close(&page->survey);
    kv_client_close(&page->client);
    json_decref(page->view);
    page->view = NULL;
}

static void refresh(struct monitor *monitor, const struct node_facts *facts)
{
    struct monitor_page *page = &monitor->page;
    const bool open = facts->security == NODE_SECURITY_NONE;
    const kv_client_options options = {.struct_size = sizeof options,
                                       .cluster_name = monitor->settings.cluster,
                                       .transport = "direct",
                                       .identity = open ? NULL : monitor->settings.key_path,
                                       .keyless = open};
    if (page->security != facts->security || kv_now_us() > page->viewed_us + VIEW_STALE_US) {
        monitor_page_close(page);
    }
    page->security = facts->security;
    json_decref(page->view);
    page->view = NULL;
    kv_status status =
        page->client == NULL ? kv_client_open(facts->endpoint, &options, &page->client) : KV_OK;
    if (status == KV_OK) {
        status = survey_view(&page->survey, page->client, /* the default */ 0, /* load */ false,
                             &page->view);
    }
    if (status != KV_OK && status != KV_UNAVAILABLE) { /* slow handshakes go on the next time */
        monitor_page_close(page);
    }
    page->viewed_us = kv_now_us();
}

static void hide(json_t *view, const char *table, const char *column)
{
    const json_t *rows = json_object_get(json_object_get(view, "tables"), table);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_object_del(json_array_get(rows, i), column);
    }
}

bool monitor_write_view(struct monitor *monitor, const struct node_facts *facts, FILE *out)
{
    struct monitor_page *page = &monitor->page;
    pthread_mutex_lock(&page->lock);
    if (kv_now_us() > page->viewed_us + VIEW_FRESH_US || page->security != facts->security) {
        refresh(monitor, facts);
    }
    /* Names of keys are for those who could as well ask the store: anybody on the machine of an
     * open cluster. */
    if (!monitor->http.loopback || facts->security != NODE_SECURITY_NONE ||
        !json_is_true(json_object_get(page->view, "open"))) {
        hide(page->view, "locks", "key");
        hide(page->view, "slow", "key");
    }
    if (!monitor_shows_counts(monitor, facts)) {
        hide(page->view, "groups", "keys");
    }
    const bool written = json_dumpf(page->view, out, JSON_COMPACT | JSON_REAL_PRECISION(6)) == 0;
    pthread_mutex_unlock(&page->lock);
    return written;
}
