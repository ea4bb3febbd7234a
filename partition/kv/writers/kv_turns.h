/* SPDX-License-Identifier: Apache-2.0 */
/* kv_turns: a leader's line of transactions that have had conflicts, and the writers that their
 * turns hold. [docs/internals/protocol/turns.md] Not replicated; safety never depends on it. Pure.
 *
 * Two transactions *clash* if one writes what the other reads. The line is ordered by arrival, but
 * each conflict after the first gives a limited head start.
 *
 * TU1. A turn begins when no transaction that clashes with it has a turn, or waits ahead of it.
 * TU2. A turn ends when its commit is delivered, when its client says so, or after KV_TURN_US.
 * TU3. A turn holds the writers of what its transaction reads, if TU4 lets it. It is then granted
 *      once the writes that were under way have been delivered.
 * TU4. All turns share one allowance, because a writer may meet any number of them. Holds may begin
 *      for KV_TURN_WINDOW_US after one has first stopped a writer. Then none begins while a writer
 *      is stopped, and during a *rest* of KV_TURN_RESTS times as long.
 * TU5. From KV_TURN_INSISTS_AFTER conflicts on, a transaction waits until it may hold, and others
 *      pass it meanwhile, without holds. That wait is limited, and the limit doubles with each
 *      further conflict.
 * TU6. A request that names a running turn passes every hold, so holders never wait for each other.
 * TU7. A waiter is answered after KV_TURN_POLL_US, and loses its place unless it asks again.
 * TU8. TU4 does not count waits in the line. So after each KV_TURN_SLOW_US of a turn, one waiter
 *      whose own attempts are KV_TURN_QUICKER times as quick is denied, and runs without a turn.
 * TU12. Only a turn of TU5 holds the calls of a tag, which may not use its keys. Some such
 *      turns let calls pass, because the transaction's own function may make one. So do all
 *      turns of a user who may not call the tag (rights.h).
 *
 * Inputs are borrowed until the call returns. Tests. tests/unit/kv/test_turns.c */
#ifndef PARTITION_KV_WRITERS_KV_TURNS_H
#define PARTITION_KV_WRITERS_KV_TURNS_H

#include "partition/command/turn.h"

#define KV_TURN_US      WIRE_TURN_US
#define KV_TURN_SLOW_US 20000
#define KV_TURN_QUICKER 16

/* Turns so stop any writer for at most a fifth of the time. */
#define KV_TURN_RESTS 4

/* A transaction that has awaited the end of a rest may first have to await a short turn. */
#define KV_TURN_WINDOW_US 50000

/* Earlier attempts are often enough, and cost the other writers nothing during a rest. */
#define KV_TURN_INSISTS_AFTER 3

/* [TU12] The attempt after one that has outlasted its turn gets none, so 2 would not be enough. */
#define KV_TURN_CALLS_PASS_EVERY 3

/* This is well below the time after which a client takes a node for silent. */
#define KV_TURN_POLL_US 80000

/* A line has at most this many transactions, and they take at most this many bytes. That also
 * limits the work of a step. */
#define KV_TURNS_MAX       1024
#define KV_TURNS_BYTES_MAX ((size_t)1024 * 1024)

/* Zero-initialise. */
struct kv_turns {
    uint32_t count;
    struct kv_turn **line; /* KV_TURNS_MAX, or NULL */
    size_t bytes;
    uint32_t holds;   /* turns that hold writers */
    kv_index awaited; /* the lowest index whose delivery a turn awaits */
    kv_instant due;   /* the time of the next kv_turns_step, unless `count` is 0 */
    uint32_t stops;   /* turns that have stopped a writer which still waits */
    kv_instant stopped_since, window_until, rest_until; /* [TU4] all turns share one allowance */
    /* These are the effects. The driver carries them out after a step, and clears them. */
    struct kv_buffer replies; /* struct kv_turn_reply */
    bool resumes;             /* Held writers are to be offered again. */
};

struct kv_turn_reply {
    uint64_t token;
    enum wire_turn_answer answer;
};

/* A step sees the leader's log in this state. */
struct kv_turns_moment {
    kv_instant now;
    kv_index last;      /* including uncommitted entries */
    kv_index delivered; /* All messages up to here are delivered. */
};

/* Take a valid TURN, whose read has this token. It gets one reply, unless it is dropped. A step
 * may be due at once. */
void kv_turns_ask(struct kv_turns *turns, const struct wire_command *command, uint64_t token,
                  uint64_t round_trip_us, kv_instant now);
void kv_turns_drop_read(struct kv_turns *turns, uint64_t token);

void kv_turns_step(struct kv_turns *turns, struct kv_turns_moment moment);

/* Return whether a step is due before its time, because the log is delivered this far. */
static inline bool kv_turns_are_delivered(const struct kv_turns *turns, kv_index delivered)
{
    return turns->awaited.value <= delivered.value;
}

/* A request with this `turn` has arrived. Return whether it passes every hold. */
bool kv_turns_note_request(struct kv_turns *turns, uint64_t turn, kv_group_set destinations,
                           kv_instant now);

/* Return whether a hold covers the command. If it `waits`, that counts against the hold. */
bool kv_turns_hold(struct kv_turns *turns, const struct wire_command *command,
                   kv_group_set destinations, bool waits, kv_instant now);

/* Assert TU1, and that the running sums are right. This is slow, and only for simulators. */
void kv_turns_check(const struct kv_turns *turns);

/* Forget all turns, without replies. The line can be used again. */
void kv_turns_close(struct kv_turns *turns);

#endif
