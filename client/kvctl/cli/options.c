/* SPDX-License-Identifier: Apache-2.0 */
/* options: getopt_long over the table, and the forms of option arguments. */
#include "client/kvctl/cli/options.h"

#include <ctype.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "multicast/base/limits.h"
#include "client/kvctl/cli/guess.h"

/* getopt_long answers a long option with this plus its place in the table; letters are below. */
#define OPTION_BASE 256

static const struct kvctl_option_text option_texts[KVCTL_OPTIONS] = {
#define X(name, text, letter, argument, help) {text, letter, argument, help},
    KVCTL_OPTION_MAP(X)
#undef X
};

_Static_assert(KVCTL_OPTIONS <= 64, "a set of options is one 64-bit word");
_Static_assert(KVCTL_ARGUMENTS_MAX >= 2 * KV_COMMAND_KEYS_MAX + 2, "any mput fits");

const struct kvctl_option_text *kvctl_option_text(enum kvctl_option option)
{
    return &option_texts[option];
}

static bool output_parse(const char *text, enum kvctl_output *ret)
{
    static const char *const names[] = {"plain", "json", "table"};
    for (unsigned i = 0; i < 3; i++) {
        if (strcmp(text, names[i]) == 0) {
            *ret = (enum kvctl_output)i;
            return true;
        }
    }
    return false;
}

/* Where an option that is a number from 1 to max goes. False: it is not a number. What --to may be
 * at most is known to the command: a partition or a node. */
static bool number_of(struct kvctl_options *options, enum kvctl_option option, uint32_t **ret,
                      uint32_t *ret_max)
{
    const struct {
        enum kvctl_option option;
        uint32_t *number, max;
    } numbers[] = {
        {KVCTL_OPTION_LIMIT, &options->limit, UINT32_MAX},
        {KVCTL_OPTION_COUNT, &options->count, UINT32_MAX},
        {KVCTL_OPTION_KEEP, &options->keep, UINT32_MAX},
        {KVCTL_OPTION_DAYS, &options->days, KVCTL_DAYS_MAX},
        {KVCTL_OPTION_ON, &options->on, KV_GROUPS_MAX - 1},
        {KVCTL_OPTION_TO, &options->to, KV_NODES_MAX},
        {KVCTL_OPTION_NODES, &options->nodes, KV_NODES_MAX},
        {KVCTL_OPTION_PARTITIONS, &options->partitions, KV_GROUPS_MAX - 1},
        {KVCTL_OPTION_REPLICAS, &options->replicas, KV_MEMBERS_MAX},
    };
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        if (numbers[i].option == option) {
            *ret = numbers[i].number;
            *ret_max = numbers[i].max;
            return true;
        }
    }
    return false;
}

static const char **text_of(struct kvctl_options *options, enum kvctl_option option)
{
    return option == KVCTL_OPTION_ENDPOINTS  ? &options->endpoints
           : option == KVCTL_OPTION_IDENTITY ? &options->identity
           : option == KVCTL_OPTION_ROLE     ? &options->role
           : option == KVCTL_OPTION_CLUSTER  ? &options->cluster
           : option == KVCTL_OPTION_PREFIX   ? &options->prefix
           : option == KVCTL_OPTION_KEYS     ? &options->keys
           : option == KVCTL_OPTION_LOOKS    ? &options->looks
           : option == KVCTL_OPTION_AFTER    ? &options->after
           : option == KVCTL_OPTION_SINCE    ? &options->since
           : option == KVCTL_OPTION_FROM     ? &options->from
           : option == KVCTL_OPTION_DIR      ? &options->directory
           : option == KVCTL_OPTION_NAME     ? &options->name
           : option == KVCTL_OPTION_KVD      ? &options->kvd
                                             : NULL;
}

#define FORM_BYTES_MAX 80

/* Store one option. False: its argument does not have the form; form then says which it must
 * have. */
