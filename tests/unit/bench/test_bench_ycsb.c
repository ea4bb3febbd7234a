/* SPDX-License-Identifier: Apache-2.0 */
/* YCSB's options, its property files, and what their properties make kvbench draw. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "bench/load/ycsb.h"

#define WORDS_MAX     40
#define DRAWS         10000
#define TEXT(literal) kv_slice_of(literal, sizeof(literal) - 1)

static struct bench_settings settings;
static char error[BENCH_ERROR_BYTES], notes[1024];

static enum bench_command parse(const char *line)
{
    static char text[512];
    char *words[WORDS_MAX + 1] = {"kvbench"};
    int count = 1;

    snprintf(text, sizeof text, "%s", line);
    for (char *word = strtok(text, " "); word != NULL; word = strtok(NULL, " ")) {
        assert_true(count < WORDS_MAX);
        words[count++] = word;
    }
    error[0] = '\0';
    const enum bench_command command = bench_options_parse(count, words, &settings, error);
    kv_buffer_append(&settings.notes, "", 1);
    snprintf(notes, sizeof notes, "%s", (const char *)settings.notes.data);
    kv_buffer_close(&settings.notes);
    return command;
}

static void parse_valid(const char *line)
{
    const enum bench_command command = parse(line);

    assert_string_equal(error, "");
    assert_int_equal(command, BENCH_COMMAND_RUN);
}

static void a_file_means_the_same_however_it_was_saved(void **state)
{
    const kv_slice files[] = {
        TEXT("ab=12\nc=x y\n"),
        TEXT("\xef\xbb\xbf"
             "ab=12\r\nc=x y"),
        TEXT("ab : 12 \t\rc\tx y\r"),
        TEXT("# caf\xe9 \\\n  ab 12\n\n! c=z\n\fc = x y\\"),
        TEXT("a\\\r\n   b=1\\\n\t2\nc=x \\\n  y\\\n\n"),
        TEXT("\\\n#d=a lone backslash does not continue into a comment\nab=12\nc=x y\n"),
        TEXT("\\u0061\\b=\\u00312\nc:x\\ y\n"),
        TEXT("ab=0\nc=\\\\\nab=12\n\xef\xbb\xbf"
             "c=x y\n"),
    };

    (void)state;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        struct bench_properties properties = {0};

        assert_true(bench_properties_parse(&properties, "f", files[i], error));
        assert_int_equal(properties.count, 2);
        assert_string_equal(properties.items[0].name, "ab");
        assert_string_equal(properties.items[0].value, "12");
        assert_string_equal(properties.items[1].name, "c");
        assert_string_equal(properties.items[1].value, "x y");
        bench_properties_close(&properties);
    }
}

static void messages_name_the_line_and_show_every_byte(void **state)
{
    struct bench_properties properties = {0};
    char shown[BENCH_PROPERTY_SHOWN_BYTES];

    (void)state;
    assert_false(bench_properties_parse(&properties, "f",
                                        TEXT("a=\\\r\n1\r\nb\\=\xe9=\\t\\n\nc=C:\\users"), error));
    assert_non_null(strstr(error, "f:4: a \\u lacks its four"));
    bench_property_show(&properties.items[1], shown);
    assert_string_equal(shown, "f:3: b=\\xe9=\\x0a");
    assert_false(bench_properties_parse(&properties, "f", TEXT("PK\3\4\0"), error));
    assert_string_equal(error,
                        "f:1: this is not UTF-8 text, as it has a NUL byte; save it as UTF-8");
    bench_properties_close(&properties);
}

static void the_command_line_overrides_even_a_later_file(void **state)
{
    struct bench_properties properties = {0};

    (void)state;
    assert_true(bench_properties_set(&properties, TEXT("a"), TEXT("1")));
    assert_true(bench_properties_parse(&properties, "f", TEXT("a=2\nb=2"), error));
    assert_true(bench_properties_parse(&properties, "g", TEXT("b=3"), error));
    assert_string_equal(properties.items[0].value, "1");
    assert_string_equal(properties.items[1].value, "3");
    bench_properties_close(&properties);
}

static void released_options_and_abbreviations_keep_their_meaning(void **state)
{
    (void)state;
    parse_valid("run -s 7 -t 2 --cluster -target --endpoints -s");
    assert_int_equal(settings.seconds, 7);
    assert_int_equal(settings.threads, 2);
    assert_string_equal(settings.cluster, "-target");
    assert_string_equal(settings.endpoints, "-s");
    assert_false(settings.progress || settings.no_load);
    parse_valid("-s8 -t3 --pr -dkv --th 4 --load --rate 5 run");
    assert_int_equal(settings.seconds, 8);
    assert_int_equal(settings.threads, 4);
    assert_true(settings.progress && settings.load_only && settings.poisson);
    assert_int_equal(settings.load_rate + settings.load_seconds, 0);
}

static void ycsb_options_stand_anywhere(void **state)
{
    static const char *const lines[] = {
        "run -s -threads 2000 -target 50",
        "-threads 2000 -s run -target 50",
        "-target 50 run kv -threads 2000 -s",
        "run -db kv -p threadcount=2000 -s -p target=50",
    };

    (void)state;
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        parse_valid(lines[i]);
        assert_true(settings.progress && !settings.poisson);
        assert_int_equal(settings.seconds, 10);
        assert_int_equal(settings.clients, 2000);
        assert_int_equal(settings.threads, 2);
        assert_int_equal(settings.rate, 50);
        assert_int_equal(settings.loop, BENCH_LOOP_RATE);
    }
}

static void properties_bring_the_defaults_of_ycsb(void **state)
{
    (void)state;
    parse_valid("run -p operationcount=9 -p maxexecutiontime=0 -target 0");
    assert_true(settings.no_load);
    assert_int_equal(settings.loop, BENCH_LOOP_CLOSED);
    assert_int_equal(settings.clients, 1);
    assert_int_equal(settings.operations, 9);
    assert_int_equal(settings.seconds, 0);
    assert_int_equal(settings.distribution, BENCH_UNIFORM);
    assert_float_equal(settings.workload->share[BENCH_READ], 0.95, 1e-6);
    parse_valid("load -p maxexecutiontime=3 -target 5 -p fieldlength=2 -p recordcount=+20");
    assert_true(settings.load_only && !settings.no_load);
    assert_int_equal(settings.load_seconds, 3);
    assert_int_equal(settings.load_rate, 5);
    assert_int_equal(settings.records, 20);
    assert_int_equal(settings.fields * settings.field_bytes, 20);
    parse_valid("run -w e -p scanproportion=30 -p insertproportion=1e1f");
    assert_int_equal(settings.distribution, BENCH_ZIPFIAN);
    assert_float_equal(settings.workload->share[BENCH_SCAN], 0.75, 1e-6);
}

static void every_ignored_property_is_named(void **state)
{
    (void)state;
    parse_valid(
        "run -p table=t -p readallfields=true -p writeallfields=false "
        "-p fieldcount=2 --value-bytes 9 -p workload=com.yahoo.ycsb.workloads.CoreWorkload");
    assert_string_equal(notes, "kvbench: ignored table=t (kvbench has no such setting)\n"
                               "kvbench: ignored writeallfields=false (kvbench always reads, "
                               "writes and verifies whole records)\n"
                               "kvbench: ignored fieldcount=2 (an option overrides it)\n");
    assert_int_equal(settings.records, 10000);
    assert_int_equal(settings.fields, 1);
}

static void the_forms_of_other_ycsb_clients_are_accepted(void **state)
{
    (void)state;
    parse_valid("-load -p workload=core -p recordcount=0 -p insertstart=5 -p insertcount=20000");
    assert_true(settings.load_only);
    assert_int_equal(settings.records, 20005);
    parse_valid("-t -w e -p maxscanlength=10000");
    assert_false(settings.load_only);
    assert_non_null(strstr(notes, "maxscanlength above 1000"));
}

static void a_property_that_one_file_sets_twice_is_named(void **state)
{
    struct bench_properties properties = {0};
    bool given[BENCH_OPTIONS] = {false};

    (void)state;
    parse_valid("run");
    assert_true(bench_properties_parse(&properties, "f", TEXT("target=5\ntarget=7"), error));
    assert_true(bench_ycsb_apply(&properties, given, &settings, error));
    kv_buffer_append(&settings.notes, "", 1);
    assert_non_null(strstr((const char *)settings.notes.data, "line 1 in favour of f:2: target=7"));
    kv_buffer_close(&settings.notes);
    bench_properties_close(&properties);
}

static void what_cannot_be_run_is_refused(void **state)
{
    static const char *const wrong[][2] = {
        {"run -p readproprtion=1", "did you mean readproportion?"},
        {"run -p recordCount=5", "did you mean recordcount?"},
        {"run -target", "argument missing: -target"},
        {"run -p", "argument missing: -p"},
        {"run -p x", "-p \"x\": must be NAME=VALUE"},
        {"run -s 0", "--seconds \"0\""},
        {"run -P /", "/: Is a directory"},
        {"run -threads 0", "threadcount=0: must be a whole number from 1 to 65536"},
        {"run -p readproportion=0,5", "readproportion=0,5: must be a number"},
        {"run -p readproportion=nan", "must be a number"},
        {"run -p readproportion=0 -p updateproportion=0", "all proportions are 0"},
        {"run -p workload=site.ycsb.workloads.TimeSeriesWorkload", "CoreWorkload"},
        {"run -p fieldlengthdistribution=histogram", "one of constant uniform zipfian"},
        {"run -p fieldlengthdistribution=uniform -p minfieldlength=101", "minfieldlength"},
        {"run -p fieldlength=200000", "fieldcount times fieldlength"},
        {"run -w e -p scanlengthdistribution=zipfian -p maxscanlength=10000001", "must not exceed"},
        {"-xyz", "no such option: -xyz"},
        {"run -n 5 kv -load", "no such option: -load"},
        {"run -w e -p minscanlength=101", "minscanlength"},
        {"load -p insertstart=10000", "insertstart"},
        {"load -p insertstart=1 -p insertcount=10000", "insertstart"},
        {"run -p exponential.percentile=100", "exponential.percentile"},
        {"run -p exponential.percentile=1e-20", "exponential.percentile"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_int_equal(parse(wrong[i][0]), BENCH_COMMAND_INVALID);
        if (strstr(error, wrong[i][1]) == NULL) {
            fail_msg("%s: %s", wrong[i][0], error);
        }
    }
}

/* The percentage of draws from 100 records that fall into low .. high. */
static uint32_t percent_within(const char *properties, uint64_t low, uint64_t high)
{
    struct bench_chooser chooser;
    struct kv_prng prng;
    uint32_t within = 0;
    char line[256];

    snprintf(line, sizeof line, "run -p recordcount=100 -p requestdistribution=%s", properties);
    parse_valid(line);
    kv_prng_init(&prng, 1);
    bench_chooser_init(&chooser, settings.workload, settings.distribution, settings.records, 0);
    for (uint32_t i = 0; i < DRAWS; i++) {
        const uint64_t record = bench_chooser_record(&chooser, 99, &prng);

        within += record >= low && record <= high;
    }
    return within * 100 / DRAWS;
}

