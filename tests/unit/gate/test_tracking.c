/* SPDX-License-Identifier: Apache-2.0 */
/* CLIENT TRACKING under the conditions that real processes cannot be made to meet at a chosen
 * moment. The feed, the accounts and the connections are fakes. */
#include <string.h>

#include "client/gate/redis/server/server_internal.h"
#include "client/gate/redis/server/tracking.h"
#include "tests/support/cases.h"

/* A fake ignores most of its arguments. NOLINTBEGIN(misc-unused-parameters) */
#pragma GCC diagnostic ignored "-Wunused-parameter"

#define WORDS_MAX 8
#define ON        "client tracking on bcast"
#define KEY       ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n"
#define ALL       ">2\r\n$10\r\ninvalidate\r\n_\r\n"

static struct facts {
    uint32_t changes; /* The feed has so many more. */
    bool is_stale, is_removed, is_silent, is_turned_away, lacks_memory, is_orphaned;
    bool has_ended, has_logged;
    size_t table_bytes; /* the bound on read keys; 0: the usual one */
} facts;

static struct server fake;
static struct server_tenant tenants[2];
static struct server_connection own, other;

bool gate_account_is_fresh(const struct gate_account *account)
{
    return !facts.is_stale;
}

bool gate_account_is_valid(const struct gate_account *account)
{
    return !facts.is_removed;
}

bool gate_account_reads(struct gate_account *account, struct gate_reach reach)
{
    return true;
}

uint64_t gate_account_rights(const struct gate_account *account)
{
    return 0;
}

struct gate_account *gate_account_watcher(struct gate_account *account)
{
    return account;
}

struct server_tenant *server_tenant_of(struct server *server, struct gate_account *account)
{
    return tenants;
}

size_t gate_scaled(const struct gate *gate, size_t full)
{
    return facts.table_bytes != 0 ? facts.table_bytes : full;
}

void gate_log_limit(_Atomic uint64_t *logged_us, const char *text)
{
    facts.has_logged = true;
}

bool kv_client_is_turned_away(const kv_client *client)
{
    return facts.is_turned_away;
}

bool kv_client_is_out_of_memory(const kv_client *client)
{
    return facts.lacks_memory;
}

bool kv_client_is_orphaned(const kv_client *client)
{
    return facts.is_orphaned;
}

uint64_t kv_now_us(void)
{
    return 0;
}

bool kv_watch_next(kv_watch *watch, int timeout_ms, kv_change *ret)
{
    *ret = (kv_change){.kind = KV_CHANGE_PUT, .key = kv_bytes_of("k", 1)};
    return facts.changes > 0 && facts.changes-- > 0;
}

uint64_t kv_watch_silence_ms(const kv_watch *watch, uint32_t partition)
{
    return facts.is_silent && partition == 2 ? UINT32_MAX : 0;
}

void server_connection_send(struct server_connection *connection, const struct redis_reply *reply)
{
    kv_buffer_append(&connection->output, reply->bytes.data, reply->bytes.size);
}

bool server_feed_open(struct redis_call *call, struct gate_account *account, kv_slice prefix,
                      struct server_feed *feed)
{
    feed->watch = (void *)&fake;
    return true;
}

void server_feed_adopt(struct server *server, struct server_feed *place, struct server_feed *opened)
{
    *place = *opened;
}

void server_feed_close(struct server *server, struct server_feed *feed)
{
    feed->watch = NULL;
}

void server_session_end_input(struct server_connection *connection)
{
    facts.has_ended = true;
}

void server_link_arm(struct server *server, struct server_link *link, int most_ms) {}

void server_touch(struct server_connection *connection) {}

static int reset(void **state)
{
    server_tracking_stop(&own);
    kv_buffer_close(&own.output);
    kv_buffer_close(&other.output);
    memset(&fake, 0, sizeof fake);
    tenants[0] = (struct server_tenant){.server = &fake};
    facts = (struct facts){0};
    own = (struct server_connection){.server = &fake, .tenant = tenants, .id = 1, .resp3 = true};
    other = (struct server_connection){.server = &fake, .tenant = tenants, .id = 2};
    LIST_INSERT_HEAD(&fake.connections, &other, in_server);
    return 0;
}

/* Run a command as a job, or as MULTI would, and compare the beginning of its reply. */
static void run(const char *words, bool is_job, const char *expected)
{
    static const struct redis_command client = {.way = REDIS_WAY_SESSION};
    static const struct gate gate;
    struct kv_buffer text = {0};
    struct redis_call *call = kv_alloc_zero(1, sizeof *call + WORDS_MAX * sizeof(kv_slice));
    struct server_job job = {.gate = &gate,
                             .task = &(struct gate_task){.owner = &own, .calls = call}};
    kv_buffer_append(&text, words, strlen(words) + 1);
    for (char *rest = (char *)text.data; rest != NULL;) {
        call->words[call->count++] = kv_slice_of_text(strsep(&rest, " "));
    }
    call->command = &client;
    server_maybe_track(call);
    call->context = is_job ? (void *)&job : &own;
    (is_job ? call->command->run : server_tracking_run)(call);
    call->context = &own;
    if (job.finish != NULL) {
        job.finish(&job);
    }
    assert_true(call->reply.bytes.size >= strlen(expected));
    assert_memory_equal(call->reply.bytes.data, expected, strlen(expected));
    redis_call_destroy(&call);
    kv_buffer_close(&text);
}

static void iterate(bool ticks)
{
    tenants->tracking_tick_us = !ticks;
    server_tracking_iterate(tenants);
    server_tracking_send(&own);
}

