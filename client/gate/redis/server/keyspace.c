/* SPDX-License-Identifier: Apache-2.0 */
/* keyspace: KEYS, SCAN, RANDOMKEY, DBSIZE, FLUSHALL and INFO's counts, page by page, as jobs.
 * KEYS and DBSIZE show one moment (kv_moment.h). [gate.md]
 *
 * GT5 Outside scripts (GT76), a SCAN cursor is a random number, under which the store keeps the
 *     scan's position. So the scan can go on at another gateway.
 * GT43 INFO counts the keys of all databases at a bounded cost (key_counts.h), and the gateway
 *      keeps the counts for each user. Clients send a plain INFO whenever they connect. So that
 *      waits at most PLAIN_INFO_WAIT_US for the cluster. It counts again only after RECOUNT_FACTOR
 *      times as long as the last count took, and at least RECOUNT_US_MIN.
 *
 * Tests. tests/gate/test_redis.py, tests/gate/test_queues.py */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/format/removal.h"
#include "client/gate/redis/server/server_internal.h"
#include "client/gate/redis/commands/pattern.h"
#include "client/request/request_delete.h"
#include "client/request/request_range.h"

/* A cursor is a number that JavaScript can hold, under which the store keeps the scan's position.
 * Each cursor costs a write, so pages are not small. [gate.md, GT5] */
#define CURSOR_MAX       (UINT64_C(1) << 53)
#define CURSOR_LAST_MS   3600000
#define CURSOR_KEY_BYTES 48
#define PAGE_KEYS_MIN    100

/* Clients send a plain INFO whenever they connect. It waits at most so long for counts, and reuses
 * them for a second, or for so many times as long as counting took. */
#define PLAIN_INFO_WAIT_US 500000
#define RECOUNT_US_MIN     1000000
#define RECOUNT_FACTOR     20

/* Any INFO stops counting when one page takes this long, and four round trips. */
#define PAGE_WAIT_US 900000

/* DBSIZE begins with pages of so many keys. It walks at most this part of the store, and then lets
 * the nodes count, which costs them less for each key. */
#define FIRST_COUNTED_KEYS 64
#define WALKED_PARTS       32

/* KEYS keeps up to this much of its range's keys for other listings. */
#define SHARED_BYTES_MAX ((size_t)256 * 1024)

struct walk {
    struct redis_call *call;
    struct server_job *job;
    uint32_t database;
    bool of_own; /* keys of the gateway, not of a database */
    kv_cursor cursor;
    struct kv_moment *moment; /* NULL: each page is of its own moments */
    const kv_result *page;
    bool failed;   /* the call has its error */
    int64_t count; /* the keys that count_page has seen */
};

static bool succeeds(struct walk *walk, kv_status status)
{
    if (status != KV_OK) {
        gate_reply_failure(&walk->call->reply, status, walk->job->client,
                           /* wrote */ false);
        walk->failed = true;
    }
    return status == KV_OK;
}

/* Take the job's client if it has none yet, and give the operation its deadline. */
static kv_status prepare(struct server_job *job, kv_op *op)
{
    if (job->gate->stopping) {
        return KV_CLOSED;
    }
    const bool is_first = job->client == NULL;
    const kv_status status = is_first ? server_job_take_client(job) : KV_OK;
    op->deadline_us = op->deadline_us != 0 ? op->deadline_us : job->deadline_us;
    if (is_first && op->deadline_us == 0) {
        op->deadline_us = kv_now_us() + 1000 * server_job_left_ms(job);
    }
    return status;
}

static kv_status execute(void *context, const kv_op *op, kv_result **ret)
{
    struct server_job *job = context;
    kv_op timed = *op;
    const kv_status status = prepare(job, &timed);
    return status != KV_OK ? status : kv_execute(job->client, &timed, ret);
}

static kv_status read_moment(void *context, const kv_op *op, kv_result **ret)
{
    const struct walk *walk = context;
    kv_op timed = *op;
    const kv_status status = prepare(walk->job, &timed);
    walk->moment->client = walk->job->client;
    return status != KV_OK ? status : kv_read_moment(walk->moment, &timed, ret);
}

static struct kv_moment new_moment(void)
{
    return (struct kv_moment){.rows_wanted = KV_MOMENT_ALL_ROWS,
                              .advice = "try again, or use SCAN, which needs no snapshot"};
}

static void join_moment(struct walk *walk, struct kv_moment *moment)
{
    walk->moment = moment;
    walk->cursor.read = read_moment;
    walk->cursor.source = walk;
}

