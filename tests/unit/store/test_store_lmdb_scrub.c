/* SPDX-License-Identifier: Apache-2.0 */
/* A scrub runs in slices, with checkpoints between them, and still verifies every row (Z9). */
/* Tests Z9 of store_lmdb.h. */
#include "partition/store/store_lmdb_internal.h"
#include "tests/support/cases.h"
#include "tests/support/lmdb_fixture.h"

#define MAP_BYTES   (UINT64_C(1) << 30)
#define KEYS        2000
#define SLICE_BYTES 20000

static int setup(void **state)
{
    struct lmdb_fixture *fixture = lmdb_fixture_new(1, MAP_BYTES);
    lmdb_fixture_change(fixture, KEYS, 2 * KEYS);
    lmdb_fixture_checkpoint(fixture);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    lmdb_fixture_destroy((struct lmdb_fixture **)state);
    return 0;
}

CASE(checkpoints_between_slices_keep_the_sum_right)
{
    struct lmdb_fixture *fixture = *state;
    struct store_lmdb_scrub scrub = {0};
    uint32_t slices = 0;
    for (; !scrub.finished; slices++) {
        assert_int_equal(store_lmdb_scrub(fixture->lmdb, SLICE_BYTES, &scrub), STATUS_OK);
        assert_false(scrub.read_again);
        lmdb_fixture_change(fixture, KEYS, KEYS / 20);
        if (slices % 3 == 0) { /* a write that is given up corrects nothing */
            lmdb_fixture_freeze(fixture);
            struct store_lmdb_write *write = lmdb_fixture_write(fixture);
            store_lmdb_write_abort(&write);
            lmdb_fixture_abandon(fixture);
        } else {
            lmdb_fixture_checkpoint(fixture);
        }
    }
    assert_true(slices >= 10);
}

/* Returns the status that ends the scrub. */
static enum status finish(struct lmdb_fixture *fixture, bool *ret_read_again)
{
    struct store_lmdb_scrub scrub = {0};
    enum status status = STATUS_OK;
    *ret_read_again = false;
    while (status == STATUS_OK && !scrub.finished) {
        status = store_lmdb_scrub(fixture->lmdb, SLICE_BYTES, &scrub);
        *ret_read_again = *ret_read_again || scrub.read_again;
    }
    return status;
}

/* All replicas would compute it wrongly at once. */
CASE(a_wrong_running_sum_is_no_damage)
{
    struct lmdb_fixture *fixture = *state;
    bool read_again = false;
    fixture->lmdb->scrubbed.sum.digest++;
    assert_int_equal(finish(fixture, &read_again), STATUS_OK);
    assert_true(read_again);
    assert_int_equal(finish(fixture, &read_again), STATUS_OK);
    assert_false(read_again);
}

CASE(a_row_that_the_file_has_lost_is_damage)
{
    struct lmdb_fixture *fixture = *state;
    struct store_lmdb_write *write = NULL;
    uint64_t generation = 0;
    bool read_again = false;
    assert_int_equal(store_lmdb_write_new(fixture->lmdb, &write), STATUS_OK);
    write->head.sums[1].digest++; /* The digest now covers a row that does not exist. */
    assert_int_equal(store_lmdb_write_commit(&write, &generation), STATUS_OK);
    assert_int_equal(finish(fixture, &read_again), STATUS_CORRUPT);
}

CASE(an_interrupt_ends_only_one_slice_early)
{
    struct lmdb_fixture *fixture = *state;
    struct store_lmdb_scrub scrub;
    lmdb_fixture_change(fixture, 4 * KEYS, 4 * KEYS);
    lmdb_fixture_checkpoint(fixture);
    store_lmdb_scrub_interrupt(fixture->lmdb);
    assert_int_equal(store_lmdb_scrub(fixture->lmdb, MAP_BYTES, &scrub), STATUS_OK);
    assert_false(scrub.finished);
    assert_int_equal(store_lmdb_scrub(fixture->lmdb, MAP_BYTES, &scrub), STATUS_OK);
    assert_true(scrub.finished);
    assert_false(scrub.read_again);
}

CASES_MAIN(setup, teardown)
