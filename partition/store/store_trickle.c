/* SPDX-License-Identifier: Apache-2.0 */
/* store_trickle: see the header. */
#include "partition/store/store_trickle.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>

#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/file/file.h"

/* The thread goes on so long behind a portion, which makes the next one about 256 KiB; and so long
 * when it had written nothing. */
#define WRITING_NS   100000
#define COMPUTING_NS 1000000
/* No disk takes a portion in less. */
#define PORTION_NS_MIN 40000

#ifndef sigev_notify_thread_id /* glibc before 2.41 */
#define sigev_notify_thread_id _sigev_un._tid
#endif

static thread_local struct {
    atomic_bool on;
    int fd; /* opened separately: each open file learns of a failed write once, and LMDB must too */
    timer_t timer;
} trickle;

static void wind(long ns)
{
    (void)timer_settime(trickle.timer, 0, &(struct itimerspec){.it_value.tv_nsec = ns}, NULL);
}

static void on_timer(int number)
{
    const int error = errno;
    (void)number;
    if (atomic_load(&trickle.on)) {
        const int64_t began_ns = (int64_t)kv_monotonic_ns();
        (void)sync_file_range(trickle.fd, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
        wind((int64_t)kv_monotonic_ns() - began_ns < PORTION_NS_MIN ? COMPUTING_NS : WRITING_NS);
    }
    errno = error;
}

void store_trickle_begin(const char *directory)
{
    const struct sigaction action = {.sa_handler = on_timer, .sa_flags = SA_RESTART};
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGRTMIN};
    sigset_t signals;
    struct file_path path;
    if (atomic_load(&trickle.on) ||
        file_path_join(&path, directory, "data.mdb", NULL) != STATUS_OK) {
        return;
    }
    event.sigev_notify_thread_id = gettid();
    trickle.fd = open(path.text, O_RDONLY | O_CLOEXEC);
    if (trickle.fd < 0) {
        return;
    }
    if (sigaction(SIGRTMIN, &action, NULL) != 0 ||
        timer_create(CLOCK_MONOTONIC, &event, &trickle.timer) != 0) {
        (void)close(trickle.fd);
        return;
    }
    sigemptyset(&signals);
    sigaddset(&signals, SIGRTMIN);
    (void)pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
    atomic_store(&trickle.on, true);
    wind(COMPUTING_NS);
}

void store_trickle_end(void)
{
    if (atomic_exchange(&trickle.on, false)) {
        (void)timer_delete(trickle.timer);
        (void)close(trickle.fd);
    }
}
