/* SPDX-License-Identifier: Apache-2.0 */
/* multicast_main: runs the multicast simulator on one seed or on many.
 *
 * Many seeds are shared among worker processes by a counter in shared memory. An assertion of a core ends its worker: the parent
 * says which seed it was, and starts the next worker. */
#include "tests/sim/multicast/multicast_main.h"

#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/multicast/planted.h"
#include "tests/sim/multicast/world.h"
#include "tests/sim/sim_command.h"

static const struct sim_bug mutants[] = {{0},
#define X(NAME, name, PROFILE, FACTS, SEEDS, text) {#name, text, WORLD_PROFILE_##PROFILE, SEEDS},
                                         MULTICAST_MUTANT_MAP(X)
#undef X
};
#define MUTANT_COUNT (sizeof mutants / sizeof mutants[0])

/* By the value of sim_planted: whether FIX is checked. */
static const bool checks_facts[] = {true,
#define X(NAME, name, PROFILE, FACTS, SEEDS, text) FACTS,
                                    MULTICAST_MUTANT_MAP(X)
#undef X
};

static const char *const profiles[] = {
#define X(NAME, name, text) #name,
    WORLD_PROFILE_MAP(X)
#undef X
        NULL};

#ifdef MULTICAST_MUTANTS
#define HAS_MUTANTS true
#else
#define HAS_MUTANTS false
#endif

/* A mutant that needs more seeds than this is left to runs that may take long. */
#define SHORT_SEEDS   4000

#define COUNTER_COUNT (sizeof(struct world_counters) / sizeof(uint64_t))

struct command_line {
    struct sim_command command;
    struct world_options options;
    uint64_t first, count; /* count 0: the default */
    uint32_t jobs;
    bool long_mutants;
};

/* What the workers share with their parent. */
struct shared {
    _Atomic uint64_t next;
    _Atomic uint64_t violations;
    _Atomic uint64_t runs;
    _Atomic uint64_t digest; /* sum over all runs: does not depend on who ran what */
    _Atomic uint64_t virtual_us;
    _Atomic uint64_t counters[COUNTER_COUNT];
    _Atomic uint64_t seeds[SIM_JOBS_MAX];
    _Atomic uint64_t first_found; /* runs until the first violation; 0: none */
    char found_by[16];
};

static void print_counters(const uint64_t *values, double seconds)
{
    static const char *const names[COUNTER_COUNT] = {
        "events",  "deliveries", "of them at members without a leader", "elections",
        "crashes", "installs",   "of them behind the own application",  "snapshots",
        "commits"};
    for (size_t i = 0; i < COUNTER_COUNT; i++) {
        printf("%s%s %" PRIu64, i == 0 ? " " : ", ", names[i], values[i]);
    }
    printf(seconds > 0 ? "; %.1f s\n" : "\n", seconds);
}

/* ---- One run ---- */

static char abort_text[512];

static void on_abort(int signal_number)
{
    (void)signal_number;
    ssize_t ignored = write(STDOUT_FILENO, abort_text, strlen(abort_text));
    (void)ignored;
}

static int run_single(struct command_line *line)
{
    struct world *world = kv_alloc_zero(1, sizeof *world);
    const struct sim_replay replay = sim_command_replay(&line->command, line->options.seed);
    snprintf(abort_text, sizeof abort_text, "VIOLATION: an assertion of a core failed\n%s\n",
             replay.text);
    signal(SIGABRT, on_abort);
    line->options.print = true;
    printf("seed %" PRIu64 "\n", line->options.seed);
    world_run(world, &line->options);
    bool failed = world->report.failed;
    if (failed) {
        printf("VIOLATION of %s: %s\n%s\n", world->report.checker, world->report.text, replay.text);
    }
    uint64_t values[COUNTER_COUNT];
    memcpy(values, &world->counters, sizeof values);
    printf("trace digest %016" PRIx64 "\n1 seed, %d violations, %.1f s of virtual time:",
           world->digest, failed, (double)world->now / 1e6);
    print_counters(values, 0);
    world_close(world);
    kv_free(world);
    return failed ? 1 : 0;
}

/* ---- Many runs ---- */

static void note_found(struct shared *shared, uint64_t run, const char *checker)
{
    uint64_t none = 0;
    atomic_fetch_add(&shared->violations, 1);
    if (atomic_compare_exchange_strong(&shared->first_found, &none, run + 1)) {
        snprintf(shared->found_by, sizeof shared->found_by, "%s", checker);
    }
}

static void work(const struct command_line *line, struct shared *shared, uint32_t worker,
                 bool quiet)
{
    struct world_options options = line->options;
    struct world *world = kv_alloc_zero(1, sizeof *world);
    for (;;) {
        uint64_t run = atomic_fetch_add(&shared->next, 1);
        if (run >= line->count) {
            break;
        }
        options.seed = line->first + run;
        atomic_store(&shared->seeds[worker], options.seed);
        world_run(world, &options);
        if (world->report.failed) {
            const struct sim_replay replay = sim_command_replay(&line->command, options.seed);
            note_found(shared, run, world->report.checker);
            if (!quiet) {
                printf("seed %" PRIu64 ": VIOLATION of %s: %s\n  %s\n", options.seed,
                       world->report.checker, world->report.text, replay.text);
                fflush(stdout);
            }
        }
        uint64_t values[COUNTER_COUNT];
        memcpy(values, &world->counters, sizeof values);
        for (size_t i = 0; i < COUNTER_COUNT; i++) {
            atomic_fetch_add(&shared->counters[i], values[i]);
        }
        atomic_fetch_add(&shared->digest, world->digest);
        atomic_fetch_add(&shared->virtual_us, world->now);
        atomic_fetch_add(&shared->runs, 1);
    }
    world_close(world);
    kv_free(world);
}

