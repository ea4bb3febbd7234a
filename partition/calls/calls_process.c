/* SPDX-License-Identifier: Apache-2.0 */
/* calls_process: see the header. */
#include "partition/calls/calls_process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/file/file_facts.h"
#include "multicast/file/resources.h"
#include "partition/calls/calls_run.h"
#include "partition/calls/lua/lua_frame.h"

/* A process limits its own CPU time. This limit is for one that is stopped, starved or broken. */
#define CALL_NS UINT64_C(20000000000)
/* A wait for a process looks this often whether its batch is cancelled. */
#define SLICE_US 50000
/* A longer time between two looks means that the node was paused, or has waited for its disk. */
#define STEP_NS_MAX UINT64_C(200000000)
/* Starting a process takes a few milliseconds, so it is kept through a short pause. */
#define IDLE_NS UINT64_C(10000000000)
/* An idle process keeps buffers of at most this size at the node. */
#define KEPT_BYTES ((size_t)256 * 1024)
/* The earlier calls of a batch leave about this much (LP13). */
#define BATCH_BYTES ((size_t)2 * 1024 * 1024)
#define READ_BYTES  ((size_t)16 * 1024)

/* [LP12] The processes get this part of a memory limit, but there is always one. They take half of
 * the threads at most, so that C procedures never wait for them. */
#define MEMORY_SHARE 8
#define THREAD_SHARE 2
/* With a full write buffer, a node leaves a quarter of this limit free, which is one process. */
#define MEMORY_MIB_MIN 512

uint64_t calls_processes_bytes(uint32_t count)
{
    const uint64_t at_node =
        CALLS_MEMORY_BYTES_MAX + LUA_REPLY_BYTES_MAX + LUA_REQUEST_BYTES_MAX + BATCH_BYTES;
    return count * (LUA_PROCESS_BYTES + at_node);
}

uint32_t calls_processes_max(uint32_t threads, uint64_t memory_bytes)
{
    const uint64_t fitting =
        memory_bytes == 0 ? UINT32_MAX : memory_bytes / MEMORY_SHARE / calls_processes_bytes(1);
    return (uint32_t)MAX(1, MIN(threads / THREAD_SHARE, fitting));
}

/* ---- One process ---- */

/* The environment may hold secrets, so a process gets only what it needs to start. */
static char *library_path(void)
{
    static const char prefix[] = "LD_LIBRARY_PATH=";
    char **variable = environ;
    while (*variable != NULL && strncmp(*variable, prefix, sizeof prefix - 1) != 0) {
        variable++;
    }
    return *variable;
}

/* Return 0, or an error number. Signals are blocked, because a terminal or a service manager sends
 * them to all processes, and the node still needs this one while it stops. */
static int spawn(int fd, pid_t *ret)
{
    char *const words[] = {"kvd", LUA_PROCESS_OPTION, NULL};
    char *const variables[] = {library_path(), NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t all;
    sigfillset(&all);
    posix_spawn_file_actions_init(&actions);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &all);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    int failure = ENOMEM;
    if (posix_spawn_file_actions_adddup2(&actions, fd, STDIN_FILENO) == 0 &&
        posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0) == 0 &&
        posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO) == 0 &&
        posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1) == 0) {
        failure = posix_spawn(ret, file_own_program(), &actions, &attributes, words, variables);
    }
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return failure;
}

static struct calls_process *fail_to_start(struct file_error *why, int number)
{
    (void)file_fail(why, STATUS_IO,
                    "kvd cannot start a process for Lua: %s; check its limits on processes, memory "
                    "and open files",
                    strerror(number));
    return NULL;
}

static struct calls_process *start(struct file_error *why)
{
    const unsigned long long limit_mib = resources_memory_bytes() >> 20;
    const struct timeval slice = {.tv_usec = SLICE_US};
    int ends[2];
    pid_t pid = 0;
    if (limit_mib != 0 && limit_mib < MEMORY_MIB_MIN) {
        (void)file_fail(why, STATUS_FULL,
                        "its memory limit of %llu MiB has no room for a Lua process; give the node "
                        "at least %d MiB",
                        limit_mib, MEMORY_MIB_MIN);
        return NULL;
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return fail_to_start(why, errno);
    }
    const bool has_timeouts =
        setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &slice, sizeof slice) == 0 &&
        setsockopt(ends[0], SOL_SOCKET, SO_SNDTIMEO, &slice, sizeof slice) == 0;
    const int failure = has_timeouts ? spawn(ends[1], &pid) : errno;
    close(ends[1]);
    if (failure != 0) {
        close(ends[0]);
        return fail_to_start(why, failure);
    }
    struct calls_process *process = kv_alloc(sizeof *process);
    *process = (struct calls_process){.pid = pid, .fd = ends[0]};
    return process;
}

