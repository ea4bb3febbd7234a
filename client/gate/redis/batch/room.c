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

static bool is_large(const struct gate_seat *seat)
{
    return seat->bytes > GATE_ROOM_SMALL_BYTES;
}

static void resize(struct gate_room *room, struct gate_seat *seat, size_t bytes)
{
    KV_ASSERT(room->round_bytes >= seat->bytes);
    if (is_large(seat)) {
        room->large_count--;
    }
    room->round_bytes = room->round_bytes - seat->bytes + bytes;
    seat->bytes = bytes;
    if (is_large(seat)) {
        room->large_count++;
    }
}

/* Return true if the connections can take the largest reply without one of them being closed. */
static bool takes_any_reply(const struct gate_room *room)
{
    return room->connection_bytes + room->reply_bytes + REDIS_REPLY_BYTES_MAX <=
           room->connection_bytes_max;
}

/* Each user has one seat in each turn. A user without any joins the turn that is under way. */
static void join_line(struct gate_room *room, struct gate_seat *seat)
{
    struct gate_seat *next = TAILQ_FIRST(&room->line);
    seat->turn = room->turn > seat->user->last_turn ? room->turn : seat->user->last_turn + 1;
    seat->user->last_turn = seat->turn;
    while (next != NULL && next->turn <= seat->turn) {
        next = TAILQ_NEXT(next, in_line);
    }
    if (next == NULL) {
        TAILQ_INSERT_TAIL(&room->line, seat, in_line);
    } else {
        TAILQ_INSERT_BEFORE(next, seat, in_line);
    }
}

bool gate_room_take(struct gate_room *room, struct gate_seat *seat, size_t bytes, bool may_wait,
                    uint64_t now_us)
{
    KV_ASSERT(seat->wanted == 0);
    if (bytes <= seat->bytes) {
        return true;
    }
    const bool overtakes = !is_large(seat) && !TAILQ_EMPTY(&room->line);
    const bool alone =
        is_large(seat) ? room->large_count == 1 : room->large_count == 0 && takes_any_reply(room);
    if (bytes <= GATE_ROOM_SMALL_BYTES || !may_wait ||
        (!overtakes && (alone || gate_room_fits(room, bytes - seat->bytes)))) {
        resize(room, seat, bytes);
        return true;
    }
    if (is_large(seat)) { /* A large reservation was admitted before all those in line. */
        seat->turn = room->turn;
        TAILQ_INSERT_HEAD(&room->line, seat, in_line);
    } else {
        join_line(room, seat);
    }
    resize(room, seat, 0);
    seat->wanted = bytes;
    seat->since_us = now_us;
    return false;
}

/* Twice the need must fit: a round that has to stop again repeats its work. */
struct gate_seat *gate_room_admit(struct gate_room *room, uint64_t now_us)
{
    struct gate_seat *seat = TAILQ_FIRST(&room->line);
    if (seat == NULL) {
        return NULL;
    }
    const bool alone = room->large_count == 0 &&
                       (takes_any_reply(room) || now_us - seat->since_us >= room->patience_us);
    if (!alone && !gate_room_fits(room, 2 * seat->wanted)) {
        return NULL;
    }
    TAILQ_REMOVE(&room->line, seat, in_line);
    room->turn = seat->turn;
    resize(room, seat, 2 * seat->wanted);
    seat->wanted = 0;
    return seat;
}

void gate_room_leave(struct gate_room *room, struct gate_seat *seat)
{
    if (seat->wanted > 0) {
        TAILQ_REMOVE(&room->line, seat, in_line);
        seat->wanted = 0;
    }
    resize(room, seat, 0);
}
