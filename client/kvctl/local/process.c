/* SPDX-License-Identifier: Apache-2.0 */
/* process: starting, finding and ending kvd processes; their logs and ports. */
#include "client/kvctl/local/process.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "client/kvctl/cli/programs.h"
#include "client/kvctl/cli/target.h"
#include "multicast/file/file.h"
#include "multicast/file/file_facts.h"
#include "multicast/file/resources.h"
#include "multicast/net/pump.h"

/* How often a process that shall end is looked at. */
#define PROCESS_POLL_MS 5

/* How long a new process may take to show its command line: some milliseconds on a busy machine. */
#define START_WAIT_MS 1000

/* How long a killed process may take to go: the kernel writes nothing out, it only frees memory. */
#define KILL_WAIT_MS 10000

/* PF_EXITING among the flags in /proc/PID/stat. */
#define PROCESS_FLAG_EXITING 0x4

/* Bytes of a command line that are looked at: ours has two paths. */
#define COMMAND_LINE_BYTES_MAX (4 * PATH_MAX)

/* Bytes at the end of a log in which a text is looked for. */
#define LOG_TAIL_BYTES (16 * 1024)

/* Ports of new clusters. They are below the range from which Linux takes ports of outgoing
 * connections (32768 on): a port from that range can be taken by any connection while its node
 * is down, even by the client's own attempt to connect to it. */
#define PORT_FIRST 20000
#define PORT_COUNT 12000

const char *kvctl_node_path(const struct kvctl_local *local, uint32_t node, const char *name)
{
    static char path[PATH_MAX];
    char home[32] = "gate";
    if (node != KVCTL_GATE) {
        snprintf(home, sizeof(home), "node-%u", node);
    }
    snprintf(path, sizeof(path), "%s/%s%s%s", local->directory, home, name[0] == '\0' ? "" : "/",
             name);
    return path;
}

const char *kvctl_process_state_name(enum kvctl_process_state state)
{
    switch (state) {
    case KVCTL_PROCESS_DOWN:
        return "down";
    case KVCTL_PROCESS_RUNNING:
        return "running";
    case KVCTL_PROCESS_PAUSED:
        return "paused";
    }
    return "";
}

/* Read a small file; returns the bytes read, text ends with NUL. */
static size_t read_file(const char *path, char *text, size_t text_size)
{
    text[0] = '\0';
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return 0;
    }
    const size_t size = fread(text, 1, text_size - 1, file);
    fclose(file);
    text[size] = '\0';
    return size;
}

/* Whether a command line (words that end with NUL) has `option` followed by `value` (NULL: any). */
static bool has_option(const char *words, size_t size, const char *option, const char *value)
{
    bool found = false;
    for (size_t i = 0; i < size; i += strlen(words + i) + 1) {
        if (found && (value == NULL || strcmp(words + i, value) == 0)) {
            return true;
        }
        found = strcmp(words + i, option) == 0;
    }
    return false;
}

/* The kernel's names of open files follow a rename of the directory, but not a copy. */
static bool has_file_in(pid_t pid, const char *home)
{
    char pattern[64];
    glob_t files = {0};
    bool has = false;
    snprintf(pattern, sizeof(pattern), "/proc/%d/fd/*", (int)pid);
    (void)glob(pattern, GLOB_NOSORT, NULL, &files);
    for (size_t i = 0; i < files.gl_pathc && !has; i++) {
        char path[PATH_MAX] = "";
        has = readlink(files.gl_pathv[i], path, sizeof(path) - 1) > 0 &&
              strncmp(path, home, strlen(home)) == 0 && path[strlen(home)] == '/';
    }
    globfree(&files);
    return has;
}

/* Whether a process has the command line of this node, for this directory or for `any`. */
static bool runs_as(const struct kvctl_local *local, uint32_t node, pid_t pid, bool any)
{
    char path[64];
    char config[PATH_MAX];
    char number[16];
    char words[COMMAND_LINE_BYTES_MAX];
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
    snprintf(config, sizeof(config), "%s/" KVCTL_FILE_NAME, local->directory);
    snprintf(number, sizeof(number), "%u", node);
    const size_t size = read_file(path, words, sizeof(words)); /* empty for a zombie */
    if (node == KVCTL_GATE) {
        return has_option(words, size, "--addresses",
                          any ? NULL : kvctl_node_path(local, node, "addresses"));
    }
    return size > 0 && has_option(words, size, "--config", any ? NULL : config) &&
           has_option(words, size, "--node", number);
}

