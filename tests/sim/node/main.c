/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim-node: runs the real kvd, kvctl and client library on a simulated operating system, one
 * forked process for each seed (docs/internals/simulator.md). */
#include <inttypes.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/node/planted.h"
#include "tests/sim/node/world.h"
#include "tests/sim/sim_command.h"
#include "tests/sim/sim_mutants.h"

/* One seed in so many runs twice, the second time with other garbage in fresh memory. */
#define REPEAT_ONE_IN 20
#define GARBAGE       0x5a

/* With --counts, up to so many times the seeds run while a count is still zero. */
#define COUNTS_SEEDS_FACTOR 4

/* Larger blocks are mapped, so that calloc does not touch them: LMDB asks for megabytes. */
#define LAZY_BYTES (256 * 1024)

/* Ends a process that loops without waiting. A seed takes less than a second. */
#define CPU_SECONDS_MAX 300

/* A search tries so many schedules of a bug's lead, before it tries other scenarios. */
#define LEAD_SCHEDULES 20

/* A scenario is a good lead if at least half of so many further schedules find the bug. */
#define RATED_SCHEDULES 4

enum profile {
    PROFILE_CLUSTER,
    PROFILE_TRANSACTIONS,
    PROFILE_BFT,
    PROFILE_GATEWAYS,
    PROFILE_BACKUPS,
    PROFILE_CATCH_UP,
    PROFILE_SPLITS,
    PROFILE_ORDERED,
    PROFILE_PROVOKED,
    PROFILE_CLOCKS,
    PROFILE_MIXES
};
static const char *const profiles[] = {"cluster",  "transactions", "bft",    "gateways",
                                       "backups",  "catch-up",     "splits", "ordered",
                                       "provoked", "clocks",       "mixes",  NULL};

#ifdef PLANTED_IN_CORES

static const struct sim_bug bugs[] = {{0},
#define IN_DRIVER(name)            NULL
#define IN_CORE(name)              name
#define X(NAME, name, WHERE, text) {IN_##WHERE(#name), text, SIM_ANY_PROFILE, 0},
                                      SIM_MUTANT_MAP(X)
#undef X
};

/* The beginning of a name says what the bug is about. */
static enum world_need need_of(uint32_t bug)
{
    static const struct {
        const char *prefix;
        enum world_need need;
    } needs[] = {{"calls_", WORLD_NEEDS_PROCEDURES}, {"offer_", WORLD_NEEDS_APART}};
    for (size_t i = 0; bug != 0 && i < sizeof needs / sizeof needs[0]; i++) {
        if (strncmp(bugs[bug].name, needs[i].prefix, strlen(needs[i].prefix)) == 0) {
            return needs[i].need;
        }
    }
    return bug != 0 ? WORLD_NEEDS_PARTITIONS : WORLD_NEEDS_NOTHING;
}

#else

static const struct sim_bug bugs[PLANTED_COUNT] = {
    {0},
#define X(NAME, name, seeds) {name, NULL, PROFILE_CLUSTER, seeds},
    PLANTED_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_TRANSACTIONS, seeds},
        PLANTED_TRANSACTIONS_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_BFT, seeds},
            PLANTED_BFT_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_GATEWAYS, seeds},
                PLANTED_GATEWAYS_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_BACKUPS, seeds},
                    PLANTED_BACKUPS_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_SPLITS, seeds},
                        PLANTED_SPLITS_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_ORDERED, seeds},
                            PLANTED_ORDERED_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_PROVOKED, seeds},
                                PLANTED_PROVOKED_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_CLOCKS, seeds},
                                    PLANTED_CLOCKS_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, NULL, PROFILE_MIXES, seeds},
                                        PLANTED_MIXES_MAP(X)
#undef X
};

