/* SPDX-License-Identifier: Apache-2.0 */
/* counts: events that prove that the seeds reach what they are meant to test (--counts). */
#ifndef KV_SIM_NODE_COUNTS_H
#define KV_SIM_NODE_COUNTS_H

/* X(NAME, "what is counted") */
#define COUNT_MAP(X)                                                                               \
    X(APART, "clusters with a group on nodes of its own")                                          \
    X(DISTANT, "distant groups")                                                                   \
    X(OUTAGES, "outages of a whole group")                                                         \
    X(ISOLATION_PROBES, "commands sent while another partition was stopped")                       \
    X(SERIAL, "operations in histories that were found strictly serializable")                     \
    X(LEASED, "keys bound to lease sessions")                                                      \
    X(LEASE_EXPIRED, "reads of a key whose lease had expired")                                     \
    X(DATE_EXPIRED, "reads of a key after its expiry date")                                        \
    X(PLANNED_MOVES, "keys moved by the planner")                                                  \
    X(VERIFIED, "settlements of verified calls, at each replica")                                  \
    X(CLIENT_ENDED, "client sessions ended by another client")                                     \
    X(LARGE_WRITES, "writes of more than 1024 keys")                                               \
    X(LARGE_MOVES, "moves of more than 1024 keys")                                                 \
    X(LARGE_READS, "reads of more than 1024 keys")                                                 \
    X(VIEW_EVICTED, "reads of a missing view at a replica that has evicted views")

enum count {
#define X(NAME, text) COUNT_##NAME,
    COUNT_MAP(X)
#undef X
        COUNTS
};

#endif
