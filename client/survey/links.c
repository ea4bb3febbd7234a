/* SPDX-License-Identifier: Apache-2.0 */
/* links: see the header. */
#include "client/survey/links.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/survey/survey.h"
#include "multicast/base/bytes.h"
#include "multicast/base/note.h"

struct survey_link survey_link_of(const kv_cluster_status *status, uint32_t place, uint32_t to)
{
    char name[NOTE_NAME_BYTES];
    char *rest = NULL;
    (void)snprintf(name, sizeof name, NOTE_PEER, to);
    struct survey_link link;
    link.round_trip_us = strtoull(kv_cluster_status_node_note(status, place, name), &rest, 10);
    link.retransmissions = strtoull(rest, &rest, 10);
    link.state = rest + strspn(rest, " ");
    return link;
}

static bool is_down(struct survey_link link)
{
    return strcmp(link.state, "down") == 0;
}

bool survey_is_reached_by_peers(const kv_cluster_status *status, uint32_t node)
{
    char failure[NOTE_NAME_BYTES];
    (void)snprintf(failure, sizeof failure, NOTE_LINK, node);
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const kv_node_status peer = kv_cluster_status_node(status, i);
        if (strcmp(survey_link_of(status, i, node).state, "relayed") == 0) {
            return true; /* by a third node, which this client may not reach either */
        }
        if (peer.reachable && peer.node != node && !is_down(survey_link_of(status, i, node)) &&
            kv_cluster_status_node_note(status, i, failure)[0] == '\0') {
            return true;
        }
    }
    return false;
}

struct row {
    uint32_t from, to;
    bool bad;
    struct survey_link link;
};

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_nodes(const void *left, const void *right)
{
    const struct row *a = left;
    const struct row *b = right;
    return a->from != b->from ? compare_numbers(a->from, b->from) : compare_numbers(a->to, b->to);
}

static int worst_first(const void *left, const void *right)
{
    const struct row *a = left;
    const struct row *b = right;
    if (a->bad != b->bad) {
        return a->bad ? -1 : 1;
    }
    return compare_numbers(b->link.round_trip_us, a->link.round_trip_us);
}

static json_t *row_json(const struct row *row)
{
    const struct survey_link link = row->link;
    return json_pack("{si si so so sI}", "from", row->from, "to", row->to, "state",
                     survey_text(link.state, strlen(link.state)), "round_trip_ms",
                     link.round_trip_us == 0 ? json_null()
                                             : json_real((double)link.round_trip_us / 1e3),
                     "retransmissions", (json_int_t)link.retransmissions);
}

json_t *survey_link_rows(const kv_cluster_status *status, size_t most)
{
    const uint32_t nodes = kv_cluster_status_nodes(status);
    struct row *rows = kv_alloc_zero((size_t)nodes * nodes + 1, sizeof *rows);
    size_t count = 0;
    for (uint32_t i = 0; i < nodes; i++) {
        for (uint32_t k = 0; k < nodes; k++) {
            const uint32_t to = kv_cluster_status_node(status, k).node;
            const struct survey_link link = survey_link_of(status, i, to);
            const bool bad = strcmp(link.state, "good") != 0 && strcmp(link.state, "unknown") != 0;
            if (link.state[0] != '\0') {
                rows[count++] = (struct row){kv_cluster_status_node(status, i).node, to, bad, link};
            }
        }
    }
    qsort(rows, count, sizeof *rows, worst_first);
    count = count < most ? count : most;
    qsort(rows, count, sizeof *rows, by_nodes); /* so that rows do not jump on a screen */
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(list, row_json(&rows[i]));
    }
    kv_free(rows);
    return list;
}
