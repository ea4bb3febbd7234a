/* SPDX-License-Identifier: Apache-2.0 */
/* Requests are read the same however they are cut, and patterns match in bounded time. */
#include <fnmatch.h>
#include <string.h>

#include "client/gate/redis/commands/call.h"
#include "client/gate/redis/commands/pattern.h"
#include "tests/support/cases.h"

/* Words end with '|', requests with ';'. */
static void assert_read(const char *text, const char *wanted)
{
    const size_t size = strlen(text);
    for (size_t piece = 1; piece <= size; piece += 1 + piece / 64) {
        struct redis_reader reader = {0};
        struct kv_buffer found = {0};
        for (size_t at = 0; at < size && reader.error[0] == '\0';) {
            kv_slice input = kv_slice_of(text + at, size - at < piece ? size - at : piece);
            if (redis_read(&reader, &input) == REDIS_READ_REQUEST) {
                struct redis_call *call = redis_call_new(&reader);
                for (uint32_t i = 0; i < call->count; i++) {
                    kv_buffer_append(&found, call->words[i].data, call->words[i].size);
                    kv_buffer_append(&found, i + 1 < call->count ? "|" : ";", 1);
                }
                redis_call_destroy(&call);
                redis_reader_clear(&reader);
            }
            at = (size_t)((const char *)input.data - text);
        }
        kv_buffer_append(&found, reader.error, sizeof reader.error);
        assert_string_equal((const char *)found.data, wanted);
        kv_buffer_close(&found);
        redis_reader_close(&reader);
    }
}

CASE(requests_are_the_same_wherever_they_are_cut)
{
    assert_read("*3\r\n$3\r\nset\r\n$0\r\n\r\n$2\r\n\r\n\r\n*-1\r\n*0\r\n\r\nping\n",
                "set||\r\n;ping;");
    assert_read(" a\t\"b \\x41\\n\\\"\" 'c\\'\\n' \"\" \xff\r\n", "a|b A\n\"|c'\\n||\xff;");
}

CASE(broken_ones_get_the_errors_of_redis)
{
    static char endless[REDIS_LINE_BYTES_MAX + 2];
    assert_read("a\n*3000000000\r\n", "a;invalid multibulk length");
    assert_read("*1\r\n$-1\r\n", "invalid bulk length");
    assert_read("*1\r\n$2000000000\r\n", "invalid bulk length");
    assert_read("*1\r\nfoo\r\n", "expected '$', got 'f'");
    assert_read("\"a\"b\n", "unbalanced quotes in request");
    assert_read(memset(endless, 'a', sizeof endless - 1), "too big inline request");
}

CASE(memory_follows_what_has_come)
{
    struct redis_reader reader = {0};
    kv_slice input = kv_slice_of_text("*100000\r\n$1000000\r\nx");
    assert_int_equal(redis_read(&reader, &input), REDIS_READ_MORE);
    assert_in_range(redis_reader_memory(&reader), 1, 4096);
    redis_reader_close(&reader);
}

CASE(patterns_match_as_those_of_the_shell)
{
    static const char *const parts[] = {"a", "b", "*", "*", "?", "[ab]", "[^a]", "[a-c]", "\\*"};
    struct kv_prng chance;
    kv_prng_init(&chance, 1);
    for (int round = 0; round < 50000; round++) {
        char pattern[64] = "", text[8] = "", *end = pattern;
        for (uint64_t i = kv_prng_between(&chance, 0, 5); i > 0; i--) {
            end = stpcpy(end, parts[kv_prng_between(&chance, 0, 8)]);
        }
        for (uint64_t i = kv_prng_between(&chance, 0, 6); i > 0; i--) {
            text[i - 1] = "abc*"[kv_prng_between(&chance, 0, 3)];
        }
        assert_int_equal(redis_pattern_matches(kv_slice_of_text(pattern), kv_slice_of_text(text)),
                         fnmatch(pattern, text, 0) == 0);
    }
}

CASE(many_stars_do_not_take_for_ever)
{
    char text[KV_KEY_BYTES_MAX];
    assert_false(
        redis_pattern_matches(kv_slice_of_text("a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*b"),
                              kv_slice_of(memset(text, 'a', sizeof text), sizeof text)));
}

CASES_MAIN(NULL, NULL)
