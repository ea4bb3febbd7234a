/* SPDX-License-Identifier: Apache-2.0 */
/* node_audit: a line for each command of an admin, written before the command is carried out.
 * The line of an ordered command gets its outcome afterwards. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "multicast/node/auth/auth_internal.h"

#define AUDIT_FILE "AUDIT"

/* No user can have this name. */
#define PLANNER "(planner)"

/* This text ends a line until this node has answered the command, which another leader may do
 * instead. */
#define UNKNOWN " (outcome not known)"

/* The file is written whole, and holds some thousand lines. Older ones are in the node's log. */
#define AUDIT_BYTES_MAX ((size_t)128 * 1024)

/* This time is longer than a client's first pauses between resends. */
#define RESEND_US 1000000

void node_audit_open(struct node *node)
{
    if (!node_auth_load(node, AUDIT_FILE, &node->auth->audit)) {
        kv_buffer_clear(&node->auth->audit);
    }
}

static void save(struct node *node)
{
    struct kv_buffer *audit = &node->auth->audit;
    if (audit->size > AUDIT_BYTES_MAX) {
        const uint8_t *end = audit->data + audit->size;
        const uint8_t *kept =
            (const uint8_t *)memchr(end - AUDIT_BYTES_MAX, '\n', AUDIT_BYTES_MAX) + 1;
        audit->size = (size_t)(end - kept);
        memmove(audit->data, kept, audit->size);
    }
    /* A full disk must not keep an admin from mending it. */
    if (!node_auth_save(node, AUDIT_FILE, kv_buffer_slice(audit))) {
        node_report(node, "audit: the last line could not be written to disk");
    }
}

/* Append a line, and return its time, which no other line has. */
static uint64_t append(struct node *node, kv_slice user, const char *action, const char *ending)
{
    struct node_auth *auth = node->auth;
    char line[NODE_ERROR_BYTES];
    const uint64_t now_us = node_clock_physical().value;
    auth->line_us = now_us == auth->line_us ? now_us + 1 : now_us;
    snprintf(line, sizeof line, "%" PRIu64 " %.*s %s%s\n", auth->line_us, (int)user.size,
             (const char *)user.data, action, ending);
    kv_buffer_append(&auth->audit, line, strlen(line));
    node_report(node, "audit: %.*s: %s%s", (int)user.size, (const char *)user.data, action,
                ending[0] == '\0' ? "" : " (requested)");
    save(node);
    return auth->line_us;
}

void node_audit_add(struct node *node, kv_slice user, const char *action)
{
    struct node_auth *auth = node->auth;
    const uint64_t digest =
        XXH3_64bits_withSeed(action, strlen(action), XXH3_64bits(user.data, user.size));
    if (digest != auth->last_entry || kv_instant_reached(auth->resend_until, node->now)) {
        auth->last_entry = digest;
        auth->resend_until = kv_instant_add(node->now, RESEND_US);
        (void)append(node, user, action, "");
    }
}

void node_audit_plan(struct node *node, const char *action)
{
    if (node->auth->keys == NULL) {
        node_report(node, "planner: %s", action);
    } else {
        node_audit_add(node, kv_slice_of_text(PLANNER), action);
    }
}

static struct node_audit_entry *find(struct node_auth *auth, kv_group_id group, kv_message_id id)
{
    for (uint32_t i = 0; i < NODE_AUDIT_ENTRIES_MAX && i < auth->entry_count; i++) {
        if (kv_group_equal(auth->entries[i].group, group) &&
            kv_message_id_equal(auth->entries[i].id, id)) {
            return &auth->entries[i];
        }
    }
    return NULL;
}

void node_audit_begin(struct node *node, kv_slice user, const char *action, kv_group_id group,
                      kv_message_id id)
{
    struct node_auth *auth = node->auth;
    if (find(auth, group, id) == NULL) {
        struct node_audit_entry *next =
            &auth->entries[auth->entry_count++ % NODE_AUDIT_ENTRIES_MAX];
        auth->entries_open += !next->open;
        *next = (struct node_audit_entry){group, id, append(node, user, action, UNKNOWN), true};
    }
}

void node_audit_end(struct node *node, const struct node_member *member, kv_message_id id,
                    kv_slice answer)
{
    struct node_auth *auth = node->auth;
    struct node_audit_entry *entry = auth->entries_open == 0 ? NULL : find(auth, member->group, id);
    if (entry == NULL || !entry->open) {
        return;
    }
    entry->open = false;
    auth->entries_open--;
    char head[sizeof "18446744073709551615 "];
    const size_t head_size = (size_t)snprintf(head, sizeof head, "%" PRIu64 " ", entry->time_us);
    const char *all = (const char *)auth->audit.data;
    const char *line = memmem(all, auth->audit.size, head, head_size);
    const char *mark = line == NULL ? NULL
                                    : memmem(line, auth->audit.size - (size_t)(line - all), UNKNOWN,
                                             strlen(UNKNOWN));
    if (mark == NULL) {
        return; /* newer lines have pushed the entry out */
    }
    const char *refusal = member->application.auth_ops->refusal(answer);
    const size_t after = (size_t)(mark - all) + strlen(UNKNOWN);
    char outcome[NODE_AUDIT_ENTRY_BYTES] = "";
    struct kv_buffer changed = {0};
    if (refusal != NULL) {
        snprintf(outcome, sizeof outcome, " (refused: %s)", refusal);
    }
    node_report(node, "audit: %.*s%s", (int)(mark - line - (ptrdiff_t)head_size), line + head_size,
                refusal == NULL ? " (done)" : outcome);
    kv_buffer_append(&changed, all, (size_t)(mark - all));
    kv_buffer_append(&changed, outcome, strlen(outcome));
    kv_buffer_append(&changed, all + after, auth->audit.size - after);
    kv_buffer_close(&auth->audit);
    auth->audit = changed;
    save(node);
}

void node_audit_answer(struct node *node, const struct net_route *route)
{
    node_outbox_answer(
        &node->outbox, route,
        &(struct wire_message){.kind = WIRE_MESSAGE_ACCESS_REPLY,
                               .as.access_reply = {.what = WIRE_ACCESS_AUDIT,
                                                   .bytes = kv_buffer_slice(&node->auth->audit)}});
}
