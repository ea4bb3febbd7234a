/* SPDX-License-Identifier: Apache-2.0 */
/* mix_model: see the header. */
#include "tests/sim/node/mix_model.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/base/assert.h"

/* Most rounds take fewer than a hundred states. */
#define STATES_MAX (1u << 18)

bool mix_kind_writes(enum mix_kind kind)
{
    static const bool writing[] = {
#define X(NAME, code, writes) writes,
        MIX_KIND_MAP(X)
#undef X
    };
    return writing[kind];
}

const char *mix_kind_name(enum mix_kind kind)
{
    static const char *const names[] = {
#define X(NAME, code, writes) #NAME,
        MIX_KIND_MAP(X)
#undef X
    };
    return names[kind];
}

static unsigned keys_of(const struct mix_step *step)
{
    return step->to != 0 ? (1u << step->to) - (1u << step->key) : 1u << step->key;
}

unsigned mix_keys_named(const struct mix_operation *operation)
{
    unsigned keys = 0;
    for (uint32_t i = 0; i < operation->step_count; i++) {
        keys |= keys_of(&operation->steps[i]);
    }
    return keys;
}

unsigned mix_keys_written(const struct mix_operation *operation)
{
    unsigned keys = 0;
    for (uint32_t i = 0; i < operation->step_count; i++) {
        keys |= mix_kind_writes(operation->steps[i].kind) ? keys_of(&operation->steps[i]) : 0;
    }
    return keys;
}

/* ---- One operation ---- */

struct execution {
    const struct mix_operation *operation;
    struct mix_state state;
    unsigned hidden;  /* keys that are stored, but have expired for this operation */
    bool is_possible; /* No answer and no rule has been contradicted. */
};

static void require(struct execution *execution, bool holds)
{
    execution->is_possible = execution->is_possible && holds;
}

static bool has_passed(const struct mix_operation *operation, int64_t end_ms)
{
    const int64_t now_ms =
        operation->time_ms != 0 ? operation->time_ms : operation->began_ms - MIX_SLACK_MS;
    return end_ms != 0 && end_ms <= now_ms;
}

/* [MX4] A key near its end may be seen or not. */
static bool may_have_ended(const struct mix_round *round, const struct mix_operation *operation,
                           const struct mix_key *key)
{
    if (key->is_leased) {
        return round->lease_closing != 0 && round->lease_closing < operation->ended;
    }
    return key->end_ms != 0 && operation->time_ms == 0 &&
           key->end_ms <= operation->ended_ms + MIX_SLACK_MS;
}

static struct mix_key shown(const struct execution *execution, uint32_t key)
{
    const struct mix_key *stored = &execution->state.keys[key];
    const bool is_gone =
        (execution->hidden >> key & 1) != 0 || has_passed(execution->operation, stored->end_ms);
    return is_gone ? (struct mix_key){0} : *stored;
}

static void store(struct execution *execution, uint32_t key, struct mix_key next)
{
    struct mix_key *stored = &execution->state.keys[key];
    const uint64_t timestamp = execution->operation->timestamp;
    require(execution, timestamp == 0 || timestamp >= stored->timestamp); /* [MX2] stamps rise */
    next.former_version = stored->version != 0 ? stored->version : stored->former_version;
    next.version = 0;
    next.was_missed = false;
    next.timestamp = timestamp != 0 ? timestamp : stored->timestamp;
    next.holders = stored->holders;
    *stored = next;
    execution->hidden &= ~(1u << key);
}

/* `kept` has the lifetime for an operation without one of its own. */
static void set_value(struct execution *execution, uint32_t key, int64_t value, struct mix_key kept)
{
    const struct mix_operation *operation = execution->operation;
    if (operation->binds) {
        kept = (struct mix_key){.is_leased = true};
    } else if (operation->ttl_ms != 0) {
        kept = (struct mix_key){.end_ms = operation->time_ms + operation->ttl_ms};
    }
    kept.value = value;
    store(execution, key, kept);
}

static void answer(struct execution *execution, const struct mix_step *step, int64_t expected)
{
    require(execution, !step->has_answer || step->answer == expected);
}