static const enum world_need needs[PLANTED_COUNT] = {
    [PLANTED_REFUSED_IS_ORDERED] = WORLD_NEEDS_OVERLOAD,
    [PLANTED_GUARD_ENDS_AT_LAST_ROW] = WORLD_NEEDS_OVERLOAD,
    [PLANTED_AD3_PROPOSED_CALL_WAITS] = WORLD_NEEDS_LOANS,
    [PLANTED_BOOTSTRAP_AGAIN] = WORLD_NEEDS_ONE_REPLICA,
    [PLANTED_LONE_REPLICA_UNSEEN] = WORLD_NEEDS_LONE_REPLICA,
    [PLANTED_SNAPSHOT_FILE_SYNC] = WORLD_NEEDS_SNAPSHOTS,
    [PLANTED_SNAPSHOT_DIRECTORY_SYNC] = WORLD_NEEDS_SNAPSHOTS,
    [PLANTED_CHUNK_OUT_OF_ORDER] = WORLD_NEEDS_SNAPSHOTS,
    [PLANTED_RESUME_OTHER_SNAPSHOT] = WORLD_NEEDS_SNAPSHOTS,
    [PLANTED_NO_RELAY] = WORLD_NEEDS_BROKEN_LINK,
    [PLANTED_CUT_AWAITS_NO_DONE] = WORLD_NEEDS_SLOW_LINKS,
    [PLANTED_TENTATIVE_IGNORES_FREEZE] = WORLD_NEEDS_PARTITIONS,
    [PLANTED_NO_VETO] = WORLD_NEEDS_APART,
    [PLANTED_STAMP_OF_LAST_KEY] = WORLD_NEEDS_PARTITIONS,
    [PLANTED_READ_NOT_CONFIRMED_AGAIN] = WORLD_NEEDS_PARTITIONS,
    [PLANTED_STUCK_KEY_SPREADS] = WORLD_NEEDS_APART,
    [PLANTED_SESSION_OUTLIVES] = WORLD_NEEDS_APART,
    [PLANTED_PART_LEAVES_UNNOTED] = WORLD_NEEDS_SPLITS,
    [PLANTED_ORACLE_IGNORES_EDGE] = WORLD_NEEDS_SPLITS,
    [PLANTED_SPLIT_HINT_UNVERSIONED] = WORLD_NEEDS_SPLITS,
    [PLANTED_BC3_LENDER_LETS_GO] = WORLD_NEEDS_CALLS,
    [PLANTED_BC3_TAG_NOT_HELD] = WORLD_NEEDS_CALLS,
    [PLANTED_BC5_REMOVAL_NOT_REPORTED] = WORLD_NEEDS_CALLS,
    [PLANTED_BC3_LENT_VALUE_IGNORED] = WORLD_NEEDS_CALLS,
    [PLANTED_BC11_USES_LENT_KEY] = WORLD_NEEDS_CALLS,
    [PLANTED_FR1_ROW_UNCHECKED] = WORLD_NEEDS_CALLS,
    [PLANTED_FR1_RANGE_UNCHECKED] = WORLD_NEEDS_CALLS,
    [PLANTED_RC2_RECEIPT_IGNORED] = WORLD_NEEDS_CALLS,
    [PLANTED_RC3_REFUSAL_KEEPS_WRITES] = WORLD_NEEDS_CALLS,
    [PLANTED_RC2_ARGUMENT_NOT_HASHED] = WORLD_NEEDS_CALLS,
    [PLANTED_FK5_FOUND_KEYS_HASHED] = WORLD_NEEDS_CALLS,
    [PLANTED_RC2_LOWER_NUMBER_RUNS] = WORLD_NEEDS_CALLS,
    [PLANTED_RC5_LISTS_NEW_RECEIPT] = WORLD_NEEDS_CALLS,
    [PLANTED_Q5_RECEIPT_DROPS_SIGNAL] = WORLD_NEEDS_CALLS,
    [PLANTED_LP15_TRY_TAKES_RECEIPT] = WORLD_NEEDS_CALLS,
    [PLANTED_RC2_RECEIPT_NOT_LOADED] = WORLD_NEEDS_CALLS,
    [PLANTED_BC11_LISTS_BACK_OVER_LOAN] = WORLD_NEEDS_CALLS,
    [PLANTED_LP6_TAKES_OLDER_TABLE] = WORLD_NEEDS_CALLS,
    [PLANTED_Q3_KEEP_IGNORES_BATCH] = WORLD_NEEDS_CALLS,
    [PLANTED_Q13_LENT_DATE_DROPPED] = WORLD_NEEDS_CALLS,
    [PLANTED_BC3_LENT_DATE_IGNORED] = WORLD_NEEDS_CALLS,
    [PLANTED_RA7_LISTS_AHEAD] = WORLD_NEEDS_CALLS,
    [PLANTED_BC5_LOCAL_KEEPS_VERSION] = WORLD_NEEDS_CALLS,
    [PLANTED_Q3_ROW_KEEPS_VERSION] = WORLD_NEEDS_CALLS,
    [PLANTED_Q3_ROW_KEEPS_DATE] = WORLD_NEEDS_CALLS,
    [PLANTED_Q3_READS_EXPIRED] = WORLD_NEEDS_CALLS,
    [PLANTED_RA7_LISTS_EXPIRED] = WORLD_NEEDS_CALLS,
    [PLANTED_SN5_LOAN_NOT_AWAITED] = WORLD_NEEDS_CALLS,
    [PLANTED_SN5_BATCH_NOT_AWAITED] = WORLD_NEEDS_CALLS,
    [PLANTED_SN23_HOME_UNCHECKED] = WORLD_NEEDS_TAGS,
    [PLANTED_SN23_BUCKET_IGNORED] = WORLD_NEEDS_TAGS,
    [PLANTED_SN24_NOT_COMPARED] = WORLD_NEEDS_TAGS,
    [PLANTED_H2_POSITION_NOT_LOADED] = WORLD_NEEDS_HISTORY,
    [PLANTED_H3_MARKS_IGNORED] = WORLD_NEEDS_HISTORY,
    [PLANTED_H5_SINCE_UNSET] = WORLD_NEEDS_HISTORY,
    [PLANTED_H6_BELOW_FLOOR] = WORLD_NEEDS_HISTORY,
    [PLANTED_H6_SINCE_STAYS] = WORLD_NEEDS_HISTORY,
    [PLANTED_OW3_PASSER_COUNTS] = WORLD_NEEDS_APART,
    [PLANTED_OW4_CURSOR_IGNORED] = WORLD_NEEDS_APART,
    [PLANTED_OW4_NOTHING_SKIPPED] = WORLD_NEEDS_APART,
    [PLANTED_OW1_DELIVERY_ORDER] = WORLD_NEEDS_APART,
};

