/* SPDX-License-Identifier: Apache-2.0 */
/* check_nodes: what is checked inside of the nodes, so that a fault shows before a client suffers.
 *
 * 1. After each iteration of a node's loop: check_raft and check_digest, across all replicas.
 * 2. When a vote or an acknowledgement leaves, or a checkpoint is begun: the log holds its term,
 *    and its index unless an earlier checkpoint does. What the log holds is decoded from the bytes
 *    that have become durable. That includes messages to other groups on the same node.
 * 3. [placement.md, RD4] A deposed leader does not answer a read of several keys from a state that
 *    may include a vote which it heard after the read arrived and after its successor was elected.
 *    A client could prove such an answer wrong only by a rare sequence of writes under a lock.
 * 4. The cores' own checkers of invariants. They neither draw numbers nor switch fibers. */
#include <inttypes.h>
#include <string.h>

#include "multicast/log/log_format.h"
#include "tests/support/node_layers.h"
#include "oracle/core/oracle_check.h"
#include "oracle/kvd/replica/application_internal.h"
#include "partition/command/command.h"
#include "partition/kv/kv_check.h"
#include "tests/sim/check_digest.h"
#include "tests/sim/check_raft.h"
#include "tests/sim/node/clocks.h"
#include "tests/sim/node/world.h"

/* A machine is checked after one in so many iterations that have delivered something to it. The
 * number is prime, so that it does not keep step with the replicas or a workload. */
#define MACHINE_CHECK_EVERY 7
#define ENGINE_CHECK_EVERY  5

static struct group {
    struct check_raft raft;
    struct check_digest digest;
    uint64_t first;                     /* position that was seen first; a restore starts high */
    uint64_t sampled[CHECK_NODES_MAX];  /* position of each node's last digest */
    uint64_t seen[CHECK_NODES_MAX];     /* each node's position after its last iteration */
    uint64_t advances;                  /* iterations that have changed a position */
    uint64_t newest_term;               /* that has had a leader */
    uint64_t led_term[CHECK_NODES_MAX]; /* in which each node led last */
    kv_instant voted_deposed
        [CHECK_NODES_MAX]; /* when it last heard a vote after a later term's election */
} groups[KV_GROUPS_MAX];

/* ---- 1 ---- */

void check_nodes_forget(void)
{
    memset(groups, 0, sizeof groups);
}

void check_nodes_opened(const struct host *host)
{
    KV_ASSERT(host->node < CHECK_NODES_MAX);
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        groups[g].raft.members[host->node] = (struct check_raft_promise){0};
        groups[g].sampled[host->node] = 0;
        groups[g].voted_deposed[host->node] = (kv_instant){0};
    }
}

/* A restored group begins with a snapshot, whose entries nobody has seen. */
static void skip_restored(struct check_raft *check, const struct raft *raft)
{
    if (check->count == 0 && raft_snapshot_index(raft).value > 0) {
        check->count = check->capacity = raft_snapshot_index(raft).value;
        check->committed = kv_alloc_zero(check->count, sizeof *check->committed);
    }
}

static bool is_judged(const struct host *host)
{
    return !world.mistaken && (!host->suspect || host->open->level.epoch.value != 0);
}

static void observe_raft(const struct node *node, const struct node_member *member)
{
    struct check_raft *check = &groups[member->group.value].raft;
    check->group = member->group;
    skip_restored(check, order_raft(member->order));
    check_raft_observe(check, &os.result->report, node->self, order_raft(member->order));
    if (raft_role(order_raft(member->order)) == RAFT_LEADER) {
        struct group *group = &groups[member->group.value];
        const uint64_t term = raft_term(order_raft(member->order)).value;
        group->led_term[node->self.value] = term;
        group->newest_term = term > group->newest_term ? term : group->newest_term;
    }
}

static void maybe_check_machine(const struct host *host, const struct node_member *member)
{
    const struct application *application = member->application.state;
    const uint64_t position = order_delivered(member->order);
    struct group *group = &groups[member->group.value];
    const bool has_advanced = position != group->seen[host->node];
    group->seen[host->node] = position;
    if (!has_advanced || group->advances++ % MACHINE_CHECK_EVERY != 0) {
        return;
    }
    if (kv_group_equal(member->group, KV_GROUP_ORACLE)) {
        oracle_machine_check(&application->oracle);
    } else {
        kv_machine_check(&application->partition);
    }
}

