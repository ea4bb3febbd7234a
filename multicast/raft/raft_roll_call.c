/* SPDX-License-Identifier: Apache-2.0 */
/* raft_roll_call: a member whose disk is empty. [docs/internals/protocol/raft.md, "Empty disks"]
 *
 *   BLANK -> FOLLOWER  [raft_found]        all members of the bootstrap were blank: the group is new
 *   BLANK -> LEARNER   [raft_on_admitted]  the leader of the group has made it a learner
 *
 * 1. Its disk may have held votes and entries that it has promised to others. So it promises
 *    nothing now: it is deaf to the rest of raft (R11), and calls the roll.
 * 2. Members that were all blank when they answered cannot have promised anything to anybody: a
 *    majority would not do, because one that never was there and one that was emptied are a
 *    majority of three.
 *    Nor do those found a group who had data and cannot read them: else damage on all members would leave an empty
 *    group that serves, and nobody would look for what is left.
 * 3. An answer repeats the tag of the question, so that no answer to a former life counts.
 * 4. Answers of different times do not show that all were blank at once: one member may have
 *    bootstrapped since, and another may have lost its data. So the caller asks a second time when
 *    it has heard all of them. */
#include "multicast/raft/raft_internal.h"

const struct wire_roll_member *raft_roll_find(const struct wire_roll *roll, kv_node_id node)
{
    for (uint32_t i = 0; i < roll->count; i++) {
        if (kv_node_equal(roll->members[i].node, node)) {
            return &roll->members[i];
        }
    }
    return NULL;
}

bool raft_ignore_while_blank(struct raft *raft, const struct wire_message *message)
{
    switch (message->kind) {
    case WIRE_MESSAGE_ROLL_CALL:
    case WIRE_MESSAGE_ROLL_REPLY:
    case WIRE_MESSAGE_ADMITTED:
        return false;
    case WIRE_MESSAGE_APPEND:
        /* Its sender leads or has led: it may be a member that the bootstrap does not name. */
        if (raft->caller.leader.value == 0 ||
            message->as.append.term.value > raft->caller.term.value) {
            raft->caller.leader = message->from;
        }
        break;
    case WIRE_MESSAGE_SNAPSHOT_CHUNK:
        if (raft->caller.leader.value == 0 ||
            message->as.snapshot_chunk.term.value > raft->caller.term.value) {
            raft->caller.leader = message->from;
        }
        break;
    case WIRE_MESSAGE_VOTE_REQUEST:
    case WIRE_MESSAGE_VOTE_REPLY:
    case WIRE_MESSAGE_APPEND_REPLY:

    case WIRE_MESSAGE_SNAPSHOT_REPLY:
    case WIRE_MESSAGE_TIMEOUT_NOW:
        WIRE_CASES_OF(ORDER)
        WIRE_CASES_OF(APPLICATION)
        WIRE_CASES_OF(NODE)
        WIRE_CASES_OF(ASKED)
        WIRE_CASES_OF(ANSWERED)
        break;
    }
    RAFT_TRACE(raft, TRACE_DETAIL, "%s from %u, disk is empty -> ignored",
               wire_message_kind_name(message->kind), message->from.value);
    return true;
}

void raft_roll_restore(struct raft *raft)
{
    if (raft->roll.origin != RAFT_ORIGIN_ADMITTED || raft->configs[0].index.value != 0) {
        return;
    }
    /* The bootstrap calls it a voter, which is what it was before its disk was emptied. */
    struct wire_config *config = &raft->configs[0].config;
    for (uint32_t i = 0; i < config->count; i++) {
        if (kv_node_equal(config->members[i].node, raft->settings.self)) {
            config->members[i].voter = false;
        }
    }
    raft_config_apply(raft);
}

void raft_found(struct raft *raft, const struct wire_roll *founders)
{
    KV_ASSERT(raft->blank && founders->count == raft->settings.bootstrap.count);
    KV_ASSERT(raft_roll_find(founders, raft->settings.self)->tag.value == raft->settings.tag.value);
    raft->blank = false;
    raft->roll = (struct raft_roll){.origin = RAFT_ORIGIN_FOUNDED, .founders = *founders};
    raft->hard_dirty = true;
    raft_settle_role(raft);
    RAFT_TRACE(raft, TRACE_DECISION, "all %u members were blank -> the group is founded",
               founders->count);
    raft_emit_hard_state(raft);
}

