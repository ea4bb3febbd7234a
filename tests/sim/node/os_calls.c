/* SPDX-License-Identifier: Apache-2.0 */
/* os_calls: what the C library does for a simulated process, except for files: threads, clocks,
 * randomness, the environment, signals and exit. */
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "multicast/file/resources.h"
#include "tests/sim/node/os.h"

#define CORES 4

/* A thread is preempted at one in so many mutexes, for up to this time. */
#define PREEMPT_ONE_IN 64
#define PREEMPT_US_MAX 300

/* ---- Threads ---- */

static_assert(sizeof(pthread_t) == sizeof(struct os_fiber *), "a thread is named by its fiber");

OS_WRAP(pthread_create, int,
        (pthread_t * ret, const pthread_attr_t *attributes, void *(*run)(void *), void *context),
        (ret, attributes, run, context))
{
    const struct os_fiber *fiber = os_thread(run, context);
    (void)attributes;
    memcpy(ret, &fiber, sizeof *ret);
    return 0;
}

OS_WRAP(pthread_join, int, (pthread_t thread, void **ret), (thread, ret))
{
    struct os_fiber *fiber = NULL;
    KV_ASSERT(ret == NULL);
    memcpy(&fiber, &thread, sizeof thread);
    os_thread_join(fiber);
    return 0;
}

struct job {
    void (*work)(void *context);
    void *context;
};

static void *run_job(void *context)
{
    const struct job job = *(struct job *)context;
    kv_free(context);
    job.work(job.context);
    return NULL;
}

/* The real pool is global, and would hand a job to a thread of another process. */
OS_WRAP(turns_pool_run, void, (void (*work)(void *), void *context), (work, context))
{
    struct job *job = kv_alloc(sizeof *job);
    *job = (struct job){work, context};
    (void)os_thread(run_job, job);
}

OS_WRAP(resources_memory_bytes, uint64_t, (void), ())
{
    return 0;
}

OS_WRAP(resources_cores, uint32_t, (void), ())
{
    return CORES;
}

OS_WRAP(resources_times, struct resources_times, (void), ())
{
    return (struct resources_times){0};
}

/* A mutex is its first two bytes: whether it is held, and whether somebody waits for it. */
enum { HELD, WANTED };

OS_WRAP(pthread_mutex_trylock, int, (pthread_mutex_t * mutex), (mutex))
{
    uint8_t *state = (uint8_t *)mutex;
    const bool held = state[HELD];
    state[HELD] = true;
    return held ? EBUSY : 0;
}

OS_WRAP(pthread_mutex_lock, int, (pthread_mutex_t * mutex), (mutex))
{
    if (!OS_METERED && os_jitter_one_in(PREEMPT_ONE_IN)) {
        os_sleep(os_jitter(1, PREEMPT_US_MAX));
    }
    while (pthread_mutex_trylock(mutex) != 0) {
        ((uint8_t *)mutex)[WANTED] = true;
        (void)os_wait(mutex, OS_NEVER);
    }
    return 0;
}

OS_WRAP(pthread_mutex_unlock, int, (pthread_mutex_t * mutex), (mutex))
{
    uint8_t *state = (uint8_t *)mutex;
    KV_ASSERT(state[HELD]);
    if (state[WANTED]) {
        os_wake(mutex, os.now);
    }
    state[HELD] = state[WANTED] = false;
    return 0;
}

static int wait_for(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t until)
{
    (void)pthread_mutex_unlock(mutex);
    const bool woken = os_wait(condition, until);
    (void)pthread_mutex_lock(mutex);
    return woken ? 0 : ETIMEDOUT;
}

static uint64_t us_of(const struct timespec *time)
{
    return (uint64_t)time->tv_sec * OS_SECOND + (uint64_t)time->tv_nsec / 1000;
}

OS_WRAP(pthread_cond_wait, int, (pthread_cond_t * condition, pthread_mutex_t *mutex),
        (condition, mutex))
{
    return wait_for(condition, mutex, OS_NEVER);
}

/* All timed waits of the product use the monotonic clock. */
OS_WRAP(pthread_cond_timedwait, int,
        (pthread_cond_t * condition, pthread_mutex_t *mutex, const struct timespec *until),
        (condition, mutex, until))
{
    const uint64_t now_us = os_monotonic_us();
    return wait_for(condition, mutex, os_after(us_of(until) > now_us ? us_of(until) - now_us : 0));
}

OS_WRAP(pthread_cond_broadcast, int, (pthread_cond_t * condition), (condition))
{
    os_wake(condition, os.now);
    return 0;
}

/* POSIX allows it to wake more than one. */
OS_WRAP(pthread_cond_signal, int, (pthread_cond_t * condition), (condition))
{
    return pthread_cond_broadcast(condition);
}

OS_WRAP(sem_post, int, (sem_t * semaphore), (semaphore))
{
    os_wake(semaphore, os.now);
    return __real_sem_post(semaphore);
}

/* This one waits by the wall clock. */
OS_WRAP(sem_timedwait, int, (sem_t * semaphore, const struct timespec *until), (semaphore, until))
{
    const uint64_t now_us = os.self->machine->wall_base_us + os.now;
    if (sem_trywait(semaphore) == 0) {
        return 0;
    }
    if (us_of(until) > now_us) {
        (void)os_wait(semaphore, os.now + us_of(until) - now_us);
    }
    if (sem_trywait(semaphore) == 0) {
        return 0;
    }
    errno = ETIMEDOUT;
    return -1;
}

