/* SPDX-License-Identifier: Apache-2.0 */
/* client_on_reply: what each outcome of a request means for its operation.
 *
 * 1. Only ANSWERED with a verdict about the command is definitive [X2], from whichever group. A refusal says that one sending
 *    on one leg was not ordered.
 * 2. A refusal of an older sending only clears its booking: the latest sending of that leg is on its way and will be answered.
 * 3. REFUSED and SESSION_UNKNOWN come as outcomes (not ordered) or as verdicts (ordered, and found so at its turn); both mean
 *    that this sending has had no effect, and nothing about others of the same id.
 * 4. What an answer to an older attempt says of places is worth knowing; the rest of it is past. */
#include <stdio.h>

#include "client/core/client_internal.h"
#include "client/core/views/client_notices.h"
#include "client/core/client_overload.h"
#include "partition/command/bundle.h"
#include "partition/command/lifetime.h"

/* What became of the leg's latest sending, rather than of an older one. */
static bool client_is_latest(const struct client_leg *leg, kv_node_id from)
{
    return leg->state == CLIENT_LEG_SENT && kv_node_equal(leg->target, from);
}

/* An abandoned operation that turns out to have been refused everywhere is over: it was never ordered. */
static bool client_maybe_end_abandoned(struct client *client, struct client_operation *operation)
{
    if (operation->role != CLIENT_ROLE_ABANDONED || client_is_in_doubt(operation)) {
        return false;
    }
    client_settle(client, operation);
    client_release(client, operation);
    return true;
}

/* Followers name a dead leader until their timeout. A greeting finds out whether it is back, because
 * a request would wait there for a doubled timeout, past the election. */
static void client_maybe_keep_silent(struct client *client, kv_node_id named)
{
    struct client_node *node = &client->nodes[named.value];
    const kv_instant until = kv_instant_add(client->now, CLIENT_SILENT_US);
    /* A near follower may reply before a distant leader can answer the timeout's greeting. */
    const bool is_overdue = client_is_silent(client, named) ||
                            node->silent_until.us + 2 * client->round_trip_us <= client->now.us;
    if (node->known && node->silent_until.us != 0 && is_overdue &&
        node->silent_until.us + CLIENT_HELLO_US <= until.us) {
        node->silent_until = until;
        client_greet_node(client, named);
    }
}

static void client_on_not_leader(struct client *client, struct client_operation *operation,
                                 struct client_leg *leg, const struct client_response *response)
{
    struct client_group *group = &client->groups[leg->group.value];
    const kv_node_id from = response->from;
    const kv_node_id hint = response->reply->leader;
    const bool latest = client_is_latest(leg, from);
    client->counters.redirects++;
    group->named = hint.value <= KV_NODES_MAX ? hint : KV_NODE_NONE;
    group->named_at = client->now;
    client_resolve(leg, from);
    if (client_maybe_end_abandoned(client, operation)) {
        return;
    }
    if (kv_node_equal(group->leader, from)) {
        group->leader = KV_NODE_NONE;
    }
    client_maybe_keep_silent(client, group->named);
    if (hint.value >= 1 && hint.value <= KV_NODES_MAX && !kv_node_equal(hint, from) &&
        client->nodes[hint.value].known && !client_is_silent(client, hint)) {
        group->leader = hint;
    }
    if (hint.value >= 1 && hint.value <= KV_NODES_MAX && !client->nodes[hint.value].known) {
        client_refresh(client); /* a node has been added */
    }
    if (!latest) {
        return;
    }
    const bool follow = !kv_node_equal(group->leader, KV_NODE_NONE) &&
                        !client_is_silent(client, group->leader) && leg->hops < CLIENT_HOPS_MAX;
    CLIENT_TRACE(client, TRACE_DETAIL, "node %u does not lead group %u, hint %u -> %s", from.value,
                 leg->group.value, hint.value, follow ? "follow" : "pause");
    leg->avoid = from;
    leg->around = false;
    if (follow) {
        leg->hops++;
        client_send(client, operation, leg);
    } else {
        client_pause(client, operation, leg);
    }
}

