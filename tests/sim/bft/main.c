/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim-bft: runs seeds of world.h until one fails. They run in child processes, because a failed
 * assertion is a finding too. */
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/bft/planted.h"
#include "tests/sim/bft/world.h"
#include "tests/sim/sim_command.h"

/* Memory that stays with the process between seeds: getting it again would cost more than the
 * runs. */
#define KEPT_BYTES (32 * 1024 * 1024)

/* Within which each planted bug must be found. */
#define PLANTED_SEEDS 40000

enum profile { PROFILE_PROCESS, PROFILE_MACHINE };
static const char *const profiles[] = {"process", "machine", NULL};

static const struct sim_bug bugs[PLANTED_COUNT] = {{0},
#define X(NAME, name, KIND, text) {#name, text, PROFILE_##KIND, PLANTED_SEEDS},
                                                   PLANTED_MAP(X)
#undef X
};

#ifdef HAS_PLANTED
#define BUG_COUNT PLANTED_COUNT
#else
#define BUG_COUNT 0
#endif

/* One job's share of the seeds. Returns the exit status. */
static int run_share(const struct sim_command *command, uint32_t job)
{
    struct world_totals totals = {0};
    uint64_t count = 0;
    for (uint64_t i = job; i < command->seeds; i += command->jobs) {
        const uint64_t seed = command->first + i;
        const char *failure =
            world_run(seed, command->profile == PROFILE_MACHINE, command->trace, &totals);
        if (failure != NULL) {
            printf("seed %" PRIu64 ": VIOLATION: %s\n  %s\n", seed, failure,
                   sim_command_replay(command, seed).text);
            return SIM_EXIT_VIOLATION;
        }
        count++;
    }
    printf("%s: %" PRIu64 " seeds from %" PRIu64 " are clean: %" PRIu64 " entries, %" PRIu64
           " epochs, %" PRIu64 " starts of terms\n",
           profiles[command->profile], count, command->first + job, totals.entries, totals.epochs,
           totals.terms);
    return EXIT_SUCCESS;
}

static bool are_seeds_clean(const struct sim_command *command)
{
    bool clean = true;
    (void)fflush(stdout);
    for (uint32_t job = 0; job < command->jobs; job++) {
        const pid_t pid = fork();
        if (pid < 0) {
            perror("fork");
            exit(SIM_EXIT_USAGE);
        }
        if (pid == 0) {
            exit(run_share(command, job));
        }
    }
    for (int status; wait(&status) > 0;) {
        clean = clean && status == 0;
    }
    return clean;
}

static bool are_all_planted_found(struct sim_command command)
{
    bool all = true;
    for (sim_planted = PLANTED_NONE + 1; sim_planted < PLANTED_COUNT; sim_planted++) {
        const struct sim_bug *bug = &bugs[sim_planted];
        command.profile = bug->profile;
        command.seeds = bug->seeds;
        const bool found = !are_seeds_clean(&command);
        printf("%s: %s\n", bug->name, found ? "found" : "NOT FOUND");
        all = all && found;
    }
    return all;
}

int main(int argc, char **argv)
{
    const struct sim_syntax syntax = {argv[0], profiles, bugs, BUG_COUNT, NULL};
    struct sim_command command = sim_command_read(&syntax, argc, argv);
    (void)mallopt(M_TOP_PAD, KEPT_BYTES);
    if (command.seeds == 0) {
        command.seeds = 1;
    }
    const bool good =
        command.all_planted ? are_all_planted_found(command) : are_seeds_clean(&command);
    return good ? EXIT_SUCCESS : SIM_EXIT_VIOLATION;
}
