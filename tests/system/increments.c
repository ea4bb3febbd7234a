/* SPDX-License-Identifier: Apache-2.0 */
/* The client of increments.sh: INCR in interactive transactions, and the keys that errors name. */
#include <stdlib.h>
#include <string.h>

#include "client/lib/kv.h"
#include "tests/support/cases.h"

#define TEXT(text)       kv_bytes_of(text, strlen(text))
#define OK(call)         assert_int_equal(call, KV_OK)
#define RUN(...)         kv_tx_execute(tx, &(kv_op){__VA_ARGS__}, NULL)
#define GET(name)        RUN(KV_OP_GET, .key = TEXT(name))
#define PUT(name, text)  RUN(KV_OP_PUT, .key = TEXT(name), .value = TEXT(text))
#define INCR(name, by)   RUN(KV_OP_INCR, .key = TEXT(name), .number = (by))
#define CLEAR(low, high) RUN(KV_OP_DELETE_RANGE, .from = TEXT(low), .to = TEXT(high))

#define ROWS             "a=10 big=9223372036854775807 empty= text=x "

static kv_client *client;
static kv_tx *tx;

static void begin(void)
{
    kv_tx_free(&tx);
    OK(kv_tx_begin(client, &tx));
}

static int fill(void **state)
{
    (void)state;
    const kv_client_options options = {sizeof options, .timeout_ms = 60000};
    OK(kv_client_open(getenv("KV_ENDPOINTS"), &options, &client));
    begin();
    OK(CLEAR("a", "z"));
    OK(PUT("a", "10"));
    OK(PUT("big", "9223372036854775807"));
    OK(PUT("empty", ""));
    OK(PUT("text", "x"));
    OK(kv_tx_commit(tx));
    begin();
    return 0;
}

static int finish(void **state)
{
    (void)state;
    kv_tx_free(&tx);
    kv_client_close(&client);
    return 0;
}

static void expect_read(kv_op op, const char *expected)
{
    char text[200] = "";
    char *end = text;
    kv_result *result = NULL;
    OK(kv_tx_execute(tx, &op, &result));
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        const kv_bytes parts[] = {kv_result_key(result, i), TEXT("="), kv_result_value(result, i),
                                  TEXT(" ")};
        for (size_t k = 0; k < 4; k++) {
            end = parts[k].size > 0 ? mempcpy(end, parts[k].data, parts[k].size) : end;
        }
    }
    kv_result_free(result);
    assert_string_equal(text, expected);
}

static void expect_stored(const char *expected)
{
    begin();
    expect_read((kv_op){KV_OP_SCAN, .from = TEXT("a")}, expected);
    begin();
}

/* The failure must end the transaction, with nothing written. */
static void expect_failure(kv_status status, kv_status expected, const char *words)
{
    if (status != expected || strstr(kv_client_error(client), words) == NULL) {
        fail_msg("%s: %s", kv_status_name(status), kv_client_error(client));
    }
    assert_int_equal(kv_tx_commit(tx), expected);
    expect_stored(ROWS);
}

CASE(increments_add_up_and_do_not_conflict)
{
    OK(INCR("a", 5));
    OK(INCR("new", -1));
    OK(INCR("a", 2));
    OK(kv_incr(client, TEXT("a"), 100, NULL));
    OK(kv_tx_commit(tx));
    expect_stored("a=117 big=9223372036854775807 empty= new=-1 text=x ");
}

CASE(every_kind_of_read_sees_the_increments)
{
    const kv_bytes keys[] = {TEXT("a"), TEXT("ab"), TEXT("a")};
    kv_result *count = NULL;
    OK(INCR("a", 5));
    OK(INCR("ab", 3));
    assert_int_equal(GET("ac"), KV_NOT_FOUND);
    expect_read((kv_op){KV_OP_MGET, .keys = keys, .count = 3}, "a=15 ab=3 a=15 ");
    OK(INCR("a", 1));
    expect_read((kv_op){KV_OP_SCAN, .from = keys[0], .to = TEXT("b")}, "a=16 ab=3 ");
    expect_read((kv_op){KV_OP_SCAN_REVERSE, .from = keys[0], .to = TEXT("b"), .limit = 1}, "ab=3 ");
    expect_read((kv_op){KV_OP_KEYS, .from = keys[0], .to = TEXT("b")}, "a= ab= ");
    OK(kv_tx_execute(tx, &(kv_op){KV_OP_COUNT, .from = keys[0]}, &count));
    assert_int_equal(kv_result_number(count), 5);
    kv_result_free(count);
    OK(kv_tx_commit(tx));
    expect_stored("a=16 ab=3 big=9223372036854775807 empty= text=x ");
}

