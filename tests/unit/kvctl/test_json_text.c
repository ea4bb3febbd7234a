/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON writer gives the same bytes as the libraries, on random values. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <sodium.h>

#include "client/format/json_text.h"
#include "multicast/base/prng.h"

enum { DRAWS = 20000, CHARACTERS_MAX = 70, BYTES_MAX = 4 * CHARACTERS_MAX + 1, DEPTH_MAX = 4 };

static struct kv_prng prng;

static uint64_t below(uint64_t bound)
{
    return kv_prng_below(&prng, bound);
}

/* Some wide characters have a byte that differs from an escaped one only in its high bit. */
static kv_bytes draw_bytes(char room[BYTES_MAX])
{
    static const char *const wide[] = {"\xc2\x80", "\xc2\xa2", "\xdc\x9f", "\xe2\x80\xa8",
                                       "\xf0\x9f\x98\x80"};
    const uint64_t odds = 2 + below(100);
    char *end = room;
    for (uint64_t left = below(CHARACTERS_MAX); left > 0; left--) {
        if (below(odds) == 0) {
            end = stpcpy(end, wide[below(sizeof wide / sizeof *wide)]);
        } else {
            *end++ = (char)(below(odds) == 0 ? below(256)
                            : below(8) == 0  ? below(128)
                                             : ' ' + below(96));
        }
    }
    *end = '\0';
    return kv_bytes_of(room, (size_t)(end - room));
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX deep at most */
static json_t *draw(int depth)
{
    char room[BYTES_MAX];
    const union {
        uint64_t bits;
        json_int_t integer;
        double real;
    } number = {below(UINT64_MAX)};
    switch (below(depth < DEPTH_MAX ? 7 : 5)) {
    case 0:
        return below(3) == 0 ? json_null() : json_boolean(below(2));
    case 1:
        return json_integer(number.integer);
    case 2:
        return json_pack("[o?]", json_real(number.real));
    case 3:
    case 4:
        return format_bytes_json(KVCTL_ENCODING_UTF8, draw_bytes(room));
    default:
        break;
    }
    json_t *json = below(2) == 0 ? json_array() : json_object();
    for (uint64_t left = below(6); left > 0; left--) {
        json_t *member = draw(depth + 1);
        if (json_is_array(json)) {
            json_array_append_new(json, member);
        } else {
            json_object_set_new(json, draw_bytes(room).data, member);
        }
    }
    return json;
}

static void the_text_and_its_size_are_those_of_jansson(void **state)
{
    (void)state;
    for (int i = 0; i < DRAWS; i++) {
        struct kv_buffer text = {0};
        json_t *json = draw(0);
        char *wanted = json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY);
        assert_int_equal(format_json_write(NULL, json), strlen(wanted));
        assert_int_equal(format_json_write(&text, json), strlen(wanted));
        kv_buffer_append(&text, "", 1);
        assert_string_equal((const char *)text.data, wanted);
        free(wanted);
        json_decref(json);
        kv_buffer_close(&text);
    }
}

static void bytes_are_a_string_if_jansson_accepts_them_and_otherwise_hex(void **state)
{
    (void)state;
    for (int i = 0; i < DRAWS; i++) {
        char room[BYTES_MAX], hex[2 * BYTES_MAX];
        const kv_bytes bytes = draw_bytes(room);
        json_t *json = format_bytes_json(KVCTL_ENCODING_UTF8, bytes);
        json_t *wanted = json_stringn(bytes.data, bytes.size);
        if (wanted == NULL) {
            wanted =
                json_pack("{ss}", "hex", sodium_bin2hex(hex, sizeof hex, bytes.data, bytes.size));
        }
        assert_true(json_equal(json, wanted));
        json_decref(json);
        json_decref(wanted);
    }
}