/* A search skips the seeds whose operator does not plan this task. */
static const char *const needed_tasks[PLANTED_COUNT] = {
    [PLANTED_MIXED_RESTORES] = "restores a backup",
    [PLANTED_CLIENT_STAYS] = "replaces all nodes",
    [PLANTED_ALARM_IGNORED] = "uses an old copy",
    [PLANTED_STUCK_KEY_SPREADS] = "stops a partition",
    [PLANTED_SESSION_OUTLIVES] = "stops a partition",
    [PLANTED_VOID_WITHOUT_LEADER] = "loses all checkpoints for a while",
    [PLANTED_TENTATIVE_IGNORES_FREEZE] = "acts on keys",
    [PLANTED_NO_RELAY] = "breaks a link",
};

static enum world_need need_of(uint32_t bug)
{
    return needs[bug];
}

#endif

#if defined(PLANTED_IN_NODE) || defined(PLANTED_IN_CORES)
#define BUG_COUNT (sizeof bugs / sizeof bugs[0])
#else
#define BUG_COUNT 0
#endif

static struct sim_command options;
static bool prints_counts, checks_commands, slices_all, with_splits, ignores_leads, chooses_leads;
static bool has_real_violation; /* a search has met one that needs no planted bug */
static uint64_t first_schedule;
static uint64_t share, shares = 1;
static const char *wanted_checker; /* NULL: any checker may find a planted bug */

/* For each profile of a bug that states no number of seeds, and for a better lead. */
static uint64_t search_cpu_seconds = 5;

struct job {
    pid_t pid; /* 0: it is free */
    uint64_t seed, schedule;
    bool rates, repeats;
    struct os_result result, first; /* `first` is for a seed that runs twice */
};

