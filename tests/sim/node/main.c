/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim-node: runs the real kvd, kvctl and client library on a simulated operating system, one
 * forked process for each seed (docs/simulator.md). */
#include <getopt.h>
#include <inttypes.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "tests/sim/node/planted.h"
#include "tests/sim/node/world.h"

#define JOBS_MAX 64

/* One seed in so many runs twice, the second time with other garbage in fresh memory. */
#define REPEAT_ONE_IN 20
#define GARBAGE       0x5a

/* With --counts, up to so many times the seeds run while a count is still zero. */
#define COUNTS_SEEDS_FACTOR 4

/* Larger blocks are mapped, so that calloc does not touch them: LMDB asks for megabytes. */
#define LAZY_BYTES (256 * 1024)

/* Ends a process that loops without waiting. A seed takes less than a second. */
#define CPU_SECONDS_MAX 300

enum { EXIT_VIOLATION = 1, EXIT_USAGE = 2 };

enum planted planted_awake;

static const struct {
    const char *name;
    uint64_t seeds;
    bool transactions;
} bugs[PLANTED_COUNT] = {{"", 0, false},
#define X(NAME, name, seeds) {name, seeds, false},
                         PLANTED_MAP(X)
#undef X
#define X(NAME, name, seeds) {name, seeds, true},
                             PLANTED_TRANSACTIONS_MAP(X)
#undef X
};

static const enum world_need needs[PLANTED_COUNT] = {
    [PLANTED_BOOTSTRAP_AGAIN] = WORLD_NEEDS_ONE_REPLICA,
    [PLANTED_LONE_REPLICA_UNSEEN] = WORLD_NEEDS_LONE_REPLICA,
    [PLANTED_SNAPSHOT_FILE_SYNC] = WORLD_NEEDS_SNAPSHOTS,
    [PLANTED_SNAPSHOT_DIRECTORY_SYNC] = WORLD_NEEDS_SNAPSHOTS,
    [PLANTED_CHUNK_OUT_OF_ORDER] = WORLD_NEEDS_SNAPSHOTS,
    [PLANTED_RESUME_OTHER_SNAPSHOT] = WORLD_NEEDS_SNAPSHOTS,
    [PLANTED_NO_VETO] = WORLD_NEEDS_APART,
    [PLANTED_STAMP_OF_LAST_KEY] = WORLD_NEEDS_PARTITIONS,
    [PLANTED_READ_NOT_CONFIRMED_AGAIN] = WORLD_NEEDS_PARTITIONS,
};

static struct {
    const char *program;
    uint64_t first, seeds, jobs;
    bool trace, all_planted, counts;
} options = {.seeds = 1, .jobs = 1};

struct job {
    pid_t pid; /* 0: it is free */
    uint64_t seed;
    bool repeats;
    struct os_result result, first; /* of a seed that runs twice */
};

struct totals {
    uint64_t seeds, violations, virtual_us, operations, faults, digest;
    uint64_t counts[COUNTS], seeds_with[COUNTS];
};

static void start(struct job *job)
{
    memset(&job->result, 0, sizeof job->result);
    (void)fflush(stdout);
    const pid_t pid = fork();
    if (pid < 0) {
        perror("kvsim-node: fork");
        exit(EXIT_USAGE);
    }
    if (pid > 0) {
        job->pid = pid;
        return;
    }
    (void)setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_SECONDS_MAX, CPU_SECONDS_MAX});
    (void)!chdir("/proc"); /* where a call that escapes the simulation can create nothing */
    if (job->repeats && !options.all_planted) {
        (void)mallopt(M_PERTURB, GARBAGE);
    }
    (void)mallopt(M_MMAP_THRESHOLD, LAZY_BYTES);
    world.need = needs[planted_awake];
    planted_awake = job->repeats && options.all_planted ? PLANTED_NONE : planted_awake;
    kv_prng_init(&os.prng, job->seed);
    os.result = &job->result;
    os.trace = options.trace ? stdout : NULL;
    world_run();
}