static bool raft_has_heard_all(const struct raft *raft)
{
    return raft->caller.heard.count + 1 == raft->settings.bootstrap.count;
}

/* The tag of the second round depends on all answers of the first, so an answer that repeats it was
 * given after them. */
wire_tag raft_second_round_tag(const struct raft *raft)
{
    const struct wire_roll *heard = &raft->caller.heard;
    struct kv_prng mixer;
    kv_prng_init(&mixer, raft->settings.tag.value);
    for (uint32_t i = 0; i < heard->count; i++) {
        kv_prng_init(&mixer, kv_prng_next(&mixer) ^ heard->members[i].tag.value);
    }
    return (wire_tag){kv_prng_next(&mixer) | 1};
}

static bool raft_is_confirmed(const struct raft *raft, const struct wire_roll_member *heard)
{
    return (raft->caller.confirmed >> (heard - raft->caller.heard.members) & 1) != 0;
}

void raft_maybe_found(struct raft *raft)
{
    const struct wire_config *bootstrap = &raft->settings.bootstrap;
    struct wire_roll founders = {0};
    if (raft->settings.lost || raft->settings.waits) {
        return;
    }
    for (uint32_t i = 0; i < bootstrap->count; i++) {
        kv_node_id node = bootstrap->members[i].node;
        const struct wire_roll_member *heard = raft_roll_find(&raft->caller.heard, node);
        if (kv_node_equal(node, raft->settings.self)) {
            founders.members[founders.count++] =
                (struct wire_roll_member){node, raft->settings.tag};
        } else if (heard != NULL && raft_is_confirmed(raft, heard)) {
            founders.members[founders.count++] = *heard;
        }
    }
    if (founders.count == bootstrap->count &&
        raft_roll_find(&founders, raft->settings.self) != NULL) {
        raft_found(raft, &founders);
    }
}

static void raft_send_roll_call(struct raft *raft, kv_node_id to)
{
    raft_emit_message(raft, WIRE_MESSAGE_ROLL_CALL, to, 0 /* after: it promises nothing */)
        ->as.roll_call = (struct wire_roll_call){raft->settings.tag, raft->caller.term};
}

/* These calls name no term, so that no leader takes them for those of another emptied disk. */
void raft_send_second_round(struct raft *raft)
{
    const struct wire_roll *heard = &raft->caller.heard;
    for (uint32_t i = 0; i < heard->count && raft_has_heard_all(raft); i++) {
        if (!raft_is_confirmed(raft, &heard->members[i])) {
            raft_emit_message(raft, WIRE_MESSAGE_ROLL_CALL, heard->members[i].node, 0 /* after */)
                ->as.roll_call = (struct wire_roll_call){.tag = raft_second_round_tag(raft)};
        }
    }
}

void raft_roll_tick(struct raft *raft)
{
    struct raft_caller *caller = &raft->caller;
    if (!kv_instant_reached(caller->call_at, raft->now)) {
        return;
    }
    raft_maybe_found(raft); /* a group of one has nobody to ask */
    if (!raft->blank) {
        return;
    }
    const struct wire_config *bootstrap = &raft->settings.bootstrap;
    bool asks_leader = caller->leader.value != 0;
    for (uint32_t i = 0; i < bootstrap->count; i++) {
        kv_node_id node = bootstrap->members[i].node;
        asks_leader = asks_leader && !kv_node_equal(node, caller->leader);
        if (!kv_node_equal(node, raft->settings.self)) {
            raft_send_roll_call(raft, node);
        }
    }
    if (asks_leader) {
        raft_send_roll_call(raft, caller->leader);
    }
    raft_send_second_round(raft);
    /* From a heartbeat to an election timeout: often enough to be there when the others are. */
    uint64_t pause = caller->pause_us == 0 ? raft->settings.heartbeat_us : 2 * caller->pause_us;
    caller->pause_us =
        pause < raft->settings.election_timeout_us ? pause : raft->settings.election_timeout_us;
    caller->call_at = kv_instant_add(raft->now, caller->pause_us);
}
