/* SPDX-License-Identifier: Apache-2.0 */
/* os: see the header. A fiber starts by makecontext and then switches by _longjmp, which needs no
 * system call. */
#undef _FORTIFY_SOURCE /* the fortified longjmp refuses to change stacks */
#include "tests/sim/node/os.h"

#include <errno.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "tests/sim/node/network.h"

#define FIBERS_MAX  4096
#define STACK_BYTES ((size_t)4 * 1024 * 1024)

/* A run that takes longer has a process that never comes to rest. */
#define VIRTUAL_US_MAX (3600 * OS_SECOND)
#define SWITCHES_MAX   (OS_METERED ? 2000000000 : 20000000)

/* A run draws at some hundred pairs of a process name and a site. */
#define STREAMS_MAX 4096

/* From being woken to running. */
#define WAKE_US_MAX (OS_METERED ? 20 : 60)

struct os_fiber {
    struct os_process *process;
    uint64_t due;
    const void *channel;
    bool woken, started, ended;
    void *(*run)(void *context);
    void *context;
    char *stack;
    jmp_buf registers;
};

struct os os;

static struct {
    struct os_fiber *alive[FIBERS_MAX], *running;
    uint32_t count;
    char *spare_stacks[FIBERS_MAX];
    uint32_t spare_count;
    uint64_t switches;
    int pids;
} fibers;

/* AddressSanitizer has to be told of other stacks. Without it these are NULL. */
__attribute__((weak)) void __sanitizer_start_switch_fiber(void **save, const void *to, size_t size);
__attribute__((weak)) void __sanitizer_finish_switch_fiber(void *saved, const void **ret_from,
                                                           size_t *ret_size);
__attribute__((weak)) void __asan_unpoison_memory_region(const volatile void *at, size_t size);
void *__real_mmap(void *at, size_t size, int protection, int flags, int fd, off_t offset);

/* Locals must stay on their fiber's stack, because a switch frees the sanitizer's own frames. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "detect_stack_use_after_return=0";
}

/* ---- The end of a run, and its trace ---- */

[[noreturn]] static void end_run(void)
{
    os.result->virtual_us = os.now;
    os.self = NULL;
    if (os.trace != NULL) {
        (void)fflush(os.trace);
    }
    if (__asan_unpoison_memory_region != NULL) {
        _exit(0); /* killed processes leak by design */
    }
    exit(0); /* writes the counts of a coverage build */
}

void os_finish(void)
{
    os.result->finished = true;
    end_run();
}

void os_fail(const char *checker, const char *format, ...)
{
    char text[SIM_REPORT_TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    for (char *end = text; (end = strchr(end, '\n')) != NULL;) {
        *end = ' ';
    }
    sim_report_fail(&os.result->report, checker, "%s", text);
    end_run();
}

void os_digest(const void *data, size_t size)
{
    os.result->digest = XXH3_64bits_withSeed(data, size, os.result->digest + os.now);
}

void os_say(const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    os_digest(text, strlen(text));
    os_trace("%s", text);
}

void os_trace(const char *format, ...)
{
    if (os.trace != NULL) {
        va_list arguments;
        va_start(arguments, format);
        fprintf(os.trace, "%4" PRIu64 ".%06" PRIu64 " %s: ", os.now / OS_SECOND, os.now % OS_SECOND,
                os.self->name);
        (void)vfprintf(os.trace, format, arguments);
        (void)fputc('\n', os.trace);
        va_end(arguments);
    }
}

/* ---- Chance ---- */

static struct {
    uint64_t scenario;
    uint32_t count;
    struct {
        uint64_t name; /* a hash; 0: the slot is free */
        struct kv_prng prng;
    } slots[2 * STREAMS_MAX];
} streams;

void os_seed(uint64_t scenario, uint64_t schedule)
{
    streams.scenario = scenario;
    kv_prng_init(&os.prng, XXH3_64bits_withSeed(&schedule, sizeof schedule, scenario));
}

struct kv_prng *os_stream(const char *function, const char *arguments)
{
    if (OS_METERED) {
        return &os.prng;
    }
    const char *const parts[] = {os.self != NULL ? os.self->name : "", function, arguments};
    uint64_t name = streams.scenario;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        name = XXH64(parts[i], strlen(parts[i]), name);
    }
    const size_t slot_count = sizeof streams.slots / sizeof streams.slots[0];
    size_t at = name % slot_count;
    while (streams.slots[at].name != name && streams.slots[at].name != 0) {
        at = (at + 1) % slot_count;
    }
    if (streams.slots[at].name == 0) {
        KV_ASSERT(streams.count < STREAMS_MAX);
        streams.count++;
        streams.slots[at].name = name;
        kv_prng_init(&streams.slots[at].prng, name);
    }
    return &streams.slots[at].prng;
}

