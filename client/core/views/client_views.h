/* SPDX-License-Identifier: Apache-2.0 */
/* client_views: opens and closes the snapshot of a scan whose page keeps changing. Its requests are
 * parts of that scan, so the scan keeps its deadline and its place in the client's order.
 * [placement.md, R13] For client_scan.c. */
#ifndef CLIENT_CORE_VIEWS_CLIENT_VIEWS_H
#define CLIENT_CORE_VIEWS_CLIENT_VIEWS_H

#include "client/core/client_operation.h"
#include "client/core/views/client_rounds.h"

enum client_views_phase {
    CLIENT_VIEWS_OPENING,
    CLIENT_VIEWS_RESUMING,
    CLIENT_VIEWS_RESTING, /* no request is out; begin a round after `gap_us` */
    CLIENT_VIEWS_OPEN,    /* no request is out */
    CLIENT_VIEWS_CLOSING,
    CLIENT_VIEWS_CLOSED
};

struct client_views {
    enum client_views_phase phase;
    struct client_rounds rounds;
    uint64_t opener, gap_us;
    uint32_t left;                                 /* parts without an answer */
    struct client_operation *parts[KV_GROUPS_MAX]; /* by group, as is the next */
    struct client_view of[KV_GROUPS_MAX];
};

/* The result is RESTING, and for kv_free. */
struct client_views *client_views_new(struct client *client, uint32_t partitions);

/* The client must have room for a part for each partition. */
void client_views_begin_round(struct client *client, struct client_operation *scan,
                              struct client_views *views);

/* Return whether the views can do without a part's answer. */
bool client_views_can_spare(const struct client_views *views, const struct client_operation *part);

/* Take client->answer, unless the part has failed, and release the part. */
void client_views_on_part(struct client *client, struct client_views *views,
                          struct client_operation *part, bool is_answered);

void client_views_close(struct client *client, struct client_operation *scan,
                        struct client_views *views);

/* Release the parts that are left. The nodes' timers end what those would have ended. */
void client_views_drop(struct client *client, struct client_views *views);

#endif