void calls_process_stop(struct calls_process *process)
{
    /* If SIGCHLD is ignored, a child that has ended is gone, and its id may be another's. */
    if (waitpid(process->pid, NULL, WNOHANG) == 0) {
        (void)kill(process->pid, SIGKILL);
        (void)TEMP_FAILURE_RETRY(waitpid(process->pid, NULL, 0));
    }
    close(process->fd);
    kv_buffer_close(&process->in);
    kv_buffer_close(&process->out);
    kv_free(process);
}

/* Judge the result of a send or a receive, and count the time since the last one. */
static enum calls_exchange judge(ssize_t done, struct calls_patience *patience)
{
    if (done == 0 || (done < 0 && errno != EINTR && errno != EAGAIN)) {
        return CALLS_EXCHANGE_BROKEN;
    }
    const uint64_t now_ns = kv_monotonic_ns();
    patience->spent_ns += MIN(now_ns - patience->seen_ns, STEP_NS_MAX);
    patience->seen_ns = now_ns;
    if (patience->cancelled != NULL && *patience->cancelled) {
        return CALLS_EXCHANGE_CANCELLED;
    }
    return patience->spent_ns > CALL_NS ? CALLS_EXCHANGE_LATE : CALLS_EXCHANGE_OK;
}

enum calls_exchange calls_process_exchange(struct calls_process *process,
                                           struct calls_patience *patience, kv_slice *ret)
{
    struct kv_buffer *in = &process->in;
    struct kv_buffer *out = &process->out;
    enum calls_exchange result = CALLS_EXCHANGE_OK;
    lua_message_seal(out);
    for (size_t sent = 0; sent < out->size && result == CALLS_EXCHANGE_OK;) {
        const ssize_t done = send(process->fd, out->data + sent, out->size - sent, MSG_NOSIGNAL);
        result = done < 0 && errno == EPIPE ? CALLS_EXCHANGE_GONE : judge(done, patience);
        sent += (size_t)MAX(done, 0);
    }
    lua_message_begin(out);
    kv_buffer_clear(in);
    while (result == CALLS_EXCHANGE_OK) {
        const size_t size = lua_message_size(kv_buffer_slice(in), LUA_REQUEST_BYTES_MAX);
        if (size == 0) {
            return CALLS_EXCHANGE_BROKEN;
        }
        if (size == in->size) {
            *ret = lua_message_frames(in);
            break;
        }
        kv_buffer_reserve(in, MAX(size, READ_BYTES) - in->size);
        const ssize_t done = recv(process->fd, in->data + in->size, in->capacity - in->size, 0);
        result = judge(done, patience);
        in->size += (size_t)MAX(done, 0);
    }
    return result;
}

/* ---- The idle ones ---- */

void calls_processes_init(struct calls_processes *processes)
{
    *processes = (struct calls_processes){.mutex = PTHREAD_MUTEX_INITIALIZER};
}

void calls_processes_close(struct calls_processes *processes)
{
    calls_processes_tick(processes, UINT64_MAX);
    pthread_mutex_destroy(&processes->mutex);
}

void calls_processes_tick(struct calls_processes *processes, uint64_t now_ns)
{
    pthread_mutex_lock(&processes->mutex);
    struct calls_process **link = &processes->idle;
    while (*link != NULL && (*link)->idle_since_ns + IDLE_NS > now_ns) {
        link = &(*link)->next;
    }
    struct calls_process *old = *link;
    *link = NULL;
    pthread_mutex_unlock(&processes->mutex);
    while (old != NULL) {
        struct calls_process *next = old->next;
        calls_process_stop(old);
        old = next;
    }
}

struct calls_process *calls_process_take(struct calls_processes *processes, struct file_error *why)
{
    pthread_mutex_lock(&processes->mutex);
    struct calls_process *process = processes->idle;
    processes->idle = process == NULL ? NULL : process->next;
    pthread_mutex_unlock(&processes->mutex);
    if (process == NULL) {
        process = start(why);
    }
    if (process != NULL) {
        lua_message_begin(&process->out);
    }
    return process;
}

void calls_process_give_back(struct calls_processes *processes, struct calls_process *process)
{
    if (process->in.capacity + process->out.capacity > KEPT_BYTES) {
        kv_buffer_close(&process->in);
        kv_buffer_close(&process->out);
    }
    process->idle_since_ns = kv_monotonic_ns();
    pthread_mutex_lock(&processes->mutex);
    process->next = processes->idle;
    processes->idle = process;
    pthread_mutex_unlock(&processes->mutex);
}
