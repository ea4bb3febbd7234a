/* SPDX-License-Identifier: Apache-2.0 */
/* client_consult: see the header. */
#include "client/core/client_consult.h"

#include <stdlib.h>
#include <sys/param.h>

#include "client/core/client_internal.h"

/* This many commands may ask after each new place. A key at its home has no entry in the cache, so
 * a client that knows all placed keys would otherwise ask for ever. */
#define CREDIT_AFTER_NEWS 32

/* One question names at most this many keys. Every cluster accepts that. */
#define QUESTION_KEYS_MAX KV_BATCH_KEYS_MAX

/* Commands wait for the answer for this time and these round trips, but none for more than this
 * part of the time that it has left. */
#define HOLD_US          50000
#define HOLD_ROUND_TRIPS 4
#define HOLD_PART        4

/* After a question in vain the client rests, so that a slow oracle delays few commands. */
#define REST_US 1000000

/* An unanswered question goes on for this long, to find a replica that answers. */
#define QUESTION_US 10000000

struct question {
    uint32_t count;
    kv_slice keys[QUESTION_KEYS_MAX]; /* borrowed from the operations */
    bool is_in_flight[QUESTION_KEYS_MAX];
};

void client_consult_on_placed(struct client *client)
{
    client->consult.credit = MAX(client->consult.credit, 1);
}

void client_consult_on_news(struct client *client)
{
    client->consult.credit = CREDIT_AFTER_NEWS;
}

static int compare_keys(const void *left, const void *right)
{
    return kv_slice_compare(*(const kv_slice *)left, *(const kv_slice *)right);
}

static bool wants_to_ask(const struct client_operation *operation)
{
    return operation->guesses && !operation->consulted;
}

/* Collect the unknown keys of the waiting commands, sorted and without repetitions. */
static void collect_keys(struct client *client, struct question *question)
{
    struct client_operation *operation;
    uint32_t count = 0;
    TAILQ_FOREACH(operation, &client->waiting_session, link)
    {
        if (!wants_to_ask(operation)) {
            continue;
        }
        const struct wire_command *command =
            client_decode(client, kv_buffer_slice(&operation->command));
        if (count > 0 && count + command->key_count > QUESTION_KEYS_MAX) {
            break;
        }
        operation->consulted = true;
        client->consult.credit -= client->consult.credit > 0;
        for (uint32_t i = 0; i < command->key_count && count < QUESTION_KEYS_MAX; i++) {
            struct client_place known;
            if (!client_places_look(&client->places, command->keys[i], &known)) {
                question->keys[count++] = command->keys[i];
            }
        }
    }
    qsort(question->keys, count, sizeof question->keys[0], compare_keys);
    question->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (i + 1 == count || !kv_slice_equal(question->keys[i], question->keys[i + 1])) {
            question->is_in_flight[question->count] = false;
            question->keys[question->count++] = question->keys[i];
        }
    }
}

/* A write that is on its way to a key's home would be overtaken by one that knows the owner. Its
 * own answer will name the place. */
static void mark_keys_in_flight(struct client *client, struct question *question)
{
    for (uint32_t i = 0; i < client->pool_end && question->count > 0; i++) {
        const struct client_operation *operation = client->pool[i];
        if (operation->state != CLIENT_OPERATION_SENT || operation->session == NULL) {
            continue;
        }
        const struct wire_command *command =
            client_decode(client, kv_buffer_slice(&operation->command));
        for (uint32_t k = 0; k < command->key_count; k++) {
            const kv_slice *found = bsearch(&command->keys[k], question->keys, question->count,
                                            sizeof question->keys[0], compare_keys);
            if (found != NULL) {
                question->is_in_flight[found - question->keys] = true;
            }
        }
    }
}

static void limit_hold(struct client *client, const struct client_operation *operation)
{
    const uint64_t left_us = operation->deadline.us - MIN(operation->deadline.us, client->now.us);
    client->consult.holds_until = kv_instant_min(client->consult.holds_until,
                                                 kv_instant_add(client->now, left_us / HOLD_PART));
}

/* Send the WHERE in client->command as a stale read, which needs neither a leader nor a quorum. */
static void send_question(struct client *client)
{
    /* [C7] At most one question. */
    KV_ASSERT(client->consult.question == NULL && client->consult.holds_until.us == 0);
    struct client_operation *operation = client_acquire(client, CLIENT_ROLE_CONSULT);
    wire_command_encode(client->command, &operation->command);
    operation->op = WIRE_OP_WHERE;
    operation->read_only = true;
    operation->stale_ok = true;
    operation->deadline = kv_instant_add(client->now, QUESTION_US);
    client->counters.places_asked++;
    client->consult.question = operation;
    client->consult.holds_until =
        kv_instant_add(client->now, HOLD_US + HOLD_ROUND_TRIPS * client->round_trip_us);
    client_route_alone(operation, KV_GROUP_ORACLE);
    client_start(client, operation);
    TAILQ_FOREACH(operation, &client->waiting_session, link)
    {
        limit_hold(client, operation);
    }
}

