/* SPDX-License-Identifier: Apache-2.0 */
/* ycsb: one table row for each property, then the relations between them.
 * [YCSB CoreWorkload.java, Client.java] */
#include "bench/load/ycsb.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "bench/load/parse.h"
#include "client/format/guess.h"
#include "multicast/base/assert.h"
#include "multicast/base/limits.h"

#define COUNT_OF(array) (sizeof(array) / sizeof(array)[0])
#define MUST_BE_BYTES   96

/* Proportions are weights, which people also write as percentages or counts. */
#define WEIGHT_MAX 1000000000

/* Each thread sums over all lengths of a Zipf distribution before it starts. */
#define ZIPFIAN_SCAN_ROWS_MAX 10000000

const struct bench_workload bench_ycsb_core = {
    .name = "core",
    .share = {[BENCH_READ] = 0.95, [BENCH_UPDATE] = 0.05},
    .distribution = BENCH_UNIFORM,
    .fields = 10,
    .meaning = "YCSB's CoreWorkload",
    BENCH_WORKLOAD_DEFAULTS(1000),
};

enum kind {
    KIND_NUMBER,       /* a whole number in low .. high */
    KIND_LIMIT,        /* like KIND_NUMBER, but 0 counts as an absent property */
    KIND_REAL,         /* a double in low .. high */
    KIND_DISTRIBUTION, /* enum bench_distribution */
    KIND_SHAPE,        /* enum bench_shape, from `low` on */
    KIND_TEXT,         /* as long as its place allows */
    KIND_ORDER,        /* a bool: ordered */
    KIND_CLASS,        /* must name CoreWorkload */
    KIND_ALWAYS,       /* true whatever it says */
};

#define NO_OPTION BENCH_OPTIONS
#define PLACE(setting)                                                                             \
    offsetof(struct bench_settings, setting), sizeof((struct bench_settings *)0)->setting

static const struct meaning {
    const char *name;
    enum kind kind;
    enum bench_option option; /* the equivalent option, or NO_OPTION */
    uint64_t low, high;
    size_t place, bytes; /* the setting's offset and size */
} meanings[] = {
    {"workload", KIND_CLASS, NO_OPTION, 0, 0, 0, 0},
    {"recordcount", KIND_NUMBER, BENCH_OPTION_RECORDS, 2, BENCH_RECORDS_MAX, PLACE(records)},
    {"operationcount", KIND_LIMIT, BENCH_OPTION_OPERATIONS, 0, INT64_MAX, PLACE(operations)},
    {"maxexecutiontime", KIND_LIMIT, BENCH_OPTION_SECONDS, 0, BENCH_SECONDS_MAX, PLACE(seconds)},
    {"threadcount", KIND_NUMBER, BENCH_OPTION_CLIENTS, 1, BENCH_CLIENTS_MAX, PLACE(clients)},
    {"target", KIND_LIMIT, BENCH_OPTION_RATE, 0, BENCH_RATE_MAX, PLACE(rate)},
    {"insertstart", KIND_NUMBER, NO_OPTION, 0, BENCH_RECORDS_MAX, PLACE(custom.first_record)},
    {"insertcount", KIND_LIMIT, NO_OPTION, 0, BENCH_RECORDS_MAX, PLACE(custom.record_count)},
    {"insertorder", KIND_ORDER, NO_OPTION, 0, 0, PLACE(custom.ordered)},
    {"zeropadding", KIND_NUMBER, NO_OPTION, 0, BENCH_KEY_DIGITS_MAX, PLACE(custom.naming.digits)},
    {"keyprefix", KIND_TEXT, NO_OPTION, 0, 0, PLACE(custom.naming.prefix)},
    {"keylength", KIND_LIMIT, NO_OPTION, 0, KV_KEY_BYTES_MAX, PLACE(custom.key_bytes)},
    {"exportfile", KIND_TEXT, NO_OPTION, 0, 0, PLACE(export_file)},
    {"zipfianconstant", KIND_REAL, NO_OPTION, 0, 10, PLACE(custom.zipfian_constant)},
    {"deleteproportion", KIND_REAL, NO_OPTION, 0, WEIGHT_MAX, PLACE(custom.share[BENCH_DELETE])},
    {"readproportion", KIND_REAL, NO_OPTION, 0, WEIGHT_MAX, PLACE(custom.share[BENCH_READ])},
    {"updateproportion", KIND_REAL, NO_OPTION, 0, WEIGHT_MAX, PLACE(custom.share[BENCH_UPDATE])},
    {"insertproportion", KIND_REAL, NO_OPTION, 0, WEIGHT_MAX, PLACE(custom.share[BENCH_INSERT])},
    {"scanproportion", KIND_REAL, NO_OPTION, 0, WEIGHT_MAX, PLACE(custom.share[BENCH_SCAN])},
    {"readmodifywriteproportion", KIND_REAL, NO_OPTION, 0, WEIGHT_MAX,
     PLACE(custom.share[BENCH_READ_MODIFY_WRITE])},
    {"requestdistribution", KIND_DISTRIBUTION, BENCH_OPTION_DISTRIBUTION, 0, 0,
     PLACE(distribution)},
    {"hotspotdatafraction", KIND_REAL, NO_OPTION, 0, 1, PLACE(custom.hot_records)},
    {"hotspotopnfraction", KIND_REAL, NO_OPTION, 0, 1, PLACE(custom.hot_draws)},
    {"exponential.percentile", KIND_REAL, NO_OPTION, 0, 100, PLACE(custom.recent_percent)},
    {"exponential.frac", KIND_REAL, NO_OPTION, 0, 1, PLACE(custom.recent_records)},
    {"minscanlength", KIND_NUMBER, NO_OPTION, 1, UINT32_MAX, PLACE(custom.scan_rows.min)},
    {"maxscanlength", KIND_NUMBER, NO_OPTION, 0, UINT32_MAX, PLACE(custom.scan_rows.max)},
    {"scanlengthdistribution", KIND_SHAPE, NO_OPTION, BENCH_SHAPE_UNIFORM, 0,
     PLACE(custom.scan_rows.shape)},
    {"fieldcount", KIND_NUMBER, BENCH_OPTION_FIELDS, 1, BENCH_FIELDS_MAX, PLACE(fields)},
    {"fieldlength", KIND_NUMBER, BENCH_OPTION_FIELD_BYTES, 0, KV_VALUE_BYTES_MAX,
     PLACE(field_bytes)},
    {"minfieldlength", KIND_NUMBER, NO_OPTION, 0, KV_VALUE_BYTES_MAX,
     PLACE(custom.field_bytes_min)},
    {"fieldlengthdistribution", KIND_SHAPE, NO_OPTION, BENCH_SHAPE_CONSTANT, 0,
     PLACE(custom.field_shape)},
    {"readallfields", KIND_ALWAYS, NO_OPTION, 0, 0, 0, 0},
    {"writeallfields", KIND_ALWAYS, NO_OPTION, 0, 0, 0, 0},
    {"dataintegrity", KIND_ALWAYS, NO_OPTION, 0, 0, 0, 0},
};

