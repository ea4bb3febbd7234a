/* SPDX-License-Identifier: Apache-2.0 */
/* backup_commands: the rows of this folder in the table of commands, which kind of backup the
 * command line asks for, and `backup check`. */
#include <string.h>
#include <unistd.h>

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/backup/backup_commands.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/health/inspect.h"
#include "client/kvctl/local/local_commands.h"
#include "client/kvctl/service/service_backup.h"
#include "multicast/file/file_facts.h"
#include "partition/backup/backup_chain.h"

/* Refuse a path such as s3:bucket or https://host/bucket. A time in a file's name has digits
 * before its colon. */
static enum kvctl_exit check_local_path(const struct kvctl_options *options, const char *path)
{
    const size_t name = strcspn(path, ":/");
    const bool is_time = name >= 2 && strspn(path + name - 2, "0123456789:") >= strlen("12:34");
    if (name > 0 && path[name] == ':' && !is_time) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "backup: '%s' would be a path on this machine; to reach a remote store, "
                          "back up into a directory with --keep and --upload, or write './%s' if "
                          "this is meant",
                          path, path);
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit check_upload(const struct kvctl_options *options, bool series)
{
    if (options->upload != NULL && options->upload[strspn(options->upload, " \t\n")] == '\0') {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "backup: the command of --upload is empty");
    }
    if (options->upload != NULL && !series) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "backup: --upload requires a series; give a directory, and --keep or "
                          "--every");
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit back_up(const struct kvctl_options *options, const struct backup_key *key,
                               const char *path)
{
    const bool to_stdout = strcmp(path, "-") == 0;
    struct kvctl_parent parent = {.path = options->since};
    struct backup_error error;
    const bool series = kvctl_given(options, KVCTL_OPTION_EVERY) ||
                        kvctl_given(options, KVCTL_OPTION_KEEP) ||
                        kvctl_given(options, KVCTL_OPTION_FULL_EVERY);
    if (kvctl_check_output(options, "backup", path) != KVCTL_EXIT_OK ||
        check_upload(options, series) != KVCTL_EXIT_OK ||
        check_local_path(options, path) != KVCTL_EXIT_OK) {
        return KVCTL_EXIT_USAGE;
    }
    if (service_is_named(options)) {
        return series || parent.path != NULL || key != NULL
                   ? kvctl_fail(options, KVCTL_EXIT_USAGE,
                                "backup: a BFT service has only single, full backups; leave out "
                                "--since, --every, --keep, --full-every and --backup-key")
                   : service_backup_by_client_file(options, path);
    }
    if (series) {
        return parent.path == NULL && !to_stdout
                   ? kvctl_backup_series(options, key, path)
                   : kvctl_fail(options, KVCTL_EXIT_USAGE,
                                "backup: --full-every, --every and --keep require a directory, and "
                                "cannot be "
                                "combined with --since");
    }
    if (to_stdout && isatty(STDOUT_FILENO) == 1) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "backup: stdout is a terminal; redirect it");
    }
    if (parent.path != NULL && backup_file_check(parent.path, key, NULL, &parent.head, parent.parts,
                                                 &error) != STATUS_OK) {
        (void)file_needs_unpacking(parent.path, error.text, sizeof error.text);
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "backup: --since %s", error.text);
    }
    return kvctl_backup_once(options, key, path, &parent);
}

static enum kvctl_exit run_backup(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    struct backup_key *key = NULL;
    enum kvctl_exit code = kvctl_backup_key(options, &key);
    if (code == KVCTL_EXIT_OK) {
        code = back_up(options, key, kvctl_arguments_of(command, options).words[0]);
    }
    backup_key_destroy(&key);
    return code;
}

/* Check a BFT service's backup, and describe it as far as the head of an ordinary backup can. */
static enum kvctl_exit check_signed(const struct kvctl_backup_input *input, struct backup_head *ret)
{
    struct service_backup backup;
    const char *why = service_backup_open(input->path.text, &backup);
    *ret = (struct backup_head){.partitions = 1, .created_us = backup.created_us};
    memcpy(ret->cluster, backup.name, sizeof backup.name);
    service_backup_close(&backup);
    if (why != NULL) {
        return kvctl_fail(input->options, KVCTL_EXIT_FAILURE, "backup check: %s: %s",
                          input->pipe != NULL ? input->pipe : input->path.text, why);
    }
    return KVCTL_EXIT_OK;
}

