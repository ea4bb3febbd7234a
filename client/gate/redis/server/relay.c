/* SPDX-License-Identifier: Apache-2.0 */
/* relay: see the header. Relays are tasks in the queue of the gateway's own account, which keeps
 * their order, and puts many into one write. */
#include "client/gate/redis/server/relay.h"

#include "client/gate/redis/commands/messages.h"
#include "client/gate/redis/server/server_internal.h"
#include "multicast/base/assert.h"

#define NO_WRITER   "NOPERM publishing requires the writer role"
#define TOO_LARGE   "ERR the messages of one command or transaction can have at most 1 MiB"
#define UNCONFIRMED "TRYAGAIN not executed: the cluster has not confirmed this user's permissions"

/* Return why the user may not publish to the channel, or NULL. */
static const char *refusal_of(struct gate_account *account, kv_slice channel)
{
    if (gate_account_is_reader(account)) {
        return NO_WRITER;
    }
    return gate_account_has_channel(account, channel) ? NULL : SERVER_NO_CHANNEL;
}

static bool is_relayed(const struct redis_call *call)
{
    return call->command != NULL && call->command->keys == REDIS_KEYS_MESSAGES &&
           redis_key_count(call) == 0;
}

bool server_relay_admit(const struct server_connection *connection, struct redis_call *publish)
{
    struct gate_account *account = connection->tenant->account;
    if (gate_account_reads_messages(account)) {
        return true;
    }
    const char *refusal = refusal_of(account, publish->words[1]);
    if (refusal != NULL) {
        redis_error(&publish->reply, "%s", refusal);
    }
    publish->key_count = 0;
    return refusal == NULL;
}

/* Gather the messages of the task's own calls up to `end`, so that those of scripts keep their
 * place among them. */
static void gather(struct gate_task *task, const struct redis_call *end)
{
    for (const struct redis_call *call = task->messages.size == 0 ? task->calls : task->ungathered;
         call != end; call = call->next) {
        if (is_relayed(call)) {
            redis_message_pack(&task->messages, redis_message_of(call));
        }
    }
    task->ungathered = end;
}

bool server_relay_take(struct gate_task *task, const struct redis_call *script,
                       struct redis_call *publish)
{
    const struct server_connection *connection = task->owner;
    if (gate_account_reads_messages(connection->tenant->account)) {
        return false;
    }
    if (!server_relay_admit(connection, publish)) {
        return true;
    }
    gather(task, script);
    const size_t size = task->messages.size;
    redis_message_pack(&task->messages, redis_message_of(publish));
    if (task->messages.size > KV_VALUE_BYTES_MAX) {
        task->messages.size = size;
        redis_error(&publish->reply, TOO_LARGE);
    } else {
        redis_integer(&publish->reply, server_channels_count(connection->server, publish));
    }
    return true;
}

/* The task's writes stand, so only its PUBLISH commands get the error. A script has its reply
 * already, and a client that got an error instead would run it again. */
static void fail(struct gate_task *task, const struct redis_reply *error)
{
    struct server *server = ((struct server_connection *)task->owner)->server;
    for (struct redis_call *call = task->calls; call != NULL; call = call->next) {
        if (is_relayed(call)) {
            kv_buffer_clear(&call->reply.bytes);
            kv_buffer_append(&call->reply.bytes, error->bytes.data, error->bytes.size);
        }
    }
    if (task->scripts) {
        gate_log_limit(&server->lost_logged_us,
                       "a script of a user with prefixes has run, but its messages may be lost: "
                       "the cluster did not take them, or the user's permissions have changed");
    }
}

/* [RL1] Return why the task's messages are not relayed, or NULL. If the nodes have just taken its
 * commit, they have confirmed the login. */
static const char *refusal_of_task(const struct gate_task *task, struct gate_account *account)
{
    kv_slice rest = kv_buffer_slice(&task->messages);
    struct redis_message message;
    const char *refusal = NULL;
    if (rest.size > KV_VALUE_BYTES_MAX) {
        return TOO_LARGE;
    }
    if (task->written_at == 0 && !gate_account_is_valid(account)) {
        return GATE_NO_AUTH;
    }
    if (task->written_at == 0 && !gate_account_is_fresh(account)) {
        return UNCONFIRMED;
    }
    while (refusal == NULL && redis_message_take(&rest, &message)) {
        refusal = refusal_of(account, message.channel);
    }
    return refusal;
}

static struct gate_task *relay_of(struct gate_task *task)
{
    uint32_t size = (uint32_t)task->messages.size;
    const struct redis_reader reader = {.bytes = task->messages,
                                        .sizes = {.data = (uint8_t *)&size, .size = sizeof size}};
    struct gate_task *relay = kv_alloc(sizeof *relay);
    *relay =
        (struct gate_task){.owner = task->owner, .calls = redis_call_new(&reader), .relayed = task};
    relay->calls->command = &redis_relay_command;
    const bool bound = redis_call_bind(relay->calls, /* database */ 0);
    KV_ASSERT(bound);
    gate_task_survey(relay);
    return relay;
}

static void begin(struct server_connection *connection, struct gate_task *task)
{
    struct server *server = connection->server;
    struct server_tenant *own = server_tenant_of(server, server->gate->own);
    const char *refusal = refusal_of_task(task, connection->tenant->account);
    if (refusal == NULL && !server_tenant_open(own)) {
        refusal = "TRYAGAIN not executed: the gateway could not open a client";
    }
    if (refusal != NULL) {
        struct redis_reply error = {0};
        redis_error(&error, "%s", refusal);
        fail(task, &error);
        kv_buffer_close(&error.bytes);
    } else {
        task->done = false;
        task->begun_us = kv_now_us();
        server->publishing_count++;
        gate_queue_add(own->queue, relay_of(task));
    }
    kv_buffer_close(&task->messages);
}

void server_relay_advance(struct server_connection *connection)
{
    struct gate_task *task;
    while ((task = connection->unrelayed) != NULL && task->done) {
        /* [RL2] Messages are relayed once, in order. */
        connection->unrelayed = STAILQ_NEXT(task, in_owner);
        if (task->instead.bytes.size > 0) {
            continue;
        }
        gather(task, /* end */ NULL);
        if (task->messages.size > 0) {
            begin(connection, task);
        }
    }
}

void server_relay_on_done(struct gate_task *relay)
{
    struct gate_task *task = relay->relayed;
    struct server *server = ((struct server_connection *)task->owner)->server;
    if (relay->instead.bytes.size > 0) {
        fail(task, &relay->instead);
    }
    task->written_at = relay->written_at;
    server_channels_await(server, task);
    gate_task_destroy(&relay);
}
