/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers are read exactly, or refused. */
#include "multicast/base/decimal.h"
#include "tests/support/cases.h"

CASE(only_digits_up_to_the_limit_are_a_number)
{
    static const char *const refused[] = {"", " 1", "1 ", "+1", "-0", "1:", "18446744073709551616"};
    uint64_t number = 7;
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        assert_false(kv_decimal_parse(kv_slice_of_text(refused[i]), UINT64_MAX, &number));
    }
    assert_false(kv_decimal_parse(kv_slice_of_text("6"), 5, &number));
    assert_int_equal(number, 7);
    assert_true(kv_decimal_parse(kv_slice_of_text("018446744073709551615"), UINT64_MAX, &number));
    assert_int_equal(number, UINT64_MAX);
}

CASE(the_text_moves_only_past_a_number)
{
    const char *text = "12:34";
    uint64_t number = 0;
    assert_false(kv_decimal_take(&text, 11, &number));
    assert_true(kv_decimal_take(&text, 12, &number));
    assert_int_equal(number, 12);
    assert_false(kv_decimal_take(&text, 99, &number));
    assert_string_equal(text, ":34");
}

CASE(a_signed_number_has_64_bits)
{
    int64_t number = 0;
    assert_true(kv_decimal_parse_signed(kv_slice_of_text("-9223372036854775808"), &number));
    assert_true(number == INT64_MIN);
    assert_false(kv_decimal_parse_signed(kv_slice_of_text("+9223372036854775808"), &number));
    assert_false(kv_decimal_parse_signed(kv_slice_of_text("-"), &number));
}

CASES_MAIN(NULL, NULL)
