/* SPDX-License-Identifier: Apache-2.0 */
/* commands: the whole table of commands, and what is made from it: dispatch, help, completion.
 *
 * Arguments are borrowed; returned rows are static. A failure that is returned has been
 * reported. */
#ifndef CLIENT_KVCTL_COMMANDS_H
#define CLIENT_KVCTL_COMMANDS_H

#include <stdio.h>

#include "client/kvctl/cli/command.h"

/* The groups, and all their commands, in the order of the help text. NULL after the last one. */
const struct kvctl_command_group *kvctl_command_group_at(uint32_t index);
const struct kvctl_command *kvctl_command_at(uint32_t index);

/* The command that the first words name. NULL if there is none. */
const struct kvctl_command *kvctl_command_find(const char *const *words, uint32_t count);

/* Check its options and the number of its arguments, and run it. */
kvctl_run kvctl_command_run;

/* Read commands from a person until the input ends. */
enum kvctl_exit kvctl_prompt(const struct kvctl_options *options);

/* The whole of kvctl behind main: parse, check, run. */
enum kvctl_exit kvctl_main(int argc, char *const *argv);

/* help.c */
void kvctl_help_all(const struct kvctl_options *options, FILE *file);
void kvctl_help_command(const struct kvctl_command *command, FILE *file);
/* Words that name no command: list what may follow them (on stdout if help was asked for),
 * or say what may have been meant. */
enum kvctl_exit kvctl_help_unknown(const struct kvctl_options *options,
                                   struct kvctl_arguments typed, bool asked);
/* completion.c */
void kvctl_completion_zsh(FILE *file);
void kvctl_completion_fish(FILE *file);

kvctl_run kvctl_run_trace;
kvctl_run kvctl_run_version;
kvctl_run kvctl_run_help;
kvctl_run kvctl_run_completion;

#endif
