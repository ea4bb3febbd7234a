/* SPDX-License-Identifier: Apache-2.0 */
/* help: help texts, completion and version, made from the tables of commands, options and exit
 * codes. */
#include <stdio.h>
#include <string.h>

#include "client/kvctl/commands.h"
#include "client/kvctl/cli/report.h"
#include "multicast/base/limits.h"
#include "client/format/guess.h"

/* Where the program's version comes from: the build gives it. */
#ifndef KVCTL_VERSION
#define KVCTL_VERSION "0"
#endif

#define LINE_WIDTH        96
#define SYNOPSIS_WIDTH    27
#define TASK_COMMANDS_MAX 5

/* Paragraphs are broken at LINE_WIDTH; lines that begin with a space are examples and stay. */
static void print_text(const char *text, FILE *file)
{
    while (*text != '\0') {
        const char *end = strchr(text, '\n');
        size_t size = end == NULL ? strlen(text) : (size_t)(end - text);
        const char *next = end == NULL ? text + size : end + 1;
        while (text[0] != ' ' && size > LINE_WIDTH) {
            size_t cut = LINE_WIDTH;
            while (cut > 0 && text[cut] != ' ') {
                cut--;
            }
            fprintf(file, "%.*s\n", (int)cut, text);
            text += cut + 1;
            size -= cut + 1;
        }
        fprintf(file, "%.*s\n", (int)size, text);
        text = next;
    }
}

static struct kvctl_option_text text_for(const struct kvctl_command *command,
                                         enum kvctl_option option)
{
    struct kvctl_option_text text = *kvctl_option_text(option);
    for (const struct kvctl_own_text *own = command == NULL ? NULL : command->texts;
         own != NULL && own->help != NULL; own++) {
        if (own->option == option) {
            text.argument = own->argument != NULL ? own->argument : text.argument;
            text.help = own->help;
        }
    }
    return text;
}

/* Those of one command, or all if it is NULL. */
static void print_options(const struct kvctl_command *command, FILE *file)
{
    struct kvctl_table table = {.columns = 2};
    for (int i = 0; i < KVCTL_OPTIONS; i++) {
        const struct kvctl_option_text text = text_for(command, (enum kvctl_option)i);
        if (command != NULL && !kvctl_command_knows(command, (enum kvctl_option)i)) {
            continue;
        }
        char letter[8] = "    ";
        if (text.letter != 0) {
            snprintf(letter, sizeof(letter), "-%c, ", text.letter);
        }
        kvctl_table_add(&table, "  %s--%s%s%s", letter, text.name, text.argument == NULL ? "" : " ",
                        text.argument == NULL ? "" : text.argument);
        kvctl_table_add(&table, "%s", text.help);
    }
    kvctl_table_print(&table, file);
}

static void print_exit_codes(FILE *file)
{
    fprintf(file, "Exit codes:\n");
#define X(name, code, text) fprintf(file, "  %3d  %s\n", code, text);
    KVCTL_EXIT_MAP(X)
#undef X
}

/* The summaries of all groups begin in one column. */
static void print_commands(FILE *file)
{
    const struct kvctl_command_group *group;
    const struct kvctl_command *command;
    size_t width = 0;
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        const size_t size = strlen(command->name) + strlen(command->arguments);
        width = size > width ? size : width;
    }
    for (uint32_t i = 0; (group = kvctl_command_group_at(i)) != NULL; i++) {
        fprintf(file, "\n%s:\n", group->heading);
        for (command = group->commands; command < group->commands + group->count; command++) {
            fprintf(file, "  %s %-*s  %s\n", command->name, (int)(width - strlen(command->name)),
                    command->arguments, command->summary);
        }
    }
}

