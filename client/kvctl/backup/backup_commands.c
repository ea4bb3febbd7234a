/* SPDX-License-Identifier: Apache-2.0 */
/* backup_commands: which kind of backup the command line asks for, and `backup check`. */
#include <string.h>
#include <unistd.h>

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/health/inspect.h"
#include "partition/backup/backup_chain.h"

enum kvctl_exit kvctl_run_backup(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    const char *path = kvctl_arguments_of(command, options).words[0];
    const bool to_stdout = strcmp(path, "-") == 0;
    struct kvctl_parent parent = {.path = options->since};
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    if (kvctl_given(options, KVCTL_BIT(EVERY) | KVCTL_BIT(KEEP))) {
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

enum kvctl_exit kvctl_run_backup_check(const struct kvctl_command *command,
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