static void a_written_row_has_the_text_of_its_pair_and_at_most_twice_its_bytes(void **state)
{
    (void)state;
    static const char controls[CHARACTERS_MAX];
    struct kv_buffer scratch = {0};
    for (int i = 0; i < DRAWS; i++) {
        char rooms[2][BYTES_MAX];
        struct kv_buffer text = {0};
        const kv_bytes key = draw_bytes(rooms[0]), value = draw_bytes(rooms[1]);
        json_t *pair = json_pack("[oo]", format_bytes_json(KVCTL_ENCODING_UTF8, key),
                                 format_bytes_json(KVCTL_ENCODING_UTF8, value));
        json_t *row = format_json_written_row(key, value, &scratch);
        char *wanted = json_dumps(pair, JSON_COMPACT);
        assert_non_null(row);
        assert_int_equal(format_json_write(&text, row), strlen(wanted));
        assert_memory_equal(text.data, wanted, text.size);
        free(wanted);
        json_decref(pair);
        json_decref(row);
        kv_buffer_close(&text);
    }
    assert_null(format_json_written_row(kv_bytes_of("k", 1), kv_bytes_of(controls, sizeof controls),
                                        &scratch));
    kv_buffer_close(&scratch);
}

/* The later bytes of a character have only one range, so its edges stand for them. */
static void each_character_is_judged_as_by_jansson(void **state)
{
    (void)state;
    static const uint8_t edges[] = {0x7f, 0x80, 0xbf, 0xc0};
    for (uint32_t i = 0; i < 1 << 19; i++) {
        const uint8_t bytes[] = {(uint8_t)(0x80 | i >> 12), (uint8_t)(i >> 4), edges[i >> 2 & 3],
                                 edges[i & 3]};
        for (size_t size = 1; size <= sizeof bytes; size++) {
            json_t *accepted = json_stringn((const char *)bytes, size);
            assert_int_equal(format_is_utf8(kv_bytes_of(bytes, size)), accepted != NULL);
            json_decref(accepted);
        }
    }
}

static void skipping_strings_changes_no_count(void **state)
{
    (void)state;
    for (int i = 0; i < DRAWS; i++) {
        uint8_t text[CHARACTERS_MAX];
        const size_t size = below(sizeof text);
        struct format_json_scan wanted = {0};
        for (size_t at = 0; at < size; at++) {
            text[at] = below(3) == 0 ? (uint8_t)"\"\\\\[]{},\n"[below(9)] : 'a';
            format_json_scan_byte(&wanted, text[at]);
        }
        const struct format_json_scan scan = format_json_scan_all(kv_slice_of(text, size));
        assert_int_equal(scan.place, wanted.place);
        assert_int_equal(scan.values, wanted.values);
        assert_int_equal(scan.depth_max, wanted.depth_max);
    }
}

static void hex_with_any_one_byte_replaced_is_decoded_as_by_libsodium(void **state)
{
    (void)state;
    for (int i = 0; i < DRAWS; i++) {
        char hex[2 * CHARACTERS_MAX];
        uint8_t wanted[CHARACTERS_MAX];
        const size_t size = 2 + 2 * below(CHARACTERS_MAX);
        struct kv_buffer bytes = {0};
        const char *error;
        for (size_t at = 0; at < size; at++) {
            hex[at] = "0123456789abcdefABCDEF"[below(22)];
        }
        hex[below(size)] = (char)below(256);
        const bool is_hex = sodium_hex2bin(wanted, sizeof wanted, hex, size, NULL, NULL, NULL) == 0;
        assert_int_equal(format_decode(KVCTL_ENCODING_HEX, kv_bytes_of(hex, size), &bytes, &error),
                         is_hex);
        assert_true(!is_hex ||
                    kv_slice_equal(kv_buffer_slice(&bytes), kv_slice_of(wanted, size / 2)));
        kv_buffer_close(&bytes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_text_and_its_size_are_those_of_jansson),
        cmocka_unit_test(bytes_are_a_string_if_jansson_accepts_them_and_otherwise_hex),
        cmocka_unit_test(a_written_row_has_the_text_of_its_pair_and_at_most_twice_its_bytes),
        cmocka_unit_test(each_character_is_judged_as_by_jansson),
        cmocka_unit_test(skipping_strings_changes_no_count),
        cmocka_unit_test(hex_with_any_one_byte_replaced_is_decoded_as_by_libsodium),
    };
    kv_prng_init(&prng, 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