CASE(a_read_of_the_total_is_guarded)
{
    OK(INCR("a", 5));
    OK(GET("a"));
    OK(kv_incr(client, TEXT("a"), 0, NULL));
    expect_failure(kv_tx_commit(tx), KV_CONFLICT, "has changed");
}

CASE(increments_and_other_writes_of_a_key_apply_in_their_order)
{
    OK(INCR("a", 5));
    OK(PUT("a", "1"));
    OK(INCR("a", 1));
    OK(RUN(KV_OP_DELETE, .key = TEXT("big")));
    OK(INCR("big", 3));
    OK(INCR("empty", 1));
    OK(CLEAR("e", "z"));
    OK(INCR("text", 4));
    OK(kv_tx_commit(tx));
    expect_stored("a=2 big=3 text=4 ");
}

CASE(an_increment_that_fails_at_the_commit_names_its_key)
{
    OK(CLEAR("c", "f"));
    OK(INCR("a", 1));
    OK(INCR("text", 1));
    OK(INCR("u", 1));
    expect_failure(kv_tx_commit(tx), KV_NOT_A_NUMBER, "'text'");
    OK(INCR("a", 1));
    OK(INCR("big", 1));
    expect_failure(kv_tx_commit(tx), KV_OVERFLOW, "'big'");
}

CASE(the_only_increment_is_named)
{
    OK(PUT("a", "1"));
    OK(INCR("text", 1));
    expect_failure(kv_tx_commit(tx), KV_NOT_A_NUMBER, "'text'");
}

CASE(a_sound_increment_is_never_blamed)
{
    OK(INCR("a", 1));
    OK(INCR("text", 1));
    OK(INCR("u", 1));
    assert_int_equal(kv_tx_commit(tx), KV_NOT_A_NUMBER);
    assert_null(strstr(kv_client_error(client), "'a'"));
    assert_null(strstr(kv_client_error(client), "'u'"));
}

CASE(an_increment_that_fails_earlier_names_its_key)
{
    OK(INCR("empty", 1));
    expect_failure(RUN(KV_OP_SCAN, .from = TEXT("a")), KV_NOT_A_NUMBER, "'empty'");
    OK(INCR("big", 1));
    expect_failure(GET("big"), KV_OVERFLOW, "'big'");
    OK(INCR("a", INT64_MAX));
    expect_failure(INCR("a", 1), KV_OVERFLOW, "'a'");
    char name[300] = "";
    memset(name, '\n', sizeof name - 1);
    OK(PUT(name, "01"));
    expect_failure(INCR(name, 1), KV_NOT_A_NUMBER, "\\x0a...' failed");
}

CASE(a_total_keeps_its_ttl_and_never_takes_that_of_a_put)
{
    kv_result *ttl = NULL;
    OK(RUN(KV_OP_PUT, .key = TEXT("b"), .ttl_ms = 1000));
    expect_failure(INCR("a", 1), KV_INVALID, "same ttl");
    OK(RUN(KV_OP_INCR, .key = TEXT("a"), .ttl_ms = 3600000));
    OK(kv_tx_commit(tx));
    begin();
    OK(INCR("a", 1));
    OK(GET("a"));
    OK(kv_tx_commit(tx));
    OK(kv_execute(client, &(kv_op){KV_OP_TTL, .key = TEXT("a")}, &ttl));
    assert_in_range(kv_result_number(ttl), 1, 3600000);
    kv_result_free(ttl);
}

CASE(a_key_outside_the_lock_is_named)
{
    const kv_bytes key = TEXT("a");
    kv_token token;
    OK(kv_lock(client, &key, 1, NULL, &token));
    kv_tx_use_lock(tx, token);
    OK(GET("a"));
    OK(INCR("a", 1));
    OK(PUT("order/10", ""));
    assert_int_equal(kv_tx_commit(tx), KV_LOCK_LOST);
    OK(kv_unlock(client, token));
    expect_failure(kv_tx_commit(tx), KV_LOCK_LOST, "does not cover the key 'order/10'");
}

CASE(a_zero_token_does_not_stand_for_no_lock)
{
    kv_tx_use_lock(tx, (kv_token){0});
    expect_failure(INCR("a", 1), KV_INVALID, "zero token");
}

CASE(a_lock_that_has_ended_blames_no_key)
{
    const kv_bytes key = TEXT("a");
    kv_token token;
    OK(kv_lock(client, &key, 1, NULL, &token));
    kv_tx_use_lock(tx, token);
    OK(INCR("a", 1));
    OK(kv_unlock(client, token));
    expect_failure(kv_tx_commit(tx), KV_LOCK_LOST, "has expired or was released");
}

CASES_MAIN(fill, finish)
