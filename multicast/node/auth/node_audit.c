/* SPDX-License-Identifier: Apache-2.0 */
/* node_audit: a line for each command of an admin, written before the command is carried out. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "multicast/node/node_internal.h"

#define AUDIT_FILE "AUDIT"

/* Some thousand lines; the file is written whole. Older ones are in the node's log. */
#define AUDIT_BYTES_MAX ((size_t)128 * 1024)

/* Longer than a client's first pauses. */
#define RESEND_US 1000000

void node_audit_open(struct node *node)
{
    if (!node_door_load(node, AUDIT_FILE, &node->door.audit)) {
        kv_buffer_clear(&node->door.audit);
    }
}

void node_audit_add(struct node *node, kv_slice user, const char *deed)
{
    struct node_door *door = &node->door;
    struct kv_buffer *audit = &door->audit;
    char line[NODE_ERROR_BYTES];
    const uint64_t digest =
        XXH3_64bits_withSeed(deed, strlen(deed), XXH3_64bits(user.data, user.size));
    if (digest == door->last_deed && !kv_instant_reached(door->deed_until, node->now)) {
        return;
    }
    door->last_deed = digest;
    door->deed_until = kv_instant_add(node->now, RESEND_US);
    snprintf(line, sizeof line, "%" PRIu64 " %.*s %s\n", node_clock_physical().value,
             (int)user.size, (const char *)user.data, deed);
    kv_buffer_append(audit, line, strlen(line));
    if (audit->size > AUDIT_BYTES_MAX) {
        const uint8_t *end = audit->data + audit->size;
        const uint8_t *kept =
            (const uint8_t *)memchr(end - AUDIT_BYTES_MAX, '\n', AUDIT_BYTES_MAX) + 1;
        audit->size = (size_t)(end - kept);
        memmove(audit->data, kept, audit->size);
    }
    /* A full disk must not keep an admin from mending it. */
    const bool saved = node_door_save(node, AUDIT_FILE, kv_buffer_slice(audit));
    node_report(node, "audit: %.*s: %s%s", (int)user.size, (const char *)user.data, deed,
                saved ? "" : " (not on disk)");
}

void node_audit_answer(struct node *node, const struct net_route *route)
{
    node_outbox_answer(
        &node->outbox, route,
        &(struct wire_message){.kind = WIRE_MESSAGE_ACCESS_REPLY,
                               .as.access_reply = {.what = WIRE_ACCESS_AUDIT,
                                                   .bytes = kv_buffer_slice(&node->door.audit)}});
}
