/* SPDX-License-Identifier: Apache-2.0 */
/* backup_commands: the rows of this folder in the table of commands, which kind of backup the
 * command line asks for, and `backup check`. */
#include <string.h>
#include <unistd.h>

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/backup/backup_commands.h"
#include "client/kvctl/health/inspect.h"
#include "client/kvctl/local/local_commands.h"
#include "client/kvctl/service/service_backup.h"
#include "partition/backup/backup_chain.h"

static enum kvctl_exit run_backup(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    const char *path = kvctl_arguments_of(command, options).words[0];
    const bool to_stdout = strcmp(path, "-") == 0;
    struct kvctl_parent parent = {.path = options->since};
    struct backup_error error;
    const bool series =
        kvctl_given(options, KVCTL_OPTION_EVERY) || kvctl_given(options, KVCTL_OPTION_KEEP);
    if (service_is_named(options)) {
        return series || parent.path != NULL
                   ? kvctl_fail(options, KVCTL_EXIT_USAGE,
                                "backup: a BFT service has only single, full backups; leave out "
                                "--since, --every and --keep")
                   : service_backup_by_card(options, path);
    }
    if (series) {
        return parent.path == NULL && !to_stdout
                   ? kvctl_backup_series(options, path)
                   : kvctl_fail(options, KVCTL_EXIT_USAGE,
                                "backup: --every and --keep require a directory, and cannot be "
                                "combined with --since");
    }
    if (to_stdout && isatty(STDOUT_FILENO) == 1) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "backup: stdout is a terminal; redirect it");
    }
    if (parent.path != NULL &&
        backup_file_check(parent.path, NULL, &parent.head, parent.parts, &error) != STATUS_OK) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "backup: --since %s", error.text);
    }
    return kvctl_backup_once(options, path, &parent);
}

/* Of a BFT service, as far as the head of an ordinary backup can describe it. */
static bool check_signed(const char *path, struct backup_head *ret, struct backup_error *error)
{
    struct service_backup backup;
    const char *why = service_backup_open(path, &backup);
    *ret = (struct backup_head){.partitions = 1, .created_us = backup.created_us};
    memcpy(ret->cluster, backup.name, sizeof backup.name);
    snprintf(error->text, sizeof error->text, "%s: %s", path, why != NULL ? why : "");
    service_backup_close(&backup);
    return why == NULL;
}

static enum kvctl_exit run_backup_check(const struct kvctl_command *command,
                                        const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (arguments.count == 0) { /* scripts may have a backup of that name */
        kvctl_note(options,
                   "note: no FILE to check was given, so this writes a backup named 'check'");
        return kvctl_backup_once(options, "check", &(struct kvctl_parent){0});
    }
    enum kvctl_exit code = KVCTL_EXIT_OK;
    json_t *rows = json_array();
    for (uint32_t i = 0; i < arguments.count; i++) {
        const char *path = arguments.words[i];
        struct backup_head head;
        struct backup_part parts[KV_GROUPS_MAX];
        struct backup_error error;
        if (service_is_backup(path)
                ? !check_signed(path, &head, &error)
                : backup_file_check(path, NULL, &head, parts, &error) != STATUS_OK) {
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
     run_backup_check, "verify the checksums of backup files",
     "Needs no cluster. Exit code 1 if a backup is damaged, or a file that it depends on is "
     "missing.\n"
     "\n"
     "  kvctl backup check backups/*.kvb\n"},
    {"backup", "FILE|DIR|-", 1, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(EVERY), KVCTL_WITH(KEEP), KVCTL_WITH(SINCE)), 0,
     run_backup, "write a consistent backup of a running cluster",
     "The backup holds all groups at one point in the order of commands. It is written as "
     "FILE.partial and renamed when complete. Progress goes to stderr. Commands may pause for "
     "up to two seconds. Exit code 5 if a group's snapshot could not be taken or read in time; "
     "try again. --timeout (30s) applies to each answer from a node. For a BFT service, this is "
     "'service backup'.\n"
     "\n"
     "  kvctl backup monday.kvb\n"
     "  kvctl backup - | gzip >monday.kvb.gz\n"
     "  kvctl backup --since monday.kvb tuesday.kvb    incremental; keep both in one directory\n"
     "  kvctl backup --every 1h --keep 24 backups      a series of full and incremental backups\n"
     "  kvctl backup --keep 24 backups                 the next of that series, for a timer\n"
     "  kvctl backup -o json monday.kvb\n"},
    {"salvage", "FILE DIR...", 2, KVCTL_ARGUMENTS_MAX, KVCTL_SET(KVCTL_WITH(KVD)), 0,
     kvctl_run_salvage, "build a backup from surviving disks after a majority is lost",
     "Stop all nodes, then pass copies of all remaining data directories. It reports what is "
     "lost, asks for confirmation on stdin (exit code 4 without it), and writes a file for "
     "'kvctl restore'. See docs/operations/recovery.md.\n"
     "\n"
     "  kvctl salvage saved.backup n1 n3\n"},
    {"restore", "FILE|DIR|-", 1, 1, KVCTL_SET(KVCTL_WITH_NEW_CLUSTER), 0, kvctl_run_restore,
     "start a new local cluster from a backup",
     "Works like 'kvctl cluster start', in a directory that is missing or empty (otherwise "
     "exit code 2). The name and partitions default to those of the backup; with --partitions, "
     "partitions are added or retired afterwards. The file is verified first: exit code 1 if "
     "it is damaged. The cluster gets a new id, so it refuses running clients of the old one. "
     "It runs without TLS unless --secure is given. Given a DIR, it restores the newest backup "
     "there. A pipe is first copied to $TMPDIR or /var/tmp.\n"
     "\n"
     "  kvctl restore monday.kvb --dir /tmp/kv-monday\n"
     "  kvctl restore backups --dir /tmp/kv-latest\n"
     "  zcat monday.kvb.gz | kvctl restore - --dir /tmp/kv-monday\n"
     "  kvctl restore monday.kvb --dir /tmp/kv-monday --nodes 5 --name monday\n"},
};

const struct kvctl_command_group kvctl_backup_commands = {"Backup and recovery", commands,
                                                          sizeof commands / sizeof commands[0]};
