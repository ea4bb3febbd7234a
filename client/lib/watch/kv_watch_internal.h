/* SPDX-License-Identifier: Apache-2.0 */
/* kv_watch_internal: a watch from inside, for kv_watch.c and kv_watch_open.c. */
#ifndef CLIENT_LIB_WATCH_KV_WATCH_INTERNAL_H
#define CLIENT_LIB_WATCH_KV_WATCH_INTERNAL_H

#include "client/lib/kv_internal.h"
#include "client/lib/watch/kv_stream.h"

/* The phases follow each other, and any may fail. */
enum kv_opening_phase {
    KV_OPENING_NEW,
    KV_OPENING_MAP,       /* The watch waits for a fresh cluster map. */
    KV_OPENING_POSITIONS, /* The watch waits for the partitions that begin now. */
    KV_OPENING_FOREIGN,   /* Another map must confirm that its positions are another cluster's. */
    KV_OPENING_OVER
};

struct kv_opening {
    enum kv_opening_phase phase;
    kv_status status; /* KV_BUSY until it is over */
    uint64_t until_us, due_us;
    uint64_t welcomes; /* the core's count when the map was asked for */
    uint32_t maps;     /* the number of maps that were asked for */
    bool seems_foreign;
    uint32_t count; /* the length of the watch's `positions` */
    char error[KV_ERROR_BYTES_MAX];
};

struct watch_group {
    uint32_t group;
    struct kv_stream *stream;
    kv_node_id node;   /* the node that is asked */
    uint64_t number;   /* the number of the open question; 0: none */
    uint64_t until_us; /* the time to give that up, or to ask the next */
    uint64_t asked_us; /* the time of the first question since the last answer; 0: none */
    kv_node_id round;  /* the node at which the round over all nodes began */
    bool forgotten;    /* a node of this round, or of one before, has forgotten */
    bool silent;       /* a node of this round may know, and has not said */
    uint64_t first;    /* forgotten: least of what they have; and since when that is known */
    uint64_t since_us;
    uint64_t gap_until_us; /* until when its stream's gap may grow or wait; 0: not at all */
    bool awaited;          /* a gap was waiting for its answer when the question was asked */
    uint32_t singles;      /* changes that such questions have got one by one */
    bool confirmed;        /* a node has accepted its position */
    uint64_t reaches;      /* the partition is known to reach this index */
};

struct kv_watch {
    struct kv_listener listener;
    kv_client *client;
    uint8_t prefix[KV_KEY_BYTES_MAX];
    size_t prefix_size;
    uint32_t turn;           /* the group that is looked at first */
    unsigned wants;          /* as in a request */
    struct wire_change last; /* that was taken */
    bool probing;            /* within kv_watch_probe */
    uint64_t forks; /* The questions that are out were asked by the process with this kv_forks. */
    uint32_t group_count;
    struct watch_group groups[KV_GROUPS_MAX];
    struct kv_stream streams[KV_GROUPS_MAX];
    struct kv_opening opening;
    kv_watch_position positions[]; /* as the caller gave them */
};

/* kv_watch.c */
void kv_watch_hear(struct kv_listener *listener, uint32_t slot, const struct wire_message *message);
void kv_watch_follow_births(kv_watch *watch);
void kv_watch_plan_step(const kv_watch *watch, struct kv_wait *wait);

/* kv_watch_open.c: run the client until the watch is open, has failed, or this time has come.
 * Returns whether it is open. */
bool kv_watch_await_open(kv_watch *watch, uint64_t until_us);

#endif
