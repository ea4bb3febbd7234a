/* SPDX-License-Identifier: Apache-2.0 */
/* Remembered searches save hashes, and change no name. */
#include "client/request/request_slot.h"
#include "tests/support/cases.h"

static uint64_t hashes;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
uint32_t __real_wire_bucket_of(kv_slice key);
uint32_t __wrap_wire_bucket_of(kv_slice key);

uint32_t __wrap_wire_bucket_of(kv_slice key)
{
    hashes++;
    return __real_wire_bucket_of(key);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int number_of(struct request_slots *slots, uint32_t slot)
{
    struct kv_buffer name = {0};
    kv_buffer_append(&name, &slot, sizeof slot);
    request_slot_place(slots, kv_slice_of_text("key"), &name);
    const int number = name.data[sizeof slot] << 8 | name.data[sizeof slot + 1];
    kv_buffer_close(&name);
    return number;
}

CASE(four_hundred_slots_rarely_search_again)
{
    struct request_slots *slots = request_slots_new(REQUEST_SLOTS_MAX);
    (void)state;
    for (int round = 0; round < 2; round++) {
        hashes = 0;
        for (uint32_t slot = 0; slot < 400; slot++) {
            (void)number_of(slots, slot);
        }
    }
    assert_in_range(hashes / 400, 1, 300);
    request_slots_destroy(&slots);
}

CASE(a_full_table_gives_the_names_of_an_empty_one)
{
    struct request_slots *full = request_slots_new(0);
    (void)state;
    for (uint32_t i = 0; i < 600; i++) {
        struct request_slots *empty = request_slots_new(0);
        assert_int_equal(number_of(full, i % 300), number_of(empty, i % 300));
        request_slots_destroy(&empty);
    }
    request_slots_destroy(&full);
}

CASES_MAIN(NULL, NULL)
