/* SPDX-License-Identifier: Apache-2.0 */
#include "client/kvctl/data/held.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/kvctl/data/job.h"
#include "client/kvctl/data/request.h"
#include "client/kvctl/cli/target.h"
#include "client/lib/kv_shared.h"

/* How long a command that was told that its lock is lost has to end. */
#define CHILD_GRACE_US (5 * 1000 * 1000)

/* Without --no-strict, the job is told to end when this part of the TTL is left, and killed after half
 * of that. A renewal is due when two thirds are left. */
#define STRICT_TTL_PARTS 4

/* A job is ended after about half of its TTL without a renewal, and must outlast an election. */
#define JOB_TTL_MS_DEFAULT 30000

#define MARK_BYTES         (sizeof KVCTL_TOKEN_VARIABLE "=" + KVCTL_TOKEN_BYTES_MAX)

/* After SIGINT or SIGTERM, the release is awaited this long. Closing the client waits 2 s more. */
#define RELEASE_GRACE_MS 500

/* What a shell says of a command that cannot be run. */
#define EXIT_NOT_RUN 127
#define EXIT_SIGNAL  128

/* Signals that are meant for the command. */
static const int passed_on[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
#define PASSED_ON (sizeof(passed_on) / sizeof(passed_on[0]))

static struct kvctl_signals arrived;
static volatile sig_atomic_t leads_session;
static volatile sig_atomic_t is_told_to_end, has_child_ended, is_signalled;

/* While the command runs, waits must not end, because the client would renew nothing. */
static void maybe_stop_waiting(void)
{
    if (is_told_to_end != 0 && has_child_ended != 0) {
        kvctl_stop_waiting();
    }
}

static void on_signal(int number, siginfo_t *info, void *context)
{
    (void)context;
    is_signalled = 1;
    if (number == SIGINT || number == SIGTERM) {
        is_told_to_end = 1;
        maybe_stop_waiting();
    }
    /* A terminal signals the whole group, but tells only the session's leader that it has closed. */
    if (info->si_code == SI_KERNEL && (number != SIGHUP || leads_session == 0)) {
        arrived.to_group |= KVCTL_SIGNAL_BIT(number);
    } else {
        arrived.others |= KVCTL_SIGNAL_BIT(number);
    }
}

/* In the child: become the command, with signals as if kvctl were not there, except that it ends when kvctl dies. */
static void become(const char *const *words, char *mark, pid_t parent, const sigset_t *mask)
{
    for (size_t i = 0; i < PASSED_ON; i++) {
        struct sigaction action;
        if (sigaction(passed_on[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN) {
            (void)signal(passed_on[i], SIG_DFL);
        }
    }
    kvctl_restore_sigpipe();
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != parent) {
        _exit(EXIT_NOT_RUN); /* it has died before that */
    }
    (void)sigprocmask(SIG_SETMASK, mask, NULL);
    (void)putenv(mark);
    (void)execvp(words[0], (char *const *)words);
    fprintf(stderr, "kvctl: %s: %s\n", words[0], strerror(errno));
    _exit(EXIT_NOT_RUN);
}

/* Start the command. No signal is lost on the way: what comes meanwhile waits. */
static pid_t start(const char *const *words, struct kvctl_job *job)
{
    sigset_t all, before;
    struct sigaction action = {.sa_flags = SA_SIGINFO};
    sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, &before);
    action.sa_sigaction = on_signal;
    sigemptyset(&action.sa_mask);
    for (size_t i = 0; i < PASSED_ON; i++) {
        struct sigaction present;
        if (sigaction(passed_on[i], NULL, &present) == 0 && present.sa_handler != SIG_IGN) {
            (void)sigaction(passed_on[i], &action, NULL); /* nohup has SIGHUP ignored */
        }
    }
    fflush(NULL);
    is_told_to_end = 0;
    has_child_ended = 0;
    is_signalled = 0;
    leads_session = getsid(0) == getpid();
    kvctl_job_prepare(job);
    const pid_t parent = getpid();
    /* An interrupted client renews nothing, so the command must not run under it. */
    errno = EINTR;
    const pid_t child = kvctl_interrupted() ? -1 : fork();
    if (child == 0) {
        become(words, job->mark, parent, &before);
    }
    if (child > 0) {
        kvctl_job_begin(job, child);
    }
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return child;
}

/* Return why the job must end, or NULL. */
static const char *why_lost(const kv_client *client, kv_token token, uint64_t margin_us)
{
    if (kv_lock_has_ended(client, token)) {
        return "lost; its token is no longer valid";
    }
    return kv_lock_left_us(client, token) < margin_us
               ? "it was not renewed in time and may expire (see 'kvctl status', or raise --ttl)"
               : NULL;
}

/* Only a command that has finished its work may leave processes behind. */
static bool was_cut_short(const struct kvctl_job *job)
{
    return job->command == 0 && (WIFSIGNALED(job->status) || is_told_to_end != 0 ||
                                 (is_signalled != 0 && job->status != 0));
}

/* Renew until the job has ended. Return whether it was ended for the loss of its token. */
static bool supervise(const struct kvctl_options *options, kv_client *client, const char *name,
                      kv_token token, uint64_t margin_us, struct kvctl_job *job)
{
    bool lost = false, remains = false;
    while (job->command != 0 || remains) {
        (void)kv_client_run(client, KVCTL_JOB_LOOK_MS);
        kvctl_job_reap(job);
        kvctl_job_forward(job, &arrived);
        const char *why = lost ? NULL : why_lost(client, token, margin_us);
        lost = lost || why != NULL;
        job->group_had_sigterm &= !lost; /* The loss is a new reason to end. */
        if (lost || was_cut_short(job)) {
            remains = kvctl_job_terminate(job);
        }
        if (why != NULL) {
            (void)kvctl_fail(options, KVCTL_EXIT_CONDITION,
                             "%s: %s, so the command is being terminated", name, why);
        }
    }
    return lost;
}

static bool has_job(const struct kvctl_options *options)
{
    return options->behind < options->argument_count;
}

uint32_t kvctl_held_ttl_ms(const struct kvctl_options *options)
{
    if (options->ttl_ms != 0) {
        return (uint32_t)options->ttl_ms;
    }
    return has_job(options) ? JOB_TTL_MS_DEFAULT : KV_LOCK_TTL_MS_DEFAULT;
}

enum kvctl_exit kvctl_check_job(const struct kvctl_options *options, const char *name)
{
    if (!has_job(options) && (kvctl_given(options, KVCTL_OPTION_STRICT) ||
                              kvctl_given(options, KVCTL_OPTION_NO_STRICT))) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%s: --strict and --no-strict are about a command; put one after --, or "
                          "leave the option out",
                          name);
    }
    return KVCTL_EXIT_OK;
}