static void store(struct bench_settings *settings, const struct meaning *meaning, const void *value,
                  size_t bytes)
{
    KV_ASSERT(bytes == meaning->bytes);
    memcpy((uint8_t *)settings + meaning->place, value, bytes);
}

static void store_number(struct bench_settings *settings, const struct meaning *meaning,
                         uint64_t number)
{
    const uint32_t small = (uint32_t)number;

    if (meaning->bytes == sizeof small) {
        store(settings, meaning, &small, sizeof small);
    } else {
        store(settings, meaning, &number, sizeof number);
    }
}

/* Java also reads a plus sign. */
static bool parse_whole(const char *text, uint64_t low, uint64_t high, uint64_t *ret)
{
    return bench_parse_number(text + (text[0] == '+'), low, high, ret);
}

/* Java also reads a suffix f or d. */
static bool parse_real(const char *text, const struct meaning *meaning, double *ret)
{
    char *end;

    *ret = strtod(text, &end);
    if (end == text) {
        return false;
    }
    const bool has_suffix = *end != '\0' && strchr("fFdD", *end) != NULL;
    return end[has_suffix] == '\0' && *ret >= (double)meaning->low && *ret <= (double)meaning->high;
}

/* Store the place of `text` among names[first .. count), or list those names in must_be. */
static bool set_choice(struct bench_settings *settings, const struct meaning *meaning,
                       const char *text, const char *const *names, size_t count,
                       char must_be[MUST_BE_BYTES])
{
    int size = snprintf(must_be, MUST_BE_BYTES, "one of");

    for (size_t i = meaning->low; i < count; i++) {
        if (strcasecmp(text, names[i]) == 0) {
            store_number(settings, meaning, i);
            return true;
        }
        size += snprintf(must_be + size, MUST_BE_BYTES - (size_t)size, " %s", names[i]);
    }
    return false;
}

