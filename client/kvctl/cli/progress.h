/* SPDX-License-Identifier: Apache-2.0 */
/* progress: how far something long is, on stderr: one line that changes on a terminal, one for each part elsewhere. */
#ifndef KVCTL_PROGRESS_H
#define KVCTL_PROGRESS_H

#include "client/kvctl/cli/options.h"
#include "partition/backup/backup_progress.h"

struct kvctl_progress {
    const struct kvctl_options *options; /* nothing is told with -q */
    const char *what;                    /* "backup" */
    bool terminal;
    bool shown; /* the terminal has an unfinished line */
    uint64_t told_us, began_us;
    uint64_t expected_bytes; /* of all parts; 0: there is only one */
    uint64_t finished_bytes; /* of the parts that have ended */
};

void kvctl_progress_begin(struct kvctl_progress *progress, const struct kvctl_options *options,
                          const char *what);

/* `done` of `total` bytes of a part ("group 2 of 4"); the last call of a part has both the same. */
void kvctl_progress_tell(struct kvctl_progress *progress, const char *part, uint64_t done,
                         uint64_t total);

/* Parts of so many bytes in all begin now. The rate and the time left refer to them. */
void kvctl_progress_expect(struct kvctl_progress *progress, uint64_t bytes);

/* On a terminal, show a step that has no size. */
void kvctl_progress_wait(struct kvctl_progress *progress, const char *step);

/* Work that is counted in units, of which some are left. Zero-initialise. */
struct kvctl_countdown {
    uint64_t total, left;
    uint64_t began_us, changed_us;
};

/* Note that `left` units are left at this time. */
void kvctl_countdown_note(struct kvctl_countdown *countdown, uint64_t left, uint64_t now_us);

/* As in "37 % done, about 0:04:10 left". The time is left out while it is unknown: before the first
 * unit is done, and once the work should have ended since the last one. */
struct backup_text kvctl_countdown_text(const struct kvctl_countdown *countdown, uint64_t now_us);

/* Erase an unfinished line, before anything else is printed. */
void kvctl_progress_clear(struct kvctl_progress *progress);

#endif
