/* SPDX-License-Identifier: Apache-2.0 */
/* job: a command that runs under a lock or lease, with all processes that it has started.
 *
 * The command stays kvctl's child and in its process group, for the terminal's sake. kvctl adopts
 * the orphans as a subreaper, and finds its descendants in /proc. A guard process ends the job if
 * kvctl is killed. It has no descendants, so it looks for the token in the environment of its
 * session's processes. Without /proc, only the command is known.
 *
 * Threads. One thread runs one job at a time. */
#ifndef KVCTL_JOB_H
#define KVCTL_JOB_H

#include <stdatomic.h>
#include <sys/types.h>

#include "client/kvctl/data/bystander.h"
#include "multicast/base/bytes.h"

/* The time between two looks at a job is short, because others wait for its lock. */
#define KVCTL_JOB_LOOK_MS 20

/* The caller sets the first two fields, and zeroes the rest. */
struct kvctl_job {
    char *mark;        /* The command's environment has this NAME=TOKEN. It is borrowed. */
    uint64_t grace_us; /* SIGKILL follows SIGTERM after this time. */
    pid_t command;     /* This is 0 once it has been reaped. */
    int status;        /* This is then its wait status. */
    pid_t guard, bystander;
    bool group_had_sigterm;  /* The group then gets no second one. */
    bool adopts;             /* This process is the subreaper. */
    uint64_t told_us;        /* SIGTERM was sent then, or it is 0. */
    struct kv_buffer spared; /* These pid_t were descendants before the job began. */
};

/* Call the first before the command's fork, and the second after it, with all signals blocked. */
void kvctl_job_prepare(struct kvctl_job *job);
void kvctl_job_begin(struct kvctl_job *job, pid_t command);

/* A handler adds each signal to one of these sets. */
struct kvctl_signals {
    _Atomic uint64_t to_group; /* These are known to have reached the whole process group. */
    _Atomic uint64_t others;
};

/* Empty the sets, and send the command those signals that it has not got itself. */
void kvctl_job_forward(struct kvctl_job *job, struct kvctl_signals *arrived);

/* Reap the children that have exited, without waiting. */
void kvctl_job_reap(struct kvctl_job *job);

/* Send SIGTERM at the first call, and SIGKILL after the grace. Return whether a process is left
 * that this user may signal. */
bool kvctl_job_terminate(struct kvctl_job *job);

/* End the guard and the bystander. What is left of the job keeps running. */
void kvctl_job_close(struct kvctl_job *job);

#endif
