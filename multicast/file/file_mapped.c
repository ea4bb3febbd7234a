/* SPDX-License-Identifier: Apache-2.0 */
/* file_mapped: see the header. */
#include "multicast/file/file_mapped.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A read needs less stack than this. A fault so close below its frame is a stack overflow, which
 * a procedure can cause on all replicas at once, and says nothing about the file. */
#define STACK_BYTES_MAX ((uintptr_t)64 * 1024)

/* A line of /proc/self/maps: six fields, the last of them a path. */
#define MAPS_LINE_BYTES (PATH_MAX + 128)

/* More than a signal's name, an address and a few words. */
#define REPORT_BYTES 128

struct attempt {
    sigjmp_buf way_out;
    uintptr_t frame;     /* on the real stack, where a sanitizer may not keep this */
    volatile int signal; /* that has ended it, or 0 */
    volatile uintptr_t address;
};

static thread_local struct attempt *volatile current;

static const int faults[] = {SIGBUS, SIGSEGV, SIGFPE};
#define FAULT_COUNT (sizeof faults / sizeof faults[0])

static struct sigaction former[FAULT_COUNT];

bool file_is_unreadable(int error)
{
    return error == EIO || error == EBADMSG || error == EUCLEAN;
}

static bool lacks_byte(const char *path, uint64_t offset)
{
    char byte;
    const int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) {
        return false;
    }
    const ssize_t size = pread(file, &byte, 1, (off_t)offset);
    const bool lacks = size == 0 || (size < 0 && file_is_unreadable(errno));
    (void)close(file);
    return lacks;
}

/* The kernel sends the same SIGBUS for a page that the file does not have, for one that the disk
 * has lost, and for a passing shortage. Only reading it again tells them apart. */
static bool is_lost(uintptr_t address)
{
    char line[MAPS_LINE_BYTES];
    bool lost = false;
    FILE *maps = fopen("/proc/self/maps", "re");
    if (maps == NULL) {
        return false;
    }
    while (fgets(line, sizeof line, maps) != NULL) {
        char *at = line;
        line[strcspn(line, "\n")] = '\0';
        const char *path = strchr(line, '/');
        const uint64_t from = strtoull(at, &at, 16);
        const uint64_t to = strtoull(at + 1, &at, 16);
        if (address >= from && address < to && path != NULL) {
            const uint64_t offset = strtoull(at + strlen(" r--s "), NULL, 16);
            lost = lacks_byte(path, offset + (address - from));
        }
    }
    (void)fclose(maps);
    return lost;
}

/* A signal handler calls this too, so it uses no stdio. */
static void report(int number, uintptr_t address, const char *context)
{
    char digits[2 * sizeof address + 1] = "";
    char line[REPORT_BYTES] = "kvd: ";
    for (size_t i = sizeof digits - 1; i > 0; i--, address /= 16) {
        digits[i - 1] = "0123456789abcdef"[address % 16];
    }
    const char *name = number == SIGBUS ? "SIGBUS" : number == SIGSEGV ? "SIGSEGV" : "SIGFPE";
    char *end = stpcpy(stpcpy(line + strlen(line), name), " at address 0x");
    end = stpcpy(stpcpy(end, digits), context);
    (void)!write(STDERR_FILENO, line, (size_t)(end - line));
}

/* Saving the signal mask would cost each read a system call, so it is repaired here. */
static enum status status_of_fault(const struct attempt *attempt)
{
    sigset_t blocked;
    current = NULL;
    (void)sigemptyset(&blocked);
    for (size_t i = 0; i < FAULT_COUNT; i++) {
        (void)sigaddset(&blocked, faults[i]);
    }
    (void)pthread_sigmask(SIG_UNBLOCK, &blocked, NULL);
    if (attempt->signal == 0) {
        return STATUS_CORRUPT;
    }
    report(attempt->signal, attempt->address, " while reading a checkpoint\n");
    if (attempt->signal != SIGBUS) {
        return STATUS_INVALID;
    }
    return is_lost(attempt->address) ? STATUS_CORRUPT : STATUS_IO;
}

enum status file_mapped_read(enum status (*read)(void *context), void *context)
{
    struct attempt attempt;
    attempt.frame = (uintptr_t)__builtin_frame_address(0);
    attempt.signal = 0;
    if (sigsetjmp(attempt.way_out, /* save the mask */ 0) != 0) {
        return status_of_fault(&attempt);
    }
    current = &attempt;
    const enum status status = read(context);
    current = NULL;
    return status;
}

void file_mapped_abandon(void)
{
    if (current != NULL) {
        siglongjmp(current->way_out, 1);
    }
}

static bool was_sent(const siginfo_t *signal)
{
    return signal->si_code <= 0;
}

void file_mapped_on_signal(const siginfo_t *signal)
{
    const uintptr_t address = (uintptr_t)signal->si_addr;
    if (current == NULL || was_sent(signal)) {
        return;
    }
    const bool overflow = current->frame - address <= STACK_BYTES_MAX;
    if (signal->si_signo == SIGBUS || signal->si_signo == SIGFPE ||
        (signal->si_signo == SIGSEGV && !overflow)) {
        current->signal = signal->si_signo;
        current->address = address;
        file_mapped_abandon();
    }
}

/* A fault happens again when this returns, so the former handler sees its address. */
static void on_signal(int number, siginfo_t *signal, void *context)
{
    (void)context;
    file_mapped_on_signal(signal);
    for (size_t i = 0; i < FAULT_COUNT; i++) {
        if (faults[i] == number) {
            (void)sigaction(number, &former[i], NULL);
        }
    }
    if (was_sent(signal)) {
        (void)raise(number);
    } else {
        report(number, (uintptr_t)signal->si_addr, " ends this process\n");
    }
}

void file_mapped_watch(void)
{
    const struct sigaction action = {.sa_sigaction = on_signal,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK};
    for (size_t i = 0; i < FAULT_COUNT; i++) {
        (void)sigaction(faults[i], &action, &former[i]);
    }
}