void check_nodes_turned(const struct host *host)
{
    const struct node *node = host->open;
    struct sim_report *report = &os.result->report;
    if (!is_judged(host)) {
        return;
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        const uint64_t position = order_delivered(member->order);
        struct group *group = &groups[member->group.value];
        group->digest.group = member->group;
        observe_raft(node, member);
        maybe_check_machine(host, member);
        clocks_check_reach(member->group, order_horizon(member->order));
        if (position == group->sampled[host->node] || member->touched ||
            member->effects.delivery_count > 0) {
            continue;
        }
        const struct node_application_status status =
            member->application.ops->status(member->application.state);
        group->first = group->first == 0 ? position : group->first;
        if (status.waiting == 0 && position >= group->first) {
            group->sampled[host->node] = position;
            check_digest_at(&group->digest, report, node->self, position - group->first,
                            status.digest);
        }
    }
    if (report->failed) {
        os_finish();
    }
}

static uint64_t noted_commits[KV_GROUPS_MAX];

void check_nodes_note_commits(void)
{
    memset(noted_commits, 0, sizeof noted_commits);
    EACH_HOST(host)
    {
        for (uint32_t i = 0; host->open != NULL && i < host->open->member_count; i++) {
            const struct node_member *member = &host->open->members[i];
            const uint64_t commit = raft_commit(order_raft(member->order)).value;
            uint64_t *noted = &noted_commits[member->group.value];
            *noted = commit > *noted ? commit : *noted;
        }
    }
}

void check_nodes_have_caught_up(void)
{
    EACH_HOST(host)
    {
        for (uint32_t i = 0; host->open != NULL && i < host->open->member_count; i++) {
            const struct node_member *member = &host->open->members[i];
            const kv_index last = raft_last(order_raft(member->order));
            const struct wire_config *voters = &hosts_map()->members[member->group.value].config;
            if (wire_config_find(voters, host->open->self) != NULL &&
                last.value < noted_commits[member->group.value]) {
                os_fail("health",
                        "status says healthy, but node %u has group %u only up to %" PRIu64
                        ", and %" PRIu64 " was committed before it started",
                        (unsigned)host->node, (unsigned)member->group.value, last.value,
                        noted_commits[member->group.value]);
            }
        }
    }
}

/* ---- 2 ---- */

static void raise_to(uint64_t *known, uint64_t value)
{
    *known = value > *known ? value : *known;
}

void check_nodes_on_durable(void *host, kv_slice file, size_t offset)
{
    struct log_segment_header segment;
    struct log_batch_header batch;
    struct log_record record;
    const kv_slice rest = kv_slice_of(file.data + offset, file.size - offset);
    if (log_segment_header_decode(file, &segment, &(uint32_t){0}) != LOG_HEADER_GOOD ||
        !log_batch_header_decode(&segment.identity, rest, &batch) ||
        LOG_BATCH_HEADER_BYTES + batch.payload_bytes > rest.size) {
        return;
    }
    kv_slice records = kv_slice_of(rest.data + LOG_BATCH_HEADER_BYTES, batch.payload_bytes);
    while (records.size > 0 && log_record_decode(&records, &record)) {
        struct host_durable *durable = &((struct host *)host)->durable[record.group.value];
        struct raft_persist persist;
        if (node_record_decode(&record, &persist) != STATUS_OK) {
            continue; /* one of the log's own, or a torn one */
        }
        raise_to(&durable->term, persist.term.value);
        raise_to(&durable->index, persist.point.index.value);
        if (persist.entry != NULL) {
            raise_to(&durable->index, persist.entry->index.value);
            wire_entry_drop(&persist.entry);
        }
    }
}

static void check_promise(const struct host *host, kv_group_id group, kv_term term, kv_index index)
{
    const struct host_durable *durable = &host->durable[group.value];
    const struct node_member *member = node_member_of(host->open, group);
    const bool in_checkpoint = member != NULL && member->storage->cut.last.value >= index.value;
    if (durable->term < term.value || (durable->index < index.value && !in_checkpoint)) {
        os_fail("durable",
                "group %u: node %u promises term %" PRIu64 " and index %" PRIu64
                "; its disk has term %" PRIu64 " and index %" PRIu64,
                (unsigned)group.value, (unsigned)host->node, term.value, index.value, durable->term,
                durable->index);
    }
}

void check_nodes_on_checkpoint(const struct host *host, kv_group_id group, kv_index index)
{
    /* The checkpoint may outlive this iteration, and with it entries that nobody has seen yet. */
    if (is_judged(host)) {
        observe_raft(host->open, node_member_of(host->open, group));
    }
    check_promise(host, group, (kv_term){0}, index);
}

