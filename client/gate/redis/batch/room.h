/* SPDX-License-Identifier: Apache-2.0 */
/* room: the memory that Redis connections and rounds may take together. [gate.md]
 *
 * One large round can always run, so no command fails for lack of room. A user whose tasks take
 * little is never held up by the tasks of others.
 *
 * Pure: time is an argument. One thread; all queues of a gateway share one room.
 *
 * GT41 Rounds share GATE_ROOM_BYTES with the connections (GT15). A round reports what it needs as
 *      it grows. If it needs more than GATE_ROOM_SMALL_BYTES and does not fit, it frees its memory,
 *      waits in a line in which users take turns, and starts over. It does not wait if it holds a
 *      lock, because other rounds wait for that lock. Nor does it wait if it is the only large
 *      round and the connections have room for a reply. It waits at most `--timeout` for clients to
 *      read their replies.
 *
 * Tests. tests/unit/gate/test_room.c, tests/gate/test_rounds.py */
#ifndef CLIENT_GATE_BATCH_ROOM_H
#define CLIENT_GATE_BATCH_ROOM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

/* Without a memory limit. */
#define GATE_ROOM_BYTES ((size_t)256 * 1024 * 1024)

/* A round of up to this size never waits. */
#define GATE_ROOM_SMALL_BYTES ((size_t)1024 * 1024)

/* A connection whose requests need up to so much work memory waits only if the room is full; with
 * a tiny need it never does. */
#define GATE_ROOM_SMALL_WORK_BYTES ((size_t)256 * 1024)
#define GATE_ROOM_TINY_WORK_BYTES  ((size_t)12 * 1024)

/* One user's use of the room. Zero-initialise it. */
struct gate_room_user {
    size_t work_bytes;
    uint64_t last_turn; /* the latest turn given to the user's reservations */
};

/* The memory that one round holds or waits for. Set the user, and zero the rest. */
struct gate_reservation {
    struct gate_room_user *user;
    uint64_t turn;     /* the line is in this order */
    size_t bytes;      /* the most that it has needed */
    size_t wanted;     /* not 0: it waits for so much */
    uint64_t since_us; /* when it began to wait */
    TAILQ_ENTRY(gate_reservation) in_line;
};

struct gate_room {
    size_t bytes_max;            /* beyond it work waits */
    size_t connection_bytes_max; /* beyond it a connection is closed; at least bytes_max */
    size_t connection_bytes;     /* requests and unsent replies; the owner keeps it current */
    size_t reply_bytes; /* finished replies, until the owner has counted them and resets this */

    size_t work_bytes; /* the memory of queued tasks, even if their connections have closed */
    size_t round_bytes;
    uint32_t large_count; /* the number of large reservations */
    uint64_t patience_us;
    uint64_t turn; /* the turn of the reservation that was admitted last */
    TAILQ_HEAD(, gate_reservation) line;
};

/* A round waits for `patience_us` at most for clients to read their replies. */
void gate_room_init(struct gate_room *room, size_t bytes_max, size_t connection_bytes_max,
                    uint64_t patience_us);

static inline size_t gate_room_used(const struct gate_room *room)
{
    return room->connection_bytes + room->reply_bytes + room->work_bytes + room->round_bytes;
}

/* Return true if `bytes` more stay within bytes_max. gate_room_bears checks against
 * connection_bytes_max. */
static inline bool gate_room_fits(const struct gate_room *room, size_t bytes)
{
    return gate_room_used(room) + bytes <= room->bytes_max;
}

bool gate_room_bears(const struct gate_room *room, size_t bytes);

/* About the memory that a request of this size takes beside itself, while it is executed. */
size_t gate_room_work_bytes(size_t request_bytes, size_t key_count);

/* A task of this work size begins or ends. */
void gate_room_begin_work(struct gate_room *room, struct gate_room_user *user, size_t bytes);
void gate_room_end_work(struct gate_room *room, struct gate_room_user *user, size_t bytes);

/* Return true if the user's large requests have to wait until some tasks have ended. */
bool gate_room_is_busy(const struct gate_room *room, const struct gate_room_user *user);

/* The reservation needs `bytes` in all. False, only with `may_wait`: it has nothing now, and is in
 * line. */
bool gate_room_take(struct gate_room *room, struct gate_reservation *reservation, size_t bytes,
                    bool may_wait, uint64_t now_us);

/* Give the first reservation in line what it wants. NULL: there is none, or no room yet. */
struct gate_reservation *gate_room_admit(struct gate_room *room, uint64_t now_us);

/* Give back its memory, or its place in line. */
void gate_room_leave(struct gate_room *room, struct gate_reservation *reservation);

#endif
