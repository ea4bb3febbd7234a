/* SPDX-License-Identifier: Apache-2.0 */
/* node_peers: see the header. */
#include "multicast/node/membership/node_peers.h"

#include <inttypes.h>

#include "multicast/node/membership/membership_internal.h"

/* Peers are waited for this part of an election timeout after the first one: longer than a link
 * takes to come back, and shorter than the first election. */
#define GREETINGS_PERCENT 75
#define GREETINGS_US_MIN  750000

/* For so long a node without a cluster id ticks even when it is idle, so that it bootstraps
 * soon. */
#define BEGIN_US 2000000

/* This time passes between two greetings that only tell how far the log has come. */
#define SHOW_US 100000

/* This is several times what the largest cluster needs. */
#define FILE_BYTES_MAX (64 * 1024)

/* ---- The file ---- */

static void note_commits(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct raft *raft = order_raft(node->members[i].order);
        const struct wire_entry *entry = raft_entry(raft, raft_commit(raft));
        if (entry != NULL) {
            node->membership->peers.record.committed[node->members[i].group.value] =
                (struct node_committed){entry->index, entry->term};
        }
    }
}

/* Write the record in place and without a sync. That costs one system call, and a torn file only
 * forgets. */
static bool write_record(struct node *node)
{
    struct node_peers *peers = &node->membership->peers;
    struct kv_buffer bytes = {0};
    peers->changed = false;
    if (peers->file < 0) {
        return false;
    }
    node_peer_record_save(&peers->record, &bytes);
    const enum status status =
        file_write(NULL, peers->file, peers->path.text, bytes.data, bytes.size, 0, NULL);
    kv_buffer_close(&bytes);
    return status == STATUS_OK;
}

bool node_peers_sync(struct node *node)
{
    return write_record(node) && file_sync(NULL, node->membership->peers.file,
                                           node->membership->peers.path.text, NULL) == STATUS_OK;
}

static void open_record(struct node *node)
{
    struct node_peers *peers = &node->membership->peers;
    struct kv_buffer saved = {0};
    struct file_error error = {{0}};
    enum status status = file_path_join(&peers->path, node->settings.directory, "PEERS", &error);
    if (status == STATUS_OK) {
        const bool exists =
            file_load(NULL, peers->path.text, FILE_BYTES_MAX, &saved, NULL) == STATUS_OK;
        status = file_open(NULL, peers->path.text, exists ? FILE_WRITE : FILE_CREATE, &peers->file,
                           &error);
    }
    if (status == STATUS_OK) {
        /* Sync even if the file exists: an earlier start may have been killed before this sync. */
        status = file_sync_name(NULL, peers->path.text, &error);
    }
    if (status != STATUS_OK) {
        node_complain(node, NODE_WARN, "%s; a rollback of a data directory may go undetected",
                      error.text);
    }
    node_peer_record_init(&peers->record, (wire_tag){log_id(node->log)}, log_recovered(node->log),
                          kv_buffer_slice(&saved));
    kv_buffer_close(&saved);
}

/* A node that joins writes records before it has learned the cluster id, and may be killed then. */
static bool is_empty(const struct node *node)
{
    bool empty = node->membership->level.written.epoch.value == 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        empty = empty && raft_is_blank(order_raft(member->order)) && !node_is_suspended(member);
    }
    return empty || log_counters(node->log).recovered == 0;
}

void node_peers_open(struct node *node)
{
    struct node_peers *peers = &node->membership->peers;
    open_record(node);
    peers->was_empty = is_empty(node);
    peers->start_at = KV_INSTANT_NEVER;
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        const struct node_committed committed = peers->record.committed[member->group.value];
        order_restore_commit(member->order, committed.index, committed.term);
        node_suspension_check_end(node, member, committed.index);
    }
    node_suspension_resume(node);
    (void)node_peers_sync(node);
    node_level_learn(node, node->membership->level.written);
    node_level_follow_replicas(node);
    node_level_announce(node); /* IDENTITY keeps older programs out before anything is logged */
    node_bootstrap_open(node);
}

void node_peers_close(struct node *node)
{
    if (node->membership->peers.file >= 0 && node->failure == STATUS_OK) {
        note_commits(node);
        (void)node_peers_sync(node);
    }
    file_close(NULL, &node->membership->peers.file);
}

void node_peers_on_commit(struct node *node)
{
    node->membership->peers.changed = true;
}

void node_peers_on_heard(struct node *node)
{
    node->membership->peers.has_heard = true;
}

void node_peers_forget_group(struct node *node, kv_group_id group)
{
    struct node_peer_record *record = &node->membership->peers.record;
    record->committed[group.value] = (struct node_committed){0};
    record->suspended = kv_group_set_without(record->suspended, group);
}

void node_peers_note_founder(struct node *node, kv_node_id peer, wire_tag tag)
{
    struct node_seen *seen = &node->membership->peers.record.peers[peer.value];
    if (seen->stamp.start == 0 && seen->tag.value != tag.value) {
        seen->tag = tag;
        (void)node_peers_sync(node);
    }
}

/* ---- Greetings ---- */