/* Appends a row if the backup is intact. */
static enum kvctl_exit check_one(const struct kvctl_options *options, const struct backup_key *key,
                                 const char *word, json_t *rows)
{
    struct kvctl_backup_input input = {.options = options, .command = "backup check", .key = key};
    struct backup_head head;
    enum kvctl_exit code = kvctl_backup_input_open(&input, word);
    if (code == KVCTL_EXIT_OK) {
        code = service_is_backup(input.path.text) ? check_signed(&input, &head)
                                                  : kvctl_backup_input_check(&input, &head);
    }
    if (code == KVCTL_EXIT_OK) {
        json_array_append_new(
            rows,
            json_pack("{so ss so si sI ss}", "file", survey_text(word, strlen(word)), "kind",
                      backup_is_increment(input.path.text, key) ? "incremental" : "full", "cluster",
                      survey_text(head.cluster, strlen(head.cluster)), "partitions",
                      head.partitions, "time_us", (json_int_t)head.created_us, "verdict", "ok"));
    }
    kvctl_backup_input_close(&input);
    return code;
}

static enum kvctl_exit check_all(const struct kvctl_options *options, const struct backup_key *key,
                                 struct kvctl_arguments arguments)
{
    if (arguments.count == 0) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "backup check: name the files to check; to write a backup named 'check', "
                          "run 'kvctl backup ./check'");
    }
    enum kvctl_exit code = KVCTL_EXIT_OK;
    json_t *rows = json_array();
    for (uint32_t i = 0; i < arguments.count; i++) {
        const enum kvctl_exit checked = kvctl_interrupted()
                                            ? KVCTL_EXIT_INTERRUPTED
                                            : check_one(options, key, arguments.words[i], rows);
        code = checked == KVCTL_EXIT_OK ? code : checked;
    }
    kvctl_print_records_result(options, rows);
    return kvctl_flush(options, code);
}

