/* SPDX-License-Identifier: Apache-2.0 */
/* pubsub: PUBSUB, over all gateways. Each gateway that has subscribers keeps a list of their
 * subscriptions in a key of its own, which expires soon after the gateway has gone. PUBSUB reads
 * the lists of the others, and adds this gateway's subscriptions as they are. [gate.md, R37]
 *
 * A list is MessagePack: for each name whether it is a pattern, the name, and its subscribers. */
#include <stdlib.h>
#include <string.h>

#include "client/format/operation.h"
#include "client/gate/redis/commands/pattern.h"
#include "client/gate/redis/server/server_internal.h"
#include "client/lib/kv_cursor.h"
#include "multicast/wire/packer.h"

#define LIST_LAST_MS 10000
#define RENEW_S      3

/* The pause between two writes of the list. It grows with each subscription, which takes time to
 * list. */
#define PAUSE_S          0.02
#define PAUSE_PER_NAME_S 0.00002

#define LISTED_BYTES_MAX (KV_VALUE_BYTES_MAX - 2 * REDIS_PATTERN_BYTES_MAX)
#define READ_BYTES_MAX   (64 * 1024 * 1024)

struct name {
    bool pattern;
    kv_slice name;
    uint64_t count;
};

struct server_pubsub {
    struct server *server;
    uint8_t key[sizeof REDIS_OWN_PREFIX + sizeof(uint64_t)];
    bool changed, writing, failed;
    ev_tstamp quiet_until, renew_at; /* renew_at is 0 if there is nothing to renew */
    struct kv_buffer list;           /* that is being written */
};

static int compare_names(const void *left, const void *right)
{
    const struct name *a = left, *b = right;
    return a->pattern != b->pattern ? a->pattern - b->pattern : kv_slice_compare(a->name, b->name);
}

static void add_own(void *names, bool pattern, kv_slice name)
{
    kv_buffer_append(names, &(struct name){pattern, name, 1}, sizeof(struct name));
}

/* Add this gateway's subscriptions, sort, and join equal names. Returns how many there are then. */
static size_t complete(const struct server *server, struct kv_buffer *buffer)
{
    server_channels_each(server, add_own, buffer);
    kv_buffer_reserve(buffer, 1);
    struct name *names = (struct name *)buffer->data;
    const size_t all = buffer->size / sizeof *names;
    size_t count = 0;
    qsort(names, all, sizeof *names, compare_names);
    for (size_t i = 0; i < all; i++) {
        if (count > 0 && compare_names(&names[count - 1], &names[i]) == 0) {
            names[count - 1].count += names[i].count;
        } else {
            names[count++] = names[i];
        }
    }
    return count;
}

/* ---- This gateway's list ---- */

static void write_list(struct server_job *job)
{
    struct server_pubsub *pubsub = job->context;
    const kv_bytes key = kv_bytes_of(pubsub->key, sizeof pubsub->key);
    const kv_step steps[] = {kv_step_of(pubsub->list.size > 0 ? KV_STEP_PUT : KV_STEP_DELETE, key,
                                        gate_bytes(kv_buffer_slice(&pubsub->list))),
                             kv_step_number(KV_STEP_LAST, key, LIST_LAST_MS)};
    const kv_op op = {
        .code = KV_OP_TXN, .steps = steps, .step_count = pubsub->list.size > 0 ? 2 : 1};
    pubsub->failed = server_execute_as_gate(job->gate, &op, NULL) != KV_OK;
}

static void on_written(struct server_job *job)
{
    struct server_pubsub *pubsub = job->context;
    const ev_tstamp now = ev_now(pubsub->server->loop);
    pubsub->writing = false;
    pubsub->renew_at = pubsub->list.size > 0 ? now + RENEW_S : 0;
    if (pubsub->failed) {
        pubsub->quiet_until = now + RENEW_S;
    }
    kv_buffer_close(&pubsub->list);
}

void server_pubsub_turn(struct server_pubsub *pubsub)
{
    const ev_tstamp now = ev_now(pubsub->server->loop);
    struct kv_buffer buffer = {0};
    if (pubsub->writing || now < pubsub->quiet_until ||
        !(pubsub->changed || (pubsub->renew_at != 0 && now >= pubsub->renew_at))) {
        return;
    }
    const size_t count = complete(pubsub->server, &buffer);
    const size_t subscriptions = buffer.size / sizeof(struct name);
    const struct name *names = (const struct name *)buffer.data;
    for (size_t i = 0; i < count && pubsub->list.size < LISTED_BYTES_MAX; i++) {
        wire_pack_bool(&pubsub->list, names[i].pattern);
        wire_pack_bytes(&pubsub->list, names[i].name);
        wire_pack_uint(&pubsub->list, names[i].count);
    }
    kv_buffer_close(&buffer);
    pubsub->quiet_until = now + PAUSE_S + PAUSE_PER_NAME_S * (double)subscriptions;
    pubsub->changed = false;
    pubsub->writing = true;
    server_jobs_start(pubsub->server->jobs, (struct server_job){.pool = SERVER_POOL_BRIEF,
                                                                .work = write_list,
                                                                .finish = on_written,
                                                                .context = pubsub});
}

