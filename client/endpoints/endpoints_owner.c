/* SPDX-License-Identifier: Apache-2.0 */
/* endpoints_owner: a copy of a local cluster's directory has the name, id and addresses of the
 * original, so no answer tells them apart. The command lines of the processes on this machine
 * do. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/endpoints/endpoints.h"
#include "client/endpoints/endpoints_internal.h"
#include "client/lib/service_client_file.h"
#include "multicast/file/file.h"
#include "multicast/config/node_config.h"
#include "multicast/file/file_facts.h"

/* The command line of a node has three paths. */
#define COMMAND_LINE_BYTES_MAX (4 * FILE_PATH_BYTES)
#define PID_BYTES_MAX          32

struct process {
    unsigned long node;
    struct file_path config, data;
};

static void read_path(long pid, const char *word, struct file_path *ret)
{
    if (word[0] == '/') {
        snprintf(ret->text, sizeof ret->text, "%s", word);
    } else {
        snprintf(ret->text, sizeof ret->text, "/proc/%ld/cwd/%s", pid, word);
    }
}

/* False: it is no node, or one in another network. */
static bool read_process(long pid, struct process *ret)
{
    char path[64];
    struct kv_buffer words = {0};
    const char *before = "";
    *ret = (struct process){.node = 0};
    snprintf(path, sizeof path, "/proc/%ld/cmdline", pid);
    (void)file_load(NULL, path, COMMAND_LINE_BYTES_MAX, &words, NULL);
    kv_buffer_append(&words, "", 1);
    for (size_t at = 0; at < words.size; at += strlen(before) + 1) {
        const char *word = (const char *)words.data + at;
        if (strcmp(before, "--node") == 0) {
            ret->node = strtoul(word, NULL, 10);
        } else if (strcmp(before, "--config") == 0) {
            read_path(pid, word, &ret->config);
        } else if (strcmp(before, "--dir") == 0) {
            read_path(pid, word, &ret->data);
        }
        before = word;
    }
    kv_buffer_close(&words);
    snprintf(path, sizeof path, "/proc/%ld/ns/net", pid);
    return ret->node != 0 && ret->config.text[0] != '\0' && ret->data.text[0] != '\0' &&
           (access(path, F_OK) != 0 || file_is_same(path, "/proc/self/ns/net"));
}

static bool is_of(const char *directory, const struct process *process)
{
    struct file_path config, data;
    snprintf(config.text, sizeof config.text, "%s/cluster.yaml", directory);
    snprintf(data.text, sizeof data.text, "%s/node-%lu/data", directory, process->node);
    /* By directories where it can be: a copy made of hard links has the same files. */
    return file_is_same(data.text, process->data.text) ||
           strcmp(config.text, process->config.text) == 0;
}

/* The usual case, in which no other process is looked at. */
static bool all_run(const char *directory, const struct node_config *config)
{
    bool all = true;
    for (uint32_t i = 0; i < config->node_count && all; i++) {
        struct file_path path;
        struct kv_buffer pid = {0};
        struct process process;
        snprintf(path.text, sizeof path.text, "%s/node-%u/pid", directory,
                 (unsigned)config->nodes[i].node.value);
        (void)file_load(NULL, path.text, PID_BYTES_MAX, &pid, NULL);
        kv_buffer_append(&pid, "", 1);
        all = read_process(strtol((const char *)pid.data, NULL, 10), &process) &&
              is_of(directory, &process);
        kv_buffer_close(&pid);
    }
    return all;
}

/* The endpoint of ours that a process has, or NULL. */
static const char *shared_endpoint(const struct node_config *ours, const struct process *process)
{
    struct node_config *theirs = kv_alloc(sizeof *theirs);
    struct node_config_error error;
    struct stat about;
    const char *shared = NULL;
    const bool known = stat(process->config.text, &about) == 0 && S_ISREG(about.st_mode) &&
                       node_config_read(process->config.text, theirs, &error) == STATUS_OK;
    for (uint32_t i = 0; known && i < theirs->node_count; i++) {
        for (uint32_t j = 0; j < ours->node_count && theirs->nodes[i].node.value == process->node;
             j++) {
            if (strcmp(theirs->nodes[i].endpoint, ours->nodes[j].endpoint) == 0) {
                shared = ours->nodes[j].endpoint;
            }
        }
    }
    kv_free(theirs);
    return shared;
}

bool kv_endpoints_are_taken(const char *directory, const struct node_config *config,
                            struct kv_endpoints_error *error)
{
    DIR *processes = all_run(directory, config) ? NULL : opendir("/proc");
    const struct dirent *entry;
    const char *shared = NULL;
    if (processes == NULL) {
        return false;
    }
    while (shared == NULL && (entry = readdir(processes)) != NULL) {
        const long pid = strtol(entry->d_name, NULL, 10);
        struct process process;
        if (pid <= 0 || !read_process(pid, &process) || is_of(directory, &process)) {
            continue;
        }
        shared = shared_endpoint(config, &process);
        if (shared != NULL) {
            snprintf(error->text, sizeof error->text,
                     "%.60s is in use by a node of another directory (%.140s, pid %ld); stop "
                     "that cluster, or change the ports of all nodes in %.140s/cluster.yaml",
                     shared, process.data.text, pid, directory);
        }
    }
    closedir(processes);
    return shared != NULL;
}

/* A mere cluster file is for reaching nodes that live elsewhere; one with the nodes' directories
 * beside it is for those. */
static bool is_copy(const char *file, struct kv_endpoints_error *error)
{
    struct node_config *config = kv_alloc(sizeof *config);
    struct node_config_error unread;
    struct file_path path;
    char *directory =
        file_path_parent(&path, file, NULL) == STATUS_OK ? realpath(path.text, NULL) : NULL;
    bool copy = false;
    if (directory != NULL && node_config_read(file, config, &unread) == STATUS_OK) {
        snprintf(path.text, sizeof path.text, "%s/node-%u/data", directory,
                 (unsigned)config->nodes[0].node.value);
        copy = access(path.text, F_OK) == 0 && kv_endpoints_are_taken(directory, config, error);
    }
    free(directory);
    kv_free(config);
    return copy;
}

enum status endpoints_from_own_file(const char *path, struct kv_endpoints *ret,
                                    struct kv_endpoints_error *error)
{
    if (service_is_client_file(path)) {
        return kv_endpoints_from_list(path, path, ret, error);
    }
    const enum status status = kv_endpoints_from_file(path, ret, error);
    if (status == STATUS_OK && is_copy(ret->file, error)) {
        kv_endpoints_close(ret);
        return STATUS_INVALID;
    }
    return status;
}
