/* SPDX-License-Identifier: Apache-2.0 */
/* The samples from which `kvctl top` estimates the heaviest keys and users. */
#include "multicast/node/base/node_internal.h"
#include "oracle/kvd/monitor/monitor_internal.h"
#include "partition/placement/placement_sample.h"
#include "tests/support/cases.h"

#define LIGHT_WORK 800
#define HEAVY_WORK 100000

static struct node *node;
static struct monitor *monitor;

static int setup(void **state)
{
    (void)state;
    monitor = kv_alloc_zero(1, sizeof *monitor);
    node = kv_alloc_zero(1, sizeof *node);
    node->now.us = MONITOR_HEAVY_US;
    node->settings.observer = (struct node_observer *)monitor;
    node->settings.observer->sampled = monitor_sample;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    kv_free(node);
    kv_free(monitor);
    return 0;
}

/* Returns the work of the sample that the request has become, or 0. */
static uint64_t request_after(uint64_t us, uint64_t work)
{
    const uint64_t count = monitor->heavy.count;
    node->now.us += us;
    monitor->now = node->now;
    node_meter_work(node, &(struct node_begun){.body = kv_slice_of_text(""), .work = work});
    return monitor->heavy.count == count ? 0
                                         : monitor->heavy.samples[count % MONITOR_SAMPLES_MAX].work;
}

/* A sample gives all of its work to one key and one user, so a large one would decide the order. */
CASE(no_sample_stands_for_much_of_a_burst)
{
    uint64_t sampled = 0;
    (void)state;
    for (uint64_t total = LIGHT_WORK; total <= 100000 * LIGHT_WORK; total += LIGHT_WORK) {
        const uint64_t work = request_after(1, LIGHT_WORK);
        const uint64_t most = total / 10 + LIGHT_WORK;
        sampled += work;
        assert_in_range(work, 0, most);
        assert_in_range(total - sampled, 0, most);
    }
}

CASE(a_load_that_has_ended_does_not_distort_the_next_burst)
{
    for (uint64_t us = 0; us < MONITOR_HEAVY_US; us += 500) {
        (void)request_after(500, HEAVY_WORK);
    }
    node->now.us += NODE_SAMPLE_PAUSE_US;
    no_sample_stands_for_much_of_a_burst(state);
}

CASE(under_steady_load_the_ring_covers_about_five_seconds)
{
    const struct monitor_heavy *heavy = &monitor->heavy;
    (void)state;
    for (uint64_t us = 0; us < 2 * MONITOR_HEAVY_US; us += 20) {
        (void)request_after(20, LIGHT_WORK);
    }
    const kv_instant oldest = heavy->samples[heavy->count % MONITOR_SAMPLES_MAX].at;
    assert_in_range(node->now.us - oldest.us, MONITOR_HEAVY_US / 10 * 9,
                    MONITOR_HEAVY_US / 10 * 11);
}

static void get(const struct wire_homes *homes, const char *key, uint64_t work)
{
    static struct wire_command command;
    struct kv_buffer body = {0};
    wire_command_begin(&command, WIRE_OP_GET);
    command.keys[command.key_count++] = kv_slice_of_text(key);
    wire_command_encode(&command, &body);
    monitor->now = node->now;
    (void)monitor_sample(
        &monitor->observer,
        &(struct node_begun){{1}, 0, kv_buffer_slice(&body), work, .homes = homes});
    kv_buffer_close(&body);
}

CASE(the_keys_of_a_tag_add_up_in_its_row_and_its_bucket)
{
    struct wire_homes homes;
    (void)state;
    wire_homes_found(&homes, 1);
    homes.tags = true;
    get(&homes, "{acme}1", 300);
    get(&homes, "{acme}2", 300);
    get(&homes, "untagged", 400);
    json_t *rows = monitor_heavy_rows(monitor, node, MONITOR_TAGS);
    assert_int_equal(json_array_size(rows), 1);
    assert_string_equal(survey_word(json_array_get(rows, 0), "tag"), "{acme}");
    assert_int_equal((int)survey_number(json_array_get(rows, 0), "percent_of_group"), 60);
    assert_int_equal(monitor->heavy.slots[wire_bucket_of(kv_slice_of_text("{acme}"))].work, 600);
    json_decref(rows);
}

/* An MPUT of this key spans partitions, and the sample stands for so many of them. */
static void span(const char *key, uint64_t operations)
{
    static struct wire_command command;
    struct wire_homes homes;
    struct kv_buffer body = {0};
    wire_homes_found(&homes, 1);
    wire_command_begin(&command, WIRE_OP_MPUT);
    command.keys[command.key_count++] = kv_slice_of_text(key);
    command.values[command.value_count++] = kv_slice_of_text("");
    wire_command_encode(&command, &body);
    monitor->now = node->now;
    (void)monitor_sample(&monitor->observer, &(struct node_begun){{1},
                                                                  0,
                                                                  kv_buffer_slice(&body),
                                                                  operations * LIGHT_WORK,
                                                                  &homes,
                                                                  {1, .spanning = 1},
                                                                  LIGHT_WORK});
    kv_buffer_close(&body);
}

