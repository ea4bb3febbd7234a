/* SPDX-License-Identifier: Apache-2.0 */
/* client_invariants: asserts C1-C5 of client.h over the whole state of a client. */
#include "client/core/client_internal.h"

static void client_check_session(const struct client *client, const struct client_session *session)
{
    const uint64_t unanswered = session->next_sequence - 1 - session->floor;
    uint32_t live = 0;
    KV_ASSERT(session->floor < session->next_sequence);
    KV_ASSERT(session != client->session || !session->retired);
    if (!session->retired) { /* C3 */
        KV_ASSERT(!session->frozen && !session->ending);
        KV_ASSERT(unanswered <= session->window);
    }
    for (uint32_t i = 0; i < session->window; i++) {
        const struct client_operation *operation = session->ring[i];
        if (operation == NULL) {
            continue;
        }
        live++;
        KV_ASSERT(operation->session == session); /* C2 */
        KV_ASSERT((operation->id.sequence & (session->window - 1)) == i);
        KV_ASSERT(operation->id.sequence > session->floor); /* C1 */
        KV_ASSERT(operation->id.sequence < session->next_sequence);
        KV_ASSERT(kv_session_compare(operation->id.session, session->id) == 0);
    }
    KV_ASSERT(live == session->live);
    KV_ASSERT(live > 0 || !session->retired); /* others end with their last write */
}

/* C2: the legs are those of the destinations, and the body is one that these groups accept. */
static void client_check_attempt(const struct client *client,
                                 const struct client_operation *operation,
                                 struct wire_command *scratch)
{
    const bool oracle = kv_group_set_has(operation->destinations, KV_GROUP_ORACLE);
    kv_group_set legs = {0};
    for (uint32_t i = 0; i < operation->leg_count; i++) {
        const struct client_leg *leg = client_leg_see(operation, i);
        KV_ASSERT(!kv_group_set_has(legs, leg->group));
        legs.bits |= kv_group_set_of(leg->group).bits;
        KV_ASSERT(client->next_wake.us <= leg->wake.us);
        KV_ASSERT(leg->state != CLIENT_LEG_HELD || operation->list == &client->held);
    }
    KV_ASSERT(operation->leg_count >= 1);
    const enum status status = wire_command_decode(client_body_of(operation), scratch);
    KV_ASSERT(status == STATUS_OK);
    /* [BC1] A call that borrows is a TXN, and goes only to the partition of its tag. */
    KV_ASSERT(scratch->op == operation->op ||
              (operation->op == WIRE_OP_CALL && wire_command_borrows(scratch)));
    KV_ASSERT(legs.bits == (operation->borrows ? kv_group_set_of(operation->source).bits
                            : oracle           ? kv_group_set_of(KV_GROUP_ORACLE).bits
                                               : operation->destinations.bits));
    KV_ASSERT((operation->session != NULL || operation->role == CLIENT_ROLE_OPEN) ==
              client_is_ordered(operation));
    KV_ASSERT(operation->id.attempt <= KV_ATTEMPT_LAST);
    /* No log takes these, so they need not fit one. */
    const bool is_only_read =
        !client_is_ordered(operation) &&
        (operation->never_ordered || scratch->view.id != 0 || !wire_op_is_on_keys(scratch->op));
    KV_ASSERT(
        wire_op_reads_everything(scratch->op) || operation->gather != NULL || is_only_read ||
        wire_command_fits(scratch, operation->destinations, /*execution*/ false, client->founded));
}

static void client_check_operation(const struct client *client,
                                   const struct client_operation *operation,
                                   struct wire_command *scratch)
{
    switch (operation->state) {
    case CLIENT_OPERATION_FREE:
        KV_ASSERT(operation->session == NULL && operation->list == NULL);
        break;
    case CLIENT_OPERATION_WAITING: /* its sequence, if it had one, is settled or left */
        KV_ASSERT(operation->list != NULL && operation->session == NULL);
        KV_ASSERT(client->next_wake.us <= operation->deadline.us); /* C4 */
        break;
    case CLIENT_OPERATION_SENT:
        KV_ASSERT(operation->list == NULL || operation->list == &client->held);
        KV_ASSERT(client->next_wake.us <= operation->deadline.us); /* C4 */
        client_check_attempt(client, operation, scratch);
        break;
    case CLIENT_OPERATION_PAUSED: /* between attempts: nothing of the last one is open [X2] */
        KV_ASSERT(operation->list == NULL);
        KV_ASSERT(operation->role == CLIENT_ROLE_USER || operation->role == CLIENT_ROLE_SCAN ||
                  operation->outlives);
        KV_ASSERT(!client_is_in_doubt(operation));
        KV_ASSERT(client->next_wake.us <= operation->deadline.us); /* C4 */
        KV_ASSERT(client->next_wake.us <= operation->wake.us);
        break;
    case CLIENT_OPERATION_GATHERING:
        KV_ASSERT(operation->role == CLIENT_ROLE_SCAN && operation->scan != NULL);
        break;
    }
    if (operation->state != CLIENT_OPERATION_FREE && operation->role == CLIENT_ROLE_ABANDONED) {
        KV_ASSERT(operation->session != NULL && client_is_in_doubt(operation)); /* C1 */
    }
}

void client_check(const struct client *client)
{
    struct wire_command *scratch = kv_alloc(sizeof *scratch);
    scratch->room = (struct wire_room){0};
    uint32_t outstanding = 0;
    uint32_t abandoned = 0;
    uint32_t parts = 0;
    uint32_t notices = 0;
    const struct client_consult *consult = &client->consult;
    for (uint32_t i = 0; i < client->pool_end; i++) {
        const struct client_operation *operation = client->pool[i];
        client_check_operation(client, operation, scratch);
        const bool in_use = operation->state != CLIENT_OPERATION_FREE;
        if (in_use &&
            (operation->role == CLIENT_ROLE_USER || operation->role == CLIENT_ROLE_SCAN)) {
            outstanding += client_members_of(operation);
        }
        abandoned += in_use && (operation->role == CLIENT_ROLE_ABANDONED ||
                                operation->role == CLIENT_ROLE_GIVE_BACK);
        parts += in_use && operation->role == CLIENT_ROLE_PART;
        notices += in_use && operation->role == CLIENT_ROLE_NOTICE;
        KV_ASSERT((in_use && operation->role == CLIENT_ROLE_CONSULT) ==
                  (operation == consult->question)); /* C7 */
    }
    KV_ASSERT(notices == client->notices && notices <= CLIENT_NOTICES_MAX);
    KV_ASSERT(outstanding == client->outstanding &&
              outstanding <= client->outstanding_max + CLIENT_BEYOND_MAX); /* C5 */
    KV_ASSERT(abandoned == client->abandoned && abandoned <= CLIENT_ABANDONED_MAX);
    KV_ASSERT(parts == client->parts && parts <= CLIENT_PARTS_MAX);
    KV_ASSERT(!consult->is_routing &&
              (consult->holds_until.us == 0 || consult->question != NULL)); /* C7 */
    client_places_check(&client->places);
    kv_free(scratch);
    const struct client_session *session;
    TAILQ_FOREACH(session, &client->sessions, link)
    {
        client_check_session(client, session);
    }
}
