/* SPDX-License-Identifier: Apache-2.0 */
/* The parser reports every difference between addresses on which one of its callers decides. */
#include "multicast/base/address.h"
#include "tests/support/cases.h"

static void assert_text(kv_slice slice, const char *text)
{
    assert_true(kv_slice_equal(slice, kv_slice_of_text(text)));
}

CASE(an_address_is_split_at_its_last_colon)
{
    static const struct {
        const char *text, *host, *name, *port;
        bool has_scheme;
    } cases[] = {{"tcp://a.b:1", "a.b", "a.b", "1", true},
                 {"a.b:1", "a.b", "a.b", "1", false},
                 {"TCP://a:1", "TCP://a", "TCP://a", "1", false},
                 {"tcp://[::1]:7", "[::1]", "::1", "7", true},
                 {"::1:7", "::1", "::1", "7", false},
                 {"[::1]", "[:", "[:", "1]", false},
                 {"[]:7", "[]", "", "7", false},
                 {"[:7", "[", "[", "7", false},
                 {"tcp://*:*", "*", "*", "*", true},
                 {":7", "", "", "7", false},
                 {"tcp://a", "a", "a", "", true},
                 {"tcp://", "", "", "", true},
                 {"", "", "", "", false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct kv_address address = kv_address_parse(kv_slice_of_text(cases[i].text));
        assert_int_equal(address.has_scheme, cases[i].has_scheme);
        assert_text(address.host, cases[i].host);
        assert_text(kv_address_unbracket(address.host), cases[i].name);
        assert_text(address.port_text, cases[i].port);
    }
}

CASE(the_form_of_a_port_is_reported)
{
    static const struct {
        const char *text;
        enum kv_port_form form;
        uint16_t port;
    } cases[] = {{"a", KV_PORT_MISSING, 0},
                 {"tcp://a", KV_PORT_MISSING, 0},
                 {"a:0", KV_PORT_DIGITS, 0},
                 {"a:65535", KV_PORT_DIGITS, 65535},
                 {"a:0000080", KV_PORT_DIGITS, 80},
                 {"a:+80", KV_PORT_PADDED, 80},
                 {"a: \t80", KV_PORT_PADDED, 80},
                 {"a:-0", KV_PORT_NEGATED, 0},
                 {"a:-18446744073709551615", KV_PORT_NEGATED, 1},
                 {"a:*", KV_PORT_ANY, 0},
                 {"a:", KV_PORT_INVALID, 0},
                 {"a:+", KV_PORT_INVALID, 0},
                 {"a:-1", KV_PORT_INVALID, 0},
                 {"a:80 ", KV_PORT_INVALID, 0},
                 {"a:0x50", KV_PORT_INVALID, 0},
                 {"a:65536", KV_PORT_INVALID, 0},
                 {"a:18446744073709551696", KV_PORT_INVALID, 0}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct kv_address address = kv_address_parse(kv_slice_of_text(cases[i].text));
        assert_int_equal(address.form, cases[i].form);
        assert_int_equal(address.port, cases[i].port);
    }
}

CASE(an_item_of_a_list_needs_no_terminator)
{
    const struct kv_address address = kv_address_parse(kv_slice_of("tcp://a:12,b:3", 10));
    assert_text(address.text, "a:12");
    assert_int_equal(address.port, 12);
}

CASE(the_scheme_is_added_once_and_nothing_is_cut_off)
{
    char text[sizeof "tcp://a:1"];
    assert_true(kv_address_with_scheme(kv_slice_of_text("a:1"), text, sizeof text));
    assert_string_equal(text, "tcp://a:1");
    assert_true(kv_address_with_scheme(kv_slice_of_text("tcp://b:1"), text, sizeof text));
    assert_string_equal(text, "tcp://b:1");
    assert_false(kv_address_with_scheme(kv_slice_of_text("a:12"), text, sizeof text));
    assert_string_equal(text, "");
}

CASES_MAIN(NULL, NULL)
