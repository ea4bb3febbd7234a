/* SPDX-License-Identifier: Apache-2.0 */
/* counts: events that prove that the seeds reach what they are meant to test (--counts). */
#ifndef KV_SIM_NODE_COUNTS_H
#define KV_SIM_NODE_COUNTS_H

/* X(NAME, "what is counted") */
#define COUNT_MAP(X)                                                                               \
    X(APART, "clusters with a group on nodes of its own")                                          \
    X(DISTANT, "distant groups")                                                                   \
    X(OUTAGES, "outages of a whole group")                                                         \
    X(SERVED_IN_OUTAGE, "commands served while another partition was stopped")

enum count {
#define X(NAME, text) COUNT_##NAME,
    COUNT_MAP(X)
#undef X
        COUNTS
};

#endif
