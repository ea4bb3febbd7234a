/* SPDX-License-Identifier: Apache-2.0 */
/* What a restarted replica knows only from its checkpoint must reach its log, because the next
 * checkpoint replaces that one [rule 19]. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/sealed/sealed.h"

#define CONFIG_INDEX 10

static struct sealed_list list_of(uint32_t era)
{
    return (struct sealed_list){.era = era,
                                .faults = 1,
                                .count = 3,
                                .members = {{.key = {{1}}}, {.key = {{2}}}, {.key = {{3}}}}};
}

static struct sealed *restart_from(const struct sealed_certificate *checkpoint)
{
    const struct sealed_settings settings = {{seal_sodium(), {{0}}}, 1, SEALED_CUT_ENTRIES};
    const struct sealed_list first = list_of(1);
    const struct counter_view learner = {.key = {{4}}};
    return sealed_new(&settings, &first, &learner, checkpoint, (kv_instant){1});
}

static void the_epoch_certificate_outlives_the_checkpoint_that_held_it(void **unused)
{
    const struct sealed_certificate last_of_first_epoch = {
        .at = {.term = seal_first_term(1), .index = CONFIG_INDEX},
        .list = list_of(2),
        .begin = {.term = seal_first_term(2), .index = CONFIG_INDEX}};
    struct sealed_certificate next = last_of_first_epoch;
    (void)unused;
    next.at = (struct seal_mark){.term = seal_first_term(2), .index = CONFIG_INDEX + 1};

    struct sealed *first_run = restart_from(&last_of_first_epoch);
    const struct sealed_event flush = {.kind = SEALED_EVENT_FLUSH, .now = {1}};
    kv_slice log = kv_buffer_slice(&sealed_step(first_run, &flush)->records);
    struct sealed *second_run = restart_from(&next);
    for (struct sealed_item record; sealed_next_item(&log, &record);) {
        assert_int_equal(sealed_replay(second_run, record.bytes, &(uint64_t){0}), STATUS_OK);
    }
    assert_non_null(sealed_certificate_at(second_run, CONFIG_INDEX));
    sealed_destroy(&first_run);
    sealed_destroy(&second_run);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_epoch_certificate_outlives_the_checkpoint_that_held_it)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
