/* SPDX-License-Identifier: Apache-2.0 */
/* pubsub: PUBSUB, over all gateways. [gate.md]
 *
 * A list is MessagePack: for each name its kind, the name, and its subscribers. The kind is a
 * boolean that says whether it is a pattern, or SERVER_BY_SHARD. Sharded channels have a second
 * list, whose key sorts after all first ones.
 *
 * GT37 A gateway with subscribers lists their subscriptions, up to LISTED_BYTES_MAX, under `~U id`.
 *      That key expires after LIST_LAST_MS unless it is renewed, so it goes soon after the gateway
 *      has gone. PUBSUB reads the lists of the others, and adds this gateway's subscriptions as
 *      they are.
 *
 * Tests. tests/gate/test_queues.py */
#include <sodium.h>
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

#define SHARDED_FRONT    "U\xff\xff\xff\xff\xff\xff\xff\xff"

enum { PLAIN, SHARDED, LISTS };

struct name {
    enum server_by by;
    kv_slice name;
    uint64_t count;
};

struct server_pubsub {
    struct server *server;
    bool changed, writing, failed;
    ev_tstamp quiet_until, renew_at; /* renew_at is 0 if there is nothing to renew */
    struct list {
        struct kv_buffer key;
        struct kv_buffer names; /* that are being written */
        bool is_stored;         /* the store may have it */
    } lists[LISTS];
};

static int compare_names(const void *left, const void *right)
{
    const struct name *a = left, *b = right;
    return a->by != b->by ? (int)a->by - (int)b->by : kv_slice_compare(a->name, b->name);
}

static void add_own(void *names, enum server_by by, kv_slice name)
{
    kv_buffer_append(names, &(struct name){by, name, 1}, sizeof(struct name));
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
    kv_step steps[2 * LISTS], *step = steps;
    for (const struct list *list = pubsub->lists; list < pubsub->lists + LISTS; list++) {
        const kv_bytes key = gate_bytes(kv_buffer_slice(&list->key));
        if (list->names.size > 0) {
            *step++ = kv_step_of(KV_STEP_PUT, key, gate_bytes(kv_buffer_slice(&list->names)));
            *step++ = kv_step_number(KV_STEP_LAST, key, LIST_LAST_MS);
        } else if (list->is_stored) {
            *step++ = (kv_step){.code = KV_STEP_DELETE, .key = key};
        }
    }
    const kv_op op = {.code = KV_OP_TXN, .steps = steps, .step_count = (uint32_t)(step - steps)};
    pubsub->failed = step > steps && server_execute_as_gate(job->gate, &op, NULL) != KV_OK;
}

static void on_written(struct server_job *job)
{
    struct server_pubsub *pubsub = job->context;
    const ev_tstamp now = ev_now(pubsub->server->loop);
    pubsub->writing = false;
    pubsub->renew_at = 0;
    if (pubsub->failed) {
        pubsub->quiet_until = now + RENEW_S;
    }
    for (struct list *list = pubsub->lists; list < pubsub->lists + LISTS; list++) {
        if (list->names.size > 0) {
            pubsub->renew_at = now + RENEW_S;
        }
        list->is_stored = list->names.size > 0 || (list->is_stored && pubsub->failed);
        kv_buffer_close(&list->names);
    }
}

static void pack_name(struct kv_buffer *list, struct name name)
{
    if (list->size >= LISTED_BYTES_MAX) {
        return;
    }
    if (name.by == SERVER_BY_SHARD) {
        wire_pack_uint(list, SERVER_BY_SHARD);
    } else {
        wire_pack_bool(list, name.by == SERVER_BY_PATTERN);
    }
    wire_pack_bytes(list, name.name);
    wire_pack_uint(list, name.count);
}

/* The reader has at least one byte left. */
static struct name read_name(struct wire_reader *reader)
{
    struct name name = {.by = SERVER_BY_SHARD};
    if (*reader->at == SERVER_BY_SHARD) {
        (void)wire_read_uint(reader, SERVER_BY_SHARD);
    } else {
        name.by = wire_read_bool(reader) ? SERVER_BY_PATTERN : SERVER_BY_NAME;
    }
    name.name = wire_read_bytes(reader, REDIS_PATTERN_BYTES_MAX);
    name.count = wire_read_uint(reader, UINT32_MAX);
    return name;
}