static void records_are_drawn_as_the_properties_say(void **state)
{
    (void)state;
    assert_int_equal(percent_within("uniform -p insertstart=40 -p insertcount=10", 40, 49), 100);
    assert_int_equal(percent_within("zipfian -p insertstart=40", 40, 99), 100);
    assert_int_equal(percent_within("sequential -p insertstart=96", 97, 97), 25);
    assert_in_range(
        percent_within("hotspot -p hotspotdatafraction=.1 -p hotspotopnfraction=.6", 0, 9), 58, 62);
    assert_in_range(percent_within("hotspot -p hotspotdatafraction=1", 0, 49), 48, 52);
    assert_in_range(
        percent_within("exponential -p exponential.percentile=70 -p exponential.frac=.1", 90, 99),
        68, 72);
}

static void zipfian_scan_lengths_favour_the_shortest(void **state)
{
    struct bench_chooser chooser;
    struct kv_prng prng;
    uint32_t counts[21] = {0};

    (void)state;
    parse_valid(
        "run -w e -p scanlengthdistribution=zipfian -p minscanlength=5 -p maxscanlength=20");
    kv_prng_init(&prng, 1);
    bench_chooser_init(&chooser, settings.workload, settings.distribution, settings.records, 0);
    for (uint32_t i = 0; i < DRAWS; i++) {
        const uint32_t rows = bench_lengths_draw(&chooser.scan_rows, &prng);

        assert_in_range(rows, 5, 20);
        counts[rows]++;
    }
    assert_true(counts[20] > 0 && counts[5] > 10 * counts[20]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_means_the_same_however_it_was_saved),
        cmocka_unit_test(messages_name_the_line_and_show_every_byte),
        cmocka_unit_test(the_command_line_overrides_even_a_later_file),
        cmocka_unit_test(released_options_and_abbreviations_keep_their_meaning),
        cmocka_unit_test(ycsb_options_stand_anywhere),
        cmocka_unit_test(properties_bring_the_defaults_of_ycsb),
        cmocka_unit_test(every_ignored_property_is_named),
        cmocka_unit_test(the_forms_of_other_ycsb_clients_are_accepted),
        cmocka_unit_test(a_property_that_one_file_sets_twice_is_named),
        cmocka_unit_test(what_cannot_be_run_is_refused),
        cmocka_unit_test(records_are_drawn_as_the_properties_say),
        cmocka_unit_test(zipfian_scan_lengths_favour_the_shortest),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