int kvctl_run_held(const struct kvctl_options *options, kv_client *client, struct kvctl_kind kind,
                   kv_token token, const char *const *words, bool *ret_lost)
{
    char text[KVCTL_TOKEN_BYTES_MAX], mark[MARK_BYTES];
    struct kvctl_job job = {.mark = mark, .grace_us = CHILD_GRACE_US};
    uint64_t margin_us = 0;
    if (!kvctl_given(options, KVCTL_OPTION_NO_STRICT)) {
        margin_us = (uint64_t)kvctl_held_ttl_ms(options) * 1000 / STRICT_TTL_PARTS;
        job.grace_us = MIN(job.grace_us, margin_us / 2);
    }
    format_token_text(token, text);
    snprintf(mark, sizeof mark, "%s=%s", kind.variable, text);
    const pid_t child = start(words, &job);
    if (child < 0) {
        kvctl_note(options, "%s: cannot create a process: %s", kind.name, strerror(errno));
    }
    *ret_lost = supervise(options, client, kind.name, token, margin_us, &job);
    kvctl_job_close(&job);
    kvctl_set_grace_ms(RELEASE_GRACE_MS);
    has_child_ended = 1;
    maybe_stop_waiting();
    if (child < 0) {
        return EXIT_NOT_RUN;
    }
    return WIFEXITED(job.status) ? WEXITSTATUS(job.status) : EXIT_SIGNAL + WTERMSIG(job.status);
}

enum kvctl_exit kvctl_print_token(const struct kvctl_options *options, struct kvctl_kind kind,
                                  kv_token token)
{
    char text[KVCTL_TOKEN_BYTES_MAX];
    format_token_text(token, text);
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = json_object();
        json_object_set_new(json, "op", json_string(kind.name));
        json_object_set_new(json, "status", json_string("ok"));
        json_object_set_new(json, "token", json_string(text));
        kvctl_print_json(stdout, json);
    } else {
        printf("%s\n", text);
    }
    return kvctl_flush(options, KVCTL_EXIT_OK);
}

void kvctl_print_rows(const struct kvctl_options *options, struct kvctl_table *table, json_t *list)
{
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_table_clear(table);
        kvctl_print_json(stdout, list);
    } else {
        kvctl_table_print(table, stdout);
        json_decref(list);
    }
}

enum kvctl_exit kvctl_ask(const struct kvctl_options *options, const kv_op *op, const char *name,
                          void (*print)(const struct kvctl_options *options,
                                        const kv_result *result))
{
    kv_client *client = NULL;
    kv_result *result = NULL;
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code == KVCTL_EXIT_OK) {
        const kv_status status = kvctl_execute(client, op, &result);
        if (status == KV_OK) {
            print(options, result);
            if (kv_result_more(result)) {
                kvctl_note(options, "%s: showing only the first %u; raise --limit (at most %d)",
                           name, kv_result_count(result), KV_SCAN_ROWS_MAX);
            }
            code = kvctl_flush(options, KVCTL_EXIT_OK);
        } else {
            code = kvctl_fail_status(options, client, status, name);
        }
    }
    kv_result_free(result);
    kv_client_close(&client);
    return code;
}
