/* SPDX-License-Identifier: Apache-2.0 */
/* The table of Lua programs: its changes, its limits, and bytes that are no table. */
#include <stdio.h>
#include <string.h>

#include "multicast/wire/fields.h"
#include "multicast/wire/programs.h"
#include "tests/support/cases.h"

static struct wire_programs table, other;

static int close_tables(void **state)
{
    (void)state;
    wire_programs_close(&table);
    wire_programs_close(&other);
    return 0;
}

static enum status change(struct wire_programs *programs, const char *name, const char *source)
{
    return wire_programs_change(
        programs, (struct wire_program){kv_slice_of_text(name), kv_slice_of_text(source)});
}

static bool has(const char *name, const char *source)
{
    const struct wire_program *program = wire_programs_find(&table, kv_slice_of_text(name));
    return program != NULL && kv_slice_equal(program->source, kv_slice_of_text(source));
}

CASE(each_change_touches_one_program_and_raises_the_version)
{
    assert_int_equal(change(&table, "b", "1"), STATUS_OK);
    assert_int_equal(change(&table, "a", "2"), STATUS_OK);
    assert_int_equal(change(&table, "b", "3"), STATUS_OK);
    assert_true(has("a", "2") && has("b", "3") && table.count == 2);
    assert_int_equal(change(&table, "a", ""), STATUS_OK);
    assert_int_equal(change(&table, "a", ""), STATUS_NOT_FOUND);
    assert_true(has("b", "3") && table.count == 1);
    assert_int_equal(change(&table, "b", ""), STATUS_OK);
    assert_true(wire_programs_load(&other, kv_buffer_slice(&table.bytes)));
    assert_int_equal(other.version, 5);
    assert_int_equal(other.count, 0);
}

CASE(the_order_of_loading_does_not_change_the_bytes)
{
    assert_int_equal(change(&table, "a", "1"), STATUS_OK);
    assert_int_equal(change(&table, "b", "2"), STATUS_OK);
    assert_int_equal(change(&other, "b", "2"), STATUS_OK);
    assert_int_equal(change(&other, "a", "1"), STATUS_OK);
    assert_true(kv_slice_equal(kv_buffer_slice(&table.bytes), kv_buffer_slice(&other.bytes)));
}

CASE(a_full_table_takes_replacements_but_no_new_name)
{
    for (unsigned i = 0; i < WIRE_PROGRAMS_MAX; i++) {
        char name[sizeof "p4294967295"];
        snprintf(name, sizeof name, "p%u", i);
        assert_int_equal(change(&table, name, "1"), STATUS_OK);
    }
    assert_int_equal(change(&table, "more", "1"), STATUS_FULL);
    assert_int_equal(table.version, WIRE_PROGRAMS_MAX);
    assert_int_equal(change(&table, "p0", "2"), STATUS_OK);
    assert_true(has("p0", "2"));
}

CASE(the_sources_count_together)
{
    static char large[WIRE_PROGRAMS_BYTES_MAX];
    memset(large, '-', sizeof large - 1);
    assert_int_equal(change(&table, "large", large), STATUS_OK);
    assert_int_equal(change(&table, "small", "1"), STATUS_OK);
    assert_int_equal(change(&table, "small", "12"), STATUS_FULL);
    assert_true(has("small", "1") && has("large", large));
}

CASE(a_name_has_no_dot_and_fits_into_that_of_a_procedure)
{
    const char *const invalid[] = {"",   "a.b",      "a b",
                                   "a?", "\xc3\xa4", "12345678901234567890123456789012"};
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        assert_int_equal(change(&table, invalid[i], "1"), STATUS_INVALID);
    }
    assert_int_equal(change(&table, "aZ_-567890123456789012345678901", "1"), STATUS_OK);
    assert_true(kv_slice_equal(wire_program_of(kv_slice_of_text("a.b.c")), kv_slice_of_text("a")));
    assert_int_equal(wire_program_of(kv_slice_of_text("a.")).size, 0);
    assert_int_equal(wire_program_of(kv_slice_of_text(".b")).size, 0);
    assert_int_equal(wire_program_of(kv_slice_of_text("ab")).size, 0);
}

static bool loads(uint64_t version, const char *first, const char *second, const char *source)
{
    struct kv_buffer bytes = {0};
    wire_pack_array(&bytes, 2);
    wire_pack_uint(&bytes, version);
    wire_pack_array(&bytes, 2);
    for (int i = 0; i < 2; i++) {
        wire_pack_array(&bytes, 2);
        wire_pack_bytes(&bytes, kv_slice_of_text(i == 0 ? first : second));
        wire_pack_bytes(&bytes, kv_slice_of_text(source));
    }
    const bool is_table = wire_programs_load(&table, kv_buffer_slice(&bytes));
    kv_buffer_close(&bytes);
    return is_table;
}

CASE(bytes_that_are_no_table_change_nothing)
{
    assert_true(loads(7, "a", "b", "1"));
    assert_false(loads(0, "a", "b", "2"));
    assert_false(loads(8, "b", "a", "2"));
    assert_false(loads(8, "a", "a", "2"));
    assert_false(loads(8, "a", "b.", "2"));
    assert_false(loads(8, "a", "b", ""));
    assert_int_equal(change(&other, "c", "source"), STATUS_OK);
    for (size_t size = 0; size < other.bytes.size; size++) {
        assert_false(wire_programs_load(&table, kv_slice_of(other.bytes.data, size)));
    }
    assert_true(table.version == 7 && has("a", "1") && has("b", "1"));
}

CASES_MAIN(NULL, close_tables)
