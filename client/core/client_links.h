/* SPDX-License-Identifier: Apache-2.0 */
/* client_links: a request waits in the core until its link is nearly empty
 * (docs/internals/protocol/admission.md). There it can still be withdrawn, and is not in doubt.
 *
 * The core's owner says when a link has room. None of this applies without `watches_links` in the
 * settings.
 *
 * A27 A client gives a link CLIENT_LINK_BYTES of requests, and more only when that link is not
 *     backed up (A9). The other requests are *held* in their order. If their time runs out there,
 *     they end as not executed. A request states the time that is left when it leaves. Small
 *     requests to the oracle are not held. A held request tries another node when nothing has moved
 *     at IDLE_LOOKS_MAX checks in a row, which are CLIENT_TIMEOUT_US apart.
 * A28 A held request is passed over when it has less time left than NEEDED_ANSWERS response times
 *     and CLIENT_TIMEOUT_US, unless one of its groups may have it already. That never happens in
 *     the first half of its time. It is still sent if no other request is held, so a deep pipeline
 *     can use all of its time. The remaining parts of an MGET are never passed over.
 *
 * Tests. tests/unit/client/test_client_links.c, tests/sim/bounds/burst.c */
#ifndef KV_CLIENT_CLIENT_LINKS_H
#define KV_CLIENT_CLIENT_LINKS_H

#include "client/core/client.h"

/* This fills one frame. */
#define CLIENT_LINK_BYTES ((uint32_t)256 * 1024)

/* ---- For the owner of the core; not during a step ---- */

/* Note that all requests to this node have been given to its link, and whether that is backed
 * up. */
void client_links_note(struct client *client, kv_node_id node, bool is_backed_up);

/* Return whether requests may be held for any node, or for this one. CLIENT_EVENT_ROOM sends
 * some. */
bool client_links_hold_any(const struct client *client);
bool client_links_hold_for(const struct client *client, kv_node_id node);

/* The process of a node has ended. The next TIME event sends its requests to other replicas. */
void client_links_note_gone(struct client *client, kv_node_id node, kv_instant now);

/* ---- For the files of the core ---- */

struct client_operation;
struct client_leg;

/* Hold a leg that was about to go to leg->target and return true, or else count its bytes. */
bool client_links_hold(struct client *client, struct client_operation *operation,
                       struct client_leg *leg);

/* During a TIME event, return whether bytes have lately moved to or from the leg's node. */
bool client_links_moves(const struct client *client, const struct client_leg *leg);

/* The time of a held leg has come. Return false if it should try another node. */
bool client_links_wait_on(struct client *client, const struct client_operation *operation,
                          struct client_leg *leg);

void client_links_on_room(struct client *client, kv_node_id node);

#endif
