/* SPDX-License-Identifier: Apache-2.0 */
/* service: what the checks of counter and chirper refuse, the graph, and the command lines. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "bench/apps/chirper_graph.h"
#include "bench/apps/chirper_timeline.h"
#include "bench/apps/counter_check.h"
#include "bench/apps/service.h"
#include "bench/report/page.h"

static void counts_in_any_order_are_fine_if_each_has_its_own_sum(void **state)
{
    struct counter_check check = {0};

    (void)state;
    for (int64_t i = 1000; i > 0; i--) {
        assert_null(counter_check_answer(&check, 0, i));
    }
    assert_null(counter_check_end(&check, 1000));
    assert_null(counter_check_answer(&check, 1000, 100000));
    counter_check_close(&check);
}

static void a_sum_that_was_told_twice_is_found(void **state)
{
    struct counter_check check = {0};

    (void)state;
    assert_null(counter_check_answer(&check, 0, 1));
    assert_null(counter_check_answer(&check, 0, 2));
    assert_string_equal(counter_check_answer(&check, 0, 1), "was returned twice");
    assert_non_null(counter_check_answer(&check, 0, 0));
    assert_non_null(counter_check_answer(&check, 0, -5));
    assert_non_null(counter_check_answer(&check, 0, INT64_MAX));
    counter_check_close(&check);
}

static void a_count_that_goes_back_in_time_is_found(void **state)
{
    struct counter_check check = {0};

    (void)state;
    assert_null(counter_check_answer(&check, 0, 7));
    assert_string_equal(counter_check_answer(&check, 7, 3),
                        "is not above a value returned before it started");
    counter_check_close(&check);
}

static void lost_and_repeated_counts_are_found_in_the_end(void **state)
{
    struct counter_check check = {0};

    (void)state;
    assert_null(counter_check_answer(&check, 0, 1));
    assert_null(counter_check_answer(&check, 0, 3));
    assert_string_equal(counter_check_end(&check, 2), "is less than was acknowledged");
    assert_string_equal(counter_check_end(&check, 3), "is more than was requested");
    check.in_doubt = 2;
    assert_null(counter_check_end(&check, 3));
    assert_null(counter_check_end(&check, 4));
    assert_string_equal(counter_check_end(&check, 5), "is more than was requested");
    assert_string_equal(counter_check_end(&check, -1), "is less than was acknowledged");
    counter_check_close(&check);
}

static void graph_of(struct chirper_graph *graph, uint32_t users, uint32_t communities,
                     double locality)
{
    struct kv_prng prng;

    kv_prng_init(&prng, 1);
    chirper_graph_init(graph, users, communities, locality, 8, &prng);
}

static void the_graph_has_a_few_very_popular_users(void **state)
{
    struct chirper_graph graph;
    uint32_t all = 0, most = 0, popular = 0;

    (void)state;
    graph_of(&graph, 2000, 4, 0.9);
    for (uint32_t user = 0; user < 2000; user++) {
        uint32_t count = graph.followers[user].count;

        assert_int_equal(graph.following[user].count, 8);
        assert_true(count <= CHIRPER_FOLLOWERS_MAX);
        all += count;
        most = count > most ? count : most;
        popular += count > 40 ? count : 0;
    }
    assert_int_equal(all, 16000);
    /* A hundredth of the users would have a hundredth of the followers, if they were alike. */
    assert_true(most > 200);
    assert_true(popular > all / 3);
    chirper_graph_close(&graph);
}

static double local_share(double locality, uint32_t communities)
{
    struct chirper_graph graph;
    uint32_t local = 0, all = 0;

    graph_of(&graph, 2000, communities, locality);
    for (uint32_t user = 0; user < 2000; user++) {
        for (uint32_t i = 0; i < graph.following[user].count; i++) {
            local += graph.following[user].users[i] % communities == user % communities;
            all++;
        }
    }
    chirper_graph_close(&graph);
    return (double)local / all;
}

static void locality_is_the_share_of_the_own_community(void **state)
{
    (void)state;
    assert_true(local_share(1, 4) == 1);
    assert_true(local_share(0, 4) == 0);
    assert_true(local_share(0.9, 4) > 0.85 && local_share(0.9, 4) < 0.93);
    assert_true(local_share(0.5, 1) == 1);
}