static bool set_option(struct kvctl_options *options, enum kvctl_option option, const char *value,
                       char form[FORM_BYTES_MAX])
{
    const char **text = text_of(options, option);
    uint32_t *number, max;
    options->given |= UINT64_C(1) << option;
    if (option == KVCTL_OPTION_PREFIX && options->prefix_count < KVCTL_PREFIXES_MAX) {
        options->prefixes[options->prefix_count++] = value;
    }
    if (text != NULL) {
        *text = value;
        snprintf(form, FORM_BYTES_MAX, "a text that is not empty");
        return value[0] != '\0' || option == KVCTL_OPTION_PREFIX;
    }
    if (number_of(options, option, &number, &max)) {
        uint64_t parsed = 0;
        snprintf(form, FORM_BYTES_MAX, "a number from 1 to %u", max);
        const bool valid = kvctl_number_parse(value, max, &parsed) && parsed > 0;
        *number = (uint32_t)parsed;
        return valid;
    }
    if (option == KVCTL_OPTION_OUTPUT) {
        snprintf(form, FORM_BYTES_MAX, "plain, json or table");
        return output_parse(value, &options->output);
    }
    if (option == KVCTL_OPTION_ENCODING) {
        snprintf(form, FORM_BYTES_MAX, "utf8, hex, base64 or escape");
        return kvctl_encoding_parse(value, &options->encoding);
    }
    if (option == KVCTL_OPTION_POLICY) {
        snprintf(form, FORM_BYTES_MAX, "exchange, move or borrow");
        return kvctl_policy_parse(value, &options->policy);
    }
    if (option == KVCTL_OPTION_TOKEN) {
        snprintf(form, FORM_BYTES_MAX, "the token of a lock, as in 1732700000000.1");
        return kvctl_token_parse(value, &options->token);
    }
    if (option == KVCTL_OPTION_SESSION) {
        snprintf(form, FORM_BYTES_MAX, "a session, as in 1732700000000.1");
        return kvctl_token_parse(value, &options->session);
    }
    snprintf(form, FORM_BYTES_MAX, "a time with its unit, as in 500ms, 5s or 2m, of at most %s",
             option == KVCTL_OPTION_TTL ? "49 days" : "a day");
    return option == KVCTL_OPTION_TTL        ? kvctl_ttl_parse(value, &options->ttl_ms)
           : option == KVCTL_OPTION_TIMEOUT  ? kvctl_time_parse(value, &options->timeout_ms)
           : option == KVCTL_OPTION_SLOW     ? kvctl_time_parse(value, &options->slow_ms)
           : option == KVCTL_OPTION_EVERY    ? kvctl_time_parse(value, &options->every_ms)
           : option == KVCTL_OPTION_WAIT     ? kvctl_time_parse(value, &options->wait_ms)
           : option == KVCTL_OPTION_INTERVAL ? kvctl_time_parse(value, &options->interval_ms)
                                             : true; /* a switch: its bit says all */
}

static bool is_negative_number(const char *text)
{
    return text[0] == '-' && isdigit((unsigned char)text[1]) &&
           text[1 + strspn(text + 1, "0123456789")] == '\0';
}

/* Scripts may have these from before there were other options that begin so. */
static const struct option abbreviations[] = {
    {"w", no_argument, NULL, OPTION_BASE + KVCTL_OPTION_WATCH},
    {"wa", no_argument, NULL, OPTION_BASE + KVCTL_OPTION_WATCH},
    {"st", no_argument, NULL, OPTION_BASE + KVCTL_OPTION_STALE},
    {"se", required_argument, NULL, OPTION_BASE + KVCTL_OPTION_SESSION},
    {"k", required_argument, NULL, OPTION_BASE + KVCTL_OPTION_KVD},
    {"pa", required_argument, NULL, OPTION_BASE + KVCTL_OPTION_PARTITIONS},
    {"re", required_argument, NULL, OPTION_BASE + KVCTL_OPTION_REPLICAS},
    {"i", required_argument, NULL, OPTION_BASE + KVCTL_OPTION_INTERVAL},
    {NULL, 0, NULL, 0},
};

/* The table in the form of getopt_long. The leading '-' of the letters makes it report arguments
 * in their order, the ':' makes it tell a missing argument from an unknown option. */
