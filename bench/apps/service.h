/* SPDX-License-Identifier: Apache-2.0 */
/* service: applications on the store whose every answer is checked: what they have in common.
 *
 * An application is a table of functions: what its virtual clients ask, what the answers have to be, and what has to be true in the end. The
 * loop, the options, the schedule of faults and the report are the same for all. Closed loop in one thread, with one kv_client. */
#ifndef KV_BENCH_SERVICE_H
#define KV_BENCH_SERVICE_H

#include <jansson.h>

#include "bench/load/options.h"
#include "bench/load/run.h"
#include "bench/load/series.h"
#include "multicast/base/prng.h"

/* X(NAME, "name", short or 0, "ARGUMENT" or NULL, applications, "text") applications: BANK, COUNTER, CHIRPER, SHOPS or ALL */
#define SERVICE_OPTION_MAP(X)                                                                      \
    X(ACCOUNTS, "accounts", 'a', "N", BANK, "number of accounts; default: 64, at most 1000")       \
    X(AUDITS, "audits", 0, "PERCENT", BANK,                                                        \
      "percentage of operations that are audits; default: 5")                                      \
    X(INTERACTIVE, "interactive", 0, "N", BANK,                                                    \
      "further clients that audit by snapshots and transfer by kv_transact; default: 0")           \
    X(MOVES, "moves", 0, "N", BANK, "accounts moved per second; default: 10")                      \
    X(PAIRS, "pairs", 0, NULL, BANK, "each client transfers only between its own two accounts")    \
    X(HISTORY, "history", 0, "FILE", BANK, "write every operation as a line of JSON")              \
    X(COUNTERS, "counters", 0, "N", COUNTER, "counters; default: 64, at most 1000")                \
    X(SHOPS, "shops", 0, "N", SHOPS, "shops of 20 keys; default: 200, at most 5000")               \
    X(SCATTER, "scatter", 0, NULL, CHIRPER, "use key names that are unrelated to partitions")      \
    X(WARM, "warm", 0, NULL, CHIRPER, "begin with timelines as long as those of a long run")       \
    X(USERS, "users", 'u', "N", CHIRPER, "users; default: 1000, at most 20000")                    \
    X(FOLLOWS, "follows", 0, "N", CHIRPER, "users that each user follows initially; default: 8")   \
    X(LOCALITY, "locality", 'l', "PERCENT", CHIRPER,                                               \
      "percentage of followed users in the same community; default: 90")                           \
    X(COMMUNITIES, "communities", 0, "N", CHIRPER, "communities; default: one per partition")      \
    X(SKEW, "skew", 0, "N", CHIRPER, "the largest community is N times the smallest; default: 1")  \
    X(BOT, "bot", 0, "PERCENT", CHIRPER,                                                           \
      "user 0 follows this share of all users: a hot key; default: 0")                             \
    X(REGROUP, "regroup", 0, "TIME", CHIRPER,                                                      \
      "change all communities at this interval; default: never")                                   \
    X(MULTI, "multi", 'm', "PERCENT", COUNTER,                                                     \
      "percentage of operations that increment two counters atomically; default: 10")              \
    X(SECONDS, "seconds", 's', "S", ALL, "duration of the run; default: 10")                       \
    X(CLIENTS, "clients", 'c', "N", ALL,                                                           \
      "virtual clients, each with one operation in flight; default: 16")                           \
    X(AT, "at", 0, "TIME WHAT NODE", ALL,                                                          \
      "inject a fault in the local cluster, such as --at 10s kill 1; may be repeated")             \
    X(POLICY, "policy", 0, "NAME", ALL,                                                            \
      "policy for transactions: exchange (default), move or borrow")                               \
    X(PREFIX, "prefix", 0, "TEXT", ALL,                                                            \
      "key prefix; default: account:, counter:, chirper: or shops:")                               \
    X(SEED, "seed", 0, "N", ALL, "random seed; default: a new one, or 1 for chirper")              \
    X(TIMEOUT, "timeout", 0, "TIME", ALL, "timeout of one operation; default: 5s")                 \
    X(ENDPOINTS, "endpoints", 0, "HOST:PORT,...", ALL,                                             \
      "nodes of the cluster; default: $KV_ENDPOINTS")                                              \
    X(CLUSTER, "cluster", 0, "PATH", ALL, "cluster file or its directory; default: $KV_CLUSTER")   \
    X(OUTPUT, "output", 'o', "FORMAT", ALL, "plain (default), json or html")                       \
    X(PROGRESS, "progress", 0, NULL, ALL, "print progress on stderr every second")                 \
    X(HELP, "help", 'h', NULL, ALL, "print this help")

enum service_kind {
    SERVICE_COUNTER = 1,
    SERVICE_CHIRPER = 2,
    SERVICE_SHOPS = 4,
    SERVICE_BANK = 8,
};

#define SERVICE_COUNTERS_MAX     1000 /* one command writes or reads so many */
#define SERVICE_SHOPS_MAX        5000 /* the planner counts all their keys */
#define SERVICE_SHOP_KEYS        20
#define SERVICE_USERS_MAX        20000
#define SERVICE_FOLLOWS_MAX      100
#define SERVICE_SKEW_MAX         1000
#define SERVICE_REGROUP_MS_MIN   1000 /* drawing a graph holds up all clients */
#define SERVICE_CLIENTS_MAX      1000
#define SERVICE_INTERACTIVE_MAX  64
#define SERVICE_PREFIX_BYTES_MAX 40