/* The short help describes the commands that are used most, and only names the others. */
static const struct task {
    const char *heading;
    const char *described[TASK_COMMANDS_MAX];
    const char *named;
} tasks[] = {
    {"Read and write keys",
     {"get", "put", "delete", "scan", "watch"},
     "put-if-absent, cas, incr, append, ttl, ls, du, pipe, import, export"},
    {"Use several keys at one moment",
     {"mget", "mput", "txn"},
     "begin, snapshot, call, procedures"},
    {"Undo a mistake", {"undo"}, "keep-history, history, freeze"},
    {"Lock keys, and hold leases", {"lock", "locks", "session open"}, "unlock, session"},
    {"Choose where keys live", {"create", "move", "where"}, "rebalance, leader, tags enable"},
    {"Try a cluster on this machine",
     {"demo", "cluster start", "cluster kill", "cluster destroy"},
     "cluster"},
    {"Watch a cluster", {"status", "top", "doctor"}, "slow, trace, log, ready, audit"},
    {"Change and protect a cluster",
     {"node add", "partition add", "user add", "backup", "restore"},
     "node, partition, user, keygen, upgrade, mirror, promote, salvage, compact, checkpoint, "
     "workers, service"},
};

static void print_summary(const char *name, FILE *file)
{
    const struct kvctl_command *command;
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        if (strcmp(command->name, name) == 0) {
            fprintf(file, "  %s %-*s  %s\n", name, SYNOPSIS_WIDTH - (int)strlen(name),
                    command->arguments, command->summary);
        }
    }
}

static void print_tasks(FILE *file)
{
    for (const struct task *task = tasks; task < tasks + sizeof tasks / sizeof *tasks; task++) {
        fprintf(file, "\n%s:\n", task->heading);
        for (size_t i = 0; i < TASK_COMMANDS_MAX && task->described[i] != NULL; i++) {
            print_summary(task->described[i], file);
        }
        fprintf(file, "  See also: %s\n", task->named);
    }
    fputs("\n'kvctl help COMMAND' gives a command's options and examples, or its subcommands.\n"
          "'kvctl help --all' lists all commands, options and exit codes. See also: version, "
          "completion\n"
          "The cluster is that of --endpoints, --cluster, $KV_ENDPOINTS, $KV_CLUSTER or "
          "./kv-cluster.\n",
          file);
}

void kvctl_help_all(const struct kvctl_options *options, FILE *file)
{
    fprintf(file, "kvctl - command-line client for the key-value store\n"
                  "\n"
                  "usage: kvctl COMMAND [ARGUMENT...] [OPTION...]\n");
    if (!kvctl_given(options, KVCTL_OPTION_ALL)) {
        print_tasks(file);
        return;
    }
    print_commands(file);
    fprintf(file, "\n"
                  "Options ('kvctl help COMMAND' lists those that a command accepts):\n");
    print_options(NULL, file);
    fprintf(file, "\n"
                  "Results go to stdout, everything else to stderr. With -o json both are JSON.\n"
                  "The cluster is taken from the first of --endpoints, --cluster, $KV_ENDPOINTS, "
                  "$KV_CLUSTER\n"
                  "and ./kv-cluster that is set.\n"
                  "\n");
    print_exit_codes(file);
}

void kvctl_help_command(const struct kvctl_command *command, FILE *file)
{
    fprintf(file, "kvctl %s - %s\n\n", command->name, command->summary);
    fprintf(file, "usage: kvctl %s%s%s [OPTION...]\n", command->name,
            command->arguments[0] == '\0' ? "" : " ", command->arguments);
    if (command->text[0] != '\0') {
        fprintf(file, "%s", command->text[0] == '\n' ? "" : "\n");
        print_text(command->text, file);
    }
    fprintf(file, "\nOptions:\n");
    print_options(command, file);
    fputc('\n', file);
    print_exit_codes(file);
}

/* The words that can follow a word of a two-word command. */
static void print_seconds(const char *first, FILE *file)
{
    const struct kvctl_command *command;
    const size_t size = strlen(first);
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        if (strncmp(command->name, first, size) == 0 && command->name[size] == ' ') {
            fprintf(file, " %s", command->name + size + 1);
        }
    }
}