/* A series of runs, which differ in the scenario or in the schedule. */
struct series {
    uint64_t seed, schedule; /* the first run's values */
    uint64_t runs;
    bool varies_schedule;
    bool rates;            /* only count the violations, and repeat no run */
    uint64_t until_cpu_ms; /* no run starts once cpu_ms_of_runs has reached this; 0: no limit */
};

struct totals {
    uint64_t failed_seed; /* the last one */
    uint64_t seeds, violations, virtual_us, operations, faults, digest;
    uint64_t counts[COUNTS], seeds_with[COUNTS];
    struct drawn drawn;
    struct sim_verdicts verdicts[SIM_JUDGES];
};

static void start(struct job *job)
{
    memset(&job->result, 0, sizeof job->result);
    (void)fflush(stdout);
    const pid_t pid = fork();
    if (pid < 0) {
        perror("kvsim-node: fork");
        exit(SIM_EXIT_USAGE);
    }
    if (pid > 0) {
        job->pid = pid;
        return;
    }
    (void)setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_SECONDS_MAX, CPU_SECONDS_MAX});
    (void)!chdir("/proc"); /* a call that escapes the simulation can create nothing here */
    if (job->repeats && !options.all_planted) {
        (void)mallopt(M_PERTURB, GARBAGE);
    }
    (void)mallopt(M_MMAP_THRESHOLD, LAZY_BYTES);
    world.backups = options.profile == PROFILE_BACKUPS;
    world.splits = options.profile == PROFILE_SPLITS;
    world.ordered = options.profile == PROFILE_ORDERED;
    world.mixes = options.profile == PROFILE_MIXES;
    world.transactions = options.profile == PROFILE_TRANSACTIONS || world.mixes || world.backups ||
                         world.splits || world.ordered;
    world.clocks = options.profile == PROFILE_CLOCKS;
    world.provoked = options.profile == PROFILE_PROVOKED;
    world.bft = options.profile == PROFILE_BFT;
    world.gateways = options.profile == PROFILE_GATEWAYS;
    world.catch_up = options.profile == PROFILE_CATCH_UP;
    world.sliced = slices_all ? WORLD_SLICED_EVERYWHERE : WORLD_SLICED_UNDECIDED;
    world.need = need_of(sim_planted);
    world.with_splits = with_splits || world.need == WORLD_NEEDS_SPLITS;
    world.with_calls |= world.need == WORLD_NEEDS_CALLS;
    world.with_tags |= world.need == WORLD_NEEDS_TAGS || world.with_calls;
    world.with_history |= world.need == WORLD_NEEDS_HISTORY;
#ifndef PLANTED_IN_CORES
    world.needed_task = needed_tasks[sim_planted];
#endif
    if (job->repeats && options.all_planted) {
        sim_planted = 0;
    }
    os_seed(job->seed, job->schedule);
    os.result = &job->result;
    os.trace = options.trace ? stdout : NULL;
    world_run();
}

static void add_verdicts(struct sim_report *report, uint64_t seed, struct totals *totals)
{
    bool checked = report->failed;
    for (enum sim_judge judge = 0; judge < SIM_JUDGES; judge++) {
        checked = checked || report->verdicts[judge].histories > 0;
    }
    /* The search for a planted bug skips the worlds that cannot show it. */
    sim_report_verdict(report, SIM_JUDGE_RUN, checked || sim_planted != 0);
    sim_report_print_undecided(report, seed);
    for (enum sim_judge judge = 0; judge < SIM_JUDGES; judge++) {
        totals->verdicts[judge].histories += report->verdicts[judge].histories;
        totals->verdicts[judge].undecided += report->verdicts[judge].undecided;
    }
}

static void print_violation(const struct job *job, const struct sim_report *report)
{
    printf("seed %" PRIu64 ": VIOLATION of %s: %s\n  %s%s%s%s%s%s%s", job->seed, report->checker,
           report->text, sim_command_replay(&options, job->seed).text,
           slices_all ? " --slices" : "", with_splits ? " --with-splits" : "",
           world.with_bundles ? " --with-bundles" : "", world.with_actions ? " --with-actions" : "",
           world.with_history ? " --with-history" : "",
           world.with_calls  ? " --with-calls"
           : world.with_tags ? " --with-tags"
                             : "");
    if (job->schedule != 0) {
        printf(" --schedule %" PRIu64, job->schedule);
    }
    putchar('\n');
}

