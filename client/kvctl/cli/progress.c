/* SPDX-License-Identifier: Apache-2.0 */
/* progress: see the header. */
#include "client/kvctl/cli/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

void kvctl_progress_begin(struct kvctl_progress *progress, const struct kvctl_options *options,
                          const char *what)
{
    *progress = (struct kvctl_progress){.options = options,
                                        .what = what,
                                        .terminal = isatty(STDERR_FILENO) == 1,
                                        .began_us = kv_now_us()};
}

void kvctl_progress_expect(struct kvctl_progress *progress, uint64_t bytes)
{
    progress->began_us = kv_now_us();
    progress->expected_bytes = bytes;
    progress->finished_bytes = 0;
}

void kvctl_progress_clear(struct kvctl_progress *progress)
{
    if (progress->shown) {
        fputs(BACKUP_PROGRESS_ERASE, stderr);
        progress->shown = false;
    }
}

/* False: it is not the time or the place for a changing line. */
static bool begin_line(struct kvctl_progress *progress)
{
    if (!progress->terminal || kvctl_given(progress->options, KVCTL_OPTION_QUIET) ||
        kv_now_us() - progress->told_us < BACKUP_PROGRESS_US) {
        return false;
    }
    kvctl_progress_clear(progress);
    progress->told_us = kv_now_us();
    progress->shown = true;
    return true;
}

void kvctl_progress_wait(struct kvctl_progress *progress, const char *step)
{
    if (begin_line(progress)) {
        fprintf(stderr, "%s: %s", progress->what, step);
    }
}

void kvctl_progress_tell(struct kvctl_progress *progress, const char *part, uint64_t done,
                         uint64_t total)
{
    if (done == total && !kvctl_given(progress->options, KVCTL_OPTION_QUIET)) {
        kvctl_progress_clear(progress);
        progress->finished_bytes += total;
        fprintf(stderr, "%s: %s: %llu of %llu bytes, 100 %%\n", progress->what, part,
                (unsigned long long)done, (unsigned long long)total);
    } else if (done > 0 && done < total && begin_line(progress)) {
        const uint64_t all = progress->expected_bytes != 0 ? progress->expected_bytes : total;
        const struct backup_text line = backup_progress_text(progress->finished_bytes + done, all,
                                                             kv_now_us() - progress->began_us);
        fprintf(stderr, "%s: %s: %s", progress->what, part, line.text);
    }
}

void kvctl_countdown_note(struct kvctl_countdown *countdown, uint64_t left, uint64_t now_us)
{
    if (countdown->total == 0) {
        countdown->began_us = now_us;
    }
    if (left > countdown->left) { /* somebody has asked for more */
        countdown->total += left - countdown->left;
    }
    countdown->changed_us = left != countdown->left ? now_us : countdown->changed_us;
    countdown->left = left;
}

struct backup_text kvctl_countdown_text(const struct kvctl_countdown *countdown, uint64_t now_us)
{
    struct backup_text line;
    const uint64_t done = countdown->total - countdown->left;
    const size_t size = (size_t)snprintf(line.text, sizeof line.text, "%" PRIu64 " %% done",
                                         done == 0 ? 0 : 100 * done / countdown->total);
    if (done == 0) {
        return line;
    }
    /* Work comes in bursts, so only the time up to the last of them tells its rate. */
    const double unit_us = (double)(countdown->changed_us - countdown->began_us) / (double)done;
    const uint64_t end_us = countdown->changed_us + (uint64_t)(unit_us * (double)countdown->left);
    if (end_us >= now_us) {
        const uint64_t left_s = (end_us - now_us + 999999) / 1000000;
        (void)snprintf(line.text + size, sizeof line.text - size,
                       ", about %" PRIu64 ":%02" PRIu64 ":%02" PRIu64 " left", left_s / 3600,
                       left_s / 60 % 60, left_s % 60);
    }
    return line;
}
