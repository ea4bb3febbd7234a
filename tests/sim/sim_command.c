/* SPDX-License-Identifier: Apache-2.0 */
/* sim_command: see the header. */
#include "tests/sim/sim_command.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "tests/sim/sim_planted.h"

/* Shared options, a simulator's own, and its profiles. */
#define OPTIONS_MAX 64

/* The codes of a simulator's own options and of its profiles begin here. */
enum { CODE_OWN = 256, CODE_PROFILE = CODE_OWN + OPTIONS_MAX };

uint32_t sim_planted;

static const struct option shared_options[] = {
    {"seed", required_argument, NULL, 's'},    {"seeds", required_argument, NULL, 'n'},
    {"first", required_argument, NULL, 'f'},   {"jobs", required_argument, NULL, 'j'},
    {"profile", required_argument, NULL, 'r'}, {"trace", no_argument, NULL, 't'},
    {"planted", required_argument, NULL, 'p'}, {"all-planted", no_argument, NULL, 'a'},
    {"mutant", required_argument, NULL, 'p'},  {"mutants", no_argument, NULL, 'a'},
    {"help", no_argument, NULL, 'h'}};

static void print_bugs(const struct sim_syntax *syntax, FILE *to)
{
    fputs("  --all-planted   check that every planted bug is found\n"
          "  --planted NAME  run with one of them:\n",
          to);
    for (uint32_t i = 1; i < syntax->bug_count; i++) {
        const struct sim_bug *bug = &syntax->bugs[i];
        if (bug->name != NULL) {
            fprintf(to, "      %-28s %s\n", bug->name, bug->text != NULL ? bug->text : "");
        }
    }
}

[[noreturn]] static void exit_with_usage(const struct sim_syntax *syntax, int status)
{
    FILE *to = status == EXIT_SUCCESS ? stdout : stderr;
    fprintf(to,
            "usage: %s --seed SEED [--trace]                 run one seed\n"
            "       %s --seeds N [--first SEED] [--jobs N]   run many, by default fresh ones\n"
            "  --profile NAME  or --NAME, one of:",
            syntax->program, syntax->program);
    for (const char *const *profile = syntax->profiles; *profile != NULL; profile++) {
        fprintf(to, " %s", *profile);
    }
    fputc('\n', to);
    for (const struct sim_option *own = syntax->options; own != NULL && own->name != NULL; own++) {
        fprintf(to, "  --%-13s %s\n", own->name, own->text);
    }
    if (syntax->bug_count > 0) {
        print_bugs(syntax, to);
    }
    fputs("exit status: 0 no violation (or all bugs found), 1 otherwise, 2 usage\n", to);
    exit(status);
}

bool sim_command_number(const char *text, uint64_t *ret)
{
    char *end = NULL;
    errno = 0;
    *ret = strtoull(text, &end, 10);
    return errno == 0 && end != text && *end == '\0' && text[0] != '-';
}

static bool take_profile(struct sim_command *command, const char *name)
{
    for (uint32_t i = 0; command->syntax->profiles[i] != NULL; i++) {
        if (strcmp(command->syntax->profiles[i], name) == 0) {
            command->profile = i;
            return true;
        }
    }
    return false;
}

static bool take_bug(struct sim_command *command, const char *name)
{
    for (uint32_t i = 1; i < command->syntax->bug_count; i++) {
        const struct sim_bug *bug = &command->syntax->bugs[i];
        if (bug->name != NULL && strcmp(bug->name, name) == 0) {
            sim_planted = i;
            return true;
        }
    }
    return false;
}

static bool take_own(const struct sim_option *own, const char *argument)
{
    if (own->take != NULL) {
        return own->take(argument);
    }
    *own->ret_given = true;
    return true;
}

static bool take(struct sim_command *command, int code, const char *argument)
{
    uint64_t jobs = 0;
    switch (code) {
    case 's':
        command->single = true;
        return sim_command_number(argument, &command->first);
    case 'f':
        return sim_command_number(argument, &command->first);
    case 'n':
        return sim_command_number(argument, &command->seeds) && command->seeds > 0;
    case 'j':
        if (!sim_command_number(argument, &jobs) || jobs == 0 || jobs > SIM_JOBS_MAX) {
            return false;
        }
        command->jobs = (uint32_t)jobs;
        return true;
    case 'r':
        return take_profile(command, argument);
    case 't':
        command->trace = true;
        return true;
    case 'p':
        return take_bug(command, argument);
    case 'a':
        command->all_planted = true;
        return command->syntax->bug_count > 0;
    case 'h':
        exit_with_usage(command->syntax, EXIT_SUCCESS);
    default:
        break;
    }
    if (code >= CODE_PROFILE) {
        command->profile = (uint32_t)(code - CODE_PROFILE);
        return true;
    }
    return code >= CODE_OWN && take_own(&command->syntax->options[code - CODE_OWN], argument);
}

/* `ret` is zeroed. */
static void list_options(const struct sim_syntax *syntax, struct option ret[OPTIONS_MAX])
{
    size_t count = sizeof shared_options / sizeof shared_options[0];
    memcpy(ret, shared_options, sizeof shared_options);
    for (int i = 0; syntax->options != NULL && syntax->options[i].name != NULL; i++) {
        const struct sim_option *own = &syntax->options[i];
        const int argument = own->take != NULL ? required_argument : no_argument;
        KV_ASSERT(count + 1 < OPTIONS_MAX);
        ret[count++] = (struct option){own->name, argument, NULL, CODE_OWN + i};
    }
    for (int i = 0; syntax->profiles[i] != NULL; i++) {
        KV_ASSERT(count + 1 < OPTIONS_MAX);
        ret[count++] = (struct option){syntax->profiles[i], no_argument, NULL, CODE_PROFILE + i};
    }
}

struct sim_command sim_command_read(const struct sim_syntax *syntax, int count, char **words)
{
    struct sim_command command = {
        .syntax = syntax, .first = kv_unix_us(), .jobs = 1, .profile = SIM_ANY_PROFILE};
    struct option options[OPTIONS_MAX] = {0};
    list_options(syntax, options);
    for (int code; (code = getopt_long(count, words, "h", options, NULL)) != -1;) {
        if (!take(&command, code, optarg)) {
            exit_with_usage(syntax, SIM_EXIT_USAGE);
        }
    }
    if (optind != count || count == 1) {
        exit_with_usage(syntax, SIM_EXIT_USAGE);
    }
    if (command.profile == SIM_ANY_PROFILE && sim_planted != 0) {
        command.profile = syntax->bugs[sim_planted].profile;
    }
    if (command.profile == SIM_ANY_PROFILE) {
        command.profile = 0;
    }
    return command;
}

struct sim_replay sim_command_replay(const struct sim_command *command, uint64_t seed)
{
    const struct sim_syntax *syntax = command->syntax;
    const bool planted = sim_planted != 0;
    struct sim_replay replay;
    (void)snprintf(replay.text, sizeof replay.text,
                   "replay: %s --seed %" PRIu64 " --profile %s%s%s --trace", syntax->program, seed,
                   syntax->profiles[command->profile], planted ? " --planted " : "",
                   planted ? syntax->bugs[sim_planted].name : "");
    return replay;
}
