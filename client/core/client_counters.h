/* SPDX-License-Identifier: Apache-2.0 */
/* client_counters: what a client counts. Part of client.h. */
#ifndef CLIENT_CORE_CLIENT_COUNTERS_H
#define CLIENT_CORE_CLIENT_COUNTERS_H

#include <stdint.h>

/* X(name, "meaning") Counters since client_new. */
#define CLIENT_COUNTER_MAP(X)                                                                      \
    X(submitted, "operations accepted")                                                            \
    X(answered, "completed with an answer")                                                        \
    X(unavailable, "completed as not executed at their deadline")                                  \
    X(in_doubt, "writes completed in doubt")                                                       \
    X(sendings, "requests sent, on all legs, resends included")                                    \
    X(timeouts, "sendings that were not answered in time")                                         \
    X(redirects, "answers that this node does not lead the group")                                 \
    X(busy, "answers that a queue or the disk is full")                                            \
    X(hellos, "greetings sent to find or refresh the map")                                         \
    X(sessions_opened, "sessions registered")                                                      \
    X(sessions_unknown, "answers that the session has ended")                                      \
    X(restarted, "operations that started again under a new id")                                   \
    X(sessions_left, "sessions left to an operation in doubt, or that waits for long")             \
    X(given_back, "locks that came when nobody waited for them any more")                          \
    X(unmatched, "replies to nothing in flight")                                                   \
    X(stale, "answers that a key is elsewhere")                                                    \
    X(pinned, "answers that the oracle is about to run another command on a key")                  \
    X(execs, "attempts handed to the oracle to run")                                               \
    X(oracle_requests, "requests sent to the oracle, of every kind, resends included")             \
    X(places_hit, "keys whose place was remembered when they were routed")                         \
    X(places_missed, "keys that were routed to their home")                                        \
    X(places_asked, "questions to the oracle about the places of keys, before a command")          \
    X(multi_partition, "operations sent to several partitions")                                    \
    X(bundles, "commands that stood for several puts or gets")                                     \
    X(one_trip_reads, "reads that took one round trip, because other voters told their term")      \
    X(confirmers_missed, "reads whose confirmers were late or disagreed")

struct client_counters {
#define X(name, meaning) uint64_t name;
    CLIENT_COUNTER_MAP(X)
#undef X
};

#endif
