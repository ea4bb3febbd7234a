/* SPDX-License-Identifier: Apache-2.0 */
/* message_watch: the messages of those who watch the changes of keys. A part of message.h.
 *
 * An index names a change within its group: the number of the command in the group's delivered sequence, and the place among the changes of
 * that command. So it is the same at all members, whatever order they executed in, and ascends without being dense. */
#ifndef KV_WIRE_MESSAGE_WATCH_H
#define KV_WIRE_MESSAGE_WATCH_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"
#include "multicast/base/limits.h"

/* Changes of one command in one group that have an index; watchers of further ones get a gap.
 * Clients store indexes, so this never changes. */
#define WIRE_WATCH_PLACES 1024

/* Bytes of changes in an answer, beyond which no other change is put into it: a few frames' worth, so that others are not held up. */
#define WIRE_WATCH_BYTES_MAX (256 * 1024)

/* A request for so little is answered at once, also without a change. */
#define WIRE_WATCH_BYTES_PROBE 1

/* Barriers in an answer, beside one for each partition from before it: about 30 KiB. */
#define WIRE_WATCH_BARRIERS_MAX 1024

/* The index of the first change that a command at this position could make. */
static inline uint64_t wire_watch_index(uint64_t position)
{
    return position * WIRE_WATCH_PLACES;
}

/* A request may ask for more (docs/internals/protocol/watches.md). */
enum {
    /* [OW9] All changes of a command have an index, and a deleted range is a change. The indexes
     * of request and reply count WIRE_WATCH_WHOLE_PLACES for each position. There are no barriers. */
    WIRE_WATCH_WHOLE = 1,
    /* [OW12] Each change of a key has its previous value. */
    WIRE_WATCH_PREVIOUS = 2,
    /* Only a kept history answers, and not the changes in memory [history.md, H4]. */
    WIRE_WATCH_RECORDED = 4,
    /* With RECORDED: a put tells when its value expires [history.md, H16]. */
    WIRE_WATCH_EXPIRIES = 8,
    /* With RECORDED, for admins: also the receipts of calls [mirror.md, MI15]. */
    WIRE_WATCH_RECEIPTS = 16,
    /* With WHOLE: a change names its member of a bundle [bundles.md, BU13]. No request has this
     * bit. The node adds it for a client that speaks WIRE_LEVEL_MEMBERS. */
    WIRE_WATCH_MEMBERS = 32
};

#define WIRE_WATCH_WHOLE_PLACES 65536

/* [watches.md, OW15] Return the version of a value that a later step of its command has replaced.
 * A key's version only grows, so no guard with this one can ever hold. */
static inline kv_timestamp wire_version_replaced(kv_timestamp command)
{
    return (kv_timestamp){{command.clock.value - 1}, {KV_GROUPS_MAX - 1}};
}

static inline uint64_t wire_watch_places(unsigned wants)
{
    return (wants & WIRE_WATCH_WHOLE) != 0 ? WIRE_WATCH_WHOLE_PLACES : WIRE_WATCH_PLACES;
}

/* Return the member that a change shows to such a watcher. */
static inline uint8_t wire_watch_member(unsigned wants, uint8_t member)
{
    return (wants & WIRE_WATCH_MEMBERS) != 0 ? member : 0;
}

struct wire_watch_request {
    uint64_t number; /* of the question, for the client to know its answer by */
    kv_slice prefix; /* only keys that begin so; at most KV_KEY_BYTES_MAX */
    uint64_t from;   /* index; 0: what is the next one, now */
    uint32_t bytes; /* of changes that the client wants at once; the node may give fewer, but one */
    kv_timestamp passed; /* barriers up to this timestamp are not wanted */
    unsigned wants;
    uint64_t awaited; /* not 0: answer once this index is reached, also without a change */
};

enum wire_watch_state {
    WIRE_WATCH_CHANGES = 1,  /* here are some */
    WIRE_WATCH_NONE = 2,     /* there is none before `next` */
    WIRE_WATCH_GAP = 3,      /* this member has nothing before `first` any more */
    WIRE_WATCH_NOT_HERE = 4, /* no member is here, or none that can be watched: ask another node */
    WIRE_WATCH_LATER =
        5 /* it is cut off from its group, or has too many to serve: ask again, or another one */
};

struct wire_watch_reply {
    uint64_t number;
    enum wire_watch_state state;
    uint64_t first;   /* what the member could give from; with LATER, 0 if it is cut off */
    uint64_t next;    /* where to go on */
    kv_slice changes; /* wire_changes_take; at most KV_BODY_BYTES_MAX */
    /* wire_barriers_take. Those before `next`, and the last ones before `from`. */
    kv_slice barriers;
};

/* EXPIRED: the ttl, expiry time or session of the key ran out. RANGE: the keys from `key` to before `value` are deleted; an empty bound is none.
 * The pieces of one range share an index. */
enum wire_change_kind {
    WIRE_CHANGE_PUT = 1,
    WIRE_CHANGE_DELETED = 2,
    WIRE_CHANGE_EXPIRED = 3,
    WIRE_CHANGE_RANGE = 4
};

/* What a key was before a change. */
struct wire_previous {
    bool known;
    kv_timestamp version; /* zero: the key was absent */
    kv_slice value;
};

/* The value expires with a lease, and so has no expiry time. */
#define WIRE_CHANGE_LEASED UINT64_MAX

/* The members of a bundle are numbered from 1 to this. */
#define WIRE_CHANGE_MEMBERS_MAX 64

struct wire_change {
    uint64_t index;
    enum wire_change_kind kind;
    kv_timestamp version; /* final timestamp of the command */
    kv_slice key;
    kv_slice value; /* PUT and RANGE */
    struct wire_previous previous;
    bool in_order;      /* WHOLE: all commands with lower timestamps have lower indexes */
    uint64_t expiry_ms; /* EXPIRIES: Unix time, 0 for none, or WIRE_CHANGE_LEASED */
    uint8_t member; /* MEMBERS: the part of a bundle that made it; 0: the command is one whole */
};

/* Append a change to a list of changes. */
void wire_changes_append(struct kv_buffer *changes, const struct wire_change *change);

/* The first change of a list, and the list without it; slices borrow. False: there is none. */
bool wire_changes_take(kv_slice *changes, struct wire_change *ret);

/* Whether these bytes are a list of changes, by ascending index. */
bool wire_changes_are_sound(kv_slice changes);

/* A command that may have passed keys between this partition and others. One without partners says
 * only that all barriers up to its timestamp lie before the answer. */
struct wire_barrier {
    uint64_t index; /* of the first change that the command could make */
    kv_timestamp timestamp;
    kv_group_set partners; /* the other partitions */
};

/* The first index after the command's changes. */
static inline uint64_t wire_barrier_end(const struct wire_barrier *barrier)
{
    return barrier->index + WIRE_WATCH_PLACES;
}

/* As for changes. A list ascends by timestamp. */
void wire_barriers_append(struct kv_buffer *barriers, const struct wire_barrier *barrier);
bool wire_barriers_take(kv_slice *barriers, struct wire_barrier *ret);

#endif