static void make_tables(struct option *longs, char *letters)
{
    *letters++ = '-';
    *letters++ = ':';
    for (int i = 0; i < KVCTL_OPTIONS; i++) {
        const bool has_argument = option_texts[i].argument != NULL;
        longs[i] =
            (struct option){option_texts[i].name, has_argument ? required_argument : no_argument,
                            NULL, OPTION_BASE + i};
        if (option_texts[i].letter != 0) {
            *letters++ = option_texts[i].letter;
            if (has_argument) {
                *letters++ = ':';
            }
        }
    }
    memcpy(longs + KVCTL_OPTIONS, abbreviations, sizeof abbreviations);
    *letters = '\0';
}

static int option_of(int code)
{
    if (code >= OPTION_BASE) {
        return code - OPTION_BASE;
    }
    for (int i = 0; i < KVCTL_OPTIONS; i++) {
        if (option_texts[i].letter == code) {
            return i;
        }
    }
    return -1;
}

/* The option that an unknown "--word" or "--word=value" is near to, or NULL. */
static const char *guess_option(const char *word)
{
    struct kvctl_guess guess = {0};
    char typed[FORM_BYTES_MAX];
    if (strncmp(word, "--", 2) != 0) {
        return NULL;
    }
    snprintf(typed, sizeof(typed), "%.*s", (int)strcspn(word + 2, "="), word + 2);
    for (int i = 0; i < KVCTL_OPTIONS; i++) {
        kvctl_guess_try(&guess, typed, option_texts[i].name, option_texts[i].name);
    }
    return guess.meant;
}

/* The first error is the one to report. */
#define REPORT(...)                                                                                \
    do {                                                                                           \
        if (error[0] == '\0') {                                                                    \
            snprintf(error, error_size, __VA_ARGS__);                                              \
        }                                                                                          \
    } while (0)

/* shadow is argv with negative numbers hidden from getopt; what it reports is looked up in argv. */
static void parse(struct kvctl_options *options, int argc, char *const *argv, char **shadow,
                  char *error, size_t error_size)
{
    struct option longs[KVCTL_OPTIONS + sizeof abbreviations / sizeof abbreviations[0]];
    char letters[2 * KVCTL_OPTIONS + 3];
    make_tables(longs, letters);
    opterr = 0;
    optind = 0; /* makes glibc start anew */
    int code;
    while ((code = getopt_long(argc, shadow, letters, longs, NULL)) != -1) {
        const char *last = argv[optind - 1];
        const char *value = optarg == shadow[optind - 1] ? last : optarg;
        char form[FORM_BYTES_MAX] = "";
        if (code == 1) {
            options->arguments[options->argument_count++] = value;
        } else if (code == '?' && guess_option(last) != NULL) {
            REPORT("unknown option '%s'; did you mean --%s?", last, guess_option(last));
        } else if (code == '?') {
            REPORT("unknown option '%s'; see 'kvctl help', and put -- before a key or value that "
                   "begins with '-'",
                   last);
        } else if (code == ':') {
            REPORT("option '%s' needs an argument", last);
        } else if (!set_option(options, (enum kvctl_option)option_of(code), value, form)) {
            REPORT("--%s takes %s, not '%s'", option_texts[option_of(code)].name, form, value);
        }
    }
    options->behind = options->argument_count;
    for (int i = optind; i < argc; i++) {
        options->arguments[options->argument_count++] = argv[i];
    }
}

bool kvctl_options_parse(struct kvctl_options *options, int argc, char *const *argv, char *error,
                         size_t error_size)
{
    memset(options, 0, sizeof(*options));
    error[0] = '\0';
    if (argc > KVCTL_ARGUMENTS_MAX) {
        REPORT("more than %d arguments; for many operations use 'kvctl pipe'",
               KVCTL_ARGUMENTS_MAX - 1);
        return false;
    }
    static char hidden[] = "0";
    char **shadow = kv_alloc_zero((size_t)argc + 1, sizeof(*shadow));
    for (int i = 0; i < argc; i++) {
        shadow[i] = is_negative_number(argv[i]) ? hidden : argv[i];
    }
    parse(options, argc, argv, shadow, error, error_size);
    kv_free(shadow);
    return error[0] == '\0';
}
