/* SPDX-License-Identifier: Apache-2.0 */
/* client_distance: see the header. */
#include "client/core/client_internal.h"

/* An answer takes a round trip to the leader and one to its followers, and some time for a sync. */
#define ANSWER_ROUND_TRIPS 2
#define ANSWER_WORK_US     100000

/* TCP, TLS and the greeting of ZMTP come before the first answer. */
#define CONNECT_ROUND_TRIPS 3

/* Slow answers alone never delay a resend by more than an election takes. */
#define ANSWER_PATIENCE_US_MAX 1000000

/* Replicas that are at most this much farther than the nearest one share its reads. */
#define ALIKE_US    500
#define ALIKE_PARTS 4

/* The first sample of a node includes its connection. */
#define SAMPLES_WANTED 2

static uint64_t client_longer(uint64_t a_us, uint64_t b_us)
{
    return a_us > b_us ? a_us : b_us;
}

static uint64_t client_shorter(uint64_t a_us, uint64_t b_us)
{
    return a_us < b_us ? a_us : b_us;
}

static void client_note_hello(struct client_distance *distance, uint64_t took_us)
{
    distance->samples_us[distance->sample_count++ % CLIENT_DISTANCE_SAMPLES] = took_us;
    distance->nearest_us = took_us;
    for (uint32_t i = 0; i < CLIENT_DISTANCE_SAMPLES && i < distance->sample_count; i++) {
        distance->nearest_us = client_shorter(distance->nearest_us, distance->samples_us[i]);
    }
}

void client_distance_on_welcome(struct client *client, kv_node_id node,
                                const struct client_event *event)
{
    struct client_distance *distance = &client->nodes[node.value].distance;
    if (distance->greeted_at.us != 0) {
        client_note_hello(distance, client->now.us - distance->greeted_at.us);
        distance->greeted_at = (kv_instant){0};
    }
    distance->connection_us = event->round_trip_us;
    /* No node is farther away than by way of this one. */
    uint64_t us = event->round_trip_us + event->message->as.welcome.longest_us;
    for (uint32_t id = 1; id <= KV_NODES_MAX; id++) {
        if (client->nodes[id].known) {
            us = client_longer(us, client->nodes[id].distance.connection_us);
        }
    }
    client->round_trip_us = client_shorter(us, CLIENT_TIMEOUT_US_MAX);
}

uint64_t client_round_trip_us(const struct client *client)
{
    return client->round_trip_us;
}

void client_distance_on_answer(struct client_group *group, uint64_t took_us)
{
    group->answers_us[1] = group->answers_us[0];
    group->answers_us[0] = took_us;
}

uint64_t client_distance_patience_us(const struct client *client, const struct client_leg *leg)
{
    const struct client_group *group = &client->groups[leg->group.value];
    const bool connects = client->nodes[leg->target.value].heard.us == 0;
    const uint64_t trips = ANSWER_ROUND_TRIPS + (connects ? CONNECT_ROUND_TRIPS : 0);
    const uint64_t by_distance_us = ANSWER_WORK_US + trips * client->round_trip_us;
    /* One slow answer may have met a lock or an election. */
    const uint64_t usual_us = client_shorter(group->answers_us[0], group->answers_us[1]);
    const uint64_t by_answers_us = client_shorter(2 * usual_us, ANSWER_PATIENCE_US_MAX);
    return client_longer(leg->timeout_us, client_longer(by_distance_us, by_answers_us));
}

/* UINT64_MAX: it is not measured, or has not been heard since a timeout. */
static uint64_t client_distance_of(const struct client *client, kv_node_id id)
{
    const struct client_node *node = &client->nodes[id.value];
    const bool counts =
        node->known && node->distance.sample_count > 0 && node->silent_until.us == 0;
    return counts ? node->distance.nearest_us : UINT64_MAX;
}

/* Nothing else may ever be sent to a replica that has timed out, or whose HELLO was lost. */
static void client_maybe_measure(struct client *client, kv_node_id id)
{
    struct client_node *node = &client->nodes[id.value];
    struct client_distance *distance = &node->distance;
    const bool wanted = distance->sample_count < SAMPLES_WANTED || node->silent_until.us != 0;
    const uint64_t last_us = client_longer(distance->greeted_at.us, distance->asked_at.us);
    const bool pending =
        distance->greeted_at.us != 0 && client->now.us - last_us < CLIENT_REFRESH_US;
    if (node->known && wanted && !pending) {
        distance->asked_at = client->now;
        client_greet_node(client, id);
    }
}

uint32_t client_distance_choose(struct client *client, const struct client_group *group)
{
    const struct wire_config *replicas = &group->config;
    uint64_t nearest_us = UINT64_MAX;
    for (uint32_t i = 0; i < replicas->count; i++) {
        const kv_node_id id = replicas->members[i].node;
        client_maybe_measure(client, id);
        if (replicas->members[i].voter) { /* a learner may be far behind */
            nearest_us = client_shorter(nearest_us, client_distance_of(client, id));
        }
    }
    uint32_t near[KV_MEMBERS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < replicas->count; i++) {
        const uint64_t us = client_distance_of(client, replicas->members[i].node);
        if (replicas->members[i].voter && us - nearest_us <= ALIKE_US + nearest_us / ALIKE_PARTS) {
            near[count++] = i;
        }
    }
    return count == 0 ? 0 : near[kv_prng_below(&client->prng, count)];
}

kv_node_id client_distance_missed_leader(const struct client *client,
                                         const struct client_operation *operation)
{
    if (operation->list == &client->waiting_session && client->opening != NULL) {
        operation = client->opening;
    }
    for (uint32_t i = 0; operation->state == CLIENT_OPERATION_SENT && i < operation->leg_count;
         i++) {
        const struct client_group *group =
            &client->groups[client_leg_see(operation, i)->group.value];
        if (group->named.value != 0 && group->named_at.us >= operation->launched.us &&
            client->nodes[group->named.value].heard.us < operation->launched.us) {
            return group->named;
        }
    }
    return KV_NODE_NONE;
}

bool client_distance_can_spare(const struct client *client, const struct wire_node_set *nodes)
{
    for (uint32_t group = 0; group <= client->partitions; group++) {
        const struct wire_config *config = &client->groups[group].config;
        uint32_t voters = 0;
        uint32_t lost = 0;
        for (uint32_t i = 0; i < config->count; i++) {
            voters += config->members[i].voter;
            lost += config->members[i].voter && wire_node_set_has(nodes, config->members[i].node);
        }
        if (lost > 0 && 2 * lost >= voters) {
            return false;
        }
    }
    return true;
}
