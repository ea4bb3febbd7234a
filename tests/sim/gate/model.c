/* SPDX-License-Identifier: Apache-2.0 */
/* model: see the header. The search uses the visited states of ../search.h, but picks the places
 * for operations in doubt itself, since hardly any two of them have the same effect. */
#include "tests/sim/gate/model.h"

#include <stdarg.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "tests/sim/search.h"

/* Most histories take a few hundred. Beyond this the search gives up, without a verdict. */
#define STATES_MAX 1000000

/* A key without items is absent. */
struct value {
    uint16_t count;
    uint16_t expiry; /* the `first` of its PEXPIRE; 0: it has none */
    uint16_t items[REDIS_MODEL_ITEMS_MAX];
};

struct state {
    struct value keys[MODEL_KEYS];
    struct watches {
        uint32_t unchanged, found_absent; /* as bits */
    } watches[MODEL_KEYS];
};

struct event {
    struct redis_model_operation operation;
    uint64_t asked, answered; /* moments; OS_NEVER: its outcome is unknown */
    uint32_t keys;            /* as bits */
    struct kv_buffer reply;
    bool placed; /* by the search so far, or withdrawn */
};

static struct {
    struct event events[REDIS_MODEL_HISTORY_MAX];
    uint32_t count;
    uint64_t moment;
} history;

const char *redis_model_verb_name(enum redis_model_verb verb)
{
    static const char *const names[] = {
#define X(NAME, form) #NAME,
        REDIS_MODEL_VERBS(X)
#undef X
    };
    return names[verb];
}

const char *redis_model_verb_form(enum redis_model_verb verb)
{
    static const char *const forms[] = {
#define X(NAME, form) form,
        REDIS_MODEL_VERBS(X)
#undef X
    };
    return forms[verb];
}

const char *redis_model_key_name(enum redis_model_key key)
{
    static const char *const names[MODEL_KEYS] = {"queue", "done",  "ranks", "one",
                                                  "two",   "file1", "file2", "file3"};
    return names[key];
}

void redis_model_print(struct kv_buffer *text, const char *format, ...)
{
    const size_t room = 64;
    va_list arguments;
    kv_buffer_reserve(text, room);
    va_start(arguments, format);
    const int size = vsnprintf((char *)text->data + text->size, room, format, arguments);
    va_end(arguments);
    KV_ASSERT(size >= 0 && (size_t)size < room);
    text->size += (size_t)size;
}

/* ---- Commands ---- */

static void insert(struct value *value, uint32_t at, uint32_t item)
{
    KV_ASSERT(value->count < REDIS_MODEL_ITEMS_MAX);
    memmove(value->items + at + 1, value->items + at, (value->count - at) * sizeof *value->items);
    value->items[at] = (uint16_t)item;
    value->count++;
}

static uint32_t take(struct value *value, uint32_t at)
{
    const uint32_t item = value->items[at];
    value->count--;
    memmove(value->items + at, value->items + at + 1, (value->count - at) * sizeof *value->items);
    return item;
}

static uint32_t rank_of(const struct value *sorted, uint32_t item)
{
    uint32_t at = 0;
    while (at < sorted->count && sorted->items[at] < item) {
        at++;
    }
    return at;
}

static void print_all(const struct value *value, struct kv_buffer *reply)
{
    for (uint32_t i = 0; i < value->count; i++) {
        redis_model_print(reply, "e%u ", value->items[i]);
    }
}

static void push(struct value *list, const struct redis_model_command *command,
                 struct kv_buffer *reply)
{
    for (uint32_t i = 0; i < command->count; i++) {
        insert(list, command->verb == VERB_LPUSH ? 0 : list->count, command->first + i);
    }
    redis_model_print(reply, "%u ", list->count);
}

static void pop(struct value *value, const struct redis_model_command *command,
                struct kv_buffer *reply)
{
    for (uint32_t i = 0; i < command->number && value->count > 0; i++) {
        const uint32_t item = take(value, command->verb == VERB_RPOP ? value->count - 1u : 0);
        redis_model_print(reply, command->verb == VERB_ZPOPMIN ? "e%u 0 " : "e%u ", item);
    }
}

static void change_sorted(struct value *sorted, const struct redis_model_command *command,
                          struct kv_buffer *reply)
{
    uint32_t changed = 0;
    for (uint32_t item = command->first; item < command->first + command->count; item++) {
        const uint32_t at = rank_of(sorted, item);
        const bool present = at < sorted->count && sorted->items[at] == item;
        if (command->verb == VERB_ZADD && !present) {
            insert(sorted, at, item);
            changed++;
        } else if (command->verb == VERB_ZREM && present) {
            (void)take(sorted, at);
            changed++;
        }
    }
    redis_model_print(reply, "%u ", changed);
}

