/* SPDX-License-Identifier: Apache-2.0 */
/* kv_fork: see the header. */
#include "client/lib/kv_fork.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "client/core/client_closing.h"
#include "client/lib/kv_internal.h"

/* A child with operations in flight leaves its parent this long to go on with them. It looks at
 * the counter at the shorter interval. */
#define PARENT_WAIT_US 1000000
#define PARENT_LOOK_MS 2

/* Only a child changes this, while it has a single thread. */
static uint64_t forks;
static bool counts_forks;

static void on_fork(void)
{
    forks++;
}

static void count_forks(void)
{
    counts_forks = pthread_atfork(NULL, NULL, on_fork) == 0;
}

uint64_t kv_forks(void)
{
    return forks;
}

void kv_fork_close(struct kv_fork *fork)
{
    if (fork->uses != NULL) {
        (void)munmap((void *)fork->uses, sizeof *fork->uses);
        fork->uses = NULL;
    }
}

bool kv_fork_init(struct kv_fork *fork)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, count_forks);
    void *shared =
        mmap(NULL, sizeof *fork->uses, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    fork->uses = shared == MAP_FAILED ? NULL : shared;
    fork->uses_seen = 0;
    fork->connected_in = forks;
    fork->process = getpid();
    return fork->uses != NULL && counts_forks;
}

/* [kv_fork.h, rule 3] False means that another process has used the client since this one did. */
static bool claim_session(struct kv_fork *fork)
{
    uint64_t seen = fork->uses_seen;
    const bool claimed = atomic_compare_exchange_strong(fork->uses, &seen, seen + 1);
    fork->uses_seen += claimed;
    return claimed;
}

static void reconnect(kv_client *client)
{
    struct kv_fork *fork = &client->fork;
    if (!net_client_reopen(client->net)) {
        kv_begin_call(client);
        kv_set_error(client, "cannot make connections after fork: %s; open a new client",
                     strerror(errno));
        client->spent = true;
        return;
    }
    fork->parent = fork->parent != 0 ? fork->parent : fork->process;
    fork->process = getpid();
    fork->connected_in = forks;
    fork->fd_is_stale = fork->fd_is_known;
}

/* [kv_fork.h, rule 4] True means that the child may try to claim the session. A pidfd also tells of
 * a parent that nobody has reaped. Without one, as before Linux 5.3, the parent counts as
 * running. */
static bool await_parent(const kv_client *client)
{
    const struct kv_fork *fork = &client->fork;
    const bool waits = client->flying > kv_locks_renewals(client);
    const uint64_t until_us = kv_now_us() + (waits ? PARENT_WAIT_US : 0);
    struct pollfd parent = {.fd = (int)syscall(SYS_pidfd_open, fork->parent, 0), .events = POLLIN};
    if (parent.fd < 0 && errno == ESRCH) {
        return true;
    }
    bool has_exited = false;
    do {
        has_exited = poll(&parent, 1, waits ? PARENT_LOOK_MS : 0) > 0;
    } while (!has_exited && *fork->uses == fork->uses_seen && kv_now_us() < until_us &&
             !kv_is_interrupted(client));
    if (parent.fd >= 0) {
        (void)close(parent.fd);
    }
    return has_exited || (waits && kv_now_us() >= until_us);
}

static void leave_session(kv_client *client)
{
    kv_bundles_leave_to_parent(client);
    kv_sequence_leave_to_parent(client->sequence);
    client_leave_to_parent(client->core, kv_random());
    kv_sealed_leave_to_parent(client);
    memset(client->dirty, 0, sizeof client->dirty);
    client->dirty_count = 0;
}

void kv_fork_check(kv_client *client, bool is_between_iterations)
{
    struct kv_fork *fork = &client->fork;
    /* The claim is made within an iteration too, because a callback may have forked. It fails if a
     * child has taken the session, or in a child that was made by a bare system call. */
    if (fork->connected_in != forks || (fork->parent == 0 && !claim_session(fork))) {
        reconnect(client);
    }
    if (fork->parent == 0 || !is_between_iterations || client->spent) {
        return;
    }
    if (!await_parent(client) || !claim_session(fork)) {
        leave_session(client);
    }
    fork->parent = 0;
    kv_fork_close(fork);
    if (!kv_fork_init(fork)) {
        kv_spend(client);
    }
}
