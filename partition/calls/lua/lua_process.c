/* SPDX-License-Identifier: Apache-2.0 */
/* lua_process: see the header.
 *
 * LP17 The process is confined before it reads a program. If it cannot be, it runs none.
 * LP18 A call ends after CALL_TICKS of CPU time. A hook stops Lua's own code. No hook runs inside a
 *      library function, such as a slow pattern, so at the next tick the signal handler reports the
 *      line itself. The process exits after either.
 * LP24 After a short call that had to ask for rows, the process *scouts*. It runs the remaining
 *      calls of that procedure up to their first unknown rows, forgets those runs, and asks for all
 *      these rows at once. It does so as often as that call has asked. The next HABIT_MESSAGES
 *      messages that begin with that procedure are scouted from their first call on.
 *
 * Tests. tests/unit/calls/test_lua_limits.c, tests/unit/calls/test_lua_host.c */
#include "partition/calls/lua/lua_process.h"

#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <unistd.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "multicast/file/sandbox.h"
#include "multicast/wire/programs.h"
#include "partition/calls/lua/lua_internal.h"
#include "partition/calls/lua/lua_json.h"
#include "partition/command/call.h"

#define TICK_US    50000
#define CALL_TICKS 20
#define WHY_TIME                                                                                   \
    "a call may use at most 1 s of CPU time; look for an endless loop or a slow pattern"

/* The reply's last frame may pass its limit by a frame's head. */
#define IN_BYTES (LUA_REPLY_BYTES_MAX + 64)
/* After its start, a process allocates only images, and scratch for the C library. */
#define MORE_BYTES  ((size_t)14 * 1024 * 1024)
#define ERROR_BYTES 1024

/* [LP24] A longer run costs more than an exchange. Fewer calls save nothing. */
#define SCOUT_NS_MAX     30000
#define SCOUT_CALLS_MIN  3
#define SCOUT_ROUNDS_MAX 4
/* [LP24] After so many messages, a call runs alone again, to show whether scouting still pays. */
#define HABIT_MESSAGES 64

#ifdef __SANITIZE_THREAD__
/* ThreadSanitizer would hold a signal back until the loop has ended. */
int __sigaction(int number, const struct sigaction *action, struct sigaction *before);
#define sigaction(number, action, before) __sigaction(number, action, before)
#endif

static struct {
    struct kv_buffer in, out; /* Neither ever grows. */
    char file[WIRE_PROGRAM_NAME_BYTES_MAX + sizeof ".lua"];
    lua_State *volatile thread;
    uint32_t line;
    volatile sig_atomic_t ticks;
    volatile sig_atomic_t is_talking; /* `out` is not whole, so the handler must leave it alone */
    volatile sig_atomic_t has_ticked; /* since the last message that began a call */
    jmp_buf next;                     /* for a call that begins; see `serve` */
} child;

/* [LP21] The calls of the last message that began one. */
static struct {
    bool goes_on; /* The next call is one of them, and not in a new message. */
    struct lua_frame program, tag, calls[TURNS_CALLS_MAX], callers[TURNS_CALLS_MAX + 1];
    uint32_t count, next;
    bool has_written;  /* The call that runs has changed the rows that are kept. */
    uint32_t asks;     /* That call has asked so often, */
    uint64_t began_ns; /* and would have begun at this time without those waits. */
    /* [LP24] The rounds of scouting for rows. */
    uint32_t rounds, rounds_spent;
    uint32_t scouted; /* the next call to scout; 0: the process does not scout now */
    kv_slice scouted_function;
    bool has_peeked;
    size_t used;
    uint8_t room[2 * LUA_AHEAD_BYTES + (size_t)(TURNS_CALLS_MAX + 2) * WIRE_TAG_BYTES_MAX];
} pipeline;

/* [LP24] The procedure that was last found worth scouting. */
static struct habit {
    uint64_t procedure; /* as procedure_of gives it */
    uint32_t rounds, messages_left;
} habit;