static void client_keep_stuck(struct client_operation *operation, kv_slice why)
{
    if (operation->stuck == NULL) {
        operation->stuck = kv_alloc(CLIENT_STUCK_BYTES_MAX);
    }
    (void)snprintf(operation->stuck, CLIENT_STUCK_BYTES_MAX, "%.*s", (int)why.size,
                   (const char *)why.data);
}

static void client_on_busy(struct client *client, struct client_operation *operation,
                           struct client_leg *leg, const struct client_response *response)
{
    const bool latest = client_is_latest(leg, response->from);
    client->counters.busy++;
    client_resolve(leg, response->from);
    if (response->reply->outcome == WIRE_OUTCOME_BUSY && response->reply->body.size > 0) {
        client_keep_stuck(operation, response->reply->body);
    }
    if (client_maybe_end_stuck(client, operation)) {
        return;
    }
    if (!client_maybe_end_abandoned(client, operation) && latest) {
        client_overload_on_busy(client, operation, leg);
        leg->avoid = KV_NODE_NONE;
        client_pause_busy(client, operation, leg);
    }
}

static void client_on_wrong_group(struct client *client, struct client_operation *operation,
                                  struct client_leg *leg, kv_node_id from)
{
    const bool latest = client_is_latest(leg, from);
    client_resolve(leg, from);
    client_refresh(client);
    if (!client_maybe_end_abandoned(client, operation) && latest) {
        leg->avoid = from;
        client_pause(client, operation, leg);
    }
}

/* The session of an ordered operation has ended. `leg`: that said so, or NULL; `outcome`: it says so of a sending that was
 * not ordered. */
static void client_on_session_ended(struct client *client, struct client_operation *operation,
                                    struct client_leg *leg, bool outcome)
{
    client_retire(client, operation->session);
    if (client_maybe_end_abandoned(client, operation)) {
        return;
    }
    const bool in_doubt = client_is_in_doubt(operation);
    if ((operation->role == CLIENT_ROLE_USER || operation->outlives) &&
        (!in_doubt || operation->read_only)) {
        if (in_doubt) {
            client_leave(client, operation); /* to read twice does no harm, but the id is lost */
        } else {
            client_settle(client, operation);
        }
        client_restart(client, operation);
        return;
    }
    if (outcome && leg != NULL && !client_is_unresolved(leg) && !operation->doubt &&
        leg->unknown++ < CLIENT_UNKNOWN_MAX) {
        client_pause(client, operation, leg); /* another leg may have been ordered, and will tell */
        return;
    }
    /* An earlier sending may have been executed before the session, and its record with it, went
     * away. */
    client_fail(client, operation, CLIENT_IN_DOUBT,
                "the client session expired while the write was in flight");
}

static void client_on_session_unknown(struct client *client, struct client_operation *operation,
                                      struct client_leg *leg,
                                      const struct client_response *response)
{
    client->counters.sessions_unknown++;
    if (leg != NULL) {
        client_resolve(leg, response->from);
    }
    if (operation->role == CLIENT_ROLE_END) {
        client_release(client, operation); /* it has ended already */
        return;
    }
    if (operation->session == NULL) { /* a read has no session: an answer that makes no sense */
        client_pause(client, operation, leg != NULL ? leg : &operation->leg);
        return;
    }
    client_on_session_ended(client, operation, leg,
                            response->reply->outcome == WIRE_OUTCOME_SESSION_UNKNOWN);
}

/* [X2] No verdict: an earlier sending may have been executed and its record have lost its body. Its
 * answer may still come, so ask again later; the doubt remains. A read simply starts again. */
static void client_on_refused(struct client *client, struct client_operation *operation,
                              struct client_leg *leg, kv_node_id from)
{
    const bool first = !operation->doubt; /* a node also says it to have a user checked again */
    operation->doubt = true;
    if (operation->role == CLIENT_ROLE_USER && operation->read_only && operation->session != NULL &&
        wire_op_is_access(operation->op)) {
        client_leave(client, operation);
        client_restart(client, operation);
    } else if (leg != NULL && client_is_latest(leg, from)) {
        client_pause_for(client, operation, leg, first ? CLIENT_TIMEOUT_US : leg->timeout_us);
        leg->timeout_us = client_backoff(leg->timeout_us, CLIENT_TIMEOUT_US_MAX, 1);
    }
}

