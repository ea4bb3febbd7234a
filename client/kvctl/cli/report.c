/* SPDX-License-Identifier: Apache-2.0 */
/* report: lines, JSON and tables on stdout and stderr; the interrupt flag. */
#include "client/kvctl/cli/report.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/format/line.h"
#include "client/format/shown.h"
#include "multicast/base/clock.h"

/* Bytes of one line on stderr; longer ones are cut. */
#define LINE_BYTES_MAX 1024

/* After an interrupt, the reader of stdout or stderr has this long to make room. */
#define READER_WAIT_S 1

static atomic_int interrupted;      /* The threads that renew snapshots read it too. */
static _Atomic uint64_t stopped_us; /* kvctl_stop_waiting was first called then, or it is 0. */
static _Atomic uint64_t grace_us;
static struct sigaction sigpipe_before; /* all zero is SIG_DFL */
static bool signals_caught;

/* A signal ends at most one write to a full pipe, and the next would wait again. So a full stdout
 * or stderr is replaced by a descriptor on which every write fails. */
static void on_alarm(int signal)
{
    const int error = errno;
    (void)signal;
    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
        if (poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, 0) == 0) {
            (void)dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), fd);
        }
    }
    (void)alarm(READER_WAIT_S);
    errno = error;
}

static void on_signal(int signal)
{
    (void)signal;
    kvctl_stop_waiting();
    interrupted = 1;
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm, .sa_flags = SA_RESTART}, NULL);
    (void)alarm(READER_WAIT_S);
}

void kvctl_spare_stdout(void)
{
    (void)alarm(0);
}

void kvctl_catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal};
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    action.sa_handler = SIG_IGN;
    sigaction(SIGPIPE, &action, signals_caught ? NULL : &sigpipe_before);
    signals_caught = true;
}

void kvctl_restore_sigpipe(void)
{
    if (signals_caught) {
        sigaction(SIGPIPE, &sigpipe_before, NULL);
    }
}

bool kvctl_interrupted(void)
{
    return interrupted != 0;
}

void kvctl_stop_waiting(void)
{
    (void)atomic_compare_exchange_strong(&stopped_us, &(uint64_t){0}, kv_monotonic_us());
}

void kvctl_set_grace_ms(uint64_t ms)
{
    grace_us = ms * 1000;
}

bool kvctl_ends_waits(void *unused)
{
    (void)unused;
    return stopped_us != 0 && kv_monotonic_us() >= stopped_us + grace_us;
}

enum kvctl_exit kvctl_exit_after_interrupt(enum kvctl_exit code)
{
    return code != KVCTL_EXIT_OK && kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : code;
}

/* JSON escapes the control characters of ASCII; terminals obey U+0080 to U+009F, too. */
void kvctl_print_json(FILE *file, json_t *value)
{
    struct kv_buffer text = {0};
    format_line_append(&text, value);
    const uint8_t *printed = text.data, *end = text.data + text.size;
    for (const uint8_t *at = printed; (at = memchr(at, 0xc2, (size_t)(end - at))) != NULL; at++) {
        if (at[1] < 0xa0) {
            fwrite(printed, 1, (size_t)(at - printed), file);
            fprintf(file, "\\u%04X", at[1]);
            printed = at + 2;
        }
    }
    fwrite(printed, 1, (size_t)(end - printed), file);
    kv_buffer_close(&text);
}

/* Append a text whose parts may be from the network; returns its columns. */
static size_t show(const char *text, struct kv_buffer *ret)
{
    return format_show(KVCTL_SHOWN_LINE, kv_bytes_of(text, text == NULL ? 0 : strlen(text)), ret);
}

static void say(const char *line)
{
    struct kv_buffer text = {0};
    show(line, &text);
    kv_buffer_append(&text, "", 1);
    fprintf(stderr, "kvctl: %s\n", (const char *)text.data);
    kv_buffer_close(&text);
}

