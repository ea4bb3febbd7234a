/* SPDX-License-Identifier: Apache-2.0 */
/* slow_cores: a preloaded library with which one machine imitates many (docs/bench/scaling.md).
 *
 * It slows the clocks and timeouts of a process. In a node, the event loop also sleeps in
 * proportion to the CPU time that it has used. Timers, load and speed then agree as they would on
 * a core of the node's own. Each I/O thread (pump.h) has another such core. Other threads and
 * clients pay nothing. A gateway can be slowed like a node.
 *
 * slow_cores.py steers all processes through the file $KV_SLOW_FILE, and gives each node its id in
 * $KV_SLOW_NODE. Only the calls that kvd, kvgate and libkv use on the default transport are
 * covered. */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_SECOND     INT64_C(1000000000)
#define NODES_MAX         255
#define THREAD_NAME_BYTES 16
#define ARGUMENTS_MAX     6 /* A system call has at most this many. */

/* A node pays only for this much CPU time or more, because each sleep cools its caches. */
#define DEBT_NS_MIN 100000

#define EXPORTED    __attribute__((visibility("default")))

/* Declares `next`, the function of the C library that `name` hides. */
#define DECLARE_NEXT(name)                                                                         \
    static typeof(name) *next;                                                                     \
    if (next == NULL) {                                                                            \
        *(void **)&next = dlsym(RTLD_NEXT, #name);                                                 \
    }

/* The layout of $KV_SLOW_FILE. The factors are set once, before `since_ns`. */
struct control {
    int64_t since_ns;     /* the real monotonic time at which the slowdown begins; 0: never */
    int64_t clock_factor; /* real seconds for an imitated second */
    int64_t cpu_factor;   /* real seconds for a second of an event loop's CPU time */
    int64_t used_ns[NODES_MAX + 1]; /* by node: the CPU time that it has paid for */
};

static struct control unsteered;
static volatile struct control *control = &unsteered;

static bool is_node;

static thread_local struct {
    bool is_known, is_slow;
    volatile int64_t *used_ns; /* This is set only in a node's event loop. */
    int64_t paid_cpu_ns;
    int64_t busy_until_ns; /* the real time at which the imitated core has done its work */
} core __attribute__((tls_model("initial-exec")));

__attribute__((constructor)) static void open_control(void)
{
    const char *path = getenv("KV_SLOW_FILE");
    const char *node = getenv("KV_SLOW_NODE");
    const unsigned long id = node == NULL ? 0 : strtoul(node, NULL, 10);
    const int fd = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
    void *mapped = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED || id > NODES_MAX) {
        abort(); /* A process at full speed would falsify the figures. */
    }
    close(fd);
    control = mapped;
    is_node = core.is_slow = id != 0;
    core.is_known = true;
    core.used_ns = &control->used_ns[id];
}

/* An I/O thread has its name long before the slowdown begins. */
static bool is_slow(void)
{
    char name[THREAD_NAME_BYTES] = "";
    if (control->since_ns != 0 && !core.is_known) {
        core.is_known = true;
        core.is_slow = is_node && prctl(PR_GET_NAME, name) == 0 && strcmp(name, "kv-io") == 0;
    }
    return control->since_ns != 0 && core.is_slow;
}

static int64_t ns_of(const struct timespec *time)
{
    return time->tv_sec * NS_PER_SECOND + time->tv_nsec;
}

static struct timespec timespec_of(int64_t ns)
{
    return (struct timespec){ns / NS_PER_SECOND, ns % NS_PER_SECOND};
}

static int64_t real_ns(clockid_t clock)
{
    DECLARE_NEXT(clock_gettime)
    struct timespec time = {0};
    next(clock, &time);
    return ns_of(&time);
}

static int64_t clock_factor(void)
{
    return control->since_ns == 0 ? 1 : control->clock_factor;
}

/* Sleeps until the imitated core has done the work that the real one has. */
static void pay(void)
{
    if (!is_slow()) {
        return;
    }
    const int64_t cpu_ns = real_ns(CLOCK_THREAD_CPUTIME_ID);
    const int64_t now_ns = real_ns(CLOCK_MONOTONIC);
    if (core.paid_cpu_ns == 0) {
        core.paid_cpu_ns = cpu_ns;
        core.busy_until_ns = now_ns;
    }
    if (core.used_ns != NULL) {
        *core.used_ns += cpu_ns - core.paid_cpu_ns;
    }
    core.busy_until_ns += (cpu_ns - core.paid_cpu_ns) * control->cpu_factor;
    core.paid_cpu_ns = cpu_ns;
    if (core.busy_until_ns > now_ns + DEBT_NS_MIN * control->cpu_factor) {
        const struct timespec until = timespec_of(core.busy_until_ns);
        clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
        core.paid_cpu_ns = real_ns(CLOCK_THREAD_CPUTIME_ID);
    }
}

