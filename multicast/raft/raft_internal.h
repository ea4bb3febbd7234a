/* SPDX-License-Identifier: Apache-2.0 */
/* raft_internal: what the files of the raft core share. Only they and its tests include it.
 *
 * Every handler has four paragraphs: guard (refuse, with a trace that says why), plan, change,
 * emit. Effects go to raft->effects, the struct given to the step that is running. */
#ifndef KV_RAFT_RAFT_INTERNAL_H
#define KV_RAFT_RAFT_INTERNAL_H

#include "multicast/base/assert.h"
#include "multicast/raft/raft_state.h"

/* What a peer says above these is refused: no cluster lives long enough to reach them (2^62
 * elections, entries, microseconds), and below them no sum of this code or its users overflows. */
#define RAFT_TERM_MAX  (UINT64_C(1) << 62)
#define RAFT_INDEX_MAX (UINT64_C(1) << 62)
#define RAFT_REACH_MAX (UINT64_C(1) << 62)

/* Messages in flight to a replica that begins to catch up, and the fewest later. */
#define RAFT_WINDOW_FIRST 4
#define RAFT_WINDOW_MIN   2

/* Messages of one flush to a replica that catches up. The driver looks at the link in between. */
#define RAFT_BURST_MAX 2

#define RAFT_TRACE(raft_, level_, ...)                                                             \
    TRACE_LINE((raft_)->settings.trace, level_, raft_trace_prefix(raft_), __VA_ARGS__)

/* raft.c */
const char *raft_trace_prefix(struct raft *raft); /* "time group/node role term" */
/* Append to the own log, with its record; takes its own references. */
void raft_append_entry(struct raft *raft, struct wire_entry *entry);
/* Remove entries at and above `from` from the log, and the configurations they brought. */
void raft_remove_suffix(struct raft *raft, kv_index from);
void raft_set_commit(struct raft *raft, kv_index commit);

/* raft_effects.c */
void raft_emit_hard_state(struct raft *raft); /* does nothing unless term or vote changed */
uint64_t raft_emit_entry(struct raft *raft, struct wire_entry *entry);
uint64_t raft_emit_snapshot(struct raft *raft, const struct raft_snapshot_point *point,
                            bool keeps_log);
/* A message to `to`, header set; the caller assigns the part of the union that belongs to kind. */
struct wire_message *raft_emit_message(struct raft *raft, enum wire_message_kind kind,
                                       kv_node_id to, uint64_t after);
struct wire_message *raft_emit_chunk_wanted(struct raft *raft, kv_node_id to);
void raft_emit_read(struct raft *raft, struct raft_read read);
/* A copy of the array, referenced until the effects are cleared. */
struct wire_entry **raft_emit_given(struct raft *raft, struct wire_entry *const *entries,
                                    uint32_t count);
/* `count` entries of the log from `first` on, referenced until the effects are cleared. */
struct wire_entry **raft_emit_entries(struct raft *raft, kv_index first, uint32_t count);

/* raft_election.c */
bool raft_is_voter(const struct raft *raft);
/* May this member hold an election: a voter, or one whose removal is not known to be committed? */
bool raft_may_stand(const struct raft *raft);
uint32_t raft_voter_count(const struct raft *raft);
bool raft_is_sole_voter(const struct raft *raft);
void raft_draw_patience(struct raft *raft);
/* Follower or learner: what the configurations in the log make of a member that does not lead. */
void raft_settle_role(struct raft *raft);
void raft_become_follower(struct raft *raft, kv_term term, kv_node_id leader);
void raft_become_candidate(struct raft *raft, bool transfer);
void raft_count_votes(struct raft *raft);
void raft_on_tick(struct raft *raft);
kv_instant raft_election_deadline(const struct raft *raft);
/* The leader of `term` has spoken: follow it. */
void raft_follow(struct raft *raft, kv_term term, kv_node_id leader);
/* A message from somebody who says that it leads `term`: true if another one is known to. */
bool raft_ignore_leader(struct raft *raft, kv_node_id from, kv_term term);
/* A reply that carries a term: true if it is of another term; a higher one is adopted. */
bool raft_ignore_reply_term(struct raft *raft, kv_node_id from, kv_term term);

/* raft_early.c. The last two do nothing outside an early election. */
void raft_on_gone(struct raft *raft, kv_node_id node);
void raft_on_denial(struct raft *raft);
/* This replica has granted the pre-vote that `from` has requested. */
void raft_maybe_give_way(struct raft *raft, kv_node_id from,
                         const struct wire_vote_request *request);

/* one message, one file */
void raft_on_vote_request(struct raft *raft, const struct wire_message *message);
void raft_on_vote_reply(struct raft *raft, const struct wire_message *message);
void raft_on_append(struct raft *raft, const struct wire_message *message);
void raft_on_append_reply(struct raft *raft, const struct wire_message *message);
void raft_on_snapshot_chunk(struct raft *raft, const struct wire_message *message);
void raft_on_snapshot_reply(struct raft *raft, const struct wire_message *message);
void raft_on_timeout_now(struct raft *raft, const struct wire_message *message);

/* raft_on_append.c */
void raft_answer_append(struct raft *raft, kv_node_id to, kv_index equal, uint64_t round,
                        bool always);
/* raft_on_snapshot_chunk.c */
void raft_on_snapshot_received(struct raft *raft, const struct raft_event *event);
enum status raft_on_snapshot_installed(struct raft *raft, const struct raft_event *event);
void raft_on_snapshot_saved(struct raft *raft, const struct raft_event *event);