static_assert(WIRE_NAME_BYTES_MAX + WIRE_USER_NAME_BYTES_MAX <= WIRE_TAG_BYTES_MAX,
              "the room has space for the names");

/* ---- The node ---- */

static void set_talking(bool is_talking)
{
    atomic_signal_fence(memory_order_seq_cst);
    child.is_talking = is_talking;
    atomic_signal_fence(memory_order_seq_cst);
}

static void send_message(void)
{
    lua_message_seal(&child.out);
    for (size_t sent = 0; sent < child.out.size;) {
        const ssize_t done = write(STDIN_FILENO, child.out.data + sent, child.out.size - sent);
        if (done < 0 && errno != EINTR) {
            _exit(EXIT_SUCCESS);
        }
        sent += (size_t)MAX(done, 0);
    }
    memset(child.out.data, 0, child.out.size);
    lua_message_begin(&child.out);
}

static struct wire_reader receive_message(void)
{
    struct kv_buffer *in = &child.in;
    memset(in->data, 0, in->size);
    kv_buffer_clear(in);
    for (;;) {
        const size_t size = lua_message_size(kv_buffer_slice(in), IN_BYTES);
        if (size == in->size && size > 0) {
            return wire_reader_of(lua_message_frames(in));
        }
        const ssize_t done = read(STDIN_FILENO, in->data + in->size, IN_BYTES - in->size);
        if (size == 0 || done == 0 || (done < 0 && errno != EINTR)) {
            _exit(EXIT_SUCCESS);
        }
        in->size += (size_t)MAX(done, 0);
    }
}

static uint32_t current_line(void)
{
    lua_Debug place;
    for (int level = 0; child.thread != NULL && lua_getstack(child.thread, level, &place);
         level++) {
        if (lua_getinfo(child.thread, "l", &place) && place.currentline > 0) {
            return (uint32_t)place.currentline;
        }
    }
    return child.line;
}

void child_watch(lua_State *thread, uint32_t line)
{
    child.line = line;
    child.thread = thread;
}

[[noreturn]] static void go_on(void)
{
    set_talking(true);
    pipeline.goes_on = true;
    _longjmp(child.next, 1);
}

bool child_is_crowded(void)
{
    return child.out.size > LUA_BUFFERED_BYTES;
}

void child_tell(struct lua_frame frame)
{
    const bool scouts = pipeline.scouted != 0;
    if (scouts && (frame.kind != LUA_FRAME_GET || child_is_crowded())) {
        return;
    }
    if (scouts) {
        frame.kind = LUA_FRAME_PEEK;
        pipeline.has_peeked = true;
    } else if (frame.kind == LUA_FRAME_ADD) {
        rows_forget(frame.first);
    } else if (frame.kind == LUA_FRAME_PUT || frame.kind == LUA_FRAME_PUT_EXPIRING) {
        rows_keep(frame.first, frame.second, frame.kind != LUA_FRAME_PUT || frame.number != 0);
    }
    pipeline.has_written |= frame.kind == LUA_FRAME_ADD || frame.kind == LUA_FRAME_PUT ||
                            frame.kind == LUA_FRAME_PUT_EXPIRING;
    frame.line = scouts ? 0 : current_line();
    set_talking(true);
    lua_message_add(&child.out, frame);
    KV_ASSERT(child.out.size <= LUA_REQUEST_BYTES_MAX);
    set_talking(false);
}

struct wire_reader child_ask(void)
{
    struct lua_frame first;
    if (pipeline.scouted != 0) {
        go_on();
    }
    set_talking(true);
    const uint64_t asked_ns = kv_monotonic_ns();
    send_message();
    const struct wire_reader reply = receive_message();
    pipeline.began_ns += kv_monotonic_ns() - asked_ns;
    pipeline.asks++;
    struct wire_reader ahead = reply;
    if (lua_frame_read(&ahead, &first) && first.kind != LUA_FRAME_ROW) {
        _longjmp(child.next, 1);
    }
    set_talking(false);
    return reply;
}

void child_maybe_flush(void)
{
    if (child_is_crowded()) {
        (void)child_ask();
    }
}

