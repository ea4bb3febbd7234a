/* SPDX-License-Identifier: Apache-2.0 */
/* The command lines of kvbench bank, counter, chirper and shops. */
#include <string.h>

#include "bench/load/option_table.h"
#include "bench/load/parse.h"
#include "bench/apps/service.h"
#include "multicast/base/assert.h"

#define BANK    SERVICE_BANK
#define COUNTER SERVICE_COUNTER
#define CHIRPER SERVICE_CHIRPER
#define SHOPS   SERVICE_SHOPS
#define ALL     (SERVICE_BANK | SERVICE_COUNTER | SERVICE_CHIRPER | SERVICE_SHOPS)

enum service_option {
#define X(NAME, name, letter, argument, kinds, text) SERVICE_OPTION_##NAME,
    SERVICE_OPTION_MAP(X)
#undef X
        SERVICE_OPTIONS
};

static const struct bench_option_text option_texts[SERVICE_OPTIONS] = {
#define X(NAME, name, letter, argument, kinds, text) {name, letter, argument, kinds, text},
    SERVICE_OPTION_MAP(X)
#undef X
};

/* Settings on their way, and whether help is wanted instead. */
struct parsing {
    struct service_settings settings;
    bool help;
};

static const char *set_shops(const char *text, struct service_settings *settings)
{
    uint32_t shops = 0;
    const bool sound = bench_option_u32(text, 1, SERVICE_SHOPS_MAX, &shops);
    settings->counters = shops * SERVICE_SHOP_KEYS;
    return sound ? NULL : "a number from 1 to 5000";
}

static const char *add_fault(const char *text, struct service_settings *settings)
{
    return settings->fault_count < BENCH_FAULTS_MAX &&
                   bench_fault_parse(text, &settings->faults[settings->fault_count++])
               ? NULL
               : "a time, an action and a node: 10s kill 1 (or restart, pause, resume)";
}

static const char *set_output(const char *text, struct service_settings *settings)
{
    settings->json = strcmp(text, "json") == 0;
    settings->html = strcmp(text, "html") == 0;
    return settings->json || settings->html || strcmp(text, "plain") == 0 ? NULL
                                                                          : "plain, json or html";
}

/* The options that shape chirper's graph. */
static const char *set_graph(enum service_option option, const char *text,
                             struct service_settings *settings)
{
    if (option == SERVICE_OPTION_SCATTER || option == SERVICE_OPTION_WARM) {
        *(option == SERVICE_OPTION_WARM ? &settings->warm : &settings->scatter) = true;
        return NULL;
    }
    if (option == SERVICE_OPTION_USERS) {
        return bench_option_u32(text, 2, SERVICE_USERS_MAX, &settings->users)
                   ? NULL
                   : "a number from 2 to 20000";
    }
    if (option == SERVICE_OPTION_FOLLOWS) {
        return bench_option_u32(text, 1, SERVICE_FOLLOWS_MAX, &settings->follows)
                   ? NULL
                   : "a number from 1 to 100";
    }
    if (option == SERVICE_OPTION_COMMUNITIES) {
        return bench_option_u32(text, 1, SERVICE_USERS_MAX, &settings->communities)
                   ? NULL
                   : "a number from 1 to 20000";
    }
    if (option == SERVICE_OPTION_SKEW) {
        return bench_option_u32(text, 1, SERVICE_SKEW_MAX, &settings->skew)
                   ? NULL
                   : "a number from 1 to 1000";
    }
    if (option == SERVICE_OPTION_REGROUP) {
        return format_time_parse(text, &settings->regroup_ms) &&
                       settings->regroup_ms >= SERVICE_REGROUP_MS_MIN
                   ? NULL
                   : "a duration of at least 1s, with a unit, such as 90s";
    }
    KV_ASSERT(option == SERVICE_OPTION_LOCALITY || option == SERVICE_OPTION_BOT);
    double *percent =
        option == SERVICE_OPTION_BOT ? &settings->bot_percent : &settings->locality_percent;
    return bench_parse_percent(text, percent) ? NULL : "a percentage: 0 to 100";
}

static const char *set_bank(enum service_option option, const char *text,
                            struct service_settings *settings)
{
    if (option == SERVICE_OPTION_ACCOUNTS) {
        return bench_option_u32(text, 2, SERVICE_COUNTERS_MAX, &settings->accounts)
                   ? NULL
                   : "a number from 2 to 1000";
    }
    if (option == SERVICE_OPTION_AUDITS) {
        return bench_option_u32(text, 0, 100, &settings->audits_percent) ? NULL
                                                                         : "a number up to 100";
    }
    if (option == SERVICE_OPTION_INTERACTIVE) {
        return bench_option_u32(text, 0, SERVICE_INTERACTIVE_MAX, &settings->interactive)
                   ? NULL
                   : "a number up to 64";
    }
    if (option == SERVICE_OPTION_MOVES) {
        return bench_option_u32(text, 0, 1000000, &settings->moves_per_second)
                   ? NULL
                   : "a number up to 1000000";
    }
    if (option == SERVICE_OPTION_PAIRS) {
        settings->pairs = true;
    } else {
        KV_ASSERT(option == SERVICE_OPTION_HISTORY);
        settings->history = text;
    }
    return NULL;
}

