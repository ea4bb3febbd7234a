/* SPDX-License-Identifier: Apache-2.0 */
/* planted: the bugs that planted.cmake puts into copies of the product's sources, for
 * kvsim-node-planted. One of them is awake at a time. */
#ifndef KV_SIM_NODE_PLANTED_H
#define KV_SIM_NODE_PLANTED_H

#include <unistd.h> /* for the planted passages */

/* X(NAME, "name", seeds) Each has to be found within so many seeds. */
#define PLANTED_MAP(X)                                                                             \
    X(ACK_BEFORE_SYNC, "ack_before_sync", 10)                                                      \
    X(LOG_FILE_SYNC, "log_file_sync", 10)                                                          \
    X(LOG_HEADER_SYNC, "log_header_sync", 1000)                                                    \
    X(LOG_DIRECTORY_SYNC, "log_directory_sync", 50)                                                \
    X(CHECKPOINT_FILE_SYNC, "checkpoint_file_sync", 50)                                            \
    X(CHECKPOINT_DIRECTORY_SYNC, "checkpoint_directory_sync", 50)                                  \
    X(SNAPSHOT_FILE_SYNC, "snapshot_file_sync", 1000)                                              \
    X(SNAPSHOT_DIRECTORY_SYNC, "snapshot_directory_sync", 1000)                                    \
    X(COMPACTION_SWAP_SYNC, "compaction_swap_sync", 1000)                                          \
    X(SYNC_COVERS_LATER, "sync_covers_later", 50)                                                  \
    X(SYNC_RELEASES_LATER, "sync_releases_later", 50)                                              \
    X(FAILED_SYNC_RELEASES, "failed_sync_releases", 1000)                                          \
    X(CHECKPOINT_AHEAD, "checkpoint_ahead", 50)                                                    \
    X(PRUNE_AHEAD, "prune_ahead", 1000)                                                            \
    X(BOOTSTRAP_AGAIN, "bootstrap_again", 1000)                                                    \
    X(MIXED_RESTORES, "mixed_restores", 1000)                                                      \
    X(CLIENT_STAYS, "client_stays", 1000)                                                          \
    X(ALARM_IGNORED, "alarm_ignored", 1000)                                                        \
    X(LONE_REPLICA_UNSEEN, "lone_replica_unseen", 1000)

enum planted {
    PLANTED_NONE,
#define X(NAME, name, seeds) PLANTED_##NAME,
    PLANTED_MAP(X)
#undef X
        PLANTED_COUNT
};

extern enum planted planted_awake;

#define PLANTED(NAME) (planted_awake == PLANTED_##NAME)

#endif