/* raft_catch_up.c */
static inline bool raft_is_silent(const struct raft *raft, const struct raft_peer *peer)
{
    return raft->now.us - peer->heard_at.us >= raft->settings.election_timeout_us;
}
/* Until its first answer, a replica is taken to have what is being probed for. */
static inline bool raft_is_behind(const struct raft *raft, const struct raft_peer *peer)
{
    const bool unknown = peer->match.value == 0 && peer->progress == RAFT_PROGRESS_PROBE;
    const uint64_t has = unknown ? peer->next.value - 1 : peer->match.value;
    return has < raft->commit_old.value || peer->progress == RAFT_PROGRESS_SNAPSHOT;
}
/* Whether the entry at `index` is in the log, or is kept by the driver. */
static inline bool raft_can_send(const struct raft *raft, kv_index index)
{
    return index.value + raft->stock.kept > raft->log.base.value;
}
void raft_age_commit(struct raft *raft);
void raft_note_leader_commit(struct raft *raft, const struct wire_append *append);
void raft_inflight_push(struct raft *raft, struct raft_peer *peer, uint64_t end);
/* The messages that end at or before `end` have arrived. */
void raft_inflight_confirm(struct raft *raft, struct raft_peer *peer, uint64_t end);
void raft_flush_snapshot(struct raft *raft, struct raft_peer *peer);
void raft_want_replay(struct raft *raft, const struct raft_peer *peer, bool with_entries);
void raft_on_replay(struct raft *raft, const struct raft_replay *replay);

/* raft_replicate.c */
/* Send the `count` entries from peer->next on; none is a heartbeat. */
void raft_send_append(struct raft *raft, struct raft_peer *peer, kv_term previous_term,
                      uint32_t count, struct wire_entry **entries);
void raft_replicate_begin(struct raft *raft); /* a term of leadership begins */
void raft_peer_begin(struct raft *raft, struct raft_peer *peer);
void raft_flush(struct raft *raft, bool gathers);
void raft_on_link(struct raft *raft, kv_node_id node, struct raft_link link);
void raft_replicate_tick(struct raft *raft);
kv_instant raft_replicate_deadline(const struct raft *raft);
void raft_maybe_commit(struct raft *raft);
/* The largest value that a majority of the voters has reached; parallel to the members. */
uint64_t raft_quorum_value(const struct raft *raft, const uint64_t values[KV_MEMBERS_MAX]);

/* raft_read.c */
enum status raft_on_read(struct raft *raft, uint64_t token, struct wire_confirmers confirmers);
bool raft_reads_need_round(const struct raft *raft);
void raft_reads_serve(struct raft *raft);
void raft_reads_fail(struct raft *raft);

/* raft_config.c */
bool raft_config_is_valid(const struct wire_config *config);
struct raft_peer *raft_find_peer(struct raft *raft, kv_node_id node); /* NULL: no member */
void raft_config_push(struct raft *raft, kv_index index, const struct wire_config *config);
void raft_config_truncate(struct raft *raft, kv_index from);
void raft_config_drop_prefix(struct raft *raft, kv_index index);
void raft_config_reset(struct raft *raft, kv_index index, const struct wire_config *config);
/* Make the peers those of the configuration in force. */
void raft_config_apply(struct raft *raft);
enum status raft_on_change(struct raft *raft, const struct wire_config *config);
/* After a commit: a leader that is no voter any more hands over and steps down. */
void raft_config_committed(struct raft *raft);

/* raft_transfer.c */
enum status raft_on_transfer(struct raft *raft, kv_node_id target);
void raft_transfer_progress(struct raft *raft);
void raft_transfer_tick(struct raft *raft);
struct raft_peer *raft_best_successor(struct raft *raft);
void raft_send_timeout_now(struct raft *raft, kv_node_id target);

/* raft_roll_call.c */
const struct wire_roll_member *raft_roll_find(const struct wire_roll *roll, kv_node_id node);
/* A blank member is deaf to what would make it promise something. */
bool raft_ignore_while_blank(struct raft *raft, const struct wire_message *message);
/* The configuration in front of the log, for a member that was admitted. */
void raft_roll_restore(struct raft *raft);
void raft_roll_tick(struct raft *raft);
/* Found the group, if all others were blank. */
void raft_maybe_found(struct raft *raft);
wire_tag raft_second_round_tag(const struct raft *raft);
void raft_send_second_round(struct raft *raft); /* once all others have answered the first */
void raft_found(struct raft *raft, const struct wire_roll *founders);
void raft_on_roll_call(struct raft *raft, const struct wire_message *message);
void raft_on_roll_reply(struct raft *raft, const struct wire_message *message);
void raft_on_admitted(struct raft *raft, const struct wire_message *message);

/* raft_readmit.c */
void raft_readmit(struct raft *raft, kv_node_id node, const struct wire_roll_call *call);
void raft_maybe_promote(struct raft *raft);
kv_instant raft_walk_deadline(const struct raft *raft);
void raft_maybe_walk(struct raft *raft); /* raft_wanted.c */

/* raft_invariants.c */
struct raft_before {
    bool blank;
    kv_term term;
    kv_node_id vote;
    enum raft_role role;
    bool pre;
    kv_node_id leader;
    kv_node_id term_leader;
    kv_index commit;
    kv_index last;
    kv_index base;
    uint64_t truncations;
};
struct raft_before raft_check_before(const struct raft *raft);
void raft_check_step(const struct raft *raft, const struct raft_before *before);

#endif