static bool is_ours(const struct kvctl_local *local, uint32_t node, pid_t pid)
{
    return runs_as(local, node, pid, /* any */ false) ||
           (runs_as(local, node, pid, /* any */ true) &&
            has_file_in(pid, kvctl_node_path(local, node, "")));
}

/* Returns 0 if the pid file is missing or invalid. */
static pid_t read_pid(const struct kvctl_local *local, uint32_t node)
{
    char text[32];
    uint64_t pid;
    read_file(kvctl_node_path(local, node, "pid"), text, sizeof(text));
    text[strcspn(text, "\n")] = '\0';
    return format_number_parse(text, INT_MAX, &pid) && pid >= 2 ? (pid_t)pid : 0;
}

pid_t kvctl_process_of(const struct kvctl_local *local, uint32_t node)
{
    const pid_t pid = read_pid(local, node);
    return pid != 0 && is_ours(local, node, pid) ? pid : 0;
}

bool kvctl_process_is_current(const struct kvctl_local *local, uint32_t node)
{
    return runs_as(local, node, read_pid(local, node), /* any */ false);
}

/* A process loses its command line when its main thread begins to exit, but keeps its ports and
 * file locks until the last thread has ended. */
static bool is_exiting(pid_t pid)
{
    const struct kvctl_stat stat = kvctl_read_stat(pid);
    return (stat.flags & PROCESS_FLAG_EXITING) != 0 && (stat.state != 'Z' || stat.threads > 1);
}

enum kvctl_process_state kvctl_process_state(const struct kvctl_local *local, uint32_t node)
{
    const pid_t pid = kvctl_process_of(local, node);
    if (pid == 0) {
        return KVCTL_PROCESS_DOWN;
    }
    return kvctl_read_stat(pid).state == 'T' ? KVCTL_PROCESS_PAUSED : KVCTL_PROCESS_RUNNING;
}

/* ---- Finding and starting kvd ---- */

bool kvctl_find_kvd(struct kvctl_local *local, const char *given, char *error, size_t error_size)
{
    if (given != NULL) {
        char *absolute = realpath(given, NULL);
        const bool found =
            absolute != NULL && strlen(absolute) < sizeof(local->kvd) && kvctl_is_program(absolute);
        snprintf(local->kvd, sizeof(local->kvd), "%s", found ? absolute : "");
        free(absolute);
        if (!found) {
            snprintf(error, error_size, "--kvd %s is not an executable program", given);
        }
        return found;
    }
    char self[PATH_MAX];
    const ssize_t size = readlink("/proc/self/exe", self, sizeof(self) - 8);
    if (size > 0) {
        self[size] = '\0';
        *strrchr(self, '/') = '\0';
        snprintf(local->kvd, sizeof(local->kvd), "%.*s/kvd", PATH_MAX - 8, self);
        if (kvctl_is_program(local->kvd)) {
            return true;
        }
    }
    if (kvctl_find_in_path("kvd", local->kvd, sizeof(local->kvd))) {
        return true;
    }
    local->kvd[0] = '\0';
    snprintf(error, error_size, "kvd was not found in %s or in PATH; give its path with --kvd FILE",
             size > 0 ? self : "the directory of kvctl");
    return false;
}

static bool write_pid(const struct kvctl_local *local, uint32_t node, pid_t pid,
                      struct file_error *error)
{
    char text[32];
    snprintf(text, sizeof(text), "%d\n", (int)pid);
    return file_publish(kvctl_node_path(local, node, "pid"), kv_slice_of_text(text), error) ==
           STATUS_OK;
}

/* This is not an option of kvd, because an older one would refuse that. */
static void name_procedures(const struct kvctl_local *local)
{
    char procedures[PATH_MAX];
    snprintf(procedures, sizeof(procedures), "%s/procedures", local->directory);
    (void)setenv("KVD_PROCEDURES", procedures, 0);
}

void kvctl_process_share_cores(uint32_t node_count)
{
    char count[sizeof "4294967295"];
    snprintf(count, sizeof count, "%u", pump_threads_for(resources_cores() / (node_count + 1)));
    (void)setenv(PUMP_THREADS_VARIABLE, count, /* replace */ 0);
}