/* ---- Answers ---- */

/* Rows that stand for keys get their keys. False: there is another number of them. */
static bool client_name_rows(struct client *client, const struct client_operation *operation)
{
    struct wire_answer *answer = client->answer;
    const struct wire_command *command = client_decode(client, client_body_of(operation));
    if (answer->row_count != command->key_count) {
        return false;
    }
    for (uint32_t i = 0; i < answer->row_count; i++) {
        answer->rows[i].key = command->keys[i];
    }
    return true;
}

/* The same for a bundle of TXNs, whose members each took a branch [bundles.md, BU10]. */
static bool client_name_members(const struct wire_command *bundle, struct wire_answer *answer)
{
    uint32_t row = 0;
    for (enum wire_branch branch = 0; branch < WIRE_BRANCHES; branch++) {
        for (uint32_t s = 0; s < bundle->branch_count[branch]; s++) {
            const uint32_t key = wire_command_step_key(bundle, branch, s);
            if (wire_bundle_branch(bundle, key, (uint64_t)answer->number) != branch) {
                continue;
            }
            if (row == answer->row_count) {
                return false;
            }
            answer->rows[row++].key = bundle->keys[key];
        }
    }
    return row == answer->row_count;
}

/* The same for rows that stand for the steps of the branch that was taken. */
static bool client_name_steps(struct client *client, const struct client_operation *operation)
{
    struct wire_answer *answer = client->answer;
    const struct wire_command *command = client_decode(client, client_body_of(operation));
    if (command->form == WIRE_BUNDLE_TXNS) {
        return client_name_members(command, answer);
    }
    const enum wire_branch branch = answer->number == 0 ? WIRE_BRANCH_ELSE : WIRE_BRANCH_THEN;
    const uint32_t steps = wire_command_steps(command, branch);
    if (answer->row_count !=
        wire_ranges_used(&command->ranges, (enum wire_range_use)branch) + steps) {
        return false;
    }
    struct wire_row *row = answer->rows;
    for (uint32_t i = 0; i < command->ranges.count; i++) {
        if (command->ranges.of[i].use == (enum wire_range_use)branch) {
            (row++)->key = command->ranges.of[i].range.from;
        }
    }
    for (uint32_t i = 0; i < steps; i++) {
        row[i].key = command->keys[wire_command_step(command, branch, i).key];
    }
    return true;
}

/* The answer to a user's operation has the form that its operation asks for. */
static bool client_is_answer_sound(struct client *client, const struct client_operation *operation)
{
    const struct wire_answer *answer = client->answer;
    if (answer->verdict != WIRE_VERDICT_OK) {
        return answer->row_count <= 1;
    }
    switch ((enum wire_rows)wire_op_row(operation->op)->rows) {
    case WIRE_ROWS_KEYS:
        return client_name_rows(client, operation);
    case WIRE_ROWS_STEPS:
        return client_name_steps(client, operation);
    case WIRE_ROWS_PLACES:
        return answer->row_count == 0 &&
               answer->place_count == client_decode(client, client_body_of(operation))->key_count;
    case WIRE_ROWS_ONE:
        return answer->row_count == 1;
    case WIRE_ROWS_PLACED:
        return answer->place_count == answer->row_count;
    case WIRE_ROWS_ANY:
        return true;
    case WIRE_ROWS_NONE:
        return answer->row_count == 0;
    case WIRE_ROWS_NEVER: /* the parts of a SCAN are answered; groups' own */
        break;
    }
    KV_UNREACHABLE();
}

/* [lock-waits.md] The oracle says OK without a row if a GET that has waited finds no key. */
static void client_mend_absent_key(const struct client_operation *operation,
                                   struct wire_answer *answer)
{
    if (operation->op == WIRE_OP_GET && operation->exec && answer->verdict == WIRE_VERDICT_OK &&
        answer->row_count == 0) {
        answer->verdict = WIRE_VERDICT_NOT_FOUND;
    }
}

