/* SPDX-License-Identifier: Apache-2.0 */
/* commands: the groups of commands, and kvctl_main, which finds, checks and runs one. */
#include "client/kvctl/commands.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/admin/admin_commands.h"
#include "client/kvctl/backup/backup_commands.h"
#include "client/kvctl/cli/fence.h"
#include "client/kvctl/cli/pattern.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/health/health_commands.h"
#include "client/kvctl/local/local_commands.h"
#include "client/kvctl/service/service_commands.h"
#include "client/kvctl/history/history_commands.h"
#include "client/lib/admin/kv_identity.h"

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"trace", "KEY | COMMAND...", 1, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_WRITE, KVCTL_WITH(STALE), KVCTL_WITH(POLICY), KVCTL_WITH(ON)), 0,
     kvctl_run_trace, "trace one command through all nodes",
     "Given a key, waits for any client's command on that key. Given a command that reads or "
     "writes keys, executes and traces it. Times come from each node's own clock.\n"
     "\n"
     "  kvctl trace user:1\n"
     "  kvctl trace mput a 1 b 2\n"
     "  kvctl trace txn - <transfer\n",
     .has_table = true},
    {"version", "", 0, 0, KVCTL_SET(0), 0, kvctl_run_version, "print the version", ""},
    {"help", "[COMMAND]", 0, 2, KVCTL_SET(KVCTL_WITH(ALL)), 0, kvctl_run_help,
     "list the commands, or describe one", "",
     KVCTL_TEXTS({KVCTL_OPTION_ALL, NULL, "list all commands, options and exit codes"})},
    {"completion", "bash|zsh|fish", 1, 1, KVCTL_SET(0), 0, kvctl_run_completion,
     "print a completion script",
     "\n"
     "  source <(kvctl completion bash)\n"},
};

static const struct kvctl_command_group own_commands = {"Tracing and help", commands,
                                                        sizeof commands / sizeof commands[0]};

const struct kvctl_command_group *kvctl_command_group_at(uint32_t index)
{
    static const struct kvctl_command_group *const groups[] = {
        &kvctl_data_commands,   &kvctl_history_commands,
        &kvctl_health_commands, &kvctl_local_commands,
        &kvctl_admin_commands,  &kvctl_service_commands,
        &kvctl_backup_commands, &own_commands};
    return index < sizeof groups / sizeof groups[0] ? groups[index] : NULL;
}

const struct kvctl_command *kvctl_command_at(uint32_t index)
{
    const struct kvctl_command_group *group;
    for (uint32_t i = 0; (group = kvctl_command_group_at(i)) != NULL; i++) {
        if (index < group->count) {
            return &group->commands[index];
        }
        index -= group->count;
    }
    return NULL;
}

const struct kvctl_command *kvctl_command_find(const char *const *words, uint32_t count)
{
    const struct kvctl_command *command;
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        const char *name = command->name;
        const size_t first = strcspn(name, " ");
        if (count < kvctl_command_words(command) || strlen(words[0]) != first ||
            strncmp(name, words[0], first) != 0) {
            continue;
        }
        if (name[first] == '\0' || strcmp(name + first + 1, words[1]) == 0) {
            return command;
        }
    }
    return NULL;
}

enum kvctl_exit kvctl_command_run(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    command = kvctl_maybe_keep_previous(command, options);
    enum kvctl_exit code = kvctl_command_check(command, options);
    code = code == KVCTL_EXIT_OK ? kvctl_pattern_check(command, options) : code;
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    /* Only commands that reach a cluster have a timeout. Some start it before they connect. */
    const char *fault = kv_identity_fault(options->identity);
    if (fault != NULL && kvctl_command_knows(command, KVCTL_OPTION_TIMEOUT)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s: %s", command->name, fault);
    }
    code = kvctl_fence_begin(command, options);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    /* Only `get` knows --receipt, and only a service signs its answers. */
    code = kvctl_given(options, KVCTL_OPTION_RECEIPT) ? kvctl_run_service(command, options)
                                                      : command->run(command, options);
    kvctl_fence_end();
    return code;
}

static bool names_only_cluster(const struct kvctl_options *options)
{
    static const bool names[KVCTL_OPTIONS] = {KVCTL_WITH(CLUSTER), KVCTL_WITH(IDENTITY),
                                              KVCTL_WITH(ENDPOINTS)};
    for (enum kvctl_option option = 0; option < KVCTL_OPTIONS; option++) {
        if (kvctl_given(options, option) && !names[option]) {
            return false;
        }
    }
    return options->argument_count == 0;
}

/* Return the option that would end a command line with success, although that has work to do. Such
 * an option is often a key or value from a variable. */
static const char *find_stray_option(const struct kvctl_command *command,
                                     const struct kvctl_options *options)
{
    if (command == NULL || command->run == kvctl_run_version || command->run == kvctl_run_help) {
        return NULL;
    }
    if (kvctl_given(options, KVCTL_OPTION_VERSION)) {
        return "-V or --version";
    }
    const bool has_arguments = kvctl_arguments_of(command, options).count > 0;
    return has_arguments && kvctl_given(options, KVCTL_OPTION_HELP) ? "-h or --help" : NULL;
}

static enum kvctl_exit run(const struct kvctl_options *options, const char *error)
{
    const bool help = kvctl_given(options, KVCTL_OPTION_HELP);
    const struct kvctl_command *command =
        kvctl_command_find(options->arguments, options->argument_count);
    if (error[0] != '\0') {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s", error);
    }
    const char *stray = find_stray_option(command, options);
    if (stray != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%s: nothing was done, because of %s; see 'kvctl help %s', and put -- "
                          "before a key or value that begins with '-'",
                          command->name, stray, command->name);
    }
    if (kvctl_given(options, KVCTL_OPTION_VERSION)) {
        return kvctl_run_version(command, options);
    }
    if (names_only_cluster(options) && isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1) {
        return kvctl_prompt(options);
    }
    if (options->argument_count == 0) {
        kvctl_help_all(options, help ? stdout : stderr);
        return help ? kvctl_flush(options, KVCTL_EXIT_OK) : KVCTL_EXIT_USAGE;
    }
    if (command == NULL) {
        return kvctl_help_unknown(
            options, (struct kvctl_arguments){options->arguments, options->argument_count}, help);
    }
    if (help) {
        kvctl_help_command(command, stdout);
        return kvctl_flush(options, KVCTL_EXIT_OK);
    }
    if (options->identity != NULL) {
        setenv("KV_IDENTITY", options->identity, 1); /* also for the command that lock runs */
    }
    return kvctl_command_run(command, options);
}

enum kvctl_exit kvctl_main(int argc, char *const *argv)
{
    char error[512];
    struct kvctl_options *options = kv_alloc(sizeof(*options));
    json_set_alloc_funcs(kv_alloc, kv_free);
    kvctl_options_parse(options, argc, argv, error, sizeof(error));
    const enum kvctl_exit code = kvctl_exit_after_interrupt(run(options, error));
    kv_free(options);
    return code;
}