/* Begin a walk over the stored keys with a prefix. */
static void walk_over(struct walk *walk, struct redis_call *call, kv_slice prefix)
{
    *walk = (struct walk){.call = call,
                          .job = call->context,
                          .of_own = redis_is_own_key(prefix) && redis_database_of(prefix) == 0};
    kv_cursor_init_prefix(&walk->cursor, execute, walk->job, KV_OP_KEYS, gate_bytes(prefix));
}

/* Begin a walk over the keys of a database with a prefix. */
static void walk_of(struct walk *walk, struct redis_call *call, uint32_t database, kv_slice prefix)
{
    struct redis_name room;
    const bool possible = prefix.size <= KV_KEY_BYTES_MAX && !redis_is_own_key(prefix);
    walk_over(walk, call, redis_stored_key(database, possible ? prefix : (kv_slice){0}, &room));
    walk->cursor.more = walk->cursor.more && possible;
    walk->database = database;
}

static void walk_close(struct walk *walk)
{
    (void)kv_cursor_finish(&walk->cursor);
}

static bool next_page(struct walk *walk)
{
    if (!walk->cursor.more || walk->failed) {
        return false;
    }
    (void)kv_cursor_next(&walk->cursor, &walk->page);
    if (!walk->of_own && walk->database == 0) {
        key_counts_skip_own_keys(&walk->cursor);
    }
    return succeeds(walk, walk->cursor.status);
}

/* The key of a row as the user knows it. Empty: the row is not of the walk's database. */
static kv_slice key_at(const struct walk *walk, uint32_t row)
{
    const kv_slice stored = gate_slice(kv_result_key(walk->page, row));
    const kv_slice key = redis_user_key(stored);
    return walk->of_own || (redis_database_of(stored) == walk->database && !redis_is_own_key(key))
               ? key
               : (kv_slice){0};
}

/* Append the keys of the page that are wanted; returns how many. */
static size_t add_matches(const struct walk *walk, const struct redis_scan *wanted,
                          struct redis_reply *found)
{
    size_t count = 0;
    for (uint32_t row = 0; row < kv_result_count(walk->page); row++) {
        const kv_slice key = key_at(walk, row),
                       value = gate_slice(kv_result_value(walk->page, row));
        if (key.size > 0 && redis_pattern_matches(wanted->pattern, key) &&
            (wanted->type == NULL ||
             strcasecmp(wanted->type, redis_kind_name(redis_kind_of(value))) == 0)) {
            redis_bulk(found, key);
            count++;
        }
    }
    return count;
}

/* Append the page's keys to the job's `found`, each after its size. */
static void keep_keys(const struct walk *walk)
{
    struct kv_buffer *kept = &walk->job->found;
    for (uint32_t row = 0; row < kv_result_count(walk->page) && kept->size <= SHARED_BYTES_MAX;
         row++) {
        const kv_slice key = key_at(walk, row);
        const uint16_t size = (uint16_t)key.size;
        kv_buffer_append(kept, &size, sizeof size);
        kv_buffer_append(kept, key.data, key.size);
    }
}

static void run_keys(struct redis_call *call)
{
    const struct redis_scan wanted = {.pattern = call->words[1]};
    struct walk walk;
    walk_of(&walk, call, call->database, redis_pattern_prefix(wanted.pattern));
    struct kv_moment moment = new_moment();
    moment.skips_count = true;
    join_moment(&walk, &moment);
    struct redis_reply found = {0};
    size_t count = 0;
    while (!redis_reply_is_too_large(&found) && next_page(&walk)) {
        count += add_matches(&walk, &wanted, &found);
        keep_keys(&walk);
    }
    kv_moment_close(&moment);
    if (redis_reply_is_too_large(&found)) {
        redis_error(&call->reply, REDIS_REPLY_TOO_LARGE "; use SCAN");
    } else if (!walk.failed) {
        redis_array(&call->reply, count);
        redis_elements(&call->reply, &found);
        walk.job->has_listed = walk.job->found.size <= SHARED_BYTES_MAX;
    }
    kv_buffer_close(&found.bytes);
    walk_close(&walk);
}

bool server_listing_covers(const struct server_job *job, const struct redis_call *call)
{
    const struct redis_call *own = job->task->calls;
    if (call->command != own->command || call->database != own->database) {
        return false;
    }
    if (own->command->run != run_keys) {
        return true;
    }
    const kv_slice listed = redis_pattern_prefix(own->words[1]);
    return wire_prefixes_reach(&listed, 1, redis_pattern_prefix(call->words[1]));
}