static void expect_output(const char *expected)
{
    kv_buffer_append(&own.output, "", 1);
    assert_string_equal((const char *)own.output.data, expected);
    kv_buffer_clear(&own.output);
}

CASE(a_cache_that_cannot_be_kept_correct_is_invalidated)
{
    static const struct {
        struct facts facts;
        const char *at_change, *at_tick;
        bool ends, closes_feed;
    } rows[] = {
        {{0}, KEY, "", false, false},
        {{.is_stale = true}, ALL, "", false, false},
        {{.is_silent = true}, KEY, ALL, false, false},
        {{.is_removed = true}, "", ALL, true, false},
        {{.is_turned_away = true}, KEY, ALL, true, true},
        {{.lacks_memory = true}, KEY, ALL, true, true},
        {{.is_orphaned = true}, KEY, ALL, true, true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        reset(state);
        run(ON, true, "+OK");
        facts = rows[i].facts;
        facts.changes = 1;
        iterate(false);
        expect_output(rows[i].at_change);
        iterate(true);
        expect_output(rows[i].at_tick);
        assert_int_equal(facts.has_ended, rows[i].ends);
        assert_int_equal(tenants->tracking_feed.watch == NULL, rows[i].closes_feed);
    }
}

CASE(a_flood_takes_many_turns_and_a_slow_reader_keeps_no_backlog)
{
    enum { FLOOD = 400000, MIB = 1 << 20 };
    run(ON, true, "+OK");
    facts.changes = FLOOD;
    iterate(false);
    assert_in_range(FLOOD - facts.changes, 1, 1000);
    while (facts.changes > 0) {
        iterate(false);
    }
    assert_in_range(own.output.size, MIB, 2 * MIB);
    assert_in_range(server_tracking_bytes(&own), 0, MIB / 16);
    assert_true(facts.has_logged);
    kv_buffer_clear(&own.output);
    iterate(false);
    assert_memory_equal(own.output.data + own.output.size - strlen(ALL), ALL, strlen(ALL));
}

CASE(resp2_carries_invalidations_only_to_a_subscriber_that_was_named)
{
    for (uint32_t i = 0; i < 4; i++) {
        const bool redirects = i & 1, subscribes = i & 2;
        reset(state);
        own.resp3 = false;
        own.subscription_count = other.subscription_count = subscribes;
        run(redirects ? ON " redirect 2" : ON, true, "+OK");
        facts.changes = 1;
        iterate(false);
        expect_output("");
        assert_int_equal(other.output.size > 0, redirects && subscribes);
    }
}

CASE(a_wrong_command_starts_no_tracking)
{
    run(ON " redirect 2 redirect 2", true, "-ERR syntax");
    run(ON " suffix a", true, "-ERR syntax");
    other.tenant = &tenants[1];
    run(ON " redirect 2", true, "-ERR The client ID");
    other.tenant = own.tenant;
    other.stream.socket = -1;
    run(ON " redirect 2", true, "-ERR The client ID");
    assert_null(own.tracker);
}

/* Take a command on one key as a request. */
static struct gate_task *request(enum redis_way way, const char *key)
{
    static struct redis_command commands[REDIS_WAY_JOB];
    struct gate_task *task = kv_alloc_zero(1, sizeof *task);
    struct redis_call *call = kv_alloc_zero(1, sizeof *call + 2 * sizeof(kv_slice));
    commands[way] = (struct redis_command){.keys = REDIS_KEYS_ONE, .way = way};
    call->command = &commands[way];
    call->words[call->count++] = kv_slice_of_text("command");
    call->words[call->count++] = kv_slice_of_text(key);
    call->keys = &call->words[1];
    call->key_count = 1;
    task->calls = call;
    server_tracking_on_request(&own, task);
    return task;
}

static void reply(struct gate_task *task)
{
    server_tracking_on_reply(&own, task);
    redis_call_destroy(&task->calls);
    kv_free(task->trace);
    kv_free(task);
}

static void change(const char *expected)
{
    facts.changes = 1;
    iterate(false);
    expect_output(expected);
}

CASE(a_change_that_overtakes_the_reply_to_a_read_is_not_lost)
{
    run("client tracking on", true, "+OK");
    struct gate_task *read = request(REDIS_WAY_READ, "k");
    change("");
    reply(read);
    iterate(false);
    expect_output(KEY);
    reply(request(REDIS_WAY_READ, "k"));
    iterate(false);
    expect_output("");
    change(KEY);
    change("");
}

CASE(an_own_write_does_not_wait_behind_the_invalidation_of_a_pipeline)
{
    run("client tracking on", true, "+OK");
    reply(request(REDIS_WAY_READ, "k"));
    own.task_count = 2;
    change("");
    reply(request(REDIS_WAY_PUT, "k"));
    expect_output(KEY);
}

CASE(the_table_of_read_keys_invalidates_what_it_evicts)
{
    run("client tracking on", true, "+OK");
    reply(request(REDIS_WAY_READ, "k"));
    facts.table_bytes = 2 * fake.read_keys.bytes;
    reply(request(REDIS_WAY_READ, "l"));
    reply(request(REDIS_WAY_READ, "l"));
    iterate(false);
    expect_output("");
    reply(request(REDIS_WAY_READ, "m"));
    iterate(false);
    expect_output(KEY);
    assert_int_equal(fake.read_keys.bytes, facts.table_bytes);
    assert_true(facts.has_logged);
    server_tracking_stop(&own);
    assert_int_equal(fake.read_keys.bytes, 0);
}

CASES_MAIN(reset, reset)

/* NOLINTEND(misc-unused-parameters) */
