/* SPDX-License-Identifier: Apache-2.0 */
/* calls_crash: see the header. The line is built on the stack and written with write(2), because
 * the procedure may have left the heap and stdio in any state. */
#include "partition/calls/calls_crash.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "multicast/file/file_mapped.h"

/* More than the text, a file name, a procedure name and a tag; below PIPE_BUF. */
#define LINE_BYTES 1024

thread_local struct calls_suspect calls_suspect;

static const struct {
    int number;
    const char *cause;
} fatal[] = {
    {SIGSEGV, "SIGSEGV (invalid memory access or stack overflow)"},
    {SIGBUS, "SIGBUS (invalid memory access)"},
    {SIGFPE, "SIGFPE (division by zero or overflow)"},
    {SIGILL, "SIGILL (illegal instruction)"},
    {SIGTRAP, "SIGTRAP (trap instruction)"},
    {SIGABRT, "SIGABRT (abort or failed assertion)"},
};
#define FATAL_COUNT (sizeof fatal / sizeof fatal[0])

static struct sigaction former[FATAL_COUNT];

static kv_slice text_of(const char *text)
{
    return kv_slice_of(text, strlen(text));
}

static void write_line(const kv_slice *parts, size_t count)
{
    char line[LINE_BYTES];
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        for (size_t at = 0; at < parts[i].size && size < sizeof line - 1; at++) {
            line[size++] = (char)(parts[i].data[at] < ' ' ? '?' : parts[i].data[at]);
        }
    }
    line[size++] = '\n';
    (void)!write(STDERR_FILENO, line, size);
}

static void report(const char *cause)
{
    if (calls_suspect.file == NULL) {
        return;
    }
    if (calls_suspect.procedure == NULL) {
        const kv_slice parts[] = {
            text_of("kvd: ALARM: loading the procedure file "),
            text_of(calls_suspect.file),
            text_of(" crashed this node with "),
            text_of(cause),
            text_of(". Restart the node. After a second crash it no longer loads that version: "
                    "use another one, or drop the file."),
        };
        write_line(parts, sizeof parts / sizeof parts[0]);
        return;
    }
    const kv_slice parts[] = {
        text_of("kvd: ALARM: procedure '"),
        text_of(calls_suspect.procedure),
        text_of("' of file "),
        text_of(calls_suspect.file),
        text_of(" on tag "),
        calls_suspect.tag,
        text_of(" crashed this node with "),
        text_of(cause),
        text_of(". Restart the node. After a second crash the batch is quarantined: fix the "
                "procedure, then run 'kvctl procedures skip' with the tag, or for a BFT service "
                "'kvctl service skip'."),
    };
    write_line(parts, sizeof parts / sizeof parts[0]);
}

static void on_signal(int number, siginfo_t *signal, void *context)
{
    (void)context;
    file_mapped_on_signal(signal); /* a damaged checkpoint is not the procedure's fault */
    for (size_t i = 0; i < FATAL_COUNT; i++) {
        if (fatal[i].number == number) {
            report(fatal[i].cause);
            (void)sigaction(number, &former[i], NULL);
        }
    }
    (void)raise(number); /* delivered when this handler returns */
}

static void on_exit_called(void)
{
    report("a call of exit()");
}

static void install(void)
{
    const struct sigaction action = {.sa_sigaction = on_signal,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK};
    for (size_t i = 0; i < FATAL_COUNT; i++) {
        (void)sigaction(fatal[i].number, &action, &former[i]);
    }
    (void)atexit(on_exit_called);
}

void calls_crash_watch(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, install);
}