struct service_settings {
    enum service_kind kind;
    uint32_t accounts, audits_percent, interactive, moves_per_second;
    bool pairs;
    const char *history; /* borrowed from argv; NULL: none */
    uint32_t counters;
    uint32_t users, follows;
    uint32_t communities; /* 0: one per partition */
    uint32_t skew;
    double bot_percent;
    uint64_t regroup_ms; /* 0: never */
    bool scatter;
    bool warm;
    double locality_percent;
    double multi_percent;
    uint64_t seconds;
    uint32_t clients;
    struct bench_fault faults[BENCH_FAULTS_MAX]; /* by time */
    uint32_t fault_count;
    const char *kvctl;     /* set by main */
    const char *directory; /* of the local cluster, for it; set by main; NULL: it finds it */
    kv_policy policy;
    const char *prefix;
    uint64_t seed;
    uint64_t timeout_ms;
    const char *endpoints; /* borrowed from argv */
    const char *cluster;
    bool json, html;
    bool progress;
};

/* Parse a command line behind the application's name. False: *error says why; `help` asks for service_options_help. */
bool service_options_parse(enum service_kind kind, int argc, char *const *argv,
                           struct service_settings *ret, bool *help, char error[BENCH_ERROR_BYTES]);
void service_options_help(enum service_kind kind, FILE *out);

/* Kinds of operations of one application. */
#define SERVICE_OPS_MAX       6

#define SERVICE_VERDICT_BYTES 256

/* The operations of one interval of the timeline that succeeded on known partitions, by kind. */
struct service_interval {
    uint64_t ok[SERVICE_OPS_MAX];
    uint64_t partitions[SERVICE_OPS_MAX]; /* that they were on, added up */
    uint64_t several;                     /* of all kinds: those on more than one */
};

struct service_result {
    const char *const *op_names; /* NULL behind the last */
    struct bench_series series[SERVICE_OPS_MAX];
    uint64_t partitions[SERVICE_OPS_MAX]; /* that operations were on, added up */
    uint64_t several[SERVICE_OPS_MAX];    /* operations on more than one */
    struct bench_timeline timeline;
    struct service_interval intervals[BENCH_TIMELINE_MAX];
    uint32_t partition_count;              /* of the cluster */
    int64_t keys_away[BENCH_TIMELINE_MAX]; /* as each interval began; -1: unknown */
    uint32_t regroups;                     /* how often the communities have changed */
    uint64_t runtime_us;
    struct bench_fault_result faults[BENCH_FAULTS_MAX];
    uint64_t in_doubt; /* operations whose outcome nobody was told */
    bool wrong;
    char verdict[SERVICE_VERDICT_BYTES];
    json_t *fields;   /* further figures of the application, for the report; may be NULL */
    char stats[2048]; /* of the library, as JSON */
};

struct service;

/* A virtual client. */
struct service_player {
    struct service *service;
    uint32_t number;
    uint32_t op; /* which of op_names */
    bool busy;
    uint64_t begun_us;
};

struct service {
    const struct service_settings *settings;
    const struct service_application *application;
    void *data; /* the application's */
    const char *endpoints;
    kv_client_options options;
    char *error; /* BENCH_RUN_ERROR_BYTES for the cause of a failure that is not the cluster's */
    kv_client *client;
    kv_client *observing_client; /* for another thread */
    struct kv_prng prng;
    uint32_t partitions;
    struct service_result *result;
    struct service_player *players;
    uint64_t begun_us;
};

struct service_application {
    const char *const *op_names;

    /* Make the keys. KV_OK, or why they cannot be made. Blocks. */
    kv_status (*open)(struct service *service);
    void (*close)(struct service *service);

    /* Choose an operation, set player->op and submit it with service_on_done and the player. */
    kv_status (*begin)(struct service_player *player);

    /* Submit work that belongs to no virtual client, in each iteration of the loop. May be NULL. */
    void (*beside)(struct service *service, uint64_t now);

    /* What an answer is worth; the verdict is set if it cannot be true. result is NULL without an answer. */
    enum bench_outcome (*judge)(struct service_player *player, kv_status status, kv_result *result);

    /* In the end: read what is there, and set the verdict. KV_OK, or why it cannot be read. Blocks. */
    kv_status (*finish)(struct service *service);
};

extern const struct service_application service_bank;
extern const struct service_application service_counter;
extern const struct service_application service_chirper;
extern const struct service_application service_shops;

void service_on_done(void *context, kv_status status, kv_result *result);

/* Read a row's value as a decimal number. False: it is none. */
bool service_number(const kv_result *result, uint32_t row, int64_t *ret);

/* The quotient, or 0 if `whole` is 0. */
double service_per(uint64_t part, uint64_t whole);

/* Something cannot be true. The first text stays. */
__attribute__((format(printf, 2, 3))) void service_complain(struct service *service,
                                                            const char *format, ...);

/* Read or write again until it has an answer that is KV_OK or KV_NOT_FOUND, for a minute. */
kv_status service_insist(struct service *service, const kv_op *op, kv_result **ret);

/* Do it. Exit statuses of kvbench; BENCH_END_FAILURES: the answers cannot all be true. *ret holds memory: service_result_close. */
enum bench_end service_run(const struct service_settings *settings, const char *endpoints,
                           const char *cluster, const volatile sig_atomic_t *interrupt,
                           struct service_result *ret, char error[BENCH_RUN_ERROR_BYTES]);
void service_result_close(struct service_result *result);

/* Returns the result as a new JSON object, which the caller releases. */
json_t *service_result_json(const struct service_settings *settings,
                            const struct service_result *result);

void service_report(FILE *out, const struct service_settings *settings,
                    const struct service_result *result);

#endif
