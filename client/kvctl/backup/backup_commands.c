/* SPDX-License-Identifier: Apache-2.0 */
/* backup_commands: the rows of this folder in the table of commands, which kind of backup the
 * command line asks for, and `backup check`. */
#include <string.h>
#include <unistd.h>

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/backup/backup_commands.h"
#include "client/kvctl/health/inspect.h"
#include "client/kvctl/local/local_commands.h"
#include "partition/backup/backup_chain.h"

static enum kvctl_exit run_backup(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    const char *path = kvctl_arguments_of(command, options).words[0];
    const bool to_stdout = strcmp(path, "-") == 0;
    struct kvctl_parent parent = {.path = options->since};
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    if (kvctl_given(options, KVCTL_OPTION_EVERY) || kvctl_given(options, KVCTL_OPTION_KEEP)) {
        return parent.path == NULL && !to_stdout
                   ? kvctl_backup_series(options, path)
                   : kvctl_fail(options, KVCTL_EXIT_USAGE,
                                "backup: --every and --keep take a directory, and no --since");
    }
    if (to_stdout && isatty(STDOUT_FILENO) == 1) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "backup: stdout is a terminal; redirect it");
    }
    if (parent.path != NULL &&
        backup_file_check(parent.path, NULL, &parent.head, parts, &error) != STATUS_OK) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "backup: --since %s", error.text);
    }
    return kvctl_backup_once(options, path, &parent);
}

static enum kvctl_exit run_backup_check(const struct kvctl_command *command,
                                        const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (arguments.count == 0) { /* scripts may have a backup of that name */
        kvctl_note(options, "note: without a FILE to check, this writes a backup named 'check'");
        return kvctl_backup_once(options, "check", &(struct kvctl_parent){0});
    }
    enum kvctl_exit code = KVCTL_EXIT_OK;
    json_t *rows = json_array();
    for (uint32_t i = 0; i < arguments.count; i++) {
        const char *path = arguments.words[i];
        struct backup_head head;
        struct backup_part parts[KV_GROUPS_MAX];
        struct backup_error error;
        if (backup_file_check(path, NULL, &head, parts, &error) != STATUS_OK) {
            code = kvctl_fail(options, KVCTL_EXIT_FAILURE, "backup check: %s", error.text);
            continue;
        }
        json_array_append_new(
            rows,
            json_pack("{so ss so si sI ss}", "file", survey_text(path, strlen(path)), "kind",
                      backup_is_increment(path) ? "incremental" : "full", "cluster",
                      survey_text(head.cluster, strlen(head.cluster)), "partitions",
                      head.partitions, "time_us", (json_int_t)head.created_us, "verdict", "ok"));
    }
    kvctl_print_records_result(options, rows);
    return kvctl_flush(options, code);
}

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"backup check", "FILE...", 0, KVCTL_ARGUMENTS_MAX, KVCTL_SET(KVCTL_WITH_CLIENT), 0,
     run_backup_check, "read backups through, and verify their checksums",
     "Needs no cluster. Exit code 1 if one is damaged, or lacks a file that it needs.\n\n"
     "  kvctl backup check backups/*.kvb\n"},
    {"backup", "FILE|DIR|-", 1, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(EVERY), KVCTL_WITH(KEEP), KVCTL_WITH(SINCE)), 0,
     run_backup, "write the state of all groups at one moment into a file, while commands go on",
     "The moment is a point in the order of all commands: what stands before it is in the file, of "
     "all groups, and nothing that stands behind it. FILE is written as FILE.partial and gets its "
     "name when it is whole; progress is told on stderr. Commands may wait for a moment, two "
     "seconds at most. Exit code 5 if a group could not be cut in time or its image could not be "
     "read (--timeout is for the answer of one node, default 30s); try again then.\n\n"
     "  kvctl backup monday.kvb\n"
     "  kvctl backup - | gzip >monday.kvb.gz\n"
     "  kvctl backup --since monday.kvb tuesday.kvb    incremental: keep them side by side\n"
     "  kvctl backup --every 1h --keep 24 backups      full and incremental ones\n"
     "  kvctl backup --keep 24 backups                 one more of those, for a timer\n"
     "  kvctl backup -o json monday.kvb\n"},
    {"salvage", "FILE DIR...", 2, KVCTL_ARGUMENTS_MAX, KVCTL_SET(KVCTL_WITH(KVD)), 0,
     kvctl_run_salvage, "make a backup of a cluster that has lost a quorum for good",
     "Stop all nodes, and give it copies of all data directories that are left. It says what is "
     "lost, has that confirmed on standard input (else exit code 4), and writes a file for 'kvctl "
     "restore'.\n\n  kvctl salvage saved.backup n1 n3\n"},
    {"restore", "FILE|DIR|-", 1, 1, KVCTL_SET(KVCTL_WITH_NEW_CLUSTER), 0, kvctl_run_restore,
     "start a new local cluster from a backup",
     "As 'kvctl cluster start', in a directory that is missing or empty (else exit code 2). Name "
     "and partitions are by default those of the file; with --partitions some are added or retired "
     "afterwards. The file is checked before anything is made: exit code 1 if it is damaged. The "
     "cluster has a new id, so running clients of the old one are refused. It is open to all "
     "unless --secure is given. Of a DIR it takes the "
     "newest backup. A pipe is first copied into $TMPDIR, or /var/tmp.\n\n"
     "  kvctl restore monday.kvb --dir /tmp/kv-monday\n"
     "  kvctl restore backups --dir /tmp/kv-latest\n"
     "  zcat monday.kvb.gz | kvctl restore - --dir /tmp/kv-monday\n"
     "  kvctl restore monday.kvb --dir /tmp/kv-monday --nodes 5 --name monday\n"},
};

const struct kvctl_command_group kvctl_backup_commands = {"Backup and recovery", commands,
                                                          sizeof commands / sizeof commands[0]};
