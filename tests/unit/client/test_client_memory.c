/* SPDX-License-Identifier: Apache-2.0 */
/* Whichever allocation of the library fails, the program goes on, and is told the truth about its
 * operations. */
#include <string.h>

#include "client/lib/kv_internal.h"
#include "tests/support/cases.h"
#include "tests/unit/client/fake_server.h"

#define PATIENCE_MS  60000
#define CHAIN_LENGTH 4

/* Allocations of this thread that still succeed; negative: all. The linker leads them here. */
static thread_local int allowed = -1;
static thread_local bool refused;
static thread_local size_t asked_bytes;

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *memory, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *memory, size_t size);

static bool has_memory(size_t bytes)
{
    asked_bytes += bytes;
    if (allowed == 0) {
        refused = true;
        return false;
    }
    allowed -= allowed > 0;
    return true;
}

void *__wrap_malloc(size_t size)
{
    return has_memory(size) ? __real_malloc(size) : NULL;
}

void *__wrap_calloc(size_t count, size_t size)
{
    return has_memory(count * size) ? __real_calloc(count, size) : NULL;
}

void *__wrap_realloc(void *memory, size_t size)
{
    return has_memory(size) ? __real_realloc(memory, size) : NULL;
}

struct story {
    kv_client *client;
    uint32_t submitted, completed, written, in_doubt;
};

static const kv_bytes keys[] = {{"b", 1}, {"a", 1}};

static void check(const struct story *story, kv_status status)
{
    if (status != KV_OK) {
        assert_true(status == KV_CLOSED || status == KV_IN_DOUBT);
        assert_true(kv_client_is_out_of_memory(story->client));
        assert_non_null(strstr(kv_client_error(story->client), "out of memory"));
    }
}

static void put_next(struct story *story);

static void on_put(void *context, kv_status status, kv_result *result)
{
    struct story *story = context;
    (void)result;
    check(story, status);
    story->written += status == KV_OK;
    story->in_doubt += status == KV_IN_DOUBT;
    if (story->submitted < CHAIN_LENGTH) {
        put_next(story);
    }
    story->completed++; /* last: nothing has jumped out of this callback */
}

static void put_next(struct story *story)
{
    const kv_op op = {.code = KV_OP_PUT, .key = keys[0], .value = keys[1]};
    const kv_status status = kv_submit(story->client, &op, on_put, story);
    check(story, status);
    story->submitted += status == KV_OK;
}

static void write_with_callbacks(struct story *story, struct fake_server *server)
{
    put_next(story);
    put_next(story);
    while (kv_client_outstanding(story->client) > 0) {
        (void)kv_client_run(story->client, -1);
    }
    assert_int_equal(story->completed, story->submitted);
    assert_in_range(fake_server_counts(server).executed, story->written,
                    story->written + story->in_doubt);
}

static void call_the_rest(struct story *story, struct fake_server *server)
{
    kv_client *client = story->client;
    kv_result *result = NULL;
    kv_cluster_status *cluster = NULL;
    kv_watch *watch = NULL;
    kv_change change;
    kv_token token;
    kv_bytes many[2 * WIRE_ROOM_MIN];
    for (size_t i = 0; i < sizeof many / sizeof *many; i++) {
        many[i] = kv_bytes_of(&"zyxwvutsrqponmlkjihgfedcba9876543210"[i], 1);
    }
    check(story, kv_mget(client, many, sizeof many / sizeof *many, NULL));
    const kv_status status = kv_mget(client, keys, 2, &result);
    check(story, status);
    assert_int_equal(kv_result_count(result), status == KV_OK ? 2 : 0);
    kv_result_free(result);
    check(story, kv_scan(client, keys[1], keys[0], 0, NULL));
    check(story, kv_lock(client, keys, 1, NULL, &token));
    check(story, kv_cluster_status_get(client, PATIENCE_MS, &cluster));
    kv_cluster_status_free(cluster);
    fake_server_watch(server, "cc");
    check(story,
          kv_watch_open(client, keys[0], &(kv_watch_position){1, 1}, 1, PATIENCE_MS, &watch));
    if (watch != NULL && !kv_watch_next(watch, -1, &change)) {
        check(story, KV_CLOSED);
    }
    kv_watch_close(&watch);
}

CASE(each_allocation_may_fail)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = PATIENCE_MS};
    int round = 0;
    (void)state;
    do {
        struct fake_server *server = fake_server_start("tcp://127.0.0.1:*");
        struct story story = {.client = NULL};
        allowed = round++;
        refused = false;
        const kv_status status =
            kv_client_open(fake_server_address(server), &options, &story.client);
        assert_int_equal(status, story.client == NULL ? KV_CLOSED : KV_OK);
        if (story.client != NULL) {
            write_with_callbacks(&story, server);
            call_the_rest(&story, server);
        }
        kv_client_close(&story.client);
        allowed = -1;
        fake_server_stop(&server);
    } while (refused);
    assert_true(round > 20);
}

CASE(an_error_that_quotes_a_node_has_no_control_characters)
{
    static kv_client client;
    (void)state;
    kv_set_error(&client, "refused: %s", "\033[2J\n\xc2\x9bz\xc3\xa4");
    assert_string_equal(kv_client_error(&client), "refused: ?[2J???z\xc3\xa4");
}

CASE(a_client_with_small_commands_takes_less_than_a_mebibyte)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = PATIENCE_MS};
    struct fake_server *server = fake_server_start("tcp://127.0.0.1:*");
    kv_client *client = NULL;
    (void)state;
    asked_bytes = 0;
    assert_int_equal(kv_client_open(fake_server_address(server), &options, &client), KV_OK);
    assert_int_equal(kv_put(client, keys[0], keys[1]), KV_OK);
    assert_int_equal(kv_mget(client, keys, 2, NULL), KV_OK);
    assert_in_range(asked_bytes, 1, 1 << 20);
    kv_client_close(&client);
    fake_server_stop(&server);
}

CASES_MAIN(NULL, NULL)