static void follows_and_unfollows_keep_both_sides(void **state)
{
    struct chirper_graph graph;
    struct kv_prng prng;
    uint32_t other = 0;

    (void)state;
    kv_prng_init(&prng, 2);
    chirper_graph_init(&graph, 3, 2, 0.5, 8, &prng);
    /* There are only two others. */
    assert_int_equal(graph.following[0].count, 2);
    assert_false(chirper_graph_draw(&graph, 0, &prng, &other));
    chirper_graph_unfollow(&graph, 0, 2);
    assert_false(chirper_graph_follows(&graph, 0, 2));
    assert_int_equal(graph.followers[2].count, 1);
    assert_true(chirper_graph_draw(&graph, 0, &prng, &other));
    assert_int_equal(other, 2);
    chirper_graph_follow(&graph, 0, 2);
    assert_int_equal(graph.followers[2].count, 2);
    chirper_graph_close(&graph);
}

/* Several clients can draw a user who has room for only one more follower. */
static void follows_in_flight_do_not_exceed_the_most_followers(void **state)
{
    const struct chirper_shape shape = {
        .users = CHIRPER_FOLLOWERS_MAX + 2, .communities = 1, .skew = 1};
    struct chirper_graph graph;
    struct kv_prng prng;

    (void)state;
    kv_prng_init(&prng, 1);
    chirper_graph_init_shape(&graph, &shape, &prng);
    for (uint32_t user = 1; user < shape.users; user++) {
        assert_int_equal(chirper_graph_follow(&graph, user, 0), user <= CHIRPER_FOLLOWERS_MAX);
    }
    assert_int_equal(graph.followers[0].count, CHIRPER_FOLLOWERS_MAX);
    assert_false(chirper_graph_follows(&graph, shape.users - 1, 0));
    chirper_graph_close(&graph);
}

/* A timeline of posts given as author, number, author, number ... */
static const char *check(const uint32_t *numbers, size_t count, struct chirper_post last)
{
    static char text[CHIRPER_POST_BYTES * 64];

    for (size_t i = 0; i < count; i++) {
        chirper_post_write((struct chirper_post){numbers[2 * i], numbers[2 * i + 1]},
                           text + i * CHIRPER_POST_BYTES);
    }
    return chirper_timeline_check(kv_bytes_of(text, count * CHIRPER_POST_BYTES), last);
}

static void posts_of_one_author_are_in_order_and_there_once(void **state)
{
    static const uint32_t good[] = {7, 1, 8, 5, 7, 2, 8, 9}, twice[] = {7, 1, 8, 1, 7, 1},
                          back[] = {7, 3, 7, 2};

    (void)state;
    assert_null(check(good, 4, (struct chirper_post){0}));
    assert_null(check(NULL, 0, (struct chirper_post){0}));
    assert_string_equal(check(twice, 3, (struct chirper_post){0}),
                        "has posts of one author twice or in the wrong order");
    assert_string_equal(check(back, 2, (struct chirper_post){0}),
                        "has posts of one author twice or in the wrong order");
}

static void an_answered_post_has_to_be_there_unless_it_may_have_been_cut(void **state)
{
    static const uint32_t posts[] = {7, 1, 8, 5};
    uint32_t many[2 * CHIRPER_POSTS_KEPT];

    (void)state;
    assert_null(check(posts, 2, (struct chirper_post){7, 1}));
    assert_string_equal(check(posts, 2, (struct chirper_post){7, 2}), "lacks an acknowledged post");
    assert_string_equal(check(NULL, 0, (struct chirper_post){7, 1}), "lacks an acknowledged post");
    for (uint32_t i = 0; i < CHIRPER_POSTS_KEPT; i++) {
        many[2 * i] = 9;
        many[2 * i + 1] = i + 1;
    }
    assert_null(check(many, CHIRPER_POSTS_KEPT, (struct chirper_post){7, 1}));
}

static void what_is_no_post_is_found(void **state)
{
    char text[CHIRPER_POST_BYTES];

    (void)state;
    chirper_post_write((struct chirper_post){12, 34}, text);
    assert_memory_equal(text, "@00000012 #00000034 ", 20);
    assert_string_equal(
        chirper_timeline_check(kv_bytes_of(text, sizeof text - 1), (struct chirper_post){0}),
        "contains a partial post");
    for (size_t i = 0; i < sizeof text; i++) {
        text[i] ^= 1;
        assert_non_null(
            chirper_timeline_check(kv_bytes_of(text, sizeof text), (struct chirper_post){0}));
        text[i] ^= 1;
    }
}

