/* SPDX-License-Identifier: Apache-2.0 */
/* kv_turns: see the header. */
#include "partition/kv/writers/kv_turns.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "partition/command/borrowing.h"
#include "partition/command/footprint.h"

/* [TU7] A waiter has this time, and two round trips, to ask again. */
#define LAPSE_US 250000

/* [TU5] This is the first limit, and it doubles at most this often. */
#define PATIENCE_US        UINT64_C(250000)
#define PATIENCE_DOUBLINGS 6

/* Each conflict after the first counts as having arrived this much earlier. */
#define HEAD_START_US UINT64_C(100000)

/* An entry that delivers nothing to the application causes no step, so the log is also polled. */
#define LOG_POLL_US 1000

enum phase {
    WAITING,
    POSTPONED, /* by TU5 */
    DRAINING,  /* The turn holds writers, and awaits `index`. */
    RUNNING,
    COMMITTING, /* The turn awaits `index`, which the next step sets. */
    OVER
};

/* These ranges ascend, and do not meet. A key is the range up to that key with a zero byte. */
struct ranges {
    uint32_t count;
    struct wire_range *of;
};

struct kv_turn {
    uint64_t id;
    uint32_t conflicts;
    enum phase phase;
    bool holds, has_waited;
    bool holds_calls;        /* [TU12] if it holds at all */
    bool stops;              /* A writer waits for this turn. */
    struct kv_turn *blocker; /* A waiter is not looked at again while this one blocks. */
    struct kv_turn *root;    /* scratch: the running turn at the end of the chain of blockers */
    kv_index index;
    kv_group_set destinations; /* the groups of its commit */

    bool is_asked; /* The read with `token` awaits its reply. */
    uint64_t token;
    uint64_t lapse_us;
    kv_instant client_due;     /* for that reply, or else for the client's next request */
    kv_instant until;          /* the end of its patience or its turn */
    int64_t rank_us;           /* the arrival, less the head start */
    uint64_t attempt_us;       /* the time of the last attempt */
    kv_instant began, slow_at; /* [TU8] a slow turn lets quick waiters go */

    size_t bytes;
    struct ranges reads, writes; /* The arrays and bounds follow in the same allocation. */
};

/* ---- Ranges ---- */

static bool ends_before(struct wire_range range, kv_slice key)
{
    return range.to.size > 0 && kv_slice_compare(range.to, key) <= 0;
}

static int compare_starts(const void *left, const void *right)
{
    return kv_slice_compare(((const struct wire_range *)left)->from,
                            ((const struct wire_range *)right)->from);
}

static void normalise(struct ranges *ranges)
{
    qsort(ranges->of, ranges->count, sizeof *ranges->of, compare_starts);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < ranges->count; i++) {
        const struct wire_range next = ranges->of[i];
        if (kept == 0 || ends_before(ranges->of[kept - 1], next.from)) {
            ranges->of[kept++] = next;
        } else if (next.to.size == 0 || ends_before(ranges->of[kept - 1], next.to)) {
            ranges->of[kept - 1].to = next.to;
        }
    }
    ranges->count = kept;
}

