/* SPDX-License-Identifier: Apache-2.0 */
/* client_scan: a scan, whose parts are operations of their own. For the client core's files. */
#ifndef KV_CLIENT_CLIENT_SCAN_H
#define KV_CLIENT_CLIENT_SCAN_H

#include "client/core/client_operation.h"

void client_scan_start(struct client *client, struct client_operation *scan);
void client_scan_on_part(struct client *client, struct client_operation *part,
                         const struct wire_reply *reply);
/* A part has failed. Return true if its scan goes on without it; the part is then released. */
bool client_scan_forgives(struct client *client, struct client_operation *part);
/* Release the parts that are left, and close any views. */
void client_scan_drop(struct client *client, struct client_operation *scan);
bool client_scan_has_views(const struct client_operation *scan);
/* Return the views that an answered scan leaves to its caller, or NULL. */
const struct client_aim *client_scan_kept_views(const struct client_operation *scan);
void client_scan_free(struct client_operation *scan);

#endif
