/* SPDX-License-Identifier: Apache-2.0 */
/* room: see the header. */
#include "client/gate/redis/batch/room.h"

#include "client/gate/redis/commands/reply.h"
#include "multicast/base/assert.h"

/* A request is copied into a command, its routed form and a frame. A key has a claim, rows in the
 * answers, and in a round two entries. */
#define WORK_COPIES    3
#define WORK_KEY_BYTES 384

/* The part of the room that tasks may take, and that a user's get however full it is. */
#define WORK_PARTS_MAX 2
#define WORK_PARTS_MIN 16

void gate_room_init(struct gate_room *room, size_t bytes_max, size_t connection_bytes_max,
                    uint64_t patience_us)
{
    KV_ASSERT(bytes_max <= connection_bytes_max);
    *room = (struct gate_room){.bytes_max = bytes_max,
                               .connection_bytes_max = connection_bytes_max,
                               .patience_us = patience_us};
    TAILQ_INIT(&room->line);
}

bool gate_room_bears(const struct gate_room *room, size_t bytes)
{
    return gate_room_used(room) + bytes <= room->connection_bytes_max;
}

size_t gate_room_work_bytes(size_t request_bytes, size_t key_count)
{
    return WORK_COPIES * request_bytes + WORK_KEY_BYTES * key_count;
}

void gate_room_begin_work(struct gate_room *room, struct gate_room_user *user, size_t bytes)
{
    room->work_bytes += bytes;
    user->work_bytes += bytes;
}

void gate_room_end_work(struct gate_room *room, struct gate_room_user *user, size_t bytes)
{
    KV_ASSERT(room->work_bytes >= user->work_bytes && user->work_bytes >= bytes);
    room->work_bytes -= bytes;
    user->work_bytes -= bytes;
}

bool gate_room_is_busy(const struct gate_room *room, const struct gate_room_user *user)
{
    return user->work_bytes > room->bytes_max / WORK_PARTS_MIN &&
           (room->work_bytes > room->bytes_max / WORK_PARTS_MAX || !gate_room_fits(room, 0));
}

static bool is_large(const struct gate_reservation *reservation)
{
    return reservation->bytes > GATE_ROOM_SMALL_BYTES;
}

static void resize(struct gate_room *room, struct gate_reservation *reservation, size_t bytes)
{
    KV_ASSERT(room->round_bytes >= reservation->bytes);
    if (is_large(reservation)) {
        room->large_count--;
    }
    room->round_bytes = room->round_bytes - reservation->bytes + bytes;
    reservation->bytes = bytes;
    if (is_large(reservation)) {
        room->large_count++;
    }
}

/* Return true if the connections can take the largest reply without one of them being closed. */
static bool takes_any_reply(const struct gate_room *room)
{
    return room->connection_bytes + room->reply_bytes + REDIS_REPLY_BYTES_MAX <=
           room->connection_bytes_max;
}

/* Each user has one reservation in each turn. A user without any joins the current turn. */
static void join_line(struct gate_room *room, struct gate_reservation *reservation)
{
    struct gate_reservation *next = TAILQ_FIRST(&room->line);
    reservation->turn =
        room->turn > reservation->user->last_turn ? room->turn : reservation->user->last_turn + 1;
    reservation->user->last_turn = reservation->turn;
    while (next != NULL && next->turn <= reservation->turn) {
        next = TAILQ_NEXT(next, in_line);
    }
    if (next == NULL) {
        TAILQ_INSERT_TAIL(&room->line, reservation, in_line);
    } else {
        TAILQ_INSERT_BEFORE(next, reservation, in_line);
    }
}

bool gate_room_take(struct gate_room *room, struct gate_reservation *reservation, size_t bytes,
                    bool may_wait, uint64_t now_us)
{
    KV_ASSERT(reservation->wanted == 0);
    if (bytes <= reservation->bytes) {
        return true;
    }
    const bool overtakes = !is_large(reservation) && !TAILQ_EMPTY(&room->line);
    const bool alone = is_large(reservation) ? room->large_count == 1
                                             : room->large_count == 0 && takes_any_reply(room);
    if (bytes <= GATE_ROOM_SMALL_BYTES || !may_wait ||
        (!overtakes && (alone || gate_room_fits(room, bytes - reservation->bytes)))) {
        resize(room, reservation, bytes);
        return true;
    }
    if (is_large(reservation)) { /* A large reservation was admitted before all those in line. */
        reservation->turn = room->turn;
        TAILQ_INSERT_HEAD(&room->line, reservation, in_line);
    } else {
        join_line(room, reservation);
    }
    resize(room, reservation, 0);
    reservation->wanted = bytes;
    reservation->since_us = now_us;
    return false;
}

/* Twice the need must fit: a round that has to stop again repeats its work. */
struct gate_reservation *gate_room_admit(struct gate_room *room, uint64_t now_us)
{
    struct gate_reservation *reservation = TAILQ_FIRST(&room->line);
    if (reservation == NULL) {
        return NULL;
    }
    const bool alone =
        room->large_count == 0 &&
        (takes_any_reply(room) || now_us - reservation->since_us >= room->patience_us);
    if (!alone && !gate_room_fits(room, 2 * reservation->wanted)) {
        return NULL;
    }
    TAILQ_REMOVE(&room->line, reservation, in_line);
    room->turn = reservation->turn;
    resize(room, reservation, 2 * reservation->wanted);
    reservation->wanted = 0;
    return reservation;
}

void gate_room_leave(struct gate_room *room, struct gate_reservation *reservation)
{
    if (reservation->wanted > 0) {
        TAILQ_REMOVE(&room->line, reservation, in_line);
        reservation->wanted = 0;
    }
    resize(room, reservation, 0);
}