/* False: the text is not what `must_be` says. */
static bool set_value(struct bench_settings *settings, const struct meaning *meaning,
                      const char *text, char must_be[MUST_BE_BYTES])
{
    static const char *const distributions[] = {
#define X(NAME, name) #name,
        BENCH_DISTRIBUTION_MAP(X)
#undef X
    };
    static const char *const shapes[] = {[BENCH_SHAPE_CONSTANT] = "constant",
                                         [BENCH_SHAPE_UNIFORM] = "uniform",
                                         [BENCH_SHAPE_ZIPFIAN] = "zipfian"};
    const unsigned long long low = meaning->low, high = meaning->high;
    const char *dot = strrchr(text, '.');
    const bool ordered = strcasecmp(text, "ordered") == 0;
    uint64_t number = 0;
    double real = 0;

    switch (meaning->kind) {
    case KIND_NUMBER:
    case KIND_LIMIT:
        snprintf(must_be, MUST_BE_BYTES, "a whole number from %llu to %llu", low, high);
        if (!parse_whole(text, low, high, &number)) {
            return false;
        }
        store_number(settings, meaning, number);
        return true;
    case KIND_REAL:
        snprintf(must_be, MUST_BE_BYTES, "a number from %llu to %llu, such as 0.5", low, high);
        if (!parse_real(text, meaning, &real)) {
            return false;
        }
        store(settings, meaning, &real, sizeof real);
        return true;
    case KIND_DISTRIBUTION:
        return set_choice(settings, meaning, text, distributions, COUNT_OF(distributions), must_be);
    case KIND_SHAPE:
        return set_choice(settings, meaning, text, shapes, COUNT_OF(shapes), must_be);
    case KIND_TEXT:
        snprintf(must_be, MUST_BE_BYTES, "at most %zu bytes long", meaning->bytes - 1);
        snprintf((char *)settings + meaning->place, meaning->bytes, "%s", text);
        return strlen(text) < meaning->bytes;
    case KIND_ORDER:
        snprintf(must_be, MUST_BE_BYTES, "hashed or ordered");
        store(settings, meaning, &ordered, sizeof ordered);
        return ordered || strcasecmp(text, "hashed") == 0;
    case KIND_CLASS:
        snprintf(must_be, MUST_BE_BYTES, "site.ycsb.workloads.CoreWorkload, or core");
        return strcmp(dot != NULL ? dot + 1 : text, "CoreWorkload") == 0 ||
               strcmp(text, "core") == 0;
    case KIND_ALWAYS:
        return true;
    }
    KV_UNREACHABLE();
}

static const struct meaning *find_meaning(const char *name)
{
    for (size_t i = 0; i < COUNT_OF(meanings); i++) {
        if (strcmp(name, meanings[i].name) == 0) {
            return &meanings[i];
        }
    }
    return NULL;
}

/* YCSB's files also have the properties of other programs, so only a near miss is a mistake. */
static const char *guess_name(const char *name)
{
    struct format_guess guess = {0};
    for (size_t i = 0; i < COUNT_OF(meanings); i++) {
        format_guess_try(&guess, name, meanings[i].name, meanings[i].name);
    }
    return guess.meant;
}

static bool is_overridden(enum bench_option option, const bool given[BENCH_OPTIONS])
{
    if (option == BENCH_OPTION_FIELDS || option == BENCH_OPTION_FIELD_BYTES) {
        return given[option] || given[BENCH_OPTION_VALUE_BYTES];
    }
    if (option == BENCH_OPTION_RATE) {
        return given[option] || given[BENCH_OPTION_FIND_MAX] || given[BENCH_OPTION_CLOSED];
    }
    return option != NO_OPTION && given[option];
}

/* NULL if the property takes effect. */
static const char *why_ignored(const struct bench_property *property, const struct meaning *meaning,
                               const bool given[BENCH_OPTIONS])
{
    if (meaning == NULL) {
        return "kvbench has no such setting";
    }
    if (meaning->kind == KIND_ALWAYS && strcasecmp(property->value, "true") != 0) {
        return "kvbench always reads, writes and verifies whole records";
    }
    return is_overridden(meaning->option, given) ? "an option overrides it" : NULL;
}

static void note_ignored(struct bench_settings *settings, const char *shown, const char *why)
{
    const char *const parts[] = {"kvbench: ignored ", shown, " (", why, ")\n"};

    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        kv_buffer_append(&settings->notes, parts[i], strlen(parts[i]));
    }
}

static bool apply(const struct bench_property *property, bool given[BENCH_OPTIONS],
                  struct bench_settings *settings, char error[BENCH_ERROR_BYTES])
{
    const struct meaning *meaning = find_meaning(property->name);
    const char *why = why_ignored(property, meaning, given);
    char shown[BENCH_PROPERTY_SHOWN_BYTES], must_be[MUST_BE_BYTES];
    uint64_t zero;