/* Returns false if the seed has to run again. */
static bool judge(struct job *job, int ended, struct totals *totals)
{
    struct os_result *result = &job->result;
    if (ended != 0 || (!result->finished && !result->report.failed)) {
        sim_report_fail(&result->report, "crash", "%s",
                        WIFSIGNALED(ended) ? strsignal(WTERMSIG(ended)) : "it has exited early");
    }
    /* A planted bug counts as found only by a seed that is clean without it. */
    const bool again = options.all_planted
                           ? result->report.failed
                           : !result->report.failed && job->seed % REPEAT_ONE_IN == 0;
    if (again && !job->repeats && !options.trace) {
        job->repeats = true;
        job->first = *result;
        return false;
    }
    if (job->repeats && options.all_planted) {
        job->first.report.failed = !result->report.failed;
        result = &job->first;
    } else if (job->repeats && result->digest != job->first.digest) {
        sim_report_fail(&result->report, "determinism", "a second run took another course");
    }
    totals->seeds++;
    totals->virtual_us += result->virtual_us;
    totals->operations += result->operations;
    totals->faults += result->faults;
    totals->digest ^= result->digest;
    for (enum count count = 0; count < COUNTS; count++) {
        totals->counts[count] += result->counts[count];
        totals->seeds_with[count] += result->counts[count] > 0;
    }
    if (result->report.failed && (totals->violations++ == 0 || !options.all_planted)) {
        printf("seed %" PRIu64 ": VIOLATION of %s: %s\n  replay: %s --seed %" PRIu64
               " --trace%s%s%s\n",
               job->seed, result->report.checker, result->report.text, options.program, job->seed,
               world.transactions ? " --transactions" : "",
               planted_awake == PLANTED_NONE ? "" : " --planted ", bugs[planted_awake].name);
    }
    return true;
}

static bool lacks_a_count(const struct totals *totals)
{
    bool lacks = false;
    for (enum count count = 0; count < COUNTS; count++) {
        lacks = lacks || totals->counts[count] == 0;
    }
    return options.counts && lacks;
}

static void print_counts(const struct totals *totals)
{
    static const char *const texts[] = {
#define X(NAME, text) text,
        COUNT_MAP(X)
#undef X
    };
    for (enum count count = 0; count < COUNTS; count++) {
        printf("%8" PRIu64 " in %5" PRIu64 " seeds: %s\n", totals->counts[count],
               totals->seeds_with[count], texts[count]);
    }
}