/* Whether no earlier command has the same first word; such a family may span groups. */
static bool opens_family(uint32_t index)
{
    const char *name = kvctl_command_at(index)->name;
    const size_t size = strcspn(name, " ");
    for (uint32_t i = 0; i < index; i++) {
        const char *earlier = kvctl_command_at(i)->name;
        if (strcspn(earlier, " ") == size && strncmp(earlier, name, size) == 0) {
            return false;
        }
    }
    return true;
}

static void completion_bash(FILE *file)
{
    const struct kvctl_command *command;
    fprintf(file,
            "# bash completion for kvctl; use: source <(kvctl completion bash)\n"
            "_kvctl() {\n"
            "    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD-1]} list\n"
            "    case $before in\n"
            "    --encoding) list='utf8 hex base64 escape' ;;\n"
            "    -o|--output) list='plain json table' ;;\n"
            "    --policy) list='exchange move borrow' ;;\n"
            "    --cluster|--dir|--kvd|txn) COMPREPLY=($(compgen -f -- \"$word\")); return ;;\n");
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        char first[LINE_WIDTH];
        const size_t size = strcspn(command->name, " ");
        snprintf(first, sizeof first, "%.*s", (int)size, command->name);
        if (command->name[size] == ' ' && opens_family(i)) {
            fprintf(file, "    %s) list='", first);
            print_seconds(first, file);
            fprintf(file, "' ;;\n");
        }
    }
    fprintf(file, "    completion) list='bash zsh fish' ;;\n    *) list='");
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        if (opens_family(i)) {
            fprintf(file, " %.*s", (int)strcspn(command->name, " "), command->name);
        }
    }
    fprintf(file, "' ;;\n    esac\n    [[ $word == -* ]] && list='");
    for (int i = 0; i < KVCTL_OPTIONS; i++) {
        fprintf(file, " --%s", kvctl_option_text((enum kvctl_option)i)->name);
    }
    fprintf(file, "'\n    COMPREPLY=($(compgen -W \"$list\" -- \"$word\"))\n}\n"
                  "complete -o default -F _kvctl kvctl\n");
}

enum kvctl_exit kvctl_run_version(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    (void)command;
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = json_object();
        json_object_set_new(json, "version", json_string(KVCTL_VERSION));
        json_object_set_new(json, "api_version", json_integer(KV_API_VERSION));
        json_object_set_new(json, "json_schema", json_integer(KVCTL_JSON_SCHEMA));
        json_object_set_new(json, "key_bytes_max", json_integer(KV_KEY_BYTES_MAX));
        json_object_set_new(json, "value_bytes_max", json_integer(KV_VALUE_BYTES_MAX));
        json_object_set_new(json, "command_keys_max", json_integer(KV_COMMAND_KEYS_MAX));
        kvctl_print_json(stdout, json);
    } else {
        printf("kvctl %s\n", KVCTL_VERSION);
    }
    return kvctl_flush(options, KVCTL_EXIT_OK);
}

enum kvctl_exit kvctl_run_help(const struct kvctl_command *command,
                               const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (arguments.count == 0) {
        kvctl_help_all(options, stdout);
        return kvctl_flush(options, KVCTL_EXIT_OK);
    }
    const struct kvctl_command *found = kvctl_command_find(arguments.words, arguments.count);
    if (found != NULL) {
        kvctl_help_command(found, stdout);
        return kvctl_flush(options, KVCTL_EXIT_OK);
    }
    return kvctl_help_unknown(options, arguments, /* asked */ true);
}

