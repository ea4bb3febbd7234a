/* SPDX-License-Identifier: Apache-2.0 */
/* calls_probe: loads a procedure file in a child process, to learn whether a node could.
 *
 * Loading runs the file's constructors and those of its libraries, which may crash, exit, hang or
 * fork. The child is this program, run as `kvd member --probe FILE` in a process group of its own.
 * It has none of the node's descriptors, and its output is discarded. A file passes only if the
 * child reports that through a pipe, so no exit status can pass for success. The whole group is
 * killed afterwards.
 *
 * Threads. One for each probe, which must outlive it: the child ends with that thread.
 *
 * Tests. tests/stories/procedure_files.sh, tests/stories/procedure_constructors.sh */
#ifndef PARTITION_CALLS_CALLS_PROBE_H
#define PARTITION_CALLS_CALLS_PROBE_H

#include <sys/types.h>

#include "multicast/file/file.h"

#define CALLS_PROBE_OPTION "--probe"
/* The caller polls this often. Time is counted in polls: a process that was stopped has not run. */
#define CALLS_PROBE_POLL_MS 10

/* Zero-initialise. */
struct calls_probe {
    pid_t child; /* 0: the probe does not run */
    int report_fd;
    uint32_t seconds, polls;
};

/* The functions that a file uses. A BFT service has only those for a call's own rows. */
enum calls_needs { CALLS_UNUSABLE, CALLS_NEEDS_ROWS, CALLS_NEEDS_KEYS, CALLS_NEEDS_TTLS };

struct calls_probe_result {
    enum calls_needs needs;
    struct file_error text; /* a list of the file's procedures, or why it cannot be used */
};

/* Start a child that may take so many seconds. STATUS_IO: the system has given no process. */
enum status calls_probe_start(struct calls_probe *probe, const char *path, uint32_t seconds,
                              struct file_error *error);

/* Return whether the probe has ended, and then set *ret. This does not block. */
bool calls_probe_poll(struct calls_probe *probe, struct calls_probe_result *ret);

/* End the probe, if it runs. */
void calls_probe_stop(struct calls_probe *probe);

/* Start a probe, and wait for its result. */
struct calls_probe_result calls_probe_run(const char *path, uint32_t seconds);

/* The child's main function. */
[[noreturn]] void calls_probe_main(const char *path);

#endif