uint64_t os_spread_from(struct kv_prng *stream, uint64_t low, uint64_t high)
{
    const uint64_t doublings = (uint64_t)(63 - __builtin_clzll(high / low));
    const uint64_t from = low << kv_prng_between(stream, 0, doublings);
    return kv_prng_between(stream, from, 2 * from < high ? 2 * from : high);
}

uint64_t os_jitter(uint64_t low, uint64_t high)
{
    return kv_prng_between(&os.prng, low, high);
}

bool os_jitter_one_in(uint64_t times)
{
    return kv_prng_below(&os.prng, times) == 0;
}

/* ---- Fibers ---- */

static struct os_fiber *next_due(void)
{
    struct os_fiber *next = NULL;
    for (uint32_t i = 0; i < fibers.count; i++) {
        struct os_fiber *fiber = fibers.alive[i];
        if (!fiber->process->paused && (next == NULL || fiber->due < next->due)) {
            next = fiber;
        }
    }
    if (next == NULL || next->due > VIRTUAL_US_MAX || ++fibers.switches > SWITCHES_MAX) {
        os_fail("liveness", "the run does not end: %" PRIu64 " switches so far", fibers.switches);
    }
    os.now = next->due > os.now ? next->due : os.now;
    next->channel = NULL;
    return next;
}

static void arrive(void)
{
    if (__sanitizer_finish_switch_fiber != NULL) {
        __sanitizer_finish_switch_fiber(NULL, NULL, NULL);
    }
}

static void drop_fiber(uint32_t place)
{
    struct os_fiber *fiber = fibers.alive[place];
    fiber->ended = true;
    fibers.spare_stacks[fibers.spare_count++] = fiber->stack;
    fibers.alive[place] = fibers.alive[--fibers.count];
}

static void begin_fiber(void);

[[noreturn]] static void jump_to(struct os_fiber *next)
{
    fibers.running = next;
    os.self = next->process;
    if (__sanitizer_start_switch_fiber != NULL) {
        __sanitizer_start_switch_fiber(NULL, next->stack, STACK_BYTES);
    }
    if (next->started) {
        _longjmp(next->registers, 1);
    }
    static ucontext_t context;
    (void)getcontext(&context);
    context.uc_stack = (stack_t){.ss_sp = fibers.running->stack, .ss_size = STACK_BYTES};
    makecontext(&context, begin_fiber, 0);
    (void)setcontext(&context);
    KV_UNREACHABLE();
}

static void begin_fiber(void)
{
    struct os_fiber *fiber = fibers.running;
    arrive();
    fiber->started = true;
    (void)kv_rescue_set(NULL);
    (void)fiber->run(fiber->context);
    uint32_t place = 0;
    while (fibers.alive[place] != fiber) {
        place++;
    }
    drop_fiber(place);
    os_wake(fiber, os.now);
    jump_to(next_due());
}

static char *new_stack(void)
{
    if (fibers.spare_count > 0) {
        char *stack = fibers.spare_stacks[--fibers.spare_count];
        if (__asan_unpoison_memory_region != NULL) {
            __asan_unpoison_memory_region(stack, STACK_BYTES);
        }
        return stack;
    }
    char *stack = __real_mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
                              MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    KV_ASSERT(stack != MAP_FAILED);
    (void)mprotect(stack, 1, PROT_NONE); /* an overflow is a crash, not damage to a neighbour */
    return stack;
}

static struct os_fiber *new_fiber(struct os_process *process, void *(*run)(void *), void *context)
{
    struct os_fiber *fiber = kv_alloc(sizeof *fiber);
    KV_ASSERT(fibers.count < FIBERS_MAX);
    *fiber = (struct os_fiber){.process = process,
                               .due = os.now + os_jitter(1, WAKE_US_MAX),
                               .run = run,
                               .context = context,
                               .stack = new_stack()};
    fibers.alive[fibers.count++] = fiber;
    return fiber;
}

struct os_fiber *os_thread(void *(*run)(void *context), void *context)
{
    return new_fiber(os.self, run, context);
}

void os_thread_join(struct os_fiber *fiber)
{
    while (!fiber->ended) {
        (void)os_wait(fiber, OS_NEVER);
    }
}

static void switch_to(struct os_fiber *next)
{
    const int error = errno;
    struct kv_rescue *const rescue = kv_rescue_set(NULL);
    if (_setjmp(fibers.running->registers) == 0) {
        jump_to(next);
    }
    arrive();
    (void)kv_rescue_set(rescue);
    errno = error;
}

bool os_wait(const void *channel, uint64_t until)
{
    struct os_fiber *fiber = fibers.running;
    if (os.forked) {
        return false;
    }
    fiber->due = until > os.now ? until : os.now + 1;
    fiber->channel = channel;
    fiber->woken = false;
    struct os_meter *paused = OS_METERED ? os_meter_pause() : NULL;
    struct os_fiber *next = next_due();
    if (next != fiber) {
        switch_to(next);
    }
    if (OS_METERED) {
        os_meter_resume(paused);
    }
    return fiber->woken;
}