void server_listing_answer(const struct server_job *job, struct redis_call *call)
{
    const struct redis_call *own = job->task->calls;
    struct redis_reply found = {0};
    size_t count = 0;
    if (own->command->run != run_keys) {
        kv_buffer_append(&call->reply.bytes, own->reply.bytes.data, own->reply.bytes.size);
        return;
    }
    for (size_t at = 0; at < job->found.size;) {
        uint16_t size;
        memcpy(&size, job->found.data + at, sizeof size);
        const kv_slice key = kv_slice_of(job->found.data + at + sizeof size, size);
        if (size > 0 && redis_pattern_matches(call->words[1], key)) {
            redis_bulk(&found, key);
            count++;
        }
        at += sizeof size + size;
    }
    redis_array(&call->reply, count);
    redis_elements(&call->reply, &found);
    kv_buffer_close(&found.bytes);
}

/* ---- SCAN ---- */

static kv_bytes cursor_key(uint64_t cursor, char bytes[CURSOR_KEY_BYTES])
{
    const kv_slice front = REDIS_OWN_KEY("cursor\0");
    const int digits = snprintf(mempcpy(bytes, front.data, front.size),
                                CURSOR_KEY_BYTES - front.size, "%" PRIu64, cursor);
    return kv_bytes_of(bytes, front.size + (size_t)digits);
}

/* Cursors are stored with the gateway's identity, because readers need them too. */
static bool execute_on_cursor(struct walk *walk, const kv_op *op, kv_result **ret)
{
    const struct gate *gate = walk->job->gate;
    kv_client *client = NULL;
    kv_status status = gate->stopping ? KV_CLOSED : gate_account_take(gate->own, &client);
    if (status == KV_OK) {
        status = kv_execute(client, op, ret);
    }
    if (status == KV_NOT_FOUND) {
        redis_error(&walk->call->reply,
                    "ERR invalid cursor: cursors expire after an hour, and those of scripts work "
                    "only in scripts; begin again with 0");
    } else if (status != KV_OK) {
        gate_reply_failure(&walk->call->reply, status, client, /* wrote */ false);
    }
    gate_account_give(gate->own, &client);
    walk->failed = status != KV_OK;
    return status == KV_OK;
}

static void load_cursor(struct walk *walk, uint64_t cursor)
{
    char key[CURSOR_KEY_BYTES];
    kv_result *saved = NULL;
    if (execute_on_cursor(walk, &(kv_op){.code = KV_OP_GET, .key = cursor_key(cursor, key)},
                          &saved)) {
        kv_cursor_skip_to(&walk->cursor, kv_result_value(saved, 0));
    }
    kv_result_free(saved);
}

static uint64_t save_cursor(struct walk *walk)
{
    char bytes[CURSOR_KEY_BYTES];
    uint64_t cursor;
    randombytes_buf(&cursor, sizeof cursor);
    cursor = 1 + cursor % (CURSOR_MAX - 1);
    const kv_bytes key = cursor_key(cursor, bytes);
    const kv_step steps[] = {kv_step_of(KV_STEP_PUT_IF_ABSENT, key, walk->cursor.op.from),
                             kv_step_number(KV_STEP_LAST, key, CURSOR_LAST_MS)};
    const kv_step mark = format_removal_mark(key);
    const kv_op op = {
        .code = KV_OP_TXN, .guards = &mark, .guard_count = 1, .steps = steps, .step_count = 2};
    (void)execute_on_cursor(walk, &op, NULL);
    return cursor;
}

static void run_scan(struct redis_call *call)
{
    struct redis_scan scan;
    struct redis_reply found = {0};
    if (!redis_scan_at(call, 1, &scan)) {
        return;
    }
    struct walk walk;
    walk_of(&walk, call, call->database, redis_pattern_prefix(scan.pattern));
    walk.cursor.op.code = scan.type == NULL ? KV_OP_KEYS : KV_OP_SCAN;
    walk.cursor.op.limit = (uint32_t)MIN(MAX(scan.count, PAGE_KEYS_MIN), KV_SCAN_ROWS_MAX);
    if (scan.cursor != 0) {
        load_cursor(&walk, scan.cursor);
    }
    const bool has_page = next_page(&walk);
    const uint64_t cursor = has_page && walk.cursor.more ? save_cursor(&walk) : 0;
    if (!walk.failed) {
        redis_array(&call->reply, 2);
        redis_decimal(&call->reply, (int64_t)cursor);
        redis_array(&call->reply, has_page ? add_matches(&walk, &scan, &found) : 0);
        redis_elements(&call->reply, &found);
    }
    walk_close(&walk);
}

/* ---- All keys ---- */