static enum kvctl_exit run_backup_check(const struct kvctl_command *command,
                                        const struct kvctl_options *options)
{
    struct backup_key *key = NULL;
    enum kvctl_exit code = kvctl_backup_key(options, &key);
    if (code == KVCTL_EXIT_OK) {
        code = check_all(options, key, kvctl_arguments_of(command, options));
    }
    backup_key_destroy(&key);
    return code;
}

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"backup check", "FILE...", 0, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(BACKUP_KEY)), 0, run_backup_check,
     "verify the checksums of backup files",
     "Needs no cluster. Exit code 1 if a backup is damaged, or a file that it depends on is "
     "missing. The FILE '-' is stdin. A pipe or gzip file is first copied to $TMPDIR or /var/tmp.\n"
     "\n"
     "  kvctl backup check backups/*.kvb\n"
     "  zcat monday.kvb.gz | kvctl backup check -\n",
     .has_table = true},
    {"backup", "FILE|DIR|-", 1, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(EVERY), KVCTL_WITH(KEEP), KVCTL_WITH(SINCE),
               KVCTL_WITH(FULL_EVERY), KVCTL_WITH(BACKUP_KEY), KVCTL_WITH(UPLOAD)),
     0, run_backup, "write a consistent backup of a running cluster",
     "The backup holds all groups at one point in the order of commands. It is written as "
     "FILE.partial and renamed when complete. Progress goes to stderr. Commands may pause for "
     "up to two seconds. Exit code 5 if a group's snapshot could not be taken or read in up to "
     "three attempts. --timeout (30s) applies to each answer from a node. For a BFT service, "
     "this is 'service backup'. With --upload, a backup counts in status only when that command "
     "has succeeded; otherwise the file stays, and the exit code is 1.\n"
     "\n"
     "  kvctl backup monday.kvb\n"
     "  kvctl backup - | gzip >monday.kvb.gz\n"
     "  kvctl backup --since monday.kvb tuesday.kvb    incremental; keep both in one directory\n"
     "  kvctl backup --every 1h --keep 24 backups      a series of full and incremental backups\n"
     "  kvctl backup --keep 24 backups                 the next of that series, for a timer\n"
     "  kvctl backup --every 5m --full-every 48 --keep 288 backups\n"
     "  kvctl backup --keep 24 backups --upload 'rclone copy backups s3:bucket/kv'\n"
     "  kvctl backup --backup-key backup.key monday.kvb\n"
     "  kvctl backup -o json monday.kvb\n",
     KVCTL_TEXTS({KVCTL_OPTION_SINCE, "FILE", "only the changes since this earlier backup"},
                 KVCTL_TIMEOUT_TEXT("30s"))},
    {"salvage", "FILE DIR...", 2, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH(KVD), KVCTL_WITH(FILL_FROM), KVCTL_WITH(BACKUP_KEY), KVCTL_WITH(CLUSTER)),
     0, kvctl_run_salvage, "build a backup from surviving disks after a majority is lost",
     "Stop all nodes, then pass copies of all remaining data directories. It reports what is "
     "lost, asks for confirmation on stdin (exit code 4 without it), and writes a file for "
     "'kvctl restore'. See docs/operations/recovery.md. The directories of BFT replicas also need "
     "--cluster, with NAME.service beside that file.\n"
     "\n"
     "  kvctl salvage saved.backup n1 n3\n"
     "  kvctl salvage saved.backup n1 n3 --fill-from monday.kvb\n"
     "  kvctl salvage saved.kvb rome-data --cluster vault.kvs\n"},
    {"restore", "FILE|DIR|-", 1, 1,
     KVCTL_SET(KVCTL_WITH_NEW_CLUSTER, KVCTL_WITH(NO_SECURE), KVCTL_WITH(AT),
               KVCTL_WITH(BACKUP_KEY)),
     0, kvctl_run_restore, "start a new local cluster from a backup",
     "Works like 'kvctl cluster start', in a directory that is missing or empty (otherwise "
     "exit code 2). The name and partitions default to those of the backup; with --partitions, "
     "partitions are added or retired afterwards. The file is verified first: exit code 1 if "
     "it is damaged. The cluster gets a new id, so it refuses running clients of the old one. "
     "The backup of a secured cluster gets new certificates, and requires TLS. Given a DIR with "
     "the backups of one cluster, it restores the newest backup "
     "there, or the newest that is not later than --at; a TIME without a zone is local. "
     "A pipe or gzip file is first copied to $TMPDIR or /var/tmp.\n"
     "\n"
     "  kvctl restore monday.kvb --dir /tmp/kv-monday\n"
     "  kvctl restore backups --dir /tmp/kv-latest\n"
     "  kvctl restore backups --at 2026-12-25T22:50:00Z --dir /tmp/kv-before\n"
     "  kvctl restore monday.kvb.gz --dir /tmp/kv-monday\n"
     "  kvctl restore monday.kvb --dir /tmp/kv-monday --nodes 5 --name monday\n",
     .has_table = true,
     KVCTL_TEXTS({KVCTL_OPTION_AT, "TIME", "use the last backup up to this time"},
                 KVCTL_TIMEOUT_TEXT("15s, or 60s for a service"))},
    {"mirror", "[SOURCE]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(PREFIX), KVCTL_WITH(ONCE), KVCTL_WITH(AGAIN),
               KVCTL_WITH(RESTORE), KVCTL_WITH(YES), KVCTL_WITH(SOURCE_IDENTITY), KVCTL_WITH(LAG),
               KVCTL_WITH(REVOKE), KVCTL_WITH(COPY_USERS), KVCTL_WITH(NO_COPY_USERS),
               KVCTL_WITH(NO_SECURE), KVCTL_WITH(DISMISS)),
     0, kvctl_run_mirror, "keep this cluster a copy of another one, or list its mirrors",
     "The cluster that is selected as usual is the TARGET: its keys are replaced, and it refuses "
     "other writers until 'kvctl promote'. SOURCE is a cluster file, its directory or "
     "HOST:PORT,..., and needs a history ('kvctl keep-history'). The first copy asks if the "
     "target has keys. It also gets the source's freezes, and with all keys its users. A later "
     "run goes on where the last one stopped. Exit code 4 if the target "
     "was promoted or another mirror runs, and 8 if the history is too short. Without SOURCE, "
     "the exit code is 9 if a mirror lags, and 3 if there is none. See "
     "docs/operations/mirror.md.\n"
     "\n"
     "  kvctl --cluster west mirror east                         a standby\n"
     "  kvctl --cluster west mirror east --prefix acme/ --once   copy one tenant, and exit\n"
     "  kvctl mirror kv-monday --prefix acme/ --restore          return a tenant to a backup\n"
     "  kvctl --cluster west mirror --lag 10s\n",
     .has_table = true,
     KVCTL_TEXTS({KVCTL_OPTION_PREFIX, NULL, "only this prefix, with its Redis databases"},
                 {KVCTL_OPTION_NO_SECURE, NULL, "copy a secured cluster to one without mutual TLS"},
                 KVCTL_TIMEOUT_TEXT("5s, but --once waits 90s for a failed cluster"))},
    {"promote", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(PREFIX), KVCTL_WITH(YES)), 0,
     kvctl_run_promote, "end a mirror, and let clients write to its copy",
     "Needs no source, and prints the time up to which the copy has all writes, and the commands "
     "that repeat the source's changes of users and settings. Exit code 4 if "
     "the copy is not whole. It does not stop the source's writes: 'kvctl freeze PREFIX' there "
     "does, where '' is all keys. See docs/operations/mirror.md.\n"
     "\n"
     "  kvctl --cluster west promote\n"
     "  kvctl --cluster west promote --prefix acme/\n",
     KVCTL_TEXTS(
         {KVCTL_OPTION_PREFIX, NULL, "the mirror of this prefix; default: that of all keys"},
         KVCTL_TIMEOUT_TEXT("5s, but 90s for clocks that are behind the source's"))},
};

const struct kvctl_command_group kvctl_backup_commands = {"Backup and recovery", commands,
                                                          sizeof commands / sizeof commands[0]};
