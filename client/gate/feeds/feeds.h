/* SPDX-License-Identifier: Apache-2.0 */
/* feeds: which watcher gets which event, when many watchers share a few watches of the store. Those
 * watches are called feeds. A feed belongs to one user, so the nodes apply each user's rights.
 *
 * Model.      feeds_step(event), then feeds_next_effect until there is none; no I/O or clock; one
 *             thread at a time.
 * Invariants. HW1 A watcher joins a feed only if that still has every change after its positions.
 *             HW2 It gets the feed's changes for its prefix in the feed's order, except those that
 *                 it has had.
 *             HW3 An item's id is, for each partition, the higher of the feed's position and the
 *                 watcher's first.
 *             HW4 A feed waits for no watcher. When items take too much memory, the slowest
 *                 watchers are closed.
 *             HW5 Each prefix has its own feed, because a gap concerns a whole feed. Once there are
 *                 too many, a user's feeds merge into a wide one for their common prefix.
 *             HW6 A transaction of an ordered watch is one item. A watcher gets it if it wants any
 *                 of its parts, and is sent only those. What such feeds hold back counts in HW4.
 * Ownership.  The caller owns feeds and watchers, and their prefixes. They stay in place from their
 *             first event until the effect that closes them. The core owns the items.
 *
 * Tests. tests/sim/gate/watchers.c for HW1 to HW5; tests/gate/test_watches.py for HW2, HW4 and HW5;
 * tests/gate/test_ordered.py for HW6 */
#ifndef CLIENT_GATE_FEEDS_FEEDS_H
#define CLIENT_GATE_FEEDS_FEEDS_H

#include <sys/queue.h>

#include "multicast/base/bytes.h"
#include "multicast/base/limits.h"

/* A quiet watcher is told where it is: proxies keep the connection, and a watcher that has gone is
 * noticed. */
#define FEEDS_QUIET_US 5000000

#define FEEDS_BUCKETS  1024

/* For partition i + 1: every change before of[i] has been given. The rest of `of` is zero. */
struct feeds_positions {
    uint32_t count;
    uint64_t of[KV_GROUPS_MAX];
};

struct feeds_change {
    uint32_t group; /* 0: it is no change. It tells positions, or news, or begins a transaction. */
    uint64_t after; /* a watcher at this position of the group has had it */
    bool reserved;  /* the key is one of the gateway's */
    kv_slice key;   /* empty: it concerns all watchers, as a gap does */
    kv_slice data;  /* the bytes sent to a watcher */
    bool is_range;  /* Only a part can be the deletion of the keys from `key` to before `data`. */
    bool ends;      /* The watcher cannot resume after it. */
};

/* A change, which all its watchers share. */
struct feeds_item {
    struct feeds_change change;
    const struct feeds_change *parts; /* [HW6] a transaction is one item */
    uint32_t part_count;
    kv_slice exceptions; /* These follow the positions in the id of an ordered watch. */

    /* Private. */
    STAILQ_ENTRY(feeds_item) in_feed;
    uint32_t references, position_count;
    size_t bytes;
    uint64_t made_us;
    uint64_t positions[]; /* the feed's positions just after this item */
};

struct feeds_watcher {
    /* Set these, and zero the rest. */
    kv_slice prefix;
    bool skips_reserved;

    /* Read-only. */
    size_t lag_bytes;    /* the size of the queued items */
    uint64_t blocked_us; /* since when its connection has taken nothing; 0: it is not blocked */

    /* Private. */
    struct feeds_feed *feed; /* NULL: it is being closed */
    LIST_ENTRY(feeds_watcher) in_bucket, in_due;
    TAILQ_ENTRY(feeds_watcher) in_core;
    bool due, in_order;
    uint64_t told_us;
    uint64_t offered;             /* feeds.changes when it last got one */
    struct feeds_positions start; /* the watcher has received all earlier changes */
    struct kv_buffer queue;       /* an array of pointers to items */
    size_t taken;                 /* bytes of the queue that are done */
};

LIST_HEAD(feeds_watchers, feeds_watcher);

struct feeds_feed {
    /* Set these, and zero the rest. */
    const void *user;
    uint64_t variant; /* Only watchers that ask for the same kind of events share a feed. */
    kv_slice prefix;
    bool wide;

    /* Read-only. */
    LIST_ENTRY(feeds_feed) in_core;
    uint32_t watcher_count;