/* RANDOMKEY draws from the first page that has keys, because the store cannot seek by rank. */
static void run_randomkey(struct redis_call *call)
{
    struct walk walk;
    walk_of(&walk, call, call->database, (kv_slice){0});
    kv_slice key = {0};
    uint32_t seen = 0;
    while (seen == 0 && next_page(&walk)) {
        for (uint32_t row = 0; row < kv_result_count(walk.page); row++) {
            if (key_at(&walk, row).size > 0 && randombytes_uniform(++seen) == 0) {
                key = key_at(&walk, row);
            }
        }
    }
    if (seen > 0) {
        redis_bulk(&call->reply, key);
    } else if (!walk.failed) {
        redis_null(&call->reply);
    }
    walk_close(&walk);
}

/* Let the nodes count the rest of a walk. A BFT service refuses that; the walk goes on then. */
static int64_t count_rest(struct walk *walk)
{
    const kv_op op = {.code = KV_OP_COUNT, .from = walk->cursor.op.from, .to = walk->cursor.op.to};
    kv_result *result = NULL;
    walk->cursor.more = read_moment(walk, &op, &result) != KV_OK;
    const int64_t count = walk->cursor.more ? 0 : kv_result_number(result);
    kv_result_free(result);
    return count;
}

/* Count the next page, which has four times as many rows as the last. False: there was none. */
static bool count_page(struct walk *walk)
{
    walk->cursor.op.limit =
        MIN(MAX(4 * walk->cursor.op.limit, FIRST_COUNTED_KEYS), KV_SCAN_ROWS_MAX);
    const bool has_page = next_page(walk);
    for (uint32_t row = 0; has_page && row < kv_result_count(walk->page); row++) {
        walk->count += key_at(walk, row).size > 0;
    }
    return has_page;
}

/* The nodes tell the number of all keys, so either database 0 or the gateway's keys are counted:
 * whichever ends first. Returns the difference, or 0 if the database is to be counted itself. */
static int64_t count_by_difference(struct walk *database)
{
    struct walk own;
    walk_over(&own, database->call, REDIS_OWN_KEY(""));
    join_moment(&own, database->moment);
    (void)count_page(&own);
    while (own.cursor.more && own.count < kv_result_number(own.page) / WALKED_PARTS &&
           count_page(database) && database->cursor.more && count_page(&own)) {
    }
    if (own.cursor.more && database->cursor.more && !own.failed && !database->failed) {
        own.count += count_rest(&own);
        while (count_page(&own)) {
        }
    }
    const int64_t count = own.cursor.more ? 0 : kv_result_number(own.page) - own.count;
    database->failed = database->failed || own.failed;
    walk_close(&own);
    return count;
}

/* Count the keys of the call's database. False: the call has its error. */
static bool count_database(struct redis_call *call, int64_t *ret)
{
    struct kv_moment moment = new_moment();
    struct walk walk;
    walk_of(&walk, call, call->database, (kv_slice){0});
    join_moment(&walk, &moment);
    const bool is_large = count_page(&walk) && walk.cursor.more;
    *ret = is_large && call->database == 0 ? count_by_difference(&walk) : 0;
    /* A user with prefixes is not told the store's number. And that includes keys that have just
     * expired, so a small database is counted itself. */
    if (*ret <= KV_SCAN_ROWS_MAX) {
        if (is_large && call->database != 0) {
            walk.count += count_rest(&walk);
        }
        while (count_page(&walk)) {
        }
        *ret = walk.count;
    }
    kv_moment_close(&moment);
    walk_close(&walk);
    return !walk.failed;
}

static void run_dbsize(struct redis_call *call)
{
    struct server_job *job = call->context;
    int64_t count;
    if (count_database(call, &count)) {
        redis_integer(&call->reply, count);
        job->has_listed = true;
    }
}

/* ---- INFO's counts ---- */

struct tally {
    uint64_t began_us;
    bool complete;
    struct key_counts key_counts;
};

static kv_status execute_briefly(void *context, const kv_op *op, kv_result **ret)
{
    struct server_job *job = context;
    const uint64_t round_trip_us = job->client == NULL ? 0 : kv_client_round_trip_us(job->client);
    const uint64_t soon_us = kv_now_us() + PAGE_WAIT_US + 4 * round_trip_us;
    kv_op timed = *op;
    timed.deadline_us = MIN(job->deadline_us, soon_us);
    return execute(job, &timed, ret);
}

static void count_databases(struct server_job *job)
{
    struct tally *tally = job->context;
    tally->complete = key_counts_update(&tally->key_counts, execute_briefly, job) == KV_OK;
    gate_account_give(job->account, &job->client);
}