/* A version is unknown until somebody sees it. It must then be a new one, and stay. */
static void stat_key(struct execution *execution, const struct mix_step *step)
{
    struct mix_key *stored = &execution->state.keys[step->key];
    const struct mix_key key = shown(execution, step->key);
    if (!step->has_answer) {
        return;
    }
    if (key.value != 0 && key.version == 0) {
        require(execution, step->answer != 0 && step->answer != key.former_version);
        stored->version = step->answer;
    }
    require(execution, step->answer == shown(execution, step->key).version);
    require(execution, step->end_ms == key.end_ms);
}

static void read_ttl(struct execution *execution, const struct mix_step *step)
{
    const struct mix_operation *operation = execution->operation;
    const struct mix_key key = shown(execution, step->key);
    if (key.end_ms == 0) {
        answer(execution, step,
               key.value == 0  ? MIX_TTL_ABSENT
               : key.is_leased ? MIX_TTL_LEASE
                               : MIX_TTL_NONE);
        return;
    }
    const int64_t now_ms = key.end_ms - step->answer;
    require(execution, step->answer >= 0 && now_ms >= operation->began_ms - MIX_SLACK_MS &&
                           now_ms <= operation->ended_ms + MIX_SLACK_MS);
}

static void pass_over_range(struct execution *execution, const struct mix_step *step)
{
    int64_t count = 0;
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        if ((keys_of(step) >> key & 1) != 0 && shown(execution, key).value != 0) {
            count++;
            if (step->kind != MIX_COUNT) {
                store(execution, key, (struct mix_key){0});
            }
        }
    }
    answer(execution, step, count);
}

static int compare_as_text(int64_t a, int64_t b)
{
    char texts[2][sizeof "-9223372036854775808"];
    (void)snprintf(texts[0], sizeof texts[0], "%" PRId64, a);
    (void)snprintf(texts[1], sizeof texts[1], "%" PRId64, b);
    return strcmp(texts[0], texts[1]);
}

static bool holds(const struct mix_step *guard, struct mix_key key)
{
    const bool outcomes[] = {
        [MIX_EXISTS] = key.value != 0,
        [MIX_ABSENT] = key.value == 0,
        [MIX_EQ] = key.value == guard->value,
        [MIX_NE] = key.value != guard->value,
        [MIX_LT] = key.value != 0 && compare_as_text(key.value, guard->value) < 0,
        [MIX_GT] = key.value != 0 && compare_as_text(key.value, guard->value) > 0,
        [MIX_AT_LEAST] = key.value >= guard->value,
        [MIX_AT_MOST] = key.value <= guard->value,
        [MIX_VERSION] = guard->value == 0 ? key.value == 0 : key.version == guard->value};
    return outcomes[guard->kind];
}

static kv_status set_lifetime(struct execution *execution, const struct mix_step *step)
{
    struct mix_key key = {.value = shown(execution, step->key).value};
    if (key.value == 0) {
        return KV_NOT_FOUND;
    }
    key.is_leased = step->kind == MIX_LEASE;
    key.end_ms = step->kind == MIX_END    ? step->value
                 : step->kind == MIX_LAST ? execution->operation->time_ms + step->value
                                          : 0;
    store(execution, step->key, key);
    return KV_OK;
}

static kv_status put_if(struct execution *execution, const struct mix_step *step)
{
    const int64_t value = shown(execution, step->key).value;
    if (value != step->expected) {
        answer(execution, step, value);
        return step->expected == 0 ? KV_EXISTS : value == 0 ? KV_NOT_FOUND : KV_MISMATCH;
    }
    set_value(execution, step->key, step->value, (struct mix_key){0});
    return KV_OK;
}

static void change_lock(struct execution *execution, const struct mix_step *step)
{
    int32_t *holders = &execution->state.keys[step->key].holders;
    require(execution,
            step->kind == MIX_UNLOCK || *holders == 0 || (step->kind == MIX_SHARE && *holders > 0));
    *holders += step->kind == MIX_SHARE || *holders < 0 ? 1 : -1;
}

