/* SPDX-License-Identifier: Apache-2.0 */
/* The bytes of numbers are fixed, and a reader never passes the end of its input. */
#include "multicast/base/little_endian.h"
#include "tests/support/cases.h"

static const uint8_t bytes[] = {1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};

CASE(the_lowest_byte_comes_first)
{
    struct kv_buffer buffer = {0};
    kv_le_write_u8(&buffer, 0x01);
    kv_le_write_u32(&buffer, 0x05040302);
    kv_le_write_timestamp(&buffer, (kv_timestamp){{0x0d0c0b0a09080706}, {0x0f0e}});
    assert_true(kv_slice_equal(kv_buffer_slice(&buffer), kv_slice_of(bytes, sizeof bytes)));
    kv_le_put_u16(buffer.data + 1, 0xbbaa);
    assert_int_equal(kv_le_get_u32(buffer.data), 0x04bbaa01);
    kv_buffer_close(&buffer);
}

CASE(a_short_read_fails_all_later_ones)
{
    struct kv_le_reader reader = {.rest = kv_slice_of(bytes, sizeof bytes)};
    assert_int_equal(kv_le_read_u64(&reader), 0x0807060504030201);
    uint64_t number = 0;
    assert_false(kv_le_take_u64(&reader.rest, &number));
    assert_int_equal(kv_le_read_u64(&reader), 0);
    assert_int_equal(kv_le_read_u8(&reader), 0);
    assert_false(kv_le_reader_is_done(&reader));
}

CASES_MAIN(NULL, NULL)
