/* SPDX-License-Identifier: Apache-2.0 */
/* replica: the driver of a BFT replica: clock, connections, log, counter and checkpoints around the
 * protocol core.
 *
 * One thread runs a loop: receive; execute what is committed, and attest its answers; attest what
 * else is due; propose. A second thread writes checkpoints and snapshots. The operator puts the
 * file `list` into the replica's directory, and the replica creates the rest.
 *
 * Invariants. BR1 The log is synced when the counter is asked to change its state [bft.md, rule 4].
 *             BR2 A checkpoint is written only for a certified state, and after the log is synced
 *                 [rules 12, 19].
 *             BR3 Entries are executed one at a time, in the order of their indexes [rule 6].
 *             BR4 compacted index <= checkpoint's index <= executed index <= commit index.
 *             BR5 The second thread has one job at a time, and meanwhile no state is frozen or
 *                 thawed, and no entry is compacted.
 *             BR6 While an entry's procedure calls run, no slot touches the state.
 * Ownership.  Settings and application outlive the run. Slots keep no pointer to their inputs. */
#ifndef KV_BFT_REPLICA_H
#define KV_BFT_REPLICA_H

#include "multicast/file/file.h"
#include "multicast/bft/replica/replica_journal.h"
#include "multicast/bft/core/bft.h"
#include "multicast/bft/core/bft_packet.h"

/* X(name, "type", "meaning") What a replica shows of itself. */
#define REPLICA_FIGURE_MAP(X)                                                                      \
    X(epoch, "gauge", "The configuration epoch.")                                                  \
    X(voter, "gauge", "1 if this replica is a member of that epoch, 0 if it is a learner.")        \
    X(leader, "gauge", "1 if this replica leads the current term.")                                \
    X(leader_changes_total, "counter", "Terms that this replica has entered within an epoch.")     \
    X(peers_unreachable, "gauge", "Other members that have not answered for 3 s.")                 \
    X(commit_index, "gauge", "The highest entry known to be committed.")                           \
    X(executed_index, "gauge", "The last executed entry.")                                         \
    X(certified_index, "gauge", "The entry of the last certified checkpoint.")                     \
    X(log_bytes, "gauge", "Committed entries held in memory.")                                     \
    X(queued_packets, "gauge", "Packets that wait for execution.")                                 \
    X(queued_bytes, "gauge", "The size of the packets that wait for execution.")                   \
    X(late_packets_total, "counter", "Forwarded packets that the leader delayed too long.")        \
    X(syncs_total, "counter", "Syncs of the log and then the trusted counter.")                    \
    X(sync_microseconds_total, "counter", "Time spent on syncs of the log and the counter.")       \
    X(accused_replicas, "gauge", "Members that this replica has seen sign a false statement.")     \
    X(alarms_total, "counter", "ALARM lines in this replica's log.")                               \
    X(stalled, "gauge", "1 if a crashing or missing procedure stops execution.")                   \
    X(settings_serial, "gauge", "The serial number of the settings; 0 before the first.")          \
    X(ticks_total, "counter", "Ticks of the replicated clock.")                                    \
    X(calls_total, "counter", "Procedure calls that were run.")                                    \
    X(parallel_batches_total, "counter", "Batches of calls that ran on several threads.")          \
    X(batch_threads_max, "gauge", "The most threads that one batch has used.")                     \
    X(certificate_expiry_timestamp_seconds, "gauge",                                               \
      "When its certificate expires; 0 without TLS.")                                              \
    X(membership_expiry_timestamp_seconds, "gauge", "When the membership list expires; 0: never.")

struct replica_figures {
    const char *unready; /* a fixed text; NULL: it is ready */
#define X(name, type, meaning) uint64_t name;
    REPLICA_FIGURE_MAP(X)
#undef X
};

/* The application defines it: what its checkpoints are made of. */
struct state;

/* Answers and states depend on the calls alone, byte for byte. CORRUPT from any slot but `prepare`
 * means that this replica's state is damaged. */