/* Returns false if the seed has to run again. */
static bool judge(struct job *job, int ended, struct totals *totals)
{
    struct os_result *result = &job->result;
    if (ended != 0 || (!result->finished && !result->report.failed)) {
        sim_report_fail(&result->report, "crash", "%s",
                        WIFSIGNALED(ended) ? strsignal(WTERMSIG(ended)) : "it has exited early");
    }
    if (wanted_checker != NULL && !job->repeats && result->report.failed) {
        result->report.failed = strcmp(result->report.checker, wanted_checker) == 0;
    }
    /* A planted bug counts as found only by a seed that is clean without it. */
    const bool again = options.all_planted
                           ? result->report.failed
                           : !result->report.failed && job->seed % REPEAT_ONE_IN == 0;
    if (again && !job->repeats && !job->rates && !options.trace) {
        job->repeats = true;
        job->first = *result;
        return false;
    }
    if (job->repeats && options.all_planted) {
        if (result->report.failed) {
            printf("seed %" PRIu64 ", schedule %" PRIu64 " also fails without the bug: %s\n",
                   job->seed, job->schedule, result->report.text);
            has_real_violation = true;
        }
        job->first.report.failed = !result->report.failed;
        result = &job->first;
    } else if (job->repeats && result->digest != job->first.digest) {
        sim_report_fail(&result->report, "determinism", "a second run took another course");
    }
    add_verdicts(&result->report, job->seed, totals);
    totals->seeds++;
    totals->virtual_us += result->virtual_us;
    totals->operations += result->operations;
    totals->faults += result->faults;
    totals->digest ^= result->digest;
    drawn_add(&totals->drawn, &result->drawn);
    for (enum count count = 0; count < COUNTS; count++) {
        totals->counts[count] += result->counts[count];
        totals->seeds_with[count] += result->counts[count] > 0;
    }
    if (result->report.failed) {
        totals->failed_seed = job->seed;
        if ((totals->violations++ == 0 || !options.all_planted) && !job->rates) {
            print_violation(job, &result->report);
        }
    }
    return true;
}

static bool has_scope(enum count_scope wanted)
{
    static const enum count_scope own[] = {
        [PROFILE_CLUSTER] = COUNT_IN_CLUSTER,   [PROFILE_TRANSACTIONS] = COUNT_IN_CLUSTER,
        [PROFILE_BFT] = COUNT_IN_BFT,           [PROFILE_GATEWAYS] = COUNT_IN_GATEWAYS,
        [PROFILE_BACKUPS] = COUNT_IN_BACKUPS,   [PROFILE_CATCH_UP] = COUNT_IN_CATCH_UP,
        [PROFILE_SPLITS] = COUNT_IN_SPLITS,     [PROFILE_ORDERED] = COUNT_IN_ORDERED,
        [PROFILE_PROVOKED] = COUNT_IN_PROVOKED, [PROFILE_CLOCKS] = COUNT_IN_CLOCKS,
        [PROFILE_MIXES] = COUNT_IN_MIXES};
    if (world.with_calls) {
        return wanted == COUNT_IN_WITH_CALLS;
    }
    if (world.with_history) {
        return wanted == COUNT_IN_WITH_HISTORY;
    }
    if (with_splits) {
        return wanted == COUNT_IN_SPLITS || wanted == COUNT_IN_WITH_SPLITS;
    }
    const enum count_scope scope = own[options.profile];
    return wanted == scope ||
           (wanted == COUNT_IN_BOTH && (scope == COUNT_IN_CLUSTER || scope == COUNT_IN_BFT));
}

static bool is_counted(enum count count)
{
    static const enum count_scope scopes[] = {
#define X(NAME, SCOPE, text) COUNT_IN_##SCOPE,
        COUNT_MAP(X)
#undef X
    };
    return has_scope(scopes[count]);
}