static struct totals run_seeds(struct job *jobs, uint64_t seeds)
{
    struct totals totals = {0};
    uint64_t started = 0;
    uint64_t running = 0;
    for (;;) {
        const uint64_t wanted = lacks_a_count(&totals) ? COUNTS_SEEDS_FACTOR * seeds : seeds;
        const bool more = started < wanted && (!options.all_planted || totals.violations == 0);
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
            *job = (struct job){.seed = options.first + started++};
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

/* A bug that needs more seeds than stated is an error, too: the simulator has become weaker. */
static int find_all_planted(struct job *jobs)
{
    int status = EXIT_SUCCESS;
    for (planted_awake = PLANTED_NONE + 1; planted_awake < PLANTED_COUNT; planted_awake++) {
        if (bugs[planted_awake].transactions != world.transactions ||
            (options.seeds > 1 && bugs[planted_awake].seeds > options.seeds)) {
            continue;
        }
        const struct totals totals = run_seeds(jobs, bugs[planted_awake].seeds);
        printf("%s: %s %" PRIu64 " seeds\n", bugs[planted_awake].name,
               totals.violations > 0 ? "found within" : "NOT FOUND in", totals.seeds);
        status = totals.violations > 0 ? status : EXIT_VIOLATION;
    }
    return status;
}

static _Noreturn void usage(FILE *to, int status)
{
    fputs(
        "usage: kvsim-node [--seeds N] [--first SEED] [--jobs N]   run N seeds (fresh by default)\n"
        "       kvsim-node --seed SEED [--trace | --decisions]     run one, and tell all of it\n"
        "       kvsim-node-planted --all-planted                   find every planted bug\n"
        "       kvsim-node-planted --planted NAME ...              run with one of them\n"
        "--transactions selects that profile and its bugs; with --seeds, only those found so soon\n"
        "--counts       print how often rare events have happened; each must, if need be in more "
        "seeds\n"
        "exit status: 0 no violation (or all bugs found), 1 otherwise, 2 usage\n",
        to);
    exit(status);
}

static uint64_t number_of(const char *text, uint64_t least, uint64_t most)
{
    char *end = NULL;
    const uint64_t number = strtoull(text, &end, 10);
    if (end == text || *end != '\0' || number < least || number > most) {
        usage(stderr, EXIT_USAGE);
    }
    return number;
}

static enum planted bug_named(const char *name)
{
    for (enum planted bug = PLANTED_NONE + 1; bug < PLANTED_COUNT; bug++) {
        if (strcmp(bugs[bug].name, name) == 0) {
            return bug;
        }
    }
    usage(stderr, EXIT_USAGE);
}

static void read_options(int argc, char **argv)
{
    static const struct option names[] = {
        {"seed", required_argument, NULL, 'f'},    {"first", required_argument, NULL, 'f'},
        {"seeds", required_argument, NULL, 'n'},   {"jobs", required_argument, NULL, 'j'},
        {"planted", required_argument, NULL, 'p'}, {"all-planted", no_argument, NULL, 'a'},
        {"trace", no_argument, NULL, 't'},         {"help", no_argument, NULL, 'h'},
        {"decisions", no_argument, NULL, 'd'},     {"transactions", no_argument, NULL, 'x'},
        {"counts", no_argument, NULL, 'c'},        {NULL, 0, NULL, 0}};
    options.program = argv[0];
    options.first = kv_unix_us();
    for (int code; (code = getopt_long(argc, argv, "", names, NULL)) != -1;) {
        switch (code) {
        case 'f':
            options.first = number_of(optarg, 0, UINT64_MAX);
            break;
        case 'n':
            options.seeds = number_of(optarg, 1, UINT64_MAX);
            break;
        case 'j':
            options.jobs = number_of(optarg, 1, JOBS_MAX);
            break;
        case 'p':
            planted_awake = bug_named(optarg);
            break;
        case 'a':
            options.all_planted = true;
            break;
        case 'x':
            world.transactions = true;
            break;
        case 'c':
            options.counts = true;
            break;
        case 'd':
        case 't':
            world.tells_decisions = world.tells_decisions || code == 'd';
            options.trace = true;
            break;
        default:
            usage(code == 'h' ? stdout : stderr, code == 'h' ? EXIT_SUCCESS : EXIT_USAGE);
        }
    }
    if (optind < argc || (!HAS_PLANTED && (options.all_planted || planted_awake != PLANTED_NONE))) {
        usage(stderr, EXIT_USAGE);
    }
}

int main(int argc, char **argv)
{
    read_options(argc, argv);
    struct job *jobs = mmap(NULL, JOBS_MAX * sizeof *jobs, PROT_READ | PROT_WRITE,
                            MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (jobs == MAP_FAILED) {
        perror("kvsim-node: mmap");
        return EXIT_USAGE;
    }
    if (options.all_planted) {
        return find_all_planted(jobs);
    }
    const struct totals totals = run_seeds(jobs, options.seeds);
    if (options.counts) {
        print_counts(&totals);
    }
    printf("%" PRIu64 " seeds from %" PRIu64 ": %" PRIu64 " violations; %" PRIu64
           " virtual seconds, %" PRIu64 " operations, %" PRIu64 " faults; digest %016" PRIx64 "\n",
           totals.seeds, options.first, totals.violations, totals.virtual_us / OS_SECOND,
           totals.operations, totals.faults, totals.digest);
    return totals.violations == 0 && !lacks_a_count(&totals) ? EXIT_SUCCESS : EXIT_VIOLATION;
}
