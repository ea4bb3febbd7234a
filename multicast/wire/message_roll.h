/* SPDX-License-Identifier: Apache-2.0 */
/* message_roll: what members with empty disks say, and what is said to them
 * (docs/internals/protocol/raft.md, "Empty disks"). Part of wire/message.h. */
#ifndef KV_WIRE_MESSAGE_ROLL_H
#define KV_WIRE_MESSAGE_ROLL_H

#include "multicast/wire/entry.h"

/* Random number of a data directory, made with it: tells a member's lives apart. Not 0. */
typedef struct {
    uint64_t value;
} wire_tag;

/* Who took part when a group was founded. */
struct wire_roll {
    uint32_t count; /* at most KV_MEMBERS_MAX; nodes are distinct */
    struct wire_roll_member {
        kv_node_id node;
        wire_tag tag;
    } members[KV_MEMBERS_MAX];
};

/* My disk is empty: who are you. */
struct wire_roll_call {
    wire_tag tag; /* the asker's */
    kv_term
        term; /* the highest that was named to it in this life: tells a leader that this is no late message */
};

enum wire_roll_state {
    WIRE_ROLL_BLANK = 1,   /* nothing on my disk */
    WIRE_ROLL_FOUNDED = 2, /* all members were blank, and the asker with this tag was one of them */
    WIRE_ROLL_MEMBER = 3   /* the group exists; ask its leader */
};

struct wire_roll_reply {
    wire_tag tag;   /* of who answers */
    wire_tag asked; /* of the ROLL_CALL */
    enum wire_roll_state state;
    kv_term term;              /* MEMBER: of who answers; else 0 */
    kv_node_id leader;         /* MEMBER: believed, or none; else none */
    struct wire_roll founders; /* FOUNDED: all members; else none */
};

/* The configuration that makes it a learner is committed. */
struct wire_admitted {
    wire_tag tag;   /* whom it is for */
    kv_term term;   /* of the leader */
    kv_index index; /* of that configuration: the member votes when its log has it */
};

/* How far a node has come: all that it has promised to anybody is in its log up to here (node/node_peer_record.h). */
struct wire_stamp {
    uint64_t start;  /* names a start of the node; ascends from one to the next. 0: no stamp */
    uint64_t synced; /* batches of its log that are durable */
};

/* Between nodes, before they believe each other. */
struct wire_greeting {
    wire_tag tag;      /* of the sender's directory */
    bool asks;         /* it has had no greeting of the addressee yet */
    wire_tag your_tag; /* what it remembers of the addressee; 0: nothing */
    struct wire_stamp your_stamp;
};

/* The `kvd restore` that a data directory comes from; zero: none. */
struct wire_restore {
    uint64_t backup;   /* a digest of its content */
    uint64_t cut_us;   /* when it was taken, Unix time */
    uint64_t clock_us; /* at which the restored cluster began */
};

/* Between nodes of which one has no cluster id yet (node/node_bootstrap.h). */
struct wire_origin {
    struct wire_restore restore;
    uint64_t layout; /* a digest of the sender's groups; 0: its cluster has changed since */
    bool ready;      /* the sender has found that the cluster is new */
    bool asks;       /* for the addressee's ORIGIN */
    uint64_t log;    /* the id of the sender's data directory */
    bool exists;     /* the sender knows that the cluster is older than the addressee's directory */
};

/* An encoded directory (directory.h) with all nodes and groups fits (test_zones.c). */
#define WIRE_DIRECTORY_BYTES_MAX ((size_t)160 * 1024)

struct wire_news {
    kv_slice endpoint; /* of the sender; shorter than WIRE_ENDPOINT_BYTES_MAX */
    kv_slice directory;
};

#endif
