/* SPDX-License-Identifier: Apache-2.0 */
/* node_peer_record: what a node remembers of itself and of the others, so that one that runs on an
 * older copy of its data directory is noticed (docs/internals/storage.md). Pure; node_peers.c keeps
 * it in the file PEERS.
 *
 * Every promise of a node (a vote, an acknowledgement) is in its log before it is sent, in a frame
 * whose stamp says how far the log is synced and in which start of the node. Peers remember the
 * last stamp and report it back. A directory that does not know that start, or had not come as far
 * in it, has lost promises.
 *
 * The record is only evidence: losing it lets a copy go unnoticed, but accuses nobody. */
#ifndef KV_NODE_NODE_PEER_RECORD_H
#define KV_NODE_NODE_PEER_RECORD_H

#include "multicast/wire/message.h"

/* A node remembers this many of its starts. A peer that has missed more cannot detect an old
 * copy. */
#define NODE_PEER_RECORD_STARTS 16

struct node_peer_record {
    wire_tag tag; /* tag of the data directory */
    uint32_t start_count;
    /* The starts are in order, oldest first, each with where it ended, or 0 if that is not known
     * yet. */
    struct wire_stamp starts[NODE_PEER_RECORD_STARTS];
    struct node_seen {
        wire_tag tag;            /* 0: the peer was never seen */
        struct wire_stamp stamp; /* 0: seen only at bootstrap, before the cluster had an id */
    } peers[KV_NODES_MAX + 1];
    struct node_committed {
        kv_index index; /* 0: none */
        kv_term term;
    } committed[KV_GROUPS_MAX]; /* an entry that the replica knew to be committed */
    kv_group_set suspended;     /* groups with a suspended replica (node_suspension.h) */
    /* The remaining fields are not saved. */
    uint64_t synced; /* the log's synced position when the directory was opened */
    bool started;    /* the last of `starts` is the present one */
};

/* Load the output of node_peer_record_save, for a log that is synced up to `synced`. Other bytes,
 * or those of another data directory, give an empty record. */
void node_peer_record_init(struct node_peer_record *record, wire_tag tag, uint64_t synced,
                           kv_slice saved);

/* Append the record to *ret. Loading ignores any bytes after it, so a file can be overwritten in
 * place. */
void node_peer_record_save(const struct node_peer_record *record, struct kv_buffer *ret);

/* Note that the node begins to take part. Return the name of this start, which is at least
 * `at_least` and above all earlier ones. It must be saved durably before a stamp has it. */
uint64_t node_peer_record_start(struct node_peer_record *record, uint64_t at_least);

enum node_noted { NODE_NOTED_NOTHING, NODE_NOTED_PROGRESS, NODE_NOTED_START };

/* Note the stamp of a peer's frame. The tag is that of the peer's last greeting. A new start has to
 * be saved durably. */
enum node_noted node_peer_record_note(struct node_peer_record *record, kv_node_id peer,
                                      struct node_seen heard);

enum node_copy {
    NODE_COPY_CURRENT, /* the directory is current, as far as this peer knows */
    NODE_COPY_OLDER,   /* the directory lacks what the peer has seen */
    NODE_COPY_USED     /* the directory is older, and has taken part since, in an earlier start */
};

/* Compare the data directory with what a peer has seen of this node. */
enum node_copy node_peer_record_judge(const struct node_peer_record *record, struct node_seen seen);

/* A peer remembers a start that this directory has forgotten, and named above the present one by a
 * clock that was ahead. It would ignore the present start, and accuse the next. So the present one
 * gets a higher name. Return that name, which must be saved as above, or 0 if none is needed. */
uint64_t node_peer_record_rename(struct node_peer_record *record, struct node_seen seen);

/* Call this once an older copy has been dealt with, so that later reports of it are ignored. */
void node_peer_record_forget_starts(struct node_peer_record *record);

#endif
