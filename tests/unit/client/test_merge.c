/* SPDX-License-Identifier: Apache-2.0 */
/* Tokens, and the cases of the merge that the simulator seldom reaches. */
#include <string.h>

#include "client/lib/watch/merge.h"
#include "tests/support/cases.h"

static const kv_slice prefix = {(const uint8_t *)"w/", 2};
static struct merge merge;

static void arrive(uint32_t group, uint64_t position, uint64_t clock, size_t bytes)
{
    static const uint8_t value[KV_VALUE_BYTES_MAX];
    merge_on_change(&merge, group,
                    &(struct wire_change){.index = position * WIRE_WATCH_WHOLE_PLACES,
                                          .kind = WIRE_CHANGE_PUT,
                                          .version = {{clock}, {1}},
                                          .key = prefix,
                                          .value = kv_slice_of(value, bytes)});
    merge_on_read(&merge, group, position + 1);
}

static enum merge_need run_round(struct merge_answer answer)
{
    merge_begin_round(&merge);
    merge_on_answer(&merge, 1, answer);
    return merge_step(&merge);
}

static uint64_t take(void)
{
    assert_int_equal(merge_step(&merge), MERGE_NEEDS_TAKING);
    merge_take(&merge);
    return TAILQ_FIRST(&merge.taken)->version.clock.value;
}

static void resume_by_text(void)
{
    struct token token;
    struct kv_buffer text = {0};
    merge_token(&merge, &token);
    token_append_positions(&token, prefix, &text);
    token_append_exceptions(&token, &text);
    kv_buffer_append(&text, "", 1);
    merge_close(&merge);
    assert_non_null(token_parse((const char *)text.data, kv_slice_of_text("w"), &token));
    assert_null(token_parse((const char *)text.data, prefix, &token));
    merge_init(&merge, &token);
    kv_buffer_close(&text);
}

CASE(a_token_covers_what_was_given_out_of_delivery_order)
{
    merge_init(&merge, &(struct token){1, {{.first = 5}}});
    for (uint64_t given = 0; given < 3; given++) {
        for (uint64_t i = 0; i < 3; i++) { /* Each has passed the next. */
            arrive(1, 5 + i, 30 - 10 * i, 1);
        }
        assert_int_equal(run_round((struct merge_answer){8, {{9}, {1}}, 1}),
                         MERGE_NEEDS_LATER_ROUND);
        (void)run_round((struct merge_answer){8, {{30}, {1}}, 1});
        assert_int_equal(take(), 10 + 10 * given);
        resume_by_text();
    }
    assert_int_equal(merge_step(&merge), MERGE_NEEDS_CHANGES);
    merge_close(&merge);
}

static void arrive_member(uint32_t group, uint64_t place, uint8_t member)
{
    merge_on_change(&merge, group,
                    &(struct wire_change){.index = 5 * WIRE_WATCH_WHOLE_PLACES + place,
                                          .kind = WIRE_CHANGE_PUT,
                                          .version = {{10}, {1}},
                                          .key = prefix,
                                          .member = member});
}

/* Partition 1 has changes of the members 2, 1 and 3, and partition 2 those of these two. */
static void arrive_bundle(uint8_t first, uint8_t second)
{
    arrive_member(1, 0, 2);
    arrive_member(1, 1, 1);
    arrive_member(1, 2, 3);
    arrive_member(2, 0, first);
    arrive_member(2, 1, second);
    merge_begin_round(&merge);
    for (uint32_t group = 1; group <= 2; group++) {
        merge_on_read(&merge, group, 6);
        merge_on_answer(&merge, group, (struct merge_answer){6, {{10}, {1}}, 2});
    }
}

static uint32_t take_changes(void)
{
    const struct merge_part *part;
    struct wire_change change;
    uint32_t count = 0;
    assert_int_equal(take(), 10);
    TAILQ_FOREACH(part, &merge.taken, by_position)
    {
        for (kv_slice rest = kv_buffer_slice(&part->changes); wire_changes_take(&rest, &change);) {
            count++;
        }
    }
    return count;
}

/* [OW16] Each member of a bundle is a transaction. */
CASE(a_token_resumes_between_the_members_of_a_bundle)
{
    static const uint32_t changes[] = {2, 1, 2};
    merge_init(&merge, &(struct token){2, {{.first = 5}, {.first = 5}}});
    for (uint8_t member = 1; member <= 3; member++) {
        arrive_bundle(3, 1);
        assert_int_equal(take_changes(), changes[member - 1]);
        assert_int_equal(TAILQ_FIRST(&merge.taken)->member, member);
        if (member == 3) {
            assert_int_equal(merge_step(&merge), MERGE_NEEDS_CHANGES);
        }
        resume_by_text();
    }
    merge_close(&merge);
}

