/* SPDX-License-Identifier: Apache-2.0 */
/* node_audit: a line for each command of an admin, written before the command is carried out.
 * The line of an ordered command gets its outcome afterwards. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "multicast/node/node_internal.h"

#define AUDIT_FILE "AUDIT"

/* Ends a line until this node has answered the command; another leader may do that. */
#define UNKNOWN " (outcome not known)"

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

static void save(struct node *node)
{
    struct kv_buffer *audit = &node->door.audit;
    if (audit->size > AUDIT_BYTES_MAX) {
        const uint8_t *end = audit->data + audit->size;
        const uint8_t *kept =
            (const uint8_t *)memchr(end - AUDIT_BYTES_MAX, '\n', AUDIT_BYTES_MAX) + 1;
        audit->size = (size_t)(end - kept);
        memmove(audit->data, kept, audit->size);
    }
    /* A full disk must not keep an admin from mending it. */
    if (!node_door_save(node, AUDIT_FILE, kv_buffer_slice(audit))) {
        node_report(node, "audit: the last line could not be written to disk");
    }
}

/* Returns the time of the line, which no other line has. */
static uint64_t append(struct node *node, kv_slice user, const char *deed, const char *ending)
{
    struct node_door *door = &node->door;
    char line[NODE_ERROR_BYTES];
    const uint64_t now_us = node_clock_physical().value;
    door->line_us = now_us == door->line_us ? now_us + 1 : now_us;
    snprintf(line, sizeof line, "%" PRIu64 " %.*s %s%s\n", door->line_us, (int)user.size,
             (const char *)user.data, deed, ending);
    kv_buffer_append(&door->audit, line, strlen(line));
    node_report(node, "audit: %.*s: %s%s", (int)user.size, (const char *)user.data, deed,
                ending[0] == '\0' ? "" : " (requested)");
    save(node);
    return door->line_us;
}

void node_audit_add(struct node *node, kv_slice user, const char *deed)
{
    struct node_door *door = &node->door;
    const uint64_t digest =
        XXH3_64bits_withSeed(deed, strlen(deed), XXH3_64bits(user.data, user.size));
    if (digest != door->last_deed || kv_instant_reached(door->deed_until, node->now)) {
        door->last_deed = digest;
        door->deed_until = kv_instant_add(node->now, RESEND_US);
        (void)append(node, user, deed, "");
    }
}

static struct node_deed *find(struct node_door *door, kv_group_id group, kv_message_id id)
{
    for (uint32_t i = 0; i < NODE_DEEDS_MAX && i < door->deed_count; i++) {
        if (kv_group_equal(door->deeds[i].group, group) &&
            kv_message_id_equal(door->deeds[i].id, id)) {
            return &door->deeds[i];
        }
    }
    return NULL;
}

void node_audit_begin(struct node *node, kv_slice user, const char *deed, kv_group_id group,
                      kv_message_id id)
{
    struct node_door *door = &node->door;
    if (find(door, group, id) == NULL) {
        struct node_deed *next = &door->deeds[door->deed_count++ % NODE_DEEDS_MAX];
        door->deeds_open += !next->open;
        *next = (struct node_deed){group, id, append(node, user, deed, UNKNOWN), true};
    }
}

void node_audit_end(struct node *node, const struct node_member *member, kv_message_id id,
                    kv_slice answer)
{
    struct node_door *door = &node->door;
    struct node_deed *deed = door->deeds_open == 0 ? NULL : find(door, member->group, id);
    if (deed == NULL || !deed->open) {
        return;
    }
    deed->open = false;
    door->deeds_open--;
    char head[sizeof "18446744073709551615 "];
    const size_t head_size = (size_t)snprintf(head, sizeof head, "%" PRIu64 " ", deed->time_us);
    const char *all = (const char *)door->audit.data;
    const char *line = memmem(all, door->audit.size, head, head_size);
    const char *mark = line == NULL ? NULL
                                    : memmem(line, door->audit.size - (size_t)(line - all), UNKNOWN,
                                             strlen(UNKNOWN));
    if (mark == NULL) {
        return; /* newer lines have pushed it out */
    }
    const char *refusal = member->application.ops->refusal(answer);
    const size_t after = (size_t)(mark - all) + strlen(UNKNOWN);
    char outcome[NODE_DEED_BYTES] = "";
    struct kv_buffer changed = {0};
    if (refusal != NULL) {
        snprintf(outcome, sizeof outcome, " (refused: %s)", refusal);
    }
    node_report(node, "audit: %.*s%s", (int)(mark - line - (ptrdiff_t)head_size), line + head_size,
                refusal == NULL ? " (done)" : outcome);
    kv_buffer_append(&changed, all, (size_t)(mark - all));
    kv_buffer_append(&changed, outcome, strlen(outcome));
    kv_buffer_append(&changed, all + after, door->audit.size - after);
    kv_buffer_close(&door->audit);
    door->audit = changed;
    save(node);
}

void node_audit_answer(struct node *node, const struct net_route *route)
{
    node_outbox_answer(
        &node->outbox, route,
        &(struct wire_message){.kind = WIRE_MESSAGE_ACCESS_REPLY,
                               .as.access_reply = {.what = WIRE_ACCESS_AUDIT,
                                                   .bytes = kv_buffer_slice(&node->door.audit)}});
}