static struct drawn_duty duty(void)
{
    return (struct drawn_duty){has_scope, .all = prints_counts};
}

static bool lacks_a_count(const struct totals *totals)
{
    bool lacks = false;
    for (enum count count = 0; count < COUNTS; count++) {
        lacks = lacks || (is_counted(count) && totals->counts[count] == 0);
    }
    return (prints_counts && lacks) ||
           (checks_commands && drawn_missing(&totals->drawn, duty()) > 0);
}

static void print_counts(const struct totals *totals)
{
    static const char *const texts[] = {
#define X(NAME, SCOPE, text) text,
        COUNT_MAP(X)
#undef X
    };
    for (enum count count = 0; count < COUNTS; count++) {
        if (is_counted(count)) {
            printf("%8" PRIu64 " in %5" PRIu64 " seeds: %s\n", totals->counts[count],
                   totals->seeds_with[count], texts[count]);
        }
    }
}

static uint64_t cpu_ms_of_runs(void)
{
    struct rusage usage;
    (void)getrusage(RUSAGE_CHILDREN, &usage);
    return (uint64_t)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000 +
           (uint64_t)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1000;
}

static uint64_t search_deadline_ms(void)
{
    return cpu_ms_of_runs() + search_cpu_seconds * 1000 + 1;
}

static struct series scenarios(uint64_t runs)
{
    return (struct series){.seed = options.first, .schedule = first_schedule, .runs = runs};
}

static struct series schedules(uint64_t seed, uint64_t runs)
{
    return (struct series){
        .seed = seed, .schedule = first_schedule, .runs = runs, .varies_schedule = true};
}

static struct totals run_series(struct job *jobs, struct series series)
{
    struct totals totals = {0};
    uint64_t started = 0;
    uint64_t running = 0;
    for (;;) {
        const uint64_t wanted = series.runs * (lacks_a_count(&totals) ? COUNTS_SEEDS_FACTOR : 1);
        const bool more = started < wanted &&
                          (series.until_cpu_ms == 0 || cpu_ms_of_runs() < series.until_cpu_ms) &&
                          (!options.all_planted || series.rates || totals.violations == 0);
        struct job *job = jobs;
        int ended = 0;
        if (!more && running == 0) {
            return totals;
        }
        const pid_t pid = more && running < options.jobs ? 0 : wait(&ended);
        while (job->pid != pid) {
            job++;
        }
        if (pid == 0) {
            *job =
                (struct job){.seed = series.seed + (series.varies_schedule ? 0 : started),
                             .schedule = series.schedule + (series.varies_schedule ? started : 0),
                             .rates = series.rates};
            started++;
            running++;
        }
        if (pid == 0 || !judge(job, ended, &totals)) {
            start(job);
        } else {
            job->pid = 0;
            running--;
        }
    }
}

/* Returns 0 if the bug has no lead among the seeds within which it must be found. */
static uint64_t lead_of(const struct sim_bug *bug)
{
    static const struct {
        const char *bug;
        uint64_t seed;
    } leads[] = {
#include "tests/sim/node/leads.inc"
    };
    for (size_t i = 0; i < sizeof leads / sizeof leads[0] && !ignores_leads; i++) {
        if (strcmp(leads[i].bug, bug->name) == 0 && leads[i].seed - options.first < bug->seeds) {
            return leads[i].seed;
        }
    }
    return 0;
}

/* Returns true and a scenario that shows the bug. A bug that needs more seeds than stated is an
 * error, too: the simulator has become weaker. */
static bool find_within_seeds(struct job *jobs, const struct sim_bug *bug, uint64_t *ret_seed)
{
    const uint64_t lead = lead_of(bug);
    struct totals totals = run_series(jobs, schedules(lead, lead != 0 ? LEAD_SCHEDULES : 0));
    if (totals.violations > 0) {
        printf("%s: found by its lead within %" PRIu64 " schedules\n", bug->name, totals.seeds);
    } else {
        totals = run_series(jobs, scenarios(bug->seeds));
        printf("%s: %s %" PRIu64 " seeds\n", bug->name,
               totals.violations > 0 ? "found within" : "NOT FOUND in", totals.seeds);
    }
    if (totals.violations > 0) {
        *ret_seed = totals.failed_seed;
    }
    return totals.violations > 0;
}