CASE(a_bundle_is_given_whole_if_a_partition_has_not_named_its_members)
{
    merge_init(&merge, &(struct token){2, {{.first = 5}, {.first = 5}}});
    arrive_bundle(0, 0);
    assert_int_equal(take_changes(), 5);
    assert_int_equal(merge_step(&merge), MERGE_NEEDS_CHANGES);
    merge_close(&merge);
}

CASE(a_token_within_a_bundle_loses_no_change_that_lacks_its_member)
{
    merge_init(&merge, &(struct token){1, {{5, 6, {{10}, {1}}, .given_member = 1}}});
    arrive_member(1, 0, 0);
    assert_int_equal(merge.phase, MERGE_DISORDERED);
    merge_close(&merge);
}

CASE(a_round_waits_for_a_partition_that_an_answer_names)
{
    merge_init(&merge, &(struct token){1, {{.first = 1}}});
    arrive(1, 1, 10, 1);
    assert_int_equal(run_round((struct merge_answer){2, {{10}, {1}}, 2}), MERGE_NEEDS_PARTITIONS);
    merge_on_read(&merge, 2, 1);
    merge_on_answer(&merge, 2, (struct merge_answer){2, {{10}, {1}}, 2});
    assert_int_equal(merge_step(&merge), MERGE_NEEDS_CHANGES);
    arrive(2, 1, 10, 1);
    assert_int_equal(take(), 10);
    assert_int_equal(TAILQ_LAST(&merge.taken, merge_parts)->group, 2);
    assert_int_equal(merge.held_bytes, 0);
    merge_close(&merge);
}

CASE(held_changes_have_a_limit)
{
    merge_init(&merge, &(struct token){1, {{.first = 1}}});
    uint64_t count = 0;
    while (merge.phase == MERGE_OPEN && count < 1000) {
        count++;
        arrive(1, count, count, KV_VALUE_BYTES_MAX);
    }
    assert_int_equal(merge.phase, MERGE_OVERFULL);
    assert_in_range(count, 63, 64);
    merge_close(&merge);
}

CASE(no_malformed_token_is_read)
{
    static const char *const tails[] = {"",
                                        "-",
                                        "-1",
                                        "-1:",
                                        "-1:0",
                                        "-2:1",
                                        "-1:1,",
                                        "-1:1,1:1",
                                        "-1:-1",
                                        "-1:1 ",
                                        "-1:1~",
                                        "-1:1~0:2:3.1",
                                        "-1:1~1:2",
                                        "-1:1~2:2:3.1",
                                        "-1:1~1:2:3.64",
                                        "-1:1~1:2:3.1.",
                                        "-1:1~1:2:3.1.65",
                                        "-1:281474976710656",
                                        "-1:99999999999999999999999"};
    struct kv_buffer text = {0};
    struct token token;
    (void)state;
    for (size_t i = 0; i < sizeof tails / sizeof tails[0]; i++) {
        kv_buffer_clear(&text);
        token_append_positions(&(struct token){0}, prefix, &text);
        text.size--;
        kv_buffer_append(&text, tails[i], strlen(tails[i]) + 1);
        assert_non_null(token_parse((const char *)text.data, prefix, &token));
    }
    kv_buffer_close(&text);
}

CASE(the_present_needs_a_round_that_begins_after_the_question)
{
    merge_init(&merge, &(struct token){.count = 1, .of = {{.first = 1}}});
    merge_begin_round(&merge);
    merge_begin_now(&merge);
    merge_on_answer(&merge, 1, (struct merge_answer){.end = 1});
    assert_int_equal(merge_step(&merge), MERGE_NEEDS_ROUND);
    arrive(1, 1, 10, 0);
    assert_int_equal(run_round((struct merge_answer){.end = 2, .cursor = {{10}, {1}}}),
                     MERGE_NEEDS_TAKING);
    assert_int_not_equal(merge.phase, MERGE_OPEN);
    assert_int_equal(take(), 10);
    (void)merge_step(&merge);
    assert_int_equal(merge.phase, MERGE_OPEN);
    merge_close(&merge);
}

CASES_MAIN(NULL, NULL)
