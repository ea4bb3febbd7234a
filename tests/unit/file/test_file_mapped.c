/* SPDX-License-Identifier: Apache-2.0 */
/* Faults while reading a mapped file become statuses, and all other faults still end the process.
 * Each case runs in a child, because cmocka has signal handlers of its own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/file/file_mapped.h"
#include "partition/calls/calls_crash.h"

/* A multiple of every page size. The file has one block, and its map three. */
#define BLOCK             ((size_t)64 * 1024)

#define KILLED_BY(signal) (128 + (signal))

static char path[] = "/tmp/kv-mapped-XXXXXX";
static char *map; /* the file, the block past its end, and a block that may not be read */

static int setup(void **state)
{
    (void)state;
    const int file = mkstemp(path);
    assert_int_equal(ftruncate(file, BLOCK), 0);
    map = mmap(NULL, 3 * BLOCK, PROT_READ, MAP_SHARED, file, 0);
    assert_int_equal(mprotect(map + 2 * BLOCK, BLOCK, PROT_NONE), 0);
    return close(file);
}

static int teardown(void **state)
{
    (void)state;
    (void)unlink(path);
    return munmap(map, 3 * BLOCK);
}

/* Call `run` in a child process, and return its result or KILLED_BY. */
static int outcome_of(enum status (*run)(void))
{
    int ended = 0;
    const pid_t child = fork();
    if (child == 0) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        (void)signal(SIGBUS, SIG_DFL);
        (void)signal(SIGSEGV, SIG_DFL);
        file_mapped_watch();
        _exit(-(int)run()); /* a status is negative */
    }
    assert_int_equal(waitpid(child, &ended, 0), child);
    return WIFEXITED(ended) ? -WEXITSTATUS(ended) : KILLED_BY(WTERMSIG(ended));
}

static enum status touch(void *address)
{
    return *(volatile char *)address == 0 ? STATUS_END : STATUS_OK;
}

/* Only the end of the file proves damage. A bug could have made the other address. */
static enum status read_outside_repeatedly(void)
{
    for (size_t i = 0; i < 4; i++) {
        if (file_mapped_read(touch, map + (1 + i % 2) * BLOCK) !=
            (i % 2 == 0 ? STATUS_CORRUPT : STATUS_INVALID)) {
            return STATUS_OK;
        }
    }
    return file_mapped_read(touch, map + BLOCK - 1);
}

static enum status read_outside_beside_procedures(void)
{
    calls_crash_watch();
    return read_outside_repeatedly();
}

static void every_read_outside_the_file_returns_a_status(void **state)
{
    (void)state;
    assert_int_equal(outcome_of(read_outside_repeatedly), STATUS_END);
    assert_int_equal(outcome_of(read_outside_beside_procedures), STATUS_END);
}

static enum status fault_after_a_read(void)
{
    (void)file_mapped_read(touch, map);
    (void)file_mapped_read(touch, map + BLOCK);
    file_mapped_abandon();
    return touch(map + BLOCK);
}

static enum status send_signal(void *context)
{
    (void)context;
    return raise(SIGBUS) == 0 ? STATUS_OK : STATUS_IO;
}

static enum status get_a_signal_while_reading(void)
{
    return file_mapped_read(send_signal, NULL);
}

static enum status use_stack(void *context)
{
    volatile char frame[BLOCK / 16];
    (void)context;
    for (size_t i = sizeof frame; i > 0; i--) {
        frame[i - 1] = 0;
    }
    return frame[0] == 0 ? STATUS_END : STATUS_OK;
}

/* As a procedure that reads a key at each level of an endless recursion. */
static enum status recurse(void *context) // NOLINT(misc-no-recursion)
{
    static enum status (*volatile const again)(void *) = recurse;
    (void)context;
    const enum status status = file_mapped_read(use_stack, NULL);
    return status == STATUS_END && again(NULL) == STATUS_CORRUPT ? STATUS_CORRUPT : status;
}

static enum status overflow_the_stack(void)
{
    static char signal_stack[BLOCK];
    (void)sigaltstack(&(stack_t){.ss_sp = signal_stack, .ss_size = sizeof signal_stack}, NULL);
    (void)setrlimit(RLIMIT_STACK, &(struct rlimit){4 * BLOCK, 4 * BLOCK});
    return recurse(NULL);
}

static void other_faults_end_the_process(void **state)
{
    (void)state;
    assert_int_equal(outcome_of(fault_after_a_read), KILLED_BY(SIGBUS));
    assert_int_equal(outcome_of(get_a_signal_while_reading), KILLED_BY(SIGBUS));
    assert_int_equal(outcome_of(overflow_the_stack), KILLED_BY(SIGSEGV));
}

/* The signal that the kernel sends when the disk fails. */
static enum status fail_within_the_file(void *context)
{
    (void)context;
    file_mapped_on_signal(&(siginfo_t){.si_signo = SIGBUS, .si_code = BUS_ADRERR, .si_addr = map});
    return STATUS_OK;
}

static enum status meet_an_unreadable_page(void)
{
    return file_mapped_read(fail_within_the_file, NULL);
}

static void a_page_that_the_disk_cannot_read_is_no_corruption(void **state)
{
    (void)state;
    assert_int_equal(outcome_of(meet_an_unreadable_page), STATUS_IO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_read_outside_the_file_returns_a_status),
        cmocka_unit_test(other_faults_end_the_process),
        cmocka_unit_test(a_page_that_the_disk_cannot_read_is_no_corruption),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
