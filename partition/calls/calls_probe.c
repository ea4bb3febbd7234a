/* SPDX-License-Identifier: Apache-2.0 */
/* calls_probe: see the header. */
#include "partition/calls/calls_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "multicast/file/file_facts.h"
#include "partition/calls/calls_modules.h"

/* The child writes its report to this descriptor. */
#define REPORT_FD 3
/* A killed child is gone at once, unless it waits for a dead disk. It then stays as a zombie. */
#define REAP_POLLS_MAX 100

/* After a package upgrade without /proc, the child may be of another version. */
#define REPORT_MAGIC UINT64_C(0x6b7670726f626531)

struct report {
    uint64_t magic;
    struct calls_probe_result result;
};
static_assert(sizeof(struct report) <= PIPE_BUF, "one write, which is never split");

/* ---- The child ---- */

void calls_probe_main(const char *path)
{
    static struct report report = {.magic = REPORT_MAGIC};
    struct file_error *text = &report.result.text;
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    /* If the node has ended before that, nobody reads the pipe. */
    struct pollfd reader = {.fd = REPORT_FD};
    if (poll(&reader, 1, 0) > 0) {
        _exit(EXIT_FAILURE);
    }
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    const kv_procedure *procedure = calls_modules_load(path, &report.result.needs, text);
    for (; procedure != NULL && procedure->name != NULL; procedure++) {
        const size_t used = strlen(text->text);
        snprintf(text->text + used, sizeof text->text - used, "%s%s", used == 0 ? "" : " ",
                 procedure->name);
    }
    (void)!write(REPORT_FD, &report, sizeof report);
    _exit(EXIT_SUCCESS);
}

/* ---- The parent ---- */

/* Return 0, or an error number. */
static int spawn(const char *path, int report_fd, pid_t *ret)
{
    char *const words[] = {"kvd", "member", CALLS_PROBE_OPTION, (char *)path, NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    posix_spawn_file_actions_init(&actions);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
    int failure = ENOMEM;
    if (posix_spawn_file_actions_adddup2(&actions, report_fd, REPORT_FD) == 0 &&
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDWR, 0) == 0 &&
        posix_spawn_file_actions_adddup2(&actions, STDIN_FILENO, STDOUT_FILENO) == 0 &&
        posix_spawn_file_actions_adddup2(&actions, STDIN_FILENO, STDERR_FILENO) == 0 &&
        posix_spawn_file_actions_addclosefrom_np(&actions, REPORT_FD + 1) == 0) {
        failure = posix_spawn(ret, file_own_program(), &actions, &attributes, words, environ);
    }
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return failure;
}

static enum status fail_to_start(struct file_error *error, int number)
{
    return file_fail(error, STATUS_IO,
                     "kvd cannot start the process that tests it: %s; check its limits on "
                     "processes, memory and open files",
                     strerror(number));
}

enum status calls_probe_start(struct calls_probe *probe, const char *path, uint32_t seconds,
                              struct file_error *error)
{
    int ends[2];
    pid_t child = 0;
    KV_ASSERT(probe->child == 0);
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) {
        return fail_to_start(error, errno);
    }
    const int failure = spawn(path, ends[1], &child);
    close(ends[1]);
    if (failure != 0) {
        close(ends[0]);
        return fail_to_start(error, failure);
    }
    *probe = (struct calls_probe){.child = child, .report_fd = ends[0], .seconds = seconds};
    return STATUS_OK;
}

void calls_probe_stop(struct calls_probe *probe)
{
    siginfo_t end = {0};
    if (probe->child == 0) {
        return;
    }
    /* If SIGCHLD is ignored, a child that has ended is gone, and its id may be another's. */
    if (waitid(P_PID, (id_t)probe->child, &end, WEXITED | WNOHANG | WNOWAIT) == 0) {
        (void)kill(-probe->child, SIGKILL);
        (void)kill(probe->child, SIGKILL); /* The child may have left its group. */
    }
    for (uint32_t i = 0; i < REAP_POLLS_MAX && waitpid(probe->child, NULL, WNOHANG) == 0; i++) {
        (void)poll(NULL, 0, CALLS_PROBE_POLL_MS);
    }
    close(probe->report_fd);
    *probe = (struct calls_probe){0};
}

static void explain_end(const siginfo_t *end, struct file_error *ret)
{
    const bool has_exited = end->si_code == CLD_EXITED;
    (void)file_fail(ret, STATUS_INVALID,
                    "loading it ends the process (%s %d); build it without a sanitizer, and check "
                    "its constructors and those of its libraries",
                    has_exited ? "exit status" : "signal", end->si_status);
}

bool calls_probe_poll(struct calls_probe *probe, struct calls_probe_result *ret)
{
    siginfo_t end = {.si_code = CLD_EXITED};
    struct report report;
    KV_ASSERT(probe->child != 0);
    /* The child is not reaped yet, so that its id still names its group. */
    const bool has_ended =
        waitid(P_PID, (id_t)probe->child, &end, WEXITED | WNOHANG | WNOWAIT) != 0 ||
        end.si_pid != 0;
    if (!has_ended && ++probe->polls <= probe->seconds * (1000 / CALLS_PROBE_POLL_MS)) {
        return false;
    }
    *ret = (struct calls_probe_result){0};
    if (read(probe->report_fd, &report, sizeof report) == (ssize_t)sizeof report &&
        report.magic == REPORT_MAGIC) {
        *ret = report.result;
        ret->text.text[sizeof ret->text.text - 1] = '\0';
    } else if (has_ended) {
        explain_end(&end, &ret->text);
    } else {
        (void)file_fail(&ret->text, STATUS_INVALID,
                        "loading it takes more than %u s; check its constructors and those of its "
                        "libraries",
                        probe->seconds);
    }
    calls_probe_stop(probe);
    return true;
}

struct calls_probe_result calls_probe_run(const char *path, uint32_t seconds)
{
    struct calls_probe probe = {0};
    struct calls_probe_result result = {0};
    if (calls_probe_start(&probe, path, seconds, &result.text) != STATUS_OK) {
        return result;
    }
    while (!calls_probe_poll(&probe, &result)) {
        (void)poll(NULL, 0, CALLS_PROBE_POLL_MS);
    }
    return result;
}