/* An error may quote a mistyped argument, such as an address with a password in it. */
static void hide_passwords(char *line)
{
    for (char *login = strstr(line, "://"); login != NULL; login = strstr(login, "://")) {
        login += strlen("://");
        char *at = memrchr(login, '@', strcspn(login, " "));
        const bool is_synopsis = strncmp(login, "[USER", strlen("[USER")) == 0;
        if (at != NULL && at > login && !is_synopsis) {
            login[0] = '*';
            memmove(login + 1, at, strlen(at) + 1);
        }
    }
}

enum kvctl_exit kvctl_fail(const struct kvctl_options *options, enum kvctl_exit code,
                           const char *format, ...)
{
    char line[LINE_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    hide_passwords(line);
    code = kvctl_exit_after_interrupt(code);
    if (options->output == KVCTL_OUTPUT_JSON) {
        const kv_bytes text = kv_bytes_of(line, strlen(line));
        json_t *json = json_object();
        json_object_set_new(json, "status", json_string("failed"));
        json_object_set_new(json, "error", json_string(format_exit_name(code)));
        json_object_set_new(json, "text", format_bytes_json(KVCTL_ENCODING_UTF8, text));
        json_object_set_new(json, "exit", json_integer((json_int_t)code));
        kvctl_print_json(stderr, json);
    } else if (code == KVCTL_EXIT_USAGE || !kvctl_given(options, KVCTL_OPTION_QUIET)) {
        say(line);
    }
    return code;
}

void kvctl_warn(const struct kvctl_options *options, const char *format, ...)
{
    char line[LINE_BYTES_MAX] = "warning: ";
    char *text = line + strlen(line);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(line) - (size_t)(text - line), format, arguments);
    va_end(arguments);
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stderr, json_pack("{so}", "warning", format_text_json("%s", text)));
    } else {
        say(line);
    }
}

void kvctl_note(const struct kvctl_options *options, const char *format, ...)
{
    if (options->output == KVCTL_OUTPUT_JSON || kvctl_given(options, KVCTL_OPTION_QUIET)) {
        return;
    }
    char line[LINE_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    say(line);
}

enum kvctl_exit kvctl_flush(const struct kvctl_options *options, enum kvctl_exit code)
{
    if (fflush(stdout) == 0 && ferror(stdout) == 0) {
        return code;
    }
    return kvctl_fail(options, KVCTL_EXIT_FAILURE,
                      "cannot write to stdout: %s; the command itself finished with exit code %d",
                      kvctl_interrupted() ? "interrupted" : strerror(errno), (int)code);
}

void kvctl_table_add(struct kvctl_table *table, const char *format, ...)
{
    char *cell = NULL;
    va_list arguments;
    va_start(arguments, format);
    if (vasprintf(&cell, format, arguments) < 0) {
        cell = NULL;
    }
    va_end(arguments);
    table->cells = kv_realloc(table->cells, (table->cell_count + 1) * sizeof(*table->cells));
    table->cells[table->cell_count++] = cell;
}

void kvctl_table_print(struct kvctl_table *table, FILE *file)
{
    size_t *widths = kv_alloc_zero(table->columns, sizeof(*widths));
    struct kv_buffer text = {0};
    for (uint32_t i = 0; i < table->cell_count; i++) {
        size_t *widest = &widths[i % table->columns];
        const size_t width = show(table->cells[i], &text);
        *widest = width > *widest ? width : *widest;
        kv_buffer_clear(&text);
    }
    for (uint32_t i = 0; i < table->cell_count; i++) {
        const bool last = i % table->columns == table->columns - 1;
        const size_t padding = widths[i % table->columns] - show(table->cells[i], &text);
        kv_buffer_append(&text, "", 1);
        fprintf(file, "%s%*s%s", (const char *)text.data, last ? 0 : (int)padding, "",
                last ? "\n" : "  ");
        kv_buffer_clear(&text);
    }
    kv_buffer_close(&text);
    kv_free(widths);
    kvctl_table_clear(table);
}

void kvctl_table_clear(struct kvctl_table *table)
{
    for (uint32_t i = 0; i < table->cell_count; i++) {
        kv_free(table->cells[i]);
    }
    kv_free(table->cells);
    table->cells = NULL;
    table->cell_count = 0;
}
