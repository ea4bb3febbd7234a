/* SPDX-License-Identifier: Apache-2.0 */
/* file_mapped: see the header. */
#include "multicast/file/file_mapped.h"

#include <limits.h>
#include <setjmp.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* A read needs less stack than this. A fault so close below its frame is a stack overflow, which
 * a procedure can cause on all replicas at once, and says nothing about the file. */
#define STACK_BYTES_MAX ((uintptr_t)64 * 1024)

/* A line of /proc/self/maps: six fields, the last of them a path. */
#define MAPS_LINE_BYTES (PATH_MAX + 128)

struct attempt {
    sigjmp_buf way_out;
    uintptr_t frame;              /* on the real stack, where a sanitizer may not keep this */
    volatile uintptr_t bus_error; /* the address of a SIGBUS, or 0 */
};

static _Thread_local struct attempt *volatile current;

static const int faults[] = {SIGBUS, SIGSEGV, SIGFPE};
#define FAULT_COUNT (sizeof faults / sizeof faults[0])

static struct sigaction former[FAULT_COUNT];

/* The kernel sends the same SIGBUS for a page that the file does not have as for one that the disk
 * fails to read. In doubt it is the disk, because that costs no state. */
static bool is_past_end_of_file(uintptr_t address)
{
    char line[MAPS_LINE_BYTES];
    bool past = false;
    FILE *maps = fopen("/proc/self/maps", "re");
    if (maps == NULL) {
        return false;
    }
    while (fgets(line, sizeof line, maps) != NULL) {
        char *at = line;
        struct stat file;
        line[strcspn(line, "\n")] = '\0';
        const char *path = strchr(line, '/');
        const uint64_t from = strtoull(at, &at, 16);
        const uint64_t to = strtoull(at + 1, &at, 16);
        if (address >= from && address < to && path != NULL && stat(path, &file) == 0) {
            const uint64_t offset = strtoull(at + strlen(" r--s "), NULL, 16);
            past = offset + (address - from) >= (uint64_t)file.st_size;
        }
    }
    (void)fclose(maps);
    return past;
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
    if (attempt->bus_error != 0 && !is_past_end_of_file(attempt->bus_error)) {
        return STATUS_IO;
    }
    return STATUS_CORRUPT;
}

enum status file_mapped_read(enum status (*read)(void *context), void *context)
{
    struct attempt attempt;
    attempt.frame = (uintptr_t)__builtin_frame_address(0);
    attempt.bus_error = 0;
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
    if (signal->si_signo == SIGBUS) {
        current->bus_error = address;
        file_mapped_abandon();
    }
    const bool overflow = current->frame - address <= STACK_BYTES_MAX;
    if (signal->si_signo == SIGFPE || (signal->si_signo == SIGSEGV && !overflow)) {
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
