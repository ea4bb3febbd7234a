/* SPDX-License-Identifier: Apache-2.0 */
/* sim_elastic: an operator who cannot make up his mind, and the directory on its way from node to
 * node.
 *
 * He wants other homes for the buckets of keys that are in use, other members, and partitions
 * retired, without waiting for any of it. A node's copy follows at random, so leaders work by
 * copies of different ages. In the end all that he wanted last must have come true. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "oracle/core/oracle_machine.h"
#include "partition/command/footprint.h"
#include "partition/placement/placement_splits.h"
#include "tests/sim/check_lives.h"
#include "tests/sim/sim.h"

/* A node learns something in one of this many iterations of its loop. */
#define LEARNS_EVERY     8

#define BRIEF_KEYS_AHEAD 12

static uint32_t below(struct sim *sim, uint64_t bound)
{
    return (uint32_t)kv_prng_below(&sim->faults, bound);
}

static const struct sim_member *leader_of(const struct sim *sim, uint32_t group)
{
    const struct sim_member *leader = NULL;
    for (uint64_t n = 1; n <= sim->parameters.nodes; n++) {
        const struct sim_member *member = &sim->nodes[n].members[group];
        if (member->order != NULL && raft_can_serve(order_raft(member->order)) &&
            (leader == NULL || raft_term(order_raft(member->order)).value >
                                   raft_term(order_raft(leader->order)).value)) {
            leader = member;
        }
    }
    return leader;
}

const struct wire_directory *sim_elastic_directory(const struct sim *sim)
{
    const struct sim_member *leader = leader_of(sim, 0);
    return leader == NULL ? NULL : oracle_machine_directory(&leader->machine);
}

static void want_members(struct sim *sim, struct wire_wanted *wanted)
{
    for (uint32_t n = 1; n <= sim->parameters.nodes; n++) {
        wanted->nodes[n].state = WIRE_NODE_IN;
    }
    for (uint32_t g = 0; g < wanted->group_count; g++) {
        struct wire_config *voters = &wanted->voters[g];
        const kv_node_id node = {(uint16_t)(1 + below(sim, sim->parameters.nodes))};
        if (voters->count == 0) {
            *voters = wanted->founders[g] = sim->bootstrap[g];
        } else if (sim->parameters.change_weight > 0 && wire_config_find(voters, node) == NULL) {
            voters->members[below(sim, voters->count)].node = node;
        }
    }
}

/* Keys that are about to be bound to sessions go to the newest partition, which must know those. */
static void want_brief_keys(const struct sim *sim, struct wire_directory *next)
{
    for (uint64_t ahead = 1; ahead <= BRIEF_KEYS_AHEAD; ahead++) {
        char name[32];
        (void)snprintf(name, sizeof name, CHECK_LIVES_PREFIX "%" PRIu64,
                       sim->work.brief_keys + ahead);
        next->wanted.homes.of[wire_bucket_in(&next->homes, kv_slice_of_text(name))] =
            (uint8_t)(next->wanted.group_count - 1);
    }
}

static void change(struct sim *sim, struct sim_node *node, struct sim_member *oracle)
{
    static struct wire_directory next;
    struct wire_command *command = &sim->work.command;
    struct kv_buffer body = {0};
    next = *oracle_machine_directory(&oracle->machine);
    struct wire_wanted *wanted = &next.wanted;
    wanted->version++;
    wanted->group_count += wanted->group_count <= sim_last_group(sim) && below(sim, 3) == 0;
    want_members(sim, wanted);
    for (uint32_t left = below(sim, 6); left > 0 && sim->history.count > 0; left--) {
        const struct history_operation *asked =
            &sim->history.operations[below(sim, sim->history.count)];
        if (wire_command_decode(kv_buffer_slice(&asked->body), command) == STATUS_OK &&
            command->key_count > 0) {
            wanted->homes.of[wire_bucket_in(&next.homes, command->keys[0])] =
                (uint8_t)(1 + below(sim, wanted->group_count - 1));
        }
    }
    if (sim->parameters.lives_percent > 0 && wanted->group_count > next.partitions + 1) {
        want_brief_keys(sim, &next);
    }
    wanted->retired =
        kv_group_set_without(kv_group_set_of((kv_group_id){(uint16_t)(1 + below(sim, 8))}),
                             (kv_group_id){wanted->homes.of[0]});
    sim_calls_want(sim, &wanted->procedures);
    wanted->rebalance = WIRE_REBALANCE_KEYS;
    wanted->splits = sim->parameters.part_keys > 0 ? WIRE_SPLITS_ON : WIRE_SPLITS_UNSET;
    wire_command_begin_directory(command, &next, &sim->directory);
    wire_command_encode(command, &body);
    const struct wire_message maintenance = {
        .kind = WIRE_MESSAGE_FORWARD,
        .as.forward = {.id = {.sequence = sim->now},
                       .destinations = kv_group_set_of(KV_GROUP_ORACLE),
                       .body = kv_buffer_slice(&body)}};
    sim_execute(sim, node, oracle,
                (struct engine_event){.kind = ENGINE_EVENT_MESSAGE, .message = &maintenance});
    kv_buffer_close(&body);
}

