/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim: runs the simulator on one seed or on many.
 *
 * Many seeds are shared among worker processes by a counter in shared memory. A run that ends its
 * process (an assertion of a core is a finding like any other) costs one worker: the parent says
 * which seed it was and starts the next worker. */
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/multicast/multicast_main.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_command.h"
#include "tests/sim/sim_leads.h"
#include "tests/sim/sim_planted.h"

#ifndef KVSIM_COMMIT
#define KVSIM_COMMIT "unknown"
#endif

/* Bugs of the cores exist only in the program that is linked with the broken cores. */
#ifdef KVSIM_CORE_MUTANTS
#define PROGRAM         "kvsim-mutants"
#define IN_DRIVER(name) NULL
#define IN_CORE(name)   name
#else
#define PROGRAM         "kvsim"
#define IN_DRIVER(name) name
#define IN_CORE(name)   NULL
#endif

static const struct sim_bug mutants[] = {{0},
#define X(NAME, name, WHERE, text) {IN_##WHERE(#name), text, SIM_ANY_PROFILE, 0},
                                         SIM_MUTANT_MAP(X)
#undef X
};
#define MUTANT_COUNT (sizeof(mutants) / sizeof(mutants[0]))

static const char *const profiles[] = {
#define X(NAME, name, text) #name,
    SIM_PROFILE_MAP(X)
#undef X
        NULL};

static const struct {
    const char *name;
    enum sim_checker checker;
} checkers[] = {
    {"raft", SIM_CHECK_RAFT}, {"order", SIM_CHECK_ORDER},   {"digest", SIM_CHECK_DIGEST},
    {"wgl", SIM_CHECK_WGL},   {"replay", SIM_CHECK_REPLAY}, {"once", SIM_CHECK_ONCE},
};
#define CHECKER_COUNT (sizeof(checkers) / sizeof(checkers[0]))

/* Everything that can find something: report.checker of a run. "assertion" is an invariant of a
 * core. */
static const char *const finders[] = {"raft",     "order",  "digest",   "linear",    "replay",
                                      "time",     "places", "once",     "client",    "restart",
                                      "snapshot", "codec",  "liveness", "assertion", "locks",
                                      "leases",   "cut",    "lives",    "layers"};
#define FINDER_COUNT (sizeof(finders) / sizeof(finders[0]))

/* A planted bug that no seed finds gets so many times more seeds. */
#define RARE 100

struct command_line {
    struct sim_command command;
    struct sim_options options;
    uint64_t first, count;
    uint32_t jobs;
    bool once; /* a mutant is run only until it is found */
};

/* What the workers share with their parent. */
struct shared {
    _Atomic uint64_t next; /* number of the next run */
    _Atomic uint64_t violations;
    _Atomic uint64_t runs;
    _Atomic uint64_t histories, undecided; /* of check_linear */
    _Atomic uint64_t digest;               /* sum over all runs: does not depend on who ran what */
    _Atomic uint64_t virtual_us;
    _Atomic uint64_t counters[sizeof(struct sim_counters) / sizeof(uint64_t)];
    _Atomic uint64_t seeds[SIM_JOBS_MAX]; /* being run; for the parent of a worker that died */
    _Atomic uint64_t found_by[FINDER_COUNT];
};

/* The options of a run as they have to be typed. */
static void format_replay(const struct command_line *line, uint64_t seed, char *ret, size_t size)
{
    size_t at = (size_t)snprintf(ret, size, "%s%s", sim_command_replay(&line->command, seed).text,
                                 line->options.damages ? " --damage" : "");
    for (size_t i = 0; i < CHECKER_COUNT && at < size; i++) {
        if ((line->options.checkers & checkers[i].checker) == 0) {
            at += (size_t)snprintf(ret + at, size - at, " --without %s", checkers[i].name);
        }
    }
}

/* ---- One run ---- */

static char abort_text[512];

static void on_abort(int signal_number)
{
    (void)signal_number;
    ssize_t ignored = write(STDOUT_FILENO, abort_text, strlen(abort_text));
    (void)ignored;
}

static void print_counters(const uint64_t *values)
{
    static const char *const names[] = {
#define X(name) #name,
        SIM_COUNTER_MAP(X)
#undef X
    };
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        printf(", %s %" PRIu64, names[i], values[i]);
    }
    printf("\n");
}

static int run_single(const struct command_line *line)
{
    struct sim_options options = line->options;
    struct sim_result result;
    char replay[400];
    format_replay(line, options.seed, replay, sizeof(replay));
    snprintf(abort_text, sizeof(abort_text), "VIOLATION: an assertion of a core failed\n%s\n",
             replay);
    signal(SIGABRT, on_abort);
    options.print = true;
    printf("seed %" PRIu64 ", commit %s\n", options.seed, KVSIM_COMMIT);
    fflush(stdout);
    sim_run(&options, &result);
    if (result.report.failed) {
        printf("VIOLATION of %s: %s\n%s\n", result.report.checker, result.report.text, replay);
    }
    uint64_t values[sizeof(result.counters) / sizeof(uint64_t)];
    memcpy(values, &result.counters, sizeof(values));
    sim_report_print_undecided(&result.report, options.seed);
    printf("trace digest %016" PRIx64 "\n1 seed, %d violations, %.1f s of virtual time",
           result.digest, result.report.failed ? 1 : 0, (double)result.virtual_us / 1e6);
    print_counters(values);
    return result.report.failed || result.counters.wgl_gave_up > 0 ? 1 : 0;
}