static void greet(struct node *node, kv_node_id to)
{
    struct node_peer *peer = &node->membership->peers.of[to.value];
    const struct node_seen *seen = &node->membership->peers.record.peers[to.value];
    /* The disk of a peer that bootstrapped may have been replaced before the cluster got its id. */
    const wire_tag your_tag = seen->stamp.start != 0 ? seen->tag : (wire_tag){0};
    const struct wire_message message = {.kind = WIRE_MESSAGE_GREETING,
                                         .to = to,
                                         .as.greeting = {.tag = node->membership->peers.record.tag,
                                                         .asks = peer->tag.value == 0,
                                                         .your_tag = your_tag,
                                                         .your_stamp = seen->stamp}};
    peer->greet_at = kv_instant_add(node->now, NODE_PEERS_TICK_US);
    (void)!node_outbox_add(&node->outbox, &message, false);
}

static void maybe_greet(struct node *node, kv_node_id to)
{
    if (node_epoch(node).value != 0 &&
        kv_instant_reached(node->membership->peers.of[to.value].greet_at, node->now)) {
        greet(node, to);
    }
}

bool node_peers_votes_somewhere(const struct node *node, kv_node_id peer)
{
    for (uint32_t g = 0; g < node->config->group_count; g++) {
        const struct wire_config_member *member = wire_config_find(&node->config->groups[g], peer);
        if (member != NULL && member->voter) {
            return true;
        }
    }
    return false;
}

/* A node tells clients the cluster's id only while it takes part. Before that, it may belong to
 * another cluster, and after its removal the cluster may have been restored. The old clients of a
 * removed node accept its map only with the id, so it echoes theirs. */
static void choose_told_id(struct node *node)
{
    if (wire_directory_is_away(node->map, node->self)) {
        node->outbox.echoed_epoch = node_epoch(node);
        node->outbox.told_epoch = (kv_epoch){0};
    } else if (node->membership->peers.record.started) {
        node->outbox.told_epoch = node_epoch(node);
    }
}

/* Greet the peers that have not greeted, and begin to take part once none is waited for. */
static void ask_around(struct node *node)
{
    struct node_peers *peers = &node->membership->peers;
    bool all = true;
    for (uint32_t i = 0; i < node->config->node_count; i++) {
        const kv_node_id peer = node->config->nodes[i].node;
        if (!kv_node_equal(peer, node->self) && peers->of[peer.value].tag.value == 0) {
            all = all && !node_peers_votes_somewhere(node, peer);
            maybe_greet(node, peer);
        }
    }
    choose_told_id(node);
    /* An empty node needs one greeting: its start has to be named above those on its last disk. */
    const bool is_free = peers->was_empty && peers->start_at.us != KV_INSTANT_NEVER.us;
    const bool waits =
        !all && !peers->has_heard && !is_free && !kv_instant_reached(peers->start_at, node->now);
    if (peers->record.started || node_epoch(node).value == 0 || waits) {
        return;
    }
    /* The wall clock names the start, so that two starts from one copy have two names. */
    const uint64_t now = node_clock_physical().value;
    const uint64_t start = node_peer_record_start(
        &peers->record, now > peers->start_seen ? now : peers->start_seen + 1);
    node->outbox.stamp.start = node_peers_sync(node) ? start : 0;
    choose_told_id(node);
    for (uint16_t id = 1; id <= KV_NODES_MAX; id++) {
        if (node->outbox.stamped[id]) {
            greet(node, (kv_node_id){id}); /* followers have nothing else to say to each other */
        }
    }
}

void node_peers_on_level(struct node *node)
{
    ask_around(node);
}

static void on_foreign(struct node *node, kv_node_id from, kv_epoch theirs)
{
    struct node_peers *peers = &node->membership->peers;
    uint32_t count = 0;
    if (peers->of[from.value].foreign.value == theirs.value) {
        return;
    }
    peers->of[from.value].foreign = theirs;
    node_complain(node, NODE_WARN,
                  "ignoring node %u: it belongs to another cluster named %s, with id %016" PRIx64,
                  (unsigned)from.value, node->config->name, theirs.value);
    for (uint32_t i = 0; i <= KV_NODES_MAX; i++) {
        count += peers->of[i].foreign.value == theirs.value;
    }
    if (2 * count > node->config->node_count) {
        node_fail(
            node, STATUS_FOREIGN,
            "%s holds the data of another cluster named %s: its id is %016" PRIx64 ", but the "
            "other nodes have %016" PRIx64 "; no data was exchanged; start the node with its own "
            "data directory, or an empty one",
            node->settings.directory, node->config->name, node_epoch(node).value, theirs.value);
    }
}

static void note_stamp(struct node *node, const struct wire_frame_reader *frame)
{
    struct node_peers *peers = &node->membership->peers;
    const struct node_seen heard = {peers->of[frame->from.value].tag, frame->stamp};
    switch (node_peer_record_note(&peers->record, frame->from, heard)) {
    case NODE_NOTED_NOTHING:
        break;
    case NODE_NOTED_PROGRESS:
        peers->changed = true;
        break;
    case NODE_NOTED_START:
        (void)node_peers_sync(node);
        break;
    }
}

