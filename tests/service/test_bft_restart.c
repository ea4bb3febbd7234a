/* SPDX-License-Identifier: Apache-2.0 */
/* State that a restarted replica knows only from its checkpoint must reach its log, because the
 * next checkpoint replaces that one [bft.md, rule 19]. */
/* Tests rules 17 to 19 of bft.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/core/bft.h"

#define CONFIG_INDEX 10

static struct bft_list list_of(uint32_t epoch)
{
    return (struct bft_list){.epoch = epoch,
                             .faults = 1,
                             .count = 3,
                             .replicas = {{.key = {{1}}}, {.key = {{2}}}, {.key = {{3}}}}};
}

static struct bft *restart_from(const struct bft_certificate *checkpoint)
{
    const struct bft_settings settings = {{bft_sodium(), {{0}}}, 1, BFT_CUT_ENTRIES};
    const struct bft_list first = list_of(1);
    const struct counter_view learner = {.key = {{4}}};
    return bft_new(&settings, &first, &learner, checkpoint, (kv_instant){1});
}

static void the_epoch_certificate_outlives_the_checkpoint_that_held_it(void **unused)
{
    const struct bft_certificate last_of_first_epoch = {
        .at = {.term = bft_first_term(1), .index = CONFIG_INDEX},
        .list = list_of(2),
        .begin = {.term = bft_first_term(2), .index = CONFIG_INDEX}};
    struct bft_certificate next = last_of_first_epoch;
    (void)unused;
    next.at = (struct bft_position){.term = bft_first_term(2), .index = CONFIG_INDEX + 1};

    struct bft *first_run = restart_from(&last_of_first_epoch);
    const struct bft_event flush = {.kind = BFT_EVENT_FLUSH, .now = {1}};
    kv_slice log = kv_buffer_slice(&bft_step(first_run, &flush)->records);
    struct bft *second_run = restart_from(&next);
    for (struct bft_item record; bft_next_item(&log, &record);) {
        assert_int_equal(bft_replay(second_run, record.bytes, &(uint64_t){0}), STATUS_OK);
    }
    assert_non_null(bft_certificate_at(second_run, CONFIG_INDEX));
    bft_destroy(&first_run);
    bft_destroy(&second_run);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_epoch_certificate_outlives_the_checkpoint_that_held_it)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
