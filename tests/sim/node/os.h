/* SPDX-License-Identifier: Apache-2.0 */
/* os: the simulated operating system: machines, processes, threads and time.
 *
 * Every thread is a fiber, and all fibers share one real thread. A fiber runs until it waits; the
 * one that is due first runs next, and virtual time jumps there. There is one such system in a real
 * process, and nothing in it is ever freed: each seed runs in a process of its own.
 *
 * Times are microseconds of true virtual time, unless they are named after a machine's clock. */
#ifndef KV_SIM_NODE_OS_H
#define KV_SIM_NODE_OS_H

#include <stdio.h>

#include "multicast/base/bytes.h"
#include "multicast/base/prng.h"
#include "tests/sim/node/counts.h"
#include "tests/sim/node/drawn.h"
#include "tests/sim/sim_report.h"

#define OS_NEVER  UINT64_MAX
#define OS_MS     UINT64_C(1000)
#define OS_SECOND UINT64_C(1000000)

/* 1 in kvsim-scale and kvsim-bounds, whose meters charge time for work. The system then adds no
 * delays of its own to shake out races, has room for more machines and larger files, and cannot cut
 * a disk's power. */
#ifndef OS_METERED
#define OS_METERED 0
#endif

#if OS_METERED
#define OS_MACHINES 56
#else
#define OS_MACHINES 16
#endif
#define OS_WORDS_MAX 32

/* The exit status of a process that was killed. */
#define OS_KILLED (-1)

struct os_machine {
    uint32_t number; /* below OS_MACHINES; its address is 10.0.0.number */
    struct disk *disk;
    uint64_t monotonic_base_us; /* the clocks' readings at true time 0 */
    uint64_t wall_base_us;
    uint32_t rate_permille; /* the monotonic clock's speed; 1000 is exact */
    bool off;               /* without power, a machine does not even refuse connections */
};

struct os_process {
    char name[24];
    int pid;
    struct os_machine *machine;
    const char *environment[4]; /* "NAME=VALUE", then NULL */
    bool paused;                /* as by SIGSTOP */
    bool told_to_stop;          /* SIGTERM has arrived */
    bool ended;
    int exit_status;
    struct kv_buffer output; /* stdout and stderr together; a NUL follows its last byte */
    size_t line_at;          /* the start of the unfinished line in `output` */
    void *owner;             /* for whoever has started it; the three hooks may be NULL */
    void (*on_line)(struct os_process *process, const char *line);
    void (*on_exit)(struct os_process *process);
    size_t (*on_input)(struct os_process *process, char *ret, size_t size);
};

/* A run's result, in memory that it shares with the real process that started it. */
struct os_result {
    struct sim_report report;
    bool finished;
    uint64_t digest; /* hash of everything that has happened */
    uint64_t virtual_us, operations, faults;
    uint64_t counts[COUNTS];
    struct drawn drawn;
};

extern struct os {
    uint64_t now;
    struct kv_prng prng;     /* the schedule */
    struct os_process *self; /* whose fiber runs; NULL outside of a run */
    bool forked;             /* this is a real child of a fiber, which only reads files */
    FILE *trace;             /* NULL: none */
    struct os_result *result;
} os;

static inline void os_count(enum count count)
{
    os.result->counts[count]++;
}

/* Run `first` as a process of `machine`, until something calls os_finish or os_fail. */
[[noreturn]] void os_run(struct os_machine *machine, int (*first)(void *context), void *context);
[[noreturn]] void os_finish(void);
[[noreturn]] void os_fail(const char *checker, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* A line of the trace that counts for the digest; one that does not; and bytes that only count. */
void os_say(const char *format, ...) __attribute__((format(printf, 1, 2)));
void os_trace(const char *format, ...) __attribute__((format(printf, 1, 2)));
void os_digest(const void *data, size_t size);

/* The scenario decides what happens: the cluster, the faults, and what clients and operator do.
 * Each process name has a stream of its own for each site, so a draw moves no other site's draws.
 * A site is named by its function and its arguments' text, which outlast most edits of a file.
 * A site gets another stream if that function is renamed, or the arguments are rewritten.
 *
 * Uniform in [low, high]; spread evenly over the orders of magnitude; true once in `times`. */
#define os_between(low, high) kv_prng_between(os_stream(__func__, #low "," #high), low, high)
#define os_spread(low, high)  os_spread_from(os_stream(__func__, #low "," #high), low, high)
#define os_one_in(times)      (kv_prng_below(os_stream(__func__, #times), times) == 0)
struct kv_prng *os_stream(const char *function, const char *arguments);
uint64_t os_spread_from(struct kv_prng *stream, uint64_t low, uint64_t high);

/* The schedule decides the rest: wake-ups, the disk, the network and the product's random bytes.
 * One more message changes all later draws. Uniform in [low, high]; true once in `times`. */
uint64_t os_jitter(uint64_t low, uint64_t high);
bool os_jitter_one_in(uint64_t times);

/* Call this before the first draw. With OS_METERED, seed os.prng instead: it serves all draws. */
void os_seed(uint64_t scenario, uint64_t schedule);

/* A process begins to run when its creator next waits. os_exec splits `line` at spaces, and
 * takes '' as an empty word. */
struct os_process *os_spawn(struct os_machine *machine, const char *name, int (*run)(void *context),
                            void *context);
struct os_process *os_exec(struct os_machine *machine, const char *name,
                           int (*run)(int count, char **words), const char *line);

/* End a process at once: its fibers are dropped, its files and connections closed. */
void os_exit(struct os_process *process, int status);

/* Wait for the end of a process, and return its exit status. */
int os_join(struct os_process *process);

/* One more thread of the running process; and waiting for its end. */
struct os_fiber *os_thread(void *(*run)(void *context), void *context);
void os_thread_join(struct os_fiber *fiber);

/* Wait until `until`, or until the channel, which is any address, is woken (then true). */
bool os_wait(const void *channel, uint64_t until);
void os_sleep(uint64_t us);
void os_wake(const void *channel, uint64_t at);

/* Only with OS_METERED: the meter stops while its fiber waits. NULL stands for no meter. */
struct os_meter *os_meter_pause(void);
void os_meter_resume(struct os_meter *meter);

/* The channel on which a process waits for descriptors and connections. */
static inline const void *os_events_of(const struct os_process *process)
{
    return &process->told_to_stop;
}

/* The running process's monotonic clock; and the true time at which it has advanced by `us`. */
uint64_t os_monotonic_us(void);
uint64_t os_after(uint64_t us);

/* os_files.c */
void os_close_files(const struct os_process *process);
bool os_is_readable(int fd);

/* For poll: when a descriptor that another file has made up becomes readable. May be NULL. */
extern uint64_t (*os_due_of_foreign)(int fd);

/* A descriptor for an object of another file of the simulator, and the object behind it. */
int os_open_object(void *object, void (*on_close)(void *object));
void *os_object_of(int fd);

/* Replace a function for all simulated processes, by the linker's --wrap. The body follows.
 * CMakeLists.txt finds the names by this macro's name at the beginning of a line. */
#define OS_WRAP(name, type, parameters, arguments)                                                 \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    static type simulated_##name parameters;                                                       \
    type __wrap_##name parameters                                                                  \
    {                                                                                              \
        return os.self != NULL ? simulated_##name arguments : __real_##name arguments;             \
    }                                                                                              \
    static type simulated_##name parameters

/* Wrap a function that only has to succeed. */
#define OS_IGNORE(name, type, parameters, arguments)                                               \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters                                                                  \
    {                                                                                              \
        return os.self != NULL ? (type)0 : __real_##name arguments;                                \
    }

#endif