struct replica_application_ops {
    /* Load the checkpoint in `directory`, and append the certificate that was written with it.
     * Without a checkpoint, append nothing. */
    enum status (*open)(void *state, const char *directory, struct kv_buffer *ret_certificate);
    /* [bft.md, rule 1] An entry begins. Its leader claims that the time is `clock`, and the
     * operator has signed that it is at least `earliest`. Both are microseconds since 1970. */
    void (*begin)(void *state, uint64_t index, uint64_t clock, uint64_t earliest);
    /* Set the outcome, timestamp and body of *ret, which are valid until the next call. `client`
     * has signed the call, but its content may be anything. NO_ROOM: the call has no result yet,
     * and `collect` may have one later. */
    enum status (*execute)(void *state, bft_digest client, const struct bft_call *call,
                           struct bft_answer *ret);
    /* [bft.md, rule 31] The entry has no more packets: run its procedure calls by the leader's
     * plan, which may be anything. Call it again until it returns NONE. While it is RUNNING, use no
     * other slot of this thread but `shared`, `plan`, `count` and `vouch`. */
    enum bft_hold (*finish)(void *state, kv_slice plan, enum status *ret_status);
    /* As `execute`, for the call ret->id if it has a recorded result. True: it is still waiting. */
    bool (*collect)(void *state, bft_digest client, struct bft_answer *ret);
    /* Append the plan that this replica would propose; nothing if there are no procedures. */
    void (*plan)(void *state, struct kv_buffer *ret);
    /* The part of the replicated state that the driver changes; the address is constant. */
    struct bft_shared *(*shared)(void *state);
    /* New settings are in force; the clock has ticked; whether anything waits for ticks. */
    void (*configure)(void *state);
    void (*tick)(void *state);
    bool (*needs_time)(void *state);
    /* Fill in the figures about calls. */
    void (*count)(void *state, struct replica_figures *ret);
    /* [bft.md, rule 40] Append the text of a receipt; false: the reply proves no value of this
     * key. */
    bool (*vouch)(struct bft_verifier *verifier, const struct bft_vouch *asked,
                  struct kv_buffer *ret);
    /* Keep a view of the current state, until `thaw` says that it was written or abandoned. */
    struct bft_state (*freeze)(void *state);
    enum status (*thaw)(struct state *checkpoints, bool written);
    /* Replace the state, durably, by the one that `prepare` has made. Nothing is frozen. */
    enum status (*adopt)(void *state);

    /* On the other thread, one at a time, beside begin and execute. */

    /* Make the frozen state durable. */
    enum status (*write)(void *state, kv_slice certificate);
    /* Free the layers that the last thaw has replaced. */
    void (*sweep)(struct state *checkpoints);
    /* Write the last checkpoint into a file. */
    enum status (*dump)(void *state, const char *path, uint64_t *ret_bytes);
    /* Make a second checkpoint from another replica's dump. CORRUPT: the file does not hold this
     * certificate and this state. */
    enum status (*prepare)(void *state, const char *path, kv_slice certificate,
                           struct bft_state wanted);
};

struct replica_application {
    const struct replica_application_ops *ops;
    void *state;
    struct state *checkpoints;       /* part of `state` */
    struct replica_journal *journal; /* for the driver and the application */
};

struct replica_settings {
    const char *directory;
    const char *address;  /* HOST:PORT to listen at */
    const char *counter;  /* the socket of its kvcounter */
    const char *key_path; /* a node's identity file (keys.h), for TLS only; NULL: no TLS */
    int stop_fd;          /* readable when the replica is to stop */
    void (*report)(const char *line, void *unused); /* for the operator's log */
    /* Called every 200 ms; may be NULL. Returns the address that serves the figures, or "". */
    const char *(*publish)(const struct replica_figures *figures, void *context);
    void *context;
};

/* Serve until told to stop, and return OK.
 * END      The replica has set a wrong state aside, or brought its counter up to date, and has said
 *          so in the journal. Run it again with a new application [bft.md, rules 13, 15].
 * NETWORK  It cannot listen, or cannot use its counter.
 * FOREIGN  The counter is not the one that the log knows [rule 16].
 * UNSAFE   The identity file is unusable.
 * Other statuses are those of log.h. */
KV_MUST_CHECK enum status replica_run(const struct replica_settings *settings,
                                      struct replica_application application,
                                      struct file_error *error);

/* [bft.md, rule 43] Execute the entries that `core` has committed after the application's state,
 * which is that of `from`, and sign nothing. *ret_index is the last entry that was executed whole:
 * a missing or crashing procedure stops it early. */
KV_MUST_CHECK enum status replica_replay(const char *directory,
                                         struct replica_application application, struct bft *core,
                                         const struct bft_trust *trust,
                                         const struct bft_certificate *from, uint64_t *ret_index,
                                         struct file_error *error);

#endif
