/* SPDX-License-Identifier: Apache-2.0 */
/* command: one row of the table of commands. Each folder has a group of rows; commands.c lists
 * the groups. */
#ifndef KVCTL_COMMAND_H
#define KVCTL_COMMAND_H

#include "client/format/moment.h"
#include "client/kvctl/cli/options.h"

struct kvctl_command;

/* Run a command that has passed kvctl_command_check. Both arguments are borrowed. A failure has
 * been reported. */
typedef enum kvctl_exit kvctl_run(const struct kvctl_command *command,
                                  const struct kvctl_options *options);

/* What a command does with keys. LISTED ones print keys, and ignore a job's lock. All but UNUSED
 * need an example in tests/system/test_command_rules.py. */
enum kvctl_keys { KVCTL_KEYS_UNUSED, KVCTL_KEYS_LISTED, KVCTL_KEYS_READ, KVCTL_KEYS_WRITTEN };

/* What an option means for one command. A NULL `argument` keeps the common one. */
struct kvctl_own_text {
    enum kvctl_option option;
    const char *argument, *help;
};

/* In a row: KVCTL_TEXTS({KVCTL_OPTION_AT, "TIME", "the last backup up to this time"}, ...) */
/* clang-format off */
#define KVCTL_TEXTS(...) .texts = (const struct kvctl_own_text[]){__VA_ARGS__, {0}}
/* clang-format on */

/* The text of --timeout for a command with its own default. */
/* clang-format off */
#define KVCTL_TIMEOUT_TEXT(time) \
    {KVCTL_OPTION_TIMEOUT, NULL, "maximum wait, such as 30s or 2m; default: " time}
/* clang-format on */

struct kvctl_command {
    const char *name;      /* one or two words: "get", "cluster start" */
    const char *arguments; /* for the synopsis: "KEY VALUE" */
    uint32_t arguments_min, arguments_max;
    bool options[KVCTL_OPTIONS]; /* those it knows, beside those that all know: KVCTL_WITH */
    int detail;                  /* for commands that share a function: a kv_op_code or an act */
    kvctl_run *run;
    const char *summary; /* one line */
    const char *text;    /* paragraphs and examples */
    /* A row sets the rest by name, if at all. */
    enum kvctl_keys keys;
    bool writes_by_line; /* KF1 of fence.h stops only the lines that write */
    bool reads_prefix;   /* its prefix only selects keys to read, so it may have a '*' */
    bool has_table;      /* -o table prints a table; otherwise it is refused */
    const struct kvctl_own_text *texts;
};

/* The commands of one folder, under one heading of `kvctl help --all`. */
struct kvctl_command_group {
    const char *heading;
    const struct kvctl_command *commands;
    uint32_t count;
};

/* The options of a command that connects to a cluster. */
#define KVCTL_WITH_CLIENT                                                                          \
    KVCTL_WITH(ENDPOINTS), KVCTL_WITH(CLUSTER), KVCTL_WITH(IDENTITY), KVCTL_WITH(TIMEOUT)

/* Whether it takes an option: one of its row, or one that every command knows. */
bool kvctl_command_knows(const struct kvctl_command *command, enum kvctl_option option);

/* Return true if the command's first argument is a prefix. */
bool kvctl_takes_prefix(const struct kvctl_command *command);

/* Check the options and the number of arguments. A failure has been reported. */
enum kvctl_exit kvctl_command_check(const struct kvctl_command *command,
                                    const struct kvctl_options *options);

/* The number of words in its name: 1 or 2. */
uint32_t kvctl_command_words(const struct kvctl_command *command);

/* The first word behind the name of the command, and how many there are. */
struct kvctl_arguments {
    const char *const *words;
    uint32_t count;
};
struct kvctl_arguments kvctl_arguments_of(const struct kvctl_command *command,
                                          const struct kvctl_options *options);

/* Read --at, --since or --until; *ret is zero if it is not given. A failure has been reported. */
enum kvctl_exit kvctl_read_moment(const struct kvctl_options *options, enum kvctl_option option,
                                  struct format_moment *ret);

/* Read --at, which may also name a snapshot; *ret_us is 0 then. */
enum kvctl_exit kvctl_read_at(const struct kvctl_options *options, uint64_t *ret_us);

#endif