static void span_many(const char *front, const char *end, int count)
{
    for (int i = 0; i < count; i++) {
        char key[64];
        snprintf(key, sizeof key, "%s%d%s", front, i, end);
        span(key, 1);
    }
}

/* Each expected row is "BY NAME PERCENT;". */
static void assert_spanning_rows(const char *expected)
{
    char text[512] = "";
    json_t *rows = monitor_spanning_rows(monitor);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        snprintf(text + strlen(text), sizeof text - strlen(text), "%s %s %.0f;",
                 survey_word(row, "by"), survey_word(row, "name"),
                 100 * survey_number(row, "share"));
    }
    json_decref(rows);
    assert_string_equal(text, expected);
}

CASE(spanning_commands_are_named_by_their_longest_frequent_prefix_or_their_tag)
{
    (void)state;
    span_many("fs/inode/", "/size", 70);
    span_many("fs/name/", "", 50);
    span_many("fs/rare/", "", 10);
    span_many("{shop7}item/", "", 40);
    span_many("{shop", "}cart", 6);
    span_many("user", "", 16);
    span("plain", 8);
    assert_spanning_rows("prefix fs/inode/ 35;prefix fs/name/ 25;tag {shop7} 20;prefix user 8;"
                         "prefix fs/ 5;prefix  4;prefix {shop 3;");
}

CASE(the_names_of_spanning_commands_are_few_and_recent)
{
    (void)state;
    span("old/1", 1000000);
    node->now.us += MONITOR_HEAVY_US + 1;
    span("new/1", 1);
    assert_spanning_rows("prefix new/ 100;");
    for (int i = 0; i < 3 * MONITOR_SAMPLES_MAX; i++) {
        char key[KV_KEY_BYTES_MAX + 1] = "";
        memset(key, '/', KV_KEY_BYTES_MAX);
        key[0] = (char)('A' + i % 50);
        span(key, 1);
    }
    json_t *rows = monitor_spanning_rows(monitor);
    assert_int_equal(json_array_size(rows), 10);
    json_decref(rows);
}

/* Sample an MPUT of the keys a, b, c and a receipt. Return the first bytes of the keys that are
 * kept, in ascending order. `members` makes it a bundle. */
static const char *kept_together(struct wire_tally tally, const char *members)
{
    static struct wire_command command;
    static char kept[4];
    const kv_slice keys[] = {kv_slice_of("\0r", 2), kv_slice_of_text("a"), kv_slice_of_text("b"),
                             kv_slice_of_text("c")};
    struct wire_homes homes;
    wire_homes_found(&homes, 1);
    wire_command_begin(&command, WIRE_OP_MPUT);
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        command.keys[command.key_count++] = keys[i];
    }
    if (members != NULL) {
        command.form = WIRE_BUNDLE_MPUTS;
        command.members.of_key = kv_slice_of_text(members);
    }
    monitor->command = command;
    monitor->now = node->now;
    monitor->together.count = 0;
    const struct node_begun begun = {.work = 1, .homes = &homes, .tally = tally, .own_work = 1};
    monitor_sample_together(monitor, &begun, /* the key a */ 1);
    json_t *answer = monitor_together(monitor);
    const json_t *hex =
        json_object_get(json_array_get(json_object_get(answer, "samples"), 0), "keys");
    memset(kept, 0, sizeof kept);
    assert_in_range(json_array_size(hex), 0, sizeof kept - 1);
    for (size_t i = 0; i < json_array_size(hex); i++) {
        kept[i] = (char)strtol(json_string_value(json_array_get(hex, i)), NULL, 16);
    }
    json_decref(answer);
    return kept;
}

CASE(a_sample_of_names_has_the_keys_of_one_operation_and_no_receipt)
{
    uint64_t named = PLACEMENT_SAMPLE_EMPTY;
    (void)state;
    named = placement_sample_with(named, wire_bucket_of(kv_slice_of_text("b")));
    named = placement_sample_with(named, wire_bucket_of(kv_slice_of_text("c")));
    assert_string_equal(kept_together((struct wire_tally){.operations = 2}, "1121"), "ac");
    assert_string_equal(kept_together((struct wire_tally){.operations = 2, .sample = named}, NULL),
                        "bc");
    assert_string_equal(kept_together((struct wire_tally){.operations = 2}, NULL), "");
    assert_string_equal(kept_together((struct wire_tally){.operations = 0}, "1121"), "");
    assert_string_equal(kept_together((struct wire_tally){.operations = 1}, NULL), "abc");

    monitor->now.us += MONITOR_HEAVY_US + 1;
    json_t *later = monitor_together(monitor);
    assert_int_equal(json_array_size(json_object_get(later, "samples")), 0);
    json_decref(later);
}

CASES_MAIN(setup, teardown)