/* Return the first range that ends after the key, or NULL. */
static const struct wire_range *seek(struct ranges ranges, kv_slice key)
{
    uint32_t low = 0, high = ranges.count;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (ends_before(ranges.of[middle], key)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < ranges.count ? &ranges.of[low] : NULL;
}

static bool has_key(struct ranges ranges, kv_slice key)
{
    const struct wire_range *found = seek(ranges, key);
    return found != NULL && kv_slice_compare(found->from, key) <= 0;
}

static bool meets_range(struct ranges ranges, struct wire_range range)
{
    const struct wire_range *found = seek(ranges, range.from);
    return found != NULL && !ends_before(range, found->from);
}

static bool meet(struct ranges a, struct ranges b)
{
    if (a.count == 0 || b.count == 0 || ends_before(a.of[a.count - 1], b.of[0].from) ||
        ends_before(b.of[b.count - 1], a.of[0].from)) {
        return false;
    }
    for (uint32_t i = 0, j = 0; i < a.count && j < b.count;) {
        if (ends_before(a.of[i], b.of[j].from)) {
            i++;
        } else if (ends_before(b.of[j], a.of[i].from)) {
            j++;
        } else {
            return true;
        }
    }
    return false;
}

static kv_slice keep(uint8_t **room, kv_slice bound)
{
    const kv_slice kept = kv_slice_of(*room, bound.size);
    if (bound.size > 0) {
        memcpy(*room, bound.data, bound.size);
    }
    *room += bound.size + 1; /* A zero byte stays after it. */
    return kept;
}

/* A transaction that has not come to its writes yet is taken to write what it reads. */
static struct kv_turn *turn_new(kv_slice list)
{
    uint32_t counts[2] = {0}; /* reads, writes */
    struct wire_turn_use use;
    for (struct wire_reader uses = wire_reader_of(list); wire_turn_next_use(&uses, &use);) {
        counts[use.writes]++;
    }
    const size_t bytes =
        sizeof(struct kv_turn) + (counts[0] + counts[1]) * sizeof(struct wire_range) + list.size;
    struct kv_turn *turn = kv_alloc_zero(1, bytes);
    turn->bytes = bytes;
    turn->reads.of = (struct wire_range *)(turn + 1);
    turn->writes.of = turn->reads.of + counts[0];
    uint8_t *room = (uint8_t *)(turn->writes.of + counts[1]);
    for (struct wire_reader uses = wire_reader_of(list); wire_turn_next_use(&uses, &use);) {
        struct ranges *ranges = use.writes ? &turn->writes : &turn->reads;
        const kv_slice from = keep(&room, use.range.from);
        const kv_slice to = keep(&room, use.range.to);
        if (!use.is_range) {
            ranges->of[ranges->count++] = (struct wire_range){from, {from.data, from.size + 1}};
        } else if (!wire_range_is_empty(use.range)) {
            ranges->of[ranges->count++] = (struct wire_range){from, to};
        }
    }
    KV_ASSERT(room <= (uint8_t *)turn + bytes);
    normalise(&turn->reads);
    normalise(&turn->writes);
    if (turn->writes.count == 0) {
        turn->writes = turn->reads;
    }
    return turn;
}

/* ---- One turn ---- */

static bool is_active(const struct kv_turn *turn)
{
    return turn->phase == DRAINING || turn->phase == RUNNING || turn->phase == COMMITTING;
}

static bool is_waiting(const struct kv_turn *turn)
{
    return turn->phase == WAITING || turn->phase == POSTPONED;
}

static bool insists(const struct kv_turn *turn)
{
    return turn->conflicts >= KV_TURN_INSISTS_AFTER;
}

static void add_reply(struct kv_turns *turns, uint64_t token, enum wire_turn_answer answer)
{
    kv_buffer_append(&turns->replies, &(struct kv_turn_reply){token, answer},
                     sizeof(struct kv_turn_reply));
}

static void maybe_reply(struct kv_turns *turns, struct kv_turn *turn, enum wire_turn_answer answer,
                        kv_instant now)
{
    if (turn->is_asked) {
        add_reply(turns, turn->token, answer);
        turn->is_asked = false;
        turn->client_due =
            answer == WIRE_TURN_ASK_AGAIN ? kv_instant_add(now, turn->lapse_us) : KV_INSTANT_NEVER;
    }
}

/* [TU4] A node that was itself stopped meanwhile does not pay for that time. */
static void release_writers(struct kv_turns *turns, struct kv_turn *turn, kv_instant now)
{
    if (!turn->stops) {
        return;
    }
    turn->stops = false;
    turns->resumes = true;
    turns->stops--;
    if (turns->stops == 0) {
        const uint64_t us = now.us - MIN(now.us, turns->stopped_since.us);
        turns->rest_until.us = MAX(turns->rest_until.us, now.us) +
                               KV_TURN_RESTS * MIN(us, KV_TURN_US + KV_TURN_WINDOW_US);
    }
}

static void stop_writer(struct kv_turns *turns, struct kv_turn *turn, kv_instant now)
{
    if (turns->stops == 0) {
        turns->stopped_since = now;
        if (kv_instant_reached(turns->rest_until, now) &&
            kv_instant_reached(turns->window_until, now)) {
            turns->window_until = kv_instant_add(now, KV_TURN_WINDOW_US);
        }
    }
    turns->stops += !turn->stops;
    turn->stops = true;
}

static bool allows_hold(const struct kv_turns *turns, kv_instant now)
{
    return !kv_instant_reached(turns->window_until, now) ||
           (turns->stops == 0 && kv_instant_reached(turns->rest_until, now));
}

/* [TU2] A turn ends with its commit, at its client's word, or after KV_TURN_US. */
static void end(struct kv_turns *turns, struct kv_turn *turn, kv_instant now)
{
    maybe_reply(turns, turn, WIRE_TURN_ASK_AGAIN, now);
    release_writers(turns, turn, now);
    turns->holds -= turn->holds;
    turn->holds = false;
    turn->phase = OVER;
}

/* ---- The line ---- */

static struct kv_turn *find(const struct kv_turns *turns, uint64_t id)
{
    for (uint32_t i = 0; i < turns->count; i++) {
        struct kv_turn *turn = turns->line[i];
        if (turn->id == id && (is_waiting(turn) || is_active(turn))) {
            return turn;
        }
    }
    return NULL;
}

/* NULL: there is no room. */
static struct kv_turn *join(struct kv_turns *turns, const struct wire_command *command,
                            kv_instant now)
{
    if (turns->count == KV_TURNS_MAX || turns->bytes >= KV_TURNS_BYTES_MAX) {
        return NULL;
    }
    struct kv_turn *turn = turn_new(command->values[0]);
    turn->conflicts =
        (uint32_t)MIN(command->number - 1, KV_TURN_INSISTS_AFTER + PATIENCE_DOUBLINGS);
    turn->holds_calls = insists(turn) && !wire_turn_lets_calls_pass(command) &&
                        (command->number - 1) % KV_TURN_CALLS_PASS_EVERY != 0;
    const uint64_t patience_us =
        insists(turn) ? PATIENCE_US << (turn->conflicts - KV_TURN_INSISTS_AFTER) : 0;
    turn->until = kv_instant_add(now, patience_us);
    turn->rank_us = (int64_t)now.us - (int64_t)((MAX(turn->conflicts, 1) - 1) * HEAD_START_US);
    turn->attempt_us = wire_turn_attempt_us(command);
    if (turns->line == NULL) {
        turns->line = kv_alloc(KV_TURNS_MAX * sizeof(struct kv_turn *));
    }
    uint32_t at = turns->count++;
    for (; at > 0 && turns->line[at - 1]->rank_us > turn->rank_us; at--) {
        turns->line[at] = turns->line[at - 1];
    }
    turns->line[at] = turn;
    turns->bytes += turn->bytes;
    return turn;
}

void kv_turns_ask(struct kv_turns *turns, const struct wire_command *command, uint64_t token,
                  uint64_t round_trip_us, kv_instant now)
{
    const uint64_t id = wire_turn_id(command);
    KV_ASSERT(id != 0);
    struct kv_turn *turn = find(turns, id);
    const bool only_polls = turn != NULL && is_waiting(turn) && command->number != 0;
    turns->due =
        only_polls ? kv_instant_min(turns->due, kv_instant_add(now, KV_TURN_POLL_US)) : now;
    if (command->number == 0) {
        if (turn != NULL) {
            end(turns, turn, now);
        }
        add_reply(turns, token, WIRE_TURN_GRANTED);
        return;
    }
    if (turn == NULL) {
        turn = join(turns, command, now);
    }
    if (turn == NULL) {
        add_reply(turns, token, WIRE_TURN_DENIED);
        return;
    }
    maybe_reply(turns, turn, WIRE_TURN_ASK_AGAIN, now); /* This request is a resend. */
    turn->id = id;
    turn->is_asked = true;
    turn->token = token;
    turn->lapse_us = LAPSE_US + 2 * round_trip_us;
    turn->client_due = kv_instant_add(now, KV_TURN_POLL_US);
}

void kv_turns_drop_read(struct kv_turns *turns, uint64_t token)
{
    for (uint32_t i = 0; i < turns->count; i++) {
        struct kv_turn *turn = turns->line[i];
        turn->is_asked = turn->is_asked && turn->token != token;
    }
}

static bool clash(const struct kv_turn *a, const struct kv_turn *b)
{
    return meet(a->reads, b->writes) || meet(a->writes, b->reads);
}

/* [TU1] The nearest one ahead is preferred, so that the end of a turn wakes only its successor. */
static struct kv_turn *find_blocker(const struct kv_turns *turns, uint32_t at)
{
    for (uint32_t i = 1; i < turns->count; i++) {
        const bool is_ahead = i <= at;
        struct kv_turn *other = turns->line[is_ahead ? at - i : i];
        if ((is_active(other) || (is_ahead && other->phase == WAITING)) &&
            clash(turns->line[at], other)) {
            return other;
        }
    }
    return NULL;
}

static bool is_patient(const struct kv_turn *turn, kv_instant now)
{
    return is_waiting(turn) && !kv_instant_reached(turn->until, now);
}

/* [TU3, TU5] `is_reserved` says that some transaction waits to hold. */
static void maybe_begin(struct kv_turns *turns, uint32_t at, struct kv_turns_moment moment,
                        bool is_reserved)
{
    struct kv_turn *turn = turns->line[at];
    if (turn->blocker != NULL && (is_active(turn->blocker) || turn->blocker->phase == WAITING)) {
        return;
    }
    turn->blocker = NULL;
    if (is_patient(turn, moment.now) && !allows_hold(turns, moment.now)) {
        turn->phase = POSTPONED;
        return;
    }
    turn->phase = WAITING;
    turn->blocker = find_blocker(turns, at);
    turn->has_waited |= turn->blocker != NULL;
    if (turn->blocker == NULL) {
        turn->slow_at = kv_instant_add(moment.now, KV_TURN_SLOW_US);
        turn->began = moment.now;
        turn->holds = allows_hold(turns, moment.now) && (insists(turn) || !is_reserved);
        turns->holds += turn->holds;
        turn->phase = turn->holds ? DRAINING : RUNNING;
        turn->index = moment.last;
        turn->until = kv_instant_add(moment.now, KV_TURN_US);
    }
}

static void maybe_end(struct kv_turns *turns, struct kv_turn *turn, struct kv_turns_moment moment)
{
    if (turn->phase == COMMITTING && turn->index.value == 0) {
        turn->index = moment.last;
    }
    const bool is_late = kv_instant_reached(turn->until, moment.now);
    const bool has_lapsed = !turn->is_asked && kv_instant_reached(turn->client_due, moment.now);
    const bool has_committed =
        turn->phase == COMMITTING && turn->index.value <= moment.delivered.value;
    if (has_lapsed || has_committed || (is_active(turn) && is_late)) {
        end(turns, turn, moment.now);
    }
}

/* [TU8] A waiting blocker stands ahead, so its root is up to date. */
static void maybe_deny(struct kv_turns *turns, struct kv_turn *turn, kv_instant now)
{
    struct kv_turn *root = turn->blocker;
    if (root != NULL && !is_active(root)) {
        root = root->root;
    }
    turn->root = root;
    if (root != NULL && is_active(root) && kv_instant_reached(root->slow_at, now) &&
        KV_TURN_QUICKER * turn->attempt_us < now.us - root->began.us) {
        root->slow_at = kv_instant_add(now, KV_TURN_SLOW_US);
        maybe_reply(turns, turn, WIRE_TURN_DENIED, now);
        end(turns, turn, now);
    }
}

static void follow(struct kv_turns *turns, struct kv_turn *turn, struct kv_turns_moment moment)
{
    if (turn->phase == DRAINING && turn->index.value <= moment.delivered.value) {
        turn->phase = RUNNING;
    }
    if (turn->phase == RUNNING || turn->phase == COMMITTING) {
        maybe_reply(turns, turn, turn->has_waited ? WIRE_TURN_WAITED : WIRE_TURN_GRANTED,
                    moment.now);
    } else if (kv_instant_reached(turn->client_due, moment.now)) {
        maybe_reply(turns, turn, WIRE_TURN_ASK_AGAIN, moment.now);
    }
    if (turn->phase == DRAINING || turn->phase == COMMITTING) {
        turns->awaited.value = MIN(turns->awaited.value, turn->index.value);
    }
    turns->due = kv_instant_min(turns->due, turn->client_due);
    if (is_active(turn)) {
        if (kv_instant_reached(turn->slow_at, moment.now)) {
            turn->slow_at = kv_instant_add(moment.now, KV_TURN_SLOW_US);
        }
        turns->due = kv_instant_min(turns->due, turn->slow_at);
    }
    if (turn->phase == POSTPONED && turns->stops == 0) {
        turns->due = kv_instant_min(turns->due, turns->rest_until);
    }
    if (turn->phase != WAITING) {
        turns->due = kv_instant_min(turns->due, turn->until);
    }
}

void kv_turns_step(struct kv_turns *turns, struct kv_turns_moment moment)
{
    bool is_reserved = false;
    for (uint32_t i = 0; i < turns->count; i++) {
        maybe_end(turns, turns->line[i], moment);
        is_reserved |= is_patient(turns->line[i], moment.now);
    }
    for (uint32_t i = 0; i < turns->count; i++) {
        struct kv_turn *turn = turns->line[i];
        if (is_waiting(turn)) {
            maybe_begin(turns, i, moment, is_reserved); /* No blocker is OVER after this. */
        }
        if (turn->phase == WAITING) {
            maybe_deny(turns, turn, moment.now);
        }
    }
    turns->awaited.value = UINT64_MAX;
    turns->due = KV_INSTANT_NEVER;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < turns->count; i++) {
        struct kv_turn *turn = turns->line[i];
        if (turn->phase == OVER) {
            turns->bytes -= turn->bytes;
            kv_free(turn);
        } else {
            follow(turns, turn, moment);
            turns->line[kept++] = turn;
        }
    }
    turns->count = kept;
    KV_ASSERT(turns->holds <= kept);
    if (turns->awaited.value != UINT64_MAX) {
        turns->due = kv_instant_min(turns->due, kv_instant_add(moment.now, LOG_POLL_US));
    }
}