/* A relay passes on what another node has promised. */
static void check_relayed(const struct host *host, kv_slice frame)
{
    static struct wire_frame_reader reader;
    static struct wire_message message;
    if (wire_frame_open(&reader, frame) == STATUS_OK && reader.from.value == host->node &&
        wire_frame_next(&reader, &message) == STATUS_OK && message.kind == WIRE_MESSAGE_ACK) {
        const struct wire_ack *ack = &message.as.ack;
        check_promise(host, ack->speaker.group, ack->speaker.term, ack->index);
    }
}

void check_nodes_on_send(const struct host *host, kv_slice frame)
{
    static struct wire_frame_reader reader;
    static struct wire_message message;
    if (wire_frame_open(&reader, frame) != STATUS_OK) {
        os_fail("wire", "node %u sends a frame that cannot be opened", (unsigned)host->node);
    }
    while (reader.to.value != 0 && wire_frame_next(&reader, &message) == STATUS_OK) {
        const struct wire_vote_reply *vote = &message.as.vote_reply;
        const struct wire_append_reply *reply = &message.as.append_reply;
        const struct node_member *member = node_member_of(host->open, message.group);
        if (message.kind == WIRE_MESSAGE_ROLL_CALL && member != NULL && node_is_suspended(member)) {
            os_fail("suspended", "node %u asks to rejoin a group in which it is suspended (SU1)",
                    (unsigned)host->node);
        }
        if (message.kind == WIRE_MESSAGE_VOTE_REPLY && vote->granted && !vote->pre) {
            check_promise(host, message.group, vote->term, (kv_index){0});
        } else if (message.kind == WIRE_MESSAGE_APPEND_REPLY && reply->success) {
            check_promise(host, message.group, reply->term, reply->match);
        } else if (message.kind == WIRE_MESSAGE_ACK) {
            const struct wire_ack *ack = &message.as.ack;
            check_promise(host, ack->speaker.group, ack->speaker.term, ack->index);
        } else if (message.kind == WIRE_MESSAGE_RELAY) {
            check_relayed(host, message.as.relay.frame);
        }
    }
}

/* ---- 3 ---- */

OS_WRAP(order_hear, bool, (struct order * order, const struct wire_message *message),
        (order, message))
{
    const bool heard = __real_order_hear(order, message);
    const struct host *host = hosts_own();
    if (heard && message->kind == WIRE_MESSAGE_SIGNAL && host != NULL && host->open != NULL) {
        struct group *group = &groups[message->group.value];
        if (group->led_term[host->node] < group->newest_term) {
            group->voted_deposed[host->node] = host->open->now;
        }
    }
    return heard;
}

static bool reads_several_keys(kv_slice body)
{
    static struct wire_command command;
    if (wire_command_decode(body, &command) != STATUS_OK || command.view.id != 0) {
        return false;
    }
    return command.op == WIRE_OP_SCAN || (command.op == WIRE_OP_MGET && command.key_count > 1 &&
                                          !kv_slice_equal(command.keys[0], command.keys[1]));
}

OS_WRAP(node_port_answer_read, void,
        (const struct node_port *port, const struct node_read_answer *answer), (port, answer))
{
    const struct node_member *member = port->member;
    const struct node_read *read = &member->serve->reads[answer->token];
    const unsigned node = port->node->self.value;
    const bool doubtful = read->arrived.us < groups[member->group.value].voted_deposed[node].us &&
                          reads_several_keys(kv_buffer_slice(&read->body));
    const uint64_t served = member->reads_served;
    __real_node_port_answer_read(port, answer);
    if (doubtful && member->reads_served != served) {
        os_fail("read", "group %u: node %u answers a read after a vote that it heard when deposed",
                (unsigned)member->group.value, node);
    }
}

/* ---- 4 ---- */

OS_WRAP(kv_remove_row, bool, (struct kv_machine * machine, kv_slice key), (machine, key))
{
    kv_check_removal(machine, key);
    return __real_kv_remove_row(machine, key);
}

/* The check passes over all sessions and commands, so it follows only some of the steps. */
OS_WRAP(engine_step, void,
        (struct engine * engine, const struct engine_event *event, struct engine_effects *effects),
        (engine, event, effects))
{
    static uint64_t steps;
    __real_engine_step(engine, event, effects);
    if (++steps % ENGINE_CHECK_EVERY == 0 && engine_status(engine) == STATUS_OK) {
        engine_check(engine);
    }
}

OS_WRAP(kv_turns_step, void, (struct kv_turns * turns, struct kv_turns_moment moment),
        (turns, moment))
{
    __real_kv_turns_step(turns, moment);
    kv_turns_check(turns);
}

OS_WRAP(oracle_lease_execute, void, (struct oracle_machine * machine, enum wire_verdict verdict),
        (machine, verdict))
{
    oracle_check_lease_verdict(machine, verdict);
    __real_oracle_lease_execute(machine, verdict);
}
