/* SPDX-License-Identifier: Apache-2.0 */
/* command: a command line as one row of the table of commands reads it. */
#include "client/kvctl/cli/command.h"

#include <string.h>
#include <time.h>

#include "client/kvctl/cli/report.h"
#include "multicast/base/clock.h"

uint32_t kvctl_command_words(const struct kvctl_command *command)
{
    return strchr(command->name, ' ') == NULL ? 1 : 2;
}

struct kvctl_arguments kvctl_arguments_of(const struct kvctl_command *command,
                                          const struct kvctl_options *options)
{
    const uint32_t skip = kvctl_command_words(command);
    return (struct kvctl_arguments){options->arguments + skip, options->argument_count - skip};
}

bool kvctl_takes_prefix(const struct kvctl_command *command)
{
    return strcmp(command->arguments, "[PREFIX]") == 0;
}

bool kvctl_command_knows(const struct kvctl_command *command, enum kvctl_option option)
{
    static const bool common[KVCTL_OPTIONS] = {KVCTL_WITH(OUTPUT), KVCTL_WITH(QUIET),
                                               KVCTL_WITH(VERBOSE), KVCTL_WITH(HELP)};
    const bool takes_prefix = command->options[KVCTL_OPTION_PREFIX] || kvctl_takes_prefix(command);
    return common[option] || command->options[option] ||
           (option == KVCTL_OPTION_LITERAL && takes_prefix);
}

/* Two options name a partition, and users take one for the other, or try --partition. */
static const char *advise_option(const struct kvctl_command *command, enum kvctl_option given)
{
    if (given != KVCTL_OPTION_ON && given != KVCTL_OPTION_TO && given != KVCTL_OPTION_PARTITIONS) {
        return "";
    }
    return command->options[KVCTL_OPTION_TO]   ? "use --to, or "
           : command->options[KVCTL_OPTION_ON] ? "use --on, or "
                                               : "";
}

static bool may_repeat(const struct kvctl_command *command, enum kvctl_option option)
{
    /* An alias may set these two, which change neither what is done nor where. The last counts. */
    if (option == KVCTL_OPTION_TIMEOUT || option == KVCTL_OPTION_OUTPUT) {
        return true;
    }
    /* Only a user has several prefixes. */
    return option == KVCTL_OPTION_BORROW || option == KVCTL_OPTION_BORROW_READ ||
           option == KVCTL_OPTION_CALL ||
           (option == KVCTL_OPTION_PREFIX && command->options[KVCTL_OPTION_ROLE]);
}

/* The refusal quotes no argument, because an address may contain a password. */
static enum kvctl_exit check_repeats(const struct kvctl_command *command,
                                     const struct kvctl_options *options)
{
    for (enum kvctl_option option = 0; option < KVCTL_OPTIONS; option++) {
        if (options->repeated[option] == NULL || may_repeat(command, option)) {
            continue;
        }
        const char *advice =
            option == KVCTL_OPTION_ROLE
                ? "a user has one role for all of its prefixes, so add one user for each role"
            : option == KVCTL_OPTION_PREFIX ? "run the command once for each"
                                            : "give it once";
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s: --%s is given with different values; %s",
                          command->name, options->repeated[option], advice);
    }
    return KVCTL_EXIT_OK;
}

/* A command that --off undoes sets something for a prefix. Return the prefix if it is a word with
 * which other programs switch or list a setting, or else NULL. */
static const char *find_switch_word(const struct kvctl_command *command,
                                    const struct kvctl_options *options)
{
    static const char *const words[] = {"on",      "off", "true", "false",  "enable",
                                        "disable", "all", "list", "status", "show"};
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (!kvctl_takes_prefix(command) || !command->options[KVCTL_OPTION_OFF] ||
        arguments.count == 0 || kvctl_given(options, KVCTL_OPTION_OFF) ||
        kvctl_given(options, KVCTL_OPTION_LITERAL) || options->encoding != KVCTL_ENCODING_UTF8) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasecmp(arguments.words[0], words[i]) == 0) {
            return arguments.words[0];
        }
    }
    return NULL;
}

enum kvctl_exit kvctl_command_check(const struct kvctl_command *command,
                                    const struct kvctl_options *options)
{
    for (enum kvctl_option option = 0; option < KVCTL_OPTIONS; option++) {
        if (kvctl_given(options, option) && !kvctl_command_knows(command, option)) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "%s has no option --%s; %ssee 'kvctl help %s'", command->name,
                              kvctl_option_text(option)->name, advise_option(command, option),
                              command->name);
        }
    }
    const uint32_t count = kvctl_arguments_of(command, options).count;
    if (count < command->arguments_min || count > command->arguments_max) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "usage: kvctl %s%s%s; see 'kvctl help %s'",
                          command->name, command->arguments[0] == '\0' ? "" : " ",
                          command->arguments, command->name);
    }
    if (options->output == KVCTL_OUTPUT_TABLE && !command->has_table && !options->traced) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%s has no table; leave out -o table, or use -o json", command->name);
    }
    const char *word = find_switch_word(command, options);
    if (word != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%s: '%s' would be taken as a prefix; give the keys' prefix, with --off "
                          "to end its setting, or add --literal if they begin with this word; see "
                          "'kvctl help %s'",
                          command->name, word, command->name);
    }
    return check_repeats(command, options);
}

/* A time that the cluster has printed may be this far ahead of a right clock. */
#define FUTURE_US 2000000

enum kvctl_exit kvctl_read_moment(const struct kvctl_options *options, enum kvctl_option option,
                                  struct format_moment *ret)
{
    *ret = (struct format_moment){0};
    if (!kvctl_given(options, option)) {
        return KVCTL_EXIT_OK;
    }
    const char *name = kvctl_option_text(option)->name;
    const char *text = options->last[option];
    if (!format_moment_parse(text, ret)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%s: --%s '%s' is not a valid date and time; %s", options->arguments[0],
                          name, text,
                          ret->problem != NULL ? ret->problem : "write " FORMAT_MOMENT_FORMS);
    }
    const bool is_future = ret->before_us > kv_unix_us() + FUTURE_US;
    if (is_future && ret->lacks_date) {
        char utc[sizeof "2026-12-25T22:50:00Z"];
        (void)strftime(utc, sizeof utc, "%FT%TZ",
                       gmtime_r(&(time_t){(time_t)(ret->last_us / 1000000)}, &(struct tm){0}));
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "%s: --%s '%s' means today, and %s is in the future; write 'yesterday %s', or the date",
            options->arguments[0], name, text, utc, text);
    }
    if (is_future) { /* The cluster's own timestamps may be that far ahead. */
        kvctl_warn(
            options,
            "%s: --%s '%s' is in the future by this machine's clock; check its date and zone",
            options->arguments[0], name, text);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_read_at(const struct kvctl_options *options, uint64_t *ret_us)
{
    struct format_moment at = {0};
    const bool names_snapshot = options->at != NULL && options->at[0] == 's';
    const enum kvctl_exit code =
        names_snapshot ? KVCTL_EXIT_OK : kvctl_read_moment(options, KVCTL_OPTION_AT, &at);
    *ret_us = at.last_us;
    return at.last_us != 0 && kvctl_given(options, KVCTL_OPTION_STALE)
               ? kvctl_fail(options, KVCTL_EXIT_USAGE, "give only one of --at and --stale")
               : code;
}
