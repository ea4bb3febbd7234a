/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_gap: a time in which no lock begins on the keys of a fence that locks have starved.
 * [docs/internals/protocol/lock-waits.md, "Gaps"]
 *
 * A fence is a command that needs many keys at once: a HANDOVER, TAGS, or a TXN that deletes a
 * range. A gap is the leader's own judgement. Nothing here is replicated, and no safety rule relies
 * on it. Times are replicated time, in microseconds.
 *
 * LG1 A fence is *starved* after three refusals in a row, until it has not come for 5 s. The oracle
 *     then marks the oldest lock on its keys, unless more than 65,536 keys are locked or awaited.
 * LG2 The end of that lock opens the *gap*. Waiting LOCKs on the fence's keys are not dispatched,
 *     and new ones stay in the admission queue. They have no place in the wait queue yet. A new one
 *     goes on if it has `no_wait`, or less than 3 s left. All other commands go on too.
 * LG3 The gap closes when the fence passes, or after 2 s unless it is extended. There is one gap at
 *     a time, and the next waits four times as long as this one lasted. Each further gap in vain
 *     doubles that, up to a minute.
 * LG5 The LOCKs that go on could starve the fence too, and a gateway begins every lock with
 *     `no_wait`. So a gap becomes *strict* when its fence is refused, and all locks on its keys
 *     have begun in the gap. Gaps stay strict until the fence passes, or stops coming. In a strict
 *     gap a LOCK goes on only if its deadline is less than a second after the gap's latest end, or
 *     if it has `no_wait` and conflicts with a lock that is held or awaited. A gateway states its
 *     caller's `wait_ms` or `Kv-Queue` as that deadline, except for LG8.
 * LG6 The gap *awaits* the locks that began before it opened, or before it became strict. It does
 *     so until they are twice as old as the lock that opened it, or have `AGE_US_MAX`. While the
 *     oldest lock is awaited, each refusal of the fence *extends* the gap to 2 s from then, for at
 *     most `AGE_US_MAX`. The held LOCKs are then judged again every `REVIEW_US`, by the time that
 *     they have left, and that review counts as the gap's end in LG5. A waiter goes on if its
 *     deadline is less than a second after the gap's end. A try-lock states a deadline of at most
 *     3 s, so it waits at most 2 s.
 * LG7 A holder may wait in the gap for a second lock, and should not lose its first for that. So if
 *     the lock that opened the gap was never renewed, extensions add at most half of the TTL that
 *     it had left. There is none while a lock on the fence has used half of its TTL since its
 *     last renewal, or, if it was never renewed, would have by the extension's end. An extension
 *     ends earlier if it would leave such a lock less than `ANSWER_US`. A lock on other keys may
 *     be a stranger's, which must not starve the fence. So it is spared only until this fence has
 *     had a gap in vain, and only if its TTL would outlast the shortest gap.
 *
 * Invariants. LG4 A fence's record is marked if and only if exactly one lease has its mark.
 * Threads.    Pure; one thread at a time.
 *
 * Tests. tests/unit/oracle/test_locks.c, tests/system/lock_gaps.sh, tests/packages/test_gaps.py,
 *        tests/sim/node/operator_locks.c */
#ifndef ORACLE_CORE_ORACLE_GAP_H
#define ORACLE_CORE_ORACLE_GAP_H

#include "partition/command/call.h"

struct machine;
struct oracle_lease;
struct oracle_machine;

/* Ranges share this many records, by their hashes. */
#define ORACLE_GAP_RANGES 1024

/* A fence's record is that of its bucket, or one of these. */
enum {
    ORACLE_FENCE_TAGS = KV_BUCKETS,
    ORACLE_FENCE_RANGE,
    ORACLE_FENCE_RECORDS = ORACLE_FENCE_RANGE + ORACLE_GAP_RANGES
};

/* The keys of a fence. */
struct oracle_fence {
    uint32_t record;
    uint32_t has_tags;           /* Tags are enabled, and so choose their keys' buckets. */
    uint32_t from_size, to_size; /* a range's bounds */
    uint8_t from[KV_KEY_BYTES_MAX], to[KV_KEY_BYTES_MAX];
};

struct oracle_fence_record {
    uint64_t refused_at;
    uint32_t refusals; /* in a row */
    bool is_marked;    /* A lease has the fence as its `starved`. */
    bool has_failed;   /* The fence has had a gap in vain, and has kept coming since. */
};

/* Zero-initialise it. */
struct oracle_gap {
    bool is_open;
    struct oracle_fence fence; /* valid while the gap is open */
    uint64_t opened_at, review_at, closes_at, next_at;
    uint64_t extends_until; /* [LG7] Later refusals add nothing. */
    uint64_t age_us_max;    /* [LG6] The gap awaits a lock until that has this age, */
    uint64_t awaits_until;  /* which the oldest has at this time; 0: it is not awaited. */
    uint64_t serial;   /* A lease with a higher one has begun since the gap opened or got strict. */
    bool is_strict;    /* Such leases have kept the fence from passing [LG5]. */
    uint32_t failures; /* the latest gaps in a row in which the fence has not passed */
    struct oracle_fence_record records[ORACLE_FENCE_RECORDS];
};

/* The open command has been executed with this verdict. Only a fence counts. */
void oracle_gap_on_fence(struct oracle_machine *machine, enum wire_verdict verdict);

/* A lock ends. This frees its mark, and may open a gap. */
void oracle_gap_on_lease_end(struct oracle_machine *machine, struct oracle_lease *lease);

/* Replicated time has passed. */
void oracle_gap_tick(struct oracle_machine *machine);

/* Forget the gap, the refusals and the marks. The caller rechecks the waiters. */
void oracle_gap_clear(struct oracle_machine *machine);

/* Return whether a gap keeps a LOCK on this key in the wait queue, if its caller leaves at
 * `deadline`. */
bool oracle_gap_holds_waiter(const struct oracle_gap *gap, kv_slice key, uint64_t deadline);

/* Return by when the requests that a gap holds are judged again, or 0 if none is open. */
uint64_t oracle_machine_gap_review(const struct machine *machine);

/* Return whether a gap keeps a leader from ordering a request whose caller has this time left; 0
 * means no limit. Ask again whenever the time of the review changes. */
bool oracle_machine_gap_holds(const struct machine *machine, const struct wire_command *command,
                              uint32_t budget_ms);

#endif
