/* SPDX-License-Identifier: Apache-2.0 */
/* api_answers: an answer is found until the client says that it needs it no more, and the tables stay bounded. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/api/api_answers.h"

static kv_message_id id_of(uint64_t session, uint64_t sequence)
{
    return (kv_message_id){.session = {{{session}, {0}}}, .sequence = sequence};
}

static void add(struct api_answers *answers, uint64_t session, uint64_t sequence, uint64_t floor)
{
    api_answers_add(answers, id_of(session, sequence), floor, (kv_timestamp){{sequence}, {1}},
                    (kv_index){sequence}, kv_slice_of(&sequence, sizeof sequence));
}

static enum api_answer_state look(const struct api_answers *answers, uint64_t session,
                                  uint64_t sequence)
{
    const struct api_answer *found = NULL;
    enum api_answer_state state = api_answers_find(answers, id_of(session, sequence), &found);
    if (state == API_ANSWER_KNOWN) {
        assert_int_equal(found->timestamp.clock.value, sequence);
        assert_memory_equal(found->body.data, &sequence, sizeof sequence);
    }
    return state;
}

static void an_answer_is_known_until_the_floor_passes_it(void **state)
{
    (void)state;
    struct api_answers answers = {0};
    assert_int_equal(look(&answers, 1, 1), API_ANSWER_NONE);
    add(&answers, 1, 1, 0);
    add(&answers, 1, 3, 0);
    add(&answers, 1, 2, 0); /* another group had it first */
    assert_int_equal(look(&answers, 1, 1), API_ANSWER_KNOWN);
    assert_int_equal(look(&answers, 1, 2), API_ANSWER_KNOWN);
    assert_int_equal(look(&answers, 1, 3), API_ANSWER_KNOWN);
    assert_int_equal(look(&answers, 2, 1), API_ANSWER_NONE);
    add(&answers, 1, 4, 2);
    assert_int_equal(look(&answers, 1, 1), API_ANSWER_DROPPED);
    assert_int_equal(look(&answers, 1, 2), API_ANSWER_DROPPED);
    assert_int_equal(look(&answers, 1, 3), API_ANSWER_KNOWN);
    assert_int_equal(look(&answers, 1, 5), API_ANSWER_NONE);
    api_answers_close(&answers);
}

static void a_message_below_the_floor_leaves_no_answer(void **state)
{
    (void)state;
    struct api_answers answers = {0};
    add(&answers, 1, 5, 4);
    add(&answers, 1, 2, 0); /* given up by its client, waited for by another group */
    assert_int_equal(look(&answers, 1, 2), API_ANSWER_DROPPED);
    assert_int_equal(look(&answers, 1, 5), API_ANSWER_KNOWN);
    api_answers_close(&answers);
}

static void a_client_that_never_moves_its_floor_loses_its_oldest_answers(void **state)
{
    (void)state;
    struct api_answers answers = {0};
    for (uint64_t i = 1; i <= API_ANSWERS_MAX + 10; i++) {
        add(&answers, 1, i, 0);
    }
    assert_int_equal(look(&answers, 1, 10), API_ANSWER_DROPPED);
    assert_int_equal(look(&answers, 1, 11), API_ANSWER_KNOWN);
    api_answers_close(&answers);
}

static void the_session_used_least_recently_is_forgotten(void **state)
{
    (void)state;
    struct api_answers answers = {0};
    for (uint64_t i = 1; i <= API_SESSIONS_MAX; i++) {
        add(&answers, i, 1, 0);
    }
    add(&answers, 1, 2, 0); /* the oldest one is used again */
    add(&answers, API_SESSIONS_MAX + 1, 1, 0);
    assert_int_equal(api_answers_sessions(&answers), API_SESSIONS_MAX);
    assert_int_equal(look(&answers, 1, 1), API_ANSWER_KNOWN);
    assert_int_equal(look(&answers, 2, 1), API_ANSWER_NONE);
    assert_int_equal(look(&answers, 3, 1), API_ANSWER_KNOWN);
    api_answers_close(&answers);
}

static void a_loaded_table_knows_and_forgets_the_same_answers(void **state)
{
    (void)state;
    struct api_answers saved = {0}, loaded = {0};
    struct kv_buffer bytes = {0};
    for (uint64_t i = 1; i <= API_SESSIONS_MAX; i++) {
        add(&saved, i, 1, 0);
    }
    add(&saved, 1, 2, 1);
    add(&saved, 1, 4, 1);
    api_answers_save(&saved, &bytes);
    struct kv_le_reader reader = {.rest = kv_buffer_slice(&bytes)};
    api_answers_load(&loaded, &reader);
    assert_true(kv_le_reader_is_done(&reader));
    add(&loaded, API_SESSIONS_MAX + 1, 1, 0);
    assert_int_equal(look(&loaded, 1, 1), API_ANSWER_DROPPED);
    assert_int_equal(look(&loaded, 1, 2), API_ANSWER_KNOWN);
    assert_int_equal(look(&loaded, 1, 3), API_ANSWER_NONE);
    assert_int_equal(look(&loaded, 1, 4), API_ANSWER_KNOWN);
    assert_int_equal(look(&loaded, 2, 1), API_ANSWER_NONE); /* it was used least recently */
    assert_int_equal(look(&loaded, 3, 1), API_ANSWER_KNOWN);
    api_answers_close(&saved);
    api_answers_close(&loaded);
    kv_buffer_close(&bytes);
}

static void every_truncated_table_is_refused(void **state)
{
    (void)state;
    struct api_answers answers = {0};
    struct kv_buffer bytes = {0};
    add(&answers, 1, 1, 0);
    add(&answers, 2, 1, 0);
    api_answers_save(&answers, &bytes);
    for (size_t size = 0; size < bytes.size; size++) {
        struct kv_le_reader reader = {.rest = kv_slice_of(bytes.data, size)};
        api_answers_close(&answers);
        api_answers_load(&answers, &reader);
        assert_true(reader.failed);
    }
    api_answers_close(&answers);
    kv_buffer_close(&bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_answer_is_known_until_the_floor_passes_it),
        cmocka_unit_test(a_message_below_the_floor_leaves_no_answer),
        cmocka_unit_test(a_client_that_never_moves_its_floor_loses_its_oldest_answers),
        cmocka_unit_test(the_session_used_least_recently_is_forgotten),
        cmocka_unit_test(a_loaded_table_knows_and_forgets_the_same_answers),
        cmocka_unit_test(every_truncated_table_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