static void client_on_unsound(struct client *client, struct client_operation *operation)
{
    if (operation->role == CLIENT_ROLE_OPEN || operation->role == CLIENT_ROLE_LOADS) {
        client_pause(client, operation, &operation->leg);
    } else {
        client_resolve_all(operation);
        client_fail(client, operation, CLIENT_PROTOCOL, "an answer could not be decoded");
    }
}

/* The last word on an operation that its caller has given up. */
static void client_on_late_verdict(struct client *client, struct client_operation *operation,
                                   const struct wire_reply *reply)
{
    const bool granted =
        operation->op == WIRE_OP_LOCK && client->answer->verdict == WIRE_VERDICT_OK;
    client_settle(client, operation);
    client_release(client, operation);
    if (granted) {
        client_give_back(client, reply->timestamp);
    }
}

/* A definitive verdict on the command. */
static void client_on_verdict(struct client *client, struct client_operation *operation,
                              const struct wire_reply *reply)
{
    switch (operation->role) {
    case CLIENT_ROLE_USER:
        if (!client_is_answer_sound(client, operation)) {
            client_on_unsound(client, operation);
            return;
        }
        client_learn_yes(client, operation);
        client_tell(client, operation, CLIENT_ANSWERED, reply, "");
        break;
    case CLIENT_ROLE_PART:
        client_scan_on_part(client, operation, reply);
        return;
    case CLIENT_ROLE_NOTICE:
        client_notices_on_answer(client, operation);
        return;
    case CLIENT_ROLE_OPEN:
        client_on_opened(client, operation, reply);
        return;
    case CLIENT_ROLE_CONSULT:
        client_consult_on_answer(client);
        return;
    case CLIENT_ROLE_LOADS:
        client_on_loads(client, operation);
        return;
    case CLIENT_ROLE_ABANDONED:
        client_on_late_verdict(client, operation, reply);
        return;
    case CLIENT_ROLE_GIVE_BACK:
        break;
    case CLIENT_ROLE_END:
        client_release(client, operation);
        return;
    case CLIENT_ROLE_SCAN: /* is never sent */
        KV_UNREACHABLE();
    }
    if (operation->session != NULL) {
        client_settle(client, operation);
    }
    client_release(client, operation);
}

static const char *client_why_unsupported(struct client *client,
                                          const struct client_operation *operation)
{
    if (operation->exec && client_decode(client, client_body_of(operation))->refuses_moved) {
        return CLIENT_WHY_MOVED;
    }
    return wire_op_has(operation->op, WIRE_TRAIT_TARGET)
               ? "a key with a hash tag cannot leave its tag's partition; 'kvctl move --tag' moves "
                 "the whole tag"
               : "the cluster does not support the operation; upgrade its nodes";
}

/* [placement.md, P11] A lender's STALE names only its own keys, and the target's names all. */
static bool client_awaits_target(struct client *client, const struct client_operation *operation,
                                 kv_group_id from)
{
    if (operation->borrows) {
        return !kv_group_equal(from, operation->source); /* Only the target has a call's text. */
    }
    if (client->answer->verdict != WIRE_VERDICT_STALE || operation->policy != WIRE_POLICY_BORROW ||
        operation->gather != NULL || kv_group_set_has(operation->destinations, KV_GROUP_ORACLE)) {
        return false;
    }
    const struct wire_command *command = client_decode(client, client_body_of(operation));
    return command->policy == WIRE_POLICY_BORROW && !kv_group_equal(from, command->target);
}

/* Return whether an attempt through the oracle might escape this LOCKED or LOCK_LOST. */
static bool client_needs_oracle(struct client *client, const struct client_operation *operation)
{
    if (client->answer->verdict == WIRE_VERDICT_LOCK_LOST) {
        /* Perhaps it only went to the wrong partition, which does not know the token: the oracle knows the right one. */
        return !operation->exec && !operation->aimed && client_can_exec(operation);
    }
    /* [snapshots.md, SN23] The oracle orders a range delete after the end of an unlocked lock. */
    return operation->never_ordered &&
           !kv_group_set_has(operation->destinations, KV_GROUP_ORACLE) &&
           wire_ranges_delete(&client_decode(client, client_body_of(operation))->ranges);
}