/* posix_spawn may return before the kernel shows the new command line; until then the process
 * would not be known as ours. One that has ended by then never is. */
static void wait_until_known(const struct kvctl_local *local, uint32_t node, pid_t pid)
{
    const uint64_t end_us = kv_now_us() + START_WAIT_MS * 1000;
    siginfo_t ended = {.si_pid = 0};
    while (!is_ours(local, node, pid) && kv_now_us() < end_us &&
           waitid(P_PID, (id_t)pid, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           ended.si_pid == 0) {
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
}

/* posix_spawn returns when the program runs, or with the reason why it does not; the child has a
 * session of its own, nothing of our descriptors (nobody shall wait for a pipe that kvd holds),
 * and no signal that kvctl ignores. */
static int spawn(char *const *words, const char *log, pid_t *ret_pid)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t defaults;
    sigemptyset(&defaults);
    sigaddset(&defaults, SIGPIPE);
    posix_spawn_file_actions_init(&actions);
    posix_spawnattr_init(&attributes);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, log, O_WRONLY | O_CREAT | O_APPEND,
                                     0644);
    posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    posix_spawnattr_setsigdefault(&attributes, &defaults);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF);
    const int failure = posix_spawn(ret_pid, words[0], &actions, &attributes, words, environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return failure;
}

pid_t kvctl_process_start(const struct kvctl_local *local, uint32_t node, off_t *ret_log,
                          char *error, size_t error_size)
{
    char config[PATH_MAX];
    char data[PATH_MAX];
    char kvd[PATH_MAX];
    char number[16];
    snprintf(kvd, sizeof(kvd), "%s", local->kvd);
    snprintf(config, sizeof(config), "%s/" KVCTL_FILE_NAME, local->directory);
    snprintf(data, sizeof(data), "%s", kvctl_node_path(local, node, "data"));
    snprintf(number, sizeof(number), "%u", node);
    name_procedures(local);
    (void)setenv("KVD_MONITOR_PORT_FILE", kvctl_node_path(local, node, "addresses"), 1);
    char *words[] = {kvd, "--config", config, "--node", number, "--dir", data, NULL};
    const char *links = kvctl_node_path(local, node, KVCTL_LINKS_NAME);
    const bool delayed = getenv("KV_LINK_FAULTS") == NULL && access(links, F_OK) == 0;
    if (delayed) {
        (void)setenv("KV_LINK_FAULTS", links, 1);
    }
    const pid_t pid = kvctl_process_start_with(local, node, words, ret_log, error, error_size);
    (void)unsetenv("KVD_MONITOR_PORT_FILE");
    if (delayed) {
        (void)unsetenv("KV_LINK_FAULTS");
    }
    return pid;
}

int kvctl_process_run_self(const char *const *words)
{
    static char *all[KVCTL_ARGUMENTS_MAX + 2]; /* too large for the stack */
    int status = 0;
    pid_t pid;
    all[0] = "kvctl";
    all[1] = NULL;
    for (size_t i = 0; words[i] != NULL; i++) {
        if (i == KVCTL_ARGUMENTS_MAX) {
            return KVCTL_EXIT_USAGE;
        }
        all[i + 1] = (char *)words[i];
        all[i + 2] = NULL;
    }
    fflush(stdout);
    if (posix_spawn(&pid, file_own_program(), NULL, NULL, all, environ) != 0) {
        return KVCTL_EXIT_FAILURE;
    }
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : KVCTL_EXIT_INTERRUPTED;
}

static bool make_home(const struct kvctl_local *local, uint32_t node, char *error,
                      size_t error_size)
{
    struct file_error failure;
    if (file_create_directory(kvctl_node_path(local, node, ""), 0755, &failure) != STATUS_OK) {
        snprintf(error, error_size, "%s", failure.text);
        return false;
    }
    return true;
}

