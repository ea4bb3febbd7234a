/* SPDX-License-Identifier: Apache-2.0 */
/* engine_event: what a driver tells an engine (engine.h). Pointers are borrowed during the step. */
#ifndef PARTITION_ENGINE_ENGINE_EVENT_H
#define PARTITION_ENGINE_ENGINE_EVENT_H

#include "multicast/wire/directory.h"
#include "multicast/wire/message.h"

enum engine_event_kind {
    ENGINE_EVENT_DELIVER,  /* `entry`, `timestamp`: the next message of the delivered sequence */
    ENGINE_EVENT_RESOLVED, /* `id`, `timestamp`: the final timestamp of a vetoed delivery */
    ENGINE_EVENT_REMOTE,   /* `entry`: an entry with votes is committed */
    /* `message`: of another group's engine; or a DONE or FORGET that tells of settled votes. */
    ENGINE_EVENT_MESSAGE,
    /* `entry`, `timestamp`: the next delivery, if that is its final timestamp. */
    ENGINE_EVENT_TENTATIVE,
    ENGINE_EVENT_READ, /* `token`, `body`: a linearizable read; all that it must see is delivered */
    ENGINE_EVENT_BATCH, /* `job`: a batch has come back */
    ENGINE_EVENT_TICK   /* time has passed, or the member's role may have changed */
};

/* A step begins no more commands than these allow (engine_slice.h). Either may be negative. */
struct engine_allowance {
    int64_t work;         /* about the bytes that commands read, write and answer */
    int64_t answer_bytes; /* for reads that have waited */
};

struct engine_event {
    enum engine_event_kind kind;
    kv_instant now;
    bool leads;                               /* this member leads its group; for every kind */
    const struct engine_allowance *allowance; /* for every kind; NULL: no limit */
    bool batch_held; /* for every kind: a batch that is out cannot run until an operator acts */
    bool paused; /* for every kind: start no maintenance command or expiry [snapshots.md, SN8] */
    const struct wire_directory *directory; /* the node's copy, for every kind; NULL: none */
    const struct wire_config *members;      /* the group's replicas, at a leader; NULL: unknown */
    kv_group_set silent;    /* for every kind: the order takes no message for these groups now */
    kv_group_set failed;    /* for every kind, at a leader: these groups seem to be down */
    uint64_t round_trip_us; /* for every kind: the longest between nodes; 0: not known */
    struct wire_entry *entry;
    kv_timestamp timestamp; /* DELIVER: final, unless it is vetoed */
    kv_timestamp cursor;    /* DELIVER, RESOLVED: all up to it is delivered; zero: `timestamp` */
    bool has_lagging_peer;  /* BATCH: another replica has lately reported that it lags */
    bool vetoed;            /* DELIVER: this group rejects it [isolation.md, I8] */
    kv_message_id id;       /* RESOLVED */
    /* DELIVER: in the group's delivered sequence; 0: nobody will watch. READ: of the last
     * delivery. */
    uint64_t position;
    kv_epoch epoch; /* READ: the node knows the cluster's id before a new partition does. */
    const struct wire_message *message;
    uint64_t token;
    kv_slice body;
    void *job;
};

#endif
