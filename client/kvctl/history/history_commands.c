/* SPDX-License-Identifier: Apache-2.0 */
/* history_commands: the rows of this folder in the table of commands, and their common options. */
#include "client/kvctl/history/history_commands.h"

#include "client/kvctl/cli/report.h"
#include "client/kvctl/data/data_commands.h"

#define WITH_SELECTION                                                                             \
    KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(PREFIX), KVCTL_WITH(SINCE),                \
        KVCTL_WITH(UNTIL)

#define TIME_TEXT "A TIME is " FORMAT_MOMENT_FORMS ".\n"

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"keep-history", "[PREFIX]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(FOR), KVCTL_WITH(MAX_MIB),
               KVCTL_WITH(OFF), KVCTL_WITH(FORGET), KVCTL_WITH(YES)),
     0, kvctl_run_keep_history, "keep the changes under a prefix",
     "From now on the partitions record each change under PREFIX, for 'history', 'undo', --at and "
     "'watch --since'. Deleted values stay readable for that time; --forget discards them, and "
     "ends "
     "when the nodes have deleted them, after at least 5 s. "
     "A typed command asks before it discards anything, and a script needs --yes for --off or a "
     "lower limit. "
     "Without PREFIX, lists the prefixes with their sizes and their oldest moments.\n"
     "\n"
     "  kvctl keep-history app/ --for 7d\n"
     "  kvctl keep-history app/ --max-mib 4096\n"
     "  kvctl keep-history app/ --off\n",
     .keys = KVCTL_KEYS_LISTED},
    {"history", "[KEY]", 0, 1, KVCTL_SET(WITH_SELECTION, KVCTL_WITH(PREVIOUS)), 0,
     kvctl_run_history, "list the changes of a key or a prefix",
     "Prints one tab-separated line per change, oldest first: the time; 'put', 'deleted' or "
     "'expired'; the key; and for put the value. With --previous, a line 'previous' before it has "
     "the value that was replaced. With -o json, each line is a transaction.\n" TIME_TEXT "\n"
     "  kvctl history app/limit\n"
     "  kvctl history --prefix app/ --since 2h --until 1h\n",
     .keys = KVCTL_KEYS_LISTED, .reads_prefix = true},
    {"undo", "[KEY]", 0, 1,
     KVCTL_SET(WITH_SELECTION, KVCTL_WITH(DRY_RUN), KVCTL_WITH(YES), KVCTL_WITH(TOKEN),
               KVCTL_WITH(WHOLE), KVCTL_WITH(NO_WHOLE), KVCTL_WITH(SKIP_DATABASES),
               KVCTL_WITH(ALL)),
     0, kvctl_run_undo, "take back the changes since a time",
     "Gives each key the value that it had before --since, and deletes keys that are newer. "
     "Without "
     "--since, it takes back the last command that changed KEY, which may hold several writes of a "
     "pipeline. It first shows what it would do, and asks; "
     "--dry-run lists every key. It skips keys that have changed again after --until, have or had "
     "a lease, would have expired, or are large Redis collections. A key that changes after the "
     "plan was made is never overwritten; the exit code is then 4. An interrupted undo can be run "
     "again with the same --since.\n"
     "The plan names each transaction that it would cut, because one of its keys is skipped or not "
     "selected. Undo then writes nothing and exits with 4, unless --no-whole is given. It sees "
     "only keys with a "
     "history that you may read.\n" TIME_TEXT "\n"
     "  kvctl undo app/limit\n"
     "  kvctl undo --prefix app/ --since 10m\n"
     "  kvctl undo --prefix app/ --since '2026-12-25 23:50' --until '2026-12-25 23:55'\n",
     .keys = KVCTL_KEYS_WRITTEN,
     KVCTL_TEXTS({KVCTL_OPTION_ALL, NULL, "let an empty --prefix match all keys"})},
};

const struct kvctl_command_group kvctl_history_commands = {"History", commands,
                                                           sizeof commands / sizeof commands[0]};

enum kvctl_exit kvctl_read_selection(const struct kvctl_command *command,
                                     const struct kvctl_options *options,
                                     struct kvctl_selection *ret)
{
    const struct kvctl_arguments keys = kvctl_arguments_of(command, options);
    *ret = (struct kvctl_selection){0};
    if ((keys.count > 0 && keys.words[0][0] != '\0') == (options->prefix != NULL)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s: give either a KEY or --prefix",
                          command->name);
    }
    enum kvctl_exit code = kvctl_read_moment(options, KVCTL_OPTION_SINCE, &ret->since);
    code =
        code == KVCTL_EXIT_OK ? kvctl_read_moment(options, KVCTL_OPTION_UNTIL, &ret->until) : code;
    if (ret->until.last_us != 0 && ret->until.last_us < ret->since.before_us) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s: --until is earlier than --since",
                          command->name);
    }
    return code == KVCTL_EXIT_OK ? kvctl_read_level(command, options, &ret->name) : code;
}