static kv_status run_step(struct execution *execution, const struct mix_step *step)
{
    const struct mix_key key = shown(execution, step->key);
    switch (step->kind) {
    case MIX_GET:
        answer(execution, step, key.value);
        break;
    case MIX_STAT:
        stat_key(execution, step);
        break;
    case MIX_TTL:
        read_ttl(execution, step);
        break;
    case MIX_LEFT:
        answer(execution, step, key.end_ms == 0 ? 0 : key.end_ms - execution->operation->time_ms);
        break;
    case MIX_COUNT:
    case MIX_DELETE:
    case MIX_DELETE_RANGE:
        pass_over_range(execution, step);
        break;
    case MIX_PUT:
        set_value(execution, step->key, step->value, (struct mix_key){0});
        break;
    case MIX_PUT_IF_ABSENT:
    case MIX_CAS:
        return put_if(execution, step);
    case MIX_INCR:
        answer(execution, step, key.value + step->value);
        set_value(execution, step->key, key.value + step->value, key);
        break;
    case MIX_APPEND: /* The value is one digit. */
        set_value(execution, step->key, key.value * 10 + step->value, key);
        break;
    case MIX_REPLACE:
        set_value(execution, step->key, step->value, key);
        break;
    case MIX_END:
    case MIX_LAST:
    case MIX_LEASE:
        return set_lifetime(execution, step);
    case MIX_LOCK:
    case MIX_SHARE:
    case MIX_UNLOCK:
        change_lock(execution, step);
        break;
    case MIX_EXISTS:
    case MIX_ABSENT:
    case MIX_EQ:
    case MIX_NE:
    case MIX_LT:
    case MIX_GT:
    case MIX_AT_LEAST:
    case MIX_AT_MOST:
    case MIX_VERSION:
        KV_UNREACHABLE();
    }
    return KV_OK;
}

/* [MX3] Nobody else reads a key under an exclusive lock, or writes one under any lock. */
static bool meets_lock(const struct execution *execution, const struct mix_step *step)
{
    bool meets = false;
    for (uint32_t key = 0; key < MIX_KEYS && !execution->operation->passes_locks; key++) {
        const int32_t holders = execution->state.keys[key].holders;
        meets = meets || ((keys_of(step) >> key & 1) != 0 &&
                          (holders < 0 || (holders > 0 && mix_kind_writes(step->kind))));
    }
    return meets;
}

static void execute(struct execution *execution)
{
    const struct mix_operation *operation = execution->operation;
    const struct mix_step *end = operation->steps + operation->step_count;
    const struct mix_state before = execution->state;
    enum mix_part branch = MIX_THEN;
    kv_status status = KV_OK;
    for (const struct mix_step *step = operation->steps; step < end; step++) {
        if (step->part == MIX_GUARDS) {
            require(execution, !meets_lock(execution, step));
            branch = holds(step, shown(execution, step->key)) ? branch : MIX_ELSE;
        }
    }
    for (const struct mix_step *step = operation->steps; step < end && status == KV_OK; step++) {
        if (step->part == branch) {
            require(execution, !meets_lock(execution, step));
            status = run_step(execution, step);
        }
    }
    require(execution,
            status == operation->status && (status != KV_OK || branch == operation->branch));
    if (status != KV_OK) {
        execution->state = before;
    }
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        struct mix_key *stored = &execution->state.keys[key];
        stored->was_missed |= (execution->hidden >> key & 1) != 0 && stored->end_ms != 0;
    }
}

/* ---- The search ---- */

struct search {
    const struct mix_round *round;
    uint64_t all, predecessors[MIX_OPERATIONS_MAX];
    struct search_visits visits;
    struct search_result result;
    int most_done;
    struct mix_state last;
};

static unsigned surely_written(const struct mix_operation *operation)
{
    unsigned keys = 0;
    for (uint32_t i = 0; i < operation->step_count && operation->status == KV_OK; i++) {
        const struct mix_step *step = &operation->steps[i];
        const bool sets = mix_kind_writes(step->kind) && step->kind != MIX_DELETE && step->to == 0;
        keys |= sets && step->part == operation->branch ? keys_of(step) : 0;
    }
    return keys;
}

