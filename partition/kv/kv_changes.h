/* SPDX-License-Identifier: Apache-2.0 */
/* kv_changes: the last changes of keys of this member, for those who watch. Not part of the state: what is in it depends on where this
 * member's life began.
 *
 * 1. Commands execute in an order that is each member's own, as far as they touch different keys. The order in which they were delivered is
 *    the same everywhere, so changes are found by their command's position in that sequence: a table of the last KV_CHANGES_POSITIONS
 *    positions says where the changes of each are.
 * 2. The changes themselves are copied behind one another into a ring of KV_CHANGES_BYTES. Who is overwritten raises the floor above
 *    its position: below the floor nothing is given any more, so nothing is ever missing above it.
 * 3. Ring and table begin small and are doubled until they have these sizes, before anything is forgotten. A member whom nobody watches
 *    remembers all the same, because it may be the one to go on with when another has died.
 * 4. A lock's holder overtakes the commands that wait for the lock. The changes of one key still
 *    get that key's indexes in the order of execution, the same at every member [lock-waits-old.md, L9].
 *    None of them has been shown before: a watch stops at a waiting write of its keys.
 * 5. A command has WIRE_WATCH_PLACES indexes. Its further changes are kept like the others, but a
 *    watcher of one of their keys gets a gap for the whole command, unless it wants them WHOLE.
 * 6. Under a memory limit, ring and table stop at a smaller size. The ring still grows to twice the
 *    changes of one command, so that no command overwrites itself, and shrinks again later. */
#ifndef KV_KV_CHANGES_H
#define KV_KV_CHANGES_H

#include "multicast/wire/message_watch.h"
#include "partition/engine/machine.h"

/* Some seconds of a busy group, so that a watcher can change to another member and go on; with a value of the greatest size there
 * is still room for a dozen. A power of two: places in it are offsets modulo it. */
#define KV_CHANGES_BYTES (16 * 1024 * 1024)

/* Of the ring, at first. A power of two. */
#define KV_CHANGES_BYTES_MIN (64 * 1024)

/* As many changes as the ring has if they are small, at 3 MiB. */
#define KV_CHANGES_POSITIONS (128 * 1024)

/* Of the table, at first. A power of two. */
#define KV_CHANGES_POSITIONS_MIN 1024

/* Positions, and changes, that one answer looks at: who watches few of many keys must not hold up the member's thread. */
#define KV_CHANGES_LOOK 4096

/* The previous values of one command take at most so much of the ring. Otherwise a small command
 * that deletes large values would give a gap to every watcher of the partition. */
#define KV_CHANGES_PREVIOUS_BYTES_MAX (KV_CHANGES_BYTES / 4)

struct kv_changes_slot {
    uint64_t position;   /* 0: of none */
    uint64_t begin, end; /* bytes ever written to the ring before its changes, and with them */
    uint32_t count;
    bool gap;        /* one of its records stands for a deleted range, or has no index */
    bool has_waited; /* The holder of a lock has overtaken its command. */
};

/* Zero-initialise. */
struct kv_changes {
    uint8_t *ring;
    uint64_t ring_bytes;   /* its size; below the limit, nothing is forgotten for lack of room */
    uint64_t spared_bytes; /* the limit is this far below KV_CHANGES_BYTES */
    struct kv_changes_slot *slots;
    uint64_t slot_count;
    uint64_t written; /* bytes, ever */
    uint64_t oldest;  /* of those, where what is still there begins */
    uint64_t floor;   /* positions below it may have lost changes */
    uint64_t newest;  /* greatest position that changed anything */
    uint64_t lowest;  /* least one; 0: there is none yet */
    bool inside; /* set by the caller: the command whose changes are added runs inside a lock */
    bool is_replaced; /* set by the caller: a later step changes the key again [watches.md, OW15] */
    uint8_t member;   /* set by the caller, as in wire_change */
    bool expires;     /* set by the caller: a key that is removed has expired */
    /* The caller sets this if the command may have waited for a lock, as it could before level 21.
     * Its timestamp then is not its place in a serial order [watches.md, OW1]. */
    bool may_have_waited;
    bool in_order;                              /* The caller sets this as in machine_context. */
    uint64_t previous_position, previous_bytes; /* of the last command with previous values */
    uint64_t inside_newest;                     /* greatest position of such a command; 0: none */
    uint64_t inside_last;        /* where the record of the last such change begins */
    struct kv_buffer overtakers; /* those that have overtaken one command, sorted by key hash */
    uint64_t overtaken;          /* the position of that command; 0: none */
};

/* A command at this position (0: nobody knows it, and nothing is kept) has changed a key; value NULL: removed it. All changes of a
 * command come together. */
void kv_changes_add(struct kv_changes *changes, uint64_t position, kv_timestamp version,
                    kv_slice key, const kv_slice *value);

/* Return whether the command at this position may record so many more bytes of previous values. */
bool kv_changes_take_previous(struct kv_changes *changes, uint64_t position, size_t bytes);

/* kv_changes_add_with also records the previous value, if that is known. */
void kv_changes_add_with(struct kv_changes *changes, uint64_t position, kv_timestamp version,
                         kv_slice key, const kv_slice *value, const struct wire_previous *previous);

/* [snapshots.md, SN18] That command has deleted more keys of the range than a position can list. */
void kv_changes_add_range(struct kv_changes *changes, uint64_t position, kv_timestamp version,
                          struct wire_range range);

/* Answer a watch (machine.h, "changes"). */
void kv_changes_read(const struct kv_changes *changes, const struct machine_watch *watch,
                     struct kv_buffer *ret_bytes, struct machine_changes *ret);

/* Limit the ring to `bytes`, a power of two from KV_CHANGES_BYTES_MIN on, and the table likewise.
 * A larger ring shrinks during later changes. */
void kv_changes_limit(struct kv_changes *changes, uint64_t bytes);

/* Forget all changes, but not the limit. */
void kv_changes_clear(struct kv_changes *changes);

#endif