/* ---- Time and randomness ---- */

OS_WRAP(clock_gettime, int, (clockid_t clock, struct timespec *ret), (clock, ret))
{
    if (!OS_METERED) {
        os.now++; /* so that a loop that only watches the clock ends */
    }
    const uint64_t us =
        clock == CLOCK_REALTIME ? os.self->machine->wall_base_us + os.now : os_monotonic_us();
    *ret = (struct timespec){(time_t)(us / OS_SECOND), (long)(us % OS_SECOND * 1000)};
    return 0;
}

OS_WRAP(file_stderr_has_room, bool, (int wait_ms), (wait_ms))
{
    (void)wait_ms;
    return true;
}

OS_WRAP(time, time_t, (time_t *ret), (ret))
{
    const time_t seconds = (time_t)((os.self->machine->wall_base_us + os.now) / OS_SECOND);
    if (ret != NULL) {
        *ret = seconds;
    }
    return seconds;
}

OS_WRAP(nanosleep, int, (const struct timespec *time, struct timespec *ret_left), (time, ret_left))
{
    (void)ret_left;
    (void)os_wait(NULL, os_after(us_of(time)));
    return 0;
}

OS_WRAP(usleep, int, (useconds_t us), (us))
{
    (void)os_wait(NULL, os_after(us));
    return 0;
}

/* Without its timer, store_trickle paces no writeback. */
OS_WRAP(timer_create, int, (clockid_t clock, struct sigevent *event, timer_t *ret),
        (clock, event, ret))
{
    (void)clock, (void)event, (void)ret;
    errno = EAGAIN;
    return -1;
}

OS_WRAP(getrandom, ssize_t, (void *ret, size_t size, unsigned flags), (ret, size, flags))
{
    (void)flags;
    for (size_t i = 0; i < size; i++) {
        ((uint8_t *)ret)[i] = (uint8_t)kv_prng_next(&os.prng);
    }
    return (ssize_t)size;
}

/* ---- The process ---- */

OS_WRAP(getenv, char *, (const char *name), (name))
{
    const size_t size = strlen(name);
    for (const char *const *pair = os.self->environment; *pair != NULL; pair++) {
        if (strncmp(*pair, name, size) == 0 && (*pair)[size] == '=') {
            return (char *)*pair + size + 1;
        }
    }
    return NULL;
}

OS_WRAP(secure_getenv, char *, (const char *name), (name))
{
    return getenv(name);
}

/* No simulated client forks, so libkv has no parent to look for. */
OS_IGNORE(pthread_atfork, int, (void (*prepare)(void), void (*parent)(void), void (*child)(void)),
          (prepare, parent, child))

OS_WRAP(syscall, long, (long number, long first, long second), (number, first, second))
{
    os_fail("simulator", "system call %ld (%ld, %ld) is not simulated", number, first, second);
}

OS_WRAP(getpid, pid_t, (void), ())
{
    return os.self->pid;
}

OS_WRAP(sysconf, long, (int name), (name))
{
    return name == _SC_NPROCESSORS_ONLN ? CORES : __real_sysconf(name);
}

OS_WRAP(getrusage, int, (int who, struct rusage *ret), (who, ret))
{
    (void)who;
    memset(ret, 0, sizeof *ret);
    return 0;
}

OS_WRAP(getrlimit, int, (int resource, struct rlimit *ret), (resource, ret))
{
    (void)resource;
    *ret = (struct rlimit){65536, 65536};
    return 0;
}

/* A real child: the product forks only to read a file that may crash its reader. */
OS_WRAP(fork, pid_t, (void), ())
{
    const pid_t child = __real_fork();
    os.forked = child == 0;
    return child;
}

OS_WRAP(_exit, void, (int status), (status))
{
    if (os.forked) {
        __real__exit(status);
    }
    os_exit(os.self, status);
}

OS_WRAP(exit, void, (int status), (status))
{
    _exit(status);
}

OS_WRAP(_Exit, void, (int status), (status))
{
    _exit(status);
}

/* The process has just printed its reason. */
OS_WRAP(abort, void, (void), ())
{
    const struct kv_buffer *output = &os.self->output;
    const char *line = memrchr(output->data, '\n', output->size > 0 ? output->size - 1 : 0);
    if (os.forked) {
        __real_abort();
    }
    line = line == NULL ? (const char *)output->data : line + 1;
    os_fail("assertion", "%s: %.*s", os.self->name, (int)strcspn(line, "\n"), line);
}

OS_IGNORE(sigaction, int, (int number, const struct sigaction *action, struct sigaction *ret),
          (number, action, ret))
OS_IGNORE(signal, sighandler_t, (int number, sighandler_t handler), (number, handler))
OS_IGNORE(sigprocmask, int, (int how, const sigset_t *set, sigset_t *ret), (how, set, ret))
OS_IGNORE(pthread_sigmask, int, (int how, const sigset_t *set, sigset_t *ret), (how, set, ret))
OS_IGNORE(atexit, int, (void (*run)(void)), (run))
OS_IGNORE(prctl, int, (int option, unsigned long argument), (option, argument))
OS_IGNORE(nice, int, (int by), (by))
OS_IGNORE(mallopt, int, (int option, int value), (option, value))
OS_IGNORE(malloc_trim, int, (size_t keep), (keep))
OS_IGNORE(isatty, int, (int fd), (fd))