static void client_on_answered(struct client *client, struct client_operation *operation,
                               struct client_leg *leg, const struct client_response *response)
{
    if (leg != NULL && operation->mode != WIRE_REQUEST_STALE) {
        struct client_group *group = &client->groups[leg->group.value];
        if (kv_node_equal(group->leader, KV_NODE_NONE) || client_is_silent(client, group->leader)) {
            group->leader = response->from;
        }
        if (operation->op != WIRE_OP_LOCK && operation->op != WIRE_OP_CALL) {
            client_distance_on_answer(group, client->now.us - operation->launched.us);
        }
    }
    if (wire_answer_decode(response->reply->body, client->answer) != STATUS_OK) {
        client_on_unsound(client, operation);
        return;
    }
    if (client_awaits_target(client, operation, response->group)) {
        return;
    }
    client_mend_absent_key(operation, client->answer);
    client_note_response(client, operation);
    if (leg != NULL) {
        client_overload_on_answer(client, operation, leg);
    }
    if (operation->gather != NULL) {
        client_gather_on_answer(client, operation, leg, response);
        return;
    }
    client_note_counted(operation);
    operation->answered_by = response->group;
    operation->answered_from = response->from;
    if (client_verdicts_on_answer(client, operation, response->reply)) {
        return;
    }
    switch (client->answer->verdict) {
    case WIRE_VERDICT_OK:
    case WIRE_VERDICT_NOT_FOUND:
    case WIRE_VERDICT_EXISTS:
    case WIRE_VERDICT_MISMATCH:
    case WIRE_VERDICT_NOT_A_NUMBER:
    case WIRE_VERDICT_OVERFLOW:
    case WIRE_VERDICT_TOO_LARGE:
    case WIRE_VERDICT_SESSION_ENDED:
    case WIRE_VERDICT_DECLINED:
    case WIRE_VERDICT_TIMED_OUT:
    case WIRE_VERDICT_FAILED:
    case WIRE_VERDICT_TOO_OLD:
        client_on_verdict(client, operation, response->reply);
        return;
    case WIRE_VERDICT_LOCKED:
    case WIRE_VERDICT_LOCK_LOST:
        if (client_needs_oracle(client, operation)) {
            client_on_no(client, operation, leg);
        } else {
            client_on_verdict(client, operation, response->reply);
        }
        return;
    case WIRE_VERDICT_STALE:
    case WIRE_VERDICT_PINNED:
    case WIRE_VERDICT_DEFERRED:
        client_on_no(client, operation, leg);
        return;
    case WIRE_VERDICT_REFUSED:
        client_on_refused(client, operation, leg, response->from);
        return;
    case WIRE_VERDICT_SESSION_UNKNOWN:
        client_on_session_unknown(client, operation, leg, response);
        return;
    case WIRE_VERDICT_UNSUPPORTED:
        if (operation->op == WIRE_OP_CALL) {
            client_on_verdict(client, operation, response->reply); /* no such procedure */
            return;
        }
        client_resolve_all(operation);
        client_fail(client, operation, CLIENT_REFUSED, client_why_unsupported(client, operation));
        return;
    }
}

static const char *client_why_malformed(struct client *client,
                                        const struct client_operation *operation)
{
    if (operation->op == WIRE_OP_TXN &&
        wire_command_needs_lifetimes(client_decode(client, kv_buffer_slice(&operation->command)))) {
        return "a step's own lease, or its TTL within a deleted range, needs feature level 50; "
               "finish the upgrade to 0.14";
    }
    return CLIENT_WHY_MALFORMED;
}

/* A refusal that all legs will hear. Only after the last one is it sure that none was ordered. */
static void client_on_common_refusal(struct client *client, struct client_operation *operation,
                                     struct client_leg *leg, const struct client_response *response)
{
    const kv_slice why = response->reply->body;
    client_resolve(leg, response->from);
    const bool in_doubt = client_is_in_doubt(operation);
    if (in_doubt && !operation->doubt) {
        return; /* Other answers are on their way. */
    }
    const char *text = client->refusal;
    if (response->reply->outcome == WIRE_OUTCOME_MALFORMED) {
        text = client_why_malformed(client, operation);
    } else {
        (void)snprintf(client->refusal, sizeof client->refusal, "%.*s", (int)why.size,
                       why.size > 0 ? (const char *)why.data : "");
    }
    client_fail(client, operation, in_doubt ? CLIENT_IN_DOUBT : CLIENT_REFUSED, text);
}

