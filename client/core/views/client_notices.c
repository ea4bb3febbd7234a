/* SPDX-License-Identifier: Apache-2.0 */
/* client_notices: see the header. */
#include "client/core/views/client_notices.h"

#include "client/core/client_internal.h"
#include "client/core/views/client_rounds.h"

/* A notice is sent again for this long, if the node is near. */
#define NOTICE_US 1000000

static void become_notice(struct client *client, struct client_operation *operation)
{
    client->notices++;
    operation->role = CLIENT_ROLE_NOTICE;
    operation->context = NULL;
    operation->parent = NULL;
    operation->deadline.us =
        client_rounds_soon_us(client->now.us, NOTICE_US, client_round_trip_us(client));
    client_wake_at(client, operation->deadline);
}

/* Returns NULL if there is no room. The notice has its own copy of the command. */
static struct client_operation *notice_new(struct client *client,
                                           const struct wire_command *command, kv_group_id group,
                                           struct client_view view)
{
    if (client->notices == CLIENT_NOTICES_MAX || view.node.value == 0) {
        return NULL;
    }
    struct client_operation *notice = client_acquire(client, CLIENT_ROLE_NOTICE);
    wire_command_encode(command, &notice->body); /* only to copy it */
    struct wire_command *copy = client_decode(client, kv_buffer_slice(&notice->body));
    copy->view.id = view.id;
    wire_command_encode(copy, &notice->command);
    become_notice(client, notice);
    notice->op = command->op;
    notice->read_only = true;
    notice->stale_ok = true;
    notice->node = view.node;
    client_route_alone(notice, group);
    return notice;
}

void client_notices_send(struct client *client, const struct wire_command *command,
                         const struct client_aim *views)
{
    struct client_operation *notices[KV_GROUPS_MAX];
    uint32_t count = 0;
    KV_ASSERT(views->view_count < KV_GROUPS_MAX);
    for (uint32_t i = 0; i < views->view_count; i++) {
        notices[count] =
            notice_new(client, command, (kv_group_id){(uint16_t)(1 + i)}, views->views[i]);
        count += notices[count] != NULL;
    }
    for (uint32_t i = 0; i < count; i++) { /* Sending may overwrite client->command. */
        client_start(client, notices[i]);
    }
}

bool client_notices_adopt(struct client *client, struct client_operation *operation)
{
    if (operation->op != WIRE_OP_VIEW || operation->state != CLIENT_OPERATION_SENT ||
        operation->stale_ok || operation->inherited || client->notices == CLIENT_NOTICES_MAX) {
        return false;
    }
    client->parts -= operation->role == CLIENT_ROLE_PART;
    become_notice(client, operation);
    client_wake_at(client, operation->leg.wake);
    return true;
}

static void send_to(struct client *client, struct client_operation *opener, int64_t flag,
                    struct client_view view)
{
    struct wire_command *command = client_decode(client, kv_buffer_slice(&opener->command));
    command->number = flag;
    struct client_operation *notice = notice_new(client, command, opener->leg.group, view);
    if (notice != NULL) {
        client_start(client, notice);
    }
}

void client_notices_on_answer(struct client *client, struct client_operation *notice)
{
    const struct wire_answer *answer = client->answer;
    if (!notice->stale_ok && answer->verdict == WIRE_VERDICT_OK) {
        const struct client_view view = {(uint64_t)answer->number, notice->answered_from};
        const bool has_view = answer->row_count == 1;
        const int64_t flags = client_decode(client, kv_buffer_slice(&notice->command))->number;
        if ((flags & WIRE_VIEW_PAUSE) != 0) {
            send_to(client, notice, WIRE_VIEW_RESUME, view);
        }
        if (has_view) {
            send_to(client, notice, WIRE_VIEW_CLOSE, view);
        }
    }
    client_release(client, notice);
}