/* The first schedule is left out, because the scenario was picked for its success there. */
static uint64_t rate(struct job *jobs, uint64_t seed)
{
    struct series series = schedules(seed, RATED_SCHEDULES);
    series.schedule++;
    series.rates = true;
    return run_series(jobs, series).violations;
}

/* Prints a row of leads.inc: the first good scenario from `seed` on, or the best that is found. */
static void choose_lead(struct job *jobs, const struct sim_bug *bug, uint64_t seed)
{
    uint64_t best = seed;
    uint64_t best_hits = rate(jobs, seed);
    struct series rest = {.schedule = first_schedule, .until_cpu_ms = search_deadline_ms()};
    while (2 * best_hits < RATED_SCHEDULES) {
        rest.seed = seed + 1;
        rest.runs = options.first + bug->seeds - rest.seed;
        const struct totals totals = run_series(jobs, rest);
        if (totals.violations == 0) {
            break;
        }
        seed = totals.failed_seed;
        const uint64_t hits = rate(jobs, seed);
        if (hits > best_hits) {
            best = seed;
            best_hits = hits;
        }
    }
    printf("{\"%s\", %" PRIu64 "}, /* %" PRIu64 " of %d */\n", bug->name, best, best_hits,
           RATED_SCHEDULES);
}

static bool find_within_time(struct job *jobs, const struct sim_bug *bug)
{
    const uint64_t began_ms = cpu_ms_of_runs();
    bool found = false;
    for (options.profile = PROFILE_CLUSTER; options.profile <= PROFILE_TRANSACTIONS && !found;
         options.profile++) {
        const bool has_no_calls = options.profile == PROFILE_TRANSACTIONS;
        if (!has_no_calls || need_of(sim_planted) != WORLD_NEEDS_PROCEDURES) {
            struct series series = scenarios(UINT32_MAX);
            series.until_cpu_ms = search_deadline_ms();
            found = run_series(jobs, series).violations > 0;
        }
    }
    printf("%s: %s %" PRIu64 " ms of CPU time\n", bug->name,
           found ? "found within" : "NOT FOUND in", cpu_ms_of_runs() - began_ms);
    return found;
}

static int find_all_planted(struct job *jobs)
{
    const uint32_t only = sim_planted;
    int status = EXIT_SUCCESS;
    uint32_t searched = 0;
    for (sim_planted = 1; sim_planted < options.syntax->bug_count; sim_planted++) {
        const struct sim_bug *bug = &bugs[sim_planted];
        const bool too_rare = options.seeds > 0 && bug->seeds > options.seeds;
        if ((only != 0 && sim_planted != only) || sim_planted % shares != share) {
            continue;
        }
        bool found = only == 0;
        if (bug->name != NULL && bug->seeds == 0) {
            searched++;
            found = find_within_time(jobs, bug);
        } else if (bug->name != NULL && bug->profile == options.profile && !too_rare) {
            uint64_t seed = 0;
            searched++;
            found = find_within_seeds(jobs, bug, &seed);
            if (found && chooses_leads) {
                choose_lead(jobs, bug, seed);
            }
        }
        status = found ? status : SIM_EXIT_VIOLATION;
    }
    if (searched == 0) {
        fputs("kvsim-node: these options select no planted bug; --help lists the bugs\n", stderr);
        return SIM_EXIT_VIOLATION;
    }
    return has_real_violation ? SIM_EXIT_VIOLATION : status;
}