pid_t kvctl_process_start_with(const struct kvctl_local *local, uint32_t node, char *const *words,
                               off_t *ret_log, char *error, size_t error_size)
{
    char log[PATH_MAX];
    struct stat status;
    snprintf(log, sizeof(log), "%s", kvctl_node_path(local, node, "log"));
    if (!make_home(local, node, error, error_size)) {
        return 0;
    }
    (void)kvctl_process_wait(local, node, KILL_WAIT_MS); /* its predecessor may still be exiting */
    *ret_log = stat(log, &status) == 0 ? status.st_size : 0;
    pid_t pid;
    const int failure = spawn(words, log, &pid);
    if (failure != 0) {
        snprintf(error, error_size, "cannot start node %u (%s, log %s): %s", node, words[0], log,
                 file_explain(log, failure).text);
        return 0;
    }
    struct file_error unwritten;
    if (!write_pid(local, node, pid, &unwritten)) {
        snprintf(error, error_size, "the pid file of node %u: %s", node, unwritten.text);
        kill(pid, SIGKILL);
        return 0;
    }
    wait_until_known(local, node, pid);
    return pid;
}

/* What comes out of a pipe until its writer ends: the last line of it. */
static void read_last_line(int from, const struct kvctl_restore *restore, char *ret, size_t size)
{
    FILE *lines = fdopen(from, "r");
    char line[1024];
    ret[0] = '\0';
    while (lines != NULL && fgets(line, sizeof(line), lines) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (!restore->hear(restore->context, line)) {
            snprintf(ret, size, "%s", line);
        }
    }
    if (lines != NULL) {
        fclose(lines);
    }
}

bool kvctl_process_restore(const struct kvctl_local *local, uint32_t node,
                           struct kvctl_restore restore, char *error, size_t error_size)
{
    char config[PATH_MAX], data[PATH_MAX], log[32], kvd[PATH_MAX], backup[PATH_MAX];
    char number[16], behind[32], verb[] = "restore";
    snprintf(kvd, sizeof(kvd), "%s", local->kvd);
    snprintf(config, sizeof(config), "%s/" KVCTL_FILE_NAME, local->directory);
    snprintf(data, sizeof(data), "%s", kvctl_node_path(local, node, "data"));
    snprintf(backup, sizeof(backup), "%s", restore.file);
    snprintf(number, sizeof(number), "%u", node);
    snprintf(behind, sizeof(behind), "%llu", (unsigned long long)restore.clock);
    char *key_option = restore.key_path[0] == '\0' ? NULL : "--backup-key";
    char *words[] = {kvd,  verb,      "--config", config, "--node",   number,           "--dir",
                     data, "--clock", behind,     backup, key_option, restore.key_path, NULL};
    pid_t pid;
    int ended = -1, told[2];
    if (!make_home(local, node, error, error_size)) {
        return false;
    }
    /* Its last words go through a pipe: the log may be on the disk that is full. */
    if (pipe2(told, O_CLOEXEC) != 0) {
        snprintf(error, error_size, "cannot create a pipe: %s", strerror(errno));
        return false;
    }
    snprintf(log, sizeof(log), "/proc/self/fd/%d", told[1]);
    name_procedures(local);
    const int failure = spawn(words, log, &pid);
    close(told[1]);
    if (failure != 0) {
        close(told[0]);
        snprintf(error, error_size, "cannot start %s: %s", kvd, strerror(failure));
        return false;
    }
    char line[1024];
    read_last_line(told[0], &restore, line, sizeof(line));
    while (waitpid(pid, &ended, 0) < 0 && errno == EINTR) {
    }
    if (!WIFEXITED(ended) || WEXITSTATUS(ended) != 0) {
        snprintf(error, error_size, "node %u: %s", node,
                 line[0] == '\0' ? "kvd exited without a message" : line);
        return false;
    }
    return true;
}

/* ---- Ending ---- */

bool kvctl_process_ended(pid_t pid)
{
    return waitpid(pid, NULL, WNOHANG) == pid;
}

bool kvctl_process_wait(const struct kvctl_local *local, uint32_t node, uint64_t ms)
{
    const uint64_t end_us = kv_now_us() + ms * 1000;
    for (;;) {
        const pid_t pid = read_pid(local, node);
        if (pid == 0 || (!is_ours(local, node, pid) && !is_exiting(pid))) {
            return true;
        }
        kvctl_process_ended(pid); /* in case that it is our child */
        if (kv_now_us() >= end_us) {
            return false;
        }
        nanosleep(&(struct timespec){.tv_nsec = PROCESS_POLL_MS * 1000000L}, NULL);
    }
}