bool node_peers_on_frame(struct node *node, const struct wire_frame_reader *frame)
{
    struct node_peers *peers = &node->membership->peers;
    if (node_epoch(node).value == 0) {
        return frame->epoch.value == 0 && node_bootstrap_hears(node, frame->from);
    }
    if (frame->epoch.value != node_epoch(node).value) {
        maybe_greet(node, frame->from);
        /* A peer that never had the cluster id has not heard of it yet. One that had it now runs on
         * another data directory. */
        return peers->record.started && frame->epoch.value == 0 &&
               peers->record.peers[frame->from.value].stamp.start == 0 &&
               node_bootstrap_hears(node, frame->from);
    }
    if (frame->version > node_level(node)) {
        node_level_learn(node, (struct wire_level){frame->version, frame->epoch});
    }
    if (peers->of[frame->from.value].tag.value == 0) {
        maybe_greet(node, frame->from);
    } else {
        note_stamp(node, frame);
    }
    return peers->record.started;
}

static bool is_same_cluster(const struct node *node, kv_epoch theirs, wire_tag seen)
{
    if (node_epoch(node).value != 0) {
        return node_epoch(node).value == theirs.value;
    }
    return node->membership->peers.was_empty || seen.value == 0 ||
           seen.value == node->membership->peers.record.tag.value;
}

void node_peers_on_greeting(struct node *node, const struct wire_frame_reader *frame,
                            const struct wire_greeting *greeting)
{
    struct node_peers *peers = &node->membership->peers;
    struct node_peer *peer = &peers->of[frame->from.value];
    const struct node_seen seen = {greeting->your_tag, greeting->your_stamp};
    if (node->settings.level_max == 0 || frame->epoch.value == 0 || greeting->tag.value == 0) {
        return;
    }
    if (!is_same_cluster(node, frame->epoch, seen.tag)) {
        on_foreign(node, frame->from, frame->epoch);
        return;
    }
    if (node_epoch(node).value == 0 && !node_bootstrap_may_follow(node, frame->from)) {
        return;
    }

    const bool first = peer->tag.value == 0;
    *peer = (struct node_peer){.tag = greeting->tag};
    const uint64_t part_us = node->settings.election_timeout_us * GREETINGS_PERCENT / 100;
    const uint64_t wait_us = part_us > GREETINGS_US_MIN ? part_us : GREETINGS_US_MIN;
    peers->start_at = kv_instant_min(peers->start_at, kv_instant_add(node->now, wait_us));
    peers->start_seen = seen.stamp.start > peers->start_seen ? seen.stamp.start : peers->start_seen;
    const enum node_copy copy =
        first ? node_peer_record_judge(&peers->record, seen) : NODE_COPY_CURRENT;
    if (copy != NODE_COPY_CURRENT) {
        node_peer_record_forget_starts(&peers->record);
        node_suspension_on_old_copy(node, frame->from, copy == NODE_COPY_USED);
    }
    const uint64_t renamed = first ? node_peer_record_rename(&peers->record, seen) : 0;
    if (renamed != 0) {
        node->outbox.stamp.start = node_peers_sync(node) ? renamed : 0;
    }
    node->outbox.stamped[frame->from.value] = true;
    note_stamp(node, frame);
    node_level_learn(node, (struct wire_level){frame->version, frame->epoch});

    ask_around(node);
    if (first || greeting->asks) {
        node_pings_tell_clock(node, frame->from);
        greet(node, frame->from);
        node_directory_tell(node, frame->from);
        node_users_on_greeting(node, frame->from);
        node_programs_on_greeting(node, frame->from);
    }
}

/* ---- Time ---- */

/* The only replica of a group has no reason to talk to other nodes, so none of them would know how
 * far its log has come. */
static void show_progress(struct node *node)
{
    struct node_peers *peers = &node->membership->peers;
    bool alone = false;
    if (peers->shown == node->outbox.stamp.synced ||
        !kv_instant_reached(peers->show_at, node->now)) {
        return;
    }
    peers->shown = node->outbox.stamp.synced;
    peers->show_at = kv_instant_add(node->now, SHOW_US);
    for (uint32_t i = 0; i < node->member_count; i++) {
        alone = alone || raft_config(order_raft(node->members[i].order))->count == 1;
    }
    for (uint16_t id = 1; alone && id <= KV_NODES_MAX; id++) {
        if (node->outbox.stamped[id]) {
            greet(node, (kv_node_id){id});
        }
    }
}

void node_peers_tick(struct node *node)
{
    ask_around(node);
    show_progress(node);
}

void node_peers_save(struct node *node)
{
    if (node->membership->peers.changed) {
        note_commits(node);
        (void)write_record(node);
    }
}

bool node_peers_want_ticks(const struct node *node)
{
    const struct node_peers *peers = &node->membership->peers;
    const bool begins = node->settings.level_max != 0 && node_epoch(node).value == 0 &&
                        node->now.us - node->started.us < BEGIN_US;
    return begins || (peers->changed && peers->file >= 0);
}