void os_sleep(uint64_t us)
{
    (void)os_wait(NULL, os.now + us);
}

void os_wake(const void *channel, uint64_t at)
{
    for (uint32_t i = 0; i < fibers.count; i++) {
        struct os_fiber *fiber = fibers.alive[i];
        if (fiber->channel == channel && at < fiber->due) {
            const uint64_t due = at + os_jitter(1, WAKE_US_MAX);
            fiber->due = due < fiber->due ? due : fiber->due;
            fiber->woken = true;
        }
    }
}

uint64_t os_monotonic_us(void)
{
    const struct os_machine *machine = os.self->machine;
    return machine->monotonic_base_us + os.now * machine->rate_permille / 1000;
}

uint64_t os_after(uint64_t us)
{
    return os.now + us * 1000 / os.self->machine->rate_permille + 1;
}

/* ---- Processes ---- */

struct program {
    int (*run)(void *context);
    void *context;
};

static void *run_program(void *context)
{
    const struct program *program = context;
    const int status = program->run(program->context);
    os_exit(os.self, status);
    return NULL;
}

struct os_process *os_spawn(struct os_machine *machine, const char *name, int (*run)(void *context),
                            void *context)
{
    struct os_process *process = kv_alloc_zero(1, sizeof *process);
    struct program *program = kv_alloc(sizeof *program);
    (void)snprintf(process->name, sizeof process->name, "%s", name);
    process->pid = ++fibers.pids;
    process->machine = machine;
    kv_buffer_append(&process->output, "", 1);
    process->output.size = 0;
    *program = (struct program){run, context};
    (void)new_fiber(process, run_program, program);
    return process;
}

struct command {
    int (*run)(int count, char **words);
    char *words[OS_WORDS_MAX + 1];
    char line[];
};

static int run_command(void *context)
{
    struct command *command = context;
    char *rest = command->line;
    int count = 0;
    os_say("$ %s", command->line);
    for (char *word; (word = strtok_r(rest, " ", &rest)) != NULL;) {
        KV_ASSERT(count < OS_WORDS_MAX);
        command->words[count++] = strcmp(word, "''") == 0 ? word + 2 : word;
    }
    optind = 0; /* getopt starts over; nothing waits while it runs */
    return command->run(count, command->words);
}

struct os_process *os_exec(struct os_machine *machine, const char *name,
                           int (*run)(int count, char **words), const char *line)
{
    struct command *command = kv_alloc_zero(1, sizeof *command + strlen(line) + 1);
    command->run = run;
    memcpy(command->line, line, strlen(line) + 1);
    return os_spawn(machine, name, run_command, command);
}

void os_exit(struct os_process *process, int status)
{
    if (process->ended) {
        return;
    }
    process->ended = true;
    process->exit_status = status;
    os_close_files(process);
    network_on_exit(process);
    if (process->on_exit != NULL) {
        process->on_exit(process);
    }
    for (uint32_t i = fibers.count; i > 0; i--) {
        if (fibers.alive[i - 1]->process == process) {
            drop_fiber(i - 1);
        }
    }
    os_wake(process, os.now);
    if (process == os.self) {
        jump_to(next_due());
    }
}

int os_join(struct os_process *process)
{
    while (!process->ended) {
        (void)os_wait(process, OS_NEVER);
    }
    return process->exit_status;
}

/* ---- Standard streams ---- */

static ssize_t on_output(void *cookie, const char *data, size_t size)
{
    struct os_process *process = os.self;
    struct kv_buffer *output = &process->output;
    (void)cookie;
    kv_buffer_append(output, data, size);
    kv_buffer_append(output, "", 1);
    output->size--;
    char *line = (char *)output->data + process->line_at;
    for (char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        *end = '\0';
        os_say("%s", line);
        if (process->on_line != NULL) {
            process->on_line(process, line);
        }
        *end = '\n';
    }
    process->line_at = (size_t)(line - (char *)output->data);
    return (ssize_t)size;
}

static ssize_t on_input(void *cookie, char *ret, size_t size)
{
    (void)cookie;
    return os.self->on_input == NULL ? 0 : (ssize_t)os.self->on_input(os.self, ret, size);
}

void os_run(struct os_machine *machine, int (*first)(void *context), void *context)
{
    stdin = fopencookie(NULL, "r", (cookie_io_functions_t){.read = on_input});
    stdout = stderr = fopencookie(NULL, "w", (cookie_io_functions_t){.write = on_output});
    KV_ASSERT(stdin != NULL && stdout != NULL);
    (void)setvbuf(stdout, NULL, _IONBF, 0);
    (void)os_spawn(machine, "operator", first, context);
    jump_to(next_due());
}