static int run_seeds(struct job *jobs)
{
    const struct totals totals = run_series(jobs, scenarios(options.seeds > 0 ? options.seeds : 1));
    if (prints_counts) {
        print_counts(&totals);
    }
    if (checks_commands) {
        drawn_print_missing(&totals.drawn, duty());
    }
    bool passed = totals.violations == 0 && !lacks_a_count(&totals);
    for (enum sim_judge judge = 0; judge < SIM_JUDGES; judge++) {
        passed = sim_verdicts_print(judge, totals.verdicts[judge]) && passed;
    }
    printf("%" PRIu64 " seeds from %" PRIu64 ": %" PRIu64 " violations; %" PRIu64
           " virtual seconds, %" PRIu64 " operations, %" PRIu64 " faults; digest %016" PRIx64 "\n",
           totals.seeds, options.first, totals.violations, totals.virtual_us / OS_SECOND,
           totals.operations, totals.faults, totals.digest);
    return passed ? EXIT_SUCCESS : SIM_EXIT_VIOLATION;
}

static bool take_cpu_seconds(const char *text)
{
    return sim_command_number(text, &search_cpu_seconds) && search_cpu_seconds <= UINT32_MAX;
}

static bool take_schedule(const char *text)
{
    return sim_command_number(text, &first_schedule);
}

static bool take_share(const char *text)
{
    char *end = NULL;
    share = strtoull(text, &end, 10);
    return end != text && *end == '/' && sim_command_number(end + 1, &shares) && share < shares;
}

static bool take_checker(const char *name)
{
    wanted_checker = name;
    return true;
}

int main(int argc, char **argv)
{
    static const struct sim_option own[] = {
        {"decisions", "trace, with the decisions of the cores", &world.tells_decisions, NULL},
        {"counts", "print how often rare events happen; each must, if need be in more seeds",
         &prints_counts, NULL},
        {"commands", "require the profile's part of the command table, as --counts does",
         &checks_commands, NULL},
        {"slices", "let every node execute in slices of one entry", &slices_all, NULL},
        {"with-splits", "let buckets move in parts, except in bft and provoked", &with_splits,
         NULL},
        {"with-bundles", "let clients pipeline MPUTs and transactions", &world.with_bundles, NULL},
        {"with-history", "keep a history, and compare it with a model", &world.with_history, NULL},
        {"with-tags", "give the keys tags that move, in transactions, backups, splits and mixes",
         &world.with_tags, NULL},
        {"with-calls", "as --with-tags, and calls borrow and list those keys", &world.with_calls,
         NULL},
        {"with-actions", "let the operator always act on keys, in cluster and catch-up",
         &world.with_actions, NULL},
        {"schedule", "N: run a seed's scenario with other delays; the default is 0", NULL,
         take_schedule},
        {"no-leads", "with --all-planted, search unaided", &ignores_leads, NULL},
        {"choose-leads", "with --all-planted, print the best scenario for each bug", &chooses_leads,
         NULL},
        {"share", "I/N: with --all-planted, take every Nth bug; I is below N", NULL, take_share},
        {"checker", "NAME: with --all-planted, count only what this check finds", NULL,
         take_checker},
        {"cpu-seconds", "how long to search for a better lead, or a profile for a bug of the cores",
         NULL, take_cpu_seconds},
        {0}};
    static struct sim_syntax syntax = {NULL, profiles, bugs, BUG_COUNT, own};
    syntax.program = argv[0];
    options = sim_command_read(&syntax, argc, argv);
    if (with_splits && (options.profile == PROFILE_BFT || options.profile == PROFILE_PROVOKED)) {
        fputs("kvsim-node: this profile has no buckets to split; omit --with-splits\n", stderr);
        return SIM_EXIT_USAGE;
    }
    if (!options.all_planted &&
        (ignores_leads || chooses_leads || shares > 1 || wanted_checker != NULL)) {
        fputs("kvsim-node: --no-leads, --choose-leads, --share and --checker need --all-planted\n",
              stderr);
        return SIM_EXIT_USAGE;
    }
    checks_commands = checks_commands || prints_counts;
    options.trace = options.trace || world.tells_decisions;
    struct job *jobs = mmap(NULL, SIM_JOBS_MAX * sizeof *jobs, PROT_READ | PROT_WRITE,
                            MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (jobs == MAP_FAILED) {
        perror("kvsim-node: mmap");
        return SIM_EXIT_USAGE;
    }
    return options.all_planted ? find_all_planted(jobs) : run_seeds(jobs);
}