/* ---- Many runs ---- */

static void note_found(struct shared *shared, const char *finder)
{
    atomic_fetch_add(&shared->violations, 1);
    for (size_t i = 0; i < FINDER_COUNT; i++) {
        if (strcmp(finders[i], finder) == 0) {
            atomic_fetch_add(&shared->found_by[i], 1);
        }
    }
}

static void work(const struct command_line *line, struct shared *shared, uint32_t worker,
                 bool quiet, bool stop_when_found)
{
    struct sim_options options = line->options;
    for (;;) {
        uint64_t run = atomic_fetch_add(&shared->next, 1);
        if (run >= line->count || (stop_when_found && atomic_load(&shared->violations) > 0)) {
            return;
        }
        options.seed = line->first + run;
        atomic_store(&shared->seeds[worker], options.seed);
        struct sim_result result;
        sim_run(&options, &result);
        if (result.report.failed) {
            char replay[400];
            format_replay(line, options.seed, replay, sizeof(replay));
            note_found(shared, result.report.checker);
            if (!quiet) {
                printf("seed %" PRIu64 ": VIOLATION of %s: %s\n  %s\n", options.seed,
                       result.report.checker, result.report.text, replay);
                fflush(stdout);
            }
        }
        uint64_t values[sizeof(result.counters) / sizeof(uint64_t)];
        memcpy(values, &result.counters, sizeof(values));
        for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
            atomic_fetch_add(&shared->counters[i], values[i]);
        }
        if (!quiet) {
            sim_report_print_undecided(&result.report, options.seed);
        }
        atomic_fetch_add(&shared->histories, result.report.verdicts[SIM_JUDGE_LINEAR].histories);
        atomic_fetch_add(&shared->undecided, result.report.verdicts[SIM_JUDGE_LINEAR].undecided);
        atomic_fetch_add(&shared->digest, result.digest);
        atomic_fetch_add(&shared->virtual_us, result.virtual_us);
        atomic_fetch_add(&shared->runs, 1);
    }
}

static pid_t start_worker(const struct command_line *line, struct shared *shared, uint32_t worker,
                          bool quiet, bool stop_when_found)
{
    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0) {
        if (quiet && freopen("/dev/null", "w", stderr) == NULL) {
            _exit(2);
        }
        work(line, shared, worker, quiet, stop_when_found);
        fflush(stdout);
        _exit(0);
    }
    if (pid < 0) {
        perror("fork");
        exit(2);
    }
    return pid;
}

static void on_death(const struct command_line *line, struct shared *shared, uint32_t worker,
                     int status, bool quiet)
{
    struct sim_options options = line->options;
    char replay[400];
    options.seed = atomic_load(&shared->seeds[worker]);
    format_replay(line, options.seed, replay, sizeof(replay));
    note_found(shared, "assertion");
    atomic_fetch_add(&shared->runs, 1);
    if (!quiet) {
        printf("seed %" PRIu64 ": VIOLATION: the run died with %s\n  %s\n", options.seed,
               WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : "an exit of its own", replay);
    }
}

static struct shared *run_many(const struct command_line *line, bool quiet, bool stop_when_found)
{
    struct shared *shared =
        mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED) {
        perror("mmap");
        exit(2);
    }
    pid_t pids[SIM_JOBS_MAX];
    uint32_t running = line->jobs;
    for (uint32_t i = 0; i < line->jobs; i++) {
        pids[i] = start_worker(line, shared, i, quiet, stop_when_found);
    }
    while (running > 0) {
        int status = 0;
        pid_t pid = wait(&status);
        for (uint32_t i = 0; i < line->jobs; i++) {
            if (pids[i] != pid) {
                continue;
            }
            pids[i] = 0;
            running--;
            if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) {
                on_death(line, shared, i, status, quiet);
                pids[i] = start_worker(line, shared, i, quiet, stop_when_found);
                running++;
            }
        }
    }
    return shared;
}