static pid_t start_worker(const struct command_line *line, struct shared *shared, uint32_t worker,
                          bool quiet)
{
    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0) {
        if (quiet && freopen("/dev/null", "w", stderr) == NULL) {
            _exit(2);
        }
        work(line, shared, worker, quiet);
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
    uint64_t seed = atomic_load(&shared->seeds[worker]);
    const struct sim_replay replay = sim_command_replay(&line->command, seed);
    note_found(shared, seed - line->first, "assertion");
    atomic_fetch_add(&shared->runs, 1);
    if (!quiet) {
        printf("seed %" PRIu64 ": VIOLATION: the run died with %s\n  %s\n", seed,
               WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : "an exit of its own",
               replay.text);
    }
}

static struct shared *run_many(const struct command_line *line, bool quiet)
{
    struct shared *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED) {
        perror("mmap");
        exit(2);
    }
    pid_t pids[SIM_JOBS_MAX];
    uint32_t running = line->jobs;
    for (uint32_t i = 0; i < line->jobs; i++) {
        pids[i] = start_worker(line, shared, i, quiet);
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
                pids[i] = start_worker(line, shared, i, quiet);
                running++;
            }
        }
    }
    return shared;
}

static double seconds_now(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static int run_seeds(const struct command_line *line)
{
    double begin = seconds_now();
    printf("seeds %" PRIu64 "..%" PRIu64 ", profile %s\n", line->first,
           line->first + line->count - 1, profiles[line->options.profile]);
    struct shared *shared = run_many(line, /* quiet */ false);
    uint64_t values[COUNTER_COUNT];
    for (size_t i = 0; i < COUNTER_COUNT; i++) {
        values[i] = atomic_load(&shared->counters[i]);
    }
    uint64_t violations = atomic_load(&shared->violations);
    printf("trace digest %016" PRIx64 "\n", atomic_load(&shared->digest));
    printf("%" PRIu64 " seeds, %" PRIu64 " violations, %.0f s of virtual time:",
           atomic_load(&shared->runs), violations, (double)atomic_load(&shared->virtual_us) / 1e6);
    print_counters(values, seconds_now() - begin);
    munmap(shared, sizeof *shared);
    return violations > 0 ? 1 : 0;
}

static int run_mutants(struct command_line line)
{
    int missed = 0;
    uint64_t count = line.count;
    for (uint32_t i = 1; i < MUTANT_COUNT; i++) {
        if (line.long_mutants != (mutants[i].seeds > SHORT_SEEDS)) {
            continue;
        }
        sim_planted = i;
        line.options.profile = (enum world_profile)mutants[i].profile;
        line.options.no_fact_check = !checks_facts[i];
        line.count = count > 0 ? count : mutants[i].seeds;
        double begin = seconds_now();
        struct shared *shared = run_many(&line, /* quiet */ true);
        uint64_t violations = atomic_load(&shared->violations),
                 first = atomic_load(&shared->first_found);
        if (violations > 0) {
            printf("%-28s found in %5" PRIu64 " of %5" PRIu64 " seeds, first by %s (seed %" PRIu64
                   "); %.1f s\n",
                   mutants[i].name, violations, line.count, shared->found_by,
                   line.first + first - 1, seconds_now() - begin);
        } else {
            printf("%-28s NOT FOUND in %" PRIu64 " seeds; %.1f s\n", mutants[i].name, line.count,
                   seconds_now() - begin);
            missed = 1;
        }
        fflush(stdout);
        munmap(shared, sizeof *shared);
    }
    return missed;
}

/* ---- Command line ---- */

int multicast_main(int argc, char **argv)
{
    struct command_line line = {0};
    const struct sim_option own[] = {
        {"long", "with --all-planted, take the rarest bugs instead", &line.long_mutants, NULL},
        {0}};
    const struct sim_syntax plain = {"kvsim multicast", profiles, NULL, 0, NULL};
    const struct sim_syntax planted = {"kvsim-multicast-mutants", profiles, mutants, MUTANT_COUNT,
                                       own};
    line.command = sim_command_read(HAS_MUTANTS ? &planted : &plain, argc, argv);
    line.first = line.command.first;
    line.count = line.command.seeds;
    line.jobs = line.command.jobs;
    line.options = (struct world_options){.seed = line.first,
                                          .profile = (enum world_profile)line.command.profile,
                                          .no_fact_check = !checks_facts[sim_planted],
                                          .trace = line.command.single && line.command.trace};
    if (line.command.single) {
        return run_single(&line);
    }
    if (line.command.all_planted) {
        return run_mutants(line);
    }
    line.count = line.count > 0 ? line.count : 100;
    return run_seeds(&line);
}