void child_erase(void)
{
    child_watch(NULL, 0);
    if (!heap_erase()) {
        _exit(EXIT_FAILURE);
    }
}

static void forget_pipeline(void)
{
    rows_clear();
    memset(pipeline.room, 0, pipeline.used);
    pipeline.used = 0;
    pipeline.has_peeked = false;
    pipeline.count = pipeline.next = pipeline.rounds = pipeline.rounds_spent = pipeline.scouted = 0;
}

static uint64_t procedure_of(const struct lua_frame *call)
{
    return XXH3_64bits_withSeed(call->first.data, call->first.size, pipeline.program.number);
}

/* [LP24] A call has ended, and more follow. */
static void plan_scouts(void)
{
    if (pipeline.asks > 0 && pipeline.count - pipeline.next >= SCOUT_CALLS_MIN &&
        pipeline.rounds_spent + pipeline.asks <= SCOUT_ROUNDS_MAX &&
        kv_monotonic_ns() - pipeline.began_ns < SCOUT_NS_MAX) {
        if (pipeline.rounds_spent == 0) {
            habit = (struct habit){procedure_of(&pipeline.calls[pipeline.next - 1]), pipeline.asks,
                                   HABIT_MESSAGES};
        }
        pipeline.rounds = pipeline.asks;
        pipeline.rounds_spent += pipeline.asks;
        pipeline.scouted_function = pipeline.calls[pipeline.next - 1].first;
    }
}

[[noreturn]] void child_finish(enum lua_kind kind, kv_slice text)
{
    if (pipeline.scouted != 0 && kind == LUA_FRAME_LIMIT) {
        _exit(EXIT_SUCCESS); /* The node runs the calls again, one by one. */
    }
    if (pipeline.scouted != 0) {
        go_on();
    }
    const struct lua_frame frame = {kind, .second = text, .line = current_line()};
    set_talking(true);
    lua_message_add(&child.out, frame);
    if (pipeline.has_written && kind != LUA_FRAME_ANSWER) {
        rows_clear();
    }
    /* [LP13] After a tick, the node must get a chance to end a long batch. */
    if (kind < LUA_FRAME_LIMIT && pipeline.next < pipeline.count && !child_is_crowded() &&
        !child.has_ticked) {
        plan_scouts();
        go_on();
    }
    send_message();
    if (kind == LUA_FRAME_LIMIT || kind == LUA_FRAME_UNABLE) {
        _exit(EXIT_SUCCESS);
    }
    child_erase();
    forget_pipeline();
    (void)receive_message();
    _longjmp(child.next, 1);
}

/* Replace the bytes that are not UTF-8, and return the whole characters within ERROR_BYTES. */
static kv_slice make_readable(uint8_t *text, size_t size)
{
    size_t at = 0;
    while (at < size) {
        const size_t step = lua_json_character_size(text + at, text + size);
        if (at + MAX(step, 1) > ERROR_BYTES) {
            break;
        }
        text[at] = step == 0 ? '?' : text[at];
        at += MAX(step, 1);
    }
    return kv_slice_of(text, at);
}

[[noreturn]] void child_fail(enum lua_kind kind, const char *why)
{
    char text[ERROR_BYTES + 4]; /* with the rest of a character that is cut, and a zero */
    const size_t size = strlen(child.file);
    const uint32_t line = current_line();
    if (strncmp(why, child.file, size) == 0 && why[size] == ':') {
        snprintf(text, sizeof text, "%s", why);
    } else if (line > 0) {
        snprintf(text, sizeof text, "%s:%u: %s", child.file, line, why);
    } else {
        snprintf(text, sizeof text, "%s: %s", child.file, why);
    }
    child_finish(kind, make_readable((uint8_t *)text, strlen(text)));
}

/* ---- Time ---- */

static void on_hook(lua_State *lua, lua_Debug *place)
{
    (void)lua;
    (void)place;
    child_fail(LUA_FRAME_LIMIT, WHY_TIME);
}