    /* Private. */
    STAILQ_HEAD(, feeds_item) recent;
    struct kv_buffer exceptions;
    bool is_stalled; /* The watchers have heard that a partition is silent. */
    size_t held_bytes;
    struct feeds_positions floor, positions;      /* `recent` has all changes between these */
    uint32_t by_size[KV_KEY_BYTES_MAX + 1];       /* watchers, by the size of their prefix */
    struct feeds_watchers buckets[FEEDS_BUCKETS]; /* by its hash */
};

struct feeds_limits {
    uint32_t exact_feeds; /* [HW5] too many merge into a wide feed */
    size_t bytes;         /* [HW4] the items' memory, which is bounded */
};

struct feeds {
    /* Read-only. */
    LIST_HEAD(, feeds_feed) open; /* the newest first */
    uint32_t count;
    size_t bytes; /* the memory of the items and of references to them */

    /* Private. */
    struct feeds_limits limits;
    uint64_t changes;                     /* ever */
    TAILQ_HEAD(, feeds_watcher) watchers; /* by told_us */
    struct feeds_watchers due, closed;
    LIST_HEAD(, feeds_feed) ended;
};

enum feeds_event_kind {
    FEEDS_OPEN,     /* the feed begins at `positions`, as feeds_choose has said */
    FEEDS_CHANGE,   /* the feed has given `change`, and is now at `positions` */
    FEEDS_MOVED,    /* the feed is now at `positions` */
    FEEDS_END,      /* the feed cannot go on; its watchers are closed, perhaps `in_order` */
    FEEDS_JOIN,     /* the watcher is at `positions`, at which feeds_can_join the feed */
    FEEDS_WRITABLE, /* the watcher's connection has room */
    FEEDS_PROBE,    /* the watcher must be sent something, to test its connection */
    FEEDS_TAKEN,    /* the first item of its queue has been copied */
    FEEDS_SENT,     /* ends its FEEDS_SEND; `blocked`: something is left; `moved`: something went */
    FEEDS_LEAVE,    /* the watcher's connection has failed */
    FEEDS_LOOK,     /* several times a second: merges feeds, and tells quiet watchers their place */
    FEEDS_TRIM      /* when watchers have had their chance to take what has changed; HW4 */
};

/* An event borrows everything that it points to. */
struct feeds_event {
    enum feeds_event_kind kind;
    uint64_t now_us;
    struct feeds_feed *feed;
    struct feeds_watcher *watcher;
    const struct feeds_positions *positions;
    struct feeds_change change;
    const struct feeds_change *parts;
    uint32_t part_count;
    kv_slice exceptions; /* These three come with the positions of an ordered feed. */
    size_t held_bytes;
    bool is_stalled;
    bool in_order, blocked, moved;
};

struct feeds_effect {
    enum { FEEDS_SEND, FEEDS_CLOSE_WATCHER, FEEDS_CLOSE_FEED } kind;
    struct feeds_watcher *watcher;
    struct feeds_feed *feed;
    bool in_order; /* the watcher has lost nothing */
};

/* The core must stay in place. It holds nothing when all its feeds have ended. */
void feeds_init(struct feeds *feeds, struct feeds_limits limits);

void feeds_step(struct feeds *feeds, const struct feeds_event *event);

/* False: there is none. Effects collect over several steps, and a step may be made between two. */
bool feeds_next_effect(struct feeds *feeds, struct feeds_effect *ret);

/* Assert what must hold between two steps. It visits every watcher. */
void feeds_check(const struct feeds *feeds);

struct feeds_choice {
    struct feeds_feed *feed; /* NULL: a new one is needed, for so much of the prefix */
    bool wide;
    size_t prefix_size;
};

struct feeds_choice feeds_choose(const struct feeds *feeds, const void *user, uint64_t variant,
                                 kv_slice prefix);
bool feeds_can_join(const struct feeds_feed *feed, const struct feeds_positions *positions);

/* Return whether the watcher is to get a change, or a part of a transaction. [HW2] */
bool feeds_wants(const struct feeds_watcher *watcher, const struct feeds_change *change);

/* The first item of its queue, which must not be empty, and where the watcher resumes after it. */
const struct feeds_item *feeds_first(const struct feeds_watcher *watcher);
void feeds_id_of_first(const struct feeds_watcher *watcher, struct feeds_positions *ret);

#endif
