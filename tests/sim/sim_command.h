/* SPDX-License-Identifier: Apache-2.0 */
/* sim_command: the command line that all simulators share (docs/internals/simulator.md).
 *
 * A simulator describes its profiles, its planted bugs and its own options in a struct sim_syntax.
 * Ownership.  The syntax and the words of the command line outlive the command. */
#ifndef KV_SIM_COMMAND_H
#define KV_SIM_COMMAND_H

#include <stdint.h>

/* Worker processes: more do not help on any machine that we know. */
#define SIM_JOBS_MAX 64

enum { SIM_EXIT_VIOLATION = 1, SIM_EXIT_USAGE = 2 };

/* In place of a bug's profile. */
#define SIM_ANY_PROFILE UINT32_MAX

struct sim_bug {
    const char *name; /* NULL: this program does not contain the bug */
    const char *text;
    uint32_t profile; /* in which the bug shows; --planted selects it */
    uint64_t seeds;   /* within which the bug must be found; 0: not stated */
};

struct sim_option {
    const char *name, *text;
    bool *ret_given;                    /* for an option without an argument, */
    bool (*take)(const char *argument); /* or for one with an argument; false: it is invalid */
};

struct sim_syntax {
    const char *program;
    const char *const *profiles; /* the first is the default; NULL follows the last */
    const struct sim_bug *bugs;  /* by their value of sim_planted, so the first is unused */
    uint32_t bug_count;
    const struct sim_option *options; /* NULL, or followed by one without a name */
};

struct sim_command {
    const struct sim_syntax *syntax;
    bool single;    /* --seed */
    uint64_t first; /* seed; from the clock unless it was given */
    uint64_t seeds; /* 0: not given */
    uint32_t jobs;
    uint32_t profile;
    bool trace, all_planted;
};

/* Also sets sim_planted (sim_planted.h). Exits after --help, and for an invalid command line. */
struct sim_command sim_command_read(const struct sim_syntax *syntax, int count, char **words);

/* A whole number without a sign; false: the text is none. */
bool sim_command_number(const char *text, uint64_t *ret);

/* The command that repeats and traces one seed, with the bug that is planted now. */
struct sim_replay {
    char text[400];
};
struct sim_replay sim_command_replay(const struct sim_command *command, uint64_t seed);

#endif