static void set(struct value *value, uint16_t item)
{
    value->count = 1;
    value->expiry = 0;
    value->items[0] = item;
}

/* The reply of a command that finds nothing to work on, or else NULL. */
static const char *refusal_of(const struct value *value, const struct redis_model_command *command)
{
    const enum redis_model_verb verb = command->verb;
    if (verb == VERB_LINDEX || verb == VERB_LSET) {
        const char *refusal = verb == VERB_LSET ? "error" : "nil";
        return command->number >= value->count ? refusal : NULL;
    }
    if (value->count > 0) {
        return verb == VERB_SETNX ? "0" : NULL;
    }
    if (verb == VERB_LPOP || verb == VERB_RPOP || verb == VERB_LMOVE || verb == VERB_BLPOP ||
        verb == VERB_GET || verb == VERB_GETDEL) {
        return "nil";
    }
    if (verb == VERB_DEL || verb == VERB_PEXPIRE) {
        return "0";
    }
    if (verb == VERB_COPY) {
        return "OK";
    }
    return verb == VERB_RENAME ? "error" : NULL;
}

static bool answers_with_count(const struct redis_model_command *command)
{
    return command->verb == VERB_SETNX || command->verb == VERB_DEL ||
           command->verb == VERB_PEXPIRE;
}

static void execute(struct state *state, const struct redis_model_command *command,
                    struct kv_buffer *reply)
{
    struct value *value = &state->keys[command->key];
    struct value *other = &state->keys[command->other];
    switch (command->verb) {
    case VERB_LPUSH:
    case VERB_RPUSH:
        push(value, command, reply);
        return;
    case VERB_LPOP:
    case VERB_RPOP:
    case VERB_ZPOPMIN:
        pop(value, command, reply);
        return;
    case VERB_LINDEX:
        redis_model_print(reply, "e%u ", value->items[command->number]);
        return;
    case VERB_LRANGE:
    case VERB_ZRANGE:
    case VERB_GET:
        print_all(value, reply);
        return;
    case VERB_LMOVE:
        redis_model_print(reply, "e%u ", value->items[0]);
        insert(other, other->count, take(value, 0));
        return;
    case VERB_BLPOP:
        redis_model_print(reply, "%s e%u ", redis_model_key_name(command->key), take(value, 0));
        return;
    case VERB_ZADD:
    case VERB_ZREM:
        change_sorted(value, command, reply);
        return;
    case VERB_GETDEL:
        redis_model_print(reply, "e%u ", take(value, 0));
        return;
    case VERB_LSET:
        value->items[command->number] = command->first;
        break;
    case VERB_LTRIM:
        for (uint32_t left = MIN(command->number, value->count); left > 0; left--) {
            (void)take(value, 0);
        }
        break;
    case VERB_RENAME:
        *other = *value;
        value->count = 0;
        break;
    case VERB_SET:
    case VERB_SETNX:
        set(value, command->first);
        break;
    case VERB_DEL:
        value->count = 0;
        break;
    case VERB_PEXPIRE:
        value->expiry = command->first;
        break;
    case VERB_EXPIRY:
        value->count = value->expiry == command->first ? 0 : value->count;
        break;
    case VERB_COPY:
        *other = *value;
        break;
    case VERB_WATCH:
        break;
    }
    redis_model_print(reply, answers_with_count(command) ? "1 " : "OK ");
}

static size_t size_of(const struct value *value)
{
    return offsetof(struct value, items) + value->count * sizeof *value->items;
}

static void apply(struct state *state, const struct redis_model_operation *operation,
                  struct kv_buffer *reply)
{
    kv_buffer_clear(reply);
    for (uint32_t i = 0; i < operation->count; i++) {
        const struct redis_model_command *command = &operation->commands[i];
        const char *refusal = refusal_of(&state->keys[command->key], command);
        if (refusal == NULL) {
            execute(state, command, reply);
        } else {
            redis_model_print(reply, "%s ", refusal);
        }
        for (struct value *value = state->keys; value < state->keys + MODEL_KEYS; value++) {
            value->expiry = value->count == 0 ? 0 : value->expiry;
        }
        if (operation->is_script && refusal != NULL && strcmp(refusal, "nil") == 0) {
            return;
        }
    }
}

