/* SPDX-License-Identifier: Apache-2.0 */
/* kv_fork: a child process makes an inherited client its own, when it first uses it.
 *
 * 1. A handler of pthread_atfork counts forks, so noticing one costs no system call.
 * 2. The child makes new connections. Closing its copies of the old ones tells nobody anything.
 * 3. At most one process continues a session, because two would give different writes the same id,
 *    and the second would be answered without being executed. Each use advances a counter in shared
 *    memory from the value that this process saw last. A process that finds it changed has lost
 *    the session, and the operations that were in flight. A use begins wherever control comes from
 *    the program: in each kv_try, and after each callback. So no id is given and nothing is sent
 *    between a fork and the next advance. If another thread forks during a use, the child's copy
 *    stays within that iteration for ever, and sends nothing.
 * 4. A child tries that if its parent has exited, or leaves operations in flight alone for a
 *    second; the parent of a daemon does either. Otherwise the child leaves both to the parent, and
 *    registers a session of its own.
 * 5. Locks, leases, watches and snapshots belong to no session or connection, so they go on. */
#ifndef CLIENT_LIB_KV_FORK_H
#define CLIENT_LIB_KV_FORK_H

#include <stdatomic.h>
#include <sys/types.h>

#include "client/lib/kv.h"

struct kv_fork {
    uint64_t connected_in;  /* The connections were made in the process with this kv_forks. */
    pid_t process;          /* That process has this id. */
    pid_t parent;           /* This process had the session, until rule 4 above decides; then 0. */
    _Atomic uint64_t *uses; /* This is the counter of rule 3 above. */
    uint64_t uses_seen;
    uint32_t depth;   /* This counts the calls of kv_try that are under way. */
    bool fd_is_known; /* The program has called kv_client_fd. */
    bool fd_is_stale; /* The last such call was before a fork. */
};

/* kv_forks returns a number that differs between a process and each of its ancestors. */
uint64_t kv_forks(void);

/* kv_fork_init returns false if there is no memory. kv_fork_close accepts a zeroed struct. */
bool kv_fork_init(struct kv_fork *fork);
void kv_fork_close(struct kv_fork *fork);

/* kv_fork_check runs in kv_try, before other work and after each callback. It may spend the client.
 * The session changes hands only between iterations; until then, nothing may be sent. */
void kv_fork_check(kv_client *client, bool is_between_iterations);

#endif
