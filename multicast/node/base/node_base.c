/* SPDX-License-Identifier: Apache-2.0 */
/* node_base: the small functions that all parts of the node call: time, log lines, access to a
 * member, short answers. Kept apart so that those parts do not depend on each other for them. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/file/file.h"
#include "multicast/node/base/node_internal.h"
#include "multicast/wire/codec.h"

/* Damaged checkpoints that are kept of one group: evidence must not fill the disk. */
#define NODE_KEPT_MAX 8

kv_instant node_clock(void)
{
    return (kv_instant){kv_monotonic_us()};
}

kv_clock node_clock_physical(void)
{
    return (kv_clock){kv_unix_us()};
}

uint64_t node_random(const struct node *node)
{
    uint64_t tag = 0;
    if (getrandom(&tag, sizeof tag, 0) != sizeof tag || tag == 0) {
        tag = log_id(node->log) + node->now.us;
    }
    return tag;
}

void node_log(struct node *node, enum node_severity severity, const char *lines)
{
    if (node->settings.observer != NULL) {
        node->settings.observer->log(node->settings.observer, severity, lines);
    } else {
        node->settings.report(lines, node->settings.report_context);
    }
}

void node_report(struct node *node, const char *format, ...)
{
    char line[NODE_ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    node_log(node, NODE_INFO, line);
}

void node_complain(struct node *node, enum node_severity severity, const char *format, ...)
{
    char line[NODE_ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    node_log(node, severity, line);
}

void node_note(struct kv_buffer *notes, const char *format, ...)
{
    char line[NODE_ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    kv_text_tame(line);
    if (notes->size + strlen(line) < WIRE_NOTES_BYTES_MAX) {
        kv_buffer_append(notes, line, strlen(line));
        kv_buffer_append(notes, "\n", 1);
    }
}

void node_problem(struct kv_buffer *notes, enum problem kind, const char *format, ...)
{
    char text[NODE_ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    node_note(notes, "%s=%s", problem_table[kind].note, text);
}

struct node_member *node_member_of(struct node *node, kv_group_id group)
{
    uint8_t position = group.value < KV_GROUPS_MAX ? node->member_of[group.value] : 0;
    return position == 0 ? NULL : &node->members[position - 1];
}

bool node_defers_to_leader(const struct node *node, const struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    if (raft_role(raft) == RAFT_LEADER || node->level.in_force.number < WIRE_LEVEL_ZONES) {
        return false;
    }
    const kv_instant since =
        member->leaderless_since.us != 0 ? member->leaderless_since : node->started;
    return !kv_instant_reached(kv_instant_add(since, NODE_DEFER_US), node->now);
}

struct wire_member_status node_member_status(const struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    struct node_application_status application =
        member->application.ops->status(member->application.state);
    return (struct wire_member_status){
        .group = member->group,
        .role = node_is_suspended(&member->suspension) ? WIRE_ROLE_LEARNER
                                                       : (enum wire_role)raft_role(raft),
        .term = raft_term(raft),
        .leader = raft_leader(raft),
        .last = raft_last(raft),
        .commit = raft_commit(raft),
        .applied = order_delivered_index(member->order),
        .delivered = order_delivered(member->order) -
                     member->effects.delivery_count, /* those are not in the digest yet */
        .digest = application.digest,
        .keys = application.keys,
        .sessions = application.sessions,
        .commands = member->commands,
        .reads = member->reads_served,
        .messages = member->messages,
        .waiting = application.waiting + application.held + member->aside[member->group.value],
        .checkpoint = member->cut.last,
    };
}

static void note_leader(const struct node *node, struct node_member *member)
{
    member->leaderless_since = raft_leader(order_raft(member->order)).value != 0
                                   ? KV_INSTANT_NEVER
                                   : kv_instant_min(member->leaderless_since, node->now);
}

enum status node_step_raft(struct node *node, struct node_member *member, struct raft_event event)
{
    event.now = node->now;
    struct order_event order_event = {
        .kind = ORDER_EVENT_RAFT, .raft = event, .physical = node_clock_physical()};
    member->touched = true;
    const enum status status = order_step(member->order, &order_event, &member->effects);
    if (member->effects.raft.role_changed) {
        note_leader(node, member);
    }
    return status;
}

void node_answer_outcome(struct node *node, const struct net_route *route, kv_group_id group,
                         kv_message_id id, enum wire_outcome outcome)
{
    struct node_member *member = node_member_of(node, group);
    struct wire_message message = {
        .kind = WIRE_MESSAGE_REPLY, .group = group, .as.reply = {.id = id, .outcome = outcome}};
    if (member != NULL) {
        kv_node_id leader = raft_leader(order_raft(member->order));
        bool self_but_not_leading =
            kv_node_equal(leader, node->self) && outcome == WIRE_OUTCOME_NOT_LEADER;
        message.as.reply.leader = self_but_not_leading ? KV_NODE_NONE : leader;
    }
    node_meter_turn_away(node, group, id, outcome);
    node_outbox_answer(&node->outbox, route, &message);
}

void node_answer_stuck(struct node *node, const struct net_route *route, kv_group_id group,
                       kv_message_id id, kv_slice why)
{
    struct wire_message message = {
        .kind = WIRE_MESSAGE_REPLY,
        .group = group,
        .as.reply = {.id = id, .outcome = WIRE_OUTCOME_BUSY, .leader = node->self, .body = why}};
    node_meter_turn_away(node, group, id, WIRE_OUTCOME_BUSY);
    node_outbox_answer(&node->outbox, route, &message);
}

void node_refuse(struct node *node, const struct net_route *route, enum wire_refusal_reason reason,
                 const char *text)
{
    struct wire_message message = {.kind = WIRE_MESSAGE_REFUSAL};
    message.as.refusal = (struct wire_refusal){
        .reason = reason,
        .version_min = WIRE_VERSION_MIN,
        .version_max = WIRE_VERSION,
        .text = kv_slice_of_text(text),
    };
    node_outbox_answer(&node->outbox, route, &message);
}

const struct node_suspension_row node_suspensions[] = {
#define X(name, label, text) [NODE_SUSPENDED_##name] = {label, text},
    NODE_SUSPENSION_MAP(X)
#undef X
};

void node_suspend(struct node *node, struct node_member *member, enum node_suspension cause)
{
    KV_ASSERT(cause != NODE_TRUSTED);
    member->suspension.cause = cause;
    member->suspension.since = node->now;
    node_complain(
        node, NODE_WARN,
        "group %u: suspended; this replica will be rebuilt once the others elect a leader "
        "without it",
        (unsigned)member->group.value);
}

void node_distrust(struct node *node, const struct node_member *member, const char *why)
{
    if (node->failure != STATUS_OK) {
        return;
    }
    node->failure = STATUS_CORRUPT;
    snprintf(node->failure_text.text, sizeof node->failure_text.text, "ALARM: group %u in %s: %s",
             (unsigned)member->group.value, node->settings.directory, why);
    if (member->application.checkpoint_ops != NULL && node_set_aside(node, member) != STATUS_OK) {
        node->failure = STATUS_IO; /* the next life would meet it again */
    }
}

enum status node_set_aside(struct node *node, const struct node_member *member)
{
    char kept[NODE_PATH_BYTES + 32];
    struct file_error error = {"too many quarantined copies exist; remove some"};
    if (access(member->state_path, F_OK) != 0) {
        return STATUS_OK; /* done before */
    }
    for (uint32_t i = 1; i <= NODE_KEPT_MAX; i++) {
        (void)snprintf(kept, sizeof kept, "%s.damaged-%u", member->state_path, (unsigned)i);
        if (access(kept, F_OK) == 0) {
            continue;
        }
        if (file_rename(NULL, member->state_path, kept, &error) != STATUS_OK ||
            file_sync_name(NULL, kept, &error) != STATUS_OK) {
            break;
        }
        node_complain(node, NODE_WARN, "group %u: moved its checkpoint to %s",
                      (unsigned)member->group.value, kept);
        return STATUS_OK;
    }
    node_complain(node, NODE_ERROR, "group %u: cannot quarantine %s: %s",
                  (unsigned)member->group.value, member->state_path, error.text);
    return STATUS_IO;
}