static void communities_can_be_unequal_and_stay_whole_where_they_fit(void **state)
{
    const struct chirper_shape shape = {.users = 1000, .communities = 20, .skew = 4, .follows = 8};
    struct chirper_graph graph;
    struct kv_prng prng;
    uint8_t homes[1000];
    uint32_t counts[5] = {0};

    (void)state;
    kv_prng_init(&prng, 1);
    chirper_graph_init_shape(&graph, &shape, &prng);
    assert_in_range(graph.by_community[0].size, 78, 82);
    assert_in_range(graph.by_community[19].size, 19, 21);
    chirper_graph_place(&graph, 4, homes);
    for (uint32_t user = 0; user < shape.users; user++) {
        const uint32_t first = graph.by_community[graph.community_of[user]].first;

        assert_int_equal(homes[user], homes[graph.members[first]]);
        counts[homes[user]]++;
        assert_in_range(counts[homes[user]], 1, 275);
    }
    chirper_graph_close(&graph);
}

static void regrouping_changes_the_communities_and_keeps_the_bot(void **state)
{
    const struct chirper_shape shape = {
        .users = 1000, .communities = 8, .skew = 1, .follows = 8, .locality = 1, .bot_share = 0.5};
    struct chirper_graph graph;
    struct kv_prng prng;
    uint32_t stayed = 0;

    (void)state;
    kv_prng_init(&prng, 1);
    chirper_graph_init_shape(&graph, &shape, &prng);
    chirper_graph_regroup(&graph, &prng);
    for (uint32_t user = 1; user < shape.users; user++) {
        stayed += graph.community_of[user] == user % 8;
        assert_int_equal(graph.following[user].count, 8);
        assert_int_equal(graph.community_of[graph.following[user].users[0]],
                         graph.community_of[user]);
    }
    assert_in_range(stayed, 80, 170);
    assert_in_range(graph.following[0].count, 450, 560);
    chirper_graph_close(&graph);
}

static struct service_settings settings;
static char error[BENCH_ERROR_BYTES];

static bool parse(enum service_kind kind, const char *line, bool *help)
{
    static char text[256];
    char *words[16] = {(char *)"application"};
    int count = 1;

    snprintf(text, sizeof text, "%s", line);
    for (char *word = strtok(text, " "); word != NULL; word = strtok(NULL, " ")) {
        words[count++] = word;
    }
    return service_options_parse(kind, count, words, &settings, help, error);
}

static void each_application_has_its_options(void **state)
{
    bool help;

    (void)state;
    assert_true(parse(SERVICE_COUNTER, "", &help));
    assert_int_equal(settings.counters, 64);
    assert_string_equal(settings.prefix, "counter:");
    assert_true(parse(SERVICE_COUNTER, "--counters 9 --multi 50 -s 3 --at 1s kill 2", &help));
    assert_int_equal(settings.counters, 9);
    assert_true(settings.multi_percent == 50);
    assert_int_equal(settings.faults[0].node, 2);
    assert_true(parse(SERVICE_CHIRPER, "--users 50 --locality 0 --follows 3 --policy move", &help));
    assert_int_equal(settings.users, 50);
    assert_int_equal(settings.policy, KV_POLICY_MOVE);
    assert_true(settings.locality_percent == 0);
    assert_true(parse(SERVICE_CHIRPER, "--help", &help));
    assert_true(help);

    assert_false(parse(SERVICE_COUNTER, "--users 50", &help));
    assert_string_equal(error, "no such option: --users");
    assert_false(parse(SERVICE_CHIRPER, "--counters 50", &help));
    assert_false(parse(SERVICE_CHIRPER, "--users 1", &help));
    assert_string_equal(error, "--users \"1\": must be a number from 2 to 20000");
    assert_false(parse(SERVICE_CHIRPER, "now", &help));
    assert_string_equal(error, "unexpected argument \"now\"");
}

