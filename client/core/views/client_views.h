/* SPDX-License-Identifier: Apache-2.0 */
/* client_views: opens and closes the snapshot of a scan whose page keeps changing. Its requests are
 * parts of that scan, so the scan keeps its deadline and its place in the client's order.
 * [placement.md, RD13] For client_scan.c. */
#ifndef CLIENT_CORE_VIEWS_CLIENT_VIEWS_H
#define CLIENT_CORE_VIEWS_CLIENT_VIEWS_H

#include "client/core/client_operation.h"
#include "client/core/views/client_rounds.h"

enum client_views_phase {
    CLIENT_VIEWS_OPENING,
    CLIENT_VIEWS_RESUMING,
    CLIENT_VIEWS_RESTING, /* no request is out; begin a round after `gap_us` */
    CLIENT_VIEWS_OPEN     /* no request is out */
};

struct client_views {
    enum client_views_phase phase;
    struct client_rounds rounds;
    kv_group_id alone;     /* the only partition that has the range, or 0 [tags.md, TG4] */
    struct client_aim aim; /* for those who read the views, once they are open */
    uint64_t opener, gap_us;
    uint32_t left;                                 /* parts without an answer */
    struct client_operation *parts[KV_GROUPS_MAX]; /* by group, as is the next */
    struct client_view of[KV_GROUPS_MAX];
};

/* The result is RESTING, and for kv_free. */
struct client_views *client_views_new(struct client *client, uint32_t partitions,
                                      kv_group_id alone);

/* The client must have room for a part for each partition. */
void client_views_begin_round(struct client *client, struct client_operation *scan,
                              struct client_views *views);

/* Return whether the views can do without a part's answer. */
bool client_views_can_spare(const struct client_views *views, const struct client_operation *part);

/* Take client->answer, unless the part has failed, and release the part. */
void client_views_on_part(struct client *client, struct client_views *views,
                          struct client_operation *part, bool is_answered);

/* Close the views and end any pause, without waiting for answers. They are then RESTING, and
 * can be opened again. `views` may be NULL. */
void client_views_close(struct client *client, struct client_operation *scan,
                        struct client_views *views);

#endif
