/* SPDX-License-Identifier: Apache-2.0 */
/* A packed copy of a checkpoint has the same content, and a store goes on from it. */
#include "partition/store/store_lmdb_internal.h"
#include "tests/support/cases.h"
#include "tests/support/lmdb_fixture.h"

#define MAP_BYTES (UINT64_C(1) << 30)
#define KEYS      2000

/* The target's environment is left with the copy, and its view is renewed. */
static enum status copy(struct lmdb_fixture *source, struct lmdb_fixture *target)
{
    struct store_lmdb_write *write = NULL;
    uint64_t generation = 0;
    store_lmdb_view_destroy(&target->view);
    assert_int_equal(store_lmdb_write_new(target->lmdb, &write), STATUS_OK);
    store_lmdb_write_copy(write, source->view);
    const enum status status = store_lmdb_write_commit(&write, &generation);
    assert_int_equal(store_lmdb_view_new(target->lmdb, &target->view), STATUS_OK);
    return status;
}

CASE(a_store_goes_on_from_a_smaller_copy)
{
    struct lmdb_fixture *source = lmdb_fixture_new(1, MAP_BYTES);
    struct lmdb_fixture *target = lmdb_fixture_new(1, MAP_BYTES);
    struct store_lmdb_sizes before, after;
    struct store_lmdb_walk walked, copied;
    for (uint32_t round = 0; round < 4; round++) {
        lmdb_fixture_change(source, KEYS, KEYS);
        lmdb_fixture_checkpoint(source);
    }
    lmdb_fixture_change(source, KEYS, KEYS / 4); /* these stay in the live layer */
    assert_int_equal(copy(source, target), STATUS_OK);
    assert_int_equal(store_lmdb_sizes(source->lmdb, &before), STATUS_OK);
    assert_int_equal(store_lmdb_sizes(target->lmdb, &after), STATUS_OK);
    assert_true(after.file_bytes < before.file_bytes / 2);
    assert_int_equal(store_lmdb_view_walk(source->view, &walked), STATUS_OK);
    assert_int_equal(store_lmdb_view_walk(target->view, &copied), STATUS_OK);
    assert_int_equal(copied.blob_bytes, walked.blob_bytes);

    for (uint32_t s = 0; s < FIXTURE_STORES; s++) {
        const struct store_base base = store_lmdb_view_base(target->view, s);
        store_rebase(source->stores[s], &base);
    }
    store_lmdb_view_destroy(&source->view);
    lmdb_fixture_check(source);
    lmdb_fixture_destroy(&source);
    lmdb_fixture_destroy(&target);
}

/* LMDB holds a transaction's pages in memory. */
CASE(a_large_copy_takes_several_transactions)
{
    static const uint8_t value[1 << 16];
    struct lmdb_fixture *source = lmdb_fixture_new(2, MAP_BYTES);
    struct lmdb_fixture *target = lmdb_fixture_new(2, MAP_BYTES);
    struct store_lmdb_walk copied;
    char text[FIXTURE_KEY_BYTES];
    MDB_envinfo before, after;
    for (uint64_t i = 0; i < 300; i++) {
        lmdb_fixture_put(source, 0, lmdb_fixture_key(text, i), kv_slice_of(value, sizeof value));
    }
    lmdb_fixture_checkpoint(source);
    assert_int_equal(mdb_env_info(target->lmdb->env, &before), 0);
    assert_int_equal(copy(source, target), STATUS_OK);
    assert_int_equal(mdb_env_info(target->lmdb->env, &after), 0);
    assert_true(after.me_last_txnid > before.me_last_txnid + 1);
    assert_int_equal(store_lmdb_view_walk(target->view, &copied), STATUS_OK);
    assert_int_equal(copied.rows, 300);
    lmdb_fixture_destroy(&source);
    lmdb_fixture_destroy(&target);
}

/* Otherwise the copy would get a new, matching digest, and scrubbing would never find the loss. */
CASE(a_checkpoint_that_lacks_a_row_is_not_copied)
{
    struct lmdb_fixture *source = lmdb_fixture_new(3, MAP_BYTES);
    struct lmdb_fixture *target = lmdb_fixture_new(3, MAP_BYTES);
    lmdb_fixture_change(source, KEYS, KEYS);
    lmdb_fixture_checkpoint(source);
    source->view->head.sums[0].count++;
    assert_int_equal(copy(source, target), STATUS_CORRUPT);
    lmdb_fixture_destroy(&source);
    lmdb_fixture_destroy(&target);
}

CASES_MAIN(NULL, NULL)