/* A core cannot save up its idle time. It does make up for waiting for a real CPU. */
static void note_idle(int64_t since_ns)
{
    const int64_t now_ns = real_ns(CLOCK_MONOTONIC);
    if (is_slow() && core.busy_until_ns < now_ns) {
        core.busy_until_ns = MIN(now_ns, core.busy_until_ns + now_ns - since_ns);
    }
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): glibc's names are reserved. */

EXPORTED int clock_gettime(clockid_t clock, struct timespec *ret)
{
    int64_t ns = real_ns(clock);
    if (control->since_ns != 0 &&
        (clock == CLOCK_MONOTONIC || clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME)) {
        const int64_t now_ns = clock == CLOCK_MONOTONIC ? ns : real_ns(CLOCK_MONOTONIC);
        const int64_t slowed_ns = MAX(now_ns - control->since_ns, 0);
        ns -= slowed_ns - slowed_ns / control->clock_factor;
    }
    *ret = timespec_of(ns);
    return 0;
}

/* A frame must not leave before the work that made it is done. */
EXPORTED ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    DECLARE_NEXT(sendmsg)
    pay();
    return next(fd, message, flags);
}

EXPORTED ssize_t send(int fd, const void *bytes, size_t size, int flags)
{
    DECLARE_NEXT(send)
    pay();
    return next(fd, bytes, size, flags);
}

/* Nor may another thread begin with it. */
EXPORTED int eventfd_write(int fd, eventfd_t value)
{
    DECLARE_NEXT(eventfd_write)
    pay();
    return next(fd, value);
}

/* The event loops wait in epoll_pwait2, which they call by its number. */
EXPORTED long syscall(long number, ...)
{
    DECLARE_NEXT(syscall)
    void *words[ARGUMENTS_MAX];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < ARGUMENTS_MAX; i++) {
        words[i] = va_arg(list, void *);
    }
    va_end(list);
    if (number != SYS_epoll_pwait2 || words[3] == NULL) {
        return next(number, words[0], words[1], words[2], words[3], words[4], words[5]);
    }
    const int64_t until_ns = real_ns(CLOCK_MONOTONIC) + ns_of(words[3]) * clock_factor();
    pay();
    const int64_t since_ns = real_ns(CLOCK_MONOTONIC);
    const struct timespec left = timespec_of(MAX(until_ns - since_ns, 0));
    const long result = next(number, words[0], words[1], words[2], &left, words[4], words[5]);
    note_idle(since_ns);
    return result;
}

EXPORTED int epoll_wait(int fd, struct epoll_event *events, int count_max, int timeout_ms)
{
    DECLARE_NEXT(epoll_wait)
    pay();
    if (timeout_ms == 0) {
        return next(fd, events, count_max, 0);
    }
    const int64_t since_ns = real_ns(CLOCK_MONOTONIC);
    const int result = next(fd, events, count_max, (int)MIN(timeout_ms * clock_factor(), INT_MAX));
    note_idle(since_ns);
    return result;
}

EXPORTED int nanosleep(const struct timespec *duration, struct timespec *left)
{
    DECLARE_NEXT(nanosleep)
    const struct timespec longer = timespec_of(ns_of(duration) * clock_factor());
    const int64_t since_ns = real_ns(CLOCK_MONOTONIC);
    const int result = next(&longer, left);
    note_idle(since_ns);
    return result;
}

EXPORTED int timerfd_settime(int fd, int flags, const struct itimerspec *wanted,
                             struct itimerspec *old)
{
    DECLARE_NEXT(timerfd_settime)
    struct itimerspec later = *wanted;
    const int64_t slowed_ns = ns_of(&wanted->it_value) - control->since_ns;
    if ((flags & TFD_TIMER_ABSTIME) != 0 && slowed_ns > 0) {
        later.it_value = timespec_of(control->since_ns + slowed_ns * clock_factor());
    }
    return next(fd, flags, &later, old);
}

/* Return the real time at which a slowed clock reaches `wanted`. Without this, a thread that waits
 * for a deadline would find it passed, and spin. */
static struct timespec real_deadline(clockid_t clock, const struct timespec *wanted)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return timespec_of(real_ns(clock) + MAX(ns_of(wanted) - ns_of(&now), 0) * clock_factor());
}

EXPORTED int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                                    clockid_t clock, const struct timespec *wanted)
{
    DECLARE_NEXT(pthread_cond_clockwait)
    const struct timespec until = real_deadline(clock, wanted);
    return next(condition, mutex, clock, &until);
}

/* The programs give their conditions the monotonic clock. */
EXPORTED int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                                    const struct timespec *wanted)
{
    return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, wanted);
}

/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