/* ---- Writers ---- */

bool kv_turns_note_request(struct kv_turns *turns, uint64_t turn_named, kv_group_set destinations,
                           kv_instant now)
{
    struct kv_turn *turn = turn_named == 0 ? NULL : find(turns, turn_named & ~WIRE_TURN_COMMITS);
    if (turn == NULL || !is_active(turn)) {
        return false;
    }
    if ((turn_named & WIRE_TURN_COMMITS) != 0 && turn->phase != COMMITTING) {
        turn->phase = COMMITTING;
        turn->index.value = 0;
        turn->destinations = destinations;
        release_writers(turns, turn, now);
        turns->due = (kv_instant){0};
    }
    return true;
}

/* A write under a lock is not held, because that lock stops the transaction anyway. */
static bool could_spoil(const struct wire_command *command, const struct kv_turn *turn)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const kv_slice tag = wire_command_called_tag(command);
    if (tag.size > 0 && turn->holds_calls &&
        meets_range(turn->reads, wire_range_of_prefix(tag, room))) {
        return true;
    }
    if ((!wire_op_is_access(command->op) && !wire_op_is_per_key(command->op)) ||
        command->op == WIRE_OP_MOVE || wire_command_has_token(command)) {
        return false;
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (wire_command_use(command, i) != WIRE_USE_READ &&
            has_key(turn->reads, command->keys[i])) {
            return true;
        }
    }
    for (uint32_t i = 0; i < command->ranges.count; i++) {
        const struct wire_range_step *step = &command->ranges.of[i];
        if (step->use != WIRE_RANGE_GUARD && meets_range(turn->reads, step->range)) {
            return true;
        }
    }
    return false;
}

