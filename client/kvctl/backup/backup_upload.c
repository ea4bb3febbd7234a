/* SPDX-License-Identifier: Apache-2.0 */
/* backup_upload: runs the operator's upload command as a job (job.h), so that its processes end
 * when kvctl is interrupted or killed. It also records the outcome. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utime.h>

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/job.h"
#include "client/survey/survey.h"

/* The command may copy the whole series to a store in which no file can change. So the *mark*,
 * which says that a series is uploaded, has the same bytes and time on every machine. The number of
 * the last uploaded file is in the name of the *counter*, an empty directory, which no bucket
 * stores. The catalog of a series skips names that begin with a dot. */
#define COUNTER_FRONT ".uploaded-"
#define MARK_TIME_S   1000000000
#define MARK_NAME     ".uploaded"
#define MARK_BYTES    sizeof "18446744073709551615\n"

/* Root may have begun the timer's series, and rclone fails at a directory that it cannot read. */
#define COUNTER_MODE 0755
#define MARK_MODE    0644

/* An upload tool has this long to abort its transfers before it is killed. */
#define GRACE_US 5000000

/* A shell exits with this code if it cannot run a command. */
#define EXIT_NOT_RUN 127

const char *kvctl_upload_command(const struct kvctl_options *options)
{
    const char *variable = getenv("KV_UPLOAD");
    if (options->upload != NULL) {
        return options->upload;
    }
    return variable != NULL && variable[0] != '\0' ? variable : NULL;
}

/* The command's output goes to stderr, because scripts parse the summaries on stdout. */
[[noreturn]] static void become(const char *command, char *mark, pid_t parent, const sigset_t *mask)
{
    (void)signal(SIGINT, SIG_DFL);
    (void)signal(SIGTERM, SIG_DFL);
    kvctl_restore_sigpipe();
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    (void)sigprocmask(SIG_SETMASK, mask, NULL);
    (void)putenv(mark);
    if (getppid() == parent && dup2(STDERR_FILENO, STDOUT_FILENO) >= 0) {
        (void)execl("/bin/sh", "sh", "-c", command, (char *)NULL);
    }
    _exit(EXIT_NOT_RUN);
}

/* Return 0, or the errno of the fork. */
static int start(const char *command, struct kvctl_job *job)
{
    sigset_t all, before;
    sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, &before);
    kvctl_job_prepare(job);
    const pid_t parent = getpid();
    const pid_t child = fork();
    const int failure = child < 0 ? errno : 0;
    if (child == 0) {
        become(command, job->mark, parent, &before);
    }
    if (child > 0) {
        kvctl_job_begin(job, child);
    }
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return failure;
}

enum kvctl_exit kvctl_backup_upload(const struct kvctl_options *options, const char *command,
                                    const char *path)
{
    char mark[sizeof "KV_UPLOAD_JOB=-2147483648"];
    struct kvctl_job job = {.mark = mark, .grace_us = GRACE_US};
    (void)snprintf(mark, sizeof mark, "KV_UPLOAD_JOB=%d", (int)getpid());
    const int failure = start(command, &job);
    for (bool remains = false; job.command != 0 || remains;) {
        (void)poll(NULL, 0, KVCTL_JOB_LOOK_MS);
        kvctl_job_reap(&job);
        remains = kvctl_interrupted() && kvctl_job_terminate(&job);
    }
    kvctl_job_close(&job);
    if (failure != 0) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE,
                          "backup: cannot start the upload command: %s; %s is only on this machine",
                          strerror(failure), path);
    }
    /* A tool may exit with 0 when it is told to stop. */
    if (kvctl_interrupted()) {
        return kvctl_fail(options, KVCTL_EXIT_INTERRUPTED,
                          "backup: the upload was interrupted, so %s may be only on this machine",
                          path);
    }
    if (job.status == 0) {
        return KVCTL_EXIT_OK;
    }
    const bool has_exited = WIFEXITED(job.status);
    return kvctl_fail(options, KVCTL_EXIT_FAILURE,
                      "backup: the upload command ended with %s %d, so %s may be only on this "
                      "machine, and status does not count it; the next backup uploads again",
                      has_exited ? "exit code" : "signal",
                      has_exited ? WEXITSTATUS(job.status) : WTERMSIG(job.status), path);
}