static void the_graph_has_options(void **state)
{
    bool help;

    (void)state;
    assert_true(parse(SERVICE_CHIRPER, "--communities 3 --skew 4 --bot 50 --regroup 90s", &help));
    assert_int_equal(settings.communities, 3);
    assert_int_equal(settings.skew, 4);
    assert_true(settings.bot_percent == 50);
    assert_int_equal(settings.regroup_ms, 90000);
    assert_false(parse(SERVICE_CHIRPER, "--communities 0", &help));
    assert_false(parse(SERVICE_CHIRPER, "--skew 0", &help));
    assert_false(parse(SERVICE_CHIRPER, "--regroup 10ms", &help));
}

static void the_page_plots_spanning_commands_and_throughput(void **state)
{
    static const char *const names[] = {"post", NULL};
    static struct service_result result = {.op_names = names, .runtime_us = 3000000, .regroups = 1};
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    bool help;

    (void)state;
    assert_true(parse(SERVICE_CHIRPER, "--regroup 1s -o html", &help));
    for (uint32_t second = 0; second < 3; second++) {
        bench_timeline_add(&result.timeline, second, false, 100);
        result.intervals[second] = (struct service_interval){{1}, {2}, 1};
    }
    assert_true(settings.html);
    page_write_application(out, service_result_json(&settings, &result));
    assert_int_equal(fclose(out), 0);
    assert_non_null(strstr(text, "Throughput over time"));
    assert_non_null(strstr(text, "Commands that span partitions"));
    assert_non_null(strstr(text, "Partitions per post"));
    assert_non_null(strstr(text, ">regroup<"));
    free(text);
    service_result_close(&result);
}

static void the_help_of_an_application_has_its_options_only(void **state)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);

    (void)state;
    service_options_help(SERVICE_CHIRPER, out);
    assert_int_equal(fclose(out), 0);
    assert_non_null(strstr(text, "--locality"));
    assert_non_null(strstr(text, "--seconds"));
    assert_null(strstr(text, "--counters"));
    free(text);
}

static void the_report_says_what_was_done_and_the_verdict(void **state)
{
    static const char *const names[] = {"count", NULL};
    static struct service_result result;
    bool help;

    (void)state;
    assert_true(parse(SERVICE_COUNTER, "", &help));
    result = (struct service_result){.op_names = names, .runtime_us = 2000000};
    bench_series_add(&result.series[0], BENCH_OUTCOME_OK, 100);
    bench_series_add(&result.series[0], BENCH_OUTCOME_IN_DOUBT, 100);
    bench_timeline_add(&result.timeline, 0, false, 100);
    snprintf(result.verdict, sizeof result.verdict, "exactly once");
    for (int json = 0; json < 2; json++) {
        char *text = NULL;
        size_t size = 0;
        FILE *out = open_memstream(&text, &size);

        settings.json = json == 1;
        service_report(out, &settings, &result);
        assert_int_equal(fclose(out), 0);
        assert_non_null(strstr(text, "exactly once"));
        assert_non_null(strstr(text, "IN_DOUBT"));
        assert_non_null(strstr(text, json ? "\"correct\": true" : "1 ok"));
        free(text);
    }
    service_result_close(&result);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(counts_in_any_order_are_fine_if_each_has_its_own_sum),
        cmocka_unit_test(a_sum_that_was_told_twice_is_found),
        cmocka_unit_test(a_count_that_goes_back_in_time_is_found),
        cmocka_unit_test(lost_and_repeated_counts_are_found_in_the_end),
        cmocka_unit_test(the_graph_has_a_few_very_popular_users),
        cmocka_unit_test(locality_is_the_share_of_the_own_community),
        cmocka_unit_test(follows_and_unfollows_keep_both_sides),
        cmocka_unit_test(follows_in_flight_do_not_exceed_the_most_followers),
        cmocka_unit_test(posts_of_one_author_are_in_order_and_there_once),
        cmocka_unit_test(an_answered_post_has_to_be_there_unless_it_may_have_been_cut),
        cmocka_unit_test(what_is_no_post_is_found),
        cmocka_unit_test(each_application_has_its_options),
        cmocka_unit_test(communities_can_be_unequal_and_stay_whole_where_they_fit),
        cmocka_unit_test(regrouping_changes_the_communities_and_keeps_the_bot),
        cmocka_unit_test(the_graph_has_options),
        cmocka_unit_test(the_page_plots_spanning_commands_and_throughput),
        cmocka_unit_test(the_help_of_an_application_has_its_options_only),
        cmocka_unit_test(the_report_says_what_was_done_and_the_verdict),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