/* Return the operations that must come before this one. [MX1, MX2] */
static uint64_t predecessors(const struct mix_round *round, const struct mix_operation *operation)
{
    uint64_t set = operation->after;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct mix_operation *other = &round->operations[i];
        const bool writes_earlier = other->timestamp != 0 &&
                                    other->timestamp < operation->timestamp &&
                                    (surely_written(other) & surely_written(operation)) != 0;
        set |= (uint64_t)(other->ended < operation->began || writes_earlier) << i;
    }
    return set;
}

static unsigned doubtful_keys(const struct search *search, const struct mix_operation *operation,
                              const struct mix_state *state)
{
    unsigned keys = 0;
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        keys |= (unsigned)may_have_ended(search->round, operation, &state->keys[key]) << key;
    }
    return keys & mix_keys_named(operation);
}

/* [MX4] A key cannot be seen after it has been missed, or beside a missed key with a later date.
 * But a listing may come from views, each of which has its own partition's time. */
static bool hides_by_date(const struct mix_operation *operation, const struct mix_state *state,
                          unsigned doubtful, unsigned hidden)
{
    int64_t latest_ms = 0;
    for (uint32_t key = 0; key < MIX_KEYS && !operation->passes_locks; key++) {
        latest_ms = (hidden >> key & 1) != 0 ? MAX(latest_ms, state->keys[key].end_ms) : latest_ms;
    }
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        const struct mix_key *shown_key = &state->keys[key];
        if (((doubtful & ~hidden) >> key & 1) != 0 && shown_key->end_ms != 0 &&
            (shown_key->end_ms <= latest_ms || shown_key->was_missed)) {
            return false;
        }
    }
    return true;
}

static bool can_finish(struct search *search, uint64_t done, const struct mix_state *state)
{
    const uint64_t left = search->all & ~done;
    if (left == 0) {
        search->last = *state;
        return true;
    }
    if (search->visits.count == STATES_MAX ||
        !search_visits_add(&search->visits, XXH3_64bits_withSeed(state, sizeof *state, done))) {
        return false;
    }
    for (uint32_t number = 0; number < search->round->count; number++) {
        const struct mix_operation *operation = &search->round->operations[number];
        if ((left >> number & 1) == 0 || (search->predecessors[number] & left) != 0) {
            continue;
        }
        const unsigned doubtful = doubtful_keys(search, operation, state);
        unsigned hidden = 0;
        do { /* over the subsets of the doubtful keys */
            struct execution execution = {operation, *state, hidden,
                                          hides_by_date(operation, state, doubtful, hidden)};
            execute(&execution);
            if (execution.is_possible &&
                can_finish(search, done | UINT64_C(1) << number, &execution.state)) {
                return true;
            }
            if (execution.is_possible && memcmp(&execution.state, state, sizeof *state) == 0 &&
                mix_keys_written(operation) == 0) {
                return false; /* A read that fits now is never needed later instead. */
            }
            hidden = (hidden - doubtful) & doubtful;
        } while (hidden != 0);
        if (__builtin_popcountll(done) > search->most_done) {
            search->most_done = __builtin_popcountll(done);
            search->result.unexplained = number;
        }
    }
    return false;
}

struct search_result mix_search(const struct mix_round *round, struct mix_state *state)
{
    struct search search = {.round = round, .most_done = -1};
    for (uint32_t number = 0; number < round->count; number++) {
        search.all |= (uint64_t)!round->operations[number].is_void << number;
        search.predecessors[number] = predecessors(round, &round->operations[number]);
    }
    search_visits_init(&search.visits, /* doubts_max */ 0);
    const bool is_found = can_finish(&search, /* done */ 0, state);
    search.result.states = search.visits.count;
    search.result.verdict = is_found                            ? SEARCH_FOUND
                            : search.visits.count == STATES_MAX ? SEARCH_GAVE_UP
                                                                : SEARCH_IMPOSSIBLE;
    search_visits_close(&search.visits);
    for (uint32_t key = 0; key < MIX_KEYS && is_found; key++) {
        state->keys[key] = search.last.keys[key];
        state->keys[key].was_missed = false; /* Another order may explain the round without that. */
    }
    return search.result;
}