/* ---- The history ---- */

static uint32_t add_event(const struct redis_model_operation *operation)
{
    KV_ASSERT(history.count < REDIS_MODEL_HISTORY_MAX);
    struct event *event = &history.events[history.count];
    *event =
        (struct event){.operation = *operation, .asked = ++history.moment, .answered = OS_NEVER};
    for (uint32_t i = 0; i < operation->count; i++) {
        const struct redis_model_command *command = &operation->commands[i];
        event->keys |= 1u << command->key;
        if (strchr(redis_model_verb_form(command->verb), 'o') != NULL) {
            event->keys |= 1u << command->other;
        }
    }
    for (const struct event *earlier = history.events; earlier < event; earlier++) {
        if ((earlier->operation.watch & operation->watch) != 0) {
            event->keys |= earlier->keys;
        }
    }
    return history.count++;
}

uint32_t redis_model_ask(const struct redis_model_operation *operation)
{
    struct kv_buffer text = {0};
    for (uint32_t i = 0; i < operation->count; i++) {
        const struct redis_model_command *command = &operation->commands[i];
        redis_model_print(&text, "; %s %s (%s, %u, %u from e%u)",
                          redis_model_verb_name(command->verb), redis_model_key_name(command->key),
                          redis_model_key_name(command->other), command->number, command->count,
                          command->first);
        if (command->verb == VERB_PEXPIRE) {
            (void)add_event(&(struct redis_model_operation){
                .commands = {{.verb = VERB_EXPIRY, .key = command->key, .first = command->first}},
                .count = 1});
        }
    }
    os_say("asks %u%s%s", history.count, operation->is_script ? " by a script" : "", text.data);
    kv_buffer_close(&text);
    os.result->operations++;
    return add_event(operation);
}

void redis_model_answer(uint32_t number, const char *reply)
{
    os_say("%u is answered: %s", number, reply);
    history.events[number].answered = ++history.moment;
    kv_buffer_append(&history.events[number].reply, reply, strlen(reply));
}

void redis_model_withdraw(uint32_t number)
{
    os_say("%u was not executed", number);
    history.events[number].placed = true;
}

/* ---- The search ---- */

struct search {
    struct search_visits visits;
    const struct event *furthest; /* the latest answer that it has had to explain */
    struct kv_buffer reply;
};

static uint64_t hash_of(const struct state *state)
{
    uint64_t hash = XXH3_64bits(state->watches, sizeof state->watches);
    for (const struct value *value = state->keys; value < state->keys + MODEL_KEYS; value++) {
        hash = XXH3_64bits_withSeed(value, size_of(value), hash);
    }
    return hash;
}

/* Return the unplaced operation that was answered first, or NULL if none has an answer. */
static const struct event *first_answered(void)
{
    const struct event *first = NULL;
    for (const struct event *event = history.events; event < history.events + history.count;
         event++) {
        if (!event->placed && event->answered < (first == NULL ? OS_NEVER : first->answered)) {
            first = event;
        }
    }
    return first;
}

static void copy_state(const struct state *state, struct state *ret)
{
    memcpy(ret->watches, state->watches, sizeof ret->watches);
    for (uint32_t key = 0; key < MODEL_KEYS; key++) {
        memcpy(&ret->keys[key], &state->keys[key], size_of(&state->keys[key]));
    }
}

/* False: the operation is an EXEC that its WATCH forbids. */
static bool follow_watches(const struct redis_model_operation *operation,
                           const struct state *before, struct state *after)
{
    const struct redis_model_command *first = &operation->commands[0];
    if (first->verb == VERB_WATCH) {
        struct watches *watches = &after->watches[first->key];
        *(before->keys[first->key].count > 0 ? &watches->unchanged : &watches->found_absent) |=
            operation->watch;
        return true;
    }
    uint32_t allowed = 0;
    for (uint32_t key = 0; key < MODEL_KEYS; key++) {
        const struct value *old = &before->keys[key];
        struct watches *watches = &after->watches[key];
        allowed |= old->count > 0 ? watches->unchanged : watches->found_absent;
        if (old->count != after->keys[key].count ||
            memcmp(old, &after->keys[key], size_of(old)) != 0) {
            watches->unchanged = 0;
        }
    }
    return (operation->watch & ~allowed) == 0;
}