/* [snapshots.md, SN9] A read of a view goes to one node. If that node has no replica of the group
 * any more, or one without state, the view is gone. */
static bool client_maybe_lose_view(struct client *client, struct client_operation *operation,
                                   enum wire_outcome outcome)
{
    if (operation->node.value == 0 || operation->mode != WIRE_REQUEST_STALE ||
        (outcome != WIRE_OUTCOME_WRONG_GROUP && outcome != WIRE_OUTCOME_NOT_LEADER)) {
        return false;
    }
    wire_answer_begin(client->answer, WIRE_VERDICT_TOO_OLD);
    client_fail(client, operation, CLIENT_ANSWERED, "");
    return true;
}

/* A refusal of one sending, on a leg of an attempt that is under way. */
static void client_on_refusal_of(struct client *client, struct client_operation *operation,
                                 struct client_leg *leg, const struct client_response *response)
{
    if (client_maybe_lose_view(client, operation, response->reply->outcome)) {
        return;
    }
    leg->no_space = response->reply->outcome == WIRE_OUTCOME_NO_SPACE;
    if (leg->no_space) {
        const kv_slice why = response->reply->body.size > 0
                                 ? response->reply->body
                                 : kv_slice_of_text("the disk of the group's leader is full");
        (void)snprintf(client->full.why, sizeof client->full.why, "%.*s", (int)why.size,
                       (const char *)why.data);
        client->full.at = client->now;
    }
    switch (response->reply->outcome) {
    case WIRE_OUTCOME_ANSWERED:
        KV_UNREACHABLE();
    case WIRE_OUTCOME_NOT_LEADER:
        client_on_not_leader(client, operation, leg, response);
        return;
    case WIRE_OUTCOME_BUSY:
    case WIRE_OUTCOME_NO_SPACE:
        client_on_busy(client, operation, leg, response);
        return;
    case WIRE_OUTCOME_SESSION_UNKNOWN:
        client_on_session_unknown(client, operation, leg, response);
        return;
    case WIRE_OUTCOME_REFUSED:
        client_on_refused(client, operation, leg, response->from);
        return;
    case WIRE_OUTCOME_FORBIDDEN:
    case WIRE_OUTCOME_MALFORMED:
        client_on_common_refusal(client, operation, leg, response);
        return;
    case WIRE_OUTCOME_WRONG_GROUP:
        client_on_wrong_group(client, operation, leg, response->from);
        return;
    }
}

/* A reply that belongs to nothing under way. */
static void client_on_unmatched(struct client *client, const struct client_response *response)
{
    const struct wire_reply *reply = response->reply;
    const struct client_operation *operation = client_find_later(client, reply->id);
    client->counters.unmatched++;
    if (operation != NULL && reply->outcome == WIRE_OUTCOME_ANSWERED &&
        wire_answer_decode(reply->body, client->answer) == STATUS_OK) {
        client_learn_late(client, operation);
    }
}

void client_on_reply(struct client *client, const struct client_response *response)
{
    struct client_operation *operation = client_find(client, response->reply->id);
    const bool from_node = response->from.value >= 1 && response->from.value <= KV_NODES_MAX;
    const bool answered = response->reply->outcome == WIRE_OUTCOME_ANSWERED;
    struct client_leg *leg = operation == NULL ? NULL : client_leg_of(operation, response->group);
    if (!from_node || operation == NULL || (leg == NULL && !answered)) {
        client_on_unmatched(client, response);
    } else if (!answered) {
        client_on_refusal_of(client, operation, leg, response);
    } else if ((operation->confirming.phase == CLIENT_CONFIRMING_NONE &&
                response->reply->term.value == 0) ||
               client_confirmers_admit(client, operation, response)) {
        client_on_answered(client, operation, leg, response);
    }
}