void server_pubsub_note(struct server_pubsub *pubsub)
{
    pubsub->changed = true;
}

struct server_pubsub *server_pubsub_new(struct server *server)
{
    const kv_slice front = REDIS_OWN_KEY("U");
    struct server_pubsub *pubsub = kv_alloc_zero(1, sizeof *pubsub);
    pubsub->server = server;
    arc4random_buf(mempcpy(pubsub->key, front.data, front.size), sizeof pubsub->key - front.size);
    return pubsub;
}

void server_pubsub_destroy(struct server_pubsub **pubsub)
{
    kv_free(*pubsub);
    *pubsub = NULL;
}

/* ---- PUBSUB ---- */

static void reply_names(struct redis_call *call, const struct name *names, size_t count)
{
    const bool patterns = redis_word_is(call, 1, "numpat");
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        if (names[i].pattern == patterns &&
            (call->count == 2 || redis_pattern_matches(call->words[2], names[i].name))) {
            found++;
            if (!patterns) {
                redis_bulk(&call->reply, names[i].name);
            }
        }
    }
    if (patterns) {
        redis_integer(&call->reply, (int64_t)found);
    } else {
        redis_array_at(&call->reply, 0, found);
    }
}

static void finish_pubsub(struct server_job *job)
{
    struct redis_call *call = job->task->calls;
    struct wire_reader reader = wire_reader_of(kv_buffer_slice(&job->found));
    struct kv_buffer buffer = {0};
    while (wire_reader_rest(&reader) > 0) {
        struct name name = {.pattern = wire_read_bool(&reader)};
        name.name = wire_read_bytes(&reader, REDIS_PATTERN_BYTES_MAX);
        name.count = wire_read_uint(&reader, UINT32_MAX);
        if (reader.status == STATUS_OK) {
            kv_buffer_append(&buffer, &name, sizeof name);
        }
    }
    const size_t count = complete(((struct server_connection *)call->context)->server, &buffer);
    if (redis_word_is(call, 1, "numsub")) {
        redis_array(&call->reply, 2 * (size_t)(call->count - 2));
        for (uint32_t i = 2; i < call->count; i++) {
            const struct name *name = bsearch(&(struct name){.name = call->words[i]}, buffer.data,
                                              count, sizeof *name, compare_names);
            redis_bulk(&call->reply, call->words[i]);
            redis_integer(&call->reply, name == NULL ? 0 : (int64_t)name->count);
        }
    } else {
        reply_names(call, (const struct name *)buffer.data, count);
    }
    kv_buffer_close(&buffer);
}

static kv_status read_as_gate(void *job, const kv_op *op, kv_result **ret)
{
    return server_execute_as_gate(((struct server_job *)job)->gate, op, ret);
}

static kv_status read_lists(struct server_job *job)
{
    const struct server *server = ((const struct server_connection *)job->task->owner)->server;
    const kv_slice own = kv_slice_of(server->pubsub->key, sizeof server->pubsub->key);
    kv_cursor cursor;
    const kv_result *page = NULL;
    kv_cursor_init_prefix(&cursor, read_as_gate, job, KV_OP_SCAN, gate_bytes(REDIS_OWN_KEY("U")));
    while (job->found.size < READ_BYTES_MAX && kv_cursor_next(&cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            const kv_bytes list = kv_result_value(page, row);
            if (!kv_slice_equal(gate_slice(kv_result_key(page, row)), own)) {
                kv_buffer_append(&job->found, list.data, list.size);
            }
        }
    }
    return kv_cursor_finish(&cursor);
}

static void run_pubsub(struct redis_call *call)
{
    struct server_job *job = call->context;
    if (!(redis_word_is(call, 1, "channels") && call->count <= 3 &&
          call->words[call->count - 1].size <= REDIS_PATTERN_BYTES_MAX) &&
        !(redis_word_is(call, 1, "numpat") && call->count == 2) &&
        !redis_word_is(call, 1, "numsub")) {
        redis_unknown_subcommand(call);
        return;
    }
    if (!gate_account_reads_messages(job->account)) {
        redis_error(&call->reply, "NOPERM a user with prefixes cannot use PUBSUB");
        return;
    }
    const kv_status status = read_lists(job);
    if (status == KV_OK) {
        job->finish = finish_pubsub;
    } else {
        gate_reply_failure(&call->reply, status, /* client */ NULL, /* wrote */ false);
    }
}

const struct redis_command server_pubsub_commands[] = {
    {"pubsub", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_pubsub, 0},
    {0},
};