static void maybe_ask(struct client *client)
{
    struct question *question = kv_alloc(sizeof *question);
    struct wire_command *where = client->command;
    collect_keys(client, question);
    mark_keys_in_flight(client, question);
    wire_command_begin(where, WIRE_OP_WHERE);
    wire_command_reserve(where, question->count);
    for (uint32_t i = 0; i < question->count; i++) {
        if (!question->is_in_flight[i]) {
            where->keys[where->key_count++] = question->keys[i];
        }
    }
    kv_free(question);
    if (where->key_count > 0) {
        send_question(client);
    }
}

/* A replica may lag, so only a place with a version counts: it cannot replace a newer one. */
static bool learn_places(struct client *client)
{
    const struct wire_answer *answer = client->answer;
    const struct wire_command *where =
        client_decode(client, kv_buffer_slice(&client->consult.question->command));
    bool has_news = false;
    for (uint32_t i = 0; i < answer->place_count; i++) {
        const struct wire_place *place = &answer->places[i];
        if (place->key < where->key_count && place->version.clock.value != 0 &&
            place->group.value != 0 && place->group.value <= client->partitions &&
            client_places_hear(&client->places, where->keys[place->key],
                               (struct client_place){place->group, place->version})) {
            has_news = true;
        }
    }
    return has_news;
}

/* Return whether a command is on its way to a partition that one of its keys is known to have left.
 * A later one with the right place would overtake it. */
static bool has_misled_command(struct client *client)
{
    for (uint32_t i = 0; i < client->pool_end; i++) {
        const struct client_operation *operation = client->pool[i];
        if (operation->state != CLIENT_OPERATION_SENT || operation->session == NULL ||
            operation->role != CLIENT_ROLE_USER || operation->exec ||
            !wire_op_is_access(operation->op)) {
            continue;
        }
        const struct wire_command *command = client_decode(client, client_body_of(operation));
        for (uint32_t k = 0; k < command->key_count; k++) {
            const kv_group_id named = wire_command_owner(command, k, operation->destinations);
            struct client_place known;
            if (client_places_look(&client->places, command->keys[k], &known) &&
                !kv_group_equal(known.group, named)) {
                return true;
            }
        }
    }
    return false;
}

/* Each operation goes to the end of the list in turn, which keeps their order. Those that did not
 * ask are routed again too, because they may share a key with one that did. */
static void route_again(struct client *client, bool has_news)
{
    struct client_operation *operation;
    uint32_t count = 0;
    TAILQ_FOREACH(operation, &client->waiting_session, link)
    {
        count++;
    }
    client->consult.is_routing = true;
    for (; count > 0; count--) {
        operation = TAILQ_FIRST(&client->waiting_session);
        if (operation->role != CLIENT_ROLE_USER) {
            client_wait(operation, &client->waiting_session);
            continue;
        }
        /* An MGET that was to be ordered for a wrong guess can still do without the log. This
         * ends, because each time the client has learned a place. */
        operation->gathered = operation->gathered && !(has_news && operation->guesses);
        client_attempt(client, operation);
    }
    client->consult.is_routing = false;
}

/* Every wait ends here. The commands are routed again even without news, because other answers may
 * have brought some, which only the later commands would otherwise use. */
static void end_wait(struct client *client, bool has_answer)
{
    /* [C7] Commands wait only for a question under way. */
    KV_ASSERT(client->consult.question != NULL && !client->consult.is_routing);
    /* After the wait, commands may be on their way to the homes of these keys. */
    const bool is_usable = client->consult.holds_until.us != 0 && !has_misled_command(client);
    const bool has_news = has_answer && is_usable && learn_places(client);
    client->consult.holds_until = (kv_instant){0};
    if (has_news) {
        client_consult_on_news(client);
    }
    if (is_usable) {
        route_again(client, has_news);
    }
}

static void end_question(struct client *client, bool has_answer)
{
    end_wait(client, has_answer);
    client_release(client, client->consult.question);
    client_pump(client);
}

bool client_consult_holds(struct client *client)
{
    struct client_consult *consult = &client->consult;
    if (consult->is_routing) {
        return true;
    }
    if (consult->credit > 0 && consult->question == NULL &&
        wants_to_ask(TAILQ_FIRST(&client->waiting_session)) &&
        kv_instant_reached(consult->rests_until, client->now)) {
        maybe_ask(client);
    }
    if (consult->holds_until.us == 0) {
        return false;
    }
    limit_hold(client, TAILQ_LAST(&client->waiting_session, client_operation_list));
    if (kv_instant_reached(consult->holds_until, client->now)) {
        consult->rests_until = kv_instant_add(client->now, REST_US);
        end_wait(client, /* has_answer */ false);
        client_pump(client);
        return true; /* The caller's first command may have gone. */
    }
    client_wake_at(client, consult->holds_until);
    return true;
}

void client_consult_on_answer(struct client *client)
{
    end_question(client, /* has_answer */ true);
}

void client_consult_on_refusal(struct client *client)
{
    end_question(client, /* has_answer */ false);
}

void client_consult_give_up(struct client *client)
{
    client->consult.rests_until = kv_instant_add(client->now, REST_US);
    if (client->consult.question != NULL) {
        end_question(client, /* has_answer */ false);
    }
}