/* An operation with an unknown outcome is worth placing only where it changes something. */
static bool fits(struct search *search, const struct event *event, const struct state *before,
                 struct state *ret_after)
{
    copy_state(before, ret_after);
    apply(ret_after, &event->operation, &search->reply);
    if (!follow_watches(&event->operation, before, ret_after)) {
        return false;
    }
    if (event->answered == OS_NEVER) {
        return hash_of(ret_after) != hash_of(before);
    }
    return kv_slice_equal(kv_buffer_slice(&search->reply), kv_buffer_slice(&event->reply));
}

/* The keys of an operation, and of those in doubt that could affect it, directly or not. */
static uint32_t keys_around(const struct event *event)
{
    uint32_t keys = event->keys;
    for (uint32_t before = 0; keys != before;) {
        before = keys;
        for (const struct event *other = history.events; other < history.events + history.count;
             other++) {
            if (!other->placed && other->answered == OS_NEVER && (other->keys & keys) != 0 &&
                other->asked < event->answered) {
                keys |= other->keys;
            }
        }
    }
    return keys;
}

/* A point of the search: a state, and a hash of the answered operations that have led to it. */
struct point {
    const struct state *state;
    uint64_t placed;
};

static bool can_finish(struct search *search, struct point point, struct event *next);

static void toggle(struct search *search, struct event *event)
{
    event->placed = !event->placed;
    if (event->answered == OS_NEVER) {
        search_visits_toggle(&search->visits, (uint32_t)(event - history.events));
    }
}

/* Return whether an order can continue with this operation. `next` is as for can_finish. */
static bool can_place(struct search *search, struct point point, struct event *event,
                      struct event *next)
{
    struct state *after = kv_alloc(sizeof *after);
    bool found = fits(search, event, point.state, after);
    if (found) {
        if (event->answered != OS_NEVER) {
            point.placed ^= XXH3_64bits(&event->asked, sizeof event->asked);
        }
        toggle(search, event);
        found = can_finish(search, (struct point){after, point.placed}, next);
        toggle(search, event);
    }
    kv_free(after);
    return found;
}

/* An operation in doubt has no deadline, so it can always be put off until just before one that it
 * affects. Only such places are tried. */
static bool can_place_after_doubt(struct search *search, struct point point, struct event *next,
                                  uint64_t until)
{
    const uint32_t keys = keys_around(next);
    for (struct event *event = history.events; event < history.events + history.count; event++) {
        if (!event->placed && event->answered == OS_NEVER && event->asked < until &&
            (event->keys & keys) != 0 && can_place(search, point, event, next)) {
            return true;
        }
    }
    return false;
}

/* Unless `next` is NULL, only operations in doubt may come before it. */
static bool can_finish(struct search *search, struct point point, struct event *next)
{
    const struct event *due = first_answered();
    if (due == NULL) {
        return true;
    }
    if (search->furthest == NULL || due->answered > search->furthest->answered) {
        search->furthest = due;
    }
    const uint64_t hash = (point.placed ^ hash_of(point.state)) + (next == NULL ? 0 : next->asked);
    if (search->visits.count == STATES_MAX || !search_visits_add(&search->visits, hash)) {
        return false;
    }
    if (next != NULL) {
        return can_place(search, point, next, NULL) ||
               can_place_after_doubt(search, point, next, due->answered);
    }
    for (int with_doubts = 0; with_doubts <= 1; with_doubts++) {
        for (struct event *event = history.events;
             event < history.events + history.count && event->asked < due->answered; event++) {
            if (!event->placed && event->answered != OS_NEVER &&
                (with_doubts ? can_place_after_doubt(search, point, event, due->answered)
                             : can_place(search, point, event, NULL))) {
                return true;
            }
        }
    }
    return false;
}

void redis_model_check(void)
{
    static const struct state empty;
    struct search search = {0};
    search_visits_init(&search.visits, history.count);
    const bool found = can_finish(&search, (struct point){&empty, 0}, NULL);
    const bool decided = found || search.visits.count < STATES_MAX;
    sim_report_verdict(&os.result->report, SIM_JUDGE_REDIS, decided);
    if (decided && !found) {
        const struct event *event = search.furthest;
        os_fail("redis", "no order explains the reply to operation %u, %s: %.*s",
                (unsigned)(event - history.events),
                redis_model_verb_name(event->operation.commands[0].verb), (int)event->reply.size,
                (const char *)event->reply.data);
    }
    if (found) {
        os_count(COUNT_GATE_ORDERED);
    }
    os_trace("the search %s after %u states", found ? "finds an order" : "gives up",
             search.visits.count);
    search_visits_close(&search.visits);
    kv_buffer_close(&search.reply);
}
