/* SPDX-License-Identifier: Apache-2.0 */
/* job: see the header. */
#include "client/kvctl/data/job.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/kvctl/cli/programs.h"
#include "multicast/base/clock.h"
#include "multicast/file/file.h"

/* Linux starts no program with a larger environment. */
#define ENVIRONMENT_BYTES_MAX (6 * 1024 * 1024)

struct process {
    pid_t pid, parent;
};

static size_t count_of(const struct kv_buffer *pids)
{
    return pids->size / sizeof(pid_t);
}

static pid_t pid_at(const struct kv_buffer *pids, size_t index)
{
    return ((const pid_t *)(const void *)pids->data)[index];
}

static bool has_pid(const struct kv_buffer *pids, pid_t pid)
{
    for (size_t i = 0; i < count_of(pids); i++) {
        if (pid_at(pids, i) == pid) {
            return true;
        }
    }
    return false;
}

/* Return 0 if the process has exited. */
static pid_t parent_of(pid_t pid)
{
    const struct kvctl_stat stat = kvctl_read_stat(pid);
    return stat.state == 'Z' && stat.threads <= 1 ? 0 : (pid_t)stat.parent;
}

static bool has_mark(pid_t pid, const char *mark)
{
    char path[sizeof "/proc/-2147483648/environ"];
    struct kv_buffer text = {0};
    snprintf(path, sizeof path, "/proc/%d/environ", (int)pid);
    (void)file_load(NULL, path, ENVIRONMENT_BYTES_MAX, &text, NULL);
    const bool has = text.size > 0 && memmem(text.data, text.size, mark, strlen(mark) + 1) != NULL;
    kv_buffer_close(&text);
    return has;
}

/* Return whether a process belongs to the job, whatever its parent does. */
static bool is_root(const struct kvctl_job *job, struct process process)
{
    if (!job->adopts) {
        return getsid(process.pid) == getsid(0) && has_mark(process.pid, job->mark);
    }
    return process.parent == getpid() && process.pid != job->guard &&
           process.pid != job->bystander && !has_pid(&job->spared, process.pid);
}

/* Parents come first, so that a shell is signalled before it can start its next command. */
static struct kv_buffer find_processes(const struct kvctl_job *job)
{
    struct kv_buffer pids = {0}, others = {0};
    if (job->command != 0) {
        kv_buffer_append(&pids, &job->command, sizeof(pid_t));
    }
    DIR *all = opendir("/proc");
    if (all == NULL) {
        return pids;
    }
    for (const struct dirent *entry; (entry = readdir(all)) != NULL;) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        const struct process process = {pid, pid > 0 ? parent_of(pid) : 0};
        if (process.parent == 0 || pid == job->command) {
            continue;
        }
        if (is_root(job, process)) {
            kv_buffer_append(&pids, &pid, sizeof pid);
        } else {
            kv_buffer_append(&others, &process, sizeof process);
        }
    }
    (void)closedir(all);
    const struct process *other = (const void *)others.data;
    for (size_t i = 0; i < count_of(&pids); i++) {
        for (size_t j = 0; j < others.size / sizeof *other; j++) {
            if (other[j].parent == pid_at(&pids, i)) {
                kv_buffer_append(&pids, &other[j].pid, sizeof(pid_t));
            }
        }
    }
    kv_buffer_close(&others);
    return pids;
}

/* `told` has had its SIGTERM already, or is 0. */
static bool terminate(struct kvctl_job *job, pid_t told)
{
    const uint64_t now_us = kv_monotonic_us();
    const bool is_first = job->told_us == 0;
    job->told_us = is_first ? now_us : job->told_us;
    const int later = now_us - job->told_us >= job->grace_us ? SIGKILL : 0;
    struct kv_buffer pids = find_processes(job);
    bool remains = is_first; /* A second look finds what was forked during the first. */
    for (size_t i = 0; i < count_of(&pids); i++) {
        const pid_t pid = pid_at(&pids, i);
        if (is_first && pid != told && !(job->group_had_sigterm && getpgid(pid) == getpgrp())) {
            (void)kill(pid, SIGTERM);
        }
        if (kill(pid, is_first ? SIGCONT : later) == 0) {
            remains = true;
        }
    }
    kv_buffer_close(&pids);
    return remains;
}