static int run_seeds(const struct command_line *line)
{
    struct timespec begin, end;
    clock_gettime(CLOCK_MONOTONIC, &begin);
    printf("seeds %" PRIu64 "..%" PRIu64 ", profile %s, commit %s\n", line->first,
           line->first + line->count - 1, profiles[line->options.profile], KVSIM_COMMIT);
    struct shared *shared = run_many(line, /* quiet */ false, /* stop_when_found */ false);
    clock_gettime(CLOCK_MONOTONIC, &end);
    double seconds =
        (double)(end.tv_sec - begin.tv_sec) + (double)(end.tv_nsec - begin.tv_nsec) / 1e9;
    uint64_t values[sizeof(struct sim_counters) / sizeof(uint64_t)];
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        values[i] = atomic_load(&shared->counters[i]);
    }
    uint64_t violations = atomic_load(&shared->violations);
    const struct sim_verdicts verdicts = {atomic_load(&shared->histories),
                                          atomic_load(&shared->undecided)};
    const bool decided = sim_verdicts_print(SIM_JUDGE_LINEAR, verdicts);
    printf("trace digest %016" PRIx64 "\n", atomic_load(&shared->digest));
    printf("%" PRIu64 " seeds, %" PRIu64 " violations, %.0f s of virtual time in %.1f s",
           atomic_load(&shared->runs), violations, (double)atomic_load(&shared->virtual_us) / 1e6,
           seconds);
    print_counters(values);
    munmap(shared, sizeof(*shared));
    return violations > 0 || !decided ? 1 : 0;
}

/* A rare bug gets up to RARE times as many seeds, until it is found once. */
static struct shared *hunt(struct command_line line, const char *mutant)
{
    struct command_line near = line;
    if (line.once && sim_lead_of(mutant) != 0) {
        near.first = sim_lead_of(mutant);
        near.count = 1;
    }
    struct shared *shared = run_many(&near, /* quiet */ true, line.once);
    if (atomic_load(&shared->violations) > 0) {
        return shared;
    }
    munmap(shared, sizeof(*shared));
    line.count *= RARE;
    return run_many(&line, /* quiet */ true, /* stop_when_found */ true);
}

/* In how many of the seeds each planted bug is found. */
static int run_mutants(struct command_line *line)
{
    const enum sim_profile profile = line->options.profile;
    int missed = 0;
    for (size_t i = 0; i < MUTANT_COUNT; i++) {
        if (mutants[i].name == NULL) {
            continue;
        }
        line->options.mutant = (enum sim_mutant)i;
        line->options.profile = strncmp(mutants[i].name, "lock_", 5) == 0     ? SIM_PROFILE_LOCKS
                                : strncmp(mutants[i].name, "life_", 5) == 0   ? SIM_PROFILE_LIVES
                                : strncmp(mutants[i].name, "cross_", 6) == 0  ? SIM_PROFILE_CROSS
                                : strncmp(mutants[i].name, "gather_", 7) == 0 ? SIM_PROFILE_GATHER
                                : strncmp(mutants[i].name, "offer_", 6) == 0 ? SIM_PROFILE_ISOLATION
                                : strncmp(mutants[i].name, "split_", 6) == 0 ? SIM_PROFILE_SPLIT
                                : strncmp(mutants[i].name, "calls_", 6) == 0 ? SIM_PROFILE_CALLS
                                : strncmp(mutants[i].name, "elastic_", 8) == 0 ? SIM_PROFILE_ELASTIC
                                                                               : profile;
        struct shared *shared = hunt(*line, mutants[i].name);
        uint64_t found = atomic_load(&shared->violations);
        printf("%-26s %s in %4" PRIu64 " of %5" PRIu64 " seeds", mutants[i].name,
               found > 0 ? "found" : "NOT FOUND", found, atomic_load(&shared->runs));
        bool first = true;
        for (size_t n = 0; n < FINDER_COUNT; n++) {
            uint64_t by = atomic_load(&shared->found_by[n]);
            if (by > 0) {
                printf("%s %s %" PRIu64, first ? ":" : ",", finders[n], by);
                first = false;
            }
        }
        printf("\n");
        fflush(stdout);
        missed |= found == 0;
        munmap(shared, sizeof(*shared));
    }
    return missed;
}

/* ---- Command line ---- */

static unsigned checkers_left_out;

static bool take_without(const char *name)
{
    for (size_t i = 0; i < CHECKER_COUNT; i++) {
        if (strcmp(checkers[i].name, name) == 0) {
            checkers_left_out |= (unsigned)checkers[i].checker;
            return true;
        }
    }
    return false;
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "multicast") == 0) {
        return multicast_main(argc - 1, argv + 1);
    }
    struct command_line line = {0};
    bool damages = false;
    const struct sim_option own[] = {
        {"once", "with --all-planted, run each bug only until it is found", &line.once, NULL},
        {"damage", "also load damaged copies of each saved state", &damages, NULL},
        {"without", "leave out a checker: raft, order, digest, wgl, replay or once", NULL,
         take_without},
        {0}};
    const struct sim_syntax syntax = {PROGRAM, profiles, mutants, MUTANT_COUNT, own};
    line.command = sim_command_read(&syntax, argc, argv);
    line.first = line.command.first;
    line.count = line.command.seeds > 0 ? line.command.seeds : 100;
    line.jobs = line.command.jobs;
    line.options = (struct sim_options){.seed = line.first,
                                        .profile = (enum sim_profile)line.command.profile,
                                        .mutant = (enum sim_mutant)sim_planted,
                                        .damages = damages,
                                        .checkers = SIM_CHECK_ALL & ~checkers_left_out};
    if (line.command.single) {
        line.options.trace = line.command.trace ? stdout : NULL;
        return run_single(&line);
    }
    return line.command.all_planted ? run_mutants(&line) : run_seeds(&line);
}
