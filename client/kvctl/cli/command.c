/* SPDX-License-Identifier: Apache-2.0 */
/* command: a command line as one row of the table of commands reads it. */
#include "client/kvctl/cli/command.h"

#include <string.h>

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

bool kvctl_command_knows(const struct kvctl_command *command, enum kvctl_option option)
{
    static const bool common[KVCTL_OPTIONS] = {KVCTL_WITH(OUTPUT), KVCTL_WITH(QUIET),
                                               KVCTL_WITH(VERBOSE), KVCTL_WITH(HELP)};
    return common[option] || command->options[option];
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
    return KVCTL_EXIT_OK;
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
    if (ret->problem != NULL) {
        kvctl_warn(options, "%s: --%s '%s': %s", options->arguments[0], name, text, ret->problem);
    }
    const bool is_future = ret->before_us > kv_unix_us() + FUTURE_US;
    if (is_future && ret->lacks_date) {
        kvctl_warn(options,
                   "%s: --%s '%s' means today, and is in the future; did you mean 'yesterday %s'?",
                   options->arguments[0], name, text, text);
    } else if (is_future) {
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