/* The command that the first word, or the first two, are near to; or NULL. */
static const char *guess_command(const char *first, const char *both)
{
    static const char *const elsewhere[][2] = {
        {"set", "put"}, {"mset", "mput"}, {"del", "delete"}, {"rm", "delete"},
        {"ls", "scan"}, {"list", "scan"}, {"keys", "scan"},  {"leases", "session list"}};
    /* The manual and HTTP say lease, and etcdctl has these subcommands. */
    static const char *const leases[][2] = {{"lease list", "session list"},
                                            {"lease open", "session open"},
                                            {"lease grant", "session open"},
                                            {"lease end", "session end"},
                                            {"lease revoke", "session end"}};
    struct format_guess guess = {0};
    const struct kvctl_command *command;
    for (size_t i = 0; i < sizeof(elsewhere) / sizeof(elsewhere[0]); i++) {
        if (strcasecmp(first, elsewhere[i][0]) == 0) {
            return elsewhere[i][1];
        }
    }
    if (strcasecmp(first, "lease") == 0) {
        for (size_t i = 0; i < sizeof(leases) / sizeof(leases[0]); i++) {
            format_guess_try(&guess, both, leases[i][0], leases[i][1]);
        }
        return guess.meant != NULL ? guess.meant : "session";
    }
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        if (kvctl_command_words(command) == 1) { /* first, so that these win a tie */
            format_guess_try(&guess, first, command->name, command->name);
        }
    }
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        const char *name = command->name, *space = strchr(name, ' ');
        format_guess_try(&guess, first, space == NULL ? name : space + 1, name);
        format_guess_try(&guess, both, name, name);
    }
    return guess.meant;
}

enum kvctl_exit kvctl_help_unknown(const struct kvctl_options *options,
                                   struct kvctl_arguments typed, bool asked)
{
    const struct kvctl_command *command;
    const char *first = typed.words[0];
    const size_t size = strlen(first);
    struct kvctl_table table = {.columns = 2};
    for (uint32_t i = 0; (command = kvctl_command_at(i)) != NULL; i++) {
        if (strncmp(command->name, first, size) == 0 && command->name[size] == ' ') {
            kvctl_table_add(&table, "kvctl %s %s", command->name, command->arguments);
            kvctl_table_add(&table, "%s", command->summary);
        }
    }
    const bool family = table.cell_count > 0;
    if (family && typed.count == 1 && asked) {
        kvctl_table_print(&table, stdout);
        return kvctl_flush(options, KVCTL_EXIT_OK);
    }
    if (family && typed.count == 1) {
        kvctl_fail(options, KVCTL_EXIT_USAGE, "%s needs a subcommand; see 'kvctl help %s'", first,
                   first);
        if (options->output != KVCTL_OUTPUT_JSON && !kvctl_given(options, KVCTL_OPTION_QUIET)) {
            kvctl_table_print(&table, stderr);
        }
        kvctl_table_clear(&table);
        return KVCTL_EXIT_USAGE;
    }
    kvctl_table_clear(&table);
    char both[LINE_WIDTH];
    snprintf(both, sizeof(both), "%s %s", first, typed.count > 1 ? typed.words[1] : "");
    const char *meant = guess_command(first, both), *shown = family ? both : first;
    return meant == NULL ? kvctl_fail(options, KVCTL_EXIT_USAGE,
                                      "unknown command '%s'; see 'kvctl help'", shown)
                         : kvctl_fail(options, KVCTL_EXIT_USAGE,
                                      "unknown command '%s'; did you mean '%s'?", shown, meant);
}

enum kvctl_exit kvctl_run_completion(const struct kvctl_command *command,
                                     const struct kvctl_options *options)
{
    const char *shell = kvctl_arguments_of(command, options).words[0];
    if (strcmp(shell, "bash") == 0) {
        completion_bash(stdout);
    } else if (strcmp(shell, "zsh") == 0) {
        kvctl_completion_zsh(stdout);
    } else if (strcmp(shell, "fish") == 0) {
        kvctl_completion_fish(stdout);
    } else {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "completion: the shell must be bash, zsh or fish, not '%s'", shell);
    }
    return kvctl_flush(options, KVCTL_EXIT_OK);
}