void kvctl_upload_tell(const struct kvctl_options *options, bool has_failed)
{
    kv_client *client = NULL;
    struct survey survey = {0};
    if (kvctl_connect_any(options, &client) == KVCTL_EXIT_OK &&
        survey_open(&survey, client, /* default */ 0) == KV_OK) {
        (void)survey_ask(&survey, client, /* all */ 0,
                         json_pack("{ss sb}", "ask", "upload", "failed", has_failed));
    }
    survey_close(&survey);
    kv_client_close(&client);
}

/* Return the name of the next counter, or NULL. A series has several after a kill, or if it was
 * fetched from a copy that has kept each one. */
static const char *next_counter(DIR *files)
{
    const struct dirent *file = readdir(files);
    while (file != NULL && fnmatch(COUNTER_FRONT "+([0-9])", file->d_name, FNM_EXTMATCH) != 0) {
        file = readdir(files);
    }
    return file != NULL ? file->d_name : NULL;
}

/* Set the highest number. Return false if the series has no counter. */
static bool read_counter(const char *directory, unsigned long *ret)
{
    bool has_counter = false;
    DIR *files = opendir(directory);
    if (files == NULL) {
        return false;
    }
    for (const char *name = next_counter(files); name != NULL; name = next_counter(files)) {
        const unsigned long number = strtoul(name + strlen(COUNTER_FRONT), NULL, 10);
        if (!has_counter || number > *ret) {
            *ret = number;
        }
        has_counter = true;
    }
    (void)closedir(files);
    return has_counter;
}

static void remove_other_counters(const char *directory, const char *kept)
{
    DIR *files = opendir(directory);
    if (files == NULL) {
        return;
    }
    for (const char *name = next_counter(files); name != NULL; name = next_counter(files)) {
        if (strcmp(name, kept) != 0) {
            (void)unlinkat(dirfd(files), name, AT_REMOVEDIR);
        }
    }
    (void)closedir(files);
}

static enum status write_counter(const char *directory, unsigned long number,
                                 struct file_error *error)
{
    struct file_path path;
    char name[sizeof COUNTER_FRONT + MARK_BYTES];
    (void)snprintf(name, sizeof name, COUNTER_FRONT "%lu", number);
    enum status status = file_path_join(&path, directory, name, error);
    if (status == STATUS_OK) {
        status = file_create_directory(path.text, COUNTER_MODE, error);
    }
    if (status == STATUS_OK) {
        (void)!fchmodat(AT_FDCWD, path.text, COUNTER_MODE, AT_SYMLINK_NOFOLLOW);
        remove_other_counters(directory, name);
    }
    return status;
}

static enum status maybe_create_mark(const char *directory, struct file_error *error)
{
    struct file_path path;
    enum status status = file_path_join(&path, directory, MARK_NAME, error);
    if (status == STATUS_OK && access(path.text, F_OK) != 0) {
        status = file_replace(NULL, path.text, kv_slice_of_text("0\n"), error);
        (void)!fchmodat(AT_FDCWD, path.text, MARK_MODE, AT_SYMLINK_NOFOLLOW);
        (void)utime(path.text, &(struct utimbuf){MARK_TIME_S, MARK_TIME_S});
    }
    return status;
}

void kvctl_upload_mark(const struct kvctl_options *options, const char *directory,
                       unsigned long number)
{
    struct file_error error;
    if (write_counter(directory, number, &error) != STATUS_OK ||
        maybe_create_mark(directory, &error) != STATUS_OK) {
        kvctl_warn(options, "backup: cannot note which files have been uploaded: %s", error.text);
    }
}

bool kvctl_upload_read_mark(const char *directory, unsigned long *ret)
{
    struct file_path path;
    char text[MARK_BYTES];
    if (file_path_join(&path, directory, MARK_NAME, NULL) != STATUS_OK) {
        return false;
    }
    FILE *file = fopen(path.text, "re");
    if (file == NULL) {
        return false;
    }
    if (!read_counter(directory, ret)) { /* Version 0.10 kept the number in the mark. */
        *ret = fgets(text, sizeof text, file) != NULL ? strtoul(text, NULL, 10) : 0;
    }
    (void)fclose(file);
    return true;
}
