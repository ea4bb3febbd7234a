/* SPDX-License-Identifier: Apache-2.0 */
/* The sums of a WEIGH, and their way from the node to the client. */
#include "partition/command/weigh.h"
#include "tests/support/cases.h"

#define TWIN "{t3066}" /* This tag has the bucket of {acme}. */

static struct wire_weights page, all;
static struct wire_homes homes;

static int setup(void **state)
{
    (void)state;
    memset(&page, 0, sizeof page);
    memset(&all, 0, sizeof all);
    wire_homes_found(&homes, 1);
    homes.tags = true;
    return 0;
}

static void add_row(const char *key, size_t value_bytes)
{
    wire_weights_add_row(&page, &homes, (kv_group_id){1}, kv_slice_of_text(key), value_bytes);
}

static void send_page(void)
{
    struct kv_buffer bytes = {0};
    wire_weights_encode(&page, &bytes);
    assert_true(wire_weights_add_page(&all, kv_buffer_slice(&bytes)));
    kv_buffer_close(&bytes);
    memset(&page, 0, sizeof page);
}

static const struct wire_weight *acme(void)
{
    return &all.of[wire_bucket_of(kv_slice_of_text("{acme}"))];
}

CASE(pages_add_up_in_the_bucket_of_the_tag)
{
    add_row("{acme}1", 100);
    send_page();
    add_row("{acme}22", 1000);
    send_page();
    assert_int_equal(acme()->bytes, 7 + 100 + 8 + 1000 + 2 * WIRE_ROW_OVERHEAD_BYTES);
    assert_int_equal(acme()->name_bytes, 7 + 8 + 2 * WIRE_NAME_OVERHEAD_BYTES);
}

CASE(a_shared_bucket_is_named_after_its_larger_tag)
{
    for (int twin_is_first = 0; twin_is_first < 2; twin_is_first++) {
        setup(state);
        add_row(TWIN "0", twin_is_first ? 900 : 0);
        add_row("{acme}1", 500);
        send_page();
        add_row("{acme}2", 500);
        add_row(TWIN "3", twin_is_first ? 0 : 900);
        send_page();
        assert_int_equal(acme()->tag_size, 6);
        assert_memory_equal(acme()->tag, "{acme}", 6);
    }
}

CASE(a_placed_key_counts_for_its_partition_and_not_for_its_bucket)
{
    const kv_slice key = kv_slice_of_text("placed");
    (void)state;
    homes.of[wire_bucket_of(key)] = 2;
    add_row("placed", 10);
    send_page();
    assert_int_equal(all.of[wire_bucket_of(key)].bytes, 0);
    assert_int_equal(all.of[KV_BUCKETS + 1].bytes, 6 + 10 + WIRE_ROW_OVERHEAD_BYTES);
}

CASE(a_truncated_page_is_refused)
{
    struct kv_buffer bytes = {0};
    (void)state;
    add_row("{acme}1", 100);
    wire_weights_encode(&page, &bytes);
    for (size_t size = 1; size < bytes.size; size++) {
        assert_false(wire_weights_add_page(&all, kv_slice_of(bytes.data, size)));
    }
    kv_buffer_close(&bytes);
}

CASES_MAIN(setup, NULL)
