/* SPDX-License-Identifier: Apache-2.0 */
/* sim_parameters: everything that is drawn from a seed, as one table.
 *
 * Swarm testing: each seed switches a random subset of the faults on, so that a fault that hides
 * another one (a crash hides a slow disk) is often absent. A fault that is off has the value 0. */
#ifndef KV_SIM_PARAMETERS_H
#define KV_SIM_PARAMETERS_H

#include <stdint.h>
#include <stdio.h>

/* X(name, "meaning") All are uint64_t; times are virtual microseconds. */
#define SIM_PARAMETER_MAP(X)                                                                       \
    X(nodes, "nodes of the cluster")                                                               \
    X(partitions, "groups 1..n; each is a partition with a KV machine; group 0 is the oracle")     \
    X(added, "partitions more, which are born during the run")                                     \
    X(calls_percent, "of the commands that a procedure could do; 0: keys have no tags")            \
    X(tags_us, "when clients begin to want tags to count")                                         \
    X(part_keys, "of a part of a split bucket; 0: buckets move whole")                             \
    X(elastic_us, "mean time between changes of the directory; 0: it has none")                    \
    X(copy_rows, "rows that make a COPY full")                                                     \
    X(members, "nodes of each group at the start")                                                 \
    X(clients, "clients")                                                                          \
    X(outstanding, "operations that a client has in flight")                                       \
    X(operations, "operations of the safety phase, of all clients")                                \
    X(keys, "keys of each partition and family")                                                   \
    X(reads_percent, "share of reads among the operations")                                        \
    X(multi_percent, "share of mget and mput among the operations")                                \
    X(txn_percent, "share of transactions")                                                        \
    X(place_percent, "share of create, delete and move")                                           \
    X(policy_percent, "commands on several keys that move or borrow them")                         \
    X(stale_reads_percent, "share of the reads that any member answers from its state")            \
    X(lives_percent, "share of what is about keys that do not last, and about sessions")           \
    X(locks_percent, "share of locks, and of what is done under them")                             \
    X(lease_slack_us,                                                                              \
      "what a lock may outlast its ttl by, since nothing fails but clients; 0: there are faults")  \
    X(marks_percent, "share of marks, at which every leader's state is cut and kept")              \
    X(sessions_max, "sessions that an engine keeps; 0: the product's limit")                       \
    X(job_us_max, "longest time that a batch of calls is out")                                     \
    X(unadmitted_percent,                                                                          \
      "requests that are ordered without asking the engine first: admission is only a hint")       \
    X(patience_us, "mean time that a client waits for an answer; 0: for ever")                     \
    X(client_crash_us, "mean time between deaths of clients; 0: none dies")                        \
    X(safety_us, "length of the safety phase")                                                     \
    X(election_us, "election timeout")                                                             \
    X(heartbeat_us, "heartbeat of leaders")                                                        \
    X(news_us, "how long a commit index waits for entries that it can travel with")                \
    X(company_us, "how long RESOLVE and REMOTE wait for them")                                     \
    X(look_ahead_us, "of a proposal")                                                              \
    X(offers_percent, "messages to several groups that a leader offers")                           \
    X(veto_us, "the patience of an offer")                                                         \
    X(no_fast_path, "facts come by FIX only")                                                      \
    X(loop_us, "longest time from an event to the node's loop that handles it")                    \
    X(through_codec, "messages and log entries go through the codec")                              \
    X(carry_each_step, "effects are carried out after each step, not after each loop")             \
    X(delay_us_min, "shortest delay of a packet")                                                  \
    X(delay_us_max, "longest delay of a packet that does not straggle")                            \
    X(loss_permille, "packets that are lost")                                                      \
    X(double_permille, "packets that arrive twice")                                                \
    X(straggle_permille, "packets that are overtaken by far")                                      \
    X(straggle_us_max, "longest delay of those")                                                   \
    X(replay_permille, "packets that come again much later")                                       \
    X(replay_us_max, "latest second coming")                                                       \
    X(sync_us_min, "shortest sync")                                                                \
    X(sync_us_max, "longest sync of a healthy disk")                                               \
    X(snapshot_us, "mean time between snapshots of a member; 0: none")                             \
    X(snapshot_save_us, "longest time to write a snapshot")                                        \
    X(chunk_bytes, "bytes of a snapshot chunk")                                                    \
    X(fault_us, "mean time between faults of the kinds below; 0: none")                            \
    X(cut_weight, "random partition into two sides")                                               \
    X(one_way_weight, "random links cut in one direction")                                         \
    X(isolate_weight, "a leader cut off from everybody, or from one direction")                    \
    X(bridge_weight, "two nodes cannot talk, all others can")                                      \
    X(wide, "1: every command is an MPUT or MGET of one key in each partition")                    \
    X(flicker_percent, "operations that read, put or delete the first key of partitions")          \
    X(late_percent, "requests of multi-group commands that are held up")                           \
    X(trim_bytes, "what trimming a command must save; 0: as in kvd")                               \
    X(wide_value_bytes, "the size of the values of `wide`; 0: a few bytes")                        \
    X(bare_bytes, "from which size the first SOFTs have no body; 0: as in kvd")                    \
    X(durations, "1: the level is one at which a ttl is stored as a duration")                     \
    X(heal_weight, "all links mended")                                                             \
    X(flap_us, "longest life of a cut; 0: until the next heal")                                    \
    X(crash_weight, "a node crashes and loses a part of what it had not synced")                   \
    X(crash_all_weight, "all nodes crash at once: a power cut")                                    \
    X(empty_weight, "a node crashes and its disk is emptied while it is down")                     \
    X(down_us_max, "longest time that a crashed node is down")                                     \
    X(pause_weight, "a node is stopped and goes on later, unaware")                                \
    X(pause_us_max, "longest stop")                                                                \
    X(slow_disk_weight, "the syncs of a node become slow for a while")                             \
    X(slow_sync_us_max, "longest sync of a slow disk")                                             \
    X(clock_jump_weight, "the wall clock of a node jumps")                                         \
    X(clock_skew_us, "largest difference of a wall clock from the true time")                      \
    X(clock_rate_permille, "largest deviation of the rate of a monotonic clock")                   \
    X(transfer_weight, "a leader is asked to hand over")                                           \
    X(change_weight, "a group is asked to add or remove a member")