/* [LP18] The first tick may come at once. Lua allows lua_sethook in a handler. The rest is not safe
 * there, but the process never returns from it, and if it crashes the call has FAILED. */
static void on_tick(int number)
{
    (void)number;
    child.ticks++;
    child.has_ticked = true;
    if (child.ticks <= CALL_TICKS || child.is_talking) {
        return;
    }
    if (child.ticks > CALL_TICKS + 1) {
        child_fail(LUA_FRAME_LIMIT, WHY_TIME);
    }
    if (child.thread != NULL) {
        lua_sethook(child.thread, on_hook, LUA_MASKCOUNT, 1);
    }
}

static bool start_ticks(void)
{
    static const int unblocked[] = {SIGPROF, SIGABRT, SIGSEGV, SIGBUS};
    const struct itimerval ticks = {{0, TICK_US}, {0, TICK_US}};
    const struct sigaction action = {.sa_handler = on_tick, .sa_flags = SA_RESTART};
    sigset_t signals;
    sigemptyset(&signals);
    for (size_t i = 0; i < sizeof unblocked / sizeof *unblocked; i++) {
        sigaddset(&signals, unblocked[i]);
    }
    return sigaction(SIGPROF, &action, NULL) == 0 &&
           sigprocmask(SIG_UNBLOCK, &signals, NULL) == 0 &&
           setitimer(ITIMER_PROF, &ticks, NULL) == 0;
}

/* ---- Calls ---- */

static struct lua_frame next_frame(struct wire_reader *frames)
{
    struct lua_frame frame;
    const bool has_frame = lua_frame_read(frames, &frame);
    KV_ASSERT(has_frame);
    return frame;
}

/* Return the interpreter of a program, which is compiled if this process has no image of it. */
static lua_State *interpreter_of(const struct lua_frame *program)
{
    lua_State *lua = heap_restore(program->number);
    if (lua != NULL) {
        return lua;
    }
    if (program->second.size == 0) {
        child_finish(LUA_FRAME_NO_SOURCE, (kv_slice){0});
    }
    lua = program_compile(program->first, program->second);
    child.ticks = 0;
    heap_save(program->number);
    return lua;
}

/* The next exchange overwrites a message, so later calls need copies. */
static kv_slice keep(kv_slice bytes)
{
    uint8_t *copy = pipeline.room + pipeline.used;
    KV_ASSERT(bytes.size <= sizeof pipeline.room - pipeline.used);
    pipeline.used += bytes.size;
    return kv_slice_of(bytes.size == 0 ? copy : memcpy(copy, bytes.data, bytes.size), bytes.size);
}

/* [LP24] The first call then runs after an exchange, so its argument needs a copy too. */
static void maybe_scout_by_habit(void)
{
    struct lua_frame *first = &pipeline.calls[0];
    if (pipeline.count >= SCOUT_CALLS_MIN && habit.messages_left > 0 &&
        first->second.size <= LUA_AHEAD_BYTES && habit.procedure == procedure_of(first)) {
        habit.messages_left--;
        first->second = keep(first->second);
        pipeline.rounds = pipeline.rounds_spent = habit.rounds;
        pipeline.scouted_function = first->first;
    }
}

static void take_message(void)
{
    struct wire_reader frames = wire_reader_of(lua_message_frames(&child.in));
    const struct lua_frame program = pipeline.program = next_frame(&frames);
    KV_ASSERT(program.first.size <= WIRE_PROGRAM_NAME_BYTES_MAX);
    memcpy(mempcpy(child.file, program.first.data, program.first.size), ".lua", sizeof ".lua");
    forget_pipeline();
    child.has_ticked = false;
    pipeline.callers[0] = (struct lua_frame){0};
    for (struct lua_frame frame; lua_frame_read(&frames, &frame);) {
        if (frame.kind == LUA_FRAME_ROW) {
            rows_keep(frame.first, frame.second, frame.number != 0);
            continue;
        }
        frame.first = keep(frame.first);
        frame.second = pipeline.count == 0 ? frame.second : keep(frame.second);
        KV_ASSERT(pipeline.count < TURNS_CALLS_MAX);
        if (frame.kind == LUA_FRAME_TAG) {
            pipeline.tag = frame;
        } else if (frame.kind == LUA_FRAME_CALLER) {
            pipeline.callers[pipeline.count] = frame;
        } else {
            pipeline.calls[pipeline.count++] = frame;
            pipeline.callers[pipeline.count] = (struct lua_frame){0};
        }
    }
    maybe_scout_by_habit();
}