bool kvctl_job_terminate(struct kvctl_job *job)
{
    return terminate(job, /* told */ 0);
}

/* The guard's signals stay blocked. Its name keeps it out of a kill of every kvctl. */
[[noreturn]] static void guard(struct kvctl_job *job, pid_t parent)
{
    const pid_t command = job->command; /* The kernel sends it SIGTERM. */
    sigset_t wake;
    sigemptyset(&wake);
    sigaddset(&wake, SIGTERM);
    closefrom(0);
    (void)prctl(PR_SET_NAME, "kv-job-guard");
    const bool is_told = prctl(PR_SET_PDEATHSIG, SIGTERM) == 0;
    while (getppid() == parent) {
        (void)sigtimedwait(&wake, NULL, &(struct timespec){.tv_sec = 1});
    }
    job->adopts = false;
    for (bool remains = true; remains; (void)poll(NULL, 0, KVCTL_JOB_LOOK_MS)) {
        /* The command may have cleared its environment. Once it has ended, its id may be reused. */
        if (parent_of(command) == 0 || getsid(command) != getsid(0)) {
            job->command = 0;
        }
        remains = terminate(job, is_told ? command : 0);
    }
    _exit(EXIT_SUCCESS);
}

void kvctl_job_prepare(struct kvctl_job *job)
{
    (void)signal(SIGCHLD, SIG_DFL); /* If it is ignored, the kernel discards the exit status. */
    job->adopts = prctl(PR_SET_CHILD_SUBREAPER, 1) == 0;
    /* The prompt may have started nodes, and a shell's `exec` hands its children down. */
    if (waitid(P_ALL, 0, &(siginfo_t){0}, WEXITED | WNOHANG | WNOWAIT) == 0) {
        job->spared = find_processes(job);
    }
}

void kvctl_job_begin(struct kvctl_job *job, pid_t command)
{
    const pid_t parent = getpid();
    job->command = command;
    job->bystander = kvctl_bystander_start();
    job->guard = fork();
    if (job->guard == 0) {
        guard(job, parent);
    }
}

static void end_child(pid_t child)
{
    if (child > 0) {
        (void)kill(child, SIGKILL);
        (void)TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
    }
}

void kvctl_job_forward(struct kvctl_job *job, struct kvctl_signals *arrived)
{
    const pid_t used = job->bystander;
    if ((arrived->to_group | arrived->others | kvctl_bystander_signals(used)) == 0) {
        return;
    }
    (void)poll(NULL, 0, KVCTL_JOB_LOOK_MS); /* systemd and timeout signal kvctl before the rest. */
    job->bystander = kvctl_bystander_start(); /* The old one's signals stay pending. */
    uint64_t to_group = atomic_exchange(&arrived->to_group, 0);
    const uint64_t all = to_group | atomic_exchange(&arrived->others, 0);
    to_group |= all & kvctl_bystander_signals(used);
    end_child(used);
    job->group_had_sigterm |= (to_group & KVCTL_SIGNAL_BIT(SIGTERM)) != 0;
    const uint64_t missed = getpgid(job->command) == getpgrp() ? all & ~to_group : all;
    for (int number = 1; number < SIGRTMIN && job->command != 0; number++) {
        if ((missed & KVCTL_SIGNAL_BIT(number)) != 0) {
            (void)kill(job->command, number);
        }
    }
}

void kvctl_job_reap(struct kvctl_job *job)
{
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        if (pid == job->command) {
            job->command = 0;
            job->status = status;
        } else if (pid == job->guard) {
            job->guard = 0;
        } else if (pid == job->bystander) {
            job->bystander = 0;
        }
    }
}

void kvctl_job_close(struct kvctl_job *job)
{
    end_child(job->guard);
    end_child(job->bystander);
    (void)prctl(PR_SET_CHILD_SUBREAPER, 0);
    kv_buffer_close(&job->spared);
}