struct sim_parameters {
#define X(name, meaning) uint64_t name;
    SIM_PARAMETER_MAP(X)
#undef X
};

/* X(NAME, name, "meaning") Which faults a seed may draw. */
#define SIM_PROFILE_MAP(X)                                                                         \
    X(ALL, all, "every fault")                                                                     \
    X(CALM, calm, "no faults: a fast network and healthy nodes")                                   \
    X(NETWORK, network, "faults of the network only")                                              \
    X(CRASH, crash, "crashes, pauses and slow disks only")                                         \
    X(MEMBERSHIP, membership, "every fault, and always changes of members")                        \
    X(LOCKS, locks, "every fault, and clients that lock keys")                                     \
    X(CROSS, cross, "every fault, and mostly commands over partitions, whose votes may go ahead")  \
    X(ELASTIC, elastic,                                                                            \
      "every fault, while members, homes and partitions change by the directory")                  \
    X(CALLS, calls, "the same, with tags, calls, and a member that computes wrongly")              \
    X(LIVES, lives, "every fault, and keys that do not last")                                      \
    X(GATHER, gather, "every fault, and MGETs of a few keys that keep coming and going")           \
    X(ISOLATION, isolation, "every fault, and offers that are passed, and often vetoed")           \
    X(WIDE, wide, "no faults, and every command on all partitions: for counting what they cost")   \
    X(SPLIT, split, "as elastic or calls, while buckets move in parts of a few keys")

enum sim_profile {
#define X(NAME, name, meaning) SIM_PROFILE_##NAME,
    SIM_PROFILE_MAP(X)
#undef X
};

/* Draw all parameters of a seed. */
void sim_parameters_draw(uint64_t seed, enum sim_profile profile, struct sim_parameters *ret);

/* One line per parameter: name, value, meaning. */
void sim_parameters_print(const struct sim_parameters *parameters, FILE *out);

#endif