bool kvctl_process_stop(const struct kvctl_local *local, uint32_t node, uint64_t grace_ms,
                        bool *ret_killed)
{
    pid_t pid = kvctl_process_of(local, node);
    *ret_killed = false;
    if (pid == 0) {
        /* An exiting process may be a stranger with the old pid, so it must not fail the stop. */
        (void)kvctl_process_wait(local, node, KILL_WAIT_MS);
        return true;
    }
    if (grace_ms > 0) {
        kill(pid, SIGTERM);
        kill(pid, SIGCONT); /* a paused process would never see it */
        if (kvctl_process_wait(local, node, grace_ms)) {
            return true;
        }
    }
    pid = kvctl_process_of(local, node);
    if (pid != 0) {
        *ret_killed = true;
        kill(pid, SIGKILL);
    }
    return kvctl_process_wait(local, node, KILL_WAIT_MS);
}

/* ---- Logs, ports ---- */

/* The end of a log behind `from`, NUL-terminated; at most LOG_TAIL_BYTES. */
static size_t read_log_tail(const struct kvctl_local *local, uint32_t node, off_t from, char *tail)
{
    FILE *file = fopen(kvctl_node_path(local, node, "log"), "re");
    tail[0] = '\0';
    if (file == NULL || fseeko(file, 0, SEEK_END) != 0) {
        if (file != NULL) {
            fclose(file);
        }
        return 0;
    }
    const off_t end = ftello(file);
    const off_t start = end - from > LOG_TAIL_BYTES ? end - LOG_TAIL_BYTES : from;
    size_t size = 0;
    if (fseeko(file, start, SEEK_SET) == 0) {
        size = fread(tail, 1, LOG_TAIL_BYTES, file);
    }
    fclose(file);
    tail[size] = '\0';
    return size;
}

void kvctl_log_last_line(const struct kvctl_local *local, uint32_t node, off_t from, char *line,
                         size_t line_size)
{
    char tail[LOG_TAIL_BYTES + 1];
    size_t size = read_log_tail(local, node, from, tail);
    while (size > 0 && (tail[size - 1] == '\n' || tail[size - 1] == '\r')) {
        tail[--size] = '\0';
    }
    const char *last = strrchr(tail, '\n');
    snprintf(line, line_size, "%s", last == NULL ? tail : last + 1);
}

bool kvctl_log_has(const struct kvctl_local *local, uint32_t node, off_t from, const char *text)
{
    char tail[LOG_TAIL_BYTES + 1];
    read_log_tail(local, node, from, tail);
    return strcasestr(tail, text) != NULL;
}

/* Whether one can listen on a port now. SO_REUSEADDR as kvd has it, so that old connections in
 * TIME_WAIT do not count. */
static bool port_is_free(uint16_t *port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(*port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    const int descriptor = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (descriptor < 0) {
        return false;
    }
    const int on = 1;
    setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    const bool free_port = bind(descriptor, (struct sockaddr *)&address, size) == 0 &&
                           listen(descriptor, 1) == 0 &&
                           getsockname(descriptor, (struct sockaddr *)&address, &size) == 0;
    *port = ntohs(address.sin_port);
    close(descriptor);
    return free_port;
}

static bool is_taken(uint16_t port, const uint16_t *taken, uint32_t taken_count)
{
    for (uint32_t i = 0; i < taken_count; i++) {
        if (taken[i] == port) {
            return true;
        }
    }
    return false;
}

uint16_t kvctl_free_port(const uint16_t *taken, uint32_t taken_count)
{
    /* The first one at random, as two kvctl may start clusters at the same time; the others
     * behind it. */
    const uint64_t start = taken_count > 0 && taken[taken_count - 1] >= PORT_FIRST
                               ? taken[taken_count - 1] + 1U - PORT_FIRST
                               : (kv_now_us() ^ (uint64_t)getpid() * 2654435761U) % PORT_COUNT;
    for (uint64_t i = 0; i < PORT_COUNT; i++) {
        uint16_t port = (uint16_t)(PORT_FIRST + (start + i) % PORT_COUNT);
        if (!is_taken(port, taken, taken_count) && port_is_free(&port)) {
            return port;
        }
    }
    uint16_t any = 0; /* the kernel's choice */
    return port_is_free(&any) && !is_taken(any, taken, taken_count) ? any : 0;
}