static void learn(struct sim *sim, struct sim_node *node)
{
    struct wire_directory *copy = &node->directory;
    (void)wire_directory_merge(copy, &sim->nodes[1 + below(sim, sim->parameters.nodes)].directory);
    if (node->members[0].order != NULL) {
        (void)wire_directory_merge(copy, oracle_machine_directory(&node->members[0].machine));
    }
    for (uint32_t g = 0; g < copy->wanted.group_count; g++) {
        struct sim_member *member = &node->members[g];
        if (member->order == NULL) {
            continue;
        }
        if (member == leader_of(sim, g) && raft_config_is_settled(order_raft(member->order))) {
            sim->addressees[g] = *raft_config(order_raft(member->order));
        }
        if (member->directed != copy->wanted.version + copy->partitions) {
            member->directed = copy->wanted.version + copy->partitions;
            (void)sim_member_step_raft(
                sim, node, member,
                (struct raft_event){.kind = RAFT_EVENT_WANTED, .config = &copy->wanted.voters[g]});
            sim_execute(sim, node, member, (struct engine_event){.kind = ENGINE_EVENT_TICK});
        }
    }
}

void sim_elastic_turn(struct sim *sim, struct sim_node *node)
{
    if (sim->parameters.elastic_us == 0) {
        return;
    }
    if (!sim->healed && sim->now >= sim->change_at && &node->members[0] == leader_of(sim, 0)) {
        sim->change_at = sim->now + below(sim, 2 * sim->parameters.elastic_us);
        change(sim, node, &node->members[0]);
    }
    if (below(sim, LEARNS_EVERY) == 0) {
        learn(sim, node);
    }
}

void sim_elastic_welcome(struct sim *sim, const struct sim_node *node, struct wire_welcome *welcome)
{
    static struct wire_directory told;
    if (sim->parameters.elastic_us == 0) {
        return;
    }
    told = node->directory;
    told.wanted.rebalance = WIRE_REBALANCE_OFF; /* clients go on reading without the log */
    told.wanted.retired.bits = 0;               /* clients go on sending keys there */
    kv_buffer_clear(&sim->directory);
    wire_directory_encode(&told, &sim->directory);
    welcome->directory = kv_buffer_slice(&sim->directory);
    welcome->partitions = told.partitions;
    welcome->map_version = told.wanted.version + told.partitions;
}

bool sim_elastic_is_settled(const struct sim *sim)
{
    const struct wire_directory *directory = sim_elastic_directory(sim);
    if (directory == NULL || directory->wanted.version == 0) {
        return directory != NULL;
    }
    const struct wire_wanted *wanted = &directory->wanted;
    bool settled = directory->partitions + 1 == wanted->group_count &&
                   oracle_machine_splits(&leader_of(sim, 0)->machine)->count == 0 &&
                   memcmp(directory->homes.of, wanted->homes.of, sizeof wanted->homes.of) == 0;
    for (uint32_t g = 0; g < wanted->group_count; g++) {
        const struct sim_member *leader = leader_of(sim, g);
        settled = settled && leader != NULL &&
                  wire_config_alike(raft_config(order_raft(leader->order)), &wanted->voters[g]);
    }
    return settled;
}
