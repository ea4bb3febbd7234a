/* SPDX-License-Identifier: Apache-2.0 */
/* node_peer_record: what a node remembers of itself and of the others, so that one that runs on an
 * older copy of its directory is noticed (docs/internals/storage.md). Pure; node_peers.c keeps it
 * in the file PEERS.
 *
 * Every promise of a node (a vote, an acknowledgement) is in its log before it leaves, in a frame
 * whose stamp says how far the log is synced and in which start of the node. Peers remember the
 * last stamp and tell it back. A directory that does not know that start, or had not come as far in
 * it, has lost promises.
 *
 * All of it is evidence only: what is lost of it makes a copy go unnoticed, and accuses nobody. */
#ifndef KV_NODE_NODE_PEER_RECORD_H
#define KV_NODE_NODE_PEER_RECORD_H

#include "multicast/wire/message.h"

/* Own starts that are remembered. A peer that has missed more of them is no witness. */
#define NODE_PEER_RECORD_STARTS 16

struct node_peer_record {
    wire_tag tag; /* of the directory */
    uint32_t start_count;
    /* Oldest first, each with where it ended; 0: that is not known yet. */
    struct wire_stamp starts[NODE_PEER_RECORD_STARTS];
    struct node_seen {
        wire_tag tag;            /* 0: never */
        struct wire_stamp stamp; /* 0: only as a founder, before the cluster had an id */
    } peers[KV_NODES_MAX + 1];
    struct node_committed {
        kv_index index; /* 0: none */
        kv_term term;
    } committed[KV_GROUPS_MAX]; /* an entry that the member knew as committed */
    kv_group_set suspended;     /* node_suspension.h */
    /* Not saved. */
    uint64_t synced; /* when the directory was opened */
    bool started;    /* the last of `starts` is the present one */
};

/* Go on from what node_peer_record_save gave, with a log that is synced up to here. Other bytes, or
 * those of another directory: from nothing. */
void node_peer_record_init(struct node_peer_record *record, wire_tag tag, uint64_t synced,
                           kv_slice saved);

/* Append it. What stands behind these bytes does not disturb, so a file can be written over in
 * place. */
void node_peer_record_save(const struct node_peer_record *record, struct kv_buffer *ret);

/* The node begins to take part. Returns the name of this start: at least `at_least`, and above all
 * before. It must be saved durably before a stamp has it. */
uint64_t node_peer_record_start(struct node_peer_record *record, uint64_t at_least);

enum node_noted { NODE_NOTED_NOTHING, NODE_NOTED_PROGRESS, NODE_NOTED_START };

/* A frame of a peer has this stamp. The tag is that of the peer's last greeting. A new start has to
 * be saved durably. */
enum node_noted node_peer_record_note(struct node_peer_record *record, kv_node_id peer,
                                      struct node_seen heard);

enum node_copy {
    NODE_COPY_CURRENT, /* as far as this peer knows */
    NODE_COPY_OLDER,   /* the directory lacks what the peer has seen */
    NODE_COPY_USED     /* the same, and it has taken part since, in an earlier start */
};

/* Compare the directory with what a peer has seen of this node. */
enum node_copy node_peer_record_judge(const struct node_peer_record *record, struct node_seen seen);

/* A peer remembers a start that this directory has forgotten, and named above the present one by a
 * clock that was ahead. It would ignore the present start, and accuse the next. So the present one
 * gets a higher name, which is returned and must be saved as above; 0: that is not needed. */
uint64_t node_peer_record_rename(struct node_peer_record *record, struct node_seen seen);

/* An older copy has been dealt with: peers that come later with the same story are not listened
 * to. */
void node_peer_record_forget_starts(struct node_peer_record *record);

#endif