static const char *set(void *context, int option, const char *text)
{
    struct parsing *parsing = context;
    struct service_settings *settings = &parsing->settings;

    switch ((enum service_option)option) {
    case SERVICE_OPTION_ACCOUNTS:
    case SERVICE_OPTION_AUDITS:
    case SERVICE_OPTION_INTERACTIVE:
    case SERVICE_OPTION_MOVES:
    case SERVICE_OPTION_PAIRS:
    case SERVICE_OPTION_HISTORY:
        return set_bank((enum service_option)option, text, settings);
    case SERVICE_OPTION_COUNTERS:
        return bench_option_u32(text, 2, SERVICE_COUNTERS_MAX, &settings->counters)
                   ? NULL
                   : "a number from 2 to 1000";
    case SERVICE_OPTION_SHOPS:
        return set_shops(text, settings);
    case SERVICE_OPTION_SCATTER:
    case SERVICE_OPTION_WARM:
    case SERVICE_OPTION_USERS:
    case SERVICE_OPTION_FOLLOWS:
    case SERVICE_OPTION_LOCALITY:
    case SERVICE_OPTION_COMMUNITIES:
    case SERVICE_OPTION_SKEW:
    case SERVICE_OPTION_BOT:
    case SERVICE_OPTION_REGROUP:
        return set_graph((enum service_option)option, text, settings);
    case SERVICE_OPTION_MULTI:
        return bench_parse_percent(text, &settings->multi_percent) ? NULL
                                                                   : "a percentage: 0 to 100";
    case SERVICE_OPTION_SECONDS:
        return bench_parse_number(text, 1, BENCH_SECONDS_MAX, &settings->seconds)
                   ? NULL
                   : "a number of seconds from 1 to 86400";
    case SERVICE_OPTION_CLIENTS:
        return bench_option_u32(text, 1, SERVICE_CLIENTS_MAX, &settings->clients)
                   ? NULL
                   : "a number from 1 to 1000";
    case SERVICE_OPTION_AT:
        return add_fault(text, settings);
    case SERVICE_OPTION_POLICY:
        return format_policy_parse(text, &settings->policy) ? NULL : "exchange, move or borrow";
    case SERVICE_OPTION_PREFIX:
        settings->prefix = text;
        return strlen(text) <= SERVICE_PREFIX_BYTES_MAX ? NULL : "at most 40 bytes long";
    case SERVICE_OPTION_SEED:
        return bench_parse_number(text, 0, UINT64_MAX, &settings->seed) ? NULL : "a 64-bit number";
    case SERVICE_OPTION_TIMEOUT:
        return format_time_parse(text, &settings->timeout_ms)
                   ? NULL
                   : "a duration with a unit, such as 500ms or 5s";
    case SERVICE_OPTION_ENDPOINTS:
        settings->endpoints = text;
        return NULL;
    case SERVICE_OPTION_CLUSTER:
        settings->cluster = text;
        return NULL;
    case SERVICE_OPTION_OUTPUT:
        return set_output(text, settings);
    case SERVICE_OPTION_PROGRESS:
        settings->progress = true;
        return NULL;
    case SERVICE_OPTION_HELP:
        parsing->help = true;
        return NULL;
    case SERVICE_OPTIONS:
        break;
    }
    KV_UNREACHABLE();
}

static struct bench_option_table table_of(enum service_kind kind)
{
    return (struct bench_option_table){option_texts, SERVICE_OPTIONS, kind};
}

bool service_options_parse(enum service_kind kind, int argc, char *const *argv,
                           struct service_settings *ret, bool *help, char error[BENCH_ERROR_BYTES])
{
    const struct bench_option_table table = table_of(kind);
    struct parsing parsing = {.settings = {.kind = kind,
                                           .accounts = 64,
                                           .audits_percent = 5,
                                           .moves_per_second = 10,
                                           .counters = kind == SHOPS ? 200 * SERVICE_SHOP_KEYS : 64,
                                           .users = 1000,
                                           .follows = 8,
                                           .skew = 1,
                                           .locality_percent = 90,
                                           .multi_percent = 10,
                                           .seconds = 10,
                                           .clients = 16,
                                           .prefix = kind == BANK      ? "account:"
                                                     : kind == COUNTER ? "counter:"
                                                     : kind == SHOPS   ? "shops:"
                                                                       : "chirper:",
                                           .seed = 1,
                                           .timeout_ms = 5000}};

    /* Chirper's seed also draws its data, which must stay the same for runs to be compared. */
    if (kind != SERVICE_CHIRPER && !bench_default_seed(&parsing.settings.seed, error)) {
        return false;
    }
    if (!bench_option_table_read_all(&table, argc, argv, set, &parsing, error)) {
        return false;
    }
    bench_faults_sort(parsing.settings.faults, parsing.settings.fault_count);
    *ret = parsing.settings;
    *help = parsing.help;
    return true;
}

void service_options_help(enum service_kind kind, FILE *out)
{
    fputs(kind == SERVICE_BANK
              ? "usage: kvbench bank [options]\n"
                "\n"
                "Transfers money between accounts on all partitions while moving the accounts,\n"
                "and checks that the answers are strictly serializable.\n"
                "\n"
          : kind == SERVICE_COUNTER
              ? "usage: kvbench counter [options]\n"
                "\n"
                "Increments counters, and checks that each acknowledged increment happened "
                "exactly once.\n"
                "\n"
          : kind == SERVICE_SHOPS
              ? "usage: kvbench shops [options]\n"
                "\n"
                "Each sale increments three keys of one shop. Checks that each sale happened "
                "exactly once.\n"
                "\n"
              : "usage: kvbench chirper [options]\n"
                "\n"
                "A social network: 85 % timelines, 7.5 % posts, 3.75 % follow, 3.75 % "
                "unfollow. Checks every\n"
                "timeline, and the follower lists at the end.\n"
                "\n",
          out);
    const struct bench_option_table table = table_of(kind);
    bench_option_table_help(&table, out);
    fputs("\n"
          "Exit status: 0 all answers are consistent, 1 they are not, 2 invalid usage, 5 the "
          "cluster cannot\n"
          "be reached, 130 interrupted.\n",
          out);
}