void server_pubsub_iterate(struct server_pubsub *pubsub)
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
    for (size_t i = 0; i < count; i++) {
        pack_name(&pubsub->lists[names[i].by == SERVER_BY_SHARD ? SHARDED : PLAIN].names, names[i]);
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
    const kv_slice fronts[LISTS] = {REDIS_OWN_KEY("U"), REDIS_OWN_KEY(SHARDED_FRONT)};
    uint64_t id;
    struct server_pubsub *pubsub = kv_alloc_zero(1, sizeof *pubsub);
    pubsub->server = server;
    randombytes_buf(&id, sizeof id);
    for (int i = 0; i < LISTS; i++) {
        kv_buffer_append(&pubsub->lists[i].key, fronts[i].data, fronts[i].size);
        kv_buffer_append(&pubsub->lists[i].key, &id, sizeof id);
    }
    return pubsub;
}

void server_pubsub_destroy(struct server_pubsub **pubsub)
{
    for (int i = 0; i < LISTS && *pubsub != NULL; i++) {
        kv_buffer_close(&(*pubsub)->lists[i].key);
    }
    kv_free(*pubsub);
    *pubsub = NULL;
}

/* ---- PUBSUB ---- */

static enum server_by by_of(const struct redis_call *call)
{
    if (redis_word_is(call, 1, "numpat")) {
        return SERVER_BY_PATTERN;
    }
    return redis_word_is(call, 1, "channels") || redis_word_is(call, 1, "numsub") ? SERVER_BY_NAME
                                                                                  : SERVER_BY_SHARD;
}

static bool counts_subscribers(const struct redis_call *call)
{
    return redis_word_is(call, 1, "numsub") || redis_word_is(call, 1, "shardnumsub");
}

/* Keep the names that the user may see, and return their number. */
static size_t keep_visible(struct gate_account *account, struct name *names, size_t count)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (gate_account_has_channel(account, names[i].name)) {
            names[kept++] = names[i];
        }
    }
    return kept;
}

static void reply_names(struct redis_call *call, const struct name *names, size_t count)
{
    const enum server_by by = by_of(call);
    const bool patterns = by == SERVER_BY_PATTERN;
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        if (names[i].by == by &&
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
        const struct name name = read_name(&reader);
        if (reader.status == STATUS_OK) {
            kv_buffer_append(&buffer, &name, sizeof name);
        }
    }
    const size_t all = complete(((struct server_connection *)call->context)->server, &buffer);
    const size_t count = keep_visible(job->account, (struct name *)buffer.data, all);
    if (counts_subscribers(call)) {
        redis_array(&call->reply, 2 * (size_t)(call->count - 2));
        for (uint32_t i = 2; i < call->count; i++) {
            const struct name wanted = {.by = by_of(call), .name = call->words[i]};
            const struct name *name =
                bsearch(&wanted, buffer.data, count, sizeof *name, compare_names);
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
    const struct list *own = server->pubsub->lists;
    kv_cursor cursor;
    const kv_result *page = NULL;
    kv_cursor_init_prefix(&cursor, read_as_gate, job, KV_OP_SCAN, gate_bytes(REDIS_OWN_KEY("U")));
    while (job->found.size < READ_BYTES_MAX && kv_cursor_next(&cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            const kv_bytes list = kv_result_value(page, row);
            const kv_slice key = gate_slice(kv_result_key(page, row));
            if (!kv_slice_equal(key, kv_buffer_slice(&own[PLAIN].key)) &&
                !kv_slice_equal(key, kv_buffer_slice(&own[SHARDED].key))) {
                kv_buffer_append(&job->found, list.data, list.size);
            }
        }
    }
    return kv_cursor_finish(&cursor);
}

static void run_pubsub(struct redis_call *call)
{
    struct server_job *job = call->context;
    const bool lists =
        redis_word_is(call, 1, "channels") || redis_word_is(call, 1, "shardchannels");
    if (!(lists && call->count <= 3 &&
          call->words[call->count - 1].size <= REDIS_PATTERN_BYTES_MAX) &&
        !(redis_word_is(call, 1, "numpat") && call->count == 2) && !counts_subscribers(call)) {
        redis_unknown_subcommand(call);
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
