/* SPDX-License-Identifier: Apache-2.0 */
/* The lists of keys that a partition keeps for buckets that leave. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "partition/command/footprint.h"
#include "partition/kv/kv_lists.h"

static void the_keys_of_one_bucket_do_not_share_a_hash_chain(void **state)
{
    enum { KEYS = 2000, CHAIN_MAX = 40 };
    struct wire_homes homes;
    struct kv_lists *lists = kv_alloc_zero(1, sizeof *lists);
    (void)state;
    wire_homes_found(&homes, 1);
    lists->homes = &homes;
    lists->of[0].kept = true;
    for (uint64_t key = 0; HASH_COUNT(lists->of[0].keys) < KEYS; key++) {
        kv_lists_add(lists, kv_slice_of(&key, sizeof key));
    }
    const UT_hash_table *table = lists->of[0].keys->hh.tbl;
    for (unsigned i = 0; i < table->num_buckets; i++) {
        assert_in_range(table->buckets[i].count, 0, CHAIN_MAX);
    }
    kv_lists_destroy(&lists);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_keys_of_one_bucket_do_not_share_a_hash_chain),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