    bench_property_show(property, shown);
    const char *meant = meaning == NULL ? guess_name(property->name) : NULL;
    if (meant != NULL) {
        snprintf(error, BENCH_ERROR_BYTES, "%s: there is no such property; did you mean %s?", shown,
                 meant);
        return false;
    }
    if (why != NULL) {
        note_ignored(settings, shown, why);
        return true;
    }
    if (property->replaced_line != 0) {
        char earlier[sizeof shown + sizeof "line 4294967295 in favour of "];

        snprintf(earlier, sizeof earlier, "line %u in favour of %s", property->replaced_line,
                 shown);
        note_ignored(settings, earlier, "the file sets it twice");
    }
    if (meaning->option == BENCH_OPTION_RECORDS && parse_whole(property->value, 0, 0, &zero)) {
        note_ignored(settings, shown,
                     "using the default, or insertstart + insertcount if that is more");
        return true;
    }
    if (meaning->kind == KIND_LIMIT && parse_whole(property->value, 0, 0, &zero)) {
        return true;
    }
    if (!set_value(settings, meaning, property->value, must_be)) {
        snprintf(error, BENCH_ERROR_BYTES, "%s: must be %s", shown, must_be);
        return false;
    }
    if (meaning->option != NO_OPTION) {
        given[meaning->option] = true;
    }
    return true;
}

/* Scale the proportions to a sum of 1. False: all are 0. */
static bool normalize_shares(struct bench_workload *workload)
{
    double sum = 0;

    for (enum bench_op op = 0; op < BENCH_OPS; op++) {
        sum += workload->share[op];
    }
    for (enum bench_op op = 0; op < BENCH_OPS && sum > 0; op++) {
        workload->share[op] /= sum;
    }
    return sum > 0;
}

static void pad_keys(struct bench_settings *settings)
{
    struct bench_workload *workload = &settings->custom;
    const uint32_t front = (uint32_t)strlen(workload->naming.prefix);
    const uint32_t digits = workload->ordered
                                ? (uint32_t)snprintf(NULL, 0, "%llu", settings->records - 1ULL)
                                : BENCH_HASH_DIGITS;

    if (workload->key_bytes >= front + digits) {
        workload->naming.digits = workload->key_bytes - front;
    } else if (workload->key_bytes > 0) {
        note_ignored(settings, "keylength",
                     "the prefix and the number are longer; a number has 19 digits unless "
                     "insertorder=ordered");
    }
}

/* NULL, or which properties do not fit together. */
static const char *complete(struct bench_settings *settings)
{
    struct bench_workload *workload = &settings->custom;
    const struct bench_lengths *rows = &workload->scan_rows;

    if (!normalize_shares(workload) && !settings->load_only) {
        return "all proportions are 0, so there is nothing to run";
    }
    if (workload->first_record >= settings->records ||
        workload->first_record + workload->record_count > settings->records) {
        return "insertstart and insertcount must select some of the recordcount records";
    }
    if (workload->share[BENCH_SCAN] == 0 || settings->load_only) {
        workload->scan_rows = bench_ycsb_core.scan_rows;
    }
    if (rows->min > rows->max) {
        return "minscanlength must not exceed maxscanlength";
    }
    if (rows->shape == BENCH_SHAPE_ZIPFIAN && rows->max > ZIPFIAN_SCAN_ROWS_MAX) {
        return "maxscanlength must not exceed 10000000 with scanlengthdistribution=zipfian";
    }
    if (rows->max > KV_SCAN_ROWS_MAX) {
        note_ignored(settings, "the part of maxscanlength above 1000",
                     "a longer scan ends after one page of 1000 rows");
    }
    if (workload->field_shape != BENCH_SHAPE_CONSTANT &&
        workload->field_bytes_min > settings->field_bytes) {
        return "minfieldlength must not exceed fieldlength";
    }
    if (workload->recent_percent < 1 || workload->recent_percent >= 100 ||
        workload->recent_records <= 0) {
        return "exponential.percentile must be from 1 to below 100, and exponential.frac above 0";
    }
    return NULL;
}

/* In YCSB, recordcount=0 sets no bound on the records that a load inserts. */
static bool counts_by_inserts(const struct bench_properties *properties)
{
    uint64_t zero;

    for (uint32_t i = 0; i < properties->count; i++) {
        if (strcmp(properties->items[i].name, "recordcount") == 0) {
            return parse_whole(properties->items[i].value, 0, 0, &zero);
        }
    }
    return false;
}

bool bench_ycsb_apply(const struct bench_properties *properties, bool given[BENCH_OPTIONS],
                      struct bench_settings *settings, char error[BENCH_ERROR_BYTES])
{
    settings->custom = *settings->workload;
    settings->workload = &settings->custom;
    for (uint32_t i = 0; i < properties->count; i++) {
        if (!apply(&properties->items[i], given, settings, error)) {
            return false;
        }
    }
    const uint64_t end = settings->custom.first_record + settings->custom.record_count;
    if (counts_by_inserts(properties) && !given[BENCH_OPTION_RECORDS] && end > settings->records &&
        end <= BENCH_RECORDS_MAX) {
        settings->records = end;
    }
    pad_keys(settings);
    const char *wrong = complete(settings);
    if (wrong != NULL) {
        snprintf(error, BENCH_ERROR_BYTES, "%s", wrong);
    }
    return wrong == NULL;
}
