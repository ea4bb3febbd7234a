/* SPDX-License-Identifier: Apache-2.0 */
/* service_salvage: `kvctl salvage` for a BFT service [bft.md, rule 43]. kvd turns the directories
 * into a snapshot, and this process signs that as a backup. */
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/kvctl/service/service_backup.h"

#define PHRASE "lose data of group 1"

/* [bft.md, rule 33] A procedure may end kvd twice. */
#define RUNS_MAX 3

#define LOOK_MS  10

static bool has(const char *directory, const char *name)
{
    struct file_path path;
    return file_path_join(&path, directory, name, NULL) == STATUS_OK &&
           access(path.text, F_OK) == 0;
}

bool service_is_salvage(const struct kvctl_options *options)
{
    for (uint32_t i = 2; i < options->argument_count; i++) {
        const char *directory = options->arguments[i];
        if (has(directory, "state/data.mdb") || has(directory, "data/list") ||
            (has(directory, "list") && has(directory, "monitor"))) {
            return true;
        }
    }
    return kvctl_given(options, KVCTL_OPTION_CLUSTER) && service_is_named(options);
}

static bool check_arguments(struct service *service, const char *file)
{
    const struct kvctl_options *options = service->options;
    if (options->fill_from != NULL || kvctl_given(options, KVCTL_OPTION_BACKUP_KEY)) {
        return service_fail(service, KVCTL_EXIT_USAGE,
                            "the backup of a BFT service is neither filled nor encrypted; leave "
                            "out --fill-from and --backup-key");
    }
    if (!service_is_named(options)) {
        return service_fail(service, KVCTL_EXIT_USAGE,
                            "the directories of BFT replicas are verified with the service's key; "
                            "give its client file with --cluster NAME.kvs");
    }
    if (access(file, F_OK) == 0 || strcmp(file, "-") == 0) { /* perhaps the last good backup */
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s exists; name a new file", file);
    }
    for (uint32_t i = 2; i < options->argument_count; i++) {
        const char *directory = options->arguments[i];
        if (access(directory, R_OK | X_OK) != 0) {
            return service_fail(service, KVCTL_EXIT_FAILURE, "%s: %m", directory);
        }
        if (has(directory, "data/list")) {
            return service_fail(service, KVCTL_EXIT_USAGE, "%s is no data directory; give %s/data",
                                directory, directory);
        }
    }
    return true;
}

/* Return the program's exit status, or -1 if it has none. */
static int run(char **words)
{
    int status = -1;
    pid_t pid;
    if (posix_spawn(&pid, words[0], NULL, NULL, words, environ) != 0) {
        return -1;
    }
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (kvctl_interrupted()) {
            kill(pid, SIGKILL);
        }
        kvctl_pause(LOOK_MS);
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static bool make_snapshot(struct service *service, const char *kvd, const char *scratch)
{
    const struct kvctl_options *options = service->options;
    const struct seal_text key = seal_text_of(service->secret.key.bytes);
    const char *const first[] = {kvd, "member", "--salvage", key.text, service->home.text, scratch};
    struct kv_buffer words = {0};
    int status = -1;
    kv_buffer_append(&words, first, sizeof first);
    kv_buffer_append(&words, options->arguments + 2, (options->argument_count - 2) * sizeof *first);
    kv_buffer_append(&words, &(char *){NULL}, sizeof *first);
    for (uint32_t runs = 0; runs < RUNS_MAX && status != EXIT_SUCCESS && status != EXIT_FAILURE &&
                            !kvctl_interrupted();
         runs++) {
        status = run((void *)words.data);
    }
    kv_buffer_close(&words);
    if (kvctl_interrupted()) {
        return service_fail(service, KVCTL_EXIT_INTERRUPTED, "interrupted; nothing was written");
    }
    if (status == EXIT_FAILURE) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "nothing was written");
    }
    if (status != EXIT_SUCCESS) {
        return service_fail(service, KVCTL_EXIT_FAILURE,
                            "%s has ended abnormally; use the kvd of this version, or move a "
                            "damaged checkpoint out of its directory",
                            kvd);
    }
    return true;
}

static bool confirm(struct service *service, const char *file)
{
    char answer[2 * sizeof PHRASE] = "";
    printf("Later writes may have been answered: a survivor can lag, or withhold entries.\n"
           "Type '" PHRASE "' to write %s: ",
           file);
    (void)fflush(stdout);
    const bool answered = fgets(answer, sizeof answer, stdin) != NULL;
    answer[strcspn(answer, "\r\n")] = '\0';
    putchar('\n');
    if (!answered || strcmp(answer, PHRASE) != 0) {
        return service_fail(service, KVCTL_EXIT_CONDITION, "not confirmed; nothing was written");
    }
    return true;
}

static bool sign(struct service *service, const char *scratch, const char *file)
{
    struct file_path path;
    struct kv_buffer bytes = {0};
    uint64_t index;
    if (file_path_join(&path, scratch, "index", NULL) == STATUS_OK) {
        (void)file_load(NULL, path.text, sizeof index, &bytes, NULL);
    }
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    coder_raw(&coder, &index, sizeof index);
    kv_buffer_close(&bytes);
    if (coder.failed || file_path_join(&path, scratch, "image", NULL) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "kvd has left no snapshot in %s", scratch);
    }
    return service_backup_sign(service, path.text, index, file);
}

static bool salvage(struct service *service, const char *kvd, const char *file)
{
    struct file_path scratch;
    snprintf(scratch.text, sizeof scratch.text, "%s.salvaging-XXXXXX", file);
    if (!check_arguments(service, file) || !service_open_by_client_file(service)) {
        return false;
    }
    if (mkdtemp(scratch.text) == NULL) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s: %m", file);
    }
    const bool good = make_snapshot(service, kvd, scratch.text) && confirm(service, file) &&
                      sign(service, scratch.text, file);
    file_remove_tree(scratch.text);
    if (good) {
        printf("wrote %s; restore it with 'kvctl service deploy NEW.yaml --from %s --cluster %s', "
               "and never start the old replicas again\n",
               file, file, service->client_file.text);
    }
    return good;
}

enum kvctl_exit service_salvage(const struct kvctl_options *options, const char *kvd)
{
    struct service *service = kv_alloc_zero(1, sizeof *service);
    service->options = options;
    kvctl_catch_signals();
    const enum kvctl_exit code =
        salvage(service, kvd, options->arguments[1])
            ? KVCTL_EXIT_OK
            : kvctl_fail(options, service->code, "salvage: %s", service->error);
    kv_free(service);
    return kvctl_flush(options, code);
}
