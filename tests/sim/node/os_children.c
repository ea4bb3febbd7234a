/* SPDX-License-Identifier: Apache-2.0 */
/* os_children: see the header. */
#include "tests/sim/node/os_children.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "partition/calls/lua/lua_frame.h"
#include "tests/sim/node/os.h"

#define CHILDREN_MAX 128

/* A receive times out after this virtual time, as the node has asked. */
#define TIMEOUT_US (50 * OS_MS)

/* A child that is silent for so many real seconds waits for the node, which waits for it. */
#define SILENCE_SECONDS 60

/* The child's timer ticks at one in so many turns. That is too seldom for a call's time limit. */
#define TICK_EVERY 16

struct os_children os_children = {.turn_us_max = OS_MS};

static struct os_child {
    bool is_open;
    pid_t pid;
    int ends[2]; /* real descriptors: the node's, and the child's until it has started */
    uint64_t turns;
    struct kv_buffer message; /* from the child */
    size_t taken;
    uint64_t due_us;
} children[CHILDREN_MAX];

static struct os_child *starting;

/* The C library is the real one between these two. */
static struct os_process *leave_simulation(void)
{
    struct os_process *self = os.self;
    os.self = NULL;
    return self;
}

static void enter_simulation(struct os_process *self)
{
    os.self = self;
}

/* The node may have waited for the child already. Otherwise it ends when its socket does. */
static void on_close(void *context)
{
    struct os_child *child = context;
    struct os_process *self = leave_simulation();
    close(child->ends[0]);
    (void)waitpid(child->pid, NULL, 0);
    enter_simulation(self);
    kv_buffer_close(&child->message);
    child->is_open = false;
}

static void on_close_of_other_end(void *unused)
{
    (void)unused;
}

OS_WRAP(socketpair, int, (int family, int type, int protocol, int ret[2]),
        (family, type, protocol, ret))
{
    const struct timeval silence = {.tv_sec = SILENCE_SECONDS};
    for (starting = children; starting->is_open; starting++) {
        KV_ASSERT(starting + 1 < children + CHILDREN_MAX);
    }
    *starting = (struct os_child){.is_open = true};
    struct os_process *self = leave_simulation();
    const bool is_made =
        socketpair(family, type, protocol, starting->ends) == 0 &&
        setsockopt(starting->ends[0], SOL_SOCKET, SO_RCVTIMEO, &silence, sizeof silence) == 0;
    enter_simulation(self);
    KV_ASSERT(is_made);
    ret[0] = os_open_object(starting, on_close);
    ret[1] = os_open_object(NULL, on_close_of_other_end);
    return 0;
}

OS_WRAP(posix_spawn_file_actions_adddup2, int,
        (posix_spawn_file_actions_t * actions, int fd, int target), (actions, fd, target))
{
    return __real_posix_spawn_file_actions_adddup2(
        actions, target == STDIN_FILENO ? starting->ends[1] : fd, target);
}

/* kvsim-lua lies beside the simulator. It gets the real environment, for a sanitizer's options. */
OS_WRAP(posix_spawn, int,
        (pid_t * ret, const char *path, const posix_spawn_file_actions_t *actions,
         const posix_spawnattr_t *attributes, char *const words[], char *const variables[]),
        (ret, path, actions, attributes, words, variables))
{
    char own[PATH_MAX], sibling[PATH_MAX + sizeof "/kvsim-lua"];
    (void)path, (void)variables;
    struct os_process *self = leave_simulation();
    const bool knows_itself = realpath("/proc/self/exe", own) != NULL;
    KV_ASSERT(knows_itself);
    (void)snprintf(sibling, sizeof sibling, "%s/kvsim-lua", dirname(own));
    const int failure = posix_spawn(&starting->pid, sibling, actions, attributes, words, environ);
    close(starting->ends[1]);
    enter_simulation(self);
    if (failure != 0) {
        os_fail("simulator", "%s does not start: %s; build it", sibling, strerror(failure));
    }
    os_count(COUNT_LUA_PROCESSES);
    *ret = starting->pid;
    return 0;
}

struct os_child *os_child_of(int fd)
{
    const uintptr_t offset = (uintptr_t)os_object_of(fd) - (uintptr_t)children;
    return offset < sizeof children ? os_object_of(fd) : NULL;
}

/* The child meets a tick before it reads the message, wherever it is now. */
ssize_t os_child_send(struct os_child *child, const void *data, size_t size)
{
    struct os_process *self = leave_simulation();
    if (++child->turns % TICK_EVERY == 0) {
        (void)kill(child->pid, SIGPROF);
    }
    const ssize_t done = send(child->ends[0], data, size, MSG_NOSIGNAL);
    enter_simulation(self);
    return done;
}

/* The message stays empty if the child has ended. */
static void take_turn(struct os_child *child)
{
    struct kv_buffer *message = &child->message;
    struct os_process *self = leave_simulation();
    ssize_t done = 1;
    kv_buffer_clear(message);
    for (size_t size;
         done > 0 && (size = lua_message_size(kv_buffer_slice(message), LUA_REQUEST_BYTES_MAX)) >
                         message->size;) {
        kv_buffer_reserve(message, size - message->size);
        done = recv(child->ends[0], message->data + message->size, size - message->size, 0);
        message->size = done > 0 ? message->size + (size_t)done : 0;
    }
    enter_simulation(self);
    if (done < 0 && errno == EAGAIN) {
        os_fail("programs", "a node and its Lua process wait for each other");
    }
    child->taken = 0;
    child->due_us = os.now + os_spread_from(&os.prng, 1, os_children.turn_us_max);
}

ssize_t os_child_receive(struct os_child *child, void *ret, size_t size)
{
    if (child->taken == child->message.size) {
        take_turn(child);
    }
    if (os.now < child->due_us) {
        os_sleep(MIN(child->due_us - os.now, TIMEOUT_US));
    }
    if (os.now < child->due_us) {
        errno = EAGAIN;
        return -1;
    }
    size = MIN(size, child->message.size - child->taken);
    if (size > 0) {
        size = os_jitter_one_in(4) ? os_jitter(1, size) : size;
        memcpy(ret, child->message.data + child->taken, size);
        child->taken += size;
    }
    return (ssize_t)size;
}

/* A child's id is its own until the node has waited for it, and the node then closes it at once. */
void os_children_kill(void)
{
    for (struct os_child *child = children; child < children + CHILDREN_MAX; child++) {
        siginfo_t end;
        if (child->is_open) {
            (void)kill(child->pid, SIGKILL);
            (void)waitid(P_PID, (id_t)child->pid, &end, WEXITED | WNOWAIT);
            os_children.kills++;
        }
    }
}

void os_children_end(void)
{
    os_children_kill();
    for (struct os_child *child = children; child < children + CHILDREN_MAX; child++) {
        if (child->is_open) {
            (void)waitpid(child->pid, NULL, 0);
        }
    }
}