/* INFO also has to work in an outage, so after a failure it shows the last counts. */
static void on_counted(struct server_job *job)
{
    struct server_tenant *tenant = ((struct server_connection *)job->task->owner)->tenant;
    struct tally *tally = job->context;
    const uint64_t now_us = kv_now_us();
    if (tally->complete) {
        tenant->key_counts = tally->key_counts;
    }
    tenant->recount_us = now_us + MAX(RECOUNT_US_MIN, RECOUNT_FACTOR * (now_us - tally->began_us));
    kv_free(tally);
    server_session_finish(job->task);
}

bool server_keyspace_is_due(const struct gate_task *task)
{
    const struct server_connection *connection = task->owner;
    const struct redis_call *call = task->calls;
    return !task->transaction && call != NULL && server_info_has_section(call, "Keyspace") &&
           connection->tenant->account != NULL &&
           (call->count > 1 || kv_now_us() >= connection->tenant->recount_us);
}

void server_keyspace_count(struct gate_task *task)
{
    const struct server_connection *connection = task->owner;
    const bool plain = task->calls->count == 1;
    const uint64_t wait_us =
        plain ? PLAIN_INFO_WAIT_US : 1000 * connection->server->gate->timeout_ms;
    struct tally *tally = kv_alloc(sizeof *tally);
    *tally = (struct tally){.began_us = kv_now_us(), .key_counts = connection->tenant->key_counts};
    connection->tenant->recount_us = UINT64_MAX; /* no plain INFO counts meanwhile */
    server_jobs_start(connection->server->jobs,
                      (struct server_job){.pool = plain ? SERVER_POOL_BRIEF : SERVER_POOL_WIDE,
                                          .account = connection->tenant->account,
                                          .deadline_us = tally->began_us + wait_us,
                                          .work = count_databases,
                                          .finish = on_counted,
                                          .context = tally,
                                          .task = task});
}

/* Closes the walk. *begun: something may have been deleted. False: the call has its error. */
static bool delete_keys(struct walk *walk, bool *begun)
{
    kv_step steps[KV_SCAN_ROWS_MAX];
    while (next_page(walk)) {
        kv_op op = {.code = KV_OP_TXN, .steps = steps};
        for (uint32_t row = 0; row < kv_result_count(walk->page); row++) {
            if (key_at(walk, row).size > 0) {
                steps[op.step_count++] =
                    (kv_step){.code = KV_STEP_DELETE, .key = kv_result_key(walk->page, row)};
            }
        }
        if (op.step_count > 0 && !*begun && !walk->of_own &&
            request_meets_frozen(walk->job->client, (struct wire_range){0})) {
            redis_error(&walk->call->reply, "NOPERM " REQUEST_MEETS_FROZEN);
            walk->failed = true;
        } else if (op.step_count > 0) {
            const kv_status status = kv_execute(walk->job->client, &op, NULL);
            if (succeeds(walk, status) || kv_status_in_doubt(status)) {
                *begun = true;
            }
        }
    }
    if (walk->failed && *begun) {
        kv_buffer_clear(&walk->call->reply.bytes);
        redis_error(&walk->call->reply, SERVER_PARTLY_DELETED, kv_client_error(walk->job->client));
    }
    walk_close(walk);
    return !walk->failed;
}

bool server_delete_own_keys(struct redis_call *call, kv_slice prefix)
{
    struct walk walk;
    walk_over(&walk, call, prefix);
    return delete_keys(&walk, &(bool){false});
}

enum { ONE_DATABASE, ALL_DATABASES };

static void run_flush(struct redis_call *call)
{
    bool begun = false;
    if (call->count > 2 ||
        (call->count == 2 && !redis_word_is(call, 1, "sync") && !redis_word_is(call, 1, "async"))) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return;
    }
    for (uint32_t database = 0; database < REDIS_DATABASES; database++) {
        struct walk walk;
        walk_of(&walk, call, database, (kv_slice){0});
        if ((database == call->database || call->command->variant == ALL_DATABASES) &&
            !delete_keys(&walk, &begun)) {
            return;
        }
    }
    redis_status(&call->reply, "OK");
}

const struct redis_command server_keyspace_commands[] = {
    {"keys", 2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_keys, 0},
    {"scan", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_scan, 0},
    {"randomkey", 1, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_randomkey, 0},
    {"dbsize", 1, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_dbsize, 0},
    {"flushall", -1, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_flush, ALL_DATABASES},
    {"flushdb", -1, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_flush, ONE_DATABASE},
    {0},
};
