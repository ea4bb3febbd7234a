/* SPDX-License-Identifier: Apache-2.0 */
/* client_views: see the header. */
#include "client/core/views/client_views.h"

#include <string.h>

#include "client/core/client_internal.h"
#include "client/core/views/client_notices.h"

struct client_views *client_views_new(struct client *client, uint32_t partitions, kv_group_id alone)
{
    struct client_views *views = kv_alloc_zero(1, sizeof *views);
    views->phase = CLIENT_VIEWS_RESTING;
    views->rounds =
        (struct client_rounds){.views = views->of, .count = partitions, .may_pause = true};
    views->alone = alone;
    views->opener = kv_prng_below(&client->prng, UINT64_MAX);
    return views;
}

bool client_views_can_spare(const struct client_views *views, const struct client_operation *part)
{
    return views->phase != CLIENT_VIEWS_OPENING || part->part == KV_GROUP_ORACLE.value;
}

static struct wire_command *command_of(struct client *client, const struct client_operation *scan,
                                       const struct client_views *views, int64_t flags)
{
    struct wire_command *command = client_decode(client, kv_buffer_slice(&scan->command));
    const struct wire_range range = wire_command_range(command);
    wire_command_begin(command, WIRE_OP_VIEW);
    command->keys[command->key_count++] = range.from;
    command->keys[command->key_count++] = range.to;
    command->number = flags;
    command->view = (struct wire_view){.opener = views->opener};
    return command;
}

/* A round asks the leaders. Anything else goes to the node that has answered it. */
static void ask(struct client *client, struct client_operation *scan, struct client_views *views,
                uint32_t group, int64_t flags)
{
    struct wire_command *command = command_of(client, scan, views, flags);
    command->view.id = views->of[group].id;

    const kv_instant soon = {client_rounds_soon_us(client->now.us, CLIENT_ROUNDS_BRIEF_US,
                                                   client_round_trip_us(client))};
    struct client_operation *part = client_acquire(client, CLIENT_ROLE_PART);
    client->parts++;
    wire_command_encode(command, &part->command);
    part->parent = scan;
    part->part = group;
    part->op = WIRE_OP_VIEW;
    part->read_only = true;
    part->stale_ok = views->phase != CLIENT_VIEWS_OPENING;
    part->node = part->stale_ok ? views->of[group].node : KV_NODE_NONE;
    part->deadline =
        client_views_can_spare(views, part) ? kv_instant_min(soon, scan->deadline) : scan->deadline;
    views->parts[group] = part;
    views->left++;
    client_route_alone(part, (kv_group_id){(uint16_t)group});
    client_wake_at(client, part->deadline);
    client_start(client, part);
}

static void resume(struct client *client, struct client_operation *scan, struct client_views *views)
{
    for (uint32_t g = 0; g <= views->rounds.count && client->parts < CLIENT_PARTS_MAX; g++) {
        if (views->of[g].node.value != 0) {
            ask(client, scan, views, g, WIRE_VIEW_RESUME);
        }
    }
}

void client_views_begin_round(struct client *client, struct client_operation *scan,
                              struct client_views *views)
{
    const uint32_t count = views->rounds.count;
    KV_ASSERT(views->left == 0 && client->parts + count <= CLIENT_PARTS_MAX);
    const uint32_t first = client_rounds_begin(&views->rounds, client->now.us);
    views->phase = CLIENT_VIEWS_OPENING;
    if (views->alone.value != 0) {
        ask(client, scan, views, views->alone.value, WIRE_VIEW_ALONE | WIRE_VIEW_MAY_NARROW);
        return;
    }
    for (uint32_t g = client->parts + count < CLIENT_PARTS_MAX ? first : 1; g <= count; g++) {
        ask(client, scan, views, g, client_rounds_flags(&views->rounds, g));
    }
}

static void end_round(struct client *client, struct client_operation *scan,
                      struct client_views *views)
{
    struct client_rounds *rounds = &views->rounds;
    views->gap_us = client_rounds_end(rounds, client->now.us, client_round_trip_us(client));
    views->phase = CLIENT_VIEWS_RESUMING;
    if (rounds->count > client->partitions) {
        client_ask_map(client, 0);
    }
    if (client_rounds_hold_writers(rounds) && (rounds->is_stable || rounds->wait_us > 0)) {
        resume(client, scan, views);
    }
}

static struct client_aim aim_of(const struct client_views *views)
{
    const uint32_t count = views->alone.value != 0 ? views->alone.value : views->rounds.count;
    return (struct client_aim){.views = views->of + 1, .view_count = count, .group = views->alone};
}

/* [tags.md, TG4] A partition that no longer has the whole range makes no view. */
static void take_alone(const struct client *client, struct client_views *views, bool has_view,
                       kv_node_id node)
{
    views->rounds.is_stable = has_view;
    if (has_view) {
        views->of[views->alone.value] =
            (struct client_view){(uint64_t)client->answer->number, node};
    } else {
        views->alone = (kv_group_id){0};
    }
}

void client_views_on_part(struct client *client, struct client_views *views,
                          struct client_operation *part, bool is_answered)
{
    struct client_operation *scan = part->parent;
    const struct wire_answer *answer = client->answer;
    const bool is_ok = is_answered && answer->verdict == WIRE_VERDICT_OK;
    if (views->alone.value != 0) {
        take_alone(client, views, is_ok && answer->row_count == 1, part->answered_from);
    } else if (views->phase == CLIENT_VIEWS_OPENING && is_ok) {
        client_rounds_take(
            &views->rounds, part->part,
            &(struct client_view_answer){.node = part->answered_from,
                                         .has_view = answer->row_count == 1 && answer->number != 0,
                                         .more = answer->more,
                                         .number = (uint64_t)answer->number,
                                         .hint = answer->hint});
    } else if (views->phase == CLIENT_VIEWS_OPENING) {
        client_rounds_take(&views->rounds, part->part, NULL);
    }
    scan->sendings += part->sendings;
    views->parts[part->part] = NULL;
    views->left--;
    client_release(client, part);
    if (views->left == 0 && views->phase == CLIENT_VIEWS_OPENING) {
        end_round(client, scan, views);
    }
    if (views->left == 0) {
        views->phase = views->rounds.is_stable ? CLIENT_VIEWS_OPEN : CLIENT_VIEWS_RESTING;
        views->aim = aim_of(views);
    }
}

void client_views_close(struct client *client, struct client_operation *scan,
                        struct client_views *views)
{
    if (views == NULL) {
        return;
    }
    const bool may_hold_writers =
        client_rounds_hold_writers(&views->rounds) &&
        (views->left > 0 || (!views->rounds.is_stable && views->rounds.wait_us == 0));
    for (uint32_t g = 0; views->left > 0; g++) {
        struct client_operation *part = views->parts[g];
        if (part != NULL && !client_notices_adopt(client, part)) {
            client_release(client, part);
        }
        views->left -= part != NULL;
        views->parts[g] = NULL;
    }
    const struct client_aim aim = aim_of(views);
    if (!scan->inherited) { /* The parent of a fork may still read them. */
        if (may_hold_writers) {
            client_notices_send(client, command_of(client, scan, views, WIRE_VIEW_RESUME), &aim);
        }
        client_notices_send(client, command_of(client, scan, views, WIRE_VIEW_CLOSE), &aim);
    }
    memset(views->of, 0, sizeof views->of);
    views->phase = CLIENT_VIEWS_RESTING;
}