/* [LP24] Return the call to run now, for itself or as a scout. */
static const struct lua_frame *next_call(void)
{
    while (pipeline.rounds > 0) {
        pipeline.scouted = MAX(pipeline.scouted, pipeline.next);
        while (pipeline.scouted < pipeline.count && !child.has_ticked) {
            const struct lua_frame *call = &pipeline.calls[pipeline.scouted++];
            if (kv_slice_equal(call->first, pipeline.scouted_function)) {
                return call;
            }
        }
        pipeline.scouted = 0;
        pipeline.rounds = pipeline.has_peeked ? pipeline.rounds - 1 : 0;
        struct wire_reader rows = pipeline.has_peeked ? child_ask() : (struct wire_reader){0};
        for (struct lua_frame row; lua_frame_read(&rows, &row);) {
            rows_keep(row.first, row.second, row.number != 0);
        }
        pipeline.has_peeked = false;
    }
    pipeline.asks = 0;
    pipeline.has_written = false;
    pipeline.began_ns = kv_monotonic_ns();
    KV_ASSERT(pipeline.next < pipeline.count);
    return &pipeline.calls[pipeline.next++];
}

[[noreturn]] static void serve(void)
{
    const struct lua_frame *program = &pipeline.program;
    if (!pipeline.goes_on) {
        take_message();
    }
    pipeline.goes_on = false;
    child_erase();
    child.ticks = 0;
    set_talking(false);
    if (program->kind == LUA_FRAME_CHECK) {
        program_check(program->first, program->second);
    }
    KV_ASSERT(program->kind == LUA_FRAME_PROGRAM);
    const struct lua_frame *call = next_call();
    const struct child_request request = {.function = call->first,
                                          .argument = call->second,
                                          .tag = pipeline.tag.first,
                                          .caller = &pipeline.callers[call - pipeline.calls],
                                          .now_ms = pipeline.tag.number,
                                          .seed = call->number,
                                          .is_try = call->kind == LUA_FRAME_TRY};
    program_call(interpreter_of(program), &request);
}

/* When memory runs out after all, the kernel should end this process and not the node. */
static void offer_to_oom_killer(void)
{
    FILE *file = fopen("/proc/self/oom_score_adj", "we");
    if (file != NULL) {
        (void)fputs("1000", file);
        (void)fclose(file);
    }
}

/* [LP17] Return NULL, or why the process cannot run programs. */
static const char *prepare(void)
{
    (void)prctl(PR_SET_NAME, "kvd-lua");
    offer_to_oom_killer();
    if (!heap_open() || !start_ticks()) {
        return "its process cannot get memory or a timer; check the limits of kvd";
    }
    if (!sandbox_enter(MORE_BYTES)) {
        return "its process cannot be confined; use a kernel with seccomp, and allow kvd to use it";
    }
    return NULL;
}

void lua_process_maybe_run(int argc, char **argv)
{
    if (argc != 2 || strcmp(argv[1], LUA_PROCESS_OPTION) != 0) {
        return;
    }
    set_talking(true);
    child.in = (struct kv_buffer){.data = kv_alloc(IN_BYTES), .capacity = IN_BYTES};
    kv_buffer_reserve(&child.out, LUA_REQUEST_BYTES_MAX);
    lua_message_begin(&child.out);
    const char *why = prepare();
    (void)receive_message();
    if (why != NULL) {
        child_finish(LUA_FRAME_UNABLE, kv_slice_of_text(why));
    }
    (void)_setjmp(child.next);
    serve();
}