bool kv_turns_hold(struct kv_turns *turns, const struct wire_command *command,
                   kv_group_set destinations, bool waits, kv_instant now)
{
    for (uint32_t i = 0; i < turns->count; i++) {
        struct kv_turn *turn = turns->line[i];
        /* A writer that goes to all groups of the commit is ordered after it. */
        const bool follows =
            turn->phase == COMMITTING && (turn->destinations.bits & ~destinations.bits) == 0;
        if (turn->holds && !follows && could_spoil(command, turn)) {
            if (waits) {
                stop_writer(turns, turn, now);
            }
            return true;
        }
    }
    return false;
}

void kv_turns_check(const struct kv_turns *turns)
{
    uint32_t holds = 0, stops = 0;
    size_t bytes = 0;
    for (uint32_t i = 0; i < turns->count; i++) {
        const struct kv_turn *turn = turns->line[i];
        for (uint32_t k = 0; is_active(turn) && k < i; k++) {
            /* [TU1] No two transactions that clash have a turn. */
            KV_ASSERT(!is_active(turns->line[k]) || !clash(turn, turns->line[k]));
        }
        holds += turn->holds;
        stops += turn->stops;
        bytes += turn->bytes;
    }
    KV_ASSERT(turns->holds == holds);
    KV_ASSERT(turns->stops == stops);
    KV_ASSERT(turns->bytes == bytes);
}

void kv_turns_close(struct kv_turns *turns)
{
    for (uint32_t i = 0; i < turns->count; i++) {
        kv_free(turns->line[i]);
    }
    kv_free(turns->line);
    kv_buffer_close(&turns->replies);
    *turns = (struct kv_turns){0};
}
